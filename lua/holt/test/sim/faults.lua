--- What can happen to the nodes of a run, and the schedule that a seed draws of it. Times are microseconds.
-- @module holt.test.sim.faults
local dice = require("holt.test.sim.dice")

local M = {
  PROFILES = { none = {}, network = { "cut", "delay", "drop" }, all = { "cut", "delay", "drop", "crash", "pause", "skew" } },
}

local DURATIONS = { 0.1, 0.5, 1, 2, 5, 10, 20 } -- seconds at most
local DELAYS, SKEWS = { 0.02, 0.1, 0.5, 2 }, { -3600, -60, -5, -1, 1, 5, 60, 3600 }

-- --- Effects ------------------------------------------------------------------------------------------------------

local function disturb(run, text)
  run.is_disturbed = true
  run:tell(text)
end

-- The spec and the schedule each have their own cuts and delays, so that neither ends those of the other.
local function set_ways(run, from, to, field, value)
  for _, a in ipairs(from) do
    for _, b in ipairs(to) do
      if a ~= b then
        local way = run.ways[a .. " " .. b] or { spec_delay = 0, drawn_delay = 0 }
        run.ways[a .. " " .. b], run.ways[b .. " " .. a], way[field] = way, way, value
        local is_cut, delay = way.spec_cut or way.drawn_cut, math.floor((way.spec_delay + way.drawn_delay) * 1e6)
        run.machines:way(a, b, is_cut, delay)
        run.machines:way(b, a, is_cut, delay)
      end
    end
  end
end

local function between(from, to)
  return from == to and "all nodes" or ("%s and %s"):format(table.concat(from, ", "), table.concat(to, ", "))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
---@param is_cut boolean
---@param owner "spec"|"drawn"
function M.cut(run, from, to, is_cut, owner)
  set_ways(run, from, to, owner .. "_cut", is_cut)
  disturb(run, ("the network between %s %s"):format(between(from, to), is_cut and "is cut" or "heals"))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
---@param seconds number
---@param owner "spec"|"drawn"
function M.delay(run, from, to, seconds, owner)
  set_ways(run, from, to, owner .. "_delay", seconds)
  local how = seconds > 0 and ("takes %g s"):format(seconds) or "is fast again"
  disturb(run, ("the network between %s %s"):format(between(from, to), how))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
function M.drop(run, from, to)
  for _, a in ipairs(from) do
    for _, b in ipairs(to) do
      if a ~= b then
        run.machines:drop(a, b)
      end
    end
  end
  disturb(run, ("the connections between %s drop"):format(between(from, to)))
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
function M.crash(run, node)
  if node.state ~= "down" then
    run.machines:crash(node.name)
    node.state = "down"
    run:started(node)
    disturb(run, node.name .. " crashes")
  end
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node One that is down.
function M.restart(run, node)
  disturb(run, node.name .. " starts again")
  run:start(node)
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param is_paused boolean
function M.pause(run, node, is_paused)
  if node.state == (is_paused and "running" or "paused") then
    run.machines:pause(node.name, is_paused)
    run:started(node)
    node.state = is_paused and "paused" or "running"
    disturb(run, node.name .. (is_paused and " is paused" or " goes on"))
  end
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param seconds number
function M.skew(run, node, seconds)
  node.skew = seconds
  if node.state ~= "down" then
    run.machines:skew(node.name, seconds)
  end
  local how = seconds == 0 and "right again" or ("%g s %s"):format(math.abs(seconds), seconds > 0 and "ahead" or "behind")
  disturb(run, ("the clock of %s is %s"):format(node.name, how))
end

-- --- Schedules ----------------------------------------------------------------------------------------------------

---@class holt.test.sim.Fault
---@field kind string
---@field at integer
---@field duration integer
---@field from string[] The first is the victim of a fault that has one.
---@field to string[]
---@field amount number Seconds of a delay or skew.

-- `last()` returns when the fault is over. A node that the spec has taken over meanwhile is left alone.
local function strike(run, fault, last)
  local kind, node = fault.kind, run.nodes[fault.from[1]]
  if kind == "drop" then
    M.drop(run, fault.from, fault.to)
  elseif kind == "cut" or kind == "delay" then
    M[kind](run, fault.from, fault.to, kind == "cut" or fault.amount, "drawn")
    last()
    M[kind](run, fault.from, fault.to, kind == "delay" and 0, "drawn")
  elseif kind == "skew" and node then
    M.skew(run, node, fault.amount)
    last()
    M.skew(run, node, 0)
  elseif node and node.state == "running" and not node.is_stopping then
    node.fault = fault
    M[kind](run, node, true)
    last()
    if node.fault == fault then
      M[kind == "crash" and "restart" or "pause"](run, node, false)
    end
  end
end

local function draw(run, random, kind, at)
  local from, to = {}, {}
  for i, node in ipairs(run.nodes) do
    to[i] = node.name
  end
  for i = 1, random(math.max(1, #to // 2)) do
    from[i] = table.remove(to, random(#to))
  end
  local amounts = kind == "skew" and SKEWS or DELAYS
  return { kind = kind, at = at, from = from, to = #to > 1 and random(3) == 1 and { to[random(#to)] } or to,
    duration = random(math.floor(DURATIONS[random(#DURATIONS)] * 1000)) * 1000, amount = amounts[random(#amounts)] }
end

---The faults of a seed, one at each call, for ever. Faults of one kind do not overlap.
---@param run holt.test.sim.Run
---@param seed integer
---@return fun(): holt.test.sim.Fault?
function M.drawn(run, seed)
  local profile, random, at, free_at = run.settings.faults, dice(seed, 2), 0, {}
  return function()
    while #profile > 0 and #run.nodes > 0 do
      at = at + random(math.ceil(2000 * profile.every)) * 1000
      local fault = draw(run, random, profile[random(#profile)], at)
      if at > (free_at[fault.kind] or 0) then
        free_at[fault.kind] = at + fault.duration
        return fault
      end
    end
  end
end

---Let these faults happen until the run is calm.
---@param run holt.test.sim.Run
---@param next_fault fun(): holt.test.sim.Fault?
---@return holt.test.sim.Fault[] happened Grows during the run.
function M.play(run, next_fault)
  local happened = {}
  local function is_calm()
    return run.is_calm
  end
  run.striking = 0
  run:spawn(0, function()
    for fault in next_fault do
      run:wait(fault.at)
      if run.is_calm then
        return
      end
      happened[#happened + 1], run.striking = fault, run.striking + 1
      run:spawn(fault.at, function()
        strike(run, fault, function() run:wait(fault.at + fault.duration, is_calm) end)
        run.striking = run.striking - 1
      end)
    end
  end)
  return happened
end

return M
