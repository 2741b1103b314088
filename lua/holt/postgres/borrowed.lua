--- The session that a pooler lends for one transaction. It has settings of others, so it is restored and not reset.
--
-- - The role and the settings are read before the first statement that may change them, and the text that commits puts them back.
--   That costs the server several times as much as a short transaction, so one that has only queries is spared.
-- - The server lists no custom settings, such as app.tenant. Each is read before the first statement that names it.
-- - With `reset = false` nothing is read within a transaction, and only commands such as SET are undone.
-- @module holt.postgres.borrowed
local objects = require("holt.postgres.objects")
local setters = require("holt.postgres.setters")
local sql_text = require("holt.postgres.sql")

local M = {}

local CHANGED = [[FROM pg_catalog.pg_settings WHERE source = 'session'
  AND name NOT IN ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')]]
local AS_STATEMENT = [[pg_catalog.format(';SELECT pg_catalog.set_config(%L, %L, false)', name, pg_catalog.current_setting(name, true))]]
local READ_CUSTOM = "SELECT name, pg_catalog.current_setting(name, true) AS value FROM pg_catalog.unnest($1::text[]) name"
-- SHOW takes no snapshot, so SET TRANSACTION may still follow. It fails for a name that was never set.
local SHOW_CUSTOM = 'SAVEPOINT holt_show;SET LOCAL "%s" TO DEFAULT;ROLLBACK TO holt_show;RELEASE holt_show;SHOW "%s"'
local CLEAR_SETTINGS = ";SET SESSION AUTHORIZATION DEFAULT;RESET ROLE;SELECT pg_catalog.set_config(name, NULL, false) " .. CHANGED

local READ = ([[SELECT (SELECT pg_catalog.string_agg(%s, '') %s) AS settings, (SELECT pg_catalog.string_agg(%s, '')
  FROM (VALUES ('session_authorization'), ('role')) names (name)) AS role]]):format(AS_STATEMENT, CHANGED, AS_STATEMENT)

---Goes in front of BEGIN, as a transaction of its own, so that the script's transaction has no snapshot yet.
M.READ_FIRST = "BEGIN;" .. READ .. ";COMMIT;"

---@alias holt.PostgresBaseline { settings?: string, role: string } The statements that restore the role and the settings.

---@class holt.PostgresBorrowed
---@field begin string The transaction's BEGIN.
---@field setters? holt.PostgresSetters nil: any statement may change a setting.
---@field found? holt.PostgresBaseline
---@field has_begun? boolean A statement of the script has run.
---@field must_restore? boolean
---@field defaults table<string, true> The custom settings that return to their default.
---@field custom table<string, string> The former values of custom settings, by name.
---@field changed table<string, true> The custom settings that may outlast the transaction.
---@field is_changed? boolean A statement has named a change of the session.
---@field objects? string Those that the session had before.
---@field has_objects? boolean
---@field has_prepared? boolean
local Borrowed = {}
Borrowed.__index = Borrowed

---@param begin string
---@param found? holt.PostgresBaseline The row of READ_FIRST.
---@param known? holt.PostgresSetters
---@return holt.PostgresBorrowed
function M.new(begin, found, known)
  return setmetatable({ begin = begin, found = found, setters = known, custom = {}, changed = {}, defaults = {} }, Borrowed)
end

-- A local change needs the settings too: a later read could not tell it from a lasting one.
---@param self holt.PostgresBorrowed
---@param call holt.PostgresCall
---@param ask fun(sql: string, ...: any): holt.PostgresAnswer?, holt.Error?
---@return holt.Error|nil
local function note_settings(self, call, ask)
  local effect, known = sql_text.effect_on_settings(call.sql), self.setters
  if not known or known.is_implicit or setters.are_named(known, call.sql) then
    effect = "lasting"
  end
  if effect ~= "none" and not self.found then
    local answer, err = ask(self.has_begun and READ or ("ROLLBACK;%s%s"):format(M.READ_FIRST, self.begin))
    if not answer then
      return err
    end
    self.found = answer.last_row
  end
  self.has_begun = true
  self.must_restore = self.must_restore or effect == "lasting"
end

---With `reset = false`: remember what a command such as SET changes.
---@param call holt.PostgresCall
function Borrowed:note_command(call)
  if sql_text.has_session_command(call.sql) then
    self.is_changed, self.must_restore, self.has_objects, self.objects = true, true, true, "{}"
    self.has_prepared = self.has_prepared or sql_text.prepares(call.sql)
    for name, source in pairs(sql_text.custom_settings(call.sql, call.parameters)) do
      if source == "set" then
        self.defaults[name] = true
      end
    end
  end
end

---Read what a statement is about to change.
---@param call holt.PostgresCall
---@param ask fun(sql: string, ...: any): holt.PostgresAnswer?, holt.Error?
---@return holt.Error|nil
function Borrowed:note(call, ask)
  local problem = note_settings(self, call, ask)
  if problem then
    return problem
  end
  local is_lasting, unread = sql_text.changes_session(call.sql), {}
  self.is_changed = self.is_changed or is_lasting
  self.has_objects = self.has_objects or sql_text.leaves_objects(call.sql)
  self.must_restore = self.must_restore or self.has_objects -- Dropping them may need the former role.
  self.has_prepared = self.has_prepared or sql_text.prepares(call.sql)
  -- The server lists the locks of a transaction like those of the session, so the list is read before either.
  local needs_list = self.has_objects or self.has_prepared or sql_text.locks_transaction(call.sql)
  if needs_list and not self.objects then
    local answer, err = ask(objects.READ)
    if not answer then
      return err
    end
    self.objects = answer.rows[1].objects
  end
  for name, source in pairs(sql_text.custom_settings(call.sql, call.parameters)) do
    if is_lasting then
      self.changed[name] = true
    end
    if not self.custom[name] and source == "set" then
      local answer, err = ask(SHOW_CUSTOM:format(name, name))
      if not answer then
        return err
      end
      self.custom[name] = select(2, next(answer.rows[1]))
    elseif not self.custom[name] then
      unread[#unread + 1] = name
    end
  end
  if unread[1] then
    local answer, err = ask(READ_CUSTOM, "{" .. table.concat(unread, ",") .. "}")
    if not answer then
      return err
    end
    for _, row in ipairs(answer.rows) do
      self.custom[row.name] = row.value or ""
    end
  end
end

---The statements to append to COMMIT or ROLLBACK: a further text would reach another session.
---@param verb "COMMIT"|"ROLLBACK" A rollback restores the settings by itself.
---@return string
function Borrowed:undo(verb)
  local found = verb == "COMMIT" and self.must_restore and self.found
  local parts = { found and CLEAR_SETTINGS or "" }
  if self.objects and (self.has_objects or self.has_prepared) then
    parts[#parts + 1] = objects.undo(self.objects, self.has_prepared)
  end
  if found then
    parts[#parts + 1] = found.settings or ""
    for name in pairs(self.defaults) do
      parts[#parts + 1] = (';RESET "%s"'):format(name)
    end
    for name, value in pairs(self.custom) do
      if self.changed[name] then
        local quoted = sql_text.literal(value)
        parts[#parts + 1] = (";SELECT pg_catalog.set_config('%s', %s, false) WHERE pg_catalog.current_setting('%s', true) <> %s")
          :format(name, quoted, name, quoted)
      end
    end
    parts[#parts + 1] = found.role
  end
  return table.concat(parts)
end

return M
