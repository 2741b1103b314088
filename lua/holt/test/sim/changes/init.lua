--- The changes that a seed draws under the option `changes`. Times are microseconds.
--
-- A change is an entry of the schedule of faults, and is played and shrunk with them. Each kind belongs to a lane. A lane has its own
-- stream of random numbers, and runs one change at a time. A change that is not possible when its time comes is skipped, so every
-- part of a schedule is a valid schedule. A new kind is a row of KINDS; in a new lane, it leaves the draws of the others as they are.
-- @module holt.test.sim.changes
local deploys = require("holt.test.sim.changes.deploys")
local dice = require("holt.test.sim.dice")
local faults = require("holt.test.sim.faults")
local lists = require("holt.util.lists")
local members = require("holt.test.sim.changes.members")
local operator = require("holt.test.sim.changes.operator")
local visitors = require("holt.test.sim.changes.visitors")

local M = {
  PROFILES = {
    none = {},
    members = { "add", "remove", "replace" },
    disk = { "slow_disk", "hung_disk" },
    all = { "add", "remove", "replace", "deploy", "rollback", "away", "clock", "slow_disk", "hung_disk" },
    stranger = { "stranger" },
    one_off = { "one_off" },
  },
}

local HOUR, YEAR = 3600, 365 * 86400
local TO_1970 = -math.huge

-- `gap` multiplies the mean time between two changes. `durations` are upper bounds in seconds, of which each change draws one.
local LANES = {
  { name = "operator", stream = 7, gap = 0.5, durations = { 0.1, 1, 5 } },
  { name = "workers", stream = 8, gap = 10, durations = { 2, 10, 60 } },
  { name = "clock", stream = 9, gap = 4, durations = { 1, 5, 20 } },
  { name = "disk", stream = 10, gap = 4, durations = { 2, 10, 40 } },
}

---@class holt.test.sim.Change
---@field kind string
---@field at integer
---@field duration integer How long it lasts; in a deploy, the pause between two nodes.
---@field amount number
---@field pick integer Decides which node it is made to.
---@field is_variant boolean Decides between the two forms of a kind.
---@field target? string The node, once it is chosen. A shrunk schedule keeps it.
local Change = {}
Change.__index = Change

---@param candidates holt.test.sim.Node[]
---@return holt.test.sim.Node|nil
function Change:choose(candidates)
  if not self.target and candidates[1] then
    self.target = candidates[self.pick % #candidates + 1].name
  end
  return (lists.find_by(candidates, "name", self.target))
end

---Wait for its duration, or until the run is calm.
---@param run holt.test.sim.Run
function Change:last(run)
  run:wait(run.machines.now + self.duration, function() return run.is_calm end)
end

-- --- The kinds ----------------------------------------------------------------------------------------------------

-- The rollout begins at any node. `amount` is the share of the nodes after which it ends.
local function roll(run, change, nodes, f, ...)
  if not nodes[1] then
    return false
  end
  local rollout = { nodes = {}, by = change.is_variant and "restart" or "reload", pause = change.duration, wait = operator.insist }
  for i = 1, math.ceil(#nodes * change.amount) do
    rollout.nodes[i] = nodes[(change.pick + i) % #nodes + 1]
  end
  local _, err = f(run, rollout, ...)
  if err and err.code == "script_error" then
    run:raised(run.nodes[err.node], tostring(err))
  end
  return true
end

local function deploy(run, change)
  local files = run.settings.next_files
  local function file_for(node)
    return not files and node or files[node.script]
  end
  local nodes = lists.filter(run.nodes, function(node) return not node.previous and file_for(node) end)
  return roll(run, change, nodes, deploys.deploy, file_for)
end

local function rollback(run, change)
  return roll(run, change, lists.filter(run.nodes, function(node) return node.previous end), deploys.rollback)
end

---Stop the nodes, and start them when `last()` has returned.
---@param run holt.test.sim.Run
---@param nodes holt.test.sim.Node[]
---@param last function
function M.away(run, nodes, last)
  run:tell("the workers are stopped for a while: " .. table.concat(lists.pluck(nodes, "name"), ", "))
  operator.restart(run, nodes, last)
end

local function away(run, change)
  local clients = lists.filter(run.nodes, function(node)
    local is_ours = node.fault or node.state == "running" and not node.is_stopping
    return node.is_client and is_ours
  end)
  if not clients[1] then
    return false
  end
  M.away(run, clients, function() change:last(run) end)
  return true
end

-- Set a field of a node by `set`, and later back to 0. A value that the scenario or a fault has set stays.
local function impair(run, change, nodes, field, set, value)
  local node = change:choose(lists.filter(nodes, function(one) return one[field] == 0 end))
  if not node then
    return false
  end
  set(run, node, value)
  node.owners[field] = change
  change:last(run)
  if node.owners[field] == change then
    set(run, node, 0)
  end
  return true
end

local function clock(run, change)
  return impair(run, change, run.nodes, "skew", faults.skew, change.amount)
end

local function disk(run, change)
  if run.settings.is_real or run.settings.data == false then
    return false
  end
  local nodes = lists.filter(run.nodes, function(node) return not node.is_client end)
  return impair(run, change, nodes, "disk_delay", faults.delay_disk, change.amount)
end

-- `make` returns when the change is over, and says whether it was possible.
local KINDS = {
  add = { lane = "operator", make = members.add },
  remove = { lane = "operator", make = members.remove },
  replace = { lane = "operator", make = members.replace },
  stranger = { lane = "operator", make = visitors.stranger },
  one_off = { lane = "operator", make = visitors.one_off },
  deploy = { lane = "operator", make = deploy, amounts = { 0.3, 1, 1 } },
  rollback = { lane = "operator", make = rollback, amounts = { 1 } },
  away = { lane = "workers", make = away },
  clock = { lane = "clock", make = clock, amounts = { TO_1970, -YEAR, -5 * HOUR, 5 * HOUR, YEAR, 30 * YEAR } },
  slow_disk = { lane = "disk", make = disk, amounts = { 0.05, 0.2, 0.7, 1, 3 } },
  hung_disk = { lane = "disk", make = disk, amounts = { math.huge } },
}

-- --- Schedules ----------------------------------------------------------------------------------------------------

---Make the change, unless its lane is busy.
---@param run holt.test.sim.Run
---@return boolean is_made
function Change:make(run)
  local kind = KINDS[self.kind]
  if run.busy_lanes[kind.lane] then
    return false
  end
  run.busy_lanes[kind.lane] = true
  local is_made = kind.make(run, self)
  run.busy_lanes[kind.lane] = nil
  return is_made
end

local function series(lane, kinds, every, random)
  local function any(list)
    return list[random(#list)]
  end
  local at = 0
  return function()
    at = at + random(math.ceil(2000 * every * lane.gap)) * 1000
    local change = setmetatable({ at = at, kind = any(kinds) }, Change)
    change.duration = random(math.floor(any(lane.durations) * 1000)) * 1000
    change.amount = any(KINDS[change.kind].amounts or { 0 })
    change.pick, change.is_variant = random(1 << 30), random(2) == 1
    at = at + change.duration
    return change
  end
end

---For each lane in use, a function that returns its next change, for ever.
---@param profile { [integer]: string, every: number }
---@param seed integer
---@return (fun(): holt.test.sim.Change)[]
function M.drawn(profile, seed)
  local sources = {}
  for _, lane in ipairs(LANES) do
    local kinds = lists.filter(profile, function(kind) return KINDS[kind].lane == lane.name end)
    if kinds[1] then
      table.insert(sources, series(lane, kinds, profile.every, dice(seed, lane.stream)))
    end
  end
  return sources
end

return M
