--- The servers of a Redis Cluster: a pool of connections for each, and the owner of each slot. For a session it acts as one pool.
--
-- - A server names another owner: that slot changes at once, and all slots are reloaded in the background.
-- - A connection fails: its server is suspect, and gets no command until it answers again. Callers wait, and the slots are reloaded from
--   the known servers in turn, since a dead server sends no MOVED.
-- - A server's slots share no node id with the known ones: its address has passed to another cluster, so it is suspect too.
-- @module holt.redis.cluster.servers
local core = require("holt.core")
local defer = require("holt.util.defer")
local dialers = require("holt.connector.dialer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local slots = require("holt.redis.cluster.slots")
local urls = require("holt.connector.url")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local CONNECT_WAIT = 0.25 -- Seconds that a caller waits for a connection before it checks whether the slot has a new owner.
local RELOAD_PAUSE = 0.1 -- Seconds between two reloads, however many commands ask for one.

---@class holt.RedisServers: holt.RedisPool
---@field private seed holt.RedisPool The first configured server, and the model of all other pools.
---@field package seeds holt.RedisPool[] All configured servers. They stay known, since a name may lead to another server later.
---@field private ids table<string, true> The node ids of the known servers.
---@field private strangers table<holt.RedisPool, holt.Error> The suspects that belong to another cluster.
---@field private pools table<string, holt.RedisPool> By address. Weak: a server that has left is forgotten after its last connection.
---@field package known holt.RedisPool[]
---@field private primaries holt.RedisPool[]
---@field private owners table<integer, holt.RedisPool> By slot.
---@field private is_loaded boolean
---@field private suspects table<holt.RedisPool, true>
---@field private ask_at table<holt.RedisPool, number> The earliest time for the next CLUSTER SLOTS to a server.
---@field private reload_at number The earliest time for the next reload.
---@field private turn integer The position in `known` of the server of the last reload.
---@field private answered holt.WaitQueue Woken by each answer to CLUSTER SLOTS; with its error, if the slots were never loaded.
local Servers = {}
Servers.__index = Servers

--- The owners of slots -------------------------------------------------------------------------------------------------

---@param endpoint holt.RedisEndpoint
---@return holt.RedisPool
function Servers:at(endpoint)
  local address = urls.address(endpoint.host, endpoint.port)
  local pool = self.pools[address]
  if not pool then
    pool = self.seed:sibling(endpoint.host, endpoint.port)
    pool:accept_name(endpoint.host)
    for i = 2, #self.seeds do -- A seed may announce only its address, and have a certificate for its name.
      pool:accept_name(self.seeds[i].host)
    end
    self.pools[address] = pool
  end
  pool:accept_name(endpoint.hostname)
  return pool
end

---@private
---@param ranges holt.RedisSlotRange[]
function Servers:adopt(ranges)
  local owners = {}
  local primaries = {}
  local known = lists.joined(self.seeds)
  local is_known = lists.set(known)
  for _, range in ipairs(ranges) do
    local primary = range.primary and self:at(range.primary)
    if primary and not lists.find(primaries, primary) then
      table.insert(primaries, primary)
    end
    for slot = range.first, range.last do
      owners[slot] = primary
    end
    for _, endpoint in ipairs(range.servers) do
      local pool = self:at(endpoint)
      if not is_known[pool] then
        is_known[pool] = true
        table.insert(known, pool)
      end
    end
  end
  self.owners = owners
  self.primaries = primaries
  self.known = known
  self.is_loaded = true
end

---@param ranges holt.RedisSlotRange[]
---@return table<string, true>
local function ids_of(ranges)
  local ids = {}
  for _, range in ipairs(ranges) do
    for _, endpoint in ipairs(range.servers) do
      if endpoint.id then
        ids[endpoint.id] = true
      end
    end
  end
  return ids
end

---Take in a server's reply to CLUSTER SLOTS.
---@param pool holt.RedisPool
---@param reply any
function Servers:learn(pool, reply)
  local ranges = slots.parse_ranges(reply, pool.host)
  local ids = ids_of(ranges or {})
  local can_compare = next(ids) and next(self.ids)
  if can_compare and not lists.any(lists.keys(ids), function(id) return self.ids[id] end) then
    if not self.strangers[pool] then
      local text = "%s belongs to another Redis Cluster than the one this client knows, and gets no command; "
        .. "if the cluster was replaced on purpose, create a new client or restart the node"
      self.strangers[pool] = errors.new("unreachable", text:format(pool.label))
      pool.dialer:tell("error", self.strangers[pool])
    end
    self.suspects[pool] = true
    return
  end
  -- A server that was cut off may not know yet that it has been replaced, and one that was reset knows no slots.
  local is_credible = ranges and ranges[1] and not self.suspects[pool]
  if ranges and (is_credible or not self.is_loaded) then
    self:adopt(ranges)
    self.ids = ids
  end
  self.suspects[pool] = nil
  self.strangers[pool] = nil
end

---@private
---@param pool holt.RedisPool
function Servers:load_from(pool)
  local _ <close> = defer(function()
    self.ask_at[pool] = core.now() + (self.is_loaded and RELOAD_PAUSE or 0)
  end)
  local line = pool:share(0, core.now() + CONNECT_WAIT)
  if not line then
    return
  end
  local reply, err = line:call({ "CLUSTER", "SLOTS" }, core.now() + self.timeout)
  if err and line.state == "over" then
    return
  end
  self:learn(pool, reply)
  if self.is_loaded then
    self.answered:wake_all()
  else
    self.answered:wake_all(nil, err or errors.new("protocol", pool.label .. ": the reply to CLUSTER SLOTS is malformed"))
  end
end

---Ask a server for the slots, in the background.
---@private
---@param pool holt.RedisPool
function Servers:ask(pool)
  if core.now() >= (self.ask_at[pool] or 0) then
    core.go_quiet(self.load_from, self, pool)
    self.ask_at[pool] = math.huge
  end
end

---Ask the next known server for the slots. A silent server holds up no later reload.
function Servers:reload()
  if core.now() >= self.reload_at and not self.is_closed then
    self.reload_at = core.now() + RELOAD_PAUSE
    self.turn = self.turn % #self.known + 1
    self:ask(self.known[self.turn])
  end
end

---@param seconds number
function Servers:reload_if_older(seconds)
  if core.now() >= self.reload_at - RELOAD_PAUSE + seconds then
    self:reload()
  end
end

---@param pool holt.RedisPool
---@return boolean
function Servers:is_primary(pool)
  return lists.find(self.primaries, pool) ~= nil
end

---@param redirection holt.RedisRedirection A MOVED.
function Servers:move(redirection)
  self.owners[redirection.slot] = self:at(redirection)
  self:reload()
end

---A connection to this server has failed.
---@param pool holt.RedisPool
function Servers:suspect(pool)
  self.suspects[pool] = true
  self:reload()
end

---@return integer[] slots One of each primary.
function Servers:slot_of_each()
  local list, is_listed = {}, {}
  for slot = 0, slots.COUNT - 1 do
    local owner = self.owners[slot]
    if owner and not is_listed[owner] then
      is_listed[owner] = true
      table.insert(list, slot)
    end
  end
  return list
end

---@private
---@return holt.RedisPool
function Servers:any()
  local function is_trusted(pool)
    return not self.suspects[pool]
  end
  return lists.first(self.primaries, is_trusted) or lists.first(self.known, is_trusted) or self.seed
end

---The shared connection to the owner of a slot.
---@param slot? integer Nil: any server.
---@param deadline number
---@param target? holt.RedisPool It is tried before the owner.
---@return holt.RedisLine|nil
---@return holt.Error? err Nothing was sent.
function Servers:reach(slot, deadline, target)
  while true do
    local pool = target or self.owners[slot] or self:any()
    local limit = math.min(deadline, core.now() + CONNECT_WAIT)
    local line, err = pool:share(0, limit)
    if line and self.is_loaded and not self.suspects[pool] then
      return line
    elseif line then
      self:ask(pool)
      self:reload()
      local _, refusal = self.answered:wait(math.min(deadline, core.now() + RELOAD_PAUSE))
      if refusal then
        return nil, refusal
      end
    elseif self.is_closed or core.now() < limit then -- An early return of `share` means that the server has refused.
      self:reload() -- The address may belong to another service by now.
      return nil, err
    elseif not errors.has_code(err, "busy") then
      self:suspect(pool)
      target = nil
    end
    if core.now() >= deadline then
      err = err or self.strangers[pool]
      return nil, err or errors.new("timeout", ("%s: no answer within %g s; the command was not sent"):format(pool.label, self.timeout))
    end
  end
end

--- As one pool ---------------------------------------------------------------------------------------------------------

function Servers:share(_, deadline)
  return self:reach(nil, deadline)
end

function Servers.give_back(_, line)
  line.pool:give_back(line)
end

function Servers:authenticate(words, deadline)
  while true do
    local pool = self:any()
    local limit = math.min(deadline, core.now() + CONNECT_WAIT)
    local reply, err = pool:authenticate(words, limit)
    if reply then
      self:remember("AUTH", words)
      return reply
    elseif dialers.is_refusal(err) or core.now() < limit or core.now() >= deadline then
      return nil, err
    end
    self:suspect(pool)
  end
end

function Servers:remembers(name, words)
  return self.seed:remembers(name, words)
end

function Servers:remember(name, words)
  for _, pool in pairs(self.pools) do
    pool:remember(name, words)
  end
end

function Servers:reset()
  for _, pool in pairs(self.pools) do
    pool:reset()
  end
end

function Servers:status()
  local total = self.seed:status()
  for _, pool in pairs(self.pools) do
    if pool ~= self.seed then
      local status = pool:status()
      total.connected = total.connected or status.connected
      total.connections = total.connections + status.connections
      total.waiting = total.waiting + status.waiting
      total.problem = total.problem or status.problem
    end
  end
  return total
end

function Servers:close()
  self.is_closed = true
  for _, pool in pairs(self.pools) do
    pool:close()
  end
  self.answered:wake_all()
end

---@param seed holt.RedisPool
---@param others holt.RedisEndpoint[] Further configured servers.
---@return holt.RedisServers
function M.new(seed, others)
  local self = setmetatable({
    host = seed.host,
    port = seed.port,
    label = seed.label,
    timeout = seed.timeout,
    stats = seed.stats,
    is_closed = false,
    seed = seed,
    pools = setmetatable({ [urls.address(seed.host, seed.port)] = seed }, { __mode = "v" }),
    seeds = { seed },
    ids = {},
    strangers = setmetatable({}, { __mode = "k" }),
    primaries = {},
    owners = {},
    is_loaded = false,
    suspects = setmetatable({}, { __mode = "k" }),
    ask_at = setmetatable({}, { __mode = "k" }),
    reload_at = 0,
    turn = 0,
    answered = wait_queue.new(),
  }, Servers)
  for _, endpoint in ipairs(others) do
    table.insert(self.seeds, self:at(endpoint))
  end
  self.known = self.seeds
  return self
end

return M
