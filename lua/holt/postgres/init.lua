--- A client of PostgreSQL: `holt.postgres(url)`, `db:query("select …", …)`. It is also the store of a remote map.
-- lua/holt/types/postgres.lua describes its methods.
-- @module holt.postgres
local arguments = require("holt.util.arguments")
local connections = require("holt.postgres.connection")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local listeners = require("holt.postgres.listener")
local locks = require("holt.postgres.locks")
local options = require("holt.util.options")
local pools = require("holt.postgres.pool")
local scope = require("holt.script.scope")
local session = require("holt.postgres.session")
local settings = require("holt.connector.settings")
local sql_text = require("holt.postgres.sql")
local statement = require("holt.postgres.statement")
local stats = require("holt.connector.stats")
local tables = require("holt.util.tables")
local targets = require("holt.postgres.target")
local transaction = require("holt.postgres.transaction")

local M = {}

local WHAT = "holt.postgres"
local RULES = settings.rules({
  pool = { "integer", min = 1, max = 1000 },
  max_waiting = { "integer", min = 1 },
  max_bytes = { "integer", min = 1 },
  prepare = { "boolean" },
  reset = { "boolean" },
})
local LOCK_DROPPED = "the advisory lock would end with this call, so nothing was sent; take it within db:session, or use "
  .. "pg_advisory_xact_lock within db:transaction"
local LOCK_RELEASED = "the call has run, but the advisory lock that it took has ended with it; call the function within db:session"
local EARLIER_SEQUENCE = "currval and lastval may return the value of another task, because calls share the pool's connections"
local USE_RETURNING = "use INSERT … RETURNING, or put both statements into one db:transaction"
local SEQUENCE_REFUSED = EARLIER_SEQUENCE .. ", so nothing was sent; " .. USE_RETURNING
local SETTING_REFUSED = "the setting of set_config would end with this call, so nothing was sent; put it and the statements that need it "
  .. "into one db:transaction or db:session"

---@class holt.PostgresClient: holt.Postgres
---@field package pool holt.PostgresPool
---@field package listeners table<holt.PostgresSubscription, true>
local Postgres = {}
Postgres.__index = Postgres

---@param self holt.PostgresClient
---@param first any
---@param ... any
---@return any ...
local function counted(self, first, ...)
  if first == nil then
    self.pool.stats.errors = self.pool.stats.errors + 1
  end
  return first, ...
end

---@param sql string
---@param has_lock? boolean The server has listed an advisory lock after it.
local function warn_of_undone(sql, has_lock)
  local undone = has_lock and "the advisory lock" or sql_text.meant_to_last(sql)
  if undone then
    options.warn(("%s: %s ends with this call, because the connection returns to the pool; "
      .. "put the statements that need it into one db:transaction or db:session"):format(WHAT, undone))
  end
end

-- Refuse a call that only makes sense on the connection of another call. It is logged, because few scripts check such a call's result.
---@param pool holt.PostgresPool
---@param text string
---@return nil
---@return holt.Error err
local function refuse_lone_call(pool, text)
  options.warn(WHAT .. ": " .. text)
  core.sleep(0) -- A loop that repeats the call must not hold the process.
  return pool:fail("invalid", text)
end

---@param pool holt.PostgresPool
---@param call holt.PostgresCall
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
local function run(pool, call)
  transaction.check_outside(pool)
  local ends_with_lock = pool.reset and sql_text.ends_with_lock(call.sql)
  if ends_with_lock and not sql_text.ends_with_write(call.sql) then -- A write may need the lock only for itself.
    core.sleep(0) -- A loop that tries the lock must not hold the process.
    return pool:fail("invalid", LOCK_DROPPED)
  end
  if sql_text.reads_earlier_sequence(call.sql) then
    if sql_text.verb(call.sql) == "select" then
      return refuse_lone_call(pool, SEQUENCE_REFUSED)
    end
    options.warn(("%s: %s; %s"):format(WHAT, EARLIER_SEQUENCE, USE_RETURNING))
  elseif pool.reset and sql_text.only_sets_config(call.sql) then
    return refuse_lone_call(pool, SETTING_REFUSED)
  end
  local lease <close> = pool:lease()
  while true do
    local connection, refusal = lease:acquire(call.deadline, call.timeout)
    if not connection then
      return nil, refusal
    end
    local send = statement.run
    if connection.has_pooler and transaction.must_enclose(pool, call.sql) then
      send = transaction.enclose
    end
    call.may_lock = locks.must_check(pool, connection, call.sql)
    local answer, err = send(pool, connection, call, true)
    if answer and connection.is_in_transaction then
      local text = "the statement left a transaction open, which is rolled back; use db:transaction"
      return nil, statement.error(connection, answer, "invalid", text)
    elseif answer and answer.tag and not answer.has_worked then
      local other = answer.tag == "LISTEN" and "db:listen" or connection.has_pooler and "db:transaction, or ALTER ROLE … SET"
        or "db:session, db:transaction, or options=-c… in the URL"
      return pool:fail("invalid", ("%s would hold for one connection of the pool only, and is undone; use %s"):format(answer.tag, other))
    elseif call.is_sent or not (err and err.code == "connection_reset") then
      if answer and pool.reset then
        local has_lock = call.may_lock and locks.are_held(pool, connection)
        if has_lock and locks.is_for_later(pool, call.sql) then
          return pool:fail("invalid", LOCK_RELEASED, { has_run = true })
        end
        warn_of_undone(call.sql, has_lock)
      end
      return answer, err
    end
  end
end

statement.add_methods(Postgres, "db", function(self, call)
  return counted(self, run(self.pool, call))
end)

function Postgres:transaction(f, opts)
  return counted(self, transaction.run(self.pool, f, opts))
end

function Postgres:session(f, opts)
  return counted(self, session.run(self.pool, f, opts))
end

function Postgres:listen(channels, f, opts)
  return counted(self, listeners.new(self.pool, self.listeners, channels, f, opts))
end

function Postgres:status()
  local pool = self.pool
  return { connections = pool.count, idle = #pool.idle, waiting = pool.waiters.count, listeners = tables.count(self.listeners),
    closed = pool.is_closed or false, error = pool.problem }
end

function Postgres:close(opts)
  arguments.trailing_timeout("db:close", opts)
  if self.pool.is_closed then
    return false
  end
  self.pool:close()
  for listener in pairs(self.listeners) do
    listener:close()
  end
  scope.remove(self)
  return true
end

function Postgres:__close()
  self:close()
end

function Postgres:__tostring()
  return self.pool.target.label
end

options.check_self(Postgres, "db", "query execute transaction session listen status close")

---@param pool holt.PostgresPool
local function await_statements(pool)
  pool:await_unused(core.now() + connections.GRACE)
end

local CLIENT ---@type holt.ResourceKind
CLIENT = scope.kind({
  name = "postgres",
  close = function(self, reason)
    if reason == "stop" then -- the work has ended; a background task gets a moment, and then its statement is canceled
      await_statements(self.pool)
      self:close()
      await_statements(self.pool)
    else -- holt.stash or a module may keep the client, and it connects again
      scope.add_to(scope.process, CLIENT, self)
      await_statements(self.pool)
      self.pool:trim()
    end
  end,
})

---Whether a value is a client.
---@param value any
---@return boolean
function M.is_client(value)
  return getmetatable(value) == Postgres
end

---Create a client; it connects on first use.
---@param url? string|holt.PostgresOptions
---@param opts? holt.PostgresOptions
---@return holt.Postgres
function M.new(url, opts)
  local given = settings.check(WHAT, RULES, url, opts)
  local target, problem = targets.new(given)
  if not target then
    error(("%s: %s"):format(WHAT, problem), options.script_level())
  end
  local pool = pools.new(target, stats.of("postgres", given.name or target.label:match(" (.*)")), {
    size = given.pool or defaults.postgres.pool,
    max_waiting = given.max_waiting or defaults.postgres.max_waiting, timeout = given.timeout or defaults.postgres.timeout,
    max_bytes = given.max_bytes or defaults.postgres.max_bytes,
    prepare = given.prepare ~= false, reset = given.reset ~= false })
  local self = setmetatable({ pool = pool, listeners = {}, events = pool.dialer:events("db.events") }, Postgres)
  scope.add(CLIENT, self)
  return self
end

return M
