--- Makes the handle of a shared object, and tells its listeners the changes.
-- A handle is a table; at [1] it holds the box of the C side, which knows name, kind and codecs.
-- @module holt.objects.object.handle
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local emitter = require("holt.script.emitter")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")

local M = {}

local KINDS = kinds.KINDS

local EVENTS_BYTES, LISTENERS_MAX = 64 * 1024 * 1024, 1000

local WEAK_VALUES = { __mode = "v" }

-- The C side holds a handle that follows changes by its `anchor`, which is weak if the handle is left over and has no listeners.
local function set_anchor(self)
  local is_weak = self.anchor.is_left_over and not self.anchor.is_heard
  for _, count in pairs(self.listening or {}) do
    is_weak = is_weak and count == 0
  end
  setmetatable(self.anchor, is_weak and WEAK_VALUES or nil)
end

---@param is_left_over boolean Only former runs of the script have asked for the handle.
function M.set_left_over(self, is_left_over)
  self.anchor.is_left_over = is_left_over
  set_anchor(self)
end

---@param is_heard boolean Something that lives in the handle, such as the subscriptions of an emitter, has listeners.
function M.set_heard(self, is_heard)
  self.anchor.is_heard = is_heard
  set_anchor(self)
end

-- Listeners of an open handle are subscriptions of its node. `event` has `count` of them now.
function M.count_listeners(self, event, count)
  if self.listening then
    core.subscriptions_add(self.node, count - (self.listening[event] or 0))
    self.listening[event] = count
    set_anchor(self)
  end
end

---Note a listener that the script adds before this member has the state. It may expect the replayed changes, so it can cause a warning.
function M.note_listener(self, event)
  if event ~= "close" and not core.cluster_has_state(self.node) then
    self.anchor.has_early_listener = true
  end
end

-- An emitter's `resync` is about its node's session. That of other kinds is about missed changes of the object.
---@param kind string
---@return boolean
local function is_resync_about_changes(kind)
  return kind ~= "emitter"
end

---Make a handle. Keys and values without a codec are raw.
---@param node holt.Node
---@param class table
---@param name string
---@param spec { kind: string, key?: holt.ObjectCodec, value?: holt.ObjectCodec, fields?: table, events: string[], options: table }
---@return table
function M.new(node, class, name, spec)
  spec.key, spec.value = spec.key or codecs.raw, spec.value or codecs.raw
  local self = {
    node = node,
    name = name,
    kind = spec.kind,
    closed = false,
    is_stale = spec.options.stale == true,
    is_own = false,
    timeout = spec.options.request_timeout or node.cluster_settings.request_timeout,
    batch_bytes = spec.options.max_batch_bytes or defaults.object.max_batch_bytes,
    equal = spec.options.equal,
    omits_old = spec.options.with_old == false,
    is_canonical = spec.value.canonical and not spec.options.equal,
    agreement = codecs.agreement(spec.key, spec.value, spec.fields),
    spec = spec,
  }
  local box = core.object_new(node, KINDS[spec.kind].number, name, self.agreement, spec.key.core, spec.value.core, self.timeout)
  self[1] = box
  local size, revision = core.object_size(box, true)
  self.existed = size ~= nil and revision > 0
  self.watched = box
  self.events_max = spec.options.events_max or defaults.object.events_max
  self.listening, self.anchor = {}, { self }
  local events = table.move(spec.events, 1, #spec.events, 1, { [#spec.events + 1] = "destroy" })
  self.events = emitter.new(("%s '%s'"):format(spec.kind, name), events, function(event, count)
    M.count_listeners(self, event, count)
    if event ~= "resync" or is_resync_about_changes(spec.kind) then
      M.follow(self)
    end
  end)
  M.bound(self, self.events)
  return setmetatable(self, class)
end

-- Single changes were not told: so many, because listeners were slow; nil: a snapshot took the place of the state.
local function resync(self, events, missed)
  local is_heard = events:fire("resync", missed)
  if not missed then
    return
  end
  local node = self.node
  node.missed_changes = (node.missed_changes or 0) + missed
  is_heard = node.events:fire("changes_missed", self, missed) or is_heard
  if not is_heard then
    local text = "%s: %s '%s': its listeners are too slow, and missed %d changes"
    emitter.log(events, "warn", "missed", text:format(node.name, self.kind, self.name, missed))
  end
end

-- Whether listeners of the object's changes hear of missed ones by `resync`.
local function reports_changes(self)
  return is_resync_about_changes(self.kind) and lists.find(self.spec.events, "resync") ~= nil
end

-- Whether the script listens to changes of the handle, but not to `resync`.
local function lacks_resync(self)
  if not reports_changes(self) or emitter.is_heard_by_script(self.events, "resync") then
    return false
  end
  for event in pairs(self.listening or {}) do
    if event ~= "close" and emitter.is_heard_by_script(self.events, event) then
      return true
    end
  end
  return false
end

---The single changes of an outage are not known: warn if the handle has listeners of changes, but none of `resync`.
---@param self holt.Object|{ events: holt.Emitter, spec: { events: string[] }, listening?: table<string, integer> }
function M.warn_of_outage(self)
  if lacks_resync(self) then
    local text = "%s: %s '%s': its listeners may have missed changes while this node was behind or disconnected; "
      .. "listen to 'resync', and read the object again there"
    emitter.log(self.events, "warn", "outage", text:format(self.node.name, self.kind, self.name))
  end
end

-- A starting member has caught up, and the script's listeners have got none of the changes so far.
---@param exists boolean Whether the object exists now.
local function end_replay(self, exists)
  local events = self.events
  events.is_replaying = nil
  if emitter.is_heard_by_script(events, "resync") then
    events:miss(nil)
  elseif exists and self.anchor.has_early_listener and lacks_resync(self) then
    local text = "%s: %s '%s': its listeners do not get the changes from before this start; "
      .. "read the object in a listener of 'resync', or call on after ready() if only new changes matter"
    emitter.log(events, "warn", "replay", text:format(self.node.name, self.kind, self.name))
  end
end

---Listeners that are slow hold back so many events at most.
---@param events holt.Emitter
function M.bound(self, events)
  events.node, events.source = self.node, self.node
  events:bound({ ---@diagnostic disable-line: invisible
    tasks = math.min(self.events_max, LISTENERS_MAX),
    count = self.events_max,
    bytes = EVENTS_BYTES,
    on_missed = function(missed)
      resync(self, events, missed)
    end,
  })
end

---A second box of the same object, with another codec for its values.
function M.view(self, key, value)
  return core.object_new(self.node, KINDS[self.kind].number, self.name, self.agreement, key.core, value.core, self.timeout)
end

-- The changes that are not just passed to the handle's class, by type. See runtime/scripting/binding/objects/change.c.
local SPECIAL = {}

-- An object that is destroyed has a "clear" first.
function SPECIAL.destroy(self)
  if self.internal.destroyed then
    self.internal.destroyed(self)
  end
  self.events:fire_bounded(0, "destroy")
end

function SPECIAL.replaced(self, ...)
  local had_state = select(4, ...) > 0
  if had_state then
    M.warn_of_outage(self)
  end
  self.internal.changed(self, "replaced", ...)
end

function SPECIAL.replay(self, _, _, _, had_state)
  self.events.is_replaying = true
  if had_state > 0 then
    self.anchor.has_early_listener = true
  end
end

function SPECIAL.replayed(self, _, _, _, exists)
  end_replay(self, exists > 0)
end

local function changed(anchor, type, ...)
  local self = anchor[1]
  if not self then
    return
  elseif SPECIAL[type] then
    return SPECIAL[type](self, ...)
  end
  return self.internal.changed(self, type, ...)
end

---Have changes told from now on: internal.changed(self, type, key, old, new, count, bytes, is_last), internal.destroyed(self).
function M.follow(self)
  core.object_watch(self.watched, self.anchor, changed, self.events_max, "items", reports_changes(self))
end

---Whether a read would wait: at a member for the state, at a client for its member.
---@param self holt.Object
---@return boolean
function M.must_wait(self)
  local size, err = core.object_size(self[1], true)
  return not size and err.code == "again"
end

return M
