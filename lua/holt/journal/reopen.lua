--- `node:journal` for a journal that is open. A new run of the script brings its schema and its codec; other options cannot change.
-- @module holt.journal.reopen
local arguments = require("holt.util.arguments")
local lists = require("holt.util.lists")
local payloads = require("holt.journal.payloads")
local reload = require("holt.script.reload")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local RESTART = "a reload cannot change it, so restart the node"

-- The options that mean something else when they are left out, each with a value that means the same.
local DEFAULTS = { authors = false, fetch = true, keep = {} }

-- Report a reload whose top level has left out such an option in all its calls.
---@param log table
---@param run holt.Scope
local function note_left_out(log, run)
  local asked = log.asked[run]
  for _, name in ipairs(lists.keys(DEFAULTS)) do
    local is_left_out = asked[name] == nil and log.given[name] ~= nil
    if is_left_out and not reload.is_alike(log.given[name], DEFAULTS[name]) then
      table.insert(run.notes, ("journal '%s' still has the option '%s', which the script leaves out; %s"):format(log.name, name, RESTART))
    end
  end
end

-- The options that this run has given so far.
---@param log table
---@param run holt.Scope
---@return table
local function asked_by(log, run)
  if not log.asked[run] then
    log.asked[run] = {}
    if run.state == "preparing" and log.is_of_top_level then
      table.insert(run.checks, function() note_left_out(log, run) end)
    end
  end
  return log.asked[run]
end

---@param log table
---@param given table
---@param run holt.Scope
---@return holt.Log|nil
---@return holt.Error?
local function open_in_new_run(log, given, run)
  local asked = asked_by(log, run)
  for name, value in pairs(given) do
    local is_new_schema = name == "schema" and not log.given.codec
    if is_new_schema and not reload.is_alike(asked.schema or value, value) then
      arguments.refuse("node:journal", "'%s' is open already, with another option 'schema'", log.name)
    elseif not is_new_schema and not reload.is_alike(log.given[name], value) then
      arguments.refuse("node:journal", "'%s' is open already, with another option '%s'; %s", log.name, name, RESTART)
    end
  end
  local is_live = run.state == "preparing" or run.state == "active"
  local is_first = not (asked.schema or asked.codec)
  local brings_codecs = given.schema or given.codec
  if is_live and is_first and brings_codecs then
    local ok, err = payloads.renew(log.codecs, log[1], log.name, given)
    if not ok then
      return nil, err
    end
  end
  tables.assign(asked, given)
  return log
end

---@param log table
---@param given table
---@return holt.Log|nil
---@return holt.Error?
return function(log, given)
  local run = scope.current() or scope.latest
  if next(given) and run.number ~= log.run then
    return open_in_new_run(log, given, run)
  end
  for name, value in pairs(given) do
    if not rawequal(log.given[name], value) then
      arguments.refuse("node:journal", "'%s' is open already, with another option '%s'", log.name, name)
    end
  end
  return log
end
