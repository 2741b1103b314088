--- Tasks that wait, oldest first. The owner of the queue wakes a waiter and hands it a result. Any waiter can leave in constant time.
--
-- No wake-up is lost: a task that is woken gets its result, even if its deadline or a cancel comes in the same turn of the loop.
-- That cancel is raised at the task's next wait. Only a forced cancel (holt.script.branches) drops a result. So a queue whose results are
-- resources, such as permits, has `on_unused` to take them back.
--
-- A queue is also a condition variable: a task waits with `wait_until(check)`, and the code that changes what `check` reads calls
-- `wake_all()`.
-- @module holt.util.wait_queue
local core = require("holt.core")

local M = {}

local SLACK = 0.01 -- Seconds. A timer without any slack would end the rest of a simulation.

---@class holt.WaitQueue
---@field count integer
---@field first? table
---@field package last? table
---@field package on_leave? fun()
---@field package on_unused? fun(result: any, waiter: table)
local Queue = {}
Queue.__index = Queue

---Closing it takes it out of its queue.
---@class holt.Waiter
---@field queue? holt.WaitQueue Until it is woken or leaves.
---@field after? table The next one.
---@field result? any
---@field err? holt.Error
---@field package gate? holt.Gate
---@field package task? lightuserdata While it is in `revocable`.
---@field package on_unused? fun(result: any, waiter: table)
local Waiter = {}
Waiter.__index = Waiter

local revocable = {} ---@type table<lightuserdata, holt.Waiter> The waiters that are parked in a queue with `on_unused`, by their tasks.

---Join the end of the queue. A task that waits more than once keeps the waiter in a `<close>` variable.
---@param waiter? table With fields for the owner of the queue.
---@return holt.Waiter|table
function Queue:push(waiter)
  waiter = setmetatable(waiter or {}, Waiter)
  waiter.queue, waiter.before = self, self.last
  if self.last then
    self.last.after = waiter
  end
  self.first, self.last, self.count = self.first or waiter, waiter, self.count + 1
  return waiter
end

---@param waiter table
function Queue:remove(waiter)
  assert(waiter.queue == self, "internal error: the waiter is not in this queue")
  local before, after = waiter.before, waiter.after
  if before then
    before.after = after
  else
    self.first = after
  end
  if after then
    after.before = before
  else
    self.last = before
  end
  waiter.queue, waiter.before, waiter.after, self.count = nil, nil, nil, self.count - 1
end

---Take a waiter out of the queue, and end its wait.
---@param waiter table
---@param result? any
---@param err? holt.Error
function Queue:wake(waiter, result, err)
  self:remove(waiter)
  waiter.result, waiter.err = result, err
  if waiter.gate then
    core.gate_wake(waiter.gate) -- The gate stays shut, so that the waiter can join again.
  end
end

---Wake all waiters, or those that `is_meant` accepts, in their order.
---@param result? any
---@param err? holt.Error
---@param is_meant? fun(waiter: table): boolean
function Queue:wake_all(result, err, is_meant)
  local waiter = self.first
  while waiter do
    local after = waiter.after
    if not is_meant or is_meant(waiter) then
      self:wake(waiter, result, err)
    end
    waiter = after
  end
end

---Join the queue, wait, and leave it. Returns what `wake` was given; nil at the deadline.
---@param deadline? number
---@param fields? table As for `push`.
---@return any result
---@return holt.Error? err
function Queue:wait(deadline, fields)
  local waiter <close> = self:push(fields)
  return waiter:wait(deadline)
end

---Wait until `check` returns a true value. It is called at once, after each wake-up, and a last time at the deadline. It may wait
---itself: the task is in the queue meanwhile, so it misses no change.
---@generic T
---@param check fun(): T
---@param deadline? number
---@return T value The last result of `check`.
function Queue:wait_until(check, deadline)
  local is_late = deadline and core.now() >= deadline
  while not is_late do
    local waiter <close> = self:push()
    local value = check()
    if value then
      return value
    end
    waiter:wait(deadline)
    is_late = waiter.queue ~= nil or (deadline and core.now() >= deadline)
  end
  return (check())
end

---Returns what `wake` was given; nil at the deadline, and the waiter keeps its place then.
---@param deadline? number
---@return any result
---@return holt.Error? err
function Waiter:wait(deadline)
  local queue = self.queue
  if queue then
    local task = queue.on_unused and core.current()
    if task then
      revocable[task], self.task, self.on_unused = self, task, queue.on_unused
    end
    self.gate = self.gate or core.gate()
    self.gate:wait(deadline and math.max(0, deadline - core.now()))
    if task then
      revocable[task], self.task = nil, nil
    end
  end
  return self.result, self.err
end

---The pause between two polls for what also wakes this waiter. A simulation that has been at rest since the last poll began omits
---the polls before `due`.
---@param period number
---@param began number The `core.now()` at which the last poll began.
---@param due number The `core.now()` from which a poll has work.
function Waiter:await_poll(period, began, due)
  local limit = period + SLACK
  self.gate = self.gate or core.gate()
  while self.queue do
    core.doze(period, limit, self.gate)
    local now = core.now()
    if now >= due or core.rest() <= now - began then
      return
    end
    limit = math.max(period + SLACK, due - now)
  end
end

function Waiter:__close()
  if self.task then
    revocable[self.task], self.task = nil, nil
  end
  local queue = self.queue
  if queue then
    queue:remove(self)
    return queue.on_leave and queue.on_leave()
  end
end

---The task is being canceled by force. It leaves its queue now, or its result goes back, so the next task need not wait for its cleanup.
---@param task lightuserdata
function M.revoke(task)
  local waiter = revocable[task]
  if not waiter then
    return
  end
  local result = not waiter.queue and waiter.result
  waiter:__close()
  if result then
    waiter.on_unused(result, waiter)
  end
end

---@param on_leave? fun() Runs after a waiter has left without being woken. It must not wait.
---@param on_unused? fun(result: any, waiter: table) Takes back a result that will not reach its task. It must not wait.
---@return holt.WaitQueue
function M.new(on_leave, on_unused)
  return setmetatable({ count = 0, on_leave = on_leave, on_unused = on_unused }, Queue)
end

return M
