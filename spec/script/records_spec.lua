-- The records of handlers, the fields of their log lines, and `settle`.
-- Tags: sample=4
local lists = require("holt.util.lists")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local test = require("holt.test")

-- It is one line, so the code behind it begins in line 2.
local HEAD = "holt = require 'holt' node = holt.node { cluster = { members = 1 } } function bad() error('a bug', 0) end\n"
local LIST = "require('holt.script.records').list(node)"

local function start(code, event_count)
  local node = test.start { name = "a", flags = { "--data", test.folder() },
    file = test.write("main.lua", HEAD .. code .. "\nis_set_up = true") }
  node:wait_for "is_set_up"
  if code:find("node:on(", 1, true) then -- A node does not hear its own events.
    local sender = test.start { name = "b", connect = { node } }
    node:eval "node:serve('ping', os.time)"
    sender:wait_for "node:call('ping')"
    sender:eval(("for _ = 1, %d do assert(node:emit('a')) end"):format(event_count or 1))
    return node, sender
  end
  return node
end

local function of_kind(node, kind)
  return lists.filter(node:eval(LIST), function(record) return record.kind == kind end)
end

local function await(node, kind, field, value)
  return test.wait_until(("a record of kind %s has %s = %s"):format(kind, field, value), function()
    return lists.find_by(of_kind(node, kind), field, value)
  end)
end

-- For each kind of resource: the kinds of its records, each with code in which such a handler raises an error.
local HANDLERS = {
  handler = { event = "node:on('a', bad)" },
  service = { service = "node:serve('a', bad) node:call('a')" },
  listener = { listener = "m = node:map('m') m:on('insert', bad) m:set('k', 1)" },
  subscriber = { listener = "e = node:emitter('e') e:subscribe('a', bad) e:publish('a')" },
  worker = {
    job = "q = node:queue('q') q:work(bad) q:put(1)",
    workflow = "node:workflow('w', bad):start('r')",
    step = "node:workflow('w', function(w) w:step('s', bad) end):start('r')",
  },
  schedule = { schedule = "node:every({ interval = 1, id = 's' }, bad)" },
  owner = {
    owner = "m = node:map('m') m:set('k', 1) m:own(bad)",
    service = "m = node:map('m') m:set('k', 1) m:own(function(_, owner) owner:serve(bad) end) m:call('k')",
  },
  on_leader = { leader = "node:on_leader(bad)" },
  watch = { watch = "m = node:map('m') m:set('k', 1) holt.go(function() for _ in m:watch { resync = true } do bad() end end)" },
  ["journal handler"] = { journal = "j = node:journal('j', { codec = 'json' }) j:on('A', bad, { cursor = 'c' }) j:emit('A', {})" },
  route = { route = "w = node:http { listen = '127.0.0.1:0' } w:get('/a', bad) holt.http.request('http://' .. w.address .. '/a')" },
  server = { connection = "s = holt.net.listen('127.0.0.1:0', bad) c = holt.net.connect(s.address)" },
  udp = { datagram = "s = holt.net.udp.listen('127.0.0.1:0', bad) s:send('x', s.address)" },
  channel = { channel = "c = holt.channel(1) c:work(bad) c:send(1)" },
  timer = { timer = "holt.after(0, bad)" },
  task = { task = "holt.go(bad)" },
  hook = { hook = "holt.on_stop(bad)" },
  mqtt = { subscription = "c = holt.mqtt(URL) c:subscribe('a', bad) c:publish('a', 'x')" },
  nats = { subscription = "c = holt.nats(URL) c:subscribe('a', bad) c:publish('a', 'x')" },
  postgres = { subscription = "c = holt.postgres(URL) c:listen('a', bad) c:query('notify a')" },
}
local SERVERS = { mqtt = "mosquitto", nats = "nats", postgres = "postgres" }
local WITHOUT_HANDLERS = { "connection", "node", "job", "lock", "offline map", "codec", "remote map", "child", "bridge", "handle" }

describe("the kinds of handlers", function()
  it("are all tried here", function()
    local tried = {}
    for _, resource in ipairs(scope.KINDS) do
      assert(HANDLERS[resource] or lists.find(WITHOUT_HANDLERS, resource), resource .. " needs a record, if it has handlers")
      for kind in pairs(HANDLERS[resource] or {}) do
        tried[kind] = true
      end
    end
    assert.same(lists.keys(records.KINDS), lists.keys(tried))
  end)

  for _, resource in ipairs(lists.keys(HANDLERS)) do
    for kind, code in pairs(HANDLERS[resource]) do
      it(("count calls and errors: %s of %s%s"):format(kind, resource, SERVERS[resource] and " #server" or ""), function()
        test.expect_error("a bug", { optional = kind == "service" }) -- For the kit, a service's error without a place is a refusal.
        local url = ""
        if SERVERS[resource] then
          local servers = require("spec.helper." .. SERVERS[resource])
          finally(servers.stop_all)
          url = servers.start(resource == "mqtt" and "allow_anonymous true" or nil).url
        end
        local node = start(("URL = %q %s"):format(url, code))
        if kind == "hook" then
          node:holt("reload"):wait()
        end
        local record = test.wait_until("an error is counted", function()
          return lists.filter(of_kind(node, kind), function(each) return each.errors > 0 end)[1]
        end)
        assert.matches(kind == "watch" and "main.lua:2$" or "main.lua:1$", record.place)
        assert.matches("a bug$", record.last_error.message)
        assert.is_true(record.calls >= record.errors)
        assert.equal(resource == "mqtt" or resource == "postgres", record.backlog == nil)
        local list, total = node:eval(LIST .. ", node.error_count")
        for _, each in ipairs(list) do
          assert.is_true(each.kind == kind or each.errors == 0)
          total = total - each.errors
        end
        assert.equal(0, total)
      end)
    end
  end
end)

describe("a record #slow", function()
  it("has the calls under way and the backlog", function()
    local node = start([[
      local function hang() holt.sleep(1000) end
      local queue, journal = node:queue("q"), node:journal("j", { codec = "json" })
      node:on("a", hang)
      node:serve("b", hang, { concurrency = 1 })
      node:queue("q"):work(hang):close()
      queue:work(hang)
      journal:on("A", hang)
      for _ = 1, 5 do
        holt.go(node.call, node, "b")
        queue:put(1)
        journal:emit("A", {})
      end]], 5)
    for _, kind in ipairs { "service", "event", "job", "journal" } do
      assert.equal(1, await(node, kind, "backlog", 4).running)
    end
    node:kill()
  end)

  it("estimates the bytes of a quick handler from a sample", function()
    local node = start("node:on('a', function() return ('x'):rep(1000) end)", 5000)
    local record = await(node, "event", "calls", 5000)
    assert.near(5000 * 1000, record.bytes, 500000)
    assert.is_true(record.seconds > 0)
  end)

  it("has no call under way after a loop over a watch was left", function()
    local node = start [[
      local map = node:map("m")
      map:set("k", 1)
      holt.go(function()
        (function() for _ in map:watch { resync = true } do break end end)()
        holt.sleep(1000)
      end)]]
    await(node, "watch", "calls", 1)
    await(node, "watch", "running", 0)
  end)

  it("is shared by the names beyond the limits", function()
    local node = start [[
      node:workflow("w", function(w)
        for i = 1, 100 do w:step("s" .. i, function() end) end
      end):start("r")]]
    assert.equal("(others)", await(node, "step", "calls", 100 - 64).name)
    node:eval "for i = 1, 600 do node:on('a', load('', '=file' .. i)) end"
    assert.equal(501, #node:eval(LIST))
  end)

  it("follows its handler through a reload, and goes with it", function()
    local node, sender = start "node:on('a', function() end) node:on('gone', bad)"
    await(node, "event", "calls", 1)
    test.write("main.lua", HEAD .. "\n\nnode:on('a', function() end)")
    node:holt("reload"):wait()
    test.write("main.lua", HEAD .. "\nnode:on('a', function() end) node:on('refused', bad) bad()")
    node:holt("reload"):wait()
    sender:emit "a"
    assert.matches("main.lua:4$", await(node, "event", "calls", 2).place)
    test.wait_until("one record is left", function() return #of_kind(node, "event") == 1 end)
  end)

  it("counts each round of a loop over a stored watch, and none after a break #slow", function()
    local node = start [[
      m = node:map("m")
      w = m:watch()
      holt.go(function()
        for change in w do
          repeat holt.sleep(0.01) until may_go_on
          if change.key == "last" then break end
        end
        has_left = true
        holt.sleep(1000)
      end)
      m:set("first", 1)]]
    await(node, "watch", "running", 1)
    node:eval "may_go_on = m:set('last', 1)"
    node:wait_for "has_left"
    local record = of_kind(node, "watch")[1]
    assert.same({ 2, 0 }, { record.calls, record.running })
  end)

  it("has the age of its oldest call, at a simulated client", function()
    local script = test.write("node.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 } }
      function hang()
        node:queue("q"):work(function() holt.sleep(1000) end)
        node:queue("q"):put(1)
      end]])
    local report = test.sim.run({ script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "hang()")
      s:run(20)
      local record = s:eval("c1", LIST)[1]
      assert.same({ "job", 1, 0 }, { record.kind, record.running, record.seconds })
      assert.near(20, record.oldest, 1)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end)

describe("a log line of a handler #slow", function()
  local WORK = [[
    local function say() holt.log.warn("hello") end
    node:on("*", function() holt.go(say) end)
    node:queue("q"):work(say)
    node:queue("q"):put(1, { id = "j1", tenant = 'a "b"\n' })
    node:workflow("w", function(w) w:step("s", say) end):start("r1", nil, { tenant = "acme" })]]

  local function await_text(node, text)
    test.wait_until("the log has " .. text, function() return node:output("stderr"):find(text, 1, true) end)
  end

  it("names its work behind the text", function()
    local node = start(WORK)
    await_text(node, "hello [subject=a event=")
    await_text(node, [=[hello [queue=q job=j1 tenant="a \"b\"\n"]]=])
    await_text(node, "hello [workflow=w run=r1 step=s tenant=acme]")
  end)

  it("keeps the script's colours, and none from an error or a job's id", function()
    test.expect_error("8mbody")
    local node = start [[
      node:queue("q"):work(function(body)
        holt.log.warn("\27[31mred\27[0m")
        error(body, 0)
      end)
      node:queue("q"):put("\27[8mbody", { id = "\27[8mid", tenant = "a\u{202e}b" })]]
    await_text(node, "[8mbody")
    assert.matches("\27[31mred", node:output("stderr"), 1, true)
    assert.not_matches("\27[8m", node:output("stderr"), 1, true)
    assert.not_matches("\u{202e}", node:output("stderr"), 1, true)
  end)

  it("lets no colour of the script hide text, or last beyond its line", function()
    local node = start [[
      for _, text in ipairs { "a\27[8mb", "\27[\27[8m8mc", "\27[31m" .. ("d"):rep(9000), "\27[8;38;5;8me" } do
        require("holt").log.warn("%s", text)
      end]]
    await_text(node, "\27[38;5;8me\27[0m")
    for _, line in ipairs({ ": ab\n", ": ?[8mc\n", "d…\27[0m\n" }) do
      assert.matches(line, node:output("stderr"), 1, true)
    end
  end)

  it("has further fields in JSON", function()
    local node = start("holt.log.format('json')" .. WORK)
    await_text(node, [["level":"warn","message":"hello","queue":"q","job":"j1","tenant":"a \"b\"\n"}]])
  end)
end)

describe("settle #slow", function()
  local SLOW = "count = 0 local function slow() holt.sleep(0.05) count = count + 1 end "
  local JOURNAL = "j = node:journal('j', { codec = 'json' }) function add() j:emit('A', {}) end "
  for what, code in pairs {
    ["a journal handler"] = JOURNAL .. "j:on('A', slow)",
    ["a journal group"] = JOURNAL .. "j:on('A', slow, { group = 'g' })",
    ["a worker"] = "q = node:queue('q') q:work(slow) function add() q:put(1) end",
    ["a watch"] = "m = node:map('m') w = m:watch() holt.go(function() for _ in w do slow() end end) function add(i) m:set(i, 1) end",
  } do
    it("waits for " .. what, function()
      local node = start(SLOW .. code)
      node:eval "for i = 1, 10 do add(i) end"
      node:settle()
      assert.equal(10, node:eval "count")
    end)
  end

  it("sees a backlog at a journal group that awaits its turn", function()
    local node = start(SLOW .. JOURNAL .. "lock = assert(node:lock('holt.group.j/g/A')) j:on('A', slow, { group = 'g' }) add()")
    assert.equal(0, await(node, "journal", "backlog", 1).calls)
  end)

  it("returns beside work that never ends", function()
    local node = start "q = node:queue('q') q:work(function() holt.sleep(0.3) q:put(1) end) q:put(1)"
    node:settle(8)
  end)

  it("waits for the handlers of its own node in a script that makes two", function()
    local node = start(SLOW .. "q = node:queue('q') q:work(slow) node = holt.node { name = 'other' }")
    node:eval "for i = 1, 10 do q:put(i) end"
    node:settle()
    assert.equal(10, node:eval "count")
  end)

  it("returns beside a job that is held and a timer that never rests", function()
    local node = start [[
      node:queue("q"):work(function() holt.sleep(1000) end)
      node:queue("q"):put(1)
      holt.every(0.01, function() holt.sleep(0.1) end)]]
    node:settle()
    node:kill()
  end)
end)
