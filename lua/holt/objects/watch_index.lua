--- The waiting watches of one map, by prefix. A change costs one look-up for each length that their prefixes have.
--
-- The index reads each change of the map once, hands it to the waiters that want it, and wakes those. The others stay asleep, and their
-- place in the changes moves with that of the index. If the index cannot read on, it wakes all waiters, and each reads for itself.
-- @module holt.objects.watch_index
local core = require("holt.core")
local loop = require("holt.util.loop")
local watches = require("holt.objects.watch")

local M = {}

local Watch, add, take = watches.Watch, watches.add, watches.take

local WAIT_MAX = 3600 -- seconds
local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision

---One wait of a watch.
---@class holt.WatchWaiter
---@field prefix string
---@field gate holt.Gate
---@field changes? any[] What the index has handed to it, as core.object_past lists changes.
---@field upto? integer Once it is out of the index: `changes` has all that it wants up to this revision.

---@class holt.WatchIndex
---@field private box holt.Box
---@field private by_prefix table<string, table<holt.WatchWaiter, true>>
---@field private sizes table<string, integer> How many waiters have each prefix.
---@field private lengths table<integer, integer> How many prefixes have each length.
---@field private count integer Of waiters.
---@field private next integer The changes up to this revision are handed out.
local Index = {}
Index.__index = Index

---Add a waiter that has read all changes up to the present revision.
---@param waiter holt.WatchWaiter
---@param present integer
function Index:add(waiter, present)
  local prefix = waiter.prefix
  if self.count == 0 then
    self.next = present
  end
  if not self.by_prefix[prefix] then
    self.by_prefix[prefix], self.lengths[#prefix] = {}, (self.lengths[#prefix] or 0) + 1
  end
  self.by_prefix[prefix][waiter], self.sizes[prefix], self.count = true, (self.sizes[prefix] or 0) + 1, self.count + 1
end

---Take a waiter out, unless it is out.
---@param waiter holt.WatchWaiter
function Index:remove(waiter)
  if waiter.upto then
    return
  end
  local prefix = waiter.prefix
  local others = self.lengths[#prefix] - 1
  waiter.upto, self.by_prefix[prefix][waiter], self.count = self.next, nil, self.count - 1
  self.sizes[prefix] = self.sizes[prefix] - 1
  if self.sizes[prefix] == 0 then
    self.sizes[prefix] = nil
    self.by_prefix[prefix], self.lengths[#prefix] = nil, others > 0 and others or nil
  end
end

---The revision up to which a waiter wants no change.
---@param waiter holt.WatchWaiter
---@return integer
function Index:quiet_upto(waiter)
  return waiter.changes and waiter.changes[FIELDS] - 1 or waiter.upto or self.next
end

---Wake all waiters.
function Index:wake_all()
  for _, waiters in pairs(self.by_prefix) do
    for waiter in pairs(waiters) do
      waiter.upto = self.next
      waiter.gate:open()
    end
  end
  self.by_prefix, self.sizes, self.lengths, self.count = {}, {}, {}, 0
end

---@param waiters table<holt.WatchWaiter, true>|nil
---@param list any[]
---@param at integer
---@param served holt.WatchWaiter[] Gets each waiter with its first change.
local function hand(waiters, list, at, served)
  if not waiters then
    return
  end
  for waiter in pairs(waiters) do
    local changes = waiter.changes or {}
    if #changes == 0 then
      served[#served + 1], waiter.changes = waiter, changes
    end
    table.move(list, at, at + FIELDS - 1, #changes + 1, changes)
  end
end

---@private
---@param list any[]
---@param at integer
---@param served holt.WatchWaiter[]
function Index:hand_out(list, at, served)
  local is_decoded, key
  if list[at + 1] then
    is_decoded, key = core.object_decode(self.box, list[at + 1], true)
  end
  if not is_decoded then -- a clear; or each watch has to raise the error
    for _, waiters in pairs(self.by_prefix) do
      hand(waiters, list, at, served)
    end
    return
  end
  local text = type(key) == "string" and key or ""
  for length in pairs(self.lengths) do
    if length <= #text then
      hand(self.by_prefix[text:sub(1, length)], list, at, served)
    end
  end
end

---The map has changed: wake the waiters that want a change.
function Index:dispatch()
  while self.count > 0 do
    if not core.object_size(self.box, true) then -- reading would wait for the state
      return self:wake_all()
    end
    local list, upto = core.object_past(self.box, self.next)
    if not list or type(upto) ~= "number" or upto < self.next then
      return self:wake_all()
    end
    self.next = upto
    if #list == 0 then
      return
    end
    local served = {}
    for at = 1, #list, FIELDS do
      self:hand_out(list, at, served)
    end
    for _, waiter in ipairs(served) do
      self:remove(waiter)
      waiter.gate:open()
    end
  end
end

--- The watches of this member's scripts -------------------------------------------------------------------------------

-- The metatable of a watch while it waits. It has no field `revision` then: its index knows how far the map has changed without it.
local Waiting = {}
for name, value in pairs(Watch) do
  if name:find("^__") then
    Waiting[name] = value
  end
end

function Waiting:__index(name)
  if name == "revision" then
    return math.max(self.next, self.map.watches:quiet_upto(self.waiter))
  end
  return Watch[name]
end

local Waiter = {
  __close = function(waiter)
    local self = waiter.watch
    self.map.watches:remove(waiter)
    self.next = math.max(self.next, self.map.watches:quiet_upto(waiter))
    self.revision = rawget(self, "revision") or self.next
    setmetatable(self, Watch).waiter = nil
    loop.resume(self, waiter.loop)
  end,
}

-- Wait at most `seconds` for changes that this watch wants, and add them.
local function await(self, seconds)
  local _, present = core.object_past(self.map[1])
  if type(present) ~= "number" or present > self.next or self.is_over then -- reading has waited
    return
  end
  local waiter = setmetatable({ watch = self, prefix = self.prefix or "", gate = self.gate }, Waiter)
  self.map.watches:add(waiter, present)
  do
    local _ <close> = waiter
    setmetatable(self, Waiting)
    self.waiter, self.revision, waiter.loop = waiter, nil, loop.suspend(self)
    self.gate:shut()
    core.doze(WAIT_MAX, seconds, self.gate)
  end
  local list = waiter.changes
  if list and not self.is_over and not self.map.closed then
    for i = 1, #list, FIELDS do
      if list[i + 4] > self.next then
        add(self, list[i], list[i + 1], list[i + 2], list[i + 3], list[i + 4])
      end
    end
    self.next = math.max(self.next, waiter.upto)
  end
end

---As core.object_past, but nothing if that would wait.
---@param since integer
---@param prefix? string
---@return any ...
function Index:peek(since, prefix)
  if core.object_size(self.box, true) then
    return core.object_past(self.box, since, prefix)
  end
end

---Give a watch its next changes, or wait at most `seconds` for them.
---@param watch table
---@param seconds number
function Index:advance(watch, seconds)
  repeat
    watch.is_whole = true
    if take(watch, core.object_past(self.box, watch.next, watch.prefix)) then
      return
    end
  until watch.is_whole
  if seconds > 0 then
    await(watch, watch.is_ahead and math.min(seconds, watches.CATCH_UP) or seconds)
  end
end

---@param box holt.Box
---@return holt.WatchIndex
function M.new(box)
  return setmetatable({ box = box, by_prefix = {}, sizes = {}, lengths = {}, count = 0, next = 0 }, Index)
end

return M
