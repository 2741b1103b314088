--- IP addresses and networks such as 10.0.0.0/8. Pure.
-- @module holt.util.ip
local core = require("holt.core")

local M = {}

local MAPPED = ("\0"):rep(10) .. "\xFF\xFF" -- IPv6 has the addresses of IPv4 behind these bytes.

---@param text string An address of IPv4, or of IPv6 without brackets.
---@return string|nil bytes The 16 bytes of IPv6.
function M.parse(text)
  local bytes = core.ip_bytes(text)
  if bytes and #bytes == 4 then
    return MAPPED .. bytes
  end
  return bytes
end

---@param text string An address, with or without the length of a prefix.
---@return string|nil bytes
---@return integer? bits Of these bytes.
function M.parse_network(text)
  local address, digits = text:match("^(.*)/(%d%d?%d?)$")
  local bytes = M.parse(address or text)
  local bits = 128
  if digits then
    bits = tonumber(digits) + (address:find(":", 1, true) and 0 or 96)
  end
  if not bytes or bits > 128 then
    return nil
  end
  return bytes, bits
end

---False also if one of the two is malformed.
---@param address string
---@param network string
---@return boolean
function M.is_within(address, network)
  local bytes = M.parse(address)
  local prefix, bits = M.parse_network(network)
  if not bytes or not prefix then
    return false
  end
  local whole, rest = bits // 8, bits % 8
  if bytes:sub(1, whole) ~= prefix:sub(1, whole) then
    return false
  end
  return rest == 0 or (bytes:byte(whole + 1) ~ prefix:byte(whole + 1)) >> (8 - rest) == 0
end

return M
