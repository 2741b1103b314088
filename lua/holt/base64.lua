--- `holt.base64`: bytes as text, in both alphabets of RFC 4648.
-- @module holt.base64
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")

local M = {}

local TO_URL = { ["+"] = "-", ["/"] = "_", ["="] = "" }
local TO_STANDARD = { ["-"] = "+", ["_"] = "/", [" "] = "", ["\t"] = "", ["\r"] = "", ["\n"] = "" }

---@param bytes string
---@return string
function M.encode(bytes)
  return core.to_base64(arguments.string("holt.base64.encode", "bytes", bytes))
end

---@param bytes string
---@return string
function M.encode_url(bytes)
  return (core.to_base64(arguments.string("holt.base64.encode_url", "bytes", bytes)):gsub("[+/=]", TO_URL))
end

---@param text string
---@return string|nil
---@return holt.Error?
function M.decode(text)
  local bytes = core.from_base64(arguments.string("holt.base64.decode", "text", text))
  if not bytes then
    local digits = text:gsub("[-_ \t\r\n]", TO_STANDARD)
    bytes = core.from_base64(digits:sub(-1) == "=" and digits or digits .. ("="):rep(-#digits % 4))
  end
  if bytes then
    return bytes
  end
  local stray = text:find("[^-_ \t\r\nA-Za-z0-9+/=]")
  return errors.fail("codec", "the text is not base64: " .. (stray and ("byte %d is not a valid digit"):format(stray)
    or "its length or its padding is wrong"))
end

options.take_none(M, "holt.base64.", "encode encode_url decode")

return M
