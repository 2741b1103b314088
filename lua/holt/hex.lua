--- `holt.hex`: bytes as hexadecimal digits.
-- @module holt.hex
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")

local M = {}

---@param bytes string
---@return string
function M.encode(bytes)
  return core.to_hex(arguments.string("holt.hex.encode", "bytes", bytes))
end

---@param text string
---@return string|nil
---@return holt.Error?
function M.decode(text)
  local bytes = core.from_hex(arguments.string("holt.hex.decode", "text", text))
  if bytes then
    return bytes
  end
  local stray = text:find("%X")
  return errors.fail("codec", "the text is not hex: " .. (stray and ("byte %d is not a valid digit"):format(stray)
    or "it has an odd number of digits"))
end

options.take_none(M, "holt.hex.", "encode decode")

return M
