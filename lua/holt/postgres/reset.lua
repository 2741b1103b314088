--- Brings a connection without a pooler back to its state at the login, after every use and whatever has run on it.
--
-- - A prepared statement and the end of a transaction carry the reset along, in the same round trip.
-- - After anything else the pool sends the reset when the connection comes back, and the next user reads the answer.
-- - A connection whose reset fails is closed.
-- - With the option `reset = false`, only a statement such as SET, or `db:session`, is followed by a reset.
-- @module holt.postgres.reset
local lists = require("holt.util.lists")
local objects = require("holt.postgres.objects")
local sql_text = require("holt.postgres.sql")

local M = {}

-- DISCARD ALL would also drop the client's prepared statements, and waste the numbers that sequences have cached.
local CLEAR_SETTINGS = { "SET SESSION AUTHORIZATION DEFAULT", "RESET ROLE", "RESET ALL" }
local CLEAR_OBJECTS = { "CLOSE ALL", "UNLISTEN *", "DISCARD TEMP" }
-- It gives a row if SQL has prepared a statement.
local UNLOCK = "SELECT WHERE pg_catalog.pg_advisory_unlock_all() IS NULL"
  .. " OR EXISTS (SELECT FROM pg_catalog.pg_prepared_statement() WHERE from_sql)"

---@class holt.PostgresReset
---@field text string
---@field trailer string[] What follows a statement in a pipeline. It commits first, because deferred triggers may use the session.
---@field keeps_prepared boolean The login has prepared statements, which DEALLOCATE ALL would drop.
---@field keeps_locks boolean The login has taken advisory locks.

---The statements that return a session to this state.
---@param login holt.PostgresLogin
---@return holt.PostgresReset
function M.new(login)
  local statements = lists.joined(CLEAR_SETTINGS, login.objects and { objects.drop_new(login.objects) } or CLEAR_OBJECTS)
  local calls = {}
  for i, setting in ipairs(login.settings) do
    calls[i] = ("pg_catalog.set_config(%s, %s, false)"):format(sql_text.literal(setting.name), sql_text.literal(setting.value))
  end
  if calls[1] then
    table.insert(statements, "SELECT " .. table.concat(calls, ", "))
  end
  table.insert(statements, login.objects and "SELECT WHERE false" or UNLOCK)
  return {
    text = table.concat(statements, ";"),
    trailer = lists.joined({ "BEGIN", "COMMIT" }, statements),
    keeps_prepared = (login.objects or ""):find("DEALLOCATE ", 1, true) ~= nil,
    keeps_locks = (login.objects or ""):find("pg_advisory_unlock", 1, true) ~= nil,
  }
end

---The last tag of a reset that has left nothing to do.
M.CLEAN_TAG = "SELECT 0"

---Send the reset, if the connection needs one. Does not wait.
---@param connection holt.PostgresConnection
function M.start(connection)
  if connection.session == "used" and connection.is_direct then
    connection.is_writing = connection.conn:send(connection.reset.text)
    connection.session = "resetting"
  end
end

---Wait for the reset that `start` has sent.
---@param connection holt.PostgresConnection
---@param deadline number
---@return boolean is_clean
function M.finish(connection, deadline)
  local used_at = connection.used_at
  local is_clean, tag = connection:await(deadline)
  connection.used_at = used_at -- The answer may be old, so it does not show that the server is still there.
  if is_clean and tag ~= M.CLEAN_TAG then
    is_clean = connection:try("DEALLOCATE ALL", deadline)
  end
  if is_clean then
    connection.session = "clean"
  end
  return is_clean
end

return M
