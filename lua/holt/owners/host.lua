--- The host of one map's owners at one node. It has the offer, the partitions and the service for calls.
--
-- A key has an owner here while it exists, its partition is open, and the host has a registration. A reload replaces only the
-- registration, so no key moves. Without a registration the host hands its partitions over, and ends.
--
-- The states of a partition:
--
--   closed ──a new claim──> open ──close──> closing ──its calls end, or drain_timeout──> closed
--                            └──────────────────┴──────lose──────────────────────────────────┘
--
-- In a closing partition only owners with calls keep running, and a call in flight may start another: see answer.lua.
-- @module holt.owners.host
local answer = require("holt.owners.answer")
local backoff = require("holt.util.backoff")
local claims = require("holt.owners.claims")
local core = require("holt.core")
local defer = require("holt.util.defer")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local failures = require("holt.owners.failures")
local indexed_list = require("holt.util.indexed_list")
local keys = require("holt.owners.keys")
local log_limit = require("holt.script.log_limit")
local offers = require("holt.owners.offer")
local owner = require("holt.owners.owner")
local pacing = require("holt.owners.pacing")
local quota = require("holt.cluster.quota")
local register = require("holt.owners.register")
local report = require("holt.owners.report")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RETRY_MIN, RETRY_MAX = 0.05, 0.5 -- Seconds until a loop that has failed runs again.

---@class holt.Node
---@field owner_hosts? table<string, holt.OwnerHost> By the name of the map.

---@class holt.OwnerPartition
---@field number integer
---@field state "open"|"closing"|"closed"
---@field keys table<string, integer> Revisions, by encoded key.
---@field owners table<string, holt.Activation> By encoded key.
---@field calls table<holt.Activation, holt.OwnerCall> Those in flight.
---@field revision? integer Of this host's latest claim.
---@field timer? holt.Task It ends the state "closing".
---@field has_unknown_write? boolean That write may still arrive, so no owner may load its state before the next claim.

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
---@field opened_queue holt.IndexedList Opened partitions. Their keys join `start_queue` one partition at a time, to spare the loop.
---@field start_requested holt.WaitQueue
---@field end_queue holt.IndexedList The partitions that have obsolete owners.
---@field end_requested holt.WaitQueue
---@field is_ending_owners? boolean Owners of a partition that has left `end_queue` are yet to retire.
---@field save_count integer The writes in flight of canceled owners.
---@field saves_ended holt.WaitQueue
---@field is_withdrawn? boolean Its node is leaving the cluster.
---@field waiting_calls integer
---@field offer holt.OwnerOffer
---@field register_copy? holt.RegisterCopy
---@field written_revision integer Of its last write of claims.
---@field failures holt.OwnerFailures
---@field may_serve boolean The rules of the node's certificate allow its service.
---@field has_keys? boolean The map has been listed once.
---@field needs_balance? boolean
---@field has_ended? boolean
---@field changed holt.WaitQueue
---@field key_task? holt.Task
---@field key_watch? holt.Watch The latest, unless it has missed changes.
local Host = {}
Host.__index = Host

local host_count = 0

function Host:request_balance()
  self.needs_balance = true
  self.changed:wake_all()
end

---@return boolean
function Host:wants_keys()
  return self.registration ~= nil and self.may_serve and not self.is_withdrawn
end

---Whether another node offers to take keys, as far as this one knows.
---@return boolean
function Host:has_successor()
  for key, entry in pairs(self.register_copy and self.register_copy.entries or {}) do
    local is_open_offer = type(key) == "string" and entry.value
    if is_open_offer and entry.value ~= self.node.name then
      return true
    end
  end
  return false
end

---Hand all keys over, or with false take a share again.
---@param is_withdrawn boolean
function Host:withdraw(is_withdrawn)
  self.is_withdrawn = is_withdrawn
  self:request_balance()
end

---Wait until the host has released all its claims.
---@param deadline number
function Host:await_release(deadline)
  self.changed:wait_until(function() return not claims.has_any(self) end, deadline)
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

--- Owners --------------------------------------------------------------------------------------------------------------

---@param encoded_key string
---@return holt.OwnerPartition
function Host:partition_of(encoded_key)
  return self.partitions[register.partition_of(encoded_key)]
end

---@param partition holt.OwnerPartition
---@param encoded_key string
---@return boolean
function Host:lacks_owner(partition, encoded_key)
  if not self.registration or partition.state ~= "open" then
    return false
  end
  return partition.keys[encoded_key] ~= nil and self.owners[encoded_key] == nil
end

---Start the owner of a key that has none, unless the key is absent.
---@param partition holt.OwnerPartition
---@param encoded_key string
---@param registration holt.OwnerRegistration
---@param pauses? holt.Backoff
function Host:start_owner(partition, encoded_key, registration, pauses)
  assert(not self.owners[encoded_key], "internal error: the key has an owner")
  if partition.keys[encoded_key] then
    local started = owner.start(registration, partition, encoded_key, pauses)
    partition.owners[encoded_key] = started
    self.owners[encoded_key] = started
    self.owner_count = self.owner_count + 1
    registration.owner_count = registration.owner_count + 1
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

---Start a key now, if it should have an owner here and has none.
---@param encoded_key string
function Host:start_if_due(encoded_key)
  local partition = self:partition_of(encoded_key)
  self.start_queue:remove(encoded_key)
  if self:lacks_owner(partition, encoded_key) then
    self:start_owner(partition, encoded_key, assert(self.registration))
  end
end

---@return string|nil encoded_key The next key to start.
function Host:next_start()
  while self.start_queue.count == 0 and self.opened_queue.count > 0 do
    local partition = self.opened_queue:next()
    self.opened_queue:remove(partition)
    for encoded_key in pairs(partition.keys) do
      self:request_start(partition, encoded_key)
    end
  end
  return self.start_queue:next()
end

---Have the obsolete owners of a partition retired soon.
---@param partition holt.OwnerPartition
function Host:request_ends(partition)
  if next(partition.owners) and not self.end_queue:has(partition) then
    self.end_queue:add(partition)
    self.end_requested:wake_all()
  end
end

---@param self holt.OwnerHost
local function end_save(self)
  self.save_count = self.save_count - 1
  if self.save_count == 0 then
    self.saves_ended:wake_all()
  end
end

---Count a write of a canceled owner, until the result is closed. The next wave of ends waits for it.
---@return holt.Guard
function Host:count_save()
  self.save_count = self.save_count + 1
  return defer(end_save, self)
end

---@param ended holt.Activation
function Host:remove_owner(ended)
  local partition = ended.partition
  local registration = ended.registration
  local encoded_key = ended.encoded_key
  partition.owners[encoded_key] = nil
  self.owners[encoded_key] = nil
  self.owner_count = self.owner_count - 1
  registration.owner_count = registration.owner_count - 1
  registration.ending[ended] = nil
  if ended.call then -- A call that ignores its cancel must not hold up the partition.
    self:end_call(ended)
  end
  if ended.pauses and not ended.key_loss and self:lacks_owner(partition, encoded_key) then
    self:start_owner(partition, encoded_key, assert(self.registration), ended.pauses) -- The backoff spreads these starts.
  else
    self.failures:remove(encoded_key)
    self:request_start(partition, encoded_key)
  end
  if partition.state == "closed" and next(partition.owners) == nil then
    self:request_balance()
  elseif registration.owner_count == 0 then
    self.changed:wake_all()
  end
end

---@param encoded_key string
---@return "starting"|"running"|"serving"|"failing"|"ending"|nil state Nil unless this node has the key.
---@return string? error Of a failing key.
function Host:state_of(encoded_key)
  local found = self.owners[encoded_key]
  local err = self.failures:error_of(encoded_key)
  if err then
    return "failing", err
  elseif not found then
    return self:lacks_owner(self:partition_of(encoded_key), encoded_key) and "starting" or nil
  elseif found.state ~= "active" or found.partition.state ~= "open" then
    return "ending"
  end
  return found.handler and "serving" or "running"
end

---@class holt.OwnersStatus
---@field map string
---@field keys integer
---@field failing? integer
---@field failing_keys? holt.FailingKey[]

---@return holt.OwnersStatus
function Host:status()
  local status = { map = self.map.name, keys = self.owner_count }
  local count, first = self.failures:summary()
  if count > 0 then
    status.failing = count
    status.failing_keys = first
  end
  return status
end

--- Keys ----------------------------------------------------------------------------------------------------------------

---@param self holt.OwnerHost
---@param partition holt.OwnerPartition
---@param encoded_key string
---@param reason "removed"|"changed"
local function forget_key(self, partition, encoded_key, reason)
  partition.keys[encoded_key] = nil
  self.start_queue:remove(encoded_key)
  if self.owners[encoded_key] then
    owner.lose_key(self.owners[encoded_key], reason)
  end
end

---Record a key from a full listing. Its owner restarts if the revision differs.
---@param encoded_key string
---@param revision integer
function Host:list_key(encoded_key, revision)
  local partition = self:partition_of(encoded_key)
  local found = self.owners[encoded_key]
  if found and partition.keys[encoded_key] ~= revision then
    forget_key(self, partition, encoded_key, "changed")
    owner.retire(found)
  end
  partition.keys[encoded_key] = revision
  self:request_start(partition, encoded_key)
end

---The key was inserted or updated. A listing, or a write of its owner, may have told the host of a later revision already.
---@param encoded_key string
---@param revision integer
function Host:write_key(encoded_key, revision)
  local partition = self:partition_of(encoded_key)
  partition.keys[encoded_key] = math.max(revision, partition.keys[encoded_key] or 0)
  self:request_start(partition, encoded_key)
  if self.owners[encoded_key] then
    owner.notify(self.owners[encoded_key])
  end
end

---@param encoded_key string
---@param revision integer Of the removal.
function Host:remove_key(encoded_key, revision)
  local partition = self:partition_of(encoded_key)
  local found = self.owners[encoded_key]
  if revision < (partition.keys[encoded_key] or 0) then
    return
  end
  forget_key(self, partition, encoded_key, "removed")
  if found then
    owner.retire(found)
  end
end

---@param is_gone fun(encoded_key: string, revision: integer): boolean
function Host:remove_keys(is_gone)
  for _, partition in ipairs(self.partitions) do
    for encoded_key, revision in pairs(partition.keys) do
      if is_gone(encoded_key, revision) then
        forget_key(self, partition, encoded_key, "removed")
        self:request_ends(partition)
      end
    end
  end
end

---An owner has written its own key. Its next commit need not wait until the watch has brought that change.
---@param writer holt.Activation
---@param revision integer
function Host:note_own_write(writer, revision)
  if not writer.key_loss then
    self:write_key(writer.encoded_key, revision)
  end
end

---Only a new claim makes sure that a write with an unknown outcome cannot arrive later.
---@param writer holt.Activation
function Host:note_unknown_write(writer)
  writer.has_unknown_write = true
  writer.partition.has_unknown_write = true
  self:close_partition(writer.partition)
  owner.retire(writer)
end

--- Partitions ----------------------------------------------------------------------------------------------------------

---@param partition holt.OwnerPartition
---@param revision integer
function Host:open_partition(partition, revision)
  partition.revision = revision
  partition.has_unknown_write = nil
  if self.registration then
    partition.state = "open"
  end
  if not self.opened_queue:has(partition) then
    self.opened_queue:add(partition)
    self.start_requested:wake_all()
  end
end

---@param self holt.OwnerHost
---@param partition holt.OwnerPartition
local function finish_closing(self, partition)
  if partition.timer then
    partition.timer:cancel()
    partition.timer = nil
  end
  partition.state = "closed"
  self:request_ends(partition)
end

---Its idle owners end now, and the others after their calls.
---@param partition holt.OwnerPartition
function Host:close_partition(partition)
  if partition.state ~= "open" then
    return
  end
  local busy = next(partition.calls)
  if not busy then
    return finish_closing(self, partition)
  end
  partition.state = "closing"
  self:request_ends(partition)
  local seconds = math.min(busy.registration.drain_timeout, drain.work_deadline_of(self.node) - core.now())
  partition.timer = core.go(function()
    core.sleep(math.max(0, seconds))
    partition.timer = nil
    if partition.state == "closing" then
      finish_closing(self, partition)
    end
  end)
end

---The owner has no call in flight any more.
---@param each holt.Activation
function Host:end_call(each)
  local partition = each.partition
  partition.calls[each] = nil
  if partition.state ~= "closing" then
    return
  elseif next(partition.calls) == nil then
    finish_closing(self, partition)
  else
    self:request_ends(partition)
  end
end

---Its owners end at once, because another node may have it.
---@param partition holt.OwnerPartition
function Host:lose_partition(partition)
  finish_closing(self, partition)
  for _, each in pairs(partition.owners) do
    owner.fence(each, "lost")
    owner.abort(each)
  end
end

function Host:lose_all()
  local has_lapsed = self.offer:give_up()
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
  for i, loop in ipairs({ offers.keep, claims.follow, claims.balance, pacing.start_keys, pacing.end_owners }) do
    tasks[i] = core.go(keep_running, self, loop)
  end
  self.changed:wait_until(function() return not self.registration and self.owner_count == 0 end)
  self.node.owner_hosts[self.map.name] = nil
  table.insert(tasks, self.key_task)
  for _, task in ipairs(tasks) do
    task:cancel()
  end
  if self.offer.id and self.node:is_open() then
    register.of(self.map):remove(self.offer.id) -- If this fails, the offer expires.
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
  self.offer:recheck()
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
  for _, partition in ipairs(self.partitions) do
    self:request_ends(partition)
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
    opened_queue = indexed_list.new(),
    start_requested = wait_queue.new(),
    end_queue = indexed_list.new(),
    end_requested = wait_queue.new(),
    save_count = 0,
    saves_ended = wait_queue.new(),
    waiting_calls = 0,
    written_revision = 0,
    failures = failures.new(map),
    may_serve = true,
    changed = wait_queue.new(),
  }, Host)
  self.offer = offers.new(self)
  for number = 1, register.PARTITIONS do
    self.partitions[number] = { number = number, state = "closed", keys = {}, owners = {}, calls = {} }
  end
  local denial = serve_denial(node, map.name, self.id)
  if denial then
    core.log("warn", node.name .. ": " .. denial)
    return errors.fail("denied", denial)
  end
  local service, err = core.node_serve(node, register.subject_of(map.name, self.id), function(encoded_key, request, is_nested)
    if encoded_key == report.REQUEST then
      return report.answer(self, request)
    end
    return answer.answer(self, encoded_key, request, is_nested)
  end)
  if not service then
    return nil, err
  end
  node.owner_hosts[map.name] = self
  core.go(live, self, service)
  return self
end

return M
