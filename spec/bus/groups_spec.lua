-- Tags: sample=6
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node, heard, sent = holt.node {}, {}, 0
  function hear(list, pattern, group)
    heard[list] = heard[list] or {}
    assert(node:on(pattern, function(n)
      if PACE then holt.sleep(PACE) end
      table.insert(heard[list], n)
    end, { group = group }))
  end
  function send(count, pause, emit)
    for _ = 1, count do
      sent = sent + 1
      assert((emit or node.emit)(node, "order.new", sent))
      if pause then holt.sleep(pause) end
    end
  end
]]

-- Nodes named m… are members of "billing". They note what they handle in files, which outlast their restarts.
local MEMBER = SCRIPT .. [[
  if node.name:find "^m" then
    node:on(PATTERN, function(n)
      if PACE then holt.sleep(PACE) end
      local file <close> = assert(io.open(FOLDER .. "/" .. node.name, "a"))
      file:write(n, "\n")
    end, { group = "billing" })
  end
  if arg[1] == "hasty" then send(300) end
]]

local function linked(name, ...)
  return { name = name, connect = { ... } }
end

local GRAPHS = {
  { "a star", { "shop", linked("m1", "shop"), linked("m2", "shop"), linked("m3", "shop") } },
  { "a hub", { "hub", linked("shop", "hub"), linked("m1", "hub"), linked("m2", "hub"), linked("m3", "hub") } },
  { "a mesh", { "shop", linked("m1", "shop"), linked("m2", "shop", "m1"), linked("m3", "shop", "m1", "m2") } },
  { "a ring", { "shop", linked("m1", "shop"), linked("m2", "m1"), linked("m3", "m2", "shop") } },
}
local STAR, HUB = GRAPHS[1][2], GRAPHS[2][2]
local MEMBERS = { "m1", "m2", "m3" }

local function range(from, to)
  local list = {}
  for n = from, to do
    list[#list + 1] = n
  end
  return list
end

local function merged(lists)
  local all = {}
  for _, list in pairs(lists) do
    table.move(list, 1, #list, #all + 1, all)
  end
  table.sort(all)
  return all
end

local function member_script(pattern)
  local text = MEMBER:gsub("PATTERN", ("%q"):format(pattern)):gsub("FOLDER", ("%q"):format(test.folder()))
  return test.write(pattern:gsub("%W", "_") .. ".lua", text)
end

-- What each member has handled since the last call, over all its starts.
local function handled()
  local lists = {}
  for _, name in ipairs(MEMBERS) do
    local path = test.folder() .. "/" .. name
    local file <close> = io.open(path)
    lists[name] = {}
    for n in (file and file:read("a") or ""):gmatch("%d+") do
      table.insert(lists[name], tonumber(n))
    end
    os.remove(path)
  end
  return lists
end

local function simulate(nodes, f, options)
  options = options or {}
  options.script, options.nodes, options.seeds = member_script("order.*"), nodes, options.seeds or 2
  options.allow = { "files" }
  test.sim("a group", options, function(s)
    handled()
    s:run(2)
    f(s)
  end)
end

local function assert_shared(lists, count)
  assert.same(range(1, count), merged(lists))
  local members = 0
  for _ in pairs(lists) do
    members = members + 1
  end
  for name, list in pairs(lists) do
    assert(#list > count / members / 2, ("%s has handled %d of %d"):format(name, #list, count))
    assert.same(merged({ list }), list)
  end
end

for _, graph in ipairs(GRAPHS) do
  describe("a group in " .. graph[1], function()
    local nodes = graph[2]

    it("shares the events, beside a plain listener and another group", function()
      simulate(nodes, function(s)
        s:eval("m1", "hear('plain', '>') hear('audit', 'order.>', 'audit')")
        s:eval("m2", "hear('audit', '*.new', 'audit') hear('audit', 'order.new', 'audit')")
        s:eval("m3", "hear('unrelated', 'order.paid', 'audit')")
        s:eval("shop", "hear('own', 'order.*', 'billing') assert(node:flush()) send(300)")
        s:run(2)
        assert_shared(handled(), 300)
        assert_shared({ m1 = s:eval("m1", "heard.audit"), m2 = s:eval("m2", "heard.audit") }, 300)
        assert.same(range(1, 300), s:eval("m1", "heard.plain"))
        assert.same({}, s:eval("shop", "heard.own"))
      end)
    end)

    it("handles each event once while members stop, start and reload", function()
      simulate(nodes, function(s)
        s:delay(0.01, "shop")
        s:go("shop", "send(1500, 0.01)")
        for _, name in ipairs(MEMBERS) do
          s:run(0.5)
          s:stop(name)
          s:run(1.5)
          s:restart(name)
          s:run(1.5)
          s:reload(name, { script = member_script(name == "m2" and "order.*" or "order.>") })
        end
        s:run(15)
        assert.same(range(1, 1500), merged(handled()))
      end)
    end)

    it("handles each event once while links break and lag", function()
      simulate(nodes, function(s)
        s:go("shop", "send(600, 0.02)")
        for _, name in ipairs({ "m1", "shop", "m2", "m3" }) do
          s:delay(0.05, name)
          s:run(0.5)
          s:cut(name)
          s:run(2)
          s:heal()
        end
        s:run(40)
        assert.same(range(1, 600), merged(handled()))
      end)
    end)
  end)
end

describe("a group", function()
  it("never gives an event of a linked origin to two members, whatever the faults", function()
    simulate(GRAPHS[3][2], function(s)
      for round = 1, 40 do
        s:eval("shop", ("if node:peers()[1] and node:flush(1) then sent = %d pcall(send, 10) end"):format(round * 10))
        s:run(0.5)
      end
      s:calm()
      s:run(30)
      s:eval("shop", "sent = 1000 send(10)")
      s:run(1)
      local owners = {}
      for name, list in pairs(handled()) do
        for _, n in ipairs(list) do
          assert.equal(name, owners[n] or name, "event " .. n)
          owners[n] = name
        end
      end
      for n = 1001, 1010 do
        assert.truthy(owners[n], "event " .. n)
      end
    end, { seeds = 8, faults = "all" })
  end)

  it("lets a slow member that stops handle what it was chosen for", function()
    simulate(HUB, function(s)
      s:eval("m1", "PACE = 0.03")
      s:eval("shop", "send(120)")
      s:stop("m1")
      s:run(10)
      assert_shared(handled(), 120)
    end)
  end)

  it("lets a member handle what it was chosen for when a reload takes its handler away", function()
    simulate(HUB, function(s)
      s:eval("m1", "PACE = 0.03")
      s:eval("shop", "send(120)")
      s:reload("m1", { script = member_script("refund.*") })
      s:run(10)
      assert_shared(handled(), 120)
      s:eval("shop", "sent = 0 send(120)")
      s:run(1)
      local lists = handled()
      assert_shared({ m2 = lists.m2, m3 = lists.m3 }, 120)
    end)
  end)

  it("goes on without a member that dies, whose last events wait for its next start", function()
    simulate(HUB, function(s)
      s:crash("m1")
      s:eval("shop", "send(60)")
      s:run(20)
      local early = handled()
      assert.is_true(#merged(early) < 60)
      s:eval("shop", "send(60)")
      s:run(1)
      assert.same(range(61, 120), merged(handled()))
      s:restart("m1")
      s:run(20)
      early.m1 = handled().m1
      assert.same(range(1, 60), merged(early))
    end)
  end)

  it("keeps the events for the member that stopped last", function()
    simulate(STAR, function(s)
      for _, name in ipairs(MEMBERS) do
        s:stop(name)
        s:run(2)
      end
      s:eval("shop", "send(30)")
      for _, name in ipairs(MEMBERS) do
        s:restart(name)
      end
      s:run(10)
      assert.same({ m1 = {}, m2 = {}, m3 = range(1, 30) }, handled())
    end)
  end)

  it("shares imported events with the member that imports them", function()
    simulate(HUB, function(s)
      s:eval("m1", "send(300, nil, require('holt.core').node_import)")
      s:run(2)
      assert_shared(handled(), 300)
    end)
  end)

  it("shares the events of an origin that emits before it knows a member", function()
    simulate(HUB, function(s)
      s:stop("shop")
      s:run(2)
      s:restart("shop", { args = { "hasty" } })
      s:run(5)
      assert_shared(handled(), 300)
    end)
  end)

  it("refuses a bad name, a long pattern and one handler too many", function()
    local node <close> = require("holt").node({ transport = "memory" })
    for _, group in ipairs({ "", ("g"):rep(65), "a\0b", 7 }) do
      assert.error_matches(function() node:on("a", print, { group = group }) end, "option 'group'")
    end
    assert.error_matches(function() node:on(("p"):rep(238), print, { group = "g" }) end, "at most 237")
    for n = 1, 256 do
      assert(node:on(("p"):rep(237), print, { group = "g" .. n }))
    end
    assert.equal("limit", select(2, node:on("a", print, { group = "g" })).code)
  end)
end)

describe("a group of processes", function()
  local function lists_of(members)
    return test.group(members):eval("heard.billing")
  end

  local function await(members, count)
    test.wait_until("the members have handled all", function() return #merged(lists_of(members)) >= count end)
  end

  it("handles each event once while a member stops", function()
    local nodes = test.up({ script = member_script("order.*"), nodes = GRAPHS[3][2] })
    nodes.shop:eval("assert(node:flush()) sender = holt.go(function() repeat send(5, 0.001) until is_over end)")
    nodes.shop:wait_for("sent > 200")
    nodes.m2:stop()
    local count = nodes.shop:eval("is_over = true sender:join() send(100) return sent")
    nodes:settle()
    local lists = handled()
    assert.same(range(1, count), merged(lists))
    assert.is_true(#lists.m1 > 0 and #lists.m2 > 0 and #lists.m3 > 0)
  end)

  releases.previous("works beside an origin, a relay and a listener of the previous release", function(old, new)
    test.executable = old
    local hub = test.start({ name = "hub", script = SCRIPT .. "node:on('>', function(n) heard[#heard + 1] = n end)" })
    test.executable = new
    local member = SCRIPT .. "hear('billing', 'order.*', 'billing') node:serve(node.name, function() return true end)"
    local members = { test.start({ name = "m1", script = member, connect = { hub } }),
      test.start({ name = "m2", script = member, connect = { hub } }) }
    local shop = test.start({ name = "shop", script = SCRIPT, connect = { hub } })
    test.group({ shop, members[1], members[2] }):wait_for("node:call('m1') and node:call('m2')")
    hub:eval("send(200)")
    await(members, 200)
    shop:eval("sent = 200 send(200)")
    await(members, 400)
    assert_shared(lists_of(members), 400)
    hub:wait_for("#heard == 200")
    assert.same(range(201, 400), hub:eval("heard"))
  end)
end)
