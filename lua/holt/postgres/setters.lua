--- The functions of a database that may change a setting. Behind a pooler, only a transaction that can reach one of them, or that names
-- a change itself, pays for reading and restoring the settings.
--
-- Any client may change the functions, so the BEGIN of each spared transaction compares a stamp of the catalog.
-- @module holt.postgres.setters
local core = require("holt.core")
local statement = require("holt.postgres.statement")

local M = {}

local AGE_MIN = 5 -- Seconds for which a client remembers that no transaction is spared.
local AGE_PER_SECOND = 100 -- A slow answer is remembered for longer, so that asking takes a hundredth of the time at most.

-- A new version of a row has a new xmin. 1255 is the id of pg_proc, and quoted ids spare the planner a cast.
local FUNCTIONS = "SELECT xmin FROM pg_catalog.pg_proc WHERE oid >= '16384'"
local USES = "SELECT xmin FROM pg_catalog.pg_depend WHERE refclassid = '1255' AND refobjid >= '16384'"
local STAMP = "pg_catalog.hashtext(ARRAY(%s)::text)"
local FUNCTIONS_STAMP, FULL_STAMP = STAMP:format(FUNCTIONS), STAMP:format(FUNCTIONS .. " UNION ALL " .. USES)

-- Objects of users begin at the id 16384. EXECUTE may run anything, and the code of a function in C is its name, such as set_limit.
-- Whatever depends on a function, such as a trigger, a view or a default, runs it without its name.
local READ = [[WITH RECURSIVE own AS (
    SELECT oid, pg_catalog.lower(proname) AS name,
      pg_catalog.lower(CASE prosrc WHEN '' THEN pg_catalog.pg_get_functiondef(oid) ELSE prosrc END) AS code
    FROM pg_catalog.pg_proc WHERE oid >= 16384),
  setters AS (
    SELECT oid, name FROM own
    WHERE code ~ E'set_config|pg_settings|execute|^set_|[''"](re)?set |(^|[;/]|--[^\\n]*\\n|\\m(begin|then|else|loop))\\s*(re)?set\\M'
    UNION SELECT own.oid, own.name FROM own JOIN setters ON pg_catalog.strpos(own.code, setters.name) > 0)
  SELECT CASE WHEN name IS NULL THEN functions_stamp ELSE full_stamp END AS stamp, name, EXISTS (SELECT FROM pg_catalog.pg_depend
    WHERE refclassid = 'pg_catalog.pg_proc'::regclass AND refobjid = setters.oid
      AND classid <> 'pg_catalog.pg_event_trigger'::regclass) AS is_implicit
  FROM (SELECT %s AS functions_stamp, %s AS full_stamp) stamps LEFT JOIN setters ON true]]

---@class holt.PostgresSetters
---@field names string[] In lower case.
---@field is_implicit boolean A statement may run one without naming it.
---@field stamp? integer
---@field expires_at number It matters only with `is_implicit`.

---If the server refuses the question, any statement may reach such a function.
---@param pool holt.PostgresPool
---@param connection holt.PostgresConnection
---@param limit holt.PostgresLimit|holt.PostgresCall
---@return holt.PostgresSetters|nil
---@return holt.Error? err
function M.of(pool, connection, limit)
  local began = core.now()
  local known = pool.setters
  local is_old = known and known.is_implicit and began >= known.expires_at
  if known and not is_old then
    return known
  end
  local call = { sql = READ:format(FUNCTIONS_STAMP, FULL_STAMP), parameters = { n = 0 }, timeout = limit.timeout,
    deadline = limit.deadline, max_bytes = math.huge }
  local answer, err = statement.run(pool, connection, call, false)
  if connection.is_spent then
    return nil, err or select(2, pool:fail("timeout", "the transaction has not begun in time (option 'timeout')"))
  end
  local age = math.max(AGE_MIN, (core.now() - began) * AGE_PER_SECOND)
  local setters = { names = {}, is_implicit = answer == nil, expires_at = core.now() + age }
  for i, row in ipairs(answer and answer.rows or {}) do
    setters.stamp, setters.names[i] = row.stamp, row.name
    setters.is_implicit = setters.is_implicit or row.is_implicit
  end
  pool.setters = setters
  return setters
end

---The text that reads the stamp. It goes in front of BEGIN, as a transaction of its own, so that the script's has no snapshot yet.
---While no function changes a setting, it does not matter what uses them.
---@param setters holt.PostgresSetters
---@return string
function M.stamp_first(setters)
  return ("BEGIN;SELECT %s AS stamp;COMMIT;"):format(setters.names[1] and FULL_STAMP or FUNCTIONS_STAMP)
end

---Whether the text names one of the functions.
---@param setters holt.PostgresSetters
---@param sql string
---@return boolean
function M.are_named(setters, sql)
  local lower = sql:lower()
  for _, name in ipairs(setters.names) do
    if lower:find(name, 1, true) then
      return true
    end
  end
  return false
end

return M
