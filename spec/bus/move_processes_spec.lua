-- Two hubs are behind one balancer, and one node after another restarts, with real processes, default options and steady events.
-- Tags: alone
local balancer = require("spec.helper.balancer")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local RESTARTS = seeds.sample_of(100, 4)
local EVENTS_BETWEEN = 10 -- The listener handles so many new events before the next restart.

local HUB = "node = require('holt').node {}"

-- The leaves print what happens, because the output of a node outlasts its restarts.
local PUBLISHER = [[
  local holt = require "holt"
  node = holt.node { connect = %q }
  sent = 0
  function begin(start)
    assert(node:ready { peers = 1 })
    assert(node:flush())
    timer = holt.every(0.01, function()
      sent = sent + 1
      local number = sent
      assert(node:emit("reading", start, number))
      print(("sent %%d/%%d"):format(start, number))
    end)
  end
]]

local LISTENER = [[
  local holt = require "holt"
  node = holt.node { connect = %q }
  latest = {}
  node.events:on("gap", function(_, count) print("fault: a gap of " .. count) end)
  node:on("reading", function(start, number)
    if holt.event().late or number < (latest[start] or 0) then
      print(("fault: %%d/%%d is out of order"):format(start, number))
    end
    latest[start] = math.max(number, latest[start] or 0)
    print(("handled %%d/%%d"):format(start, number))
  end)
]]

local HAS_LINK = "for _, peer in ipairs(node:status().peers) do if peer.up and peer.name == %q then return true end end"

local function faults_of(publisher, listener)
  local faults = {}
  local counts = {}
  for fault in listener:output():gmatch("fault: ([^\n]+)") do
    table.insert(faults, fault)
  end
  for event in listener:output():gmatch("handled (%d+/%d+)") do
    counts[event] = (counts[event] or 0) + 1
  end
  assert.matches("sent 1/1\n", publisher:output())
  for event in publisher:output():gmatch("sent (%d+/%d+)") do
    if counts[event] ~= 1 then
      table.insert(faults, ("%s was handled %d times"):format(event, counts[event] or 0))
    end
  end
  return faults
end

local function check_restarts(victim_of)
  math.randomseed(seeds.first)
  local east = test.start { name = "east", script = HUB }
  local west = test.start { name = "west", script = HUB, connect = { east } }
  east:wait_for(HAS_LINK:format("west"))
  local server = balancer.listen("127.0.0.1:0", { east:address(), west:address() }, balancer.shuffled)
  finally(function() server:close() end)
  local listener = test.start { name = "listener", script = LISTENER:format(server.address), listen = false }
  listener:eval("assert(node:ready { peers = 1 }) assert(node:flush())")
  local publisher = test.start { name = "publisher", script = PUBLISHER:format(server.address), listen = false }
  local nodes = { east = east, west = west, listener = listener, publisher = publisher }

  local start_count = 0
  local function start_publishing()
    start_count = start_count + 1
    publisher:eval(("begin(%d)"):format(start_count))
  end
  local function await_listener(ahead)
    listener:wait_for(("(latest[%d] or 0) >= %d"):format(start_count, publisher:eval("sent") + ahead))
  end

  start_publishing()
  await_listener(EVENTS_BETWEEN)
  for round = 1, RESTARTS do
    local victim = nodes[victim_of(round)]
    assert.equal(0, (victim:stop()))
    victim:restart()
    if victim == publisher then
      start_publishing()
    end
    east:wait_for(HAS_LINK:format("west"))
    await_listener(EVENTS_BETWEEN)
  end
  publisher:eval("timer:cancel()")
  await_listener(0)
  publisher:stop()
  listener:stop()
  local faults = faults_of(publisher, listener)
  assert(#faults == 0, ("%d faults: %s"):format(#faults, table.concat(faults, "; ")))
end

describe("with two hubs behind one address, no event is lost or repeated through clean restarts", function()
  it("of the publisher", function()
    check_restarts(function() return "publisher" end)
  end)

  it("of the listener", function()
    check_restarts(function() return "listener" end)
  end)

  it("of each hub in turn", function()
    check_restarts(function(round) return round % 2 == 1 and "east" or "west" end)
  end)

  it("of random nodes", function()
    local names = { "publisher", "listener", "east", "west" }
    check_restarts(function() return names[math.random(#names)] end)
  end)
end)
