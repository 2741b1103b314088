--- Ports that stay the spec's own, also while nothing listens at them.
-- The system does not give them away, because they lie outside its range for outgoing connections and for port 0. Other users of the kit
-- do not take them, because each has a claim: a UDP socket at a loopback address that spells the port. The system grants an address to
-- one process, of whichever user, and takes it back when that process ends, so a crash leaves no claim behind.
-- @module holt.test.ports
local core = require("holt.core")
local lists = require("holt.util.lists")
local waiting = require("holt.test.waiting")

local M = {}

local FIRST, LAST = 15000, 65535
local CLAIM = "127.104.%d.%d:14999"
local ATTEMPTS = 1000

local claims = {} -- in the order of their making
local is_avoided = {}

-- The ports that the system chooses from.
local function ephemeral_range()
  local file <close> = io.open("/proc/sys/net/ipv4/ip_local_port_range")
  local low, high = (file and file:read("a") or ""):match("(%d+)%s+(%d+)")
  return tonumber(low) or 32768, tonumber(high) or 60999
end

-- The claim comes first: a trial listener must not get in the way of the port's owner.
local function claim(port)
  if is_avoided[port] then
    return nil, "a topology names it"
  end
  local socket, err = core.udp(CLAIM:format(port >> 8, port & 255), false)
  if not socket then
    return nil, err
  end
  claims[#claims + 1] = { socket = socket, port = port }
  local listener, refusal = core.listen("127.0.0.1:" .. port)
  if listener then
    listener:close()
  end
  return listener ~= nil, refusal
end

local function claim_row(first, count)
  local before = #claims
  for port = first, first + count - 1 do
    local ok, err = claim(port)
    if not ok then
      M.release_after(before)
      return nil, err
    end
  end
  return true
end

---Reserve ports of 127.0.0.1 in a row.
---@param count integer
---@return integer first
function M.reserve(count)
  if type(count) ~= "number" or not math.tointeger(count) or count < 1 or count > LAST - FIRST then
    waiting.fail(("test.free_ports: expected how many ports, such as 3; got %s"):format(tostring(count)))
  end
  local low, high = ephemeral_range()
  local ok, err
  for attempt = 1, 2 * ATTEMPTS do
    local first = FIRST + core.random() % (LAST - FIRST + 2 - math.tointeger(count))
    if first + count <= low or first > high or attempt > ATTEMPTS then -- the system's range may leave no room
      ok, err = claim_row(first, math.tointeger(count))
      if ok then
        return first
      end
    end
  end
  error(("there are no %d free ports in a row: %s"):format(count, tostring(err)), 2)
end

---Reserve a port.
---@return string address Such as "127.0.0.1:20417".
function M.address()
  return "127.0.0.1:" .. M.reserve(1)
end

---Reserve this port if it is free, and else another. One that the spec has reserved stays.
---@param port integer
---@return integer
function M.prefer(port)
  if lists.find_by(claims, "port", port) or claim_row(port, 1) then
    return port
  end
  return M.reserve(1)
end

---Never reserve the port of this address. A dial of it leads to the node that has it in a topology.
---@param address string
function M.avoid(address)
  is_avoided[tonumber(address:match(":(%d+)$")) or 0] = true
end

---How many ports are reserved.
---@return integer
function M.count()
  return #claims
end

---Release all ports but the first `count`.
---@param count integer
function M.release_after(count)
  while #claims > count do
    table.remove(claims).socket:close()
  end
end

return M
