--- LuaSocket's TCP object: a master, which `connect` makes a client and `listen` a server.
-- A client reads and writes the stream of its connection itself, because LuaSocket has partial results.
-- @module holt.net.socket.tcp
local common = require("holt.net.socket.common")
local core = require("holt.core")
local net = require("holt.net")
local scope = require("holt.script.scope")

local M = {}

local PIECE = 64 * 1024 -- bytes that `send` hands over at a time
local LINE_MAX = 128 * 1024 * 1024
local NOT_CONNECTED = "Socket is not connected"

local Tcp = common.class()

---@param family? string
---@return table
function M.new(family)
  return common.new(Tcp, { family = family or "inet4", received = 0, sent = 0, born = core.now() })
end

---@param self table
---@param connection any
---@return table
local function adopt(self, connection)
  self.connection, self.stream, connection.holder = connection, connection.stream, self
  self.family = select(3, common.split(connection:peer())) == "inet6" and "inet6" or "inet4"
  return self
end

--- Clients -------------------------------------------------------------------------------------------------------------

-- In a task of its own, so that it goes on after a time-out, as a connect of the system does.
---@param self table
---@param address string
local function dial(self, address)
  local connection, err = net.connect(address)
  self.dialling, self.dial_error = nil, err and common.word(err)
  if connection then
    adopt(self, connection)
  end
end

---Wait for a `connect` that is under way.
---@param self table
---@param left fun(): number|nil
---@return string|nil problem Why the socket has no stream.
local function await_stream(self, left)
  if self.dialling then
    self.dialling:join(left())
  end
  if self.stream then
    return nil
  end
  return self.is_closed and "closed" or self.dialling and "timeout" or common.take_dial_error(self) or NOT_CONNECTED
end

-- After a time-out, a further call tells how the attempt has ended.
function Tcp:connect(host, port)
  local address = common.address(host, port)
  if self.is_closed then
    return nil, "closed"
  elseif self.connection and not self.owes_result then
    return nil, "already connected"
  elseif self.bound then
    return nil, "holt cannot connect from a bound address"
  elseif not (self.connection or self.dialling or self.dial_error) then
    self.dialling = core.go(scope.within, scope.context(), dial, self, address)
  end
  local problem = await_stream(self, common.countdown(self))
  self.owes_result = problem ~= nil
  if problem then
    return nil, problem
  end
  return 1
end

function Tcp:send(data, first, last)
  data = type(data) == "number" and tostring(data) or data
  first, last = first or 1, last or -1
  first, last = math.max(1, first < 0 and #data + first + 1 or first), math.min(#data, last < 0 and #data + last + 1 or last)
  local left = common.countdown(self)
  local problem = await_stream(self, left)
  if problem then
    return nil, problem, first - 1
  end
  for at = first, last, PIECE do
    local piece = data:sub(at, math.min(last, at + PIECE - 1))
    local ok, err = self.stream:write(piece, left())
    if not ok then
      return nil, common.word(err), at - 1
    end
    self.sent = self.sent + #piece
  end
  local ok, err = self.stream:flush(left()) -- at a time-out the last piece leaves in the background
  if not ok and err.code ~= "timeout" then
    return nil, common.word(err), last - (last - first) % PIECE - 1
  end
  return math.max(last, first - 1)
end

---@param stream holt.Stream
---@param count integer
---@param left fun(): number|nil
---@return string bytes
---@return holt.Error? err
local function read_count(stream, count, left)
  local pieces = {}
  while count > 0 do
    local size = math.min(count, LINE_MAX)
    local piece, err = stream:read_between(size, size, left()) -- The bytes stay in the stream until all have come, so a cancel loses none.
    if not piece then
      pieces[#pieces + 1] = stream:read_between(0, size)
      return table.concat(pieces), err
    end
    pieces[#pieces + 1], count = piece, count - #piece
  end
  return table.concat(pieces)
end

function Tcp:receive(pattern, prefix)
  pattern, prefix = pattern or "*l", prefix or ""
  local count, letter = tonumber(pattern), tostring(pattern):match("^%*?([la])")
  if not (letter or count and count >= 0) then
    error("bad argument #1 to 'receive' (invalid receive pattern)", 2)
  end
  local left = common.countdown(self)
  local problem = await_stream(self, left)
  if problem then
    return nil, problem, prefix
  end
  local bytes, err
  if letter == "l" then
    bytes, err = self.stream:read_until("\n", LINE_MAX, left())
    bytes = bytes or self.stream:read_between(0, LINE_MAX)
    self.received = self.received + #bytes + (err and 0 or 1)
    bytes = bytes:gsub("\r", "")
  else
    bytes, err = read_count(self.stream, count and math.floor(count) - #prefix or math.maxinteger, left)
    self.received = self.received + #bytes
  end
  if err and not (letter == "a" and bytes ~= "" and err.code == "end_of_stream") then
    return nil, common.word(err), prefix .. bytes
  end
  return prefix .. bytes
end

function Tcp:shutdown(mode)
  if self.stream and mode ~= "receive" then
    self.stream:shutdown()
  end
  if self.stream and mode ~= "send" then
    self.stream:hurry()
  end
  return 1
end

-- Not of LuaSocket: in the place of LuaSec, which needs a descriptor.
function Tcp:start_tls(options)
  if not self.connection then
    return nil, NOT_CONNECTED
  end
  local ok, err = self.connection:start_tls(options)
  if not ok then
    return nil, err.message
  end
  return 1
end

--- Servers -------------------------------------------------------------------------------------------------------------

-- The port opens here, so that `getsockname` knows it before `listen`.
function Tcp:bind(host, port)
  if self.is_closed or self.connection or self.bound then
    return nil, self.is_closed and "closed" or "Invalid argument"
  end
  local server, err = net.listen(common.address(host, port), { insecure = common.is_insecure })
  if not server then
    return nil, common.word(err)
  end
  ---@cast server holt.ServerState
  self.bound, server.holder = server, self
  return 1
end

function Tcp:listen()
  if not self.bound then
    return nil, "bind the socket before it listens"
  end
  self.server = self.bound
  return 1
end

function Tcp:accept()
  if not self.server then
    error("calling 'accept' on bad self (tcp{server} expected)", 2)
  end
  local connection, err = self.accepted, nil
  if not connection then
    connection, err = self.server:accept(common.countdown(self)())
  end
  self.accepted = nil
  if not connection then
    return nil, common.word(err)
  end
  return adopt(M.new(), connection)
end

--- Both ----------------------------------------------------------------------------------------------------------------

function Tcp:getpeername()
  if not self.stream or self.is_closed then
    return nil, NOT_CONNECTED
  end
  return common.split(self.stream:peer())
end

function Tcp:getsockname()
  if self.bound then
    return common.split(self.bound.address)
  elseif not self.stream then
    return "0.0.0.0", 0, "inet"
  end
  return common.split(common.address(self.stream:near()))
end

function Tcp:getstats()
  return self.received, self.sent, core.now() - self.born
end

function Tcp:setstats(received, sent, age)
  self.received, self.sent, self.born = received or self.received, sent or self.sent, age and core.now() - age or self.born
  return 1
end

function Tcp:dirty()
  return self.stream ~= nil and self.stream:state() > 0
end

function Tcp:close()
  self.is_closed = true
  if self.dialling then
    self.dialling:cancel()
  end
  for _, name in ipairs({ "connection", "accepted", "bound" }) do
    if self[name] then
      self[name]:close()
    end
  end
  return 1
end

function Tcp:__tostring()
  return ("tcp{%s}: %p"):format(self.connection and "client" or self.server and "server" or "master", self)
end

--- For select ----------------------------------------------------------------------------------------------------------

---@param is_writing boolean
---@return boolean
function Tcp:is_ready(is_writing)
  if not self.stream then
    return self.dial_error ~= nil or not is_writing and self.accepted ~= nil
  end
  local unread, _, _, has_ended, is_choked = self.stream:state()
  return is_writing and not is_choked or not is_writing and (unread > 0 or has_ended)
end

---Wait until it is ready, or never will be.
---@param is_writing boolean
function Tcp:await(is_writing)
  if self.dialling then
    self.dialling:join()
  end
  if self.stream and is_writing then
    self.stream:flush()
  elseif self.stream then
    self.stream:read_between(1, 0)
  elseif self.server and not is_writing then
    self.accepted = self.server:accept()
  end
end

return M
