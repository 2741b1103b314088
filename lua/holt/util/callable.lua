--- Anything callable may stand where holt takes a function: a spy, an object with `__call`, a bound method.
-- @module holt.util.callable
local options = require("holt.util.options")

local M = {}

local load = load -- A script may have a global of this name.

local FORWARDER = "local target = ... return function(...) return target(...) end"

local forwarders = setmetatable({}, { __mode = "k" }) ---@type table<any, function> By callable object.

---@type fun(value: any): boolean
M.is = options.is_callable

-- A function that calls `target`. It is compiled as if it stood at the script's line, because messages and records name a handler by the
-- place of its function.
---@param target any
---@return function
local function new_forwarder(target)
  local level = options.script_level()
  local frame = level > 0 and debug.getinfo(level, "Sl")
  if not frame then
    return assert(load(FORWARDER, "=(callable)"))(target)
  end
  local lines_before = ("\n"):rep(frame.currentline - 1)
  return assert(load(lines_before .. FORWARDER, frame.source))(target)
end

---The function for a callable object, the same at each call, so that `off` finds what `on` was given. Any other value is returned as it is.
---@param value any
---@return any
function M.to_function(value)
  if type(value) == "function" or not M.is(value) then
    return value
  end
  forwarders[value] = forwarders[value] or new_forwarder(value)
  return forwarders[value]
end

---Of two arguments that are options and a handler, whether the handler stands first.
---@param first any
---@param second any
---@return boolean
function M.is_handler_first(first, second)
  if type(first) == "function" then
    return true
  end
  return type(second) ~= "function" and M.is(first)
end

---The arguments of a call that takes options and a handler in either order. Neither is checked.
---@param first any
---@param second any
---@return any opts
---@return any handler
function M.options_and_handler(first, second)
  if M.is_handler_first(first, second) then
    return second, M.to_function(first)
  end
  return first, M.to_function(second)
end

return M
