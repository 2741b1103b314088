--- Prepares the statements that a connection runs often outside transactions, which spares the server a third of a short one's work.
--
-- - Tables change, and a prepared statement keeps the types of its parameters: all are dropped after a few seconds.
-- - The server refuses one before it runs, because its columns have changed: it runs as an ordinary statement.
-- - The server does not know one, as behind a pooler that was not recognized: the same, and the client prepares no more.
--   Names are random, so that none can mean the statement of another client.
-- @module holt.postgres.prepared
local core = require("holt.core")

local M = {}

local USES, COUNT_MAX, AGE_MAX = 5, 100, 5 -- uses before it is prepared; statements of a connection; seconds

---@class holt.PostgresPrepared
---@field statements table<string, integer|string> By SQL: its uses so far, or its name.
---@field count integer
---@field since number
---@field has_names? boolean
---@field trailer? string[] The names of the statements of the reset.

---@return string
local function new_name()
  return ("holt_%016x"):format(core.random())
end

---The name of a statement; nil if it is not prepared.
---@param connection holt.PostgresConnection
---@param sql string
---@param deadline number
---@return string|nil name
---@return holt.PostgresAnswer? failed The answer of a step that did not succeed.
function M.name_of(connection, sql, deadline)
  if connection.reset.keeps_prepared then
    return nil
  end
  local own = connection.prepared
  if not own or core.now() - own.since > AGE_MAX then
    local answer = own and own.has_names and connection:run("DEALLOCATE ALL", deadline)
    if answer and (answer.failure or answer.lost or answer.stop) then
      return nil, answer
    end
    own = { statements = {}, count = 0, since = core.now() }
    connection.prepared = own
  end
  local uses = own.statements[sql] or 0
  if type(uses) == "string" then
    return uses
  elseif uses == 0 and own.count >= COUNT_MAX then
    return nil
  elseif uses < USES then
    own.statements[sql], own.count = uses + 1, own.count + (uses == 0 and 1 or 0)
    return nil
  end
  local name, trailer = new_name(), nil
  if connection.is_always_reset and not own.trailer then
    trailer = {}
    for i = 1, #connection.reset.trailer do
      trailer[i] = new_name()
    end
  end
  local answer = connection:describe(sql, deadline, name, trailer)
  if answer.failure or answer.lost or answer.stop then
    return nil, answer
  end
  own.statements[sql], own.has_names = name, true
  own.trailer = own.trailer or trailer
  return name
end

---A prepared statement has failed: forget it.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param sql string
---@param failure table The fields of the server's error.
---@return boolean is_outdated It has not begun to run, and would as an ordinary statement.
function M.forget(pool, connection, sql, failure)
  connection.prepared.statements[sql] = nil
  if failure.routine == "FetchPreparedStatement" then
    pool.prepare = false
  end
  return failure.routine == "FetchPreparedStatement" or failure.routine == "RevalidateCachedQuery"
end

return M
