--- A pooler in front of the server, such as PgBouncer. In transaction mode it lends a session of the server for one transaction, and
-- then to any other client. So behind a pooler:
--
-- - A transaction restores the session that it has borrowed: see holt.postgres.borrowed.
-- - No statement is prepared.
-- - A listener first finds out whether its connection keeps one session.
-- @module holt.postgres.pooler
local core = require("holt.core")

local M = {}

local PID = "SELECT pg_catalog.pg_backend_pid() AS pid"
local ROUNDS = 3 -- by chance a shared session passes one round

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
