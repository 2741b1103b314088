--- The spans of statements and transactions. They hold no parameters, and no literals of the SQL.
-- @module holt.postgres.spans
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local sql_text = require("holt.postgres.sql")
local trace = require("holt.trace")

local M = {}

local SQL_BYTES_MAX = 4096

---@param span holt.InnerSpan
---@param host holt.PostgresHost That of the connection. Without one it is the first of the URL.
function M.set_server(span, host)
  span:set("server.address", host.host:match(".+"))
  span:set("server.port", math.tointeger(tonumber(host.port)))
end

---@param target holt.PostgresTarget
---@return table
local function attributes_of(target)
  return { ["db.system.name"] = "postgresql", ["db.namespace"] = target.database }
end

---@param target holt.PostgresTarget
---@param sql string
---@return string, holt.SpanKind, table
local function describe_statement(target, sql)
  local attributes, verb = attributes_of(target), sql_text.verb(sql):upper()
  attributes["db.query.text"] = sql_text.without_literals(sql, SQL_BYTES_MAX)
  if verb == "" then
    return "postgresql", "client", attributes
  end
  attributes["db.operation.name"] = verb
  return verb, "client", attributes
end

---The messages of the server may quote values, so a span gets only the SQLSTATE.
---@param span holt.InnerSpan
---@param err any
local function fail(span, err)
  if errors.is(err) and err.sqlstate then
    span:set("db.response.status_code", err.sqlstate)
    span:fail({ code = err.sqlstate })
  else
    span:fail(err)
  end
end

---Call `run(owner, call)` in the span of its statement. That includes the wait for a connection of the pool.
---@param run fun(owner: any, call: holt.PostgresCall): holt.PostgresAnswer?, holt.Error?
---@param owner { pool: holt.PostgresPool } A client, a session or a transaction.
---@param call holt.PostgresCall
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
function M.statement(run, owner, call)
  local span <close> = trace.begin(trace.current(), describe_statement, owner.pool.target, call.sql)
  span:end_at_exit()
  local _ <close> = span.is_sampled and defer(function()
    M.set_server(span, call.host or owner.pool.target.hosts[1])
  end)
  local answer, err = run(owner, call)
  if not answer then
    fail(span, err)
  end
  return answer, err
end

---@param target holt.PostgresTarget
---@return string, holt.SpanKind, table
local function describe_transaction(target)
  local attributes = attributes_of(target)
  attributes["db.operation.name"] = "TRANSACTION"
  return "TRANSACTION", "client", attributes
end

---Begin the span of a transaction, from BEGIN to its end, as the current one.
---@param pool holt.PostgresPool
---@return holt.InnerSpan
function M.enter_transaction(pool)
  local span = trace.enter(trace.current(), describe_transaction, pool.target)
  M.set_server(span, pool.target.hosts[1])
  return span
end

---@param span holt.InnerSpan Of a transaction.
---@param first any
---@param err any
function M.note_results(span, first, err)
  if first == nil and err ~= nil then
    fail(span, err)
  end
end

return M
