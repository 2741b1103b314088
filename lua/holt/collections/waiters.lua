--- A list of waiters, oldest first. Any of them can leave in constant time.
-- @module holt.collections.waiters
local M = {}

---@class holt.Waiters
---@field count integer
---@field first? table
---@field private last? table
local Waiters = {}
Waiters.__index = Waiters

---@param item table It gets the fields `list`, `before` and `after`.
function Waiters:push(item)
  item.list, item.before = self, self.last
  if self.last then
    self.last.after = item
  end
  self.first, self.last, self.count = self.first or item, item, self.count + 1
end

---Without effect for an item that is not in the list.
---@param item table
function Waiters:remove(item)
  if item.list ~= self then
    return
  end
  local before, after = item.before, item.after
  if before then
    before.after = after
  else
    self.first = after
  end
  if after then
    after.before = before
  else
    self.last = before
  end
  item.list, item.before, item.after, self.count = nil, nil, nil, self.count - 1
end

---@return holt.Waiters
function M.new()
  return setmetatable({ count = 0 }, Waiters)
end

return M
