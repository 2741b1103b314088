--- Who listens to what at a shared emitter: `emitter.subscriptions`.
-- @module holt.emitter.subscriptions
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local errors = require("holt.errors")
local habits = require("holt.util.habits")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local send_queue = require("holt.emitter.send_queue")

local M = {}

local object_size = core.object_size

local EVENTS = { "added", "updated", "removed", "resync" }
local UNNAMED = "^" .. ("%x"):rep(16) .. "$" -- A node whose name is not known is shown by its id.

---With `one_per`, the list has only the first subscription of each event or node.
---@alias holt.SubscriptionFilter
---| { event?: string, node?: string, id?: integer, one_per?: "event"|"node", has_meta?: boolean, is_ordered?: boolean }

---@class holt.Subscriptions
local Subscriptions = { __name = "holt.subscriptions" }
Subscriptions.__index = Subscriptions

-- Name of a node; of a member that left, the name it had. Clients come and go, so their names are not kept.
local function name_of(node, id)
  local name = core.cluster_member(node, id)
  if name and core.is_member_id(id) then
    node.member_names[id] = name
  end
  return name or node.member_names[id] or ("%016x"):format(id)
end

-- Iterate over event, id, node name and encoded metadata of the subscriptions in a list of the backend.
local function entries(node, list)
  local at = -3
  return function()
    at = at + 4
    local id = list[at + 1]
    if id then
      return list[at], id, list[at + 2] or name_of(node, id), list[at + 3]
    end
  end
end

-- The filter for an event that a script names. A value that is no string, or has a zero byte, names none.
local function filter_for(event)
  local is_name = type(event) == "string" and not event:find("\0", 1, true)
  return { event = is_name and event or "" }
end

---A node that subscribes to an event.
---@class holt.Receiver
---@field id integer
---@field name string
---@field send_queue? holt.SendQueue None for this node.

---The subscribers of an event. Many events share a list, so it must not be changed.
---@class holt.Receivers
---@field [integer] holt.Receiver
---@field others holt.Receivers The list without this node.
---@field own? holt.Receiver This node.

---At a member: the nodes that subscribe to an event. It keeps each list until the emitter changes.
---@param shared holt.SharedEmitter|table With `is_for_clients`, this node is a receiver like any other.
---@param event string
---@return holt.Receivers|nil
---@return holt.Error? err
function M.receivers(shared, event)
  local index, size, revision = shared.index, object_size(shared[1], true)
  if not size or revision ~= index.revision then
    index.revision, index.receivers = size and revision, {}
  end
  local kept = index.receivers
  if kept[event] then
    return kept[event]
  end
  local list, err = core.emitter_list(shared[1], event)
  if not list then
    return nil, err
  end
  local self_id = not shared.is_for_clients and core.cluster_self(shared.node)
  local receivers = { others = nil } ---@type any
  for i = 1, #list, 4 do
    local id = list[i + 1]
    local receiver = { id = id, name = list[i + 2] or name_of(shared.node, id), send_queue = nil }
    receivers[#receivers + 1] = receiver
    if id == self_id then
      receivers.own = receiver
    else
      receiver.send_queue = send_queue.of(shared.node, id)
    end
  end
  receivers.others = receivers.own and lists.filter(receivers, function(receiver) return receiver.send_queue end) or receivers
  receivers.others.others = receivers.others
  if size and receivers[1] then
    kept[event] = receivers
  end
  return receivers
end

--- Changes -------------------------------------------------------------------------------------------------------------

---One of the subscriptions with the same event and name. `self.namesakes` has a list of them for each such pair, the newest last.
---@class holt.Namesake
---@field id integer
---@field meta any
---@field lacks_meta? boolean A client fetches the metadata only when a listener needs it.

-- The key of `self.names` for a node's id, and of `self.namesakes` for its name.
local function key_of(event, id_or_name)
  return event .. "\0" .. id_or_name
end

-- Fetch a short list. The task of `tell_later` retries through an outage: without the list, listeners would get ids instead of names.
---@param only holt.SubscriptionFilter
---@return any[]|nil
local function fetch_list(self, only)
  local pauses = backoff.new()
  while true do
    local list, err = self.emitter.node.backend.subscriptions(self.emitter, only)
    local may_retry = self.untold ~= nil and errors.is_transient(err)
    if list or not may_retry then
      return list
    end
    pauses:sleep()
  end
end

-- The whole list is not retried without end, because a slow link may never deliver it in time.
---@return any[]|nil
local function fetch_all(self, only)
  local fetch = self.emitter.node.backend.subscriptions
  local list = fetch(self.emitter, only)
  if list then
    return list
  end
  fetch_list(self, { event = "" }) -- No event has this name, so the call only waits for the end of an outage.
  return (fetch(self.emitter, only))
end

local function learn_all(self)
  self.names = {}
  self.namesakes = {}
  local has_meta = self.emitter.node.backend.reads_locally
  for event, id, name, bytes in entries(self.emitter.node, fetch_all(self, { has_meta = has_meta, is_ordered = true }) or {}) do
    self.names[key_of(event, id)] = name
    local namesake = { id = id, lacks_meta = not has_meta }
    if has_meta then
      namesake.meta = object.decode(self.emitter[1], bytes)
    end
    local key = key_of(event, name)
    self.namesakes[key] = self.namesakes[key] or {}
    table.insert(self.namesakes[key], namesake)
  end
end

local function copy(metadata)
  if type(metadata) ~= "table" then
    return metadata
  end
  return (select(2, core.msgpack_decode(assert(core.msgpack_encode(metadata)))))
end

-- Each listener gets metadata of its own.
local function copy_all(event, name, first, second)
  if second ~= nil then
    return event, name, copy(first), copy(second)
  end
  return event, name, copy(first)
end

-- The metadata of a subscription, which a client may have to fetch. If it changes meanwhile, `note_old_meta` has the right value.
---@param event string
---@param namesake holt.Namesake
---@return any
local function meta_of(self, event, namesake)
  if namesake.lacks_meta then
    local revision, meta = core.object_item(self.emitter[1], core.subscription_key(namesake.id, event))
    if revision and namesake.lacks_meta then
      return meta
    end
  end
  return namesake.meta
end

-- A change has arrived, and earlier ones may still wait to be told. They need the metadata that it has replaced.
local function note_old_meta(self, type, event, old, _, id)
  if type ~= "update" and type ~= "remove" then
    return
  end
  local name = self.names[key_of(event, id)]
  local namesake = name and lists.find_by(self.namesakes[key_of(event, name)] or {}, "id", id)
  if namesake and namesake.lacks_meta then
    namesake.meta = old
    namesake.lacks_meta = false
  end
end

-- Listeners see only the newest subscription of an event and name. The list of `learn_all` may contain this change already.
local function tell_newest(self, type, event, name, old, new, id, bytes)
  local function fire(what, ...)
    self.handlers:fire_encoded(bytes, what, copy_all, event, name, ...)
  end
  local key = key_of(event, name)
  local before = self.namesakes[key] or {}
  local group = lists.filter(before, function(namesake) return namesake.id ~= id end)
  local shown = before[#before]
  local other = group[#group]
  if type ~= "remove" then
    table.insert(group, { id = id, meta = new })
  end
  self.namesakes[key] = group[1] and group
  if type == "insert" then
    if other then
      fire("removed", meta_of(self, event, other))
    end
    fire("added", new)
  elseif shown and shown.id ~= id then
    if type == "update" then
      fire("updated", new, meta_of(self, event, shown))
    end
  elseif type == "update" then
    fire("updated", new, old)
  else
    fire("removed", old)
    if other then
      fire("added", meta_of(self, event, other))
    end
  end
end

-- The cluster forgets the name of a client together with its subscriptions, so `names` keeps it for each subscription until `removed`.
local function tell(self, type, event, old, new, id, bytes)
  local handlers, shared = self.handlers, self.emitter
  if type ~= "insert" and type ~= "update" and type ~= "remove" then
    learn_all(self)
    return type ~= "begin" and handlers:miss(type == "resync" and id or nil)
  end
  local key = key_of(event, id)
  if type ~= "remove" and not self.names[key] and not core.cluster_member(shared.node, id) then
    for its_event, its_id, name in entries(shared.node, fetch_list(self, { event = event, id = id }) or {}) do
      self.names[key_of(its_event, its_id)] = name
    end
  end
  local name = self.names[key] or name_of(shared.node, id)
  self.names[key] = type ~= "remove" and name or nil
  tell_newest(self, type, event, name, old, new, id, bytes)
end

-- Asking for a name waits, so one task tells the changes, in their order.
local function tell_later(self, ...)
  note_old_meta(self, ...)
  local is_first = not self.untold
  self.untold = self.untold or {}
  if #self.untold >= self.emitter.events_max then
    self.untold = { table.pack("replaced") }
  end
  table.insert(self.untold, table.pack(...))
  if is_first then
    core.go_quiet(function()
      while self.untold[1] do
        local changes = self.untold
        self.untold = {}
        for _, change in ipairs(changes) do
          tell(self, table.unpack(change, 1, change.n))
        end
      end
      self.untold = nil
    end)
  end
end

---Tell a change of the emitter to the listeners of its subscriptions, if there are or were any.
---@param self holt.Subscriptions
---@param type string
function M.changed(self, type, ...)
  if self.names and (self.untold or object.must_wait(self.emitter)) then
    tell_later(self, type, ...)
  elseif self.names then
    tell(self, type, ...)
  end
end

--- For scripts ---------------------------------------------------------------------------------------------------------

-- Run `f(emitter, ...)` as a read of the emitter. `f` may raise its errors.
local function read(self, method, opts, f, ...)
  opts = options.check_trailing("subscriptions:" .. method, opts, object.READ_RULES)
  return object.read_checked(self.emitter, "subscriptions:" .. method, opts, object.catch, f, self.emitter, ...)
end

-- Iterate over some subscriptions.
local function each(shared, only)
  return entries(shared.node, must(shared.node.backend.subscriptions(shared, only)))
end

---How many subscriptions there are: one for each event and node.
function Subscriptions:size(opts)
  return read(self, "size", opts, function(shared) return object.count(shared[1]) end)
end

local function read_events(shared)
  local list = {}
  for event in each(shared, { one_per = "event" }) do
    list[#list + 1] = event
  end
  return list
end

---The events that have a subscriber.
function Subscriptions:events(opts)
  return read(self, "events", opts, read_events)
end

local function open_loop(shared)
  local next_entry = each(shared, { has_meta = true })
  return function()
    local event, _, name, meta = next_entry()
    if event ~= nil then
      return event, name, object.decode(shared[1], meta)
    end
  end
end

---For each event, node and metadata, as they were when the loop began.
function Subscriptions:pairs(opts)
  return read(self, "pairs", opts, open_loop)
end

local function read_metadata(shared, event)
  local found, only = {}, filter_for(event)
  only.has_meta = true
  for _, _, name, bytes in each(shared, only) do
    local meta = object.decode(shared[1], bytes)
    if meta == nil then
      meta = core.null
    end
    found[name] = meta
  end
  return found
end

---Who listens to an event: metadata by node; holt.null where it has none.
function Subscriptions:get(event, opts)
  return read(self, "get", opts, read_metadata, event)
end

local function is_subscribed(shared, event, node)
  local only = filter_for(event)
  if node == nil then
    only.one_per = "event"
  elseif type(node) == "string" and not node:find(UNNAMED) then
    only.node = node
  end
  for _, _, name in each(shared, only) do
    if node == nil or name == node then
      return true
    end
  end
  return false
end

---Whether any node, or that one, listens to an event.
function Subscriptions:has(event, node, opts)
  node, opts = arguments.skip_optional(node, opts)
  return read(self, "has", opts, is_subscribed, event, node)
end

local function read_nodes(shared, event)
  local seen = {}
  for _, _, name in each(shared, event == nil and { one_per = "node" } or filter_for(event)) do
    seen[name] = true
  end
  return lists.keys(seen)
end

---The nodes that listen to an event, or to anything at all.
function Subscriptions:nodes(event, opts)
  event, opts = arguments.skip_optional(event, opts)
  return read(self, "nodes", opts, read_nodes, event)
end

emitter.delegate(Subscriptions, "handlers")
habits.no_table(Subscriptions, "write subscriptions:size() or subscriptions:pairs()")

object.finish(Subscriptions, "subscriptions", "handlers")

---@param shared holt.SharedEmitter
---@return holt.Subscriptions
function M.new(shared)
  local self = setmetatable({ emitter = shared }, Subscriptions)
  local heard = {} -- The events that have listeners.
  self.handlers = emitter.new(("subscriptions of emitter '%s'"):format(shared.name), EVENTS, function(event, count)
    heard[event] = count > 0 or nil
    object.set_heard(shared, next(heard) ~= nil)
    object.follow(shared)
    if not self.names then
      self.names = {}
      M.changed(self, "begin")
    end
  end)
  return self
end

return M
