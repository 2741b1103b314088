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

---"node:join: expected a list, got nil"
---@param what string
---@param value any
---@param kind type Its type in Lua.
---@param words? string What is expected; by default "a" and that type.
function M.expect(what, value, kind, words)
  if type(value) ~= kind then
    M.refuse(what, "expected %s, got %s", words or ("a " .. kind), type(value))
  end
end

---@param what string
---@param f any
function M.handler(what, f)
  if type(f) ~= "function" then
    M.refuse(what, "the handler must be a function, got %s", type(f))
  end
end

---@param what string
---@param timeout any
---@return number|nil timeout
function M.timeout(what, timeout)
  if timeout ~= nil and (type(timeout) ~= "number" or timeout < 0 or timeout ~= timeout) then
    M.refuse(what, "the timeout must be a number of seconds, got %s", tostring(timeout))
  end
  return timeout
end

return M
