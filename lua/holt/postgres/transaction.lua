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
local defer = require("holt.util.defer")
local options = require("holt.util.options")
local reset = require("holt.postgres.reset")
local setters = require("holt.postgres.setters")
local sql_text = require("holt.postgres.sql")
local statement = require("holt.postgres.statement")
local trace = require("holt.trace")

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

local INSIDE = {
  transaction = "within db:transaction use its argument, as in tx:query(…); db would run outside the transaction",
  session = "within db:session use its argument, as in session:query(…); db would run on another connection",
}

local open = {} ---@type table<any, table<holt.PostgresPool, "transaction"|"session">> What a task is in, by task and pool.

---Raises if the running task holds a connection of this pool: its statement would run on another, and might wait for it forever.
---@param pool holt.PostgresPool
---@param allowed? "session"
function M.check_outside(pool, allowed)
  local pools = open[core.current() or M]
  local inside = pools and pools[pool]
  if inside and inside ~= allowed then
    error(allowed and "within session:transaction use its argument, as in tx:query(…), instead of the session" or INSIDE[inside],
      options.script_level())
  end
end

---Note that the running task holds a connection of this pool, until the guard closes.
---@param pool holt.PostgresPool
---@param kind "transaction"|"session"
---@return holt.Guard
function M.enter(pool, kind)
  local task = core.current() or M
  local pools = open[task] or {}
  local outer = pools[pool]
  open[task], pools[pool] = pools, kind
  return defer(function()
    pools[pool] = outer
    if not next(pools) then
      open[task] = nil
    end
  end)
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
    error("a transaction belongs to the task that began it; other tasks cannot use it", options.script_level())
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
  if self.pool.reset and sql_text.resets_all(call.sql) then
    return select(2, self.pool:fail("invalid", "behind a pooler this would erase the settings of other clients; RESET each by its name"))
  end
  local function ask(sql, ...)
    return send(self, { sql = sql, parameters = table.pack(...), timeout = call.timeout, deadline = call.deadline, max_bytes = math.huge })
  end
  local err ---@type holt.Error|nil
  if self.pool.reset then
    err = self.borrowed:note(call, ask)
  else
    self.borrowed:note_command(call)
  end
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
    local answer, err = statement.traced(run, self, { sql = text, parameters = parameters or { n = 0 }, timeout = call.timeout,
      deadline = core.now() + call.timeout, max_bytes = call.max_bytes })
    return answer and answer.rows or error(err, 0)
  end
  ask(("DECLARE %s NO SCROLL CURSOR FOR %s"):format(cursor, call.sql), call.parameters)
  local is_open = true
  return function()
    core.before_take()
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
  self.connection = nil
end

---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param sql string
---@param limit holt.PostgresLimit|holt.PostgresCall
---@param is_changing? boolean Its statement is known to change the session.
---@return holt.PostgresTx|nil
---@return holt.Error? err
local function begin_on(pool, connection, sql, limit, is_changing)
  local is_borrowed = connection.has_pooler and not connection.is_kept
  local must_read = is_borrowed and not connection.baseline
  local known, problem ---@type holt.PostgresSetters?, holt.Error?
  if is_borrowed and pool.reset and not is_changing then
    known, problem = setters.of(pool, connection, limit)
    if not known then
      return nil, problem
    end
    must_read = known.is_implicit
  end
  local first = ""
  if must_read then
    first = borrowed.READ_FIRST
  elseif known then
    first = setters.stamp_first(known)
  end
  local call = { sql = first .. sql, parameters = { n = 0 }, timeout = limit.timeout, deadline = limit.deadline, max_bytes = math.huge }
  local answer, err = statement.run(pool, connection, call, false)
  if not answer then
    return nil, err
  end
  local self = setmetatable({ pool = pool, connection = connection, task = core.current(), cursors = 0 }, Transaction)
  if is_borrowed then
    local found = connection.baseline or answer.last_row
    if known and not must_read then
      if assert(found).stamp ~= known.stamp then
        pool.setters, known = nil, nil
      end
      found = nil
    end
    self.borrowed = borrowed.new(sql, found, known)
    if not pool.reset then
      connection.baseline = self.borrowed.found
    end
  end
  return self
end

---@alias holt.PostgresKept fun(): holt.PostgresConnection?, holt.Error? Gives the connection of a session.

---@param pool holt.PostgresPool
---@param source holt.PostgresLease|holt.PostgresKept
---@param opts holt.PostgresTransactionOptions
---@param limit? holt.PostgresLimit
---@return holt.PostgresTx|nil
---@return holt.Error? err
local function begin(pool, source, opts, limit)
  local sql = ("BEGIN%s%s"):format(opts.isolation and " ISOLATION LEVEL " .. opts.isolation or "", opts.read_only and " READ ONLY" or "")
  local call = statement.new("db:transaction", pool, sql)
  shorten(call, limit)
  if type(source) == "function" then
    local connection, refusal = source()
    if not connection then
      return nil, refusal
    end
    return begin_on(pool, connection, sql, call)
  end
  while true do
    local connection, refusal = source:acquire(call.deadline, call.timeout)
    if not connection then
      return nil, refusal
    end
    local self, err = begin_on(pool, connection, sql, call)
    if pool:check_role(connection) then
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
  elseif connection.is_always_reset and not connection.is_kept then
    return verb .. ";" .. connection.reset.text
  end
  return verb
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

---@param span holt.InnerSpan|false
---@param ... any The results of the transaction.
---@return any ...
local function conclude(span, ...)
  if span then
    require("holt.postgres.spans").note_results(span, ...)
  end
  return ...
end

---@param pool holt.PostgresPool
---@param f fun(tx: holt.PostgresTransaction): any
---@param given? holt.PostgresTransactionOptions
---@param kept? holt.PostgresKept For a transaction within `db:session`.
---@return any ...
function M.run(pool, f, given, kept)
  if not callable.is(f) then
    error(("db:transaction: expected a function, got %s"):format(type(f)), options.script_level())
  end
  local opts = options.check("db:transaction", given, RULES)
  M.check_outside(pool, kept and "session")
  local limit = opts.timeout and { timeout = opts.timeout, deadline = core.now() + opts.timeout }
  local span <close> = trace.is_on and require("holt.postgres.spans").enter_transaction(pool)
  local lease <close> = not kept and pool:lease() or nil
  local begun, err = begin(pool, kept or assert(lease), opts, limit)
  if not begun then
    return conclude(span, nil, err)
  elseif span then
    require("holt.postgres.spans").set_server(span, assert(begun.connection).host)
  end
  local _ <close> = M.enter(pool, "transaction")
  local self <close> = begun
  self.limit = limit
  return conclude(span, finish(self, assert(self.connection), pcall(f, self)))
end

---Behind a pooler: whether a text outside a transaction needs `enclose`.
---@param pool holt.PostgresPool
---@param sql string
---@return boolean
function M.must_enclose(pool, sql)
  if not pool.reset then
    return sql_text.has_session_command(sql)
  end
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
  local self, err = begin_on(pool, connection, "BEGIN", call, true)
  if not self then
    return nil, err
  end
  return finish(self, connection, true, run(self, call))
end

return M
