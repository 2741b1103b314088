--- The network between the nodes of a spec: proxies that can be cut, healed and slowed down, pair by pair and way by way.
-- Each node listens behind a door and tells others the door's address. Who dials is read from the hello of the link; where it is
-- encrypted, the system tells which process has the other end. The kit runs this module in a process of its own, so that a spec that
-- is busy does not hold up the nodes; lua/holt/test/links.lua is its other half.
-- @module holt.test.network
local core = require("holt.core")
local tables = require("holt.util.tables")
local wait_queue = require("holt.util.wait_queue")
local waiting = require("holt.test.waiting")

local M = {}

local MAGIC, NAME_AT = "holt", 50 -- bytes of a hello in front of the name; see runtime/net/wire/handshake.c
local TLS = "\22\3\1" -- how a TLS connection begins
local ANYBODY = "*"
local HELD_MAX = 1 << 20 -- bytes on their way through a slow link; then the sender waits
local SEGMENT = 0.005 -- seconds that one read takes on a link with limited bandwidth

---@class holt.test.Network
---@field connections integer Accepted so far.
---@field resets integer Connections that `reset_after` has ended.
---@field private allowances integer[] Bytes that each of the next connections may carry.
---@field private is_closed? boolean
---@field private cuts table<string, "hard"|"silent"|false> By "from to"; names have no spaces.
---@field private delays table<string, number|false> Seconds, by "from to".
---@field private rates table<string, integer|false> Bytes a second, by "from to".
---@field private uplinks table<string, integer|false> Bytes a second, by "from".
---@field private free_at table<string, number> When a way or an uplink has passed all that it was given.
---@field private counts table<string, integer> Bytes, by "from to".
---@field package held holt.WaitQueue The tasks that wait behind a cut.
---@field private doors table<string, table> By the name of the node.
---@field private pids table<integer, string> Names of nodes by process.
---@field private unnamed table<string, true> Names of the nodes that are starting, and whose process is not known yet.
---@field private named holt.WaitQueue The tasks that wait until all processes are known.
---@field private dialers table<string, true> Names of the nodes that have dialled.
local Network = {}
Network.__index = Network

---@return holt.test.Network
function M.new()
  return setmetatable({ cuts = {}, delays = {}, rates = {}, uplinks = {}, free_at = {}, counts = {}, doors = {}, pids = {}, pairs = {},
    held = wait_queue.new(), connections = 0, resets = 0, allowances = {}, dialers = {}, unnamed = {},
    named = wait_queue.new() }, Network)
end

-- --- Rules for pairs of nodes -----------------------------------------------------------------------------------

-- What holds for the way from one node to another; a rule for this pair wins over one for all links of a node.
local function find(rules, from, to)
  local own = rules[from .. " " .. to]
  if own ~= nil then
    return own
  end
  return rules[from .. " " .. ANYBODY] or rules[ANYBODY .. " " .. to]
end

-- Set a rule for one way. One for all links of a node takes the place of those for its pairs.
local function set(rules, from, to, value)
  for way in pairs(rules) do
    local a, b = way:match("^(.*) (.*)$")
    if (to == ANYBODY and a == from) or (from == ANYBODY and b == to) then
      rules[way] = nil
    end
  end
  rules[from .. " " .. to] = value
end

-- --- Who dials --------------------------------------------------------------------------------------------------

-- A port as /proc/net/tcp writes it.
local function hex_port(address)
  return ("%04X"):format(tonumber(address:match(":(%d+)$")))
end

-- The TCP socket that is connected from one address to another. Connections to different addresses can come from the same port.
local function find_inode(from, to)
  local row = ("^%%s*%%d+: %%x+:%s %%x+:%s %%x+ %%S+ %%S+ %%S+ +%%d+ +%%d+ ([1-9]%%d*)"):format(hex_port(from), hex_port(to))
  local sockets <close> = assert(io.open("/proc/net/tcp"))
  for line in sockets:lines() do
    local inode = line:match(row)
    if inode then
      return inode
    end
  end
end

-- The name of the known process that has the other end of a connection. All links stand still meanwhile, so this must be quick:
-- a member dials again after half a second, and a slow search would then never catch up.
local function find_dialer(self, near, door)
  if door.address:find("^unix:") then
    return self.pids[near:peer_pid()]
  end
  local inode = find_inode(near:peer(), door.address)
  for pid, name in pairs(inode and self.pids or {}) do
    if core.has_link_to(("/proc/%d/fd"):format(pid), ("socket:[%s]"):format(inode)) then
      return name
    end
  end
end

-- The others dial a node that has ended many times a second. Only a cut makes it matter who they are.
local function refuses_all(self, door)
  local is_closed = not door.target and not door.is_expected
  return is_closed and next(self.cuts) == nil
end

-- A process can dial before `know` has named it.
local function process_behind(self, near, door)
  if refuses_all(self, door) then
    return "?"
  end
  local name = find_dialer(self, near, door)
  if not name and next(self.unnamed) then
    self.named:wait_until(function() return next(self.unnamed) == nil end, core.now() + waiting.timeout)
    name = find_dialer(self, near, door)
  end
  return name or "?"
end

-- The first bytes of a connection, and the name of who dials; nil when it ends before.
local function greet(self, near, door)
  local first = ""
  while true do
    local at = first:find(MAGIC, 1, true)
    if first:sub(1, #TLS) == TLS then
      return first, process_behind(self, near, door)
    elseif at and #first >= at + NAME_AT and #first > at + NAME_AT + first:byte(at + NAME_AT) then
      return first, (string.unpack("<s1", first, at + NAME_AT))
    end
    local data = near:read(1 << 16)
    if not data then
      return nil
    end
    first = first .. data
  end
end

-- --- One connection ---------------------------------------------------------------------------------------------

-- Wait until bytes may pass; false where the cut ends connections.
local function pass(self, from, to)
  while true do
    local cut = find(self.cuts, from, to)
    if cut == "hard" or self.is_closed then
      return false
    elseif not cut then
      return true
    end
    self.held:wait()
  end
end

local function close(pair)
  pair.near:close(true)
  pair.far:close(true)
end

-- Write as much as the allowance of the connection admits; false when the connection has to end.
local function write(self, pair, target, data)
  local left = pair.allowance
  pair.allowance = left - #data
  if #data < left then
    return target:write(data) and true or false
  elseif left > 0 then
    self.resets = self.resets + 1
    target:write(data:sub(1, left))
  end
  return false
end

-- Write the chunks of `queue` when they are due.
local function deliver(self, pair, queue, target, from, to)
  while true do
    while #queue == 0 do
      if queue.is_over then
        return
      end
      queue.filled:shut()
      queue.filled:wait()
    end
    local chunk = queue[1]
    local delay = chunk.due - core.now()
    if delay > 0 then
      core.sleep(delay)
    end
    if not pass(self, from, to) or not write(self, pair, target, chunk.data) then
      queue.is_over = true
      queue.drained:open()
      close(pair)
      return
    end
    table.remove(queue, 1)
    queue.bytes = queue.bytes - #chunk.data
    queue.drained:open()
  end
end

-- Queue bytes at a bottleneck, and return when they will have passed it. It makes up for a timer that was a little late.
local function occupy(self, neck, rate, bytes)
  if not rate then
    return 0
  end
  self.free_at[neck] = math.max(self.free_at[neck] or 0, core.now() - SEGMENT) + bytes / rate
  return self.free_at[neck]
end

-- Read no faster than the way and the uplink of the sender allow.
local function read(self, source, from, to)
  local way, slowest = from .. " " .. to, math.min(find(self.rates, from, to) or math.huge, self.uplinks[from] or math.huge)
  local data = source:read(math.ceil(math.min(1 << 16, slowest * SEGMENT)))
  if data then
    self.counts[way] = (self.counts[way] or 0) + #data
    local passed = math.max(occupy(self, way, find(self.rates, from, to), #data), occupy(self, from, self.uplinks[from], #data))
    if passed > core.now() then
      core.sleep(math.max(0, passed - core.now()))
    end
  end
  return data
end

local function pump(self, pair, source, target, from, to)
  local queue = { bytes = 0, filled = core.gate(), drained = core.gate() }
  local writer = core.go(deliver, self, pair, queue, target, from, to)
  while not queue.is_over do
    local data = read(self, source, from, to)
    if not data then
      break
    end
    queue[#queue + 1] = { data = data, due = core.now() + (find(self.delays, from, to) or 0) }
    queue.bytes = queue.bytes + #data
    queue.filled:open()
    while queue.bytes > HELD_MAX and not queue.is_over do
      queue.drained:shut()
      queue.drained:wait()
    end
  end
  queue.is_over = true
  queue.filled:open()
  writer:join()
  pass(self, from, to) -- the end of a connection does not pass a cut either
  close(pair)
  self.pairs[pair] = nil
end

local function serve(self, near, door)
  self.connections = self.connections + 1
  local first, dialer = greet(self, near, door)
  if dialer then
    self.dialers[dialer] = true
  end
  local is_open = first and pass(self, dialer, door.name) and pass(self, door.name, dialer)
  while is_open and door.is_expected do
    door.changed:wait()
  end
  local far = is_open and door.target and core.connect(door.target, waiting.timeout)
  if not far then
    near:close(true)
    return
  end
  local pair = { near = near, far = far, names = { dialer, door.name }, allowance = table.remove(self.allowances, 1) or math.maxinteger }
  self.pairs[pair] = true
  if not write(self, pair, far, first) then
    close(pair)
  end
  core.go(pump, self, pair, near, far, dialer, door.name)
  core.go(pump, self, pair, far, near, door.name, dialer)
end

-- --- Doors ------------------------------------------------------------------------------------------------------

---A door to the node `name`. Without a target, connections wait until `aim` gives one.
---@param name string
---@param address? string Default: a free port of 127.0.0.1.
---@param target? string
---@return string address
function Network:door(name, address, target)
  local listener = assert(core.listen(address or "127.0.0.1:0"))
  local door = { name = name, target = target, is_expected = not target, changed = core.gate(), listener = listener,
    address = listener:address() }
  if self.doors[name] then -- of a node that is gone
    self.doors[name].listener:close()
  end
  self.doors[name] = door
  core.go(function()
    for near in function() return listener:accept() end do
      core.go(serve, self, near, door)
    end
  end)
  return door.address
end

---Where a door leads. Without a target it refuses connections; with "expected" they wait for the next target.
---@param name string
---@param target? string
function Network:aim(name, target)
  local door = self.doors[name]
  door.is_expected = target == "expected"
  door.target = not door.is_expected and target or nil
  if door.is_expected then
    door.changed:shut()
  else
    door.changed:open()
  end
end

---The process of a node is about to start. Connections to its door wait for `aim`, and encrypted ones to any door for `know`.
---@param name string
function Network:expect(name)
  self:aim(name, "expected")
  self.unnamed[name] = true
end

---Say which process a node is.
---@param name string
---@param pid integer
function Network:know(name, pid)
  self.pids[pid] = name
  self.unnamed[name] = nil
  self.named:wake_all()
end

---Whether a node of this name has a door, or has dialled one.
---@param name string
---@return boolean
function Network:knows(name)
  return self.doors[name] ~= nil or self.dialers[name] ~= nil
end

---Close all doors and end all connections.
function Network:close()
  self.is_closed = true
  for name, door in pairs(self.doors) do
    door.listener:close()
    self:aim(name)
  end
  for pair in pairs(self.pairs) do
    close(pair)
  end
  self.held:wake_all()
end
Network.__close = Network.close

-- --- Faults -----------------------------------------------------------------------------------------------------

-- Run f(from, to) for each way between two lists, in both directions unless told.
local function each_way(from, to, is_one_way, f)
  for _, a in ipairs(from) do
    for _, b in ipairs(to) do
      if a ~= b then
        f(a, b)
        if not is_one_way then
          f(b, a)
        end
      end
    end
  end
end

---No byte passes between the nodes of one list and those of the other; "*" stands for all. Connections are held up, as by a
---network that drops packets; with `is_hard` they end at once, and new ones are refused.
---@param from string[]
---@param to string[]
---@param given? { one_way?: boolean, is_hard?: boolean, spared?: string[] } The ways among the nodes of `spared` stay as they are.
function Network:cut(from, to, given)
  given = given or {}
  local kept = {}
  each_way(given.spared or {}, given.spared, true, function(a, b)
    kept[a .. " " .. b] = find(self.cuts, a, b) or false
  end)
  each_way(from, to, given.one_way, function(a, b)
    set(self.cuts, a, b, given.is_hard and "hard" or "silent")
  end)
  tables.assign(self.cuts, kept)
  for pair in pairs(self.pairs) do
    local a, b = pair.names[1], pair.names[2]
    if find(self.cuts, a, b) == "hard" or find(self.cuts, b, a) == "hard" then
      close(pair)
    end
  end
  self.held:wake_all()
end

---Reset each of the next `count` connections when it has carried 1 to `bytes_max` bytes, in both directions together.
---@param count integer
---@param bytes_max integer
---@param seed integer The same seed draws the same numbers of bytes.
function Network:reset_after(count, bytes_max, seed)
  for i = 1, count do
    seed = (seed * 6364136223846793005 + 1442695040888963407) & math.maxinteger
    self.allowances[i] = (seed >> 24) % bytes_max + 1
  end
end

---Let bytes pass between the nodes of two lists again; without lists between all.
---@param from? string[]
---@param to? string[]
---@param given? { one_way?: boolean }
function Network:heal(from, to, given)
  if not from then
    self.cuts = {}
  else
    each_way(from, to, given and given.one_way, function(a, b)
      set(self.cuts, a, b, false) -- Unlike nil, it overrides a cut of all links of a node.
    end)
  end
  self.held:wake_all()
end

---Bytes between the nodes of two lists take this long, each way.
---@param from string[]
---@param to string[]
---@param seconds number 0 ends the delay.
function Network:delay(from, to, seconds)
  each_way(from, to, false, function(a, b)
    set(self.delays, a, b, seconds > 0 and seconds or false)
  end)
end

---At most so many bytes a second pass between the nodes of two lists, on each link and each way.
---@param from string[]
---@param to string[]
---@param rate integer 0 ends the limit.
function Network:throttle(from, to, rate)
  each_way(from, to, false, function(a, b) self:throttle_way(a, b, rate) end)
end

---@param from string
---@param to string|false false: the uplink, which all ways from that node share.
---@param rate integer
function Network:throttle_way(from, to, rate)
  if to then
    set(self.rates, from, to, rate > 0 and rate)
  else
    self.uplinks[from] = rate > 0 and rate
  end
end

---The bytes that one node has sent to another, without the hellos of its dials.
---@param from string
---@param to string
---@return integer
function Network:bytes(from, to)
  return self.counts[from .. " " .. to] or 0
end

---The ways between these nodes on which no bytes pass, or none come back.
---@param names string[]
---@return string[] ways "from to"
function Network:cut_ways(names)
  local ways = {}
  for _, from in ipairs(names) do
    for _, to in ipairs(names) do
      if from ~= to and (find(self.cuts, from, to) or find(self.cuts, to, from)) then
        ways[#ways + 1] = from .. " " .. to
      end
    end
  end
  return ways
end

return M
