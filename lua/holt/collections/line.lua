--- The tasks of one handle that wait for items of its queue. A new item wakes one of them, the one that has waited longest.
--
-- - A task takes a turn before it asks the cluster. There are at most as many turns as items.
-- - A woken task that takes no turn (it was canceled, its time is over, its script ends) wakes the next one.
-- - The cluster holds jobs back (a pause, a rate): the line narrows to one turn, and widens by one with each job.
-- @module holt.collections.line
local core = require("holt.core")
local defer = require("holt.util.defer")
local scope = require("holt.script.scope")

local M = {}

local object_size, gate_wake, now = core.object_size, core.gate_wake, core.now

---@class holt.Line
---@field width number The most turns at a time.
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
  local size = object_size(self.queue[1], true)
  if not size then
    return math.huge
  end
  return (size < self.width and size or self.width) - self.turns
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

---Begin a turn; it ends when the returned value is closed.
---@return table
function Line:take_turn()
  self.turns = self.turns + 1
  return self.turn
end

---@param queue holt.Queue
---@return holt.Line
function M.new(queue)
  local self = setmetatable({ queue = queue, gate = core.gate(), turns = 0, waiting = 0, width = math.huge, is_taken = false }, Line)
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
