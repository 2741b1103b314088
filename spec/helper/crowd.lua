--- Peers that misbehave, for specs: they speak just enough of the protocol (docs/internals/protocol.md) to be in the way. Each runs in
-- a task of the spec until `stop()`.
local core = require("holt.core")

local M = {}

local HELLO, RESUME, PING, START, EVENT = 1, 2, 4, 8, 16
local BUS = 3
local REQUIRED_FEATURES = 0xf1
local made = 0

---A frame as bytes.
---@param kind integer
---@param lane integer
---@param body string
---@return string
function M.frame(kind, lane, body)
  local features = kind == HELLO and REQUIRED_FEATURES or 0
  return string.pack("<I4BBBBI4", #body, kind, 0, lane, 0, features) .. body
end

---What a node says to be taken; each call is another node.
---@return string bytes
---@return integer boot
function M.greeting()
  made = made + 1
  local boot = made + 1000
  local hello = "holt" .. string.pack("<I2I8I8I8I8I4I4I4s1s1", 1, boot, boot, boot, 0, 60000, 1 << 20, 4 << 20, "bad" .. made, "holt")
  local bytes = M.frame(HELLO, 0, hello) .. M.frame(RESUME, 0, ("\0"):rep(40)) .. M.frame(START, 0, string.pack("<I8", boot))
  return bytes, boot
end

---An event of that node.
---@param boot integer
---@param number integer
---@param payload string
---@return string
function M.event(boot, number, payload)
  local name, subject = "bad", "bad.event"
  local head = string.pack("<I8I8BBBB", boot, number, 0, 0, #name, #subject)
  return M.frame(EVENT, BUS, head .. name .. subject .. payload)
end

---@class spec.Crowd
---@field connections integer Made so far.
local Crowd = {}
Crowd.__index = Crowd

---Run `behave(crowd, i)` in `count` tasks, again and again.
---@param address string
---@param count integer
---@param behave fun(crowd: spec.Crowd, i: integer)
---@return spec.Crowd
function M.new(address, count, behave)
  local self = setmetatable({ address = address, tasks = {}, streams = {}, connections = 0 }, Crowd)
  for i = 1, count do
    self.tasks[i] = core.go(function()
      while not self.is_over do
        behave(self, i)
        core.sleep(0.001)
      end
    end)
  end
  return self
end

---Connect and say `first`; nil when that fails.
---@param first? string
function Crowd:connect(first)
  local stream = not self.is_over and core.connect(self.address, 5)
  if not stream then
    return nil
  end
  self.connections = self.connections + 1
  self.streams[stream] = true
  if first then
    stream:write(first)
  end
  return stream
end

function Crowd:close(stream)
  self.streams[stream] = nil
  stream:close(true)
end

function Crowd:stop()
  self.is_over = true
  for _, task in ipairs(self.tasks) do
    task:cancel()
  end
  for _, task in ipairs(self.tasks) do
    task:join()
  end
  for stream in pairs(self.streams) do
    stream:close(true)
  end
end

--- Behaviours -----------------------------------------------------------------------------------------------------------

---Sends events as fast as the node takes them, beyond every window, and comes back when it is cut.
function M.flood(crowd)
  local greeting, boot = M.greeting()
  local stream, number = crowd:connect(greeting), 0
  while stream do
    local batch = {}
    for i = 1, 500 do
      number = number + 1
      batch[i] = M.event(boot, number, "x")
    end
    if not stream:write(table.concat(batch)) then
      crowd:close(stream)
      return
    end
    core.sleep(0)
  end
end

---Is a good client: takes the node's answers, and comes back after a while when it is turned away.
function M.client(crowd)
  local stream = crowd:connect((M.greeting()))
  if stream then
    while stream:read(1 << 16) do end -- luacheck: ignore 542
    crowd:close(stream)
    crowd.turned_away = (crowd.turned_away or 0) + 1
  end
  core.sleep(math.random() * 0.4)
end

---Begins a handshake and says no more.
function M.stall(crowd)
  local stream = crowd:connect(M.greeting():sub(1, 20))
  if stream then
    stream:read(1) -- until the node has had enough
    crowd:close(stream)
  end
end

---Begins a frame of 8 MB, sends `size` bytes of it, and waits.
function M.huge(size)
  return function(crowd)
    local stream = crowd:connect((M.greeting()))
    if stream and stream:write(string.pack("<I4BBBBI4", 8000000, EVENT, 0, BUS, 0, 0) .. ("x"):rep(size)) then
      while stream:read(1 << 16) do end -- luacheck: ignore 542
    end
    if stream then
      crowd:close(stream)
    end
  end
end

---Sends whole events of 8 MB, and reads nothing.
function M.heavy(crowd)
  local greeting, boot = M.greeting()
  local stream, number, payload = crowd:connect(greeting), 1, ("x"):rep(8000000)
  while stream and stream:write(M.event(boot, number, payload)) do
    number = number + 1
  end
  if stream then
    crowd:close(stream)
  end
end

---Sends the smallest frames there are, each by itself.
function M.tiny(crowd)
  local stream = crowd:connect((M.greeting()))
  local ping = M.frame(PING, 0, "")
  while stream do
    for _ = 1, 200 do
      if not stream:write(ping) then
        crowd:close(stream)
        return
      end
    end
    core.sleep(0)
  end
end

---Opens a connection, and lets go of it when the node does.
function M.knock(crowd)
  local stream = crowd:connect()
  if stream then
    stream:read(1 << 10)
    crowd:close(stream)
  end
end

return M
