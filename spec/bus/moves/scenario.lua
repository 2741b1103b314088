--- Plays one plan in a simulation. A node stops only when all nodes have started and have their links.
local json = require("holt.json")

local M = {}

local POLL_PERIOD = 0.2
local SETTLE_TIMEOUT = 60
local BURST_COUNT = 10
local BURST_LEAD = 0.02 -- A burst starts this long before each stop, so that events are in flight.
local LAST_EVENTS = 5
local LAST_REPORTS = 36 -- A member waits 30 seconds for its clients, and reports five seconds later.

local function args_of(role, start)
  return { json.encode(role), json.encode(start) }
end

function M.options_of(plan)
  local nodes = { { name = "balancer", script = "spec/bus/moves/balancer.lua", args = plan.hubs } }
  for _, role in ipairs(plan.roles) do
    local args = args_of(role, { number = 0, time = 0, before_on = 0, after_on = 0 })
    table.insert(nodes, { name = role.name, connect = role.connect, client = role.is_client, args = args })
  end
  return { script = "spec/bus/moves/node.lua", nodes = nodes, seed = plan.seed }
end

local function await_settled(s, plan)
  local deadline = s:now() + SETTLE_TIMEOUT
  for _, role in ipairs(plan.roles) do
    while not s:eval(role.name, "is_settled and is_settled()") do
      assert(s:now() < deadline, role.name .. " has not started, or lacks a link")
      s:run(POLL_PERIOD)
    end
  end
end

local function tell_publishers(s, plan, code)
  for _, role in ipairs(plan.roles) do
    if role.emits then
      s:go(role.name, code)
    end
  end
end

local function add_record(records, time, name, text)
  table.insert(records, { time = time, name = name, text = text, order = #records })
end

local function play_restart(s, plan, number, records)
  local restart = plan.restarts[number]
  local name = restart.name
  s:run(restart.pause)
  tell_publishers(s, plan, ("burst(%d)"):format(BURST_COUNT))
  s:run(BURST_LEAD)
  add_record(records, s:now(), name, "stops")
  s:stop(name)
  add_record(records, s:now(), name, "exited")
  s:run(restart.downtime)
  add_record(records, s:now(), name, ("starts, and sleeps %g s before `on` and %g s after"):format(restart.before_on, restart.after_on))
  local start = { number = number, time = s:now(), before_on = restart.before_on, after_on = restart.after_on }
  s:restart(name, { args = args_of(plan.roles[name], start) })
  await_settled(s, plan)
  s:go(name, "start_publishing()")
end

-- A line of the log has no time, so it gets that of the line before it.
local function add_output(records, name, output)
  local time = 0
  for line in output:gmatch("[^\n]+") do
    local digits, text = line:match("^(%d+%.%d+) (.*)")
    time = tonumber(digits) or time
    add_record(records, time, name, text or "logs " .. line)
  end
end

local function is_earlier(a, b)
  if a.time ~= b.time then
    return a.time < b.time
  end
  return a.order < b.order
end

---Returns what has happened, in order. Each record has a time, the name of a node, and a text.
function M.play(s, plan)
  local records = {}
  await_settled(s, plan)
  s:run(2)
  tell_publishers(s, plan, "start_publishing()")
  s:run(2)
  for number in ipairs(plan.restarts) do
    play_restart(s, plan, number, records)
  end
  s:run(LAST_EVENTS)
  tell_publishers(s, plan, "stop_publishing()")
  s:run(LAST_REPORTS)
  for _, role in ipairs(plan.roles) do
    add_output(records, role.name, s:output(role.name))
  end
  table.sort(records, is_earlier)
  return records
end

return M
