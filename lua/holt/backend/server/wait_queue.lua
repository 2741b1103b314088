--- A line of clients at their member. The desk watches one object, and gives turns to those that have waited longest. A turn allows
-- one write, so that a thousand clients do not all try the write that only one of them can do.
--
-- - A turn is advice: the log decides each write. So a desk needs no agreement with those of other members.
-- - The client says that it has used its turns, or they lapse and pass on. After each lapse in a row more turns pass on at once.
-- - No turn lapses while the cluster has no quorum.
-- - A desk exists while it has waiters or turns.
-- @module holt.backend.server.wait_queue
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local LAPSE = 0.25 -- seconds
local SPARE_MAX = 63 -- turns beyond the room, after lapses

---What a desk is for. Each function runs in the desk's task.
---@class holt.DeskRules
---@field kind string Of the object.
---@field codec? holt.ObjectCodec Of its keys and values; by default raw.
---@field room fun(desk: holt.Desk): number, boolean? How many turns there may be; whether that can change without a change of the object.
---@field give? fun(desk: holt.Desk, count: integer): integer How many of these turns may begin now.

---@class holt.Desk
---@field node holt.Node
---@field box holt.Box
---@field about any What the rules need to know beside the object.
---@field needed_until number The desk stays until then, also without waiters. A lapse resets it.
---@field users integer It also stays while this is above 0.
---@field package rules holt.DeskRules
---@field package waiters holt.WaitQueue
---@field package grants holt.WaitQueue In the order in which they lapse.
---@field package by_id table<string, table> The grants.
---@field package turns integer Of all grants.
---@field package spare integer
---@field package gate holt.Gate
local Desk = {}
Desk.__index = Desk

---@type table<holt.Node, table<string, holt.Desk>>
local desks = setmetatable({}, { __mode = "k" })

---Make the desk check its object again.
function Desk:stir()
  self.gate:open()
end

---@param self holt.Desk
---@param grant table
local function revoke(self, grant)
  self.grants:remove(grant)
  self.by_id[grant.id], self.turns = nil, self.turns - grant.count
end

---@param self holt.Desk
local function lapse(self)
  local now = core.now()
  if not (self.grants.first and self.grants.first.lapses <= now) then
    return
  elseif not core.cluster_wait(self.node, "barrier", LAPSE) then
    return core.sleep(LAPSE / 10)
  end
  while self.grants.first and self.grants.first.lapses <= now do
    revoke(self, self.grants.first)
    self.spare, self.needed_until = math.min(2 * self.spare + 1, SPARE_MAX), 0
  end
end

---@param self holt.Desk
---@param room number
local function dispense(self, room)
  self.spare = room > 0 and self.spare or 0
  while self.waiters.first do
    local waiter = assert(self.waiters.first)
    local count = math.min(waiter.wanted, room + self.spare // 2 - self.turns)
    count = count > 0 and self.rules.give and self.rules.give(self, count) or count
    if count <= 0 then
      return
    elseif self.by_id[waiter.id] then
      revoke(self, self.by_id[waiter.id])
    end
    local grant = self.grants:push({ id = waiter.id, count = count, lapses = core.now() + LAPSE })
    self.by_id[grant.id], self.turns = grant, self.turns + count
    self.waiters:wake(waiter, count)
  end
end

---@param self holt.Desk
---@param key string
local function run(self, key)
  local _ <close> = defer(function()
    desks[self.node][key] = nil
    core.object_close(self.box)
    self:dismiss()
  end)
  core.object_watch(self.box, self, Desk.stir)
  while self.node:is_open() and (self.waiters.first or self.grants.first or self.users > 0 or core.now() < self.needed_until) do
    self.gate:shut()
    lapse(self)
    local room, is_unsteady = self.rules.room(self)
    dispense(self, room)
    local now = core.now()
    local is_needed = self.needed_until > now
    local due = math.min(self.grants.first and self.grants.first.lapses or math.huge, is_needed and self.needed_until or math.huge)
    if due < math.huge or is_unsteady or self.waiters.first or self.users > 0 then
      core.doze((is_unsteady or is_needed) and LAPSE or math.huge, math.max(0, due - now), self.gate)
    end
  end
end

---Wait for up to `wanted` turns. Returns how many; 0: the line was dismissed.
---@param asker holt.Asker
---@param id any The client's name for these turns.
---@param wanted integer
---@return integer
function Desk:wait(asker, id, wanted)
  self:stir()
  return (self.waiters:wait(nil, { id = asker.connection .. " " .. tostring(id), wanted = wanted }))
end

---The client has used these turns, or does not need them.
---@param asker holt.Asker
---@param id any
---@return boolean had_turns
function Desk:finish(asker, id)
  local grant = self.by_id[asker.connection .. " " .. tostring(id)]
  if grant then
    revoke(self, grant)
  end
  self.spare = 0
  self:stir()
  return grant ~= nil
end

---End all waits and turns.
function Desk:dismiss()
  self.waiters:wake_all(0)
  while self.grants.first do
    revoke(self, self.grants.first)
  end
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

---The desk with this key, if there is one and the client may read its object.
---@param asker holt.Asker
---@param rules holt.DeskRules
---@param name string Of the object.
---@param key string|integer Tells the desks of one object apart.
---@return holt.Desk|nil
function M.find(asker, rules, name, key)
  local desk = (desks[asker.node] or {})[("%s\0%s\0"):format(rules.kind, name) .. key]
  return desk and asker:may_read(name, true) and desk or nil
end

---Find or make a desk; raises as `box` does. The caller must wait at it, or count as its user, before it yields.
---@param asker holt.Asker
---@param rules holt.DeskRules
---@param name string
---@param key string|integer
---@param about any
---@return holt.Desk
function M.open(asker, rules, name, key, about)
  local found = M.find(asker, rules, name, key)
  if found then
    return found
  end
  local box = M.box(asker, rules, name)
  local node, whole_key = asker.node, ("%s\0%s\0"):format(rules.kind, name) .. key
  local desk = setmetatable({ node = node, box = box, rules = rules, about = about, needed_until = 0, users = 0, grants = wait_queue.new(),
    by_id = {}, turns = 0, spare = 0, gate = core.gate() }, Desk)
  desk.waiters = wait_queue.new(function() desk:stir() end)
  desks[node] = desks[node] or {}
  desks[node][whole_key] = desk
  core.go_uncounted(run, desk, whole_key)
  return desk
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
