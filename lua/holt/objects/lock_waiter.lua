--- The leases of this node's waiters for one lock. The cluster removes a waiter whose lease expires: see
-- runtime/objects/collections/semaphore.c.
--
-- - The loop renews a lease, also while Lua computes.
-- - A lease is lost, as in a partition: the waiter's gate opens, and its task returns to the queue with the same ticket.
-- - Only the first waiters are *active*, and renew their leases. The others return with their tickets when they move up, well before
--   their turn. So the number of renewals does not grow with the number of waiting tasks.
-- - Only active waiters poll for a missed event. Whatever they find makes them leave, so the others move up and find it too.
-- @module holt.objects.lock_waiter
local core = require("holt.core")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local SPARE = 16 -- Number of active waiters beyond the limit of the semaphore.

---@class holt.LockWaiters
---@field package active integer
---@field package passive holt.WaitQueue Each entry has a `waiter`.
local Waiters = {}
Waiters.__index = Waiters

---@class holt.LockWaiter
---@field ticket integer
---@field gate holt.Gate It opens when the waiter may need a lease.
---@field package ends number When its lease ends at the earliest. The loop moves it.
---@field package is_over boolean
---@field package is_active boolean
---@field package is_parked? boolean Its task is in `await_activation`.
---@field package ttl number
---@field package deadline number The end of the wait.
---@field package box holt.Box
---@field package waiters holt.LockWaiters
---@field package entry? holt.Waiter Its entry among the passive waiters.
---@field package renewal? holt.Renewal
local Waiter = {}
Waiter.__index = Waiter

---@param self holt.LockWaiter
local function start_renewal(self)
  if self.is_active and self.ends < self.deadline then
    self.renewal = self.renewal or core.renewal(self.box, self.gate, true)
    self.renewal:start(self, math.ceil(self.ttl * 1000), self.ticket)
  end
end

---@param self holt.LockWaiter
local function activate(self)
  self.is_active, self.waiters.active = true, self.waiters.active + 1
  start_renewal(self) -- It opens the gate if the lease is over.
end

---The cluster has given a lease for a request that was sent at `since`.
---@param since number
function Waiter:begin_lease(since)
  self.ends = since + self.ttl
  start_renewal(self)
end

---The cluster has said that the ticket is not in the queue.
function Waiter:end_lease()
  self.ends = math.min(self.ends, core.now())
  if self.renewal then
    self.renewal:stop()
  end
  if self.is_active then
    self.gate:open()
  end
end

---Whether its task should ask for a lease now.
---@return boolean
function Waiter:needs_lease()
  local now = core.now()
  return self.is_active and self.ends <= now and now < self.deadline
end

---Whether it has nothing to do until it moves up.
---@return boolean
function Waiter:is_passive()
  return not self.is_active
end

---Wait until it becomes active, or its gate opens.
---@param timeout number
---@return boolean is_gate_open
function Waiter:await_activation(timeout)
  self.is_parked = true
  self.gate:wait(timeout)
  self.is_parked = false
  return core.doze(0, 0, self.gate)
end

---Stop renewing; the next waiter moves up. It may be called twice.
function Waiter:close()
  if self.is_over then
    return
  end
  self.is_over = true
  if self.renewal then
    self.renewal:stop()
  end
  local waiters = self.waiters
  if not self.is_active then
    return waiters.passive:remove(self.entry)
  end
  waiters.active = waiters.active - 1
  local successor = waiters.passive.first
  if successor then
    waiters.passive:remove(successor)
    activate(successor.waiter)
    if successor.waiter.is_parked then
      core.gate_wake(successor.waiter.gate)
    end
  end
end

Waiter.__close = Waiter.close

---A waiter with the lease of a request that was sent at `since`. The caller closes it.
---@param box holt.Box
---@param ticket integer
---@param gate holt.Gate
---@param request { ttl: number, limit: integer }
---@param since number
---@param deadline number
---@return holt.LockWaiter
function Waiters:add(box, ticket, gate, request, since, deadline)
  local waiter = setmetatable({ waiters = self, box = box, ticket = ticket, gate = gate, ttl = request.ttl, deadline = deadline,
    ends = since + request.ttl, is_active = false, is_over = false }, Waiter)
  if self.active - SPARE < request.limit then
    activate(waiter)
  else
    waiter.entry = self.passive:push({ waiter = waiter })
  end
  return waiter
end

---@return holt.LockWaiters
function M.new()
  return setmetatable({ active = 0, passive = wait_queue.new() }, Waiters)
end

return M
