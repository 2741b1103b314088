--- Arguments of public functions: a wrong one raises at the script's line.
-- @module holt.util.arguments
local options = require("holt.util.options")

local M = {}

---@param what string The function: "holt.hex.encode"
---@param format string
---@param ... any
function M.refuse(what, format, ...)
  error(what .. ": " .. format:format(...), options.script_level())
end

---@param what string
---@param problem string|false|nil
function M.refuse_if(what, problem)
  if problem then
    M.refuse(what, "%s", problem)
  end
end

---@param what string
---@param name string The argument.
---@param value any
---@return string value
function M.string(what, name, value)
  if type(value) ~= "string" then
    M.refuse(what, "the %s must be a string, got %s", name, type(value))
  end
  return value
end

return M
