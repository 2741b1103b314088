--- A wait queue of clients at their member, for a lock, a schedule or an emitter. It watches one object, and gives turns to those that
-- have waited longest. A turn allows one write, so that a thousand clients do not all try the write that only one of them can do.
--
-- - A turn is advice: the log decides each write. So a wait queue needs no agreement with those of other members.
-- - Turns that are not used lapse and pass on (holt.backend.server.grants).
-- - A wait queue exists while it has waiters or turns.
-- @module holt.backend.server.wait_queue
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local grants = require("holt.backend.server.grants")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local POLL = 0.25 -- seconds

---What a wait queue is for. Each function runs in the wait queue's task.
---@class holt.WaitRules
---@field kind string Of the object.
---@field codec? holt.ObjectCodec Of its keys and values; by default raw.
---@field extra_max? integer The most turns beyond the room after lapses: see holt.backend.server.grants.
---@field dismisses? table<string, true> The types of changes that end all waits.
---@field room fun(waits: holt.ServerWaits): number, boolean? The most turns; whether that can change while the object does not.

---@class holt.ServerWaits
---@field node holt.Node
---@field box holt.Box
---@field about any What the rules need to know beside the object.
---@field users integer It stays while this is above 0, also without waiters.
---@field package rules holt.WaitRules
---@field package waiters holt.WaitQueue
---@field package grants holt.Grants
---@field package gate holt.Gate
local Waits = {}
Waits.__index = Waits

---@type table<holt.Node, table<string, holt.ServerWaits>>
local by_node = setmetatable({}, { __mode = "k" })

---Make the wait queue check its object again.
function Waits:recheck()
  self.gate:open()
end

---@param self holt.ServerWaits
---@param room number
local function give_turns(self, room)
  local granted = self.grants
  if room <= 0 then
    granted.lapses = 0
  end
  while self.waiters.first do
    local waiter = assert(self.waiters.first)
    local count = math.min(waiter.wanted, room + granted:extra() - granted.turns)
    if count <= 0 then
      return
    end
    granted:add(waiter.key, count)
    self.waiters:wake(waiter, count)
  end
end

---@param self holt.ServerWaits
---@return boolean
local function is_needed(self)
  return self.waiters.first ~= nil or self.grants.turns > 0 or self.users > 0
end

---@param self holt.ServerWaits
---@param type string
local function on_change(self, type)
  if self.rules.dismisses and self.rules.dismisses[type] then
    self:dismiss()
  end
  self:recheck()
end

---@param self holt.ServerWaits
---@param key string
local function run(self, key)
  local _ <close> = defer(function()
    by_node[self.node][key] = nil
    core.object_close(self.box)
    self:dismiss()
  end)
  core.object_watch(self.box, self, on_change)
  while self.node:is_open() and is_needed(self) do
    self.gate:shut()
    self.grants:lapse(self.node)
    local room, is_unsteady = self.rules.room(self)
    give_turns(self, room)
    if is_needed(self) then
      core.doze(is_unsteady and POLL or math.huge, math.max(0, self.grants:next_due() - core.now()), self.gate)
    end
  end
end

---Wait for up to `wanted` turns. Returns how many; 0: the wait queue was dismissed.
---@param asker holt.Asker
---@param id any The client's name for these turns.
---@param wanted integer
---@return integer
function Waits:wait(asker, id, wanted)
  self:recheck()
  return (self.waiters:wait(nil, { key = grants.key(asker, id), wanted = wanted }))
end

---Count a turn that was given before the wait queue existed. Call it before any other turn is given.
---@param asker holt.Asker
---@param id any
---@param since number
function Waits:adopt(asker, id, since)
  self.grants:add(grants.key(asker, id), 1, since)
end

---The client has used these turns, or does not need them.
---@param asker holt.Asker
---@param id any
function Waits:finish(asker, id)
  self.grants:remove(grants.key(asker, id))
  self.grants.lapses = 0
  self:recheck()
end

---End all waits and turns.
function Waits:dismiss()
  self.waiters:wake_all(0)
  self.grants:clear()
end

---A box for an object; raises if the client may not read it. The caller closes it.
---@param asker holt.Asker
---@param rules { kind: string, codec?: holt.ObjectCodec }
---@param name any
---@param agreement? string The codecs that the object must have.
---@return holt.Box
function M.box(asker, rules, name, agreement)
  must(asker:may_read(name))
  local node, codec = asker.node, (rules.codec or codecs.raw).core
  return core.object_new(node, object.number(rules.kind), name, agreement or "", codec, codec, node.cluster_settings.request_timeout)
end

---The wait queue with this key, if there is one and the client may read its object.
---@param asker holt.Asker
---@param rules holt.WaitRules
---@param name string Of the object.
---@param key string|integer Tells the wait queues of one object apart.
---@return holt.ServerWaits|nil
function M.find(asker, rules, name, key)
  local waits = (by_node[asker.node] or {})[("%s\0%s\0"):format(rules.kind, name) .. key]
  if waits and asker:may_read(name, true) then
    return waits
  end
  return nil
end

---Find or make a wait queue; raises as `box` does. The caller must wait at it, or count as its user, before it yields.
---@param asker holt.Asker
---@param rules holt.WaitRules
---@param name string
---@param key string|integer
---@param about any
---@return holt.ServerWaits
function M.open(asker, rules, name, key, about)
  local found = M.find(asker, rules, name, key)
  if found then
    return found
  end
  local box = M.box(asker, rules, name)
  local node, full_key = asker.node, ("%s\0%s\0"):format(rules.kind, name) .. key
  local waits = setmetatable({ node = node, box = box, rules = rules, about = about, users = 0, grants = grants.new(rules.extra_max),
    gate = core.gate() }, Waits)
  waits.waiters = wait_queue.new(function() waits:recheck() end)
  by_node[node] = by_node[node] or {}
  by_node[node][full_key] = waits
  core.go_uncounted(run, waits, full_key)
  return waits
end

---Raise an error unless the client has sent a whole number of at least `least`.
---@param value any
---@param least integer
function M.check_count(value, least)
  if math.type(value) ~= "integer" or value < least then
    error(errors.new("invalid", ("expected a whole number of at least %d, got %s"):format(least, tostring(value))), 0)
  end
end

return M
