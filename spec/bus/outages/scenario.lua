--- Plays one set-up in a simulation, under steady events, and returns what each node has seen.
local lists = require("holt.util.lists")
local setups = require("spec.bus.outages.setups")

local M = {}

local BUFFER_TIMEOUT = 24
local OUTAGES = { briefly = 2, ["for long"] = BUFFER_TIMEOUT + 6 }
local LAG = 13 -- The second side returns after the ten seconds in which neighbours honour a former boot.
local SETTLE = 7 -- A gap may take six seconds.
local LONG_SETTLE = 32 -- It takes longer for the events of a lost client, and for those from the stop of a node that waits for its peers.
local PERIOD, BURST_PERIOD = 0.5, 0.002
local STEP = 3 -- Seconds between the steps of a schedule. A repair takes at most two.
local BALANCER_PORTS = 7000

local function add_balancer(setup, nodes)
  local routes = {}
  for index, node in ipairs(nodes) do
    local hubs = setups.route_of(setup, node.name)
    if hubs then
      local port = BALANCER_PORTS + index
      node.connect = { "balancer:" .. port }
      table.insert(routes, port .. " " .. table.concat(hubs, " "))
    end
  end
  if routes[1] then
    table.insert(nodes, { name = "balancer", script = "spec/bus/outages/balancer.lua", args = routes })
  end
end

function M.options_of(setup)
  local dials = setups.dials_of(setup)
  local nodes = {}
  for index, name in ipairs(setup.names) do
    local kind = setups.kind_of(name)
    local args = { kind, tostring(#setup.members), setups.role_of(setup, index), setup.medium, tostring(BUFFER_TIMEOUT) }
    nodes[index] = { name = name, connect = dials[name], client = kind == "client" or nil, args = args }
  end
  add_balancer(setup, nodes)
  return { script = "spec/bus/outages/node.lua", nodes = nodes, data = setup.data == "data" }
end

-- The nodes that reconnect last. A cut stands for their longer backoff.
local function laggards_of(setup)
  for index, name in ipairs(setup.names) do
    if name == setup.victim and setup.order == "listener first" then
      return { table.unpack(setup.names, 1, index - 1) }
    elseif name == setup.victim then
      return { table.unpack(setup.names, index + 1) }
    end
  end
end

local function begin_outage(s, setup)
  if setup.fault == "restarted" then
    s:stop(setup.victim)
  elseif setup.fault == "killed" then
    s:crash(setup.victim)
  else
    s:drop(setup.victim)
    s:cut(setup.victim)
  end
end

local function end_outage(s, setup)
  s:heal()
  if setup.order ~= "together" then
    s:cut(setup.victim, laggards_of(setup))
  end
  if setup.fault ~= "cut" then
    s:restart(setup.victim)
  end
  if setup.order ~= "together" then
    s:run(LAG)
    s:heal()
  end
  s:wait_until("the node is back", function() return s:eval(setup.victim, "publish ~= nil") end)
end

-- Each step has an action, and the positions in the schedule of the nodes that take it at once.
local TIMINGS = {
  alone = { { "stop", 1 }, { "start", 1 } },
  with = { { "stop", 1, 2 }, { "start", 1, 2 } },
  ["then"] = { { "stop", 1 }, { "start", 1 }, { "stop", 2 }, { "start", 2 } },
  overlapping = { { "stop", 1 }, { "stop", 2 }, { "start", 1 }, { "start", 2 } },
  around = { { "stop", 1 }, { "stop", 2 }, { "start", 2 }, { "start", 1 } },
}

local function await(s, condition)
  local deadline = s:now() + BUFFER_TIMEOUT
  while not condition() do
    assert(s:now() < deadline, "a node has not stopped or started")
    s:run(0.1)
  end
end

local actions = {}

function actions.stop(s, setup, result, names)
  local publisher = setup.names[1]
  for _, name in ipairs(names) do
    table.insert(result.absent, name)
  end
  for _, name in ipairs(names) do
    local restart = result.restarts[name] or { stopped = s:now() }
    result.restarts[name] = restart
    restart.absent_node = lists.filter(result.absent, function(other) return other ~= name end)[1]
    restart.had_link = lists.any(s:eval(name, "neighbours()"), function(other) return other ~= restart.absent_node end)
    local publisher_hubs = setups.route_of(setup, publisher) and s:eval(publisher, "neighbours()")
    if publisher_hubs and publisher_hubs[1] == name then
      result.has_publisher_moved = true
    end
  end
  for _, name in ipairs(names) do
    s:at(s:now(), function()
      s:stop(name)
      result.restarts[name].exited = s:now()
    end)
  end
  for _, name in ipairs(names) do
    await(s, function() return s:state(name) == "down" end)
  end
end

function actions.start(s, _, result, names)
  for _, name in ipairs(names) do
    local restart = result.restarts[name]
    lists.remove(result.absent, name)
    restart.started = s:now()
    restart.ready = nil
    s:restart(name)
    s:at(s:now(), function()
      await(s, function() return s:eval(name, "publish ~= nil") end)
      restart.ready = s:now()
    end)
  end
end

local function play_schedule(s, setup, result)
  local first, timing, second = setups.schedule_of(setup)
  local victims = { first, second }
  result.restarts = {}
  result.absent = {}
  for index, step in ipairs(TIMINGS[timing]) do
    if index > 1 then
      s:run(STEP)
    end
    actions[step[1]](s, setup, result, { victims[step[2]], victims[step[3]] })
  end
  for _, name in ipairs(victims) do
    await(s, function() return result.restarts[name].ready end)
  end
end

---Returns the output of each node, the time of each event, and when the outage began and ended.
function M.play(s, setup)
  local result = { outputs = {}, times = {} }
  local is_over = false
  local function publish(pause)
    table.insert(result.times, s:now())
    s:go(setup.names[1], ("if publish then publish(%d) end"):format(#result.times))
    s:run(pause)
  end

  s:wait_until("all have started", function() return s:count("publish ~= nil") == #setup.names end)
  s:run(2)
  result.began = s:now() + 3
  s:at(s:now(), function()
    repeat
      publish(PERIOD)
    until is_over
  end)
  s:at(result.began - 10 * BURST_PERIOD, function()
    for _ = 1, 40 do
      publish(BURST_PERIOD)
    end
  end)
  s:run(3)
  if setup.schedule then
    play_schedule(s, setup, result)
  else
    begin_outage(s, setup)
    s:run(OUTAGES[setup.length])
    end_outage(s, setup)
  end
  result.ended = s:now()
  s:run(8)
  is_over = true
  local has_leftovers = setup.medium == "all handlers" and setup.fault == "restarted"
  if has_leftovers or setup.schedule or setup.medium == "group" then
    s:run(LONG_SETTLE)
  else
    s:run(SETTLE)
  end
  for _, name in ipairs(setup.names) do
    result.outputs[name] = s:output(name)
  end
  return result
end

return M
