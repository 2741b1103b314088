--- LuaSocket's UDP object, on `holt.net.udp`. It is either bound (`setsockname`, `sendto`) or connected (`setpeername`).
-- @module holt.net.socket.udp
local common = require("holt.net.socket.common")
local udp = require("holt.net.udp")

local M = {}

local SIZE = 8192 -- bytes of a datagram that `receive` returns by default

local Udp = common.class()

---@param family? string
---@return table
function M.new(family)
  return common.new(Udp, { family = family or "inet4" })
end

---@param self table
---@param socket table|nil
---@param err? holt.Error
---@return 1|nil
---@return string?
local function use(self, socket, err)
  if not socket then
    return nil, common.word(err)
  elseif self.socket then
    self.socket:close()
  end
  self.socket, self.datagram = socket, nil
  return 1
end

function Udp:setsockname(host, port)
  local ok, problem = use(self, udp.listen(common.address(host, port), { insecure = common.is_insecure }))
  self.is_bound = self.is_bound or ok
  return ok, problem
end

function Udp:setpeername(host, port)
  if self.is_bound then
    return nil, "holt cannot connect from a bound address"
  elseif host == "*" then
    return use(self, udp.listen(":0"))
  end
  return use(self, udp.connect(common.address(host, port)))
end

function Udp:send(data)
  if not (self.socket and self.socket.peer) then
    return nil, self.is_closed and "closed" or "Destination address required"
  end
  local ok, err = self.socket:send(data)
  if not ok then
    return nil, common.word(err)
  end
  return #data
end

-- Without `setsockname` it opens no port to all: it connects to the latest receiver, and so hears only that one.
function Udp:sendto(data, host, port)
  local address = common.address(host, port)
  ---@type any, any
  local ok, err = true, nil
  if self.is_closed then
    return nil, "closed"
  elseif self.is_bound then
    ok, err = self.socket:send(data, address)
    return ok and #data, err and common.word(err)
  elseif self.receiver ~= address then
    ok, err = self:setpeername(host, port)
    self.receiver = ok and address
  end
  if not ok then
    return nil, err
  end
  return self:send(data)
end

function Udp:receivefrom(size)
  if not self.socket then
    return nil, self.is_closed and "closed" or "call setsockname, setpeername or sendto first"
  end
  local datagram = self.datagram or { self.socket:receive(common.countdown(self)()) }
  self.datagram = nil
  if not datagram[1] then
    return nil, common.word(datagram[2])
  end
  local host, port = common.split(datagram[2])
  return datagram[1]:sub(1, size or SIZE), host, port
end

function Udp:receive(size)
  local data, problem = self:receivefrom(size)
  if not data then
    return nil, problem
  end
  return data
end

function Udp:getsockname()
  return common.split(self.socket and self.socket.address or "0.0.0.0:0")
end

function Udp:getpeername()
  if not (self.socket and self.socket.peer) then
    return nil, "Socket is not connected"
  end
  return common.split(self.socket.peer)
end

function Udp:dirty()
  return self.datagram ~= nil
end

function Udp:close()
  self.is_closed = true
  if self.socket then
    self.socket:close()
  end
  return 1
end

function Udp:__tostring()
  return ("udp{%s}: %p"):format(self.socket and self.socket.peer and "connected" or "unconnected", self)
end

---For select.
---@param is_writing boolean
---@return boolean
function Udp:is_ready(is_writing)
  return is_writing or self.datagram ~= nil
end

function Udp:await()
  self.datagram = self.socket and { self.socket:receive() }
end

return M
