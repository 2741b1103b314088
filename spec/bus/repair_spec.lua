-- Nodes return at another hub, and fetch the events that they have missed. Two hubs are linked, and each other node dials one of them.
-- Tags: asan sample=3
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { backoff_max = 0.5 }
  heard, missed, dropped, sent = {}, 0, 0, 0
  node.events:on("gap", function(_, count) missed = missed + count end)
  node.events:on("dropped", function(_, count) dropped = dropped + count end)
  function hear(subject, group)
    node:on(subject, function(n) table.insert(heard, holt.event().late and "late" or n) end, { group = group })
  end
  function send(count, subject, bytes)
    for _ = 1, count do
      sent = sent + 1
      assert(node:emit(subject or "reading", sent, ("x"):rep(bytes or 0)))
    end
  end
  function dial(hub)
    if peer then peer:close() end
    peer = node:connect(hub .. ":7000")
  end
  assert(load(arg[1] or ""))()
]]
local AT_EAST = "dial 'east' hear 'reading'"
local AT_WEST = "dial 'west' hear 'reading'"

local function range(from, to)
  local list = {}
  for n = from, to do
    table.insert(list, n)
  end
  return list
end

-- The meter and the display are at the east hub, and event 1 has arrived, when `f` begins.
local function scenario(name, f, options, seed_count)
  local nodes = {
    { name = "east", connect = {} },
    { name = "west", connect = { "east" } },
    { name = "meter", connect = {}, args = { "dial 'east'" } },
    { name = "display", connect = {}, args = { AT_EAST } },
  }
  it(name, function()
    local count = seed_count or seeds.count(3)
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, options = options, seeds = count }, function(s)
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

local function add(s, name, code)
  s:add { name = name, connect = {}, args = { code } }
  s:run(2)
end

local function send_during_stop(s, code)
  s:stop("display")
  s:eval("meter", code)
  s:run(3)
end

local function results(s, name)
  return { s:eval(name or "display", "return heard, missed") }
end

describe("a listener that restarts at another hub", function()
  scenario("gets the events from its absence, and counts them", function(s)
    send_during_stop(s, "send(10) send(5, 'wage')")
    start(s, "display", AT_WEST)
    assert.same({ range(2, 11), 0 }, results(s))
    assert.equal(10, s:eval("display", "node:stats().repaired"))
  end)

  scenario("handles none again when it is back at the first hub", function(s)
    send_during_stop(s, "send(10)")
    start(s, "display", AT_WEST)
    send_during_stop(s, "send(2)")
    start(s, "display", AT_EAST)
    assert.same({ { 12, 13 }, 0 }, results(s))
  end)

  scenario("gets them after a slow start, although the first hub is long gone", function(s)
    s:eval("meter", "dial 'west'")
    send_during_stop(s, "send(10)")
    s:stop("east")
    s:run(200)
    start(s, "display", "dial 'west' holt.sleep(3) hear 'reading'")
    assert.same({ range(2, 11), 0 }, results(s))
  end)

  scenario("gets those of a publisher's former start first, from a relay", function(s)
    send_during_stop(s, "send(10) send(5, 'wage')")
    start(s, "meter", "dial 'east' sent = 11 node:ready() holt.every(0.05, function() send(1) end)")
    start(s, "display", AT_WEST)
    assert.same({ range(2, 200), 0 }, { s:eval("display", "return { table.unpack(heard, 1, 199) }, missed") })
  end, nil, 20) -- With one seed in ten, the new start's event arrives before the former start's last number.

  scenario("gets those of twenty publishers that have come and gone", function(s)
    s:stop("display")
    for number = 2, 21 do
      s:restart("meter", { args = { ("dial 'east' sent = %d send(1)"):format(number - 1) } })
      s:run(1)
    end
    start(s, "display", AT_WEST)
    assert.same({ range(2, 21), 0 }, results(s))
  end)

  scenario("gets those of a publisher's hundred starts in order #slow", function(s)
    s:stop("display")
    for number = 2, 101 do
      s:restart("meter", { args = { ("dial 'east' sent = %d send(1)"):format(number - 1) } })
      s:run(0.4)
    end
    start(s, "display", AT_WEST)
    assert.same({ range(2, 101), 0 }, results(s))
  end)

  scenario("gets the newest 4,096 events, and a gap for the others", function(s)
    send_during_stop(s, "send(4096 + 100)")
    start(s, "display", AT_WEST)
    assert.same({ range(102, 4197), 100 }, results(s))
  end)

  scenario("gets the newest 2 MiB, and a gap for the others", function(s)
    send_during_stop(s, "send(5, 'reading', 1000000)")
    start(s, "display", AT_WEST)
    assert.same({ { 5, 6 }, 3 }, results(s))
  end)

  scenario("gets rare events of a busy publisher from a relay", function(s)
    send_during_stop(s, "send(2) send(6000, 'wage')")
    start(s, "display", AT_WEST)
    assert.same({ { 2, 3 }, 0 }, results(s))
  end)

  scenario("gets no history of a subject that its former start did not hear", function(s)
    send_during_stop(s, "send(2, 'wage') send(1)")
    start(s, "display", AT_WEST .. " hear 'wage'")
    assert.same({ 4 }, s:eval("display", "heard"))
  end)

  scenario("takes no checkpoint if it has run beside a node of its name", function(s)
    s:eval("west", "twin = holt.node { name = 'display', listen = ':7001', connect = 'west:7000' } twin:on('reading', print)")
    s:run(3)
    send_during_stop(s, "send(3)")
    s:eval("west", "twin:close()")
    start(s, "display", AT_EAST)
    assert.same({ { 2, 3, 4 }, 0 }, results(s))
  end)

  scenario("is a newcomer after buffer_timeout", function(s)
    send_during_stop(s, "send(10)")
    s:run(30)
    s:eval("meter", "send(10)")
    s:run(1)
    start(s, "display", AT_WEST)
    assert.same({ {}, 0 }, results(s))
  end, { buffer_timeout = 20 })

  scenario("fetches nothing after a crash", function(s)
    send_during_stop(s, "send(10)")
    start(s, "display", AT_WEST)
    s:crash("display")
    start(s, "display", AT_WEST)
    assert.same({ {}, 0 }, results(s))
  end)

  scenario("finds its checkpoint although its clock has jumped back", function(s)
    start(s, "display", AT_EAST)
    s:set_clock("display", 0)
    send_during_stop(s, "send(10)")
    start(s, "display", AT_WEST)
    assert.same({ range(2, 11), 0 }, results(s))
  end)

  scenario("holds up no emit at its former hub", function(s)
    start(s, "display", AT_WEST)
    s:eval("east", "send(50)")
    s:run(1)
    assert.same({ range(1, 50), 0 }, results(s))
    assert.equal(0, s:eval("east", "dropped"))
  end, { overflow = "error", buffer_max = 10 })

  scenario("has waited at its stop until a hub has its checkpoint", function(s)
    s:delay(0.1, "display")
    s:stop("display")
    s:drop("display")
    s:eval("meter", "send(3)")
    start(s, "display", AT_WEST)
    assert.same({ { 2, 3, 4 }, 0 }, results(s))
  end)

  scenario("gets them from a relay while the publisher is frozen", function(s)
    send_during_stop(s, "send(3)")
    s:pause("meter", 15)
    start(s, "display", AT_WEST)
    assert.same({ { 2, 3, 4 }, 0 }, results(s))
  end)

  scenario("reports what a slow link has not brought of a new publisher", function(s)
    s:stop("display")
    add(s, "gauge", "dial 'east' send(300, 'reading', 900)")
    s:throttle(8000, "display")
    start(s, "display", AT_WEST)
    s:run(8)
    assert.equal(300, s:eval("display", "#heard + missed"))
  end)

  scenario("leaves a slow link usable for calls", function(s)
    s:eval("meter", "node:serve('time', holt.now)")
    send_during_stop(s, "send(2000, 'reading', 900)")
    s:throttle(8000, "display")
    start(s, "display", AT_WEST)
    s:run(8)
    assert.is_number(s:eval("display", "assert(node:call('time', nil, { timeout = 1 }))"))
    assert.equal(2000, s:eval("display", "#heard + missed"))
  end)
end)

describe("after a move, a running listener", function()
  local function miss(s, code)
    s:cut("display", "east")
    s:eval("meter", code)
    s:run(2)
  end

  scenario("gets the first events of a publisher that has started meanwhile", function(s)
    miss(s, "")
    add(s, "gauge", "dial 'west' sent = 1 send(3)")
    s:eval("display", "dial 'west'")
    s:run(8)
    assert.same({ range(1, 4), 0 }, results(s))
  end)

  scenario("gives a new subscription no history", function(s)
    miss(s, "send(3, 'wage')")
    s:eval("display", "hear 'wage' dial 'west'")
    s:run(8)
    assert.same({ 1 }, s:eval("display", "heard"))
  end)

  scenario("holds newer events for two seconds, and ignores a late answer", function(s)
    s:delay(1.5, "display")
    s:cut("meter", "east")
    s:eval("meter", "send(3) dial 'west' send(1)")
    s:run(1.5 + 1.8)
    assert.same({ 1 }, s:eval("display", "heard"))
    s:run(0.5)
    assert.same({ 1, 5 }, s:eval("display", "heard"))
    s:run(8)
    assert.same({ { 1, 5 }, 3 }, results(s))
  end)
end)

describe("a peer at whose address another node answers", function()
  scenario("blocks no emit", function(s)
    s:eval("west", "ear = holt.node { name = 'first', listen = ':7001', connect = {} } ear:on('wage', print)")
    s:eval("meter", "node:connect('west:7001')")
    s:run(2)
    s:eval("west", "ear:close() ear = holt.node { name = 'next', listen = ':7001', connect = {} }")
    s:run(3)
    assert.is_true(s:eval("meter", "(pcall(send, 20, 'wage'))"))
  end, { overflow = "error", buffer_max = 10 })

  scenario("causes no warning of dropped events, if that node is linked with it", function(s)
    s:eval("west", "ear = holt.node { name = 'first', listen = ':7001', connect = 'west:7000' } ear:on('reading', function() end)")
    s:eval("display", "peer:close() node:connect('west:7001')")
    s:run(2)
    s:eval("west", "ear:close() node:listen(':7001')")
    s:run(3)
    s:eval("meter", "send(20)")
    s:run(2)
    assert.same({ range(1, 21), 0 }, results(s))
    assert.equal(10, s:eval("display", "node:stats().dropped"))
    assert.not_matches("are dropped", s:output("display"))
  end, { buffer_max = 10 })
end)

describe("a repair at a member", function()
  local function heard_after(subject)
    local member = { cluster = { members = 1 } }
    local nodes = {
      { name = "east", connect = {}, options = member, args = { "hear 'reading'" } },
      { name = "west", connect = { "east" } },
      { name = "meter", connect = {}, args = { "dial 'west'" } },
      { name = "till", client = true, connect = { "east" }, args = { "hear 'reading'" } },
    }
    local heard
    test.sim("member", { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 1 }, function(s)
      s:run(3)
      s:eval("meter", "send(1)")
      s:run(3)
      s:cut("meter", "west")
      s:eval("meter", "send(3)")
      s:run(1)
      s:eval("till", "hear(...)", subject)
      s:run(1)
      s:eval("meter", "dial 'east'")
      s:run(8)
      heard = s:eval("east", "heard")
    end)
    return heard
  end

  it("is not spoilt by a client's new subscription to another subject", function()
    assert.same(range(1, 4), heard_after("wage"))
  end)

  it("is refused for the subjects of such a subscription", function()
    assert.same({ 1 }, heard_after(">"))
  end)
end)

describe("no history goes to", function()
  scenario("a newcomer", function(s)
    add(s, "panel", AT_WEST)
    s:run(8)
    assert.same({ {}, 0 }, results(s, "panel"))
  end)

  scenario("a listener whose network is joined with another", function(s)
    add(s, "north", "")
    add(s, "gauge", "dial 'north' send(5)")
    s:run(5)
    s:eval("north", "dial 'west'")
    s:run(8)
    assert.same({ { 1 }, 0 }, results(s))
  end)
end)

describe("a queue group", function()
  local WORKS = "dial 'east' hear('task', 'workers')"

  local function log_of_relay(s, code)
    add(s, "w1", WORKS)
    add(s, "w2", code)
    s:stop("w2")
    s:run(2)
    s:eval("meter", "send(10, 'task')")
    s:run(2)
    assert.same({ range(2, 11), 0 }, results(s, "w1"))
    s:stop("east")
    return s:output("east")
  end

  scenario("causes no warning at a relay for the events that another node has handled", function(s)
    assert.not_matches("closed with", log_of_relay(s, WORKS))
  end)

  scenario("still causes it if the absent node also listens outside the group", function(s)
    assert.matches("closed with 10 events", log_of_relay(s, WORKS .. " hear 'task'"))
  end)

  local function send_and_move(s, pause)
    add(s, "w1", "dial 'west' hear('task', 'workers')")
    add(s, "w2", "dial 'west' hear('task', 'workers')")
    s:stop("east")
    s:run(pause)
    s:eval("meter", "send(20, 'task') dial 'west'")
    s:run(8)
    local all = s:eval("w1", "heard")
    table.move(s:eval("w2", "heard"), 1, 20, #all + 1, all)
    table.sort(all)
    return all
  end

  scenario("handles each repaired event once", function(s)
    assert.same(range(2, 21), send_and_move(s, 0))
  end)

  scenario("gets a gap for repaired events that are assigned to no node", function(s)
    assert.same({}, send_and_move(s, 90))
    assert.equal(20, s:eval("w1", "missed"))
  end)
end)

describe("a repair under the rules of certificates", function()
  local TOPOLOGY = [[return { script = %q, authority = "keys", nodes = {
    { name = "east", listen = ":7001" },
    { name = "west", listen = ":7002", connect = { "east" }, allow = %s },
    { name = "meter", listen = ":7003", connect = { "east" } },
    { name = "display", listen = ":7004", args = { "dial 'east' hear '>'" }, allow = %s },
  } }]]

  local function run(west_rules, display_rules, f)
    local topology = TOPOLOGY:format(test.write("node.lua", SCRIPT), west_rules, display_rules)
    test.sim("rules", { topology = test.write("site.lua", topology), seeds = seeds.count(3) }, function(s)
      s:run(3)
      s:eval("meter", "send(1)")
      s:run(3)
      f(s)
    end)
  end

  it("gives a listener only what it may hear", function()
    run("nil", "{ 'hear reading' }", function(s)
      send_during_stop(s, "send(2) send(2, 'wage') send(1)")
      start(s, "display", "dial 'west' hear '>'")
      assert.same({ { 2, 3, 6 }, 0 }, results(s))
    end)
  end)

  it("takes from a relay only what it may emit", function()
    run("{ 'hear >', 'emit reading' }", "nil", function(s)
      s:eval("west", "hear '>' node:flush()")
      add(s, "panel", "dial 'west'")
      s:cut("display", "east")
      s:eval("meter", "send(2) send(2, 'wage')")
      s:run(2)
      s:eval("display", "dial 'west'")
      s:run(2)
      s:eval("meter", "send(1)")
      s:run(8)
      assert.same({ { 1, 2, 3, 6 }, 2 }, results(s))
    end)
  end)

  it("finds no checkpoint behind a hub with rules", function()
    run("{ 'hear reading', 'emit reading' }", "nil", function(s)
      send_during_stop(s, "send(2)")
      start(s, "display", AT_WEST)
      assert.same({ {}, 0 }, results(s))
    end)
  end)
end)
