--- `db:transaction(f)`: one task holds one connection from BEGIN to COMMIT.
--
-- - BEGIN meets a lost connection: nothing has happened, so it takes another.
-- - A statement fails: the transaction can only roll back, also if `f` ignores the error.
-- - The connection is lost: the server rolls back. During COMMIT the outcome is `unknown`.
-- - The task is canceled: its lease closes the connection, and the server rolls back.
-- @module holt.postgres.transaction
local borrowed = require("holt.postgres.borrowed")
local callable = require("holt.util.callable")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local options = require("holt.util.options")
local reset = require("holt.postgres.reset")
local sql_text = require("holt.postgres.sql")
local statement = require("holt.postgres.statement")

local M = {}

local RULES = {
  isolation = { "string", values = { "read committed", "repeatable read", "serializable" } },
  read_only = { "boolean" },
  timeout = { "seconds" },
}
local ADVICE = "a transaction ends when its function returns: it commits, or rolls back after `return nil, err`"
local ENDS = { commit = true, ["end"] = true, abort = true }

---@class holt.PostgresTx: holt.PostgresTransaction
---@field package pool holt.PostgresPool
---@field package connection? holt.PostgresConnection Until it has ended.
---@field package task? lightuserdata
---@field package failure? holt.Error Why it cannot commit.
---@field package borrowed? holt.PostgresBorrowed Behind a pooler.
---@field package limit? holt.PostgresLimit
---@field package cursors integer
local Transaction = {}
Transaction.__index = Transaction
Transaction.__name = "holt.postgres.transaction"

local open = {} ---@type table<any, table<holt.PostgresPool, true>> The pools in which a task has a transaction, by task.

---Raises if the running task has a transaction in this pool: its statement would run outside, and might wait for it forever.
---@param pool holt.PostgresPool
function M.check_outside(pool)
  local pools = open[core.current() or M]
  if pools and pools[pool] then
    error("within db:transaction use its argument, as in tx:query(…); db would run outside the transaction", options.script_level())
  end
end

---@alias holt.PostgresLimit { timeout: number, deadline: number } The option `timeout` of a transaction.

---A statement ends no later than its transaction must.
---@param call holt.PostgresCall
---@param limit? holt.PostgresLimit
local function shorten(call, limit)
  if limit and limit.deadline < call.deadline then
    call.timeout, call.deadline = limit.timeout, limit.deadline
  end
end

---@param self holt.PostgresTx
---@param call holt.PostgresCall
---@param is_commit? boolean
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
local function send(self, call, is_commit)
  local pool, connection = self.pool, self.connection
  if not connection then
    error("this transaction has ended: use tx only within the function of db:transaction", options.script_level())
  elseif core.current() ~= self.task then
    error("a transaction belongs to the task that began it", options.script_level())
  elseif pool.is_closed then
    return pool:fail("closed", "this client is closed; the transaction is rolled back")
  elseif self.failure and sql_text.verb(call.sql) ~= "rollback" then -- as the server does, which has not seen every failure
    return nil, self.failure
  elseif connection.is_spent or connection.answer or not connection.is_in_transaction then
    if self.failure then
      return nil, self.failure
    end
    return pool:fail(connection.answer and "canceled" or "timeout", "a statement was given up; the transaction is rolled back")
  elseif self.limit and core.now() >= self.limit.deadline then
    return pool:fail("timeout", "the transaction has not ended in time (option 'timeout'), and is rolled back")
  end
  shorten(call, self.limit)
  -- COMMIT into a connection that is known to be closed would be `unknown` without need.
  if is_commit and not connection.conn:is_quiet() and not connection:try("", call.deadline) then
    return pool:fail("connection_reset", "the connection is lost; the transaction is rolled back")
  end
  return statement.run(pool, connection, call, is_commit or false)
end

-- Behind a pooler: make sure that the end of the transaction can undo the statement.
---@param self holt.PostgresTx
---@param call holt.PostgresCall
---@return holt.Error|nil
local function guard(self, call)
  if sql_text.resets_all(call.sql) then
    return select(2, self.pool:fail("invalid", "behind a pooler this would erase the settings of other clients; RESET each by its name"))
  end
  local err = self.borrowed:note(call, function(sql, ...)
    return send(self, { sql = sql, parameters = table.pack(...), timeout = call.timeout, deadline = call.deadline, max_bytes = math.huge })
  end)
  if (self.borrowed.is_changed or self.borrowed.has_objects) and sql_text.controls_transaction(call.sql) then
    return select(2, self.pool:fail("invalid", "this statement would end the transaction; " .. ADVICE))
  end
  return err
end

---@param self holt.PostgresTx
---@param call holt.PostgresCall
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
local function run(self, call)
  if ENDS[sql_text.verb(call.sql)] then
    error(ADVICE, options.script_level())
  end
  local refusal = self.borrowed and guard(self, call)
  if refusal then
    self.failure = self.failure or refusal
    return nil, self.failure
  end
  local answer, err = send(self, call)
  if answer and self.connection and not self.connection.is_in_transaction then
    err = statement.error(self.connection, answer, "invalid", "this statement has ended the transaction; " .. ADVICE)
  end
  self.failure = err and (self.failure or err) -- behind a failure only a rollback to a savepoint succeeds
  return not err and answer or nil, err
end

statement.add_methods(Transaction, "tx", run)

---@param sql string|holt.PostgresStatement
---@param ... any
---@return fun(): table|nil
function Transaction:rows(sql, ...)
  local call = statement.new("tx:rows", self.pool, sql, ...)
  local batch, rows, at = call.batch or defaults.postgres.batch, {}, 0
  self.cursors = self.cursors + 1
  local cursor = "holt_" .. self.cursors
  local function ask(text, parameters)
    local answer, err = run(self, { sql = text, parameters = parameters or { n = 0 }, timeout = call.timeout,
      deadline = core.now() + call.timeout, max_bytes = call.max_bytes })
    return answer and answer.rows or error(err, 0)
  end
  ask(("DECLARE %s NO SCROLL CURSOR FOR %s"):format(cursor, call.sql), call.parameters)
  local is_open = true
  return function()
    if at == #rows and is_open then
      rows, at = ask(("FETCH %d FROM %s"):format(batch, cursor)), 0
      is_open = #rows == batch
      if not is_open then
        ask("CLOSE " .. cursor)
      end
    end
    at = at + 1
    return rows[at]
  end
end

options.check_self(Transaction, "tx", "query execute rows")

function Transaction:__close()
  local task = self.task or M
  self.connection, open[task][self.pool] = nil, nil
  open[task] = next(open[task]) and open[task] or nil
end

---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param sql string
---@param limit holt.PostgresLimit|holt.PostgresCall
---@return holt.PostgresTx|nil
---@return holt.Error? err
local function begin_on(pool, connection, sql, limit)
  local call = { sql = connection.has_pooler and borrowed.READ .. sql or sql, parameters = { n = 0 }, timeout = limit.timeout,
    deadline = limit.deadline, max_bytes = math.huge }
  local answer, err = statement.run(pool, connection, call, false)
  if not answer then
    return nil, err
  end
  local self = setmetatable({ pool = pool, connection = connection, task = core.current(), cursors = 0 }, Transaction)
  if connection.has_pooler then
    self.borrowed = borrowed.new(assert(answer.last_row))
  end
  return self
end

---@param lease holt.PostgresLease
---@param opts holt.PostgresTransactionOptions
---@param limit? holt.PostgresLimit
---@return holt.PostgresTx|nil
---@return holt.Error? err
local function begin(lease, opts, limit)
  local sql = ("BEGIN%s%s"):format(opts.isolation and " ISOLATION LEVEL " .. opts.isolation or "", opts.read_only and " READ ONLY" or "")
  local call = statement.new("db:transaction", lease.pool, sql)
  shorten(call, limit)
  while true do
    local connection, refusal = lease:acquire(call.deadline, call.timeout)
    if not connection then
      return nil, refusal
    end
    local self, err = begin_on(lease.pool, connection, sql, call)
    if lease.pool:check_role(connection) then
      return self, err
    end
  end
end

-- The text that ends the transaction and cleans its session.
---@param self holt.PostgresTx
---@param connection holt.PostgresConnection
---@param verb "COMMIT"|"ROLLBACK"
---@return string
local function ending(self, connection, verb)
  if self.borrowed and connection.is_in_transaction then
    return verb .. self.borrowed:undo(verb)
  end
  return connection.is_direct and verb .. ";" .. reset.TEXT or verb
end

-- End it as the outcome of `f` demands.
---@param self holt.PostgresTx
---@param connection holt.PostgresConnection
---@param has_returned boolean
---@param ... any The results of `f`, or what it raised.
---@return any ...
local function finish(self, connection, has_returned, ...)
  local first, second = ...
  local is_refused = first == false or first == nil and second ~= nil
  if has_returned and not is_refused and not self.failure then
    local call = statement.new("db:transaction", self.pool, ending(self, connection, "COMMIT"))
    call.max_bytes = nil
    local answer, err = send(self, call, true)
    if err and (err --[[@as table]]).has_run and err.code ~= "unknown" then -- only the undo has failed
      connection.is_spent = true
    elseif not answer then
      return nil, err
    elseif answer.tag == reset.CLEAN_TAG then
      connection.session = "clean"
    end
    if first == nil then
      return true
    end
    return ...
  end
  local is_canceled = not has_returned and type(first) == "table" and first.code == "canceled"
  if not (is_canceled or connection.is_spent or connection.answer) then -- otherwise the lease closes the connection
    local has_run, tag = connection:try(ending(self, connection, "ROLLBACK"), core.now() + self.pool.timeout)
    if has_run and tag == reset.CLEAN_TAG then
      connection.session = "clean"
    end
  end
  if has_returned and is_refused then
    return ...
  elseif has_returned or self.failure and first == self.failure then
    return nil, self.failure
  end
  error(first, 0)
end

---@param pool holt.PostgresPool
---@param f fun(tx: holt.PostgresTransaction): any
---@param given? holt.PostgresTransactionOptions
---@return any ...
function M.run(pool, f, given)
  if not callable.is(f) then
    error(("db:transaction: expected a function, got %s"):format(type(f)), options.script_level())
  end
  local opts = options.check("db:transaction", given, RULES)
  M.check_outside(pool)
  local limit = opts.timeout and { timeout = opts.timeout, deadline = core.now() + opts.timeout }
  local lease <close> = pool:lease()
  local begun, err = begin(lease, opts, limit)
  if not begun then
    return nil, err
  end
  local task = core.current()
  open[task or M] = open[task or M] or {}
  open[task or M][pool] = true
  local self <close> = begun
  self.limit = limit
  return finish(self, assert(self.connection), pcall(f, self))
end

---Behind a pooler: whether a text outside a transaction needs `enclose`.
---@param sql string
---@return boolean
function M.must_enclose(sql)
  return sql_text.changes_session(sql) or sql_text.leaves_objects(sql)
end

---Behind a pooler: run a text that changes the session as a transaction, whose end undoes the change.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
function M.enclose(pool, connection, call)
  if sql_text.controls_transaction(call.sql) then
    return pool:fail("invalid", "behind a pooler what this text leaves in the session would reach other clients; use db:transaction")
  end
  local self, err = begin_on(pool, connection, "BEGIN", call)
  if not self then
    return nil, err
  end
  return finish(self, connection, true, run(self, call))
end

return M
