-- A named listener learns whether its start continues the last one. Two hubs are linked, and each other node dials one of them.
-- Tags: asan sample=4
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { backoff_max = 0.5 }
  heard, missed, missed_of, sent = {}, 0, {}, 0
  node.events:on("gap", function(publisher, count)
    missed = missed + count
    missed_of[publisher] = (missed_of[publisher] or 0) + count
  end)
  function hear(subject)
    node:on(subject or "reading", function(n) table.insert(heard, n) end)
  end
  function send(count, subject, bytes)
    for _ = 1, count do
      sent = sent + 1
      assert(node:emit(subject or "reading", sent, ("x"):rep(bytes or 0)))
    end
  end
  function dial(hub)
    peer = node:connect(hub .. ":7000")
  end
  function ask(timeout)
    local has_resumed, reason = node:resumed { timeout = timeout }
    answer = has_resumed and "yes" or reason
    print("answer " .. answer)
  end
  assert(load(arg[1] or ""))()
]]
local TOPOLOGY = [[return { script = %q, authority = %s, nodes = {
  { name = "east", listen = ":7000" },
  { name = "west", listen = ":7000", args = { "dial 'east'" }, allow = %s },
  { name = "meter", listen = false, args = { "dial 'east'" }, allow = %s },
  { name = "display", listen = false, args = { "dial 'east' hear() ask()" }, allow = %s },
} }]]
local AT_EAST = "dial 'east' hear() ask()"
local AT_WEST = "dial 'west' hear() ask()"
local WARNING = "may have missed"

local function range(from, to)
  local list = {}
  for n = from, to do
    table.insert(list, n)
  end
  return list
end

-- The meter and the display are at the east hub, and event 1 has arrived, when `f` begins.
local function scenario(name, f, given)
  given = given or {}
  it(name, function()
    local has_rules = given.west or given.meter or given.display
    local text = TOPOLOGY:format(test.write("node.lua", SCRIPT), has_rules and '"keys"', given.west, given.meter, given.display)
    local options = { topology = test.write("site.lua", text), options = given.options, seeds = seeds.count(3), errors = "ignore" }
    test.sim(name, options, function(s)
      s:run(3)
      s:eval("meter", "send(1)")
      s:run(3)
      f(s)
    end)
  end)
end

local function start(s, name, code)
  s:restart(name, { args = { code } })
  s:run(8)
end

local function add(s, name, code, listen)
  s:add { name = name, connect = {}, listen = listen, args = { code } }
  s:run(3)
end

local function send_during_stop(s, code)
  s:stop("display")
  s:eval("meter", code)
  s:run(3)
end

local function results(s)
  return { s:eval("display", "return answer, heard, missed") }
end

local function answer_at(s, code)
  start(s, "display", code)
  return s:eval("display", "answer")
end

-- Pushes all earlier events out of the histories of both hubs, and of the meter.
local function evict_history(s)
  s:eval("west", "node:on('bulk', function() end) node:flush()")
  s:eval("meter", "send(3, 'bulk', 900000)")
  s:run(3)
end

-- A restarted node reports its gaps when it no longer waits for its former neighbours.
local function missed_of(s, name, publisher)
  s:run(125)
  return s:eval(name, "missed_of[...]", publisher)
end

describe("node:resumed is true", function()
  scenario("after a clean stop, at either hub and again and again", function(s)
    for round, code in ipairs { AT_WEST, AT_WEST, AT_EAST } do
      send_during_stop(s, "send(1)")
      start(s, "display", code)
      assert.same({ "yes", { round + 1 }, 0 }, results(s))
      assert.equal("yes", s:eval("display", "node:status().resumed"))
    end
    assert.not_matches(WARNING, s:output("display"))
  end)

  scenario("for a listener that has never had an event", function(s)
    add(s, "panel", "dial 'east' hear 'wage'", false)
    start(s, "panel", "dial 'west' hear 'wage' ask()")
    assert.equal("yes", s:eval("panel", "answer"))
  end)

  scenario("if the restart at a distant hub follows the stop at once", function(s)
    s:delay(0.08, "east", "west")
    assert.equal("yes", answer_at(s, AT_WEST))
  end)

  scenario("if the restart at a distant hub overtakes its checkpoint", function(s)
    s:delay(0.5, "east", "west")
    assert.equal("yes", answer_at(s, AT_WEST))
  end)

  scenario("beside frozen nodes that accept no connections", function(s)
    add(s, "sensor", "dial 'east' dial 'west'", false)
    s:stop("display")
    s:pause("meter", 20)
    s:pause("sensor", 20)
    assert.equal("yes", answer_at(s, AT_EAST))
  end)

  scenario("if a cut leaves another way to each hub", function(s)
    add(s, "north", "dial 'east' dial 'west'")
    s:cut("east", "west")
    s:run(9)
    assert.equal("yes", answer_at(s, AT_EAST))
  end, { options = { timeout = 6 } })

  scenario("if a hub has stopped, or has been gone for buffer_timeout", function(s)
    s:stop("west")
    assert.equal("yes", answer_at(s, AT_EAST))
    add(s, "north", "")
    s:eval("east", "dial 'north' node:ready()")
    s:run(1)
    s:crash("north")
    assert.equal("no_witness", answer_at(s, AT_EAST))
    s:run(20)
    assert.equal("yes", answer_at(s, AT_EAST))
  end, { options = { buffer_timeout = 20 } })

  scenario("if the stop has left a backlog that no handler has begun", function(s)
    s:eval("display", "node:on('wage', function(n) holt.sleep(0.3) print('paid', n) end) node:flush()")
    s:eval("meter", "send(5, 'wage')")
    s:run(0.5)
    start(s, "display", "dial 'west' hear 'wage' ask()")
    assert.matches("paid%s+3", s:output("display"))
    assert.same({ "yes", { 4, 5, 6 }, 0 }, results(s))
  end)

  scenario("if one of its hubs is a witness", function(s)
    s:stop("display")
    add(s, "north", "dial 'east'")
    s:delay(0.02, "display", "west")
    assert.equal("yes", answer_at(s, "dial 'north' " .. AT_WEST))
  end)

  scenario("if a hub with rules answers before the witness", function(s)
    s:delay(0.05, "display", "east")
    for _ = 1, 2 do
      assert.equal("yes", answer_at(s, "dial 'west' " .. AT_EAST))
    end
  end, { west = "{ 'hear >', 'emit reading' }" })

  scenario("after a reload of the hub", function(s)
    s:stop("display")
    assert(s:reload("east"))
    assert.equal("yes", answer_at(s, AT_EAST))
  end)

  scenario("for a listener with rules", function(s)
    send_during_stop(s, "send(2)")
    start(s, "display", AT_WEST)
    assert.same({ "yes", { 2, 3 }, 0 }, results(s))
  end, { display = "{ 'hear reading' }", meter = "{ 'emit reading' }" })

  scenario("for a hub, whose leaves have kept its checkpoint", function(s)
    start(s, "east", "hear() ask()")
    start(s, "east", "hear() ask()")
    assert.equal("yes", s:eval("east", "answer"))
  end)
end)

describe("after true, a gap counts", function()
  scenario("the events of a publisher that has come and gone, if no history has them", function(s)
    s:stop("display")
    add(s, "job", "dial 'east' node:ready { peers = 1 } send(5) node:close()", false)
    evict_history(s)
    assert.equal("yes", answer_at(s, AT_WEST))
    assert.equal(5, missed_of(s, "display", "job"))
  end)

  scenario("those of a publisher that the listener had no time to hear of", function(s)
    add(s, "job", "dial 'east' node:ready { peers = 1 } send(7)", false)
    s:run(10)
    s:add { name = "panel", connect = {}, listen = false, args = { "dial 'east' hear() node:flush() holt.started() node:close()" } }
    s:run(3)
    s:eval("job", "send(5) node:close()")
    evict_history(s)
    start(s, "panel", AT_WEST)
    assert.equal("yes", s:eval("panel", "answer"))
    assert.equal(5, missed_of(s, "panel", "job"))
  end)

  scenario("those of a publisher that appeared while the witness was cut off", function(s)
    s:stop("display")
    s:run(1)
    s:cut("west", "east")
    s:drop("west", "east")
    add(s, "job", "dial 'east' node:ready { peers = 1 } send(5) send(3, 'bulk', 900000)", false)
    s:run(10)
    s:run(150)
    s:cut("job", "east")
    s:drop("job", "east")
    start(s, "east", "")
    s:heal("west", "east")
    s:run(15)
    assert.equal("yes", answer_at(s, AT_WEST))
    s:heal()
    s:run(3)
    s:eval("job", "send(1)")
    assert.is_true(missed_of(s, "display", "job") >= 5)
  end)

  scenario("them too if a short start was between", function(s)
    s:stop("display")
    add(s, "job", "dial 'east' node:ready { peers = 1 } send(5) node:close()", false)
    evict_history(s)
    start(s, "display", AT_WEST .. " holt.started() node:close()")
    assert.equal("yes", answer_at(s, AT_WEST))
    assert.equal(5, missed_of(s, "display", "job"))
  end)
end)

describe("word of a start in between that comes after true", function()
  for _, ending in ipairs { "stop", "crash" } do
    scenario("is a gap with the listener's own name, after a " .. ending, function(s)
      s:stop("display")
      start(s, "west", "")
      start(s, "display", AT_WEST)
      s[ending](s, "display")
      assert.equal("yes", answer_at(s, AT_EAST))
      s:eval("west", "dial 'east'")
      s:run(3)
      assert.same({ display = 1 }, s:eval("display", "missed_of"))
    end)
  end

  -- The meter has missed the second start of its hub, and returns to the third.
  local function leave_meter_behind(s)
    s:stop("west")
    s:stop("display")
    add(s, "door", "dial 'east'", false)
    start(s, "east", "hear() ask()")
    s:stop("east")
    s:cut("meter", "east")
    start(s, "east", "hear() ask()")
    s:eval("door", "send(1)")
    s:run(1)
    s:crash("east")
    s:cut("door", "east")
    s:heal("meter", "east")
    s:restart("east", { args = { "hear() ask()" } })
    s:wait_until("the meter is back", function() return s:eval("east", "node and #node:peers() > 0") end)
  end

  scenario("is a gap too if a leaf that was cut off has vouched for a stale checkpoint", function(s)
    leave_meter_behind(s)
    s:run(8)
    assert.equal("yes", s:eval("east", "answer"))
    s:heal()
    s:run(15)
    assert.equal(1, s:eval("east", "missed_of.east"))
  end)

  scenario("is awaited for a moment from the other leaves", function(s)
    leave_meter_behind(s)
    s:run(0.2)
    s:heal()
    s:run(8)
    assert.same({ "no_checkpoint" }, { (s:eval("east", "answer")) })
  end)
end)

describe("a start that subscribes after start_timeout", function()
  local function send_before_subscription(s, code)
    start(s, "display", code)
    s:run(10)
    s:eval("meter", "send(3)")
    s:run(20)
    s:eval("meter", "send(1)")
    s:run(1)
  end

  for when, code in pairs { before = "dial 'east' ask() holt.sleep(25) hear()", after = "dial 'east' holt.sleep(25) hear() ask()" } do
    scenario("gets a gap for the events between, if it asks " .. when, function(s)
      send_before_subscription(s, code)
      assert.same({ "yes", { 5 }, 3 }, results(s))
    end)
  end

  scenario("gets none if it does not ask", function(s)
    send_before_subscription(s, "dial 'east' holt.sleep(25) hear()")
    assert.same({ { 5 }, 0 }, { s:eval("display", "return heard, missed") })
  end)

  scenario("accounts for its backlog if its hub answers only then", function(s)
    send_during_stop(s, "send(3)")
    s:cut("display")
    start(s, "display", "dial 'east' ask() hear()")
    s:run(7)
    s:heal()
    s:run(15)
    assert.same({ "yes", 3 }, { s:eval("display", "return answer, #heard + missed") })
  end)
end)

describe("node:resumed gives", function()
  scenario("no_checkpoint at the first start, without a warning", function(s)
    assert.same({ false, "no_checkpoint" }, { s:eval("display", "node:resumed()") })
    assert.not_matches(WARNING, s:output("display"))
  end)

  scenario("no_checkpoint after a kill, and warns only at another hub", function(s)
    s:crash("display")
    assert.equal("no_checkpoint", answer_at(s, AT_EAST))
    assert.not_matches(WARNING, s:output("display"))
    s:crash("display")
    assert.equal("no_checkpoint", answer_at(s, AT_WEST))
    assert.matches(WARNING, s:output("display"))
  end)

  scenario("no_checkpoint after buffer_timeout", function(s)
    s:stop("display")
    s:run(25)
    assert.equal("no_checkpoint", answer_at(s, AT_EAST))
  end, { options = { buffer_timeout = 20 } })

  scenario("no_checkpoint behind a hub with rules, and then incomplete, since that start has had events", function(s)
    send_during_stop(s, "send(2)")
    assert.equal("no_checkpoint", answer_at(s, AT_WEST))
    assert.equal("incomplete", answer_at(s, AT_EAST))
    assert.equal("yes", answer_at(s, AT_EAST))
  end, { west = "{ 'hear >', 'emit reading' }" })

  scenario("incomplete after a start behind a hub with rules that was cut off from the witness", function(s)
    send_during_stop(s, "send(2)")
    s:cut("east", "west")
    s:run(60)
    assert.equal("no_checkpoint", answer_at(s, AT_WEST))
    s:heal()
    s:run(10)
    assert.equal("incomplete", answer_at(s, AT_EAST))
  end, { west = "{ 'hear >', 'emit reading' }" })

  scenario("incomplete if the stop has cut off a handler", function(s)
    s:eval("display", "node:on('reading', function() holt.sleep(60) end)")
    s:eval("meter", "send(1)")
    s:run(1)
    assert.equal("incomplete", answer_at(s, AT_EAST))
    assert.equal("yes", answer_at(s, AT_EAST))
  end)

  for what, subject in pairs { ["a later event"] = "wage", ["the same event"] = "reading" } do
    scenario("incomplete if an event waits for a slow handler, and a quick one has had " .. what, function(s)
      s:eval("display", "node:on(..., function() holt.sleep(1) end) node:flush()", subject)
      s:eval("meter", "send(2, ...)", subject)
      s:eval("meter", "send(...)", subject == "wage" and 1 or 0)
      s:run(0.5)
      assert.equal("incomplete", answer_at(s, AT_EAST))
      assert.equal("yes", answer_at(s, AT_EAST))
    end)
  end

  local TO_CHANNEL = "inbox = holt.channel(9) node:on('wage', function(n) inbox:send(n) end) "
  for what, code in pairs {
    ["a task of a handler"] = "node:on('wage', function() holt.go(holt.sleep, 60) end)",
    ["the workers of a channel"] = TO_CHANNEL .. "inbox:work(function() holt.sleep(60) end)",
    ["a loop over a channel"] = TO_CHANNEL .. "holt.go(function() for _ in inbox:values() do holt.sleep(60) end end)",
    ["the values of a channel"] = TO_CHANNEL .. "holt.go(function() while inbox:receive() do holt.sleep(60) end end)",
  } do
    for how, ending in pairs { ["the stop"] = "", ["an exit after node:close()"] = "node:close() holt.exit(0)" } do
      scenario(("incomplete if %s drops %s"):format(how, what), function(s)
        start(s, "display", ("%s holt.after(12, function() %s end) %s"):format(code, ending, AT_EAST))
        s:eval("meter", "send(2, 'wage')")
        s:run(5)
        assert.equal("incomplete", answer_at(s, AT_EAST))
      end)
    end
  end

  for how, timeout in pairs { hangs = 60, ["is down"] = 6 } do
    scenario("no_witness while the link to another hub " .. how, function(s)
      add(s, "north", "dial 'west'")
      s:stop("display")
      s:run(1)
      s:cut("west", "north")
      s:run(9)
      assert.equal("no_witness", answer_at(s, AT_EAST))
    end, { options = { timeout = timeout } })
  end

  for side, code in pairs { closed = AT_EAST, closing = AT_WEST } do
    scenario(("no_witness at the %s side of a peer:close() between hubs, until they are linked again"):format(side), function(s)
      s:eval("west", "peer:close()")
      start(s, "display", code)
      assert.equal("no_witness", answer_at(s, code))
      s:eval("west", "dial 'east'")
      s:run(3)
      assert.equal("yes", answer_at(s, code))
    end)
  end

  scenario("no_witness at its timeout if a hub has not answered, and keeps to that", function(s)
    s:stop("display")
    s:pause("west", 3)
    assert.equal("no_witness", answer_at(s, "dial 'east' hear() ask(1)"))
    assert.same({ false, "no_witness" }, { s:eval("display", "node:resumed()") })
  end)

  for what, body in pairs { ["has raised an error"] = "error 'no database'", ["still runs at the stop"] = "holt.sleep(600)" } do
    scenario("incomplete if a listener of gap " .. what, function(s)
      send_during_stop(s, "send(3)")
      evict_history(s)
      start(s, "display", ("node.events:on('gap', function() %s end) %s"):format(body, AT_WEST))
      assert.equal("yes", s:eval("display", "answer"))
      assert.equal("incomplete", answer_at(s, AT_WEST))
    end)
  end

  scenario("false after a start without subscriptions, also if events have waited for it", function(s)
    send_during_stop(s, "send(3)")
    start(s, "display", "dial 'east' node:ready() holt.sleep(1)")
    s:run(20)
    assert.not_equal("yes", answer_at(s, AT_EAST))
  end)

  scenario("no_witness at a hub that has restarted, which still repairs", function(s)
    send_during_stop(s, "send(2)")
    start(s, "west", "dial 'east'")
    start(s, "display", AT_WEST)
    assert.same({ "no_witness", { 2, 3 }, 0 }, results(s))
  end)

  scenario("no_witness at a new hub, which tells it of thirty publishers that have gone", function(s)
    s:stop("display")
    for number = 2, 31 do
      s:restart("meter", { args = { ("dial 'east' sent = %d send(1)"):format(number - 1) } })
      s:run(0.5)
    end
    add(s, "north", "dial 'east'")
    start(s, "display", "dial 'north' hear() ask()")
    assert.same({ "no_witness", range(2, 31), 0 }, results(s))
  end)

  scenario("no_link at its timeout, and the answer once there is a link", function(s)
    s:stop("display")
    s:cut("display")
    assert.equal("no_link", answer_at(s, "dial 'east' hear() ask(2)"))
    s:heal("display")
    assert.is_true(s:eval("display", "node:resumed()"))
  end)

  scenario("the error closed if the node closes meanwhile", function(s)
    s:cut("display")
    start(s, "display", "dial 'east' holt.after(1, function() node:close() end) print('code', select(2, node:resumed()).code)")
    assert.matches("code%s+closed", s:output("display"))
  end)

  it("false at once at a client, an unnamed node and a node without addresses", function()
    local holt = require("holt")
    for reason, list in pairs {
      no_checkpoint = { { connect = ":1" }, { name = "till", connect = ":1", cluster = { client = true } } },
      no_link = { { name = "hermit" } },
    } do
      for _, options in ipairs(list) do
        local node = holt.node(options)
        assert.same({ false, reason }, { node:resumed { timeout = math.huge } })
        node:close()
      end
    end
  end)
end)

describe("a start that fails", function()
  for what, code in pairs {
    ["before it subscribes"] = "dial 'west' ask() holt.sleep(1) error 'no database'",
    ["before its first link"] = "error 'no database'",
    ["by holt.exit"] = "dial 'east' ask() holt.exit(1)",
  } do
    scenario(what .. " leaves the checkpoint to the next", function(s)
      send_during_stop(s, "send(3)")
      start(s, "display", code)
      start(s, "display", AT_WEST)
      assert.same({ "yes", { 2, 3, 4 }, 0 }, results(s))
    end)
  end

  scenario("after it has handled events, and closes its node, leaves the rest to the next", function(s)
    send_during_stop(s, "send(3)")
    start(s, "display", AT_WEST .. " holt.sleep(2) print('had', #heard) node:close() error 'no database'")
    assert.matches("had%s+3", s:output("display"))
    s:eval("meter", "send(1)")
    start(s, "display", AT_EAST)
    assert.same({ "yes", { 5 }, 0 }, results(s))
  end)

  scenario("passes false on, until a start has finished", function(s)
    s:crash("display")
    start(s, "display", AT_EAST .. " node:close() error 'no database'")
    assert.equal("incomplete", answer_at(s, AT_EAST))
    assert.equal("yes", answer_at(s, AT_EAST))
  end)

  scenario("passes no_witness on, also to a hub that is a witness", function(s)
    s:stop("display")
    start(s, "west", "dial 'east'")
    start(s, "display", "dial 'west' ask() error 'no database'")
    assert.equal("incomplete", answer_at(s, AT_EAST))
  end)

  scenario("passes a gap on as false if it closes its node", function(s)
    send_during_stop(s, "send(3)")
    evict_history(s)
    start(s, "display", AT_WEST .. " holt.sleep(7) print('missed', missed >= 3) node:close()")
    assert.matches("missed%s+true", s:output("display"))
    assert.equal("incomplete", answer_at(s, AT_WEST))
  end)

  scenario("by an error leaves its gap to the next", function(s)
    send_during_stop(s, "send(3)")
    evict_history(s)
    start(s, "display", AT_WEST .. " holt.sleep(7) error 'no database'")
    assert.equal("yes", answer_at(s, AT_WEST))
    assert.is_true(missed_of(s, "display", "meter") >= 3)
  end)

  scenario("by holt.exit in its first handler gives false", function(s)
    send_during_stop(s, "send(3)")
    start(s, "display", "dial 'east' node:on('reading', function() holt.exit(1) end) holt.sleep(5)")
    assert.not_equal("yes", answer_at(s, AT_EAST))
  end)

  scenario("after start_timeout leaves its former subscriptions to the next", function(s)
    start(s, "display", "dial 'east' ask() holt.sleep(20) node:close()")
    s:run(15)
    s:eval("meter", "send(2)")
    start(s, "display", AT_WEST)
    assert.same({ "yes", { 2, 3 }, 0 }, results(s))
  end)

  scenario("by a kill gives false, and the next still gets the events", function(s)
    send_during_stop(s, "send(3)")
    s:restart("display", { args = { "dial 'west' holt.sleep(5)" } })
    s:run(1)
    s:crash("display")
    start(s, "display", AT_WEST)
    assert.same({ "incomplete", { 2, 3, 4 }, 0 }, results(s))
  end)

  scenario("by a kill in its first handler gives false", function(s)
    send_during_stop(s, "send(3)")
    s:restart("display", { args = { "dial 'west' holt.sleep(1) hear() holt.sleep(5)" } })
    s:run(0.5)
    s:cut("display", "west", { one_way = true })
    s:run(1)
    assert.same({ 2, 3, 4 }, s:eval("display", "heard"))
    s:crash("display")
    s:heal()
    s:drop("display")
    assert.not_equal("yes", answer_at(s, AT_WEST))
  end)
end)

describe("checkpoints", function()
  local function bytes_of_deploy(s, leaves)
    local before = lists.map(leaves, function(name) return s:bytes("east", name) end)
    for _ = 1, 5 do
      start(s, "display", AT_EAST .. " for i = 1, 200 do hear('s' .. i) end")
    end
    local bytes = {}
    for index, name in ipairs(leaves) do
      bytes[index] = s:bytes("east", name) - before[index]
    end
    return bytes
  end

  scenario("go to only two leaves of a hub", function(s)
    local leaves = { "meter", "l1", "l2", "l3" }
    for index = 2, #leaves do
      add(s, leaves[index], "dial 'east'", false)
    end
    local bytes = bytes_of_deploy(s, leaves)
    table.sort(bytes)
    local checkpoint_bytes = 2 * 200 * 8
    assert.is_true(bytes[3] - bytes[2] > 3 * checkpoint_bytes)
  end)

  scenario("outlive a restart of the only hub at a leaf, also if it has replaced another", function(s)
    s:stop("west")
    add(s, "l1", "dial 'east'", false)
    add(s, "l2", "dial 'east'", false)
    s:stop("display")
    s:stop("meter")
    s:stop("l1")
    start(s, "east", "")
    assert.equal("no_witness", answer_at(s, AT_EAST))
  end)

  scenario("are lost with the only hub if all its leaves have rules", function(s)
    s:stop("west")
    s:stop("display")
    start(s, "east", "")
    assert.equal("no_checkpoint", answer_at(s, AT_EAST))
  end, { meter = "{ 'emit reading' }" })

  scenario("reach a leaf once it listens at a port", function(s)
    add(s, "l1", "dial 'east'", false)
    add(s, "l2", "dial 'east'", false)
    send_during_stop(s, "send(2)")
    s:eval("l2", "node:listen ':7000'")
    s:run(2)
    start(s, "display", "dial 'l2' hear() ask()")
    assert.same({ { 2, 3 }, 0 }, { s:eval("display", "return heard, missed") })
  end)

  scenario("delay no call over a link of 64 kbit/s, and still arrive", function(s)
    s:eval("west", "node:serve('time', holt.now)")
    for index = 1, 30 do
      local code = "dial 'east' for i = 1, 200 do hear('s' .. i) end node:flush() holt.started() holt.sleep(0.1) node:close()"
      s:add { name = "w" .. index, connect = {}, listen = false, args = { code } }
    end
    s:run(5)
    add(s, "north", "")
    s:throttle(8000, "north")
    s:eval("north", "dial 'west' node:ready { peers = 1 }")
    for _ = 1, 10 do
      assert.is_number(s:eval("north", "assert(node:call('time', nil, { timeout = 1.5 }))"))
    end
    s:run(30)
    start(s, "w30", "dial 'north' ask()")
    assert.equal("no_witness", s:eval("w30", "answer"))
  end)

  scenario("hold up a close only within its timeout", function(s)
    s:pause("east", 5)
    assert.is_true(s:eval("display", "node:close { timeout = 0.3 }"))
  end)
end)

describe("a frozen node beside its hub", function()
  scenario("holds up the close of a listener for a tenth of a second at most", function(s)
    s:pause("west", 5)
    assert.is_true(s:eval("display", "holt.timeout(0.15, node.close, node)"))
  end)
end)

describe("peer:close()", function()
  scenario("drops the events for that node, which is told so when it returns", function(s)
    add(s, "door", "hear()")
    s:eval("meter", "peer:close() dial 'door' node:ready { peers = 1 } send(1)")
    s:run(2)
    s:stop("door")
    s:eval("meter", "send(2) peer:close()")
    start(s, "door", "hear()")
    s:eval("meter", "dial 'door' node:ready { peers = 1 } send(1)")
    s:run(8)
    assert.same({ { 5 }, 2 }, { s:eval("door", "return heard, missed") })
  end)

  for _, state in ipairs({ "up", "down" }) do
    scenario(("of a link that is %s drops no event that is emitted after it"):format(state), function(s)
      if state == "down" then
        s:cut("meter")
        s:run(30)
        s:heal()
      end
      s:eval("meter", "peer:close() dial 'east' send(2)")
      s:run(8)
      assert.same({ { 1, 2, 3 }, 0 }, { s:eval("display", "return heard, missed") })
    end)
  end
end)

describe("behind a gateway that may not export a subject", function()
  local RULES = { west = "{ 'hear >', 'emit reading' }" }

  local function send_both(s)
    s:eval("meter", "for _ = 1, 3 do send(1, 'wage') send(1) holt.sleep(0.5) end")
  end

  local function move_meter(s)
    s:eval("west", "hear 'wage'")
    start(s, "meter", "dial 'west' node:ready { peers = 1 } send(1)")
  end

  scenario("a publisher causes no gap and no repair", function(s)
    move_meter(s)
    send_both(s)
    s:run(8)
    assert.same({ "no_checkpoint", { 1, 1, 3, 5, 7 }, 0 }, results(s))
    assert.equal(0, s:eval("display", "node:stats().repaired"))
  end, RULES)

  scenario("also not through restarts of the listener and its hub", function(s)
    move_meter(s)
    s:stop("display")
    send_both(s)
    start(s, "display", AT_EAST)
    s:stop("east")
    send_both(s)
    start(s, "east", "")
    s:run(130)
    assert.same({ "yes", { 3, 5, 7, 9, 11, 13 }, 0 }, results(s))
  end, RULES)

  scenario("also not through a restart of the gateway", function(s)
    move_meter(s)
    s:cut("west", "east")
    start(s, "west", "dial 'east' hear 'wage'")
    send_both(s)
    s:heal()
    s:run(130)
    assert.same({ "no_checkpoint", { 1, 1, 3, 5, 7 }, 0 }, results(s))
  end, RULES)

  scenario("also not if the gateway has had no link yet", function(s)
    s:stop("meter")
    s:cut("west", "east")
    start(s, "west", "dial 'east'")
    move_meter(s)
    send_both(s)
    s:run(130)
    s:heal()
    s:run(30)
    assert.same({ "no_checkpoint", { 1, 1, 3, 5, 7 }, 0 }, results(s))
  end, RULES)

  scenario("the gaps remain if a node beyond subscribes, and a later start repeats nothing", function(s)
    move_meter(s)
    add(s, "north", "dial 'east' hear 'wage'")
    s:stop("display")
    send_both(s)
    s:restart("display", { args = { "dial 'north' hear() ask()" } })
    s:wait_until("the readings arrive", function() return s:eval("display", "heard and #heard == 3") end)
    start(s, "display", AT_EAST)
    assert.same({ "yes", {} }, { s:eval("display", "return answer, heard") })
    assert.is_true(s:eval("north", "missed") >= 3)
  end, RULES)
end)

describe("a hub that lags behind with the checkpoints", function()
  local BULKY = "dial 'east' for i = 1, 60 do hear('s' .. i) end"
  local AT_NORTH = "dial 'north' hear() ask()"

  local function add_workers(s)
    for i = 1, 60 do
      s:add { name = "worker" .. i, connect = {}, listen = false, args = { BULKY } }
    end
    s:run(3)
  end

  local function stop_workers(s)
    for i = 1, 60 do
      s:stop("worker" .. i)
    end
  end

  -- In each of these, the display's checkpoint reaches north at once, and whatever follows it waits behind sixty others.
  local LAGS = {
    ["is new"] = function(s)
      add_workers(s)
      stop_workers(s)
      s:run(10)
      add(s, "north", "")
      s:throttle(4000, "north")
      s:eval("north", "dial 'east'")
      s:run(9)
      s:stop("display")
    end,
    ["has run for long"] = function(s)
      add(s, "north", "dial 'east'")
      add_workers(s)
      s:stop("display")
      s:throttle(4000, "north")
      stop_workers(s)
    end,
  }
  local STARTS = {
    ["has handled events, and crashed"] = { code = AT_EAST, ends = "crash" },
    ["has handled events, and stopped"] = { code = AT_EAST, ends = "stop" },
    ["has got false, and stopped in its top level"] = { code = "dial 'east' ask(0) holt.sleep(60)", ends = "stop", is_idle = true },
  }

  local function answer_at_north(s)
    s:restart("display", { args = { AT_NORTH } })
    s:wait_until("the display has its answer", function() return s:eval("display", "answer") end)
    return s:eval("display", "answer")
  end

  for how, lag in pairs(LAGS) do
    for what, between in pairs(STARTS) do
      scenario(("and %s, does not vouch for the checkpoint before a start that %s #slow"):format(how, what), function(s)
        lag(s)
        s:eval("meter", "send(2)")
        s:restart("display", { args = { between.code } })
        s:run(2)
        assert.same(between.is_idle and {} or { 2, 3 }, s:eval("display", "heard"))
        s[between.ends](s, "display")
        local has_resumed = answer_at_north(s) == "yes"
        s:run(10)
        local has_newest = between.code == AT_EAST and between.ends == "stop" and #s:eval("display", "heard") == 0
        assert.is_true(not has_resumed or has_newest)
      end)
    end
  end

  scenario("is no witness after a start during an outage of its link #slow", function(s)
    LAGS["has run for long"](s)
    s:cut("east", "north")
    s:run(8)
    s:eval("meter", "send(2)")
    s:restart("display", { args = { AT_EAST } })
    s:run(1)
    s:eval("north", "peer:on('connect', function() is_back = true end)")
    s:heal()
    s:wait_until("the link is up again", function() return s:eval("north", "is_back") end)
    s:run(3)
    assert.same({ "no_witness", { 2, 3 }, 0 }, results(s))
    s:crash("display")
    assert.not_equal("yes", answer_at_north(s))
  end, { options = { timeout = 6 } })

  scenario("tells a witness two hubs away of a start that it could not give the checkpoint #slow", function(s)
    add(s, "north", "dial 'west'")
    s:cut("east", "west", { one_way = true })
    s:stop("display")
    assert.equal("no_checkpoint", answer_at_north(s))
    s:eval("west", "send(2)")
    s:run(2)
    assert.same({ 1, 2 }, s:eval("display", "heard"))
    s:crash("display")
    assert.equal("incomplete", answer_at(s, AT_EAST))
  end)
end)

describe("a start in between at a hub that has only an older checkpoint", function()
  -- The newest checkpoint is at east, and the one before it at west.
  local function leave_west_behind(s)
    s:stop("display")
    s:run(3)
    s:cut("east", "west")
    s:run(8)
    start(s, "display", AT_EAST)
    s:stop("display")
  end

  local function answer_after_the_cut(s)
    s:heal()
    s:run(10)
    return answer_at(s, AT_EAST)
  end

  scenario("makes the newest one incomplete, if it has handled events", function(s)
    leave_west_behind(s)
    start(s, "display", AT_WEST)
    s:eval("west", "send(2)")
    s:run(1)
    assert.same({ 1, 2 }, s:eval("display", "heard"))
    s:crash("display")
    assert.equal("incomplete", answer_after_the_cut(s))
  end, { options = { timeout = 6 } })

  scenario("makes the newest one incomplete, if it has got false and stopped in its top level", function(s)
    leave_west_behind(s)
    start(s, "display", "dial 'west' ask(0) holt.sleep(60)")
    assert.equal("no_link", s:eval("display", "answer"))
    s:stop("display")
    assert.equal("incomplete", answer_after_the_cut(s))
  end, { options = { timeout = 6 } })

  scenario("is not assumed if word of an earlier start comes late over a second path", function(s)
    add(s, "north", "dial 'east' dial 'west'")
    s:cut("east", "north")
    s:restart("display")
    s:run(1)
    s:restart("display")
    s:run(1)
    s:stop("display")
    assert.equal("yes", answer_after_the_cut(s))
  end)

  scenario("is not assumed after a cut in which no start has run there", function(s)
    leave_west_behind(s)
    assert.equal("yes", answer_after_the_cut(s))
  end, { options = { timeout = 6 } })
end)

describe("a start that continues a checkpoint", function()
  scenario("keeps the repaired events of a publisher that waited for it, until their handler is registered", function(s)
    s:restart("display", { args = { AT_EAST .. " holt.sleep(9) hear 'wage'" } })
    s:run(2)
    s:eval("meter", "assert(node:ready { peers = 1 })")
    s:cut("display", "east")
    s:eval("meter", "send(2, 'wage') send(1)")
    s:run(1)
    s:eval("display", "peer:close() dial 'west'")
    s:run(20)
    assert.same({ "yes", { 4, 2, 3 }, 0 }, results(s))
  end)
end)
