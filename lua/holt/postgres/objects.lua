--- Drops the cursors, channels, prepared statements, temporary objects and advisory locks that a transaction has added to a session.
-- @module holt.postgres.objects
local sql_text = require("holt.postgres.sql")

local M = {}

-- Each object of the session, as the statement that drops it.
local LIST = [[SELECT pg_catalog.format('CLOSE %I', name) FROM pg_catalog.pg_cursors WHERE is_holdable
  UNION ALL SELECT pg_catalog.format('UNLISTEN %I', name) FROM pg_catalog.pg_listening_channels() name
  UNION ALL SELECT pg_catalog.format('DEALLOCATE %I', name) FROM pg_catalog.pg_prepared_statements WHERE from_sql
  UNION ALL SELECT pg_catalog.format('DROP %s IF EXISTS %s CASCADE', type, identity)
    FROM pg_catalog.pg_depend, pg_catalog.pg_identify_object(classid, objid, 0)
    WHERE refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = pg_catalog.pg_my_temp_schema()
  UNION ALL SELECT pg_catalog.format('SELECT pg_catalog.pg_advisory_unlock%s(%s)', CASE mode WHEN 'ShareLock' THEN '_shared' END,
    CASE objsubid WHEN 1 THEN (classid::int8 << 32 | objid::int8)::text ELSE classid::int4 || ',' || objid::int4 END)
    FROM pg_catalog.pg_locks WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()]]

-- A lock needs one release for each time that it was taken. DISCARD needs no rights, so it does what DROP may not.
local DROP_NEW = [[DECLARE code text; BEGIN
  FOREACH code IN ARRAY ARRAY(%s EXCEPT SELECT pg_catalog.unnest(%s::text[]) ORDER BY 1) LOOP
    BEGIN EXECUTE code; EXCEPTION WHEN OTHERS THEN DISCARD TEMP; END;
    WHILE code ~ '^SELECT' AND code IN (%s) LOOP EXECUTE code; END LOOP;
  END LOOP; END]]
local DROP_ALL = ";CLOSE ALL;UNLISTEN *;DISCARD TEMP;SELECT pg_catalog.pg_advisory_unlock_all()"

M.READ = ("SELECT ARRAY(%s)::text AS objects"):format(LIST)

---The statement that drops each object which is not in the list.
---@param found string What READ has given.
---@return string
function M.drop_new(found)
  return "DO " .. sql_text.literal(DROP_NEW:format(LIST, sql_text.literal(found), LIST))
end

---The statements to append to COMMIT or ROLLBACK.
---@param found string What READ has given before the transaction made an object.
---@param has_prepared? boolean
---@return string
function M.undo(found, has_prepared)
  if found == "{}" and not has_prepared then
    return DROP_ALL
  end
  return ";" .. M.drop_new(found)
end

return M
