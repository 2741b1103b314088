--- Maps whose entries live in a store outside of the cluster: `node:remote_map(name, { store = holt.redis { … } })`.
--
-- Every operation, including a read, is written into the log. The leader runs it on the store (serve.lua) and commits
-- the answer, which reaches every member: the one that asked returns it to the caller, and all raise the events.
--
-- - No answer until the deadline: `unknown` for a write, which is still carried out once the store answers; `timeout` for a read.
-- - Too many operations wait: `busy`. The store has lost completed writes: `store_lost`, until `resume` or `clear`.
-- - The store belongs to a cluster of another name: `foreign`, until `resume`.
-- @module holt.remote_map
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local functions = require("holt.remote_map.functions")
local maps = require("holt.objects.map")
local messages = require("holt.remote_map.messages")
local object = require("holt.objects.object")
local offices = require("holt.cluster.office")
local options = require("holt.util.options")
local redis = require("holt.redis")
local registry = require("holt.objects.registry")
local scope = require("holt.script.scope")
local serve = require("holt.remote_map.serve")
local tables = require("holt.util.tables")

local M = {}

local decode = require("holt.remote_map.ask").decode
local RULES = tables.merged(maps.RULES, {
  store = { "table" },
  key_codec = { "string|table" },
  value_codec = { "string|table" },
  no_events = { "boolean" },
})
local BATCH_MAX = 1 -- seconds that a handle which stops leading waits for the operations that its store is running
local EVENTS = { "insert", "update", "remove", "clear", "resync", "close" }

---@class holt.RemoteMap: holt.Object
---@field coded userdata The box with the codecs of keys and values; [1] is the box of the log, whose values are bytes.
---@field asked table<integer, table> Operations whose answer this handle waits for, by their number.
---@field store? table Runs the operations when this node leads.
local RemoteMap = object.class({ "ready", "on", "once", "off", "destroy", "close" })

tables.assign(RemoteMap, tables.merged(require("holt.remote_map.read"), (require("holt.remote_map.write"))))

--- Changes from the cluster --------------------------------------------------------------------------------------------

-- The arguments of a listener, from the bytes of a key and of one or two values.
local function decode_change(self, key, first, second)
  if second then
    return decode(self, key, true), decode(self, first), (decode(self, second))
  end
  return decode(self, key, true), (decode(self, first))
end

-- Raise the events of one operation, from its request and the store's answer.
local function tell(self, asked, answer)
  local done, found = messages.answer(answer)
  local events, verb, width = self.events, asked.verb, messages.WRITES[asked.verb]
  if asked.begins and verb ~= "clear" then -- `resume`: the entries may differ from what the events have said
    events:miss(nil)
    return
  elseif not done or answer == "" then
    return
  elseif verb == "clear" then
    events:fire_bounded(0, "clear")
    return
  end
  for i, is_done in ipairs(done) do
    local at = (i - 1) * width + 1
    local key, value, old = asked.texts[at], asked.texts[at + 1], found[i]
    if is_done and verb == "remove_if" then
      old = value
    elseif is_done and verb == "update_if" then
      old = asked.texts[at + 2]
    end
    local bytes = #key + #(value or "") + #(old or "")
    if not is_done then -- luacheck: ignore 542
    elseif verb == "remove" or verb == "remove_if" then
      events:fire_encoded(bytes, "remove", decode_change, self, key, old)
    elseif old then
      events:fire_encoded(bytes, "update", decode_change, self, key, old, value)
    else
      events:fire_encoded(bytes, "insert", decode_change, self, key, value)
    end
  end
end

local function is_heard(events)
  return events:has("insert") or events:has("update") or events:has("remove") or events:has("clear") or events:has("resync")
end

-- Changes of the box of bytes: an "insert" is a request that waits for the store, an "update" has the request and its answer.
function RemoteMap.internal.changed(self, type, key, old, new, count)
  if type == "insert" then
    if self.executor then
      serve.arrived(self.executor, core.number_of_key(key), new)
    end
  elseif type == "update" then
    local has_listeners = is_heard(self.events)
    if not has_listeners and next(self.asked) == nil then
      return
    end
    local asked = messages.asked(old)
    local question = self.asked[asked.nonce]
    if question then
      question.answer = new
      question.changed:wake_all()
    end
    local is_silent = asked.flags & messages.SILENT ~= 0
    local is_announced = not is_silent or (asked.begins and asked.verb ~= "clear")
    if has_listeners and asked.is_write and is_announced then
      tell(self, asked, new)
    end
  else
    local is_destroyed = type == "clear" -- and the operations that waited with it
    for _, question in pairs(self.asked) do
      question.is_missed, question.was_destroyed = true, question.was_destroyed or is_destroyed
      question.changed:wake_all()
    end
    if self.executor then
      serve.missed(self.executor, is_destroyed)
    end
    if not is_destroyed then
      self.events:miss(type == "resync" and count or nil)
    end
  end
end

--- Leading -------------------------------------------------------------------------------------------------------------

-- Stop running operations, behind those that the store is running. Those have so many seconds.
local function leave_office(self, timeout)
  local office, deadline = self.office, core.now() + timeout
  self.office = nil
  local executor = self.executor
  if executor then
    serve.finish(executor)
    executor.changed:wait_until(function() return self.executor ~= executor end, deadline)
  end
  office:close()
  if self.leaving then -- its own predecessor may still be at work
    self.leaving:join(math.max(0, deadline - core.now()))
  end
end

-- While this node leads, one handle of each name runs the operations: one that has a store if there is any, of the newest run.
local function take_office(self, is_successor)
  local node = self.node
  node.remote_maps = node.remote_maps or {}
  local before = node.remote_maps[self.name]
  if not node:is_open() or self.closed or before == self or (before and (not self.store or before.store and not is_successor)) then
    return
  end
  self.leaving = before and before.office and core.go(leave_office, before, math.huge)
  node.remote_maps[self.name] = self
  self.office = offices.new(node, function()
    if self.leaving then
      self.leaving:join()
    end
    serve.run(self)
  end)
  offices.open(self.office)
end

-- It serves the whole cluster, and work under way may need it: so it goes on while its scope drains, and until a successor takes over.
local REMOTE_MAP = scope.kind({
  name = "remote map",
  start = function(self)
    local before = (self.node.remote_maps or {})[self.name]
    take_office(self, before and self.owner and (not before.owner or scope.precedes(before.owner, self.owner)))
  end,
  drain = function(self)
    self.last_batch = self.executor and self.executor.batch -- a drain does not wait for later ones, which may never end
  end,
  work = function(self, visit)
    local is_running = self.last_batch and self.executor and self.executor.batch == self.last_batch
    return is_running and visit(nil, "the store of remote_map '%s'", self.name)
  end,
  close = function(self, reason)
    if reason == "refused" then
      self:close()
    elseif reason ~= "reload" and self.office then
      leave_office(self, BATCH_MAX)
    end
  end,
})

local destroy = RemoteMap.destroy

---Clear the store, then remove the map from the cluster.
---@param opts? { timeout?: number, fence?: integer }
---@return boolean|nil
---@return holt.Error? err
function RemoteMap:destroy(opts)
  local ok, err = object.may_exist(self, core.now() + object.timeout(self, "destroy", opts))
  if ok then
    ok, err = self:clear(opts)
  end
  if err then
    err.outcome = nil -- it would be that of the first step alone
    return nil, err
  elseif not ok then
    return false
  end
  return destroy(self, opts)
end

local close = RemoteMap.close

---Release this handle: its calls under way and later ones return `closed`; the entries stay.
function RemoteMap:close()
  if not close(self) then
    return false
  end
  for _, question in pairs(self.asked) do
    question.changed:wake_all()
  end
  scope.remove(self)
  if self.office then
    self.office:close()
    self.node.remote_maps[self.name] = nil
    for _, other in ipairs(registry.open_objects(self.node, "remote_map", self.name)) do
      take_office(other)
    end
  end
  return true
end

RemoteMap.__close = RemoteMap.close

object.finish(RemoteMap, "remote_map", "kind")

-- The object that runs operations: an adapter for a client of Redis or PostgreSQL, or for the user's functions.
local function store_of(self, given, level)
  local function refuse_if(problem)
    if problem then
      self:close()
      error("node:remote_map: option 'store' " .. problem, level + 2)
    end
  end
  if redis.is_client(given) then
    local stores = require("holt.remote_map.redis")
    refuse_if(stores.problem(given, self.name))
    return stores.new(given)
  elseif package.loaded["holt.postgres"] and require("holt.postgres").is_client(given) then
    return require("holt.remote_map.postgres").new(given)
  elseif given == nil or getmetatable(given) ~= nil and type(given.run) == "function" then
    return given
  end
  refuse_if(functions.problem(given))
  if not given.atomic then
    local text = "%s: the store of remote_map '%s' has no 'atomic' function, so a write may be applied twice when the leader changes"
    core.log("info", text:format(self.node.name, self.name))
  end
  return functions.new(self, given)
end

---A handle without codecs and store, which can `sync` and `clear` any remote map through the leader.
---@param node holt.Node
---@param name string
---@return holt.RemoteMap
local function by_name(node, name)
  local self = object.new(node, RemoteMap, name, { kind = "remote_map", events = EVENTS, options = {} })
  self.views, self.asked, self.agreement = { self[1] }, {}, ""
  self[1] = object.view(self, codecs.raw, codecs.raw)
  self.watched = self[1]
  object.follow(self)
  return self
end

-- Have the leader clear the store of a remote map that this node has not open. A map that no script serves any more must still go,
-- and a lost store may be another cluster's by now: so only a store that answers a read is cleared.
---@param node holt.Node
---@param name string
---@param deadline number
---@return holt.Error|nil
local function clear_store(node, name, deadline)
  local map <close> = by_name(node, name)
  local problem ---@type holt.Error?
  if node:is_leader() then
    problem = errors.new("not_found", "the leader's script does not have the map open")
  else
    local left = math.max(0, deadline - core.now())
    problem = select(2, map:sync(math.min(left, map.timeout) / 2))
  end
  if problem and problem.code == "foreign" then
    return problem
  elseif problem then
    core.log("warn", ("%s: destroy could not remove the entries of remote_map '%s' from its store: %s")
      :format(node.name, name, problem.message))
    return nil
  end
  local _, err = map:clear({ timeout = math.max(0, deadline - core.now()) })
  if err then
    err.outcome = nil -- It would be that of the first step alone.
  end
  return err
end

---`node:destroy` clears the store first, unless it is forced.
---@param node holt.Node
---@param request holt.DestroyRequest
---@param remove holt.Removal
---@return any ok
---@return holt.Error? err
function M.destroy(node, request, remove)
  if request.is_forced then
    return remove()
  end
  local served = registry.open_objects(node, "remote_map", request.name)[1]
  if served then
    return served:destroy({ timeout = math.max(0, request.deadline - core.now()) })
  end
  local err = clear_store(node, request.name, request.deadline)
  if err then
    return nil, err
  end
  return remove()
end

---Get or create; returns at once.
---@param node holt.Node
---@param name string
---@param given? table
---@param level integer
---@return holt.RemoteMap
function M.new(node, name, given, level)
  given = options.check("node:remote_map", given, RULES)
  local key, value = maps.codecs_of("node:remote_map", node, given, level)
  local self = object.new(node, RemoteMap, name, { kind = "remote_map", key = key, value = value, events = EVENTS, options = given })
  self.coded, self.asked, self.is_silent = self[1], {}, given.no_events
  self.views = { self.coded }
  self[1] = object.view(self, codecs.raw, codecs.raw)
  self.watched = self[1]
  self.store = store_of(self, given.store, level)
  object.follow(self)
  self.owner, self.leaving, self.last_batch = scope.current(), false, false
  take_office(self)
  scope.add(REMOTE_MAP, self, node)
  return self
end

return M
