-- The limits and durations that docs/reference/guarantees.md gives for events and calls.
-- Tags: sample=4
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { %s }
  heard, missed = {}, 0
  node.events:on("gap", function(_, count) missed = missed + count end)
  function hear(subject, options)
    node:on(subject, function(n) heard[#heard + 1] = n end, options)
  end
  function send(subject, count)
    for n = 1, count do assert(node:emit(subject, n)) end
  end
  function call(subject)
    local _, err = node:call(subject, 1, { timeout = 30 })
    outcome = err and err.code or "answered"
  end
  if arg[1] then assert(load(arg[1]))() end
]]

local function scenario(name, nodes, options, f)
  it(name, function()
    test.sim(name, { script = test.write("node.lua", SCRIPT:format(options)), nodes = nodes, seeds = 2 }, function(s)
      s:run(5)
      f(s)
    end)
  end)
end

-- Three nodes without a cluster, in a row.
local function chain(name, options, f)
  scenario(name, { { name = "source" }, { name = "relay", connect = { "source" } }, { name = "ear", connect = { "relay" } } }, options, f)
end

-- Three members, and the client w1 at m1.
local function fleet(name, f)
  local nodes = {
    { name = "m1" },
    { name = "m2", connect = { "m1" } },
    { name = "m3", connect = { "m1", "m2" } },
    { name = "w1", connect = { "m1" }, client = true },
  }
  scenario(name, nodes, "cluster = { members = 3 }, buffer_max = 10", f)
end

local function prepare(s, name, code)
  s:eval(name, code .. " assert(node:flush())")
  s:run(1)
end

local function seconds_until(s, name, condition)
  local began = s:now()
  while not s:eval(name, condition) do
    assert(s:now() < began + 40, condition)
    s:run(0.01)
  end
  return s:now() - began
end

local function seconds_to_stop(s, name)
  local began = s:now()
  s:stop(name)
  return s:now() - began
end

describe("a listener", function()
  chain("gets what a distant node emits right after the flush", "", function(s)
    s:delay(0.2)
    s:eval("ear", "hear 'order' assert(node:flush())")
    s:eval("source", "send('order', 2)")
    s:run(1)
    assert.same({ 1, 2 }, s:eval("ear", "heard"))
  end)

  for _, case in ipairs({
    { name = "half full", bytes = 2 << 20, answers = { 1 } },
    { name = "full", bytes = 4 << 20, answers = {} },
    { name = "full, with a flush", bytes = 4 << 20, flushes = true, answers = { 1 } },
  }) do
    chain(("needs a flush for an answer only if unanswered calls fill the window: %s"):format(case.name), "", function(s)
      prepare(s, "relay", "node:on('ask', function() send('inbox.1', 1) end) node:serve('scan', function() end)")
      s:delay(0.1)
      -- The small calls take the room that the large call leaves, so the last subscription waits behind them.
      s:eval("ear", [[
        local bytes, flushes = ...
        holt.go(node.call, node, "scan", ("x"):rep(bytes - 2000))
        for _ = 1, 100 do holt.go(call, "scan") end
        holt.sleep(0.01)
        for n = 20, 1, -1 do hear("inbox." .. n) end
        if flushes then assert(node:flush()) end
        send("ask", 1)]], case.bytes, case.flushes)
      s:run(10)
      assert.same(case.answers, s:eval("ear", "heard"))
    end)
  end

  chain("learns nothing of the events and pending reports of a killed node", "buffer_max = 2", function(s)
    prepare(s, "ear", "hear 'order'")
    s:cut("source")
    s:run(60)
    s:eval("source", "send('order', 5)")
    s:crash("source")
    s:heal()
    s:restart("source")
    s:run(60)
    s:eval("source", "send('order', 1)")
    s:run(1)
    assert.same({ { 1 }, 0 }, { s:eval("ear", "heard, missed") })
  end)

  chain("reports no gap for an origin that it has never heard", "", function(s)
    prepare(s, "ear", "hear 'order'")
    s:cut("ear")
    s:eval("source", "send('order', 4) node:emit('order', 5, ('x'):rep(3e6))") -- It is too large for a repair.
    s:run(30)
    s:crash("relay")
    s:run(30)
    s:heal()
    s:restart("relay")
    s:run(60)
    assert.same({ {}, 0 }, { s:eval("ear", "heard, missed") })
    assert.matches("may have missed up to 5 events from node 'source'", s:output("ear"), 1, true)
  end)

  chain("is not warned of the events from before its start", "", function(s)
    s:stop("ear")
    s:eval("source", "send('order', 5)")
    s:run(600)
    s:restart("ear", { args = { "hear 'order'" } })
    s:run(60)
    s:eval("source", "send('order', 1)")
    s:run(60)
    assert.same({ { 1 }, "" }, { s:eval("ear", "heard"), s:output("ear") })
  end)

  for _, count in ipairs({ 0, 5 }) do
    fleet(("at a client that was long away is named by its member only if it has missed first events: %d"):format(count), function(s)
      prepare(s, "w1", "hear 'order'")
      s:cut("w1")
      s:eval("m3", "send('order', ...)", count)
      s:run(30)
      s:crash("m1")
      s:run(600)
      s:heal()
      s:run(60)
      assert.same({ 0, 0 }, { s:eval("w1", "#heard, missed") })
      local logs = s:output("m2") .. s:output("m3")
      assert.equal(count > 0, logs:find("client 'w1', [^\n]* may have missed events from node 'm3'") ~= nil)
    end)
  end

  fleet("at a client is warned if its member loses the first events of an origin", function(s)
    prepare(s, "w1", "hear 'order'")
    s:cut("m3")
    s:run(90)
    s:eval("m3", "send('order', 25)")
    s:heal()
    s:run(60)
    assert.same({ 10, 0 }, { s:eval("w1", "#heard, missed") })
    assert.matches("may have missed up to 15 events from node 'm3'", s:output("w1"), 1, true)
  end)

  fleet("at a client gets no events from before its restart", function(s)
    prepare(s, "w1", "hear 'order'")
    s:stop("w1")
    s:eval("m1", "send('order', 3)")
    s:restart("w1", { args = { "hear 'order'" } })
    s:run(5)
    s:eval("m1", "send('order', 1)")
    s:run(1)
    assert.same({ 1 }, s:eval("w1", "heard"))
  end)

  chain("at an unnamed node gets no events from before its restart", "", function(s)
    local START = "node = holt.node { connect = ... } hear 'order' assert(node:flush())"
    s:eval("ear", START, s:address("source"))
    s:eval("ear", "node:close()")
    s:eval("source", "send('order', 3)")
    s:eval("ear", START, s:address("source"))
    s:eval("source", "send('order', 1)")
    s:run(1)
    assert.same({ 1 }, s:eval("ear", "heard"))
  end)

  fleet("at a member sees a gap for events that only its client wanted", function(s)
    prepare(s, "m1", "hear 'refund'")
    prepare(s, "w1", "hear 'order'")
    s:cut({ "m1", "w1" }, { "m2", "m3" })
    s:run(30)
    s:eval("m2", "send('order', 50) send('refund', 1)")
    s:heal()
    s:run(40)
    assert.same({ { 1 }, true }, { s:eval("m1", "heard, missed > 0") })
  end)

  chain("sees events again that waited behind a slow handler at a stop", "", function(s)
    prepare(s, "ear", "hear 'refund' node:on('order', function() holt.sleep(1) end)")
    s:eval("relay", "send('order', 30) send('refund', 1)")
    s:run(0.5)
    assert.same({ 1 }, s:eval("ear", "heard"))
    s:restart("ear", { args = { "hear 'refund'" } })
    s:run(5)
    assert.same({ 1 }, s:eval("ear", "heard"))
  end)
end)

describe("a flush", function()
  fleet("waits two seconds for a silent client", function(s)
    prepare(s, "w1", "hear 'order'")
    s:pause("w1", 10)
    s:go("m2", "is_flushed = node:flush()")
    assert.near(2, seconds_until(s, "m2", "is_flushed"), 0.1)
  end)
end)

describe("a node that stops", function()
  chain("handles the events of its group for half of drain_timeout", "drain_timeout = 8", function(s)
    prepare(s, "ear", "node:on('order', function() holt.sleep(0.1) print 'handled' end, { group = 'billing' })")
    s:eval("relay", "send('order', 200)")
    s:stop("ear")
    assert.near(40, select(2, s:output("ear"):gsub("handled", "")), 2)
  end)

  chain("forwards what it has acknowledged, also to a peer that it has just lost", "", function(s)
    prepare(s, "source", "hear 'order'")
    s:cut("source")
    s:drop("source")
    s:eval("ear", "send('order', 3)")
    s:stop("ear")
    s:at(s:now() + 1, function() s:heal() end)
    assert.is_true(seconds_to_stop(s, "relay") >= 1)
    assert.same({ 1, 2, 3 }, s:eval("source", "heard"))
  end)

  chain("counts events as undelivered that a slow peer has received", "drain_timeout = 1", function(s)
    prepare(s, "relay", "hear 'order'")
    s:pause("relay", 4)
    assert.equal(3, s:eval("ear", "send('order', 3) return select(2, node:close()).undelivered"))
    s:run(5)
    assert.same({ 1, 2, 3 }, s:eval("relay", "heard"))
  end)

  fleet("waits three seconds for a client in a group that cannot move", function(s)
    prepare(s, "w1", "hear('order', { group = 'billing' })")
    s:cut("w1", { "m2", "m3" })
    assert.near(3, seconds_to_stop(s, "m1"), 0.3)
  end)
end)

describe("the events of a group", function()
  chain("for a crashed node are a gap when its neighbour drops them", "buffer_timeout = 20", function(s)
    prepare(s, "ear", "hear('order', { group = 'billing' })")
    s:crash("ear")
    s:eval("source", "send('order', 3)")
    assert.near(20, seconds_until(s, "relay", "missed == 3"), 2)
  end)

  fleet("for the clients of a crashed member are a gap after five to six seconds", function(s)
    prepare(s, "w1", "hear('order', { group = 'billing' })")
    s:pause("m1")
    s:eval("m2", "send('order', 3)")
    s:crash("m1")
    assert.near(5.5, seconds_until(s, "m2", "missed >= 3"), 0.55)
  end)
end)

describe("two nodes of one name at different neighbours", function()
  local NODES = { { name = "left" }, { name = "right", connect = { "left" } }, { name = "a" }, { name = "b" } }

  local function open_twin(s, host, neighbour, group)
    local OPEN = [[
      local address, group = ...
      node = holt.node { name = "twin", connect = address }
      hear("order", { group = group })]]
    s:eval(host, OPEN, s:address(neighbour), group)
    s:run(1)
  end

  local function count_warnings(s)
    local WARNING = "two nodes of one group are named 'twin'"
    local _, at_a = s:output("a"):gsub(WARNING, "")
    local _, at_b = s:output("b"):gsub(WARNING, "")
    return { at_a, at_b }
  end

  scenario("handle the same events of their group, and each warns once", NODES, "", function(s)
    open_twin(s, "a", "left", "billing")
    open_twin(s, "b", "right", "billing")
    s:eval("left", "send('order', 3)")
    s:run(1)
    assert.same({ { 1, 2, 3 }, { 1, 2, 3 } }, { s:eval("a", "heard"), (s:eval("b", "heard")) })
    assert.same({ 1, 1 }, count_warnings(s))
    s:drop("a")
    s:run(60)
    assert.same({ 1, 1 }, count_warnings(s))
  end)

  scenario("warn only once they share a group", NODES, "", function(s)
    open_twin(s, "a", "left", "billing")
    open_twin(s, "b", "right", "shipping")
    assert.same({ 0, 0 }, count_warnings(s))
    prepare(s, "b", "hear('order', { group = 'billing' })")
    assert.same({ 1, 1 }, count_warnings(s))
  end)

  scenario("do not warn if the first has died unnoticed", NODES, "", function(s)
    open_twin(s, "a", "left", "billing")
    s:cut("a")
    s:crash("a")
    open_twin(s, "b", "right", "billing")
    s:run(60)
    assert.same({ 0, 0 }, count_warnings(s))
  end)
end)

describe("a call", function()
  local function assert_ends(s, name, outcome, seconds)
    assert.near(seconds, seconds_until(s, name, "outcome"), 0.1)
    assert.equal(outcome, s:eval(name, "outcome"))
  end

  chain("right after connect looks for a responder for half a second", "", function(s)
    s:go("ear", "node = holt.node { connect = ... } call 'price'", s:address("source"))
    assert_ends(s, "ear", "no_responder", 0.5)
  end)

  it("that nobody serves fails at once, also at members that have dialled each other", function()
    local nodes = { { name = "m1" }, { name = "m2", connect = { "m1" } }, { name = "m3", connect = { "m1", "m2" } } }
    local script = test.write("node.lua", SCRIPT:format("cluster = { members = 3 }"))
    test.sim("crossed dials", { script = script, nodes = nodes, seeds = 20 }, function(s)
      s:run(3)
      for _, name in ipairs(s.nodes) do
        s:go(name, "call 'price'")
        assert_ends(s, name, "no_responder", 0)
      end
    end)
  end)

  chain("gets a reply that has waited two minutes for room", "", function(s)
    prepare(s, "relay", "node:serve('scan', function() return ('x'):rep(1000000) end)")
    s:throttle(50000)
    for _ = 1, 12 do
      s:go("ear", "table.insert(heard, #assert(node:call('scan', 1, { timeout = 300 })))")
    end
    s:run(300)
    assert.equal(12, s:eval("ear", "#heard"))
  end)

  fleet("of a client that has lost all members waits two seconds", function(s)
    for _, name in ipairs({ "m3", "m2", "m1" }) do
      s:crash(name)
    end
    s:run(0.02)
    s:go("w1", "call 'price'")
    assert_ends(s, "w1", "no_responder", 2)
  end)

  for seconds, outcome in pairs({ [0.9] = "answered", [2] = "unreachable" }) do
    fleet(("of a client gets a second when its member stops: one of %s s is %s"):format(seconds, outcome), function(s)
      prepare(s, "m2", ("node:serve('price', function() holt.sleep(%s) return 1 end)"):format(seconds))
      s:go("w1", "call 'price'")
      s:run(0.01)
      s:stop("m1")
      s:run(3)
      assert.equal(outcome, s:eval("w1", "outcome"))
    end)
  end

  fleet("waits two seconds for a responder that has to move", function(s)
    prepare(s, "w1", "node:serve('price', function() return 1 end)")
    s:cut("w1", { "m2", "m3" })
    s:at(s:now(), function() s:stop("m1") end)
    s:run(0.05)
    s:go("m2", "call 'price'")
    assert_ends(s, "m2", "no_responder", 2)
  end)

  for _, case in ipairs({ { "m2", "w1", "w1" }, { "m2", "w1", "m1" }, { "w1", "m2", "m1" }, { "w1", "m2", "m2" } }) do
    local caller, server, victim = table.unpack(case)
    fleet(("under way fails within 1.5 s of a death: from %s to %s, without %s"):format(caller, server, victim), function(s)
      prepare(s, server, "node:serve('price', function() holt.sleep(5) end)")
      s:go(caller, "call 'price'")
      s:run(0.1)
      s:crash(victim)
      assert.is_true(seconds_until(s, caller, "outcome") <= 1.5)
      assert.equal("unreachable", s:eval(caller, "outcome"))
    end)
  end
end)

describe("a node of a group that restarts in a ring #slow", function()
  it("takes no late news of its former boot for a second node of its name", function()
    local script = test.write("ring.lua", "node = require('holt').node {} node:on('o', function() end, { group = 'g' })")
    local ring = { { name = "a" }, { name = "b", connect = { "a" } }, { name = "c", connect = { "b" } }, { name = "d", connect = { "c" } },
      { name = "e", connect = { "d", "a" } } }
    local faults = { "network", "crash", "pause", "stop", every = 1 }
    test.sim("ring", { script = script, nodes = ring, seeds = 10, faults = faults }, function(s)
      s:run(30)
      for _, name in ipairs(s.nodes) do
        assert.not_matches("two nodes of one group", s:output(name))
      end
    end)
  end)
end)

describe("the limits of groups", function()
  fleet("give a warning if more than 64 of a client match an event", function(s)
    prepare(s, "w1", "for i = 1, 64 do hear('order', { group = 'g' .. i }) end")
    prepare(s, "m1", "send('order', 1)")
    assert.same({ 64, "" }, { s:eval("w1", "#heard"), s:output("m1") })
    prepare(s, "w1", "hear('order', { group = 'g65' })")
    prepare(s, "m1", "send('order', 2)")
    assert.equal(1, select(2, s:output("m1"):gsub("more than 64 groups of client 'w1'", "")))
  end)

  chain("give a warning if services leave no room to announce a handler", "", function(s)
    prepare(s, "ear", "for i = 1, 4095 do assert(node:serve('s' .. i, print)) end hear('order', { group = 'first' })")
    assert.not_matches("group handlers", s:output("ear"), 1, true)
    prepare(s, "ear", "hear('order', { group = 'second' })")
    assert.matches("more than 4096 services and group handlers", s:output("ear"), 1, true)
  end)
end)
