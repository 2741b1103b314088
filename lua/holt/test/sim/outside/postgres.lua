--- A stand-in for PostgreSQL. It knows transactions, savepoints, LISTEN and the outbox; the spec's function gets every other statement.
-- It answers in the parts that `conn:next` of runtime/modules/postgres/libpq.c gives.
-- @module holt.test.sim.outside.postgres
local callable = require("holt.util.callable")
local calls = require("holt.test.sim.outside.postgres_calls")
local core = require("holt.core")
local json = require("holt.json")
local options = require("holt.util.options")
local outboxes = require("holt.test.sim.outside.postgres_outbox")
local waiting = require("holt.test.waiting")

local M = { methods = {} }

local BOOLEAN, BYTEA, BIGINT, TEXT, DOUBLE, JSON = 16, 17, 20, 25, 701, 3802
local ABORTED = { sqlstate = "25P02", message = "current transaction is aborted, commands ignored until end of transaction block" }

local function text_of(value)
  if type(value) == "boolean" then
    return value and "t" or "f", BOOLEAN
  elseif math.type(value) then
    return (math.type(value) == "integer" and "%d" or "%.17g"):format(value), math.type(value) == "integer" and BIGINT or DOUBLE
  elseif type(value) == "table" then
    return assert(json.encode(value)), JSON
  elseif not utf8.len(value) or value:find("\0", 1, true) then
    return "\\x" .. value:gsub(".", function(byte) return ("%02x"):format(byte:byte()) end), BYTEA
  end
  return value, TEXT
end

local function common_type(name, one, other)
  if one == other or math.min(one, other) == BIGINT and math.max(one, other) == DOUBLE then
    return math.max(one, other)
  end
  error(("the fake for PostgreSQL returns values of different types in the column '%s'; use one type in all rows"):format(name), 0)
end

local function add_rows(parts, rows)
  local types = {}
  for i, row in ipairs(rows) do
    local texts, bytes = {}, 0
    for name, value in pairs(row) do
      if value ~= core.null then
        local text, kind = text_of(value)
        texts[name], types[name], bytes = text, common_type(name, types[name] or kind, kind), bytes + #text
      end
    end
    parts[#parts + 1] = { "row", texts, bytes, i == 1 and types or nil }
  end
end

-- --- Statements about the session ---------------------------------------------------------------------------------

local function commit(effects)
  for _, effect in ipairs(effects) do
    effect()
  end
end

local function name_in(sql)
  return sql:match('"(.*)"') or sql:match("([%w_*]+)[%s;]*$"):lower()
end

-- Each returns its tag.
local session = {}

function session.BEGIN(line)
  line.effects, line.savepoints = line.effects or {}, {}
  return "BEGIN"
end

function session.ROLLBACK(line, sql)
  local kept = sql:upper():find("%sTO%s") and line.savepoints[name_in(sql)]
  line.effects, line.is_aborted = kept and table.move(line.effects, 1, kept, 1, {}) or nil, false
  return "ROLLBACK"
end

function session.COMMIT(line)
  local effects, was_aborted = line.effects or {}, line.is_aborted
  line.effects, line.is_aborted = nil, false
  commit(was_aborted and {} or effects)
  return was_aborted and "ROLLBACK" or "COMMIT"
end

function session.SAVEPOINT(line, sql)
  line.savepoints[name_in(sql)] = #line.effects
  return "SAVEPOINT"
end

function session.LISTEN(line, sql)
  for statement in sql:gmatch("[^;]+") do
    line.channels[name_in(statement)] = true
  end
  return "LISTEN"
end

function session.UNLISTEN(line, sql)
  line.channels[name_in(sql)] = nil
  return "UNLISTEN"
end

session[""] = function() return "" end
function session.CLOSE() return "CLOSE CURSOR" end
function session.RELEASE() return "RELEASE" end
function session.SET() return "SET" end
session.START, session.END = session.BEGIN, session.COMMIT

function M.methods.notify(service, channel, payload)
  for _, line in ipairs(service.lines) do
    if line.channels and line.channels[channel] then
      line:send({ { "notification", channel, payload or "" } })
    end
  end
end

-- --- The outbox ---------------------------------------------------------------------------------------------------

function M.start(service)
  service.outbox = outboxes.new(service)
end

local function commit_rows(service, rows)
  for _, row in ipairs(rows) do
    service.outbox:commit(row)
  end
  if rows[1] then
    M.methods.notify(service, outboxes.CHANNEL)
  end
end

function M.methods.commit(service, f)
  if not callable.is(f) then
    waiting.fail("commit takes a function that adds rows to the outbox, got %s", type(f))
  end
  local rows, is_open = {}, true
  f(calls.for_spec(function(columns)
    if not is_open then
      waiting.fail("this transaction is committed; add rows within the function that commit calls")
    end
    rows[#rows + 1] = service.outbox:draft(columns)
    return rows[#rows].id
  end))
  is_open = false
  commit_rows(service, rows)
end

function M.methods.outbox(service)
  return service.outbox:rows()
end

-- --- Those of the spec --------------------------------------------------------------------------------------------

local function ask_spec(line, sql, values, effects)
  local function on_commit(effect)
    table.insert(effects, effect)
  end
  if sql:lower():find("^%s*select%s+pg_notify%(%$1,%s*%$2%)") then
    return on_commit(function() M.methods.notify(line.service, values[1], values[2]) end)
  elseif outboxes.knows(sql) then
    return line.service.outbox:execute(sql, values, function(row)
      on_commit(function() commit_rows(line.service, { row }) end)
    end)
  elseif not line.service.f then
    error(("s:stand_in was given no function, but the fake for %s needs a function, to answer: %s"):format(line.service.name, sql), 0)
  end
  local words = sql:upper()
  local cursor, query_at = words:match("^%s*DECLARE%s+(%S+).-%sFOR%s+()")
  local count, fetched = words:match("^%s*FETCH%D*(%d+).-(%S+)%s*$")
  if cursor then
    local rows, refusal = line.service.f(sql:sub(query_at), values, on_commit)
    line.cursors[cursor] = { rows = rows or {}, at = 1 }
    return rows and 0, refusal
  elseif line.cursors[fetched] then
    local open = line.cursors[fetched]
    open.at = open.at + count
    return table.move(open.rows, open.at - count, open.at - 1, 1, {})
  end
  return line.service.f(sql, values, on_commit)
end

local function execute(line, sql, values)
  local verb, parts = (sql:match("%a+") or ""):upper(), {}
  local effects, rows, refusal = line.effects or {}, nil, ABORTED
  if session[verb] and (not line.is_aborted or verb == "ROLLBACK" or session[verb] == session.COMMIT) then
    return { { "done", session[verb](line, sql), false } }
  elseif not line.is_aborted then
    rows, refusal = ask_spec(line, sql, values, effects)
  end
  if rows == nil and refusal then
    refusal = type(refusal) == "table" and refusal or { message = refusal }
    line.is_aborted = line.effects ~= nil
    return { { "error", { severity = "ERROR", sqlstate = refusal.sqlstate or "P0001", message = refusal.message or "refused",
      constraint = refusal.constraint, detail = refusal.detail } } }
  end
  commit(line.effects and {} or effects)
  add_rows(parts, type(rows) == "table" and rows or {})
  local count = math.type(rows) and rows or #parts
  parts[#parts + 1] = { "done", ("%s%s %d"):format(verb, verb == "INSERT" and " 0" or "", count), parts[1] ~= nil }
  return parts
end

---@param line holt.test.sim.ServedLine
---@param sql string
---@param values any[][] Each in a list of one.
function M.hear(line, sql, values)
  line.channels, line.cursors = line.channels or {}, line.cursors or {}
  for i, value in ipairs(values) do
    values[i] = value[1] == nil and core.null or value[1]
  end
  local is_answered, parts = line:serve(sql, function() return execute(line, sql, values) end)
  if is_answered then
    parts[#parts + 1] = { "end", line.effects ~= nil }
    line:send(parts)
  end
end

options.take_none(M.methods, "stand_in:", "notify commit outbox")

return M
