--- IP addresses and networks such as 10.0.0.0/8. Pure.
-- @module holt.util.ip
local M = {}

local MAPPED = ("\0"):rep(10) .. "\xFF\xFF" -- IPv6 has the addresses of IPv4 behind these bytes.

---@param text string
---@return string|nil bytes
local function parse_v4(text)
  local numbers = { text:match("^(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)$") }
  for i, digits in ipairs(numbers) do
    numbers[i] = tonumber(digits)
    if numbers[i] > 255 then
      return nil
    end
  end
  return numbers[1] and string.char(table.unpack(numbers))
end

---@param text string Groups of IPv6 with single colons between them.
---@return string|nil bytes
local function parse_groups(text)
  if text == "" then
    return ""
  end
  local bytes = ""
  for group, after in (text .. ":"):gmatch("([^:]*):()") do
    local v4 = after > #text + 1 and parse_v4(group)
    if v4 then
      bytes = bytes .. v4
    elseif group:find("^%x%x?%x?%x?$") then
      bytes = bytes .. string.pack(">I2", tonumber(group, 16))
    else
      return nil
    end
  end
  return bytes
end

---@param text string An address of IPv4, or of IPv6 without brackets.
---@return string|nil bytes The 16 bytes of IPv6.
function M.parse(text)
  local v4 = parse_v4(text)
  if v4 then
    return MAPPED .. v4
  end
  local front, back = text:match("^(.-)::(.*)$")
  local head, tail = parse_groups(front or text), parse_groups(back or "")
  if not head or not tail then
    return nil
  elseif not front then
    return #head == 16 and head or nil
  end
  local missing = 16 - #head - #tail
  return missing > 0 and head .. ("\0"):rep(missing) .. tail or nil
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
