--- The argument { key, attempt } of a step's function, and the warnings for a function that takes it for something else.
--
-- A function with an optional parameter, such as `send(to)`, gets the argument in place of nil. The sign of that is that it never reads
-- `key` or `attempt`. The argument is a plain table, whose reads cannot be seen, so the code decides: a function is taken to read a field
-- if it names one, or if a function that it can call does.
-- @module holt.workflow.engine.steps.argument
local core = require("holt.core")
local defer = require("holt.util.defer")
local keys = require("holt.workflow.store.keys")
local options = require("holt.util.options")

local M = {}

local DEPTH_MAX = 20 -- Of functions and tables on the way to one that reads a field.
local ADVICE = "to call it without that argument, pass function() return f() end"
local OTHER_FIELD = "a step's function reads the field '%s' of its argument, which is { key, attempt }; " .. ADVICE
local UNREAD = "the function of %s '%s' declares a parameter, which gets { key, attempt }, and reads neither; "
  .. "remove the parameter, or " .. ADVICE

---@class holt.workflow.Handle
---@field checked_steps? table<string, true> The places of the functions that have been looked at.

local Step = {}
local is_misread = setmetatable({}, { __mode = "k" }) ---@type table<holt.Step, true>

function Step.__index(argument, field)
  if type(field) == "string" then
    is_misread[argument] = true
    options.warn(OTHER_FIELD:format(field))
  end
end

-- The names in compiled code, where a short string follows its length plus one, with the high bit set.
---@param f function
---@return table<string, true>
local function names_in(f)
  local names = {}
  for size, text in string.dump(f, true):gmatch("([\x82-\xa9])([%w_]+)") do
    names[text:sub(1, size:byte() - 0x81)] = true
  end
  return names
end

-- Whether the value is, or holds, a function of the script that may read a field. Of a table, only the fields in `names` count.
---@param value any
---@param names table<string, true> Those of the function which has the value.
---@param seen table<any, table|true>
---@param depth integer
---@return boolean
local function may_read(value, names, seen, depth)
  if depth > DEPTH_MAX then
    return false
  elseif type(value) == "table" and seen[value] ~= names then
    seen[value] = names
    for name in pairs(names) do
      if may_read(rawget(value, name), names, seen, depth + 1) then
        return true
      end
    end
    local meta = debug.getmetatable(value)
    return may_read(meta and rawget(meta, "__index"), names, seen, depth + 1)
  elseif type(value) ~= "function" or seen[value] then
    return false
  end
  seen[value] = true
  if debug.getinfo(value, "S").what == "C" or options.is_own(value) then
    return false
  end
  local own = names_in(value)
  if own.key or own.attempt then
    return true
  end
  for i = 1, debug.getinfo(value, "u").nups do
    if may_read(select(2, debug.getupvalue(value, i)), own, seen, depth + 1) then
      return true
    end
  end
  return false
end

---The last argument of a step's function. A function of Lua or holt, such as os.time, gets none: it would take it for something else.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param position integer Of the parameter.
---@return holt.Step|nil argument
---@return holt.Guard|nil watch To be closed when the function has ended. It warns, unless the call has had the other warning.
function M.new(run, call, position)
  if core.parameter_count(call.f) < position or options.is_own(call.f) then
    return nil
  end
  local argument = setmetatable({ key = keys.of_step(run, call.name), attempt = run.job.attempts }, Step)
  local info = debug.getinfo(call.f, "S")
  local place = ("%s:%d"):format(info.short_src, info.linedefined)
  local checked = run.workflow.checked_steps or {}
  local is_checked = checked[place]
  run.workflow.checked_steps, checked[place] = checked, true
  if is_checked or may_read(call.f, {}, {}, 1) then
    return argument
  end
  return argument, defer(function()
    if not is_misread[argument] then
      options.warn(UNREAD:format(call.kind, call.name), place)
    end
  end)
end

return M
