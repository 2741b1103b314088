--- The host of one map's owners at one node. It has the offer, the partitions and the service for calls.
--
-- A key has an owner here while it exists, its partition is open, and the host has a registration. A reload replaces only the
-- registration, so no key moves. Without a registration the host hands its partitions over, and ends.
-- @module holt.owners.host
local backoff = require("holt.util.backoff")
local claims = require("holt.owners.claims")
local core = require("holt.core")
local errors = require("holt.errors")
local indexed_list = require("holt.util.indexed_list")
local keys = require("holt.owners.keys")
local log_limit = require("holt.script.log_limit")
local owner = require("holt.owners.owner")
local quota = require("holt.cluster.quota")
local register = require("holt.owners.register")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RETRY_MIN, RETRY_MAX = 0.05, 0.5 -- Seconds until a loop that has failed runs again.
local STARTS_PER_TURN = 8 -- Thousands of functions in one turn of the loop would keep the offer from being renewed.

---@class holt.Node
---@field owner_hosts? table<string, holt.OwnerHost> By the name of the map.

---@class holt.OwnerPartition
---@field number integer
---@field keys table<string, true> Encoded.
---@field owners table<string, holt.Activation> By encoded key.
---@field revision? integer Of this host's latest claim.
---@field is_open? boolean Owners may start. Only a new claim opens a closed partition.

---@class holt.OwnerHost
---@field id string
---@field node holt.Node
---@field map holt.Map
---@field ttl number
---@field registration? holt.OwnerRegistration
---@field partitions holt.OwnerPartition[]
---@field owners table<string, holt.Activation> Those of all partitions.
---@field owner_count integer
---@field start_queue holt.IndexedList The encoded keys whose owners are yet to start.
---@field start_requested holt.WaitQueue
---@field waiting_calls integer
---@field offer_number integer
---@field held_until number The `core.now()` before which the offer cannot expire.
---@field cluster_id? integer The cluster that has the offer. One that was restored from a backup has another id, and older data.
---@field may_serve boolean The rules of the node's certificate allow its service.
---@field has_offer? boolean
---@field has_keys? boolean The map has been listed once.
---@field needs_balance? boolean
---@field has_ended? boolean
---@field changed holt.WaitQueue
---@field key_task? holt.Task
local Host = {}
Host.__index = Host

local host_count = 0

---@return string
function Host:offer_id()
  return self.id .. "/" .. self.offer_number
end

---@return boolean
function Host:is_held()
  return core.now() < self.held_until and core.cluster_id(self.node) == self.cluster_id
end

function Host:request_balance()
  self.needs_balance = true
  self.changed:wake_all()
end

---@return boolean
function Host:wants_keys()
  return self.registration ~= nil and self.may_serve
end

---@param node holt.Node
---@param name string Of the map.
---@param id string Of the host.
---@return string|nil
local function serve_denial(node, name, id)
  if node.own_rules and not node.own_rules:allow("serve", register.subject_of(name, id)) then
    return ("map:own: this node may not serve '%s' (rules of its certificate)"):format(register.subject_of(name, "*"))
  end
end

---A renewed certificate can have other rules. A host that no other node can call must not keep a share.
function Host:follow_rules()
  local denial = serve_denial(self.node, self.map.name, self.id)
  local may_serve = denial == nil
  if may_serve == self.may_serve then
    return
  end
  self.may_serve = may_serve
  if denial then
    core.log("warn", ("%s: %s, so it hands its keys over"):format(self.node.name, denial))
  end
  self:request_balance()
end

--- Keys ----------------------------------------------------------------------------------------------------------------

---@param partition holt.OwnerPartition
---@param encoded_key string
---@return boolean
function Host:lacks_owner(partition, encoded_key)
  if not self.registration or not partition.is_open then
    return false
  end
  return partition.keys[encoded_key] ~= nil and self.owners[encoded_key] == nil
end

---@param partition holt.OwnerPartition
---@param encoded_key string
---@param pauses? holt.Backoff
function Host:start_if_due(partition, encoded_key, pauses)
  if self:lacks_owner(partition, encoded_key) then
    local started = owner.start(self, partition, encoded_key, pauses)
    partition.owners[encoded_key] = started
    self.owners[encoded_key] = started
    self.owner_count = self.owner_count + 1
    started.registration.owner_count = started.registration.owner_count + 1
  end
end

---@param partition holt.OwnerPartition
---@param encoded_key string
function Host:request_start(partition, encoded_key)
  if self:lacks_owner(partition, encoded_key) and not self.start_queue:has(encoded_key) then
    self.start_queue:add(encoded_key)
    self.start_requested:wake_all()
  end
end

---@param encoded_key string
function Host:start_if_queued(encoded_key)
  if self.start_queue:remove(encoded_key) then
    self:start_if_due(self.partitions[register.partition_of(encoded_key)], encoded_key)
  end
end

---@param self holt.OwnerHost
local function start_queued(self)
  while true do
    self.start_requested:wait_until(function() return self.start_queue.count > 0 end)
    for _ = 1, math.min(STARTS_PER_TURN, self.start_queue.count) do
      self:start_if_queued(self.start_queue:next())
    end
    if self.start_queue.count == 0 then
      self.start_queue = indexed_list.new() -- An emptied table keeps its memory.
    end
    core.sleep(0)
  end
end

---@param ended holt.Activation
function Host:remove_owner(ended)
  local partition = ended.partition
  partition.owners[ended.encoded_key] = nil
  self.owners[ended.encoded_key] = nil
  self.owner_count = self.owner_count - 1
  ended.registration.owner_count = ended.registration.owner_count - 1
  if ended.pauses then -- The backoff spreads these starts.
    self:start_if_due(partition, ended.encoded_key, ended.pauses)
  else
    self:request_start(partition, ended.encoded_key)
  end
  if not partition.is_open and next(partition.owners) == nil then
    self:request_balance()
  elseif ended.registration.owner_count == 0 then
    self.changed:wake_all()
  end
end

---@param encoded_key string
function Host:add_key(encoded_key)
  local partition = self.partitions[register.partition_of(encoded_key)]
  partition.keys[encoded_key] = true
  self:request_start(partition, encoded_key)
end

---@param encoded_key string
function Host:remove_key(encoded_key)
  self.partitions[register.partition_of(encoded_key)].keys[encoded_key] = nil
  self.start_queue:remove(encoded_key)
  if self.owners[encoded_key] then
    owner.retire(self.owners[encoded_key])
  end
end

--- Partitions ----------------------------------------------------------------------------------------------------------

---@param partition holt.OwnerPartition
---@param revision integer
function Host:open_partition(partition, revision)
  partition.revision = revision
  partition.is_open = self.registration ~= nil
  for encoded_key in pairs(partition.keys) do
    self:request_start(partition, encoded_key)
  end
end

---Its owners end after their calls in flight.
---@param partition holt.OwnerPartition
function Host:close_partition(partition)
  partition.is_open = false
  for _, each in pairs(partition.owners) do
    owner.retire(each)
  end
end

---Its owners end at once, because another node may have it.
---@param partition holt.OwnerPartition
function Host:lose_partition(partition)
  partition.is_open = false
  for _, each in pairs(partition.owners) do
    owner.abort(each)
  end
end

function Host:lose_all()
  local has_lapsed = self.held_until > 0 and core.now() >= self.held_until
  self.held_until = 0
  if has_lapsed and self.owner_count > 0 and log_limit.is_due(self, "lapse") then
    local text = "%s: map '%s': this node has not renewed its share within the ttl of %g s, so its owners are canceled"
    core.log("warn", text:format(self.node.name, self.map.name, self.ttl))
  end
  for _, partition in ipairs(self.partitions) do
    self:lose_partition(partition)
  end
  self:request_balance()
end

--- Start and end -------------------------------------------------------------------------------------------------------

---Run a loop again whenever it ends, until the task is canceled.
---@param self holt.OwnerHost
---@param loop fun(host: holt.OwnerHost)
local function keep_running(self, loop)
  local _ <close> = quota.use_reserve()
  local pauses = backoff.new(RETRY_MIN, RETRY_MAX)
  while true do
    local ok, err = pcall(loop, self)
    if errors.has_code(err, "canceled") then
      return
    end
    local is_expected = ok or errors.is_transient(err, "closed", "compacted")
    if not is_expected and log_limit.is_due(self, "loop") then
      core.log("warn", ("%s: map '%s': this node cannot own keys: %s"):format(self.node.name, self.map.name, errors.text(err)))
    end
    if self.registration and (self.map.closed or not self.node:is_open()) then
      self.registration.stop()
    end
    pauses:sleep()
  end
end

---@param self holt.OwnerHost
---@param service integer
local function live(self, service)
  local tasks = {}
  for i, loop in ipairs({ claims.renew, claims.expire, claims.follow, claims.balance, start_queued }) do
    tasks[i] = core.go(keep_running, self, loop)
  end
  self.changed:wait_until(function() return not self.registration and self.owner_count == 0 end)
  self.node.owner_hosts[self.map.name] = nil
  table.insert(tasks, self.key_task)
  for _, task in ipairs(tasks) do
    task:cancel()
  end
  if self.has_keys and self.node:is_open() then
    register.of(self.map):remove(self:offer_id()) -- If this fails, the offer expires.
  end
  core.node_unserve(self.node, service)
  self.has_ended = true
  self.changed:wake_all()
end

---From now on, keys start with this registration's function.
---@param registration holt.OwnerRegistration
function Host:attach(registration)
  if self.key_task and self.map ~= registration.map then
    self.key_task:cancel()
    self.key_task = nil
  end
  self.registration = registration
  self.map = registration.map
  self.ttl = registration.ttl
  self.key_task = self.key_task or core.go(keep_running, self, keys.follow)
  self:request_balance()
end

---End the owners of this registration. Unless another one has replaced it, the keys go to other nodes.
---@param registration holt.OwnerRegistration
function Host:detach(registration)
  if self.registration == registration then
    self.registration = nil
    for _, partition in ipairs(self.partitions) do
      self:close_partition(partition)
    end
    self:request_balance()
  end
  for _, each in pairs(self.owners) do
    if each.registration == registration then
      owner.retire(each)
    end
  end
end

---Get or create the host of a map. The caller attaches a registration before it waits.
---@param map holt.Map
---@return holt.OwnerHost|nil
---@return holt.Error? err
function M.of(map)
  local node = map.node
  node.owner_hosts = node.owner_hosts or {}
  if node.owner_hosts[map.name] then
    return node.owner_hosts[map.name]
  end
  host_count = host_count + 1
  local self = setmetatable({
    id = node.boot .. "-" .. host_count,
    node = node,
    partitions = {},
    owners = {},
    owner_count = 0,
    start_queue = indexed_list.new(),
    start_requested = wait_queue.new(),
    waiting_calls = 0,
    offer_number = 1,
    held_until = 0,
    may_serve = true,
    changed = wait_queue.new(),
  }, Host)
  for number = 1, register.PARTITIONS do
    self.partitions[number] = { number = number, keys = {}, owners = {} }
  end
  local denial = serve_denial(node, map.name, self.id)
  if denial then
    core.log("warn", node.name .. ": " .. denial)
    return errors.fail("denied", denial)
  end
  local service, err = core.node_serve(node, register.subject_of(map.name, self.id), function(encoded_key, request)
    if not self.owners[encoded_key] then -- A key that is called starts ahead of the others.
      self:start_if_queued(encoded_key)
    end
    return owner.answer(self.owners[encoded_key], request)
  end)
  if not service then
    return nil, err
  end
  node.owner_hosts[map.name] = self
  core.go(live, self, service)
  return self
end

return M
