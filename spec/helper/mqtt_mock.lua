--- A scripted MQTT broker in this process, for the answers and announcements that mosquitto cannot be made to give.
local holt = require("holt")

local M = {}

local NAMES = { "connect", [3] = "publish", [4] = "puback", [8] = "subscribe", [12] = "ping" }
local servers = {}

---A packet of fewer than 128 bytes.
function M.packet(first, rest)
  return string.pack("Bs1", first, rest)
end

function M.connack(reason, properties)
  return M.packet(0x20, string.pack("BBs1", 0, reason, properties or ""))
end

---The answer to a PUBLISH of QoS 1 or 2.
function M.puback(reason, rest, first)
  local _, number = string.unpack(">s2c2", rest)
  return M.packet(first & 4 > 0 and 0x50 or 0x40, number .. string.char(reason))
end

function M.suback(reason, rest)
  return M.packet(0x90, rest:sub(1, 2) .. string.char(0, reason))
end

function M.disconnect(reason)
  return M.packet(0xE0, string.char(reason, 0))
end

local USUAL = {
  connect = function() return M.connack(0) end,
  publish = function(rest, first) return first & 6 > 0 and M.puback(0, rest, first) end,
  subscribe = function(rest) return M.suback(1, rest) end,
  ping = function() return M.packet(0xD0, "") end,
}

local function read_packet(connection)
  local first, length, shift = connection:read_exactly(1), 0, 0
  while first do
    local byte = (connection:read_exactly(1) or "\0"):byte()
    length, shift = length | (byte & 127) << shift, shift + 7
    if byte < 128 then
      return first:byte(), length > 0 and connection:read_exactly(length) or "", 1 + shift // 7 + length
    end
  end
end

---@param answers table<string, fun(rest: string, first: integer, connection: table): string?> By the name of a packet.
---@param address? string
---@return { port: integer, url: string, sizes: table<string, integer[]> } mock `sizes`: of the packets that have come, by name.
function M.start(answers, address)
  local sizes = { connect = {}, publish = {}, puback = {}, subscribe = {}, ping = {}, other = {} }
  local server = assert(holt.net.listen(address or "127.0.0.1:0", function(connection)
    for first, rest, size in read_packet, connection do
      local name = NAMES[first >> 4] or "other"
      local answer = answers[name] or USUAL[name]
      table.insert(sizes[name], size)
      connection:write(answer and answer(rest, first, connection) or "")
    end
  end))
  servers[#servers + 1] = server
  return { port = tonumber(server.address:match("%d+$")), url = "mqtt://" .. server.address, sizes = sizes }
end

function M.stop_all()
  while servers[1] do
    table.remove(servers):close()
  end
end

return M
