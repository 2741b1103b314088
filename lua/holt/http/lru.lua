--- A set that knows which of its items was touched least recently. Each operation takes constant time.
-- @module holt.http.lru

---The items form a ring, in which the set itself stands between the newest and the oldest.
---@class holt.Lru
---@field private older table<table, table>
---@field private newer table<table, table>
local Lru = {}
Lru.__index = Lru

---@param item table It need not be in the set.
function Lru:remove(item)
  local older, newer = self.older, self.newer
  local before, after = older[item], newer[item]
  if before then
    newer[before], older[after] = after, before
    older[item], newer[item] = nil, nil
  end
end

---Make an item the newest, whether it was in the set or not.
---@param item table
function Lru:touch(item)
  local older, newer = self.older, self.newer
  if older[item] then
    self:remove(item)
  end
  local newest = older[self]
  older[item], newer[item] = newest, self
  newer[newest], older[self] = item, item
end

---@return table|nil
function Lru:oldest()
  local item = self.newer[self]
  return item ~= self and item or nil
end

---@return holt.Lru
function Lru.new()
  local older, newer = {}, {}
  local self = setmetatable({ older = older, newer = newer }, Lru)
  older[self], newer[self] = self, self
  return self
end

return Lru
