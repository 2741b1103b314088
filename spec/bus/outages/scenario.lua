--- Plays one set-up in a simulation, under steady events, and returns what each node has seen.
local setups = require("spec.bus.outages.setups")

local M = {}

local BUFFER_TIMEOUT = 24
local OUTAGES = { briefly = 2, ["for long"] = BUFFER_TIMEOUT + 6 }
local LAG = 13 -- The second side returns after the ten seconds in which neighbours honour a former boot.
local SETTLE = 7 -- A gap may take six seconds.
local LONG_SETTLE = 32 -- It takes longer for the events of a lost client, and for those from the stop of a node that waits for its peers.
local PERIOD, BURST_PERIOD = 0.5, 0.002

function M.options_of(setup)
  local dials = setups.dials_of(setup)
  local nodes = {}
  for index, name in ipairs(setup.names) do
    local kind = setups.kind_of(name)
    local args = { kind, tostring(#setup.members), setups.role_of(setup, index), setup.medium, tostring(BUFFER_TIMEOUT) }
    nodes[index] = { name = name, connect = dials[name], client = kind == "client" or nil, args = args }
  end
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
  begin_outage(s, setup)
  s:run(OUTAGES[setup.length])
  end_outage(s, setup)
  result.ended = s:now()
  s:run(8)
  is_over = true
  local has_leftovers = setup.medium == "all handlers" and setup.fault == "restarted"
  if has_leftovers or setup.medium == "group" then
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
