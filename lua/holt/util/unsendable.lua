--- A value that can never be sent or stored is logged once for its line, because few scripts check what `emit` returns.
-- @module holt.util.unsendable
local options = require("holt.util.options")

local M = {}

local CODES = { codec = true, schema = true, too_large = true }

---Log this error if its value is the cause. What holt sends for other programs has no line, and its caller gets the error.
---@param err any
function M.note(err)
  local place = type(err) == "table" and CODES[err.code] and options.script_line()
  if place then
    options.warn("the value was not sent: " .. tostring(err.message), place)
  end
end

---Return the results of a send, and note its error.
---@param result any
---@param ... any
---@return any ...
function M.pass(result, ...)
  if result == nil then
    M.note((...))
  end
  return result, ...
end

return M
