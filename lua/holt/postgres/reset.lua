--- Brings a connection without a pooler back to its state at the login, after every use and whatever has run on it.
--
-- - A prepared statement and the end of a transaction carry the reset along, in the same round trip.
-- - After anything else the pool sends the reset when the connection comes back, and the next user reads the answer.
-- - A connection whose reset fails is closed.
-- @module holt.postgres.reset
local lists = require("holt.util.lists")

local M = {}

-- DISCARD ALL would also drop the client's prepared statements, and waste the numbers that sequences have cached.
-- The last statement gives a row if SQL has prepared a statement.
local STATEMENTS = {
  "SET SESSION AUTHORIZATION DEFAULT",
  "RESET ROLE",
  "RESET ALL",
  "CLOSE ALL",
  "UNLISTEN *",
  "DISCARD TEMP",
  "SELECT WHERE pg_catalog.pg_advisory_unlock_all() IS NULL OR EXISTS (SELECT FROM pg_catalog.pg_prepared_statement() WHERE from_sql)",
}

M.TEXT = table.concat(STATEMENTS, ";")

---What follows a statement in a pipeline. It commits first, because deferred triggers may read and change the session.
M.TRAILER = lists.joined({ "BEGIN", "COMMIT" }, STATEMENTS)

---The last tag of a reset that has left nothing to do.
M.CLEAN_TAG = "SELECT 0"

---Send the reset, if the connection needs one. Does not wait.
---@param connection holt.PostgresConnection
function M.start(connection)
  if connection.session == "used" and connection.is_direct then
    connection.is_writing = connection.conn:send(M.TEXT)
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
    connection.prepared = nil
    is_clean = connection:try("DEALLOCATE ALL", deadline)
  end
  if is_clean then
    connection.session = "clean"
  end
  return is_clean
end

return M
