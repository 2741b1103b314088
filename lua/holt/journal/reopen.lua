--- `node:journal` for a journal that is open. A new run of the script brings its options; only the kind of codec cannot change.
-- @module holt.journal.reopen
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local payloads = require("holt.journal.payloads")
local peers = require("holt.journal.peers")
local reload = require("holt.script.reload")
local scope = require("holt.script.scope")
local settings = require("holt.journal.settings")
local tables = require("holt.util.tables")
local versioned = require("holt.script.versioned")

local OTHER = "'%s' is open already, with another option '%s'"
local LIFTED = "journal '%s' takes the entries of all authors, because the script leaves out the option '%s'"
local UNCHANGED = "journal '%s' still has the option '%s', because the script gives it no options; to remove it, give %s = %s"
local DEFAULTS = { authors = {}, fetch = true, keep = {} }

-- Whether the calls of this run decide the settings: its top level does, or its tasks if a task has opened the journal.
---@param log table
---@param run holt.Scope
---@return boolean
local function decides(log, run)
  if run.state == "active" then
    return not log.is_of_top_level and not log.asked[run]
  end
  return run.state == "preparing"
end

-- The value of an option that no reload changes. A journal that was opened without a codec has its stored one.
---@param log table
---@param name string
---@return any
local function fixed_option(log, name)
  if name == "codec" and not log.given.codec then
    return (core.journal_note(log[1], "codec"))
  end
  return log.given[name]
end

-- What to do about an option that no reload changes.
---@param log table
---@param given table
---@return string
local function remedy(log, given)
  local conflict = payloads.codec_conflict(log[1], given)
  if conflict then
    return ("a restart would fail too, because %s; use a journal of another name, %s"):format(conflict.message, conflict.hint)
  end
  return "a reload cannot change it, so restart the node"
end

-- Raises if an option contradicts what holds for this run.
---@param log table
---@param given table
---@param run holt.Scope
local function check(log, given, run)
  local asked = log.asked[run] or {}
  for name, value in pairs(given) do
    local is_new_schema = name == "schema" and not log.given.codec
    local held = asked[name]
    if not is_new_schema and not settings.NAMES[name] then
      if not reload.is_alike(fixed_option(log, name), value) then
        arguments.refuse("node:journal", OTHER .. "; %s", log.name, name, remedy(log, given))
      end
    elseif held == nil then
      local is_free = is_new_schema or decides(log, run)
      if not is_free and not reload.is_alike(log.settings[name], value) then
        arguments.refuse("node:journal", OTHER, log.name, name)
      end
    elseif not reload.is_alike(held, value) then
      arguments.refuse("node:journal", OTHER, log.name, name)
    end
  end
end

---@param log table
---@param asked table
---@param run holt.Scope
---@param addresses string[]
local function change(log, asked, run, addresses)
  local wanted = settings.wanted(log, asked)
  if log.closed or reload.is_alike(log.settings, wanted) then
    return
  end
  local is_left_out = wanted.authors == nil and wanted.fetch == nil
  if is_left_out and settings.is_selective(log.settings) then
    table.insert(run.notes, LIFTED:format(log.name, log.settings.authors and "authors" or "fetch"))
  end
  local has_dialled = log.redials
  settings.apply(log, wanted)
  peers.announce(log, addresses)
  if not has_dialled then
    peers.redial(log)
  end
end

-- Report the options that stay because the top level of a reload gives none at all.
---@param log table
---@param run holt.Scope
local function note_unchanged(log, run)
  if log.asked[run] then
    return
  end
  log.asked[run] = {}
  for _, name in ipairs({ "authors", "fetch", "keep" }) do
    if log.settings[name] ~= nil and not reload.is_alike(log.settings[name], DEFAULTS[name]) then
      table.insert(run.notes, UNCHANGED:format(log.name, name, name, name == "fetch" and "true" or "{}"))
    end
  end
end

---@param log table
---@param given table
---@param run holt.Scope
---@param addresses string[]
---@return holt.Log|nil
---@return holt.Error?
local function open_in_new_run(log, given, run, addresses)
  check(log, given, run)
  local asked, is_deciding = log.asked[run] or {}, decides(log, run)
  local is_live = run.state == "preparing" or run.state == "active"
  local is_first = not (asked.schema or asked.codec)
  local brings_codecs = given.schema or given.codec
  if is_live and is_first and brings_codecs then
    local ok, err = payloads.renew(log.codecs, log[1], log.name, given, true)
    if not ok then
      return nil, err
    end
  end
  tables.assign(asked, given)
  log.asked[run] = asked
  if is_deciding then
    settings.note_opener(log)
    versioned.when_active(function() change(log, asked, run, addresses) end)
  end
  return log
end

-- Only a refused reload has opened the journal, so this call counts as its opening.
---@param log table
---@param given table
---@param run holt.Scope
---@param addresses string[]
---@return holt.Log|nil
---@return holt.Error?
local function take_over(log, given, run, addresses)
  local ok, err = payloads.renew(log.codecs, log[1], log.name, given, false)
  if not ok then
    return nil, err
  end
  log.given, log.run = given, run.number
  settings.open(log)
  peers.redial(log)
  peers.announce(log, addresses)
  return log
end

---@param log table
---@param given table
---@param addresses string[] Where others reach the node.
---@return holt.Log|nil
---@return holt.Error?
return function(log, given, addresses)
  local run = scope.current_run() or scope.latest
  if settings.is_abandoned(log) then
    return take_over(log, given, run, addresses)
  end
  local is_new_run = run.number ~= log.run
  if is_new_run and next(given) then
    return open_in_new_run(log, given, run, addresses)
  elseif is_new_run and log.is_of_top_level then
    scope.before_active(function() note_unchanged(log, run) end)
  end
  for name, value in pairs(given) do
    if not rawequal(log.given[name], value) then
      arguments.refuse("node:journal", OTHER, log.name, name)
    end
  end
  return log
end
