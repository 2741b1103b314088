--- The hash slots of a Redis Cluster: the slot of a key, and what a server says about the owners of slots. Pure.
-- @module holt.redis.cluster.slots
local M = {}

M.COUNT = 16384

local CRC16 = {} ---@type integer[] By byte, for the polynomial of XMODEM.
for byte = 0, 255 do
  local crc = byte << 8
  for _ = 1, 8 do
    crc = (crc << 1) ~ (crc >> 15) * 0x11021
  end
  CRC16[byte] = crc
end

---The text between the first "{" of a key and the next "}". Keys with the same hash tag have the same slot.
---@param key string
---@return string|nil tag An empty tag does not count.
function M.hash_tag(key)
  return key:match("^[^{]*{([^}]+)}")
end

---@param key string
---@return integer slot
function M.of(key)
  local text = M.hash_tag(key) or key
  local crc = 0
  for at = 1, #text do
    crc = (crc << 8 & 0xffff) ~ CRC16[crc >> 8 ~ text:byte(at)]
  end
  return crc % M.COUNT
end

---@class holt.RedisEndpoint
---@field host string
---@field port integer
---@field id? string Its node id.
---@field hostname? string The name that it announces beside its address.

---@param value any
---@param min integer
---@param max integer
---@return boolean
local function is_within(value, min, max)
  return math.type(value) == "integer" and value >= min and value <= max
end

---@param host any An empty or null host means the server that has answered.
---@param port any
---@param answering_host string
---@return holt.RedisEndpoint|nil endpoint Nil if the server does not know it: it then says "?", or port 0.
local function endpoint_of(host, port, answering_host)
  if not is_within(port, 1, 65535) then
    return nil
  elseif host == "" or type(host) == "userdata" then
    return { host = answering_host, port = port }
  elseif type(host) == "string" and host:find("^[%w_.:%%-]+$") then
    return { host = host, port = port }
  end
end

---@class holt.RedisRedirection: holt.RedisEndpoint
---@field kind "MOVED"|"ASK"
---@field slot integer

---Read an error such as "MOVED 3999 10.0.0.2:6379". Servers write an IPv6 address with or without brackets.
---@param text string
---@param answering_host string
---@return holt.RedisRedirection|nil
function M.parse_redirection(text, answering_host)
  local kind, slot, host, port = text:match("^(%u+) (%d+) (%S*):(%d+)$")
  if (kind ~= "MOVED" and kind ~= "ASK") or not is_within(tonumber(slot), 0, M.COUNT - 1) then
    return nil
  end
  local endpoint = endpoint_of(host:match("^%[(.+)%]$") or host, tonumber(port), answering_host)
  return endpoint and { kind = kind, slot = tonumber(slot), host = endpoint.host, port = endpoint.port }
end

---@class holt.RedisSlotRange
---@field first integer
---@field last integer
---@field primary? holt.RedisEndpoint
---@field servers holt.RedisEndpoint[] The primary and its replicas.

---@param node any A server in the reply to CLUSTER SLOTS: host, port, node id, and a list of further names and values.
---@param answering_host string
---@return holt.RedisEndpoint|nil
local function parse_node(node, answering_host)
  local endpoint = type(node) == "table" and endpoint_of(node[1], node[2], answering_host)
  if not endpoint then
    return nil
  end
  endpoint.id = type(node[3]) == "string" and node[3] or nil
  local fields = type(node[4]) == "table" and node[4] or {}
  for at = 1, #fields, 2 do
    if fields[at] == "hostname" and type(fields[at + 1]) == "string" then
      endpoint.hostname = fields[at + 1]
    end
  end
  return endpoint
end

---Read the reply to CLUSTER SLOTS.
---@param reply any
---@param answering_host string
---@return holt.RedisSlotRange[]|nil ranges Nil if the reply is malformed.
function M.parse_ranges(reply, answering_host)
  if type(reply) ~= "table" then
    return nil
  end
  local ranges = {}
  local slot_count = 0
  for i, row in ipairs(reply) do
    if type(row) ~= "table" or not is_within(row[1], 0, M.COUNT - 1) or not is_within(row[2], row[1], M.COUNT - 1) then
      return nil
    end
    local range = { first = row[1], last = row[2], servers = {} }
    for at = 3, #row do
      local endpoint = parse_node(row[at], answering_host)
      if endpoint then
        table.insert(range.servers, endpoint)
      end
      if endpoint and at == 3 then
        range.primary = endpoint
      end
    end
    ranges[i] = range
    slot_count = slot_count + range.last - range.first + 1
  end
  return slot_count <= M.COUNT and ranges or nil
end

return M
