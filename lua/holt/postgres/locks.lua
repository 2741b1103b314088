--- Notices an advisory lock that a function or a DO block has taken, and that the reset after the call releases.
--
-- The server lists locks only by stopping all others that take one. So the client asks only after a call that names a function for such
-- locks, or a function of the database that leads to one. It reads those names at the login, and after its own CREATE or ALTER.
-- @module holt.postgres.locks
local core = require("holt.core")
local sql_text = require("holt.postgres.sql")

local M = {}

-- A function that writes may take the lock for its own work. One that does not takes it for its caller.
-- A body in standard SQL is found only within its definition, whose CREATE is cut off.
local LOCKERS = [[WITH RECURSIVE own AS (
    SELECT pg_catalog.lower(proname) AS name,
      pg_catalog.lower(CASE prosrc WHEN '' THEN pg_catalog.ltrim(pg_catalog.pg_get_functiondef(oid), 'CREAT') ELSE prosrc END) AS code
    FROM pg_catalog.pg_proc WHERE oid >= 16384),
  lockers AS (
    SELECT 'advisory_lock'::text COLLATE "C" AS name, true AS is_bare
    UNION SELECT own.name, is_bare AND code !~ E'\\m(insert|update|delete|merge|create|alter|drop|truncate|refresh|execute|call)\\M'
    FROM own JOIN lockers ON pg_catalog.strpos(own.code, lockers.name) > 0)
  SELECT name, pg_catalog.bool_and(is_bare) AS is_bare FROM lockers GROUP BY name]]
local HELD = "SELECT true AS is_held FROM pg_catalog.pg_locks WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()"

---Look the functions up. If the server refuses the question, none is known.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param deadline number
function M.read(pool, connection, deadline)
  local answer = connection:run(LOCKERS, deadline, math.huge)
  if not connection.is_spent then
    pool.lockers = answer.rows
  end
end

---Whether the call may take a lock. While the functions are not known, any call may.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param sql string
---@return boolean
function M.must_check(pool, connection, sql)
  if not connection.is_always_reset or connection.reset.keeps_locks then
    return false
  elseif not pool.lockers then
    return true
  end
  local lower = sql:lower()
  for _, locker in ipairs(pool.lockers) do
    if lower:find(locker.name, 1, true) then
      return true
    end
  end
  return false
end

---Whether the session holds a lock. Ask before its reset.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@return boolean
function M.are_held(pool, connection)
  local deadline = core.now() + pool.timeout
  if not (pool.lockers or connection.is_spent) then
    M.read(pool, connection, deadline)
  end
  return not connection.is_spent and connection:run(HELD, deadline, math.huge).rows[1] ~= nil
end

---Whether the call ends with a function that takes a lock, and nothing is written under it. Such a lock is for later calls.
---@param pool holt.PostgresPool
---@param sql string
---@return boolean
function M.is_for_later(pool, sql)
  for _, locker in ipairs(pool.lockers or {}) do
    if locker.is_bare and sql_text.ends_with_call(sql, locker.name) then
      return not sql_text.ends_with_write(sql)
    end
  end
  return false
end

return M
