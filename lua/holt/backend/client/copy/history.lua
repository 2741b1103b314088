--- The latest changes of an offline copy, and the watches that wait for them. It stands in the place of a map's watch index.
-- @module holt.backend.client.copy.history
local core = require("holt.core")
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")
local loop = require("holt.util.loop")
local watches = require("holt.objects.watch")

local M = {}

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision
local CHANGE_BYTES, RETAINED_BYTES = 256, 4 << 20
local WAIT_MAX = 3600

---@class holt.CopyStep
---@field from integer
---@field upto integer
---@field list any[]
---@field is_net? boolean The list has only the difference between the two revisions.
---@field bytes? integer

---@class holt.CopyHistory
---@field era integer It rises when revisions lose their meaning, as in another cluster.
---@field package copy holt.Copy
---@field package steps table<integer, holt.CopyStep>
---@field package first integer
---@field package last integer
---@field package bytes integer
---@field package from integer All changes after this revision are retained.
---@field package waiting table[]
local History = {}
History.__index = History

---@param revision integer
function History:restart(revision)
  self.steps, self.first, self.last, self.bytes, self.from = {}, 1, 0, 0, revision
  self:wake_all()
end

---@param step holt.CopyStep
function History:add(step)
  local list = step.list
  if #list == 0 and not step.is_net then
    return
  end
  step.bytes = CHANGE_BYTES
  for at = 1, #list, FIELDS do
    step.bytes = step.bytes + CHANGE_BYTES + #(list[at + 1] or "") + #(list[at + 2] or "") + #(list[at + 3] or "")
  end
  self.last, self.bytes = self.last + 1, self.bytes + step.bytes
  self.steps[self.last] = step
  while self.bytes > RETAINED_BYTES and self.first < self.last do
    local oldest = self.steps[self.first]
    self.steps[self.first] = nil
    self.first, self.bytes, self.from = self.first + 1, self.bytes - oldest.bytes, oldest.upto
  end
  self:wake_all()
end

---As core.object_past.
---@param since integer
---@return any[]|false list
---@return integer upto
function History:after(since)
  if since < self.from then
    return false, self.from
  end
  local first, list = self.last + 1, {}
  while first > self.first and self.steps[first - 1].upto > since do
    first = first - 1
  end
  for i = first, self.last do
    local step = self.steps[i]
    if step.is_net and since > step.from then
      return false, step.upto
    end
    for at = 1, #step.list, FIELDS do
      if step.list[at + 4] > since and step.list[at] ~= "destroy" then -- A watch gets only its clear.
        table.move(step.list, at, at + 4, #list + 1, list)
      end
    end
  end
  return list, self.copy.revision
end

History.peek = History.after -- For the backlog of a watch.

---@param watch table
---@return boolean has_changes
function History:give(watch)
  local copy = self.copy
  local is_ahead = watch.next > copy.tracker:seen() and copy:is_current()
  if watch.era ~= self.era or (is_ahead and watch.is_resyncing) then
    watch.known = nil
    local has_changes = watches.take(watch, false, copy.revision)
    watch.era = self.era
    return has_changes
  end
  return watch.next < copy.revision and watches.take(watch, self:after(watch.next))
end

---Give a watch its next changes, or wait at most `seconds` for them.
---@param watch table
---@param seconds number
function History:advance(watch, seconds)
  if self.copy.entries and self:give(watch) then
    return
  end
  local suspended = loop.suspend(watch)
  table.insert(self.waiting, watch)
  local _ <close> = defer(function()
    lists.remove(self.waiting, watch)
    loop.resume(watch, suspended)
  end)
  watch.gate:shut()
  core.doze(WAIT_MAX, seconds, watch.gate)
end

function History:wake_all()
  for _, watch in ipairs(self.waiting) do
    watch.gate:open()
  end
end

---@param copy holt.Copy
---@return holt.CopyHistory
function M.new(copy)
  local self = setmetatable({ copy = copy, era = 0, waiting = {} }, History)
  self:restart(0)
  return self
end

return M
