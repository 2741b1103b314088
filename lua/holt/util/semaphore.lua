--- A semaphore among the tasks of this process: so many hold a permit, the others wait in order.
-- @module holt.util.semaphore
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.LocalSemaphore
---@field private free integer
---@field private waiters holt.WaitQueue
local Semaphore = {}
Semaphore.__index = Semaphore

---Wait for a permit. Closing the result releases the permit: `local _ <close> = semaphore:acquire()`.
---@param deadline? number
---@return holt.LocalSemaphore|nil permit nil at the deadline.
function Semaphore:acquire(deadline)
  if self.free == 0 then
    return (self.waiters:wait(deadline))
  end
  self.free = self.free - 1
  return self
end

---The permit passes straight to the oldest waiter, so that no newcomer overtakes it.
function Semaphore:release()
  if self.waiters.first then
    self.waiters:wake(self.waiters.first, self)
  else
    self.free = self.free + 1
  end
end

Semaphore.__close = Semaphore.release

---End all waits without a permit, as at their deadline.
function Semaphore:dismiss()
  self.waiters:wake_all()
end

---@return boolean
function Semaphore:is_free()
  return self.free > 0
end

---@return integer
function Semaphore:free_count()
  return self.free
end

---@param permits integer
---@return holt.LocalSemaphore
function M.new(permits)
  return setmetatable({ free = permits, waiters = wait_queue.new(nil, Semaphore.release) }, Semaphore)
end

return M
