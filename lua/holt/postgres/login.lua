--- Reads what the login has put into a session, so that a reset can return to it.
--
-- - RESET ALL keeps the URL's options and ALTER ROLE … SET. It drops what a login trigger has set.
-- - The server lists no custom settings, such as app.tenant. Their names come from the code of the triggers, and of the functions that
--   they call.
-- @module holt.postgres.login
local core = require("holt.core")
local objects = require("holt.postgres.objects")
local sql_text = require("holt.postgres.sql")

local M = {}

local TRIGGERS = [[WITH RECURSIVE reached (code) AS (
    SELECT pg_catalog.pg_get_functiondef(evtfoid) FROM pg_catalog.pg_event_trigger WHERE evtevent = 'login' AND evtenabled <> 'D'
    UNION SELECT pg_catalog.pg_get_functiondef(p.oid)
    FROM reached, pg_catalog.regexp_matches(code, E'([\\w$]+)"?\\s*\\(', 'g') called, pg_catalog.pg_proc p
    WHERE proname IN (called[1], pg_catalog.lower(called[1])) AND prokind <> 'a' AND pronamespace <> 'pg_catalog'::regnamespace)
  SELECT pg_catalog.string_agg(code, ' ') FROM reached]]
local READ = ("%s, (%s) AS code"):format(objects.READ, TRIGGERS)

-- The role comes last, because it may lack the permission for a setting.
local SETTINGS = [[WITH listed AS (SELECT name, source FROM pg_catalog.pg_settings)
  SELECT name, pg_catalog.current_setting(name, true) AS value FROM (
    SELECT 1, name FROM listed WHERE source = 'session'
      AND name NOT IN ('client_encoding', 'transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
    UNION SELECT 1, name FROM pg_catalog.unnest($1::text[]) name WHERE name NOT IN (SELECT pg_catalog.lower(name) FROM listed)
    UNION SELECT * FROM (VALUES (2, 'session_authorization'), (3, 'role')) roles WHERE $2) found (rank, name)
  WHERE pg_catalog.current_setting(name, true) IS NOT NULL ORDER BY rank]]

local COMPUTED = "%s: a login trigger computes the name of a setting. The reset after each call drops a custom setting whose name is "
  .. "not in the trigger's code; write the name there, or use the option reset = false"

---@class holt.PostgresLogin
---@field settings { name: string, value: string }[] Those that RESET would drop, in the order in which to set them.
---@field objects? string The session's objects, if it has any, as holt.postgres.objects lists them.

local warned = {} ---@type table<string, true> By the label of the server.

---A server that refuses these questions counts as one without login triggers.
---@param connection holt.PostgresConnection It has a session of its own, in which no script has run.
---@param deadline number
---@return holt.PostgresLogin
function M.read(connection, deadline)
  local found = connection:run(READ, deadline, math.huge).rows[1] or {}
  local login = { settings = {}, objects = found.objects ~= "{}" and found.objects or nil }
  if connection.is_spent then
    return login
  end
  local code = found.code or ""
  if connection.is_always_reset and sql_text.computes_setting(code) and not warned[connection.label] then
    warned[connection.label] = true
    core.log("warn", COMPUTED:format(connection.label))
  end
  local names = "{" .. table.concat(sql_text.dotted_words(code), ",") .. "}"
  login.settings = connection:run(SETTINGS, deadline, math.huge, { names, found.code and "t" or "f" }, {}).rows
  return login
end

return M
