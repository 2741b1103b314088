--- A pooler in front of the server, such as PgBouncer. In transaction mode it lends a session of the server for one transaction, and
-- then to any other client. So behind a pooler:
--
-- - The text that ends a transaction also undoes what the transaction has changed in the session: a further text would come too late.
-- - No statement is prepared.
-- - A listener first finds out whether its connection keeps one session.
-- @module holt.postgres.pooler
local core = require("holt.core")

local M = {}

-- The settings that the pooler has made in the session, as statements.
local SETTINGS = [[select pg_catalog.string_agg(pg_catalog.format(';SELECT pg_catalog.set_config(%L, %L, false)', name,
    pg_catalog.current_setting(name)), '') as settings, pg_catalog.current_setting('role') as role
  from pg_catalog.pg_settings where source = 'session' and name not like 'transaction%']]
-- DISCARD ALL cannot share a text with COMMIT.
local UNDO = ";CLOSE ALL;SET SESSION AUTHORIZATION DEFAULT;RESET ALL;DEALLOCATE ALL;UNLISTEN *;DISCARD TEMP;"
  .. 'SELECT pg_catalog.pg_advisory_unlock_all()%s;SET ROLE "%s"'
local PID = "SELECT pg_catalog.pg_backend_pid() AS pid"
local ROUNDS = 3 -- by chance a shared session passes one round

---After the login: the statements that bring a session back to its present state, to be appended to a text.
---@param connection holt.PostgresConnection
---@param deadline number
---@return string
function M.undo_of(connection, deadline)
  local row = connection:run(SETTINGS, deadline, math.huge).rows[1] or { role = "none" }
  return UNDO:format(row.settings or "", (row.role:gsub('"', '""')))
end

---Whether a connection keeps its session between statements: a notification from another connection reaches it while it is idle.
---@param connection holt.PostgresConnection It listens to nothing yet.
---@param other holt.PostgresConnection To the same address.
---@param timeout number Seconds for each statement.
---@return boolean|nil keeps nil: a connection has failed.
function M.keeps_session(connection, other, timeout)
  local channel = ("holt_%016x"):format(core.random())
  local function pid_after(on, text)
    local answer = on:run(text:format(channel) .. PID, core.now() + timeout, math.huge)
    return not on.is_spent and answer.rows[1] and answer.rows[1].pid, answer.stop == "timeout"
  end
  for _ = 1, ROUNDS do
    local before = pid_after(connection, "LISTEN %s;")
    if not before then
      return nil
    end
    local sender, is_starved = pid_after(other, "NOTIFY %s;UNLISTEN *;")
    local after = pid_after(connection, "")
    if not after or not (sender or is_starved) then
      return nil
    end
    local is_heard = connection.conn:notification() == channel
    if not pid_after(connection, "UNLISTEN %s;") then
      return nil
    elseif is_starved then -- the pooler has no second session, and has not lent the first
      return before == after
    elseif not is_heard or before ~= after or before == sender then
      return false
    end
  end
  return true
end

return M
