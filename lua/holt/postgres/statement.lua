--- One statement of a script: its arguments, its parameters as the types that the server expects, and what its answer means.
-- @module holt.postgres.statement
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local prepared = require("holt.postgres.prepared")
local sql_text = require("holt.postgres.sql")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local values = require("holt.postgres.values")

local M = {}

local RULES = { timeout = { "seconds", min = 0.001 }, max_bytes = { "integer", min = 1 }, batch = { "integer", min = 1 } }
local PARAMETERS_MAX, SENT_BYTES_MAX = 65535, 1000 * 1000 * 1000 -- the server's
local TYPES_MAX, TYPES_AGE_MAX = 1000, 5 -- statements whose types a client remembers, and for how many seconds
local IS_VALUE = { ["nil"] = true, boolean = true, number = true, string = true, table = true }
local QUERY_CANCELED = "57014"
local NO_COPY = "COPY from or to the client is not supported; pass arrays to unnest(), or read with tx:rows"
local IS_PROCEDURE = { call = true, ["do"] = true }
local BEFORE_WORK = { ["42"] = true, ["25"] = true, ["0A"] = true, ["3D"] = true, ["3F"] = true } -- classes of SQLSTATE

local CODES = { ["23505"] = "exists", ["40001"] = "contended", ["40P01"] = "contended", ["55P03"] = "locked", ["42501"] = "permission",
  ["53100"] = "disk_full", ["53200"] = "no_memory", [QUERY_CANCELED] = "timeout" }

-- Follows domains and arrays down to a plain type; the last row for each `start` has it.
local RESOLVE = [[
with recursive chain(start, oid, is_array, depth) as (
  select o, o, false, 0 from pg_catalog.unnest($1::oid[]) o
  union all
  select start, case typtype when 'd' then typbasetype else typelem end, is_array or typtype <> 'd', depth + 1
  from chain join pg_catalog.pg_type t on t.oid = chain.oid where typtype = 'd' or typcategory = 'A')
select start, oid, is_array from chain order by depth]]

---@class holt.PostgresCall
---@field sql string
---@field parameters { n: integer, [integer]: any }
---@field timeout number
---@field deadline number
---@field max_bytes? number nil: its rows are dropped.
---@field batch? integer
---@field may_lock? boolean The session's advisory locks are read after it.
---@field is_sent? boolean
---@field host? holt.PostgresHost That of its connection.

---Check the arguments of a method. Raises at the script's line.
---@param what string
---@param pool holt.PostgresPool
---@param given string|holt.PostgresStatement
---@param ... any
---@return holt.PostgresCall
function M.new(what, pool, given, ...)
  core.note_send(what)
  local sql, parameters, opts = given, table.pack(...), nil ---@type any, table, table?
  if type(given) == "table" then
    sql, opts = given[1], tables.merged(given)
    opts[1] = nil
    options.check(what, opts, RULES)
  end
  if type(sql) ~= "string" then
    error(("%s: expected SQL as a string, or as { sql, timeout = … }, got %s"):format(what, type(sql)), options.script_level())
  elseif parameters.n > PARAMETERS_MAX then
    error(("%s: a statement may have at most %d parameters; pass a list as one array"):format(what, PARAMETERS_MAX), options.script_level())
  end
  for i = 1, parameters.n do
    if not IS_VALUE[type(parameters[i])] and parameters[i] ~= core.null then
      error(("%s: parameter $%d is a %s, which cannot be sent"):format(what, i, type(parameters[i])), options.script_level())
    end
  end
  local timeout = opts and opts.timeout or pool.timeout
  return { sql = sql, parameters = parameters, timeout = timeout, deadline = core.now() + timeout,
    max_bytes = opts and opts.max_bytes or pool.max_bytes, batch = opts and opts.batch }
end

---The error of a text; it says so if a part of the text is committed.
---@param connection holt.PostgresConnection
---@param answer holt.PostgresAnswer
---@param code string
---@param text string
---@param fields? table
---@return holt.Error
function M.error(connection, answer, code, text, fields)
  if answer.has_committed then
    text, fields = text .. "; the part up to its COMMIT has run", fields or {}
    fields.has_run = true
  end
  return errors.new(code, ("%s: %s"):format(connection.label, text), fields)
end

---@param call holt.PostgresCall
---@param stop string
---@return string
local function reason_of(call, stop)
  return stop == "timeout" and ("no result within %g s (option 'timeout')"):format(call.timeout)
    or stop == "too_large" and ("the result has more than %.0f bytes (raise max_bytes, or read it with tx:rows)"):format(call.max_bytes)
    or "this client is closed"
end

-- What went wrong; nil if nothing did.
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@param answer holt.PostgresAnswer
---@param may_commit boolean The statement takes effect by itself.
---@return holt.Error|nil
local function error_of(connection, call, answer, may_commit)
  local failure, stop = answer.failure, answer.stop
  if not (failure or stop or answer.lost or answer.problem) then
    return nil
  end
  local function new(code, text, fields)
    return M.error(connection, answer, code, text, fields)
  end
  local lost = answer.lost or stop and answer.warning -- a canceled wait for a standby ends with a warning, not with an error
  local is_partial = failure and may_commit and not BEFORE_WORK[failure.sqlstate:sub(1, 2)] and sql_text.commits_on_its_way(call.sql)
  local remains = "may have committed a part" .. (is_partial and call.sql:lower():find("index") and ", such as an invalid index" or "")
  if stop == "copy" then -- With standard_conforming_strings off, a text can hide its COPY from the check in `run`.
    if may_commit and answer.is_copying_out then -- The server does not wait for the reader.
      return new("unknown", NO_COPY .. "; the statement may have run")
    end
    return new("unsupported", NO_COPY)
  elseif failure and failure.sqlstate == QUERY_CANCELED and is_partial then
    local reason = stop and reason_of(call, stop) or failure.message
    return new("unknown", reason .. "; the statement was canceled, and " .. remains, { sqlstate = QUERY_CANCELED })
  elseif failure and stop and failure.sqlstate == QUERY_CANCELED then
    return new(stop, reason_of(call, stop) .. "; the statement was canceled", { sqlstate = QUERY_CANCELED })
  elseif failure then
    local text = ("%s (SQLSTATE %s)"):format(failure.message, failure.sqlstate)
    if is_partial and not IS_PROCEDURE[sql_text.verb(call.sql)] then -- a procedure's author knows whether it commits
      text, failure.has_run = text .. "; the statement " .. remains, true
    end
    failure.message, failure.severity, failure.routine = nil, nil, nil
    return new(CODES[failure.sqlstate] or "remote_error", text, failure)
  elseif lost then
    local text = stop and reason_of(call, stop) .. ", and " .. lost or "the connection is lost: " .. lost
    return new(may_commit and "unknown" or stop or "connection_reset", text .. (may_commit and "; the statement may have run" or ""))
  elseif stop == "too_large" or answer.problem then
    return new(answer.problem and "codec" or "too_large", (answer.problem or reason_of(call, "too_large")) .. "; the statement has run",
      { has_run = true })
  end
end

-- Why a step in front of the statement has not succeeded; nil if it has.
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@param answer holt.PostgresAnswer
---@return holt.Error|nil
local function error_before(connection, call, answer)
  return error_of(connection, call, answer, false)
    or answer.stop and errors.new(answer.stop, ("%s: %s; nothing was sent"):format(connection.label, reason_of(call, answer.stop)))
end

-- The types of the parameters. Only the server knows whether a string is text or bytes, and a table JSON or an array.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@return holt.PostgresType[]|nil
---@return holt.Error? err
local function types_of(pool, connection, call)
  if pool.types_count >= TYPES_MAX or core.now() - pool.types_at > TYPES_AGE_MAX then -- tables change
    pool.types, pool.types_count, pool.types_at = {}, 0, core.now()
  elseif pool.types[call.sql] then
    return pool.types[call.sql]
  end
  local answer = connection:describe(call.sql, call.deadline)
  local oids, found, types = answer.types or {}, {}, {}
  local unknown = lists.filter(oids, function(oid) return not values.KNOWN[oid] end)
  if unknown[1] and not (answer.failure or answer.lost or answer.stop) then
    answer = connection:run(RESOLVE, call.deadline, math.huge, { "{" .. table.concat(unknown, ",") .. "}" }, {})
  end
  local err = error_before(connection, call, answer)
  if err then
    return nil, err
  end
  for _, row in ipairs(answer.rows) do
    found[row.start] = row
  end
  for i, oid in ipairs(oids) do
    types[i] = values.KNOWN[oid] or found[oid]
  end
  pool.types[call.sql], pool.types_count = types, pool.types_count + 1
  return types
end

---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@return (string|false)[]|nil texts
---@return table<integer, true>|holt.Error|nil is_binary Or the error.
local function encode(pool, connection, call)
  local parameters, texts, is_binary, bytes = call.parameters, {}, {}, #call.sql
  local types, err ---@type holt.PostgresType[]?, holt.Error?
  for i = 1, parameters.n do
    if not types and values.needs_type(parameters[i]) then
      types, err = types_of(pool, connection, call)
      if not types then
        return nil, err
      elseif #types ~= parameters.n then
        return errors.fail("invalid", ("%s: the statement has %d parameters, and got %d"):format(connection.label, #types, parameters.n))
      end
    end
    local text, problem, is_bytes = values.encode(parameters[i], types and types[i])
    if text == nil then
      return errors.fail("codec", ("%s: parameter $%d %s"):format(connection.label, i, problem))
    end
    texts[i], is_binary[i], bytes = text, is_bytes, bytes + (text and #text or 0)
  end
  if bytes > SENT_BYTES_MAX then
    return errors.fail("too_large", ("%s: a statement with its parameters has at most 1 GB"):format(connection.label))
  end
  return texts, is_binary
end

---Run it on this connection. `call.is_sent` tells afterwards whether it has left the client.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param call holt.PostgresCall
---@param may_commit boolean It takes effect by itself: it is COMMIT, or runs outside a transaction.
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
function M.run(pool, connection, call, may_commit)
  call.host = connection.host
  local problem = values.text_problem(call.sql)
  if problem then
    return errors.fail("codec", ("%s: the SQL %s; pass values as parameters"):format(connection.label, problem))
  elseif sql_text.copies_with_client(call.sql) then
    return errors.fail("unsupported", ("%s: %s; nothing was sent"):format(connection.label, NO_COPY))
  end
  local remembered = pool.types[call.sql]
  local texts, is_binary = encode(pool, connection, call)
  local has_used_memory = remembered ~= nil and pool.types[call.sql] == remembered
  if not texts and has_used_memory then -- A column may have another type by now.
    pool.types[call.sql] = nil
    texts, is_binary = encode(pool, connection, call)
  end
  if not texts then
    pool.types[call.sql] = nil
    return nil, is_binary --[[@as holt.Error]]
  end
  local name, failed ---@type string?, holt.PostgresAnswer?
  -- An outdated statement would end a transaction. A procedure can fail like one, behind a commit.
  local must_not_fail = connection.is_in_transaction or connection.is_kept
  local may_prepare = pool.prepare and not (must_not_fail or connection.has_pooler)
  may_prepare = may_prepare and not call.may_lock -- The reset would follow at once.
  if may_prepare and texts[1] ~= nil and not IS_PROCEDURE[sql_text.verb(call.sql)] then
    name, failed = prepared.name_of(connection, call.sql, call.deadline)
  end
  if failed then
    return nil, error_before(connection, call, failed)
  end
  call.is_sent, pool.stats.sent = true, pool.stats.sent + 1
  local answer = connection:run(call.sql, call.deadline, call.max_bytes, texts[1] ~= nil and texts or nil, is_binary, name)
  if name and answer.failure and prepared.forget(pool, connection, call.sql, answer.failure) and not (answer.lost or answer.stop) then
    answer = connection:run(call.sql, call.deadline, call.max_bytes, texts, is_binary)
  end
  if (pool.setters or pool.lockers) and sql_text.defines(call.sql) then
    pool.setters, pool.lockers = nil, nil
  end
  local err = error_of(connection, call, answer, may_commit)
  if err then
    pool.types[call.sql] = nil
    return nil, err
  elseif answer.warning then
    core.log("warn", ("%s warns: %s"):format(connection.label, answer.warning))
  end
  return answer
end

---Call `run(owner, call)`, in a span while tracing is on.
---@param run fun(owner: any, call: holt.PostgresCall): holt.PostgresAnswer?, holt.Error?
---@param owner { pool: holt.PostgresPool }
---@param call holt.PostgresCall
---@return holt.PostgresAnswer|nil
---@return holt.Error? err
function M.traced(run, owner, call)
  if trace.is_on then
    return require("holt.postgres.spans").statement(run, owner, call)
  end
  return run(owner, call)
end

---Give a class the methods `query` and `execute`.
---@param class table
---@param word string What messages call an object.
---@param run fun(self: any, call: holt.PostgresCall): holt.PostgresAnswer?, holt.Error?
function M.add_methods(class, word, run)
  local query, execute = word .. ":query", word .. ":execute"
  function class:query(sql, ...)
    local answer, err = M.traced(run, self, M.new(query, self.pool, sql, ...))
    if not answer then
      return nil, err
    end
    return answer.rows[1] and json.array(answer.rows) or json.keep_lists(json.array())
  end
  function class:execute(sql, ...)
    local call = M.new(execute, self.pool, sql, ...)
    call.max_bytes = nil
    local answer, err = M.traced(run, self, call)
    if not answer then
      return nil, err
    end
    return tonumber((answer.tag or ""):match("%d+$")) or 0
  end
end

return M
