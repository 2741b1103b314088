--- `holt.span`: a span of the script's own around a function.
-- @module holt.trace.own_span
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local trace = require("holt.trace")

local M = {}

local WHAT = "holt.span"
local VALUE_TYPES = { string = true, number = true, boolean = true }

---The attributes are checked while tracing is off too, so that switching it on breaks no script.
---@param given table
---@return table copy
local function check_attributes(given)
  local attributes = {}
  for key, value in pairs(given) do
    if type(key) ~= "string" or key == "" then
      arguments.refuse(WHAT, "the keys of the attributes must be non-empty strings, as in { order = id }")
    elseif not VALUE_TYPES[type(value)] then
      arguments.refuse(WHAT, "the attribute '%s' must be a string, a number or a boolean, got %s", key, type(value))
    end
    attributes[key] = value
  end
  return attributes
end

---@param name string
---@param attributes table|nil
---@return string, holt.SpanKind, table?
local function describe(name, attributes)
  return name, "internal", attributes
end

---@param name string
---@param attributes table|nil
---@param f any
---@param ... any
---@return any ...
local function run(name, attributes, f, ...)
  f = arguments.callable(WHAT, f)
  if not trace.is_on then
    return f(...)
  end
  local span <close> = trace.enter(trace.current(), describe, name, attributes)
  return span:pass(f(...))
end

---holt.span(name, [attributes,] f, ...)
---@param name string
---@param second any
---@param ... any
---@return any ...
function M.span(name, second, ...)
  arguments.string(WHAT, "name", name)
  if type(second) == "table" and not callable.is(second) then
    return run(name, check_attributes(second), ...)
  elseif second == nil and select("#", ...) > 0 then
    return run(name, nil, ...)
  end
  return run(name, nil, second, ...)
end

return M
