--- A condition variable: tasks wait until something holds, and the code that changes it tells them to look again.
--
--   changed:wait_until(is_empty, deadline, list)     -- in the task that waits
--   changed:notify()                                 -- after each change of `list`
--
-- No wake-up is lost, even if the predicate itself waits, as a read at a client does. A wait has no timer but that of its deadline,
-- and a canceled one leaves nothing behind. Tasks that each get a turn or a result of their own use holt.util.wait_queue.
-- @module holt.util.condition
local core = require("holt.core")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.Condition
---@field private waiters holt.WaitQueue
---@field private changes integer Number of calls of `notify`.
---@field private is_closed boolean
local Condition = {}
Condition.__index = Condition

---Wait until `holds(...)` gives a true value, and return that value. The predicate is called at once, and after each `notify`.
---@generic T
---@param holds fun(...): T
---@param deadline? number On the scale of `core.now()`.
---@param ... any
---@return T|nil result nil: it does not hold at the deadline, or after `close`.
function Condition:wait_until(holds, deadline, ...)
  while true do
    local seen = self.changes
    local result = holds(...)
    if result then
      return result
    elseif deadline and core.now() >= deadline then
      return nil
    elseif self.changes == seen then
      if self.is_closed then
        return nil
      end
      self.waiters:wait(deadline)
    end
  end
end

---Wait for the next `notify`. It suits a loop that acts between its checks, and does not wait between its last check and this call.
---@param deadline? number
---@return boolean is_notified False at the deadline, and after `close`.
function Condition:wait(deadline)
  return not self.is_closed and self.waiters:wait(deadline) == true
end

---Have all waiting tasks look again, in the order in which they came. It does not wait.
function Condition:notify()
  self.changes = self.changes + 1
  if self.waiters.first then
    self.waiters:wake_all(true)
  end
end

---Nothing will change any more: present and later waits end after one more look.
function Condition:close()
  self.is_closed, self.changes = true, self.changes + 1
  self.waiters:wake_all(false)
end

---@return holt.Condition
function M.new()
  return setmetatable({ waiters = wait_queue.new(), changes = 0, is_closed = false }, Condition)
end

return M
