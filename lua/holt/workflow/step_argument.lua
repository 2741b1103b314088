--- The argument { key, attempt } of a step's function, and the warnings for a function that takes it for something else.
--
-- A function with an optional parameter, such as `send(to)`, gets the argument in place of nil. The sign of that is that it never reads
-- `key` or `attempt`. A function whose code names one of them is taken to read it, if only in some branch. Any other function may pass the
-- argument on, so its first call is watched: the table is empty until its first use, which fills it.
-- @module holt.workflow.step_argument
local core = require("holt.core")
local keys = require("holt.workflow.keys")
local options = require("holt.util.options")

local M = {}

local ADVICE = "to call it without that, pass function() return f() end"
local OTHER_FIELD = "a step's function reads the field '%s' of its argument, which is { key, attempt }; " .. ADVICE
local UNREAD = "the function of %s '%s' declares a parameter, which gets { key, attempt }, and reads neither; "
  .. "remove the parameter, or " .. ADVICE

---@class holt.workflow.Handle
---@field checked_steps? table<string, true> The places of the functions that need no watch.

local Step = {}

function Step.__index(_, field)
  if type(field) == "string" then
    options.warn(OTHER_FIELD:format(field))
  end
end

-- In compiled code, a short string follows its length plus one, with the high bit set.
---@param f function
---@return boolean
local function names_a_field(f)
  local code = string.dump(f, true)
  return code:find("\x84key", 1, true) ~= nil or code:find("\x88attempt", 1, true) ~= nil
end

---@param fields holt.Step
---@param on_unread fun()
---@return table argument
---@return table watch Closing it calls `on_unread`, unless the argument has been read.
local function watched(fields, on_unread)
  local argument, is_read = {}, false
  local function fill()
    rawset(argument, "key", fields.key)
    rawset(argument, "attempt", fields.attempt)
    return setmetatable(argument, Step)
  end
  local function read()
    is_read = true
    return fill()
  end
  local function close()
    if not is_read then
      on_unread()
    end
    if next(argument) == nil then
      fill()
    end
  end
  setmetatable(argument, {
    __index = function(_, field) return read()[field] end,
    __newindex = function(_, field, value) read()[field] = value end,
    __pairs = function() return pairs(read()) end,
    __fill = read, -- holt.util.show calls it.
  })
  return argument, setmetatable({}, { __close = close })
end

---The last argument of a step's function. A function of Lua or holt, such as os.time, gets none: it would take it for something else.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param position integer Of the parameter.
---@return holt.Step|nil argument
---@return table|nil watch To be closed when the results of the function are stored.
function M.new(run, call, position)
  if core.parameter_count(call.f) < position or options.is_own(call.f) then
    return nil
  end
  local fields = { key = keys.of_step(run, call.name), attempt = run.job.attempts }
  local info = debug.getinfo(call.f, "S")
  local place = ("%s:%d"):format(info.short_src, info.linedefined)
  local checked = run.workflow.checked_steps or {}
  local is_checked = checked[place]
  run.workflow.checked_steps, checked[place] = checked, true
  if is_checked or names_a_field(call.f) then
    return setmetatable(fields, Step)
  end
  return watched(fields, function() options.warn(UNREAD:format(call.kind, call.name), place) end)
end

return M
