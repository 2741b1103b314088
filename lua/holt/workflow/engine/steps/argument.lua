--- The argument { key, attempt } of a step's function.
--
-- A function with an optional parameter, such as `send(opts)`, gets the argument in place of nil. A read of another field gets a warning.
-- @module holt.workflow.engine.steps.argument
local core = require("holt.core")
local keys = require("holt.workflow.store.keys")
local options = require("holt.util.options")

local M = {}

local OTHER_FIELD = "a step's function reads the field '%s' of its argument, which is { key, attempt }; "
  .. "to call it without that argument, pass function() return f() end"

local Step = {}

function Step.__index(_, field)
  if type(field) == "string" then
    options.warn(OTHER_FIELD:format(field))
  end
end

---The last argument of a step's function. A function of Lua or holt, such as os.time, gets none: it would take it for something else.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param position integer Of the parameter.
---@return holt.Step|nil argument
function M.new(run, call, position)
  if core.parameter_count(call.f) < position or options.is_own(call.f) then
    return nil
  end
  return setmetatable({ key = keys.of_step(run, call.name), attempt = run.job.attempts }, Step)
end

return M
