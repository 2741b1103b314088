--- The tasks of one handle that wait for items of its queue. A new item wakes one of them, the one that has waited longest.
--
-- - A task takes a turn before it asks the cluster. There are at most as many turns as items; the jobs of a tenant at its limit
--   do not count.
-- - A woken task that takes no turn (it was canceled, its time is over, its script ends) wakes the next one.
-- - The cluster holds jobs back (a pause, a rate), or a job came while Lua computed: the line narrows to one turn, and widens by one
--   with each job.
-- - The queue has a rate: each turn waits for a slot of its own, so that the cluster need not refuse it.
-- @module holt.jobs.dispatcher
local core = require("holt.core")
local defer = require("holt.util.defer")
local queue_options = require("holt.jobs.options")
local scope = require("holt.script.scope")

local M = {}

local PAUSED = core.constants.place.paused
local DOZE = 0.25 -- seconds between two checks whether workers must end, or the queue was resumed or has a new rate
local AHEAD = 0.25 -- seconds of a rate that turns may be under way for
local SLACK = core.constants.job.rate_slack_ms / 2000 -- seconds: half of what the cluster lets a job be early

local job_lines = setmetatable({}, { __mode = "k" }) ---@type table<holt.Line, true>

local object_size, gate_wake, now = core.object_size, core.gate_wake, core.now

---@class holt.Line
---@field package width number The most turns at a time.
---@field package rate integer
---@field package interval number Seconds between two jobs, by the rate that `next_slot` was made of.
---@field package next_slot number When the rate allows the next job.
---@field package queue holt.Queue
---@field package gate holt.Gate
---@field package turns integer
---@field package waiting integer
---@field package is_taken boolean The task that leaves `wait` takes a turn at once.
---@field package turn table Closing it ends a turn.
---@field package leaving table Closing it ends a wait.
local Line = {}
Line.__index = Line

---How many more turns there may be. If this member cannot read the queue, every task may ask: the cluster says what is wrong.
---@package
---@return number
function Line:room()
  local size, _, _, available = object_size(self.queue[1], true)
  if not size then
    return math.huge
  end
  size = self.rate >= 0 and available or size
  return (size < self.width and size or self.width) - self.turns
end

---Whether a task would take its turn without a wait.
---@return boolean
function Line:is_open()
  return self.queue.policy.interval == 0 and self:room() > 0
end

---The process could not begin a job that it had taken.
function Line:narrow()
  self.width = 1
end

---There may be an item: wake a task.
function Line:wake()
  if self.waiting > 0 and self:room() > 0 then
    gate_wake(self.gate)
  end
end

---Wake all tasks, so that each checks whether its wait is over.
function Line:wake_all()
  self.gate:open()
  self.gate:shut()
end

---Wait until there may be an item for this task, until `deadline`, or until `is_over`.
---@param deadline number
---@param is_over? fun(): boolean
---@return boolean has_waited
function Line:wait(deadline, is_over)
  if self:room() > 0 then
    return false
  end
  self.waiting = self.waiting + 1
  local _ <close> = self.leaving
  while not self.queue.closed and not (is_over and is_over()) do
    local rest = deadline - now()
    if rest <= 0 then
      break
    end
    self.gate:wait(rest)
    if self:room() > 0 then
      self.is_taken = scope.is_settled(self.queue.node) and not (is_over and is_over())
      break
    end
  end
  return true
end

---@param self holt.Line
local function follow_rate(self)
  local interval = self.rate >= 0 and self.queue.policy.interval or 0
  if interval ~= self.interval then
    self.interval, self.next_slot = interval, 0
  end
end

---Sleep until `deadline`, until `is_over`, or until the queue has a new rate.
---@param self holt.Line
---@param deadline number
---@param is_over fun(): boolean
local function doze(self, deadline, is_over)
  local interval = self.interval
  while now() < deadline and not is_over() and self.interval == interval do
    core.doze(DOZE, math.max(0, deadline - now()))
    if now() < deadline then
      queue_options.learn(self.queue)
      follow_rate(self)
    end
  end
end

---Asks the cluster: an item and a second result; or no item, and an error or the seconds for which the cluster holds jobs back.
---@alias holt.Take fun(queue: holt.Queue, visibility: number?, timeout: number?, may_wait: boolean): any, any

---Run `take` in a turn, and return its results after the time for which the cluster holds jobs back. Only jobs need the last two arguments.
---@type fun(self, take: holt.Take, visibility?: number, timeout?: number, may_wait: boolean, has_waited: boolean, ...: any): any, any
function Line:attempt(take, visibility, timeout, may_wait, _, deadline, is_over)
  local queue = self.queue
  self.turns = self.turns + 1
  local _ <close> = self.turn
  follow_rate(self)
  if self.interval > 0 and may_wait then
    self.width = math.min(self.width, math.ceil(AHEAD / self.interval))
    if self.turns > self.width then
      return nil, 0
    end
    local slot = math.max(self.next_slot, now() - SLACK)
    self.next_slot = slot + self.interval
    doze(self, math.min(deadline, slot), is_over)
    if not queue.closed and (is_over() or not scope.admit(queue.node)) then -- its script began to end meanwhile
      return nil, 0
    end
  end
  local item, found = take(queue, visibility, timeout, may_wait)
  if item then
    self.width = self.width + 1
  elseif found == 0 then
    self.next_slot = 0
  elseif type(found) == "number" and may_wait then
    follow_rate(self)
    self.next_slot, self.width = now() + found, 1
    doze(self, math.min(deadline, self.next_slot), is_over)
    while (core.object_number(queue[1], PAUSED) or 0) ~= 0 and now() < deadline and not is_over() do
      core.doze(DOZE, math.max(DOZE, deadline - now()))
    end
  end
  return item, found
end

---Add the tasks of a node that wait for a job, ask for one, or are held back, to the counts of their queues.
---@param node holt.Node
---@param counts table<string, integer>
function M.count_idle(node, counts)
  for line in pairs(job_lines) do
    if line.queue.node == node then
      counts[line.queue.name] = (counts[line.queue.name] or 0) + line.waiting + line.turns
    end
  end
end

---@param queue holt.Queue
---@param rate integer -1: the line is for `pop`. Otherwise the rate is that of the handle's policy.
---@return holt.Line
function M.new(queue, rate)
  local self = setmetatable({ queue = queue, rate = rate, gate = core.gate(), turns = 0, waiting = 0, width = math.huge, next_slot = 0,
    interval = 0, is_taken = false }, Line)
  job_lines[self] = rate >= 0 or nil
  self.turn = defer(function()
    self.turns = self.turns - 1
    self:wake()
  end)
  self.leaving = defer(function()
    local own = self.is_taken and 1 or 0
    self.waiting, self.is_taken = self.waiting - 1, false
    if self.waiting > 0 and self:room() > own then
      gate_wake(self.gate)
    end
  end)
  return self
end

return M
