-- A node in the middle restarts, and its peers return one by one. A cut stands for a longer backoff.
-- Tags: sample=4 asan
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  local clusters = { member = { members = 1 }, client = { client = true } }
  node = holt.node { cluster = clusters[ arg[1] ], backoff_max = 0.5 }
  heard, missed, dropped, sent = {}, 0, 0, 0
  node.events:on("gap", function(_, count) missed = missed + count end)
  node.events:on("dropped", function(_, count) dropped = dropped + count end)
  function hear(subject, group)
    node:on(subject, function(n) heard[#heard + 1] = n end, { group = group })
  end
  function send(count, subject, bytes)
    for _ = 1, count do
      sent = sent + 1
      assert(node:emit(subject or "reading", sent, ("x"):rep(bytes or 0)))
    end
  end
  if arg[2] then assert(load(arg[2]))() end
]]
local LISTENS, WORKS = "hear 'reading'", "hear('reading', 'workers')"

local function range(from, to)
  local list = {}
  for n = from, to do
    list[#list + 1] = n
  end
  return list
end

local function leaf(name, kind, code)
  return { name = name, connect = { "hub" }, client = kind == "client" or nil, args = { kind, code } }
end

local function hub_for(...)
  local has_clients = table.concat({ ... }):find("client")
  return { name = "hub", args = { has_clients and "member" or "plain" } }
end

local function star(kind)
  return { hub_for(kind), leaf("meter", kind), leaf("display", kind, LISTENS) }
end

-- The meter has sent event 1 when `f` begins.
local function scenario(name, nodes, f, options)
  it(name, function()
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, options = options, seeds = seeds.count(3) }, function(s)
      s:ready()
      s:run(2)
      s:eval("meter", "send(1)")
      s:run(2)
      f(s)
    end)
  end)
end

local function restart_without(s, late, code)
  s:stop("hub")
  s:run(0.5)
  s:eval("meter", code or "")
  s:cut("hub", late)
  s:restart("hub")
  s:run(3)
end

local function bring_back(s)
  s:heal()
  s:run(10)
end

local function heard_by_group(s)
  local all = {}
  for _, heard in pairs(s:each("heard")) do
    table.move(heard, 1, #heard, #all + 1, all)
  end
  table.sort(all)
  return all
end

for _, kind in ipairs { "plain", "client" } do
  describe("a " .. kind .. " listener that returns to a restarted hub", function()
    scenario("gets the events of a publisher that was back 100 s earlier", star(kind), function(s)
      restart_without(s, "display", "send(20)")
      s:run(100)
      s:eval("meter", "send(5)")
      bring_back(s)
      assert.same({ range(1, 26), 0 }, { s:eval("display", "return heard, missed") })
    end)

    scenario("reports no gap for the events that are emitted while it reconnects", star(kind), function(s)
      restart_without(s, "display")
      s:heal()
      s:delay(0.05, "display")
      s:eval("meter", "for _ = 1, 300 do send(1) require('holt').sleep(0.01) end")
      s:run(10)
      assert.same({ range(1, 301), 0 }, { s:eval("display", "return heard, missed") })
    end)

    scenario("gets the hub's own events", star(kind), function(s)
      restart_without(s, "display")
      s:eval("hub", "sent = 1 send(5)")
      bring_back(s)
      assert.same(range(1, 6), s:eval("display", "heard"))
    end)

    local two_listeners = { leaf("early", kind, LISTENS), table.unpack(star(kind)) }
    scenario("gets old events although another listener was back first", two_listeners, function(s)
      restart_without(s, "display")
      s:eval("meter", "send(10)")
      s:run(50)
      s:eval("meter", "send(10)")
      bring_back(s)
      assert.same({ range(1, 21), 0 }, { s:eval("display", "return heard, missed") })
    end)

    scenario("gets a gap after the end of the wait", star(kind), function(s)
      restart_without(s, "display", "send(20)")
      s:run(120)
      bring_back(s)
      assert.same({ { 1 }, 20 }, { s:eval("display", "return heard, missed") })
      assert.same({ hub = 0, meter = 0, display = 0 }, s:each("dropped"))
    end)

    scenario("gets the newest 131,072 events, and a gap for the overflow #slow", star(kind), function(s)
      restart_without(s, "display")
      s:eval("meter", "send(131072 + 100)")
      s:run(5)
      bring_back(s)
      assert.same({ 1 + 131072, 102, 100 }, { s:eval("display", "return #heard, heard[2], missed") })
      assert.same({ hub = 0, meter = 0, display = 0 }, s:each("dropped"))
    end)

    scenario("gets the newest 16 MiB, and a gap for the overflow", star(kind), function(s)
      restart_without(s, "display")
      s:eval("meter", "send(20, 'reading', 1000000)")
      s:run(5)
      bring_back(s)
      assert.same({ { 1, table.unpack(range(6, 21)) }, 4 }, { s:eval("display", "return heard, missed") })
    end)

    scenario("gets a repair, or as a client a gap, if the hub has restarted again meanwhile", star(kind), function(s)
      restart_without(s, "display", "send(20)")
      restart_without(s, "display", "send(5)")
      bring_back(s)
      local expected = { plain = { range(1, 26), 0 }, client = { { 1, 22, 23, 24, 25, 26 }, 20 } }
      assert.same(expected[kind], { s:eval("display", "return heard, missed") })
    end)

    scenario("is not sent other subjects, and a newcomer is sent nothing", star(kind), function(s)
      restart_without(s, "display", "send(1) send(50, 'picture', 10000) send(1)")
      s:add(leaf("newcomer", kind, LISTENS))
      bring_back(s)
      assert.same({ 1, 2, 53 }, s:eval("display", "heard"))
      assert.is_true(s:bytes("hub", "display") < 50000)
      assert.same({ {}, 0 }, { s:eval("newcomer", "return heard, missed") })
    end)

    it("gets only what its certificate allows, from a publisher with rules", function()
      local topology = ([[return { script = %q, base_port = 7001, authority = "keys", nodes = { { name = "hub", args = { %q } },
        { name = "meter", connect = { "hub" }, client = %s, args = { %q }, allow = { "emit reading", "emit wage", "use default" } },
        { name = "display", connect = { "hub" }, client = %s, args = { %q, "hear '>'" }, allow = { "hear reading", "use default" } } } }
      ]]):format(test.write("node.lua", SCRIPT), hub_for(kind).args[1], kind == "client", kind, kind == "client", kind)
      test.sim("rules", { topology = test.write("site.lua", topology), seeds = seeds.count(3) }, function(s)
        s:ready()
        s:run(2)
        restart_without(s, "display", "send(2) send(2, 'wage')")
        s:run(20)
        s:eval("meter", "send(1)")
        bring_back(s)
        assert.same({ 1, 2, 5 }, s:eval("display", "heard"))
      end)
    end)
  end)

  for _, publisher in ipairs { "plain", "client" } do
    describe(("a group of %s nodes, with a %s publisher and a restarted hub,"):format(kind, publisher), function()
      local nodes = { hub_for(kind, publisher), leaf("meter", publisher), leaf("w1", kind, WORKS), leaf("w2", kind, WORKS) }

      scenario("handles each event once if its nodes return in turn", nodes, function(s)
        restart_without(s, { "w1", "w2" }, "send(20)")
        s:heal("hub", "w1")
        s:run(5)
        s:eval("meter", "send(20)")
        bring_back(s)
        assert.same(range(1, 41), heard_by_group(s))
      end)

      scenario("handles each event once after the publisher has forgotten it", nodes, function(s)
        s:stop("hub")
        s:run(90)
        restart_without(s, { "w1", "w2" }, "send(20)")
        bring_back(s)
        assert.same(range(1, 21), heard_by_group(s))
      end)
    end)
  end

  describe("a restarted hub with a " .. kind .. " worker", function()
    local nodes = { hub_for(kind), leaf("meter", "plain"), leaf("w1", kind, WORKS) }
    scenario("reports the events of a group that never returns", nodes, function(s)
      restart_without(s, "w1", "send(20)")
      s:run(125)
      assert.equal(20, s:eval("hub", "missed"))
    end)
  end)
end

describe("a restarted hub", function()
  local dials_later = { name = "hub", args = { "plain", "if arg[3] then node:connect 'display:7000' end", "at once" } }
  scenario("serves a listener that it dials later, in order",
    { dials_later, leaf("meter", "plain"), { name = "display", args = { "plain", LISTENS } } }, function(s)
      s:cut("hub", "display")
      s:restart("hub", { args = { "plain" } })
      s:eval("meter", "send(10)")
      s:run(3)
      s:eval("hub", "node:connect 'display:7000'")
      s:eval("meter", "send(10)")
      s:run(1)
      bring_back(s)
      assert.same({ range(1, 21), 0 }, { s:eval("display", "return heard, missed") })
    end)

  for seconds, expected in pairs { [22] = { range(1, 6), 0 }, [32] = { { 1 }, 5 } } do
    local nodes = { hub_for("client"), leaf("meter", "plain"), leaf("display", "client", LISTENS) }
    scenario("waits 30 s for its clients once its peers are back: " .. seconds, nodes, function(s)
      restart_without(s, "display", "send(5)")
      s:run(seconds - 3)
      bring_back(s)
      assert.same(expected, { s:eval("display", "return heard, missed") })
    end)
  end

  scenario("waits no longer than buffer_timeout, and reports also the events of an unheard origin", star("plain"), function(s)
    restart_without(s, "display")
    s:run(15)
    s:eval("hub", "send(5)")
    s:run(3)
    bring_back(s)
    assert.same({ { 1 }, 5 }, { s:eval("display", "return heard, missed") })
  end, { buffer_timeout = 20 })

  for role, code in pairs { listener = LISTENS, worker = WORKS } do
    local nodes = { hub_for(), leaf("meter", "plain"), leaf("display", "plain", "require('holt').sleep(1) " .. code) }
    scenario("serves a peer that has restarted before it was back: " .. role, nodes, function(s)
      restart_without(s, "display", "send(20)")
      s:stop("display")
      s:heal()
      s:restart("display")
      s:run(10)
      assert.same({ range(2, 21), 0 }, { s:eval("display", "return heard, missed") })
    end)
  end

  scenario("keeps the events of a new publisher that comes after a former client, and does not warn", star("client"), function(s)
    restart_without(s, "display")
    s:add(leaf("visitor", "client", "sent = 1 send(5)"))
    s:run(3)
    bring_back(s)
    assert.same(range(1, 6), s:eval("display", "heard"))
    assert.not_matches("may have missed", s:output("hub"))
  end)

  scenario("has no events of a new publisher that comes before all former peers", star("plain"), function(s)
    restart_without(s, { "meter", "display" })
    s:add(leaf("visitor", "plain", "node:ready { peers = 1 } send(5)"))
    s:run(3)
    bring_back(s)
    assert.same({ { 1 }, 0 }, { s:eval("display", "return heard, missed") })
  end)

  it("without a data directory handles no event twice that a silent peer had not taken", function()
    local nodes = { { name = "hub", args = { "member", LISTENS } }, leaf("meter", "client"), leaf("display", "plain", LISTENS) }
    test.sim("no data", { script = test.write("node.lua", SCRIPT), nodes = nodes, data = false, seeds = seeds.count(3) }, function(s)
      s:ready()
      s:cut("display")
      s:eval("meter", "send(5)")
      s:run(0.5)
      assert.same(range(1, 5), s:eval("hub", "heard"))
      s:restart("hub")
      s:run(10)
      assert.same({ {}, 5 }, { s:eval("hub", "heard"), s:eval("meter", "dropped") })
    end)
  end)

  scenario("serves a listener whose link breaks while it returns", star("plain"), function(s)
    restart_without(s, "display", "send(20)")
    s:delay(0.05)
    s:heal()
    while s:eval("hub", "#node:peers()") < 2 do
      s:run(0.01)
    end
    s:drop("hub", "display")
    s:run(10)
    assert.same({ range(1, 21), 0 }, { s:eval("display", "return heard, missed") })
  end)

  scenario("still attracts the events of a missing listener after a crash loop", star("plain"), function(s)
    for _ = 1, 12 do
      s:crash("hub")
      restart_without(s, "display")
      s:run(12)
    end
    s:eval("meter", "send(5)")
    bring_back(s)
    assert.same(range(1, 6), s:eval("display", "heard"))
  end)

  scenario("is not held up by a publisher that has left right after its return", star("plain"), function(s)
    s:restart("hub")
    s:run(2)
    s:stop("meter")
    s:run(100)
    s:go("hub", "sent = 1 send(100)")
    s:run(1)
    assert.same(range(1, 101), s:eval("display", "heard"))
  end, { overflow = "wait", buffer_max = 10 })

  scenario("is not held up by a listener that never returns", star("plain"), function(s)
    restart_without(s, "display")
    s:go("meter", "send(100) is_done = node:flush()")
    s:go("hub", "send(100) is_done = node:flush()")
    s:run(0.5)
    assert.equal(2, s:count("is_done"))
    assert.is_true(s:eval("hub", "node:close()"))
  end, { overflow = "wait", buffer_max = 10 })

  local slow_stop = LISTENS .. " local holt = require 'holt' holt.on_stop(function() holt.sleep(0.5) end)"
  scenario("does not repeat the events from its own stop to a listener that has restarted too",
    { { name = "hub", args = { "plain", slow_stop } }, leaf("meter", "plain"), leaf("display", "plain", LISTENS) }, function(s)
      s:at(s:now() + 0.2, function() s:eval("meter", "send(5)") end)
      restart_without(s, "display", "send(2)")
      assert.same(range(1, 6), s:eval("display", "heard"))
      s:restart("display")
      bring_back(s)
      assert.same({ 7, 8 }, s:eval("display", "heard"))
    end)

  for _, kind in ipairs { "plain", "client" } do
    local hub = hub_for(kind)
    hub.args[2] = slow_stop
    scenario("handles the events from its own stop, which a late publisher has kept: " .. kind,
      { hub, leaf("meter", kind), leaf("display", "plain", LISTENS) }, function(s)
        s:at(s:now() + 0.2, function() s:eval("meter", "send(20)") end)
        restart_without(s, "meter")
        s:run(8)
        bring_back(s)
        assert.same({ hub = range(2, 21), display = range(1, 21), meter = {} }, s:each("heard"))
      end)

    scenario("reports the events from its own stop if their publisher is not back in time: " .. kind,
      { hub, leaf("meter", kind), leaf("display", "plain", LISTENS) }, function(s)
        s:at(s:now() + 0.2, function() s:eval("meter", "send(20)") end)
        restart_without(s, "meter")
        s:run(130)
        assert.same({ {}, 20 }, { s:eval("hub", "return heard, missed") })
      end)
  end
end)

describe("a client that reconnects", function()
  local nodes = { hub_for("client"), leaf("meter", "plain"), leaf("display", "client", LISTENS) }
  scenario("reports each gap of its member once", nodes, function(s)
    s:drop("meter")
    s:cut("meter")
    s:run(1)
    s:eval("meter", "send(5)")
    s:run(8)
    s:heal()
    for _ = 1, 3 do
      s:run(2)
      s:drop("display")
    end
    s:run(10)
    assert.equal(5, s:eval("display", "missed"))
  end, { buffer_timeout = 6 })
end)

describe("a client that moves back to a member that was cut off", function()
  it("is told of the gap that this member has had meanwhile", function()
    local nodes = { hub_for("client"), leaf("other", "member"), leaf("meter", "plain"),
      { name = "display", client = true, args = { "client", LISTENS } } }
    local script = test.write("node.lua", (SCRIPT:gsub("members = 1", "members = 2")))
    for seed = 1, 8 do
      test.sim("moves back", { script = script, nodes = nodes, options = { buffer_timeout = 6 }, seed = seed }, function(s)
        local function send_after(seconds)
          s:run(seconds)
          s:eval("meter", "send(1)")
        end
        s:ready()
        send_after(1)
        s:run(1.5)
        s:drop("hub")
        s:cut("hub")
        send_after(1)
        send_after(12.5)
        s:heal()
        s:cut("hub", "other")
        s:run(3)
        s:heal()
        send_after(5)
        s:run(10)
        assert.is_true(s:eval("display", "#heard + missed") >= 4)
      end)
    end
  end)
end)
