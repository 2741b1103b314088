--- Arguments of public functions: a wrong one raises at the script's line.
-- @module holt.util.arguments
local callable = require("holt.util.callable")
local options = require("holt.util.options")

local M = {}

local WAIT_RULES = { timeout = { "seconds" } }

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

---The function for a handler, which may be anything callable.
---@param what string
---@param f any
---@return function
function M.handler(what, f)
  if not callable.is(f) then
    M.refuse(what, "the handler must be a function, got %s", type(f))
  end
  return callable.to_function(f)
end

---As `handler`, with the message of `expect`.
---@param what string
---@param f any
---@param words? string
---@return function
function M.callable(what, f, words)
  f = callable.to_function(f)
  M.expect(what, f, "function", words)
  return f
end

---The seconds of `{ timeout = seconds }`. Any other value is returned unchecked.
---@param what string
---@param given any
---@return any timeout
function M.unwrap_timeout(what, given)
  if type(given) == "table" then
    return options.check(what, given, WAIT_RULES).timeout
  end
  return given
end

---The arguments of a call that has an optional argument before its options. The options may stand in its place.
---@param optional any
---@param opts any
---@return any optional
---@return any opts
function M.skip_optional(optional, opts)
  if type(optional) == "table" and opts == nil then
    return nil, optional
  end
  return optional, opts
end

---The time-out of a call that has no other option.
---@param what string
---@param given any `{ timeout = seconds }`, the seconds alone, or nil.
---@return number|nil timeout
function M.timeout(what, given)
  local timeout = M.unwrap_timeout(what, given)
  if timeout ~= nil and (type(timeout) ~= "number" or timeout < 0 or timeout ~= timeout) then
    M.refuse(what, "the timeout must be a number of seconds, got %s", tostring(timeout))
  end
  return timeout
end

---The same for a call that takes no bare seconds: a value that is no table is a surplus argument.
---@param what string
---@param given any
---@return number|nil timeout
function M.trailing_timeout(what, given)
  if given == nil then
    return nil
  end
  return options.check_trailing(what, given, WAIT_RULES).timeout
end

---Check that the file of an option can be read now. Raises at the script's line.
---@param what string
---@param name string The option.
---@param path? string
function M.check_file(what, name, path)
  if path then
    local file <close>, why = io.open(path, "rb")
    M.refuse_if(what, not file and ("cannot read the %s file %s"):format(name, why))
  end
end

return M
