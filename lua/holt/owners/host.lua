--- The host of one map's owners at one node. It has the offer, the partitions and the service for calls.
--
-- A key has an owner here while it exists, its partition is open, and the host has a registration. A reload replaces only the
-- registration, so no key moves. Without a registration the host hands its partitions over, and ends.
-- @module holt.owners.host
local backoff = require("holt.util.backoff")
local claims = require("holt.owners.claims")
local core = require("holt.core")
local errors = require("holt.errors")
local keys = require("holt.owners.keys")
local log_limit = require("holt.script.log_limit")
local owner = require("holt.owners.owner")
local quota = require("holt.cluster.quota")
local register = require("holt.owners.register")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RETRY_MIN, RETRY_MAX = 0.05, 0.5 -- Seconds until a loop that has failed runs again.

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
---@field waiting_calls integer
---@field offer_number integer
---@field held_until number The `core.now()` before which the offer cannot expire.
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
  return core.now() < self.held_until
end

function Host:request_balance()
  self.needs_balance = true
  self.changed:wake_all()
end

--- Keys ----------------------------------------------------------------------------------------------------------------

---@param partition holt.OwnerPartition
---@param encoded_key string
---@param pauses? holt.Backoff
function Host:start_if_due(partition, encoded_key, pauses)
  local is_due = self.registration and partition.is_open and partition.keys[encoded_key]
  if is_due and not self.owners[encoded_key] then
    local started = owner.start(self, partition, encoded_key, pauses)
    partition.owners[encoded_key] = started
    self.owners[encoded_key] = started
    self.owner_count = self.owner_count + 1
    started.registration.owner_count = started.registration.owner_count + 1
  end
end

---@param ended holt.Activation
function Host:remove_owner(ended)
  local partition = ended.partition
  partition.owners[ended.encoded_key] = nil
  self.owners[ended.encoded_key] = nil
  self.owner_count = self.owner_count - 1
  ended.registration.owner_count = ended.registration.owner_count - 1
  self:start_if_due(partition, ended.encoded_key, ended.pauses)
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
  self:start_if_due(partition, encoded_key)
end

---@param encoded_key string
function Host:remove_key(encoded_key)
  self.partitions[register.partition_of(encoded_key)].keys[encoded_key] = nil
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
    self:start_if_due(partition, encoded_key)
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
  self.held_until = 0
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
  for i, loop in ipairs({ claims.renew, claims.expire, claims.follow, claims.balance }) do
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
    waiting_calls = 0,
    offer_number = 1,
    held_until = 0,
    changed = wait_queue.new(),
  }, Host)
  for number = 1, register.PARTITIONS do
    self.partitions[number] = { number = number, keys = {}, owners = {} }
  end
  local subject = register.subject_of(map.name, self.id)
  if node.own_rules and not node.own_rules:allow("serve", subject) then -- It would take a share that no other node can call.
    local text = ("map:own: this node may not serve '%s' (rules of its certificate)"):format(register.subject_of(map.name, "*"))
    core.log("warn", node.name .. ": " .. text)
    return errors.fail("denied", text)
  end
  local service, err = core.node_serve(node, subject, function(encoded_key, request)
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
