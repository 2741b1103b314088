--- The connections of one client. A task holds one by a lease; tasks wait for one in the order in which they came.
--
-- - While tasks wait and the pool has room, one task opens connections, one after the other, with back-off.
-- - A connection is checked before each use, so that a statement is not sent into one that the server has closed.
-- - A connection that comes back busy, spent or within a transaction is closed. Any other is reset.
-- - The server has another role than the client needs, such as a primary that has become read-only: the pool dials anew.
-- @module holt.postgres.pool
local core = require("holt.core")
local defer = require("holt.util.defer")
local dial = require("holt.postgres.dial")
local dialers = require("holt.connector.dialer")
local errors = require("holt.errors")
local locks = require("holt.postgres.locks")
local login = require("holt.postgres.login")
local reset = require("holt.postgres.reset")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local TRUSTED = 1 -- seconds after its last answer in which a connection is used without a round trip
local PING_TIMEOUT = 2

---@class holt.PostgresLimits
---@field size integer
---@field max_waiting integer
---@field timeout number
---@field max_bytes integer
---@field prepare boolean
---@field reset boolean

---@class holt.PostgresPool: holt.PostgresLimits
---@field target holt.PostgresTarget
---@field stats holt.ConnectorStats
---@field connections table<holt.PostgresConnection, true> All that are open.
---@field count integer Of these.
---@field idle holt.PostgresConnection[] The one that was used last is last.
---@field waiters holt.WaitQueue Each gets a connection, or a refusal.
---@field returned holt.WaitQueue Woken when a connection becomes idle or is closed.
---@field dialer holt.Dialer Also of the client's listeners.
---@field grower? holt.Task
---@field problem? holt.Error Why the last attempt to connect failed.
---@field is_closed? boolean
---@field types table<string, holt.PostgresType[]> Of parameters, by statement.
---@field setters? holt.PostgresSetters
---@field lockers? { name: string, is_bare: boolean }[] The functions that may take an advisory lock.
---@field types_count integer
---@field types_at number
local Pool = {}
Pool.__index = Pool

---@class holt.PostgresLease
---@field pool holt.PostgresPool
---@field connection? holt.PostgresConnection
---@field refusal? holt.Error|{ sqlstate?: string }
local Lease = {}
Lease.__index = Lease

---@param target holt.PostgresTarget
---@param stats holt.ConnectorStats
---@param limits holt.PostgresLimits
---@return holt.PostgresPool
function M.new(target, stats, limits)
  local self = setmetatable({ target = target, stats = stats, size = limits.size, max_waiting = limits.max_waiting,
    timeout = limits.timeout, max_bytes = limits.max_bytes, prepare = limits.prepare, reset = limits.reset, connections = {}, count = 0,
    idle = {}, dialer = dialers.new(stats, true), types = {}, types_count = 0,
    types_at = core.now(), returned = wait_queue.new() }, Pool)
  self.waiters = wait_queue.new(nil, function(connection) self:take_back(connection) end)
  return self
end

---@param code string
---@param text string
---@param fields? table
---@return nil
---@return holt.Error
function Pool:fail(code, text, fields)
  return errors.fail(code, ("%s: %s"):format(self.target.label, text), fields)
end

---@param self holt.PostgresPool
---@param connection holt.PostgresConnection
local function offer(self, connection)
  if self.waiters.first then
    self.waiters:wake(self.waiters.first, connection)
  else
    self.idle[#self.idle + 1] = connection
    self.returned:wake_all()
  end
end

---@param self holt.PostgresPool
---@param connection holt.PostgresConnection
---@return holt.Error|nil
local function plan_reset(self, connection)
  if not connection.is_direct then
    return nil
  end
  connection.is_always_reset = self.reset
  connection.reset = reset.new(login.read(connection, core.now() + self.target.attempt))
  if self.reset and not connection.is_spent then
    locks.read(self, connection, core.now() + self.target.attempt)
  end
  connection.session = "clean"
  if connection.is_spent then
    return errors.new("unreachable", ("%s: %s"):format(connection.label, connection.loss or "the server does not answer"))
  end
end

---@param self holt.PostgresPool
local function grow(self)
  local _ <close> = defer(function() self.grower = nil end)
  local is_refused = dialers.is_refusal(self.problem) -- its callers were told, and the next one may have mended the cause
  while self.waiters.first and self.count < self.size do
    if not is_refused and self.dialer:pause() > 0 then
      core.sleep(self.dialer:pause())
    end
    local connection, err = dial.connect(self.target, self.dialer, function(new) return plan_reset(self, new) end)
    self.problem, is_refused = err, false
    if connection then
      self.connections[connection], self.count = true, self.count + 1
      offer(self, connection)
    elseif dialers.is_refusal(err) and self.count == 0 then
      self.waiters:wake_all(nil, err)
    end
  end
end

---@param self holt.PostgresPool
local function grow_if_needed(self)
  if self.waiters.first and self.count < self.size and not self.grower then
    self.grower = core.go(grow, self)
  end
end

---@param self holt.PostgresPool
---@param connection holt.PostgresConnection
local function discard(self, connection)
  connection:abandon()
  self.connections[connection], self.count = nil, self.count - 1
  self.returned:wake_all()
  grow_if_needed(self)
end

---A connection was offered to a task that is canceled.
---@param connection holt.PostgresConnection
function Pool:take_back(connection)
  if self.is_closed then
    discard(self, connection)
  else
    offer(self, connection)
  end
end

---Close the connections that no task uses.
function Pool:trim()
  while self.idle[1] do
    discard(self, table.remove(self.idle))
  end
end

---Wait until no task uses a connection, or the deadline has come.
---@param deadline number
function Pool:await_unused(deadline)
  self.returned:wait_until(function() return self.count == #self.idle end, deadline)
end

---Refuse the tasks that wait, and cancel the statements under way. Does not wait.
function Pool:close()
  self.is_closed = true
  self.waiters:wake_all(nil, errors.new("closed", "this client is closed"))
  if self.grower then
    self.grower:cancel()
  end
  self:trim()
  for connection in pairs(self.connections) do
    if connection.answer then
      connection:interrupt("closed")
    else
      connection:close()
    end
  end
end

---A lease without a connection yet. Keep it in a `<close>` variable.
---@return holt.PostgresLease
function Pool:lease()
  self.stats.waiting = self.stats.waiting + 1
  return setmetatable({ pool = self }, Lease)
end

---Give up a connection whose server has changed its role, and the idle ones. Not within a script's transaction, which may still commit.
---@param connection holt.PostgresConnection
---@return boolean is_fit It can take a statement.
function Pool:check_role(connection)
  local wrong = not connection.is_spent and connection:wrong_role()
  if wrong then
    connection:lose(wrong)
    self.dialer:shun(connection.address)
    self:trim()
  end
  return not connection.is_spent
end

-- Does not wait.
---@param self holt.PostgresLease
local function release(self)
  local pool, connection = self.pool, self.connection
  self.connection = nil
  if not connection then
    return
  elseif connection.answer then
    core.go(discard, pool, connection)
  elseif not pool:check_role(connection) or connection.is_in_transaction or pool.is_closed then
    discard(pool, connection)
  else
    repeat until not connection.conn:notification() -- libpq would keep what a LISTEN has received.
    reset.start(connection)
    offer(pool, connection)
  end
end

function Lease:__close()
  self.pool.stats.waiting = self.pool.stats.waiting - 1
  release(self)
end

-- A server that restarts closes its connections. A machine that restarts does not: only a round trip shows that.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param deadline number
---@return boolean
local function check(pool, connection, deadline)
  if connection.is_spent then
    return false
  elseif connection.session == "resetting" and not reset.finish(connection, math.min(deadline, core.now() + PING_TIMEOUT)) then
    connection.is_spent = true
    if connection.loss then
      pool:trim()
    end
  elseif not connection.conn:is_quiet() then
    connection:lose("the server has closed it")
  elseif core.now() - connection.used_at > TRUSTED then
    if not connection:try("", math.min(deadline, core.now() + PING_TIMEOUT)) then
      connection.is_spent = true
      pool:trim() -- the other idle ones are older
    end
  end
  return pool:check_role(connection)
end

---Get a connection, in place of the one that it holds.
---@param deadline number
---@param timeout number For the message.
---@return holt.PostgresConnection|nil
---@return holt.Error? err
function Lease:acquire(deadline, timeout)
  local pool = self.pool
  while true do
    release(self)
    local problem = self.refusal or pool.problem
    if pool.is_closed then
      core.sleep(0) -- a loop around the call must not hold the process
      return pool:fail("closed", "this client is closed")
    elseif self.refusal then
      return pool:fail(self.refusal.code, self.refusal.message, { sqlstate = self.refusal.sqlstate })
    elseif core.now() >= deadline and problem then
      return pool:fail(problem.code, ("no connection within %g s, and nothing was sent: %s"):format(timeout, problem.message))
    elseif core.now() >= deadline then
      local why = pool.count < pool.size and "the server does not answer" or ("all %d are in use (option 'pool')"):format(pool.size)
      return pool:fail("timeout", ("no connection within %g s, and nothing was sent: %s"):format(timeout, why))
    elseif pool.idle[1] then
      self.connection = table.remove(pool.idle)
    elseif pool.waiters.count >= pool.max_waiting then
      core.sleep(0)
      return pool:fail("busy", ("%d calls wait for a connection (option 'max_waiting'); nothing was sent"):format(pool.max_waiting))
    else
      local waiter <close> = pool.waiters:push()
      grow_if_needed(pool)
      self.connection, self.refusal = waiter:wait(deadline)
    end
    if self.connection and core.now() < deadline and check(pool, self.connection, deadline) then
      return self.connection
    end
  end
end

return M
