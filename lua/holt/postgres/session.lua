--- `db:session(f)`: one task holds one connection, which is reset only when `f` has ended.
--
-- - The connection is lost, or a statement is given up: each further call fails. The session never moves to another connection.
-- - `f` ends and has not seen such a loss: `db:session` reports it, because the session's locks were gone before.
-- - Behind a pooler the connection must keep its session. It is closed at the end, and the pooler resets the session.
-- @module holt.postgres.session
local callable = require("holt.util.callable")
local core = require("holt.core")
local defer = require("holt.util.defer")
local options = require("holt.util.options")
local pooler = require("holt.postgres.pooler")
local reset = require("holt.postgres.reset")
local statement = require("holt.postgres.statement")
local transaction = require("holt.postgres.transaction")

local M = {}

local RULES = { timeout = { "seconds" } }

---@class holt.PostgresKeptSession: holt.PostgresSession
---@field package pool holt.PostgresPool
---@field package connection? holt.PostgresConnection Until it has ended.
---@field package task? lightuserdata
local Session = {}
Session.__index = Session
Session.__name = "holt.postgres.session"

-- The connection, if it can take a statement.
---@param self holt.PostgresKeptSession
---@return holt.PostgresConnection|nil
---@return holt.Error? err
local function connection_of(self)
  local pool, connection = self.pool, self.connection
  if not connection then
    error("this session has ended: use it only within the function of db:session", options.script_level())
  elseif core.current() ~= self.task then
    error("a session belongs to the task that began it; other tasks cannot use it", options.script_level())
  end
  transaction.check_outside(pool, "session")
  if pool.is_closed then
    return pool:fail("closed", "this client is closed")
  elseif connection.answer or connection.is_in_transaction then
    return pool:fail("canceled", "a statement was given up, which has ended the session; nothing was sent")
  end
  local has_news = not (connection.is_spent or connection.conn:is_quiet())
  if has_news and not connection:try("", core.now() + pool.timeout) then
    connection:lose("the server has closed it")
  end
  if connection.is_spent then
    return pool:fail("connection_reset", ("the session has ended: %s; nothing was sent"):format(connection.loss or "a call was given up"))
  end
  return connection
end

statement.add_methods(Session, "session", function(self, call)
  local connection, refusal = connection_of(self)
  if not connection then
    return nil, refusal
  end
  local answer, err = statement.run(self.pool, connection, call, true)
  if connection.is_in_transaction and not connection.is_spent then
    connection:try("ROLLBACK", core.now() + self.pool.timeout)
    if answer then
      local text = "the statement left a transaction open, which is rolled back; use session:transaction"
      return nil, statement.error(connection, answer, "invalid", text)
    end
  end
  return answer, err
end)

function Session:transaction(f, opts)
  return transaction.run(self.pool, f, opts, function() return connection_of(self) end)
end

options.check_self(Session, "session", "query execute transaction")

function Session:__close()
  local connection = assert(self.connection)
  self.connection, connection.is_kept = nil, nil
  connection.is_spent = connection.is_spent or connection.has_pooler == true
end

-- Why this connection to a pooler cannot serve; nil if it can.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@return holt.Error|nil
local function check_pooler(pool, connection)
  local other, err = connection.dial_again()
  if not other then
    return err
  end
  local _ <close> = defer(other.close, other)
  local keeps = pooler.keeps_session(connection, other, pool.timeout)
  if keeps == false then
    return select(2, pool:fail("unsupported", "a pooler in transaction mode keeps no session; use db:transaction, or give db:session a "
      .. "client that connects to the server itself, or to a pool in session mode"))
  elseif not keeps then
    return select(2, pool:fail("connection_reset", connection.loss or other.loss or "the server does not answer"))
  end
end

-- Waits for the reset, so that the session's locks are free when `db:session` returns.
---@param self holt.PostgresKeptSession
---@param connection holt.PostgresConnection
---@param ... any The results of `f`.
---@return any ...
local function finish(self, connection, ...)
  local pool, first, second = self.pool, ...
  local is_refused = first == false or first == nil and second ~= nil
  if not (connection.is_spent or connection.answer or connection.is_in_transaction) then
    local deadline = core.now() + pool.timeout
    if connection.is_direct then
      reset.start(connection)
      connection.is_spent = not reset.finish(connection, deadline)
    else
      connection:try(connection.has_pooler and "SELECT pg_catalog.pg_advisory_unlock_all()" or "", deadline)
    end
    if connection.loss and not is_refused then
      local text = "the function has run, but its session was lost before the end, and with it its locks: " .. connection.loss
      return pool:fail("connection_reset", text, { has_run = true })
    end
  end
  if first == nil and not is_refused then
    return true
  end
  return ...
end

---@param pool holt.PostgresPool
---@param f fun(session: holt.PostgresSession): any
---@param given? holt.PostgresSessionOptions
---@return any ...
function M.run(pool, f, given)
  if not callable.is(f) then
    error(("db:session: expected a function, got %s"):format(type(f)), options.script_level())
  end
  local timeout = options.check("db:session", given, RULES).timeout or pool.timeout
  transaction.check_outside(pool)
  local lease <close> = pool:lease()
  local connection, err = lease:acquire(core.now() + timeout, timeout)
  if not connection then
    return nil, err
  end
  local self <close> = setmetatable({ pool = pool, connection = connection, task = core.current() }, Session)
  err = connection.has_pooler and check_pooler(pool, connection) or nil
  if err then
    return nil, err
  end
  local _ <close> = transaction.enter(pool, "session")
  connection.is_kept, connection.session = true, "used"
  return finish(self, connection, f(self))
end

return M
