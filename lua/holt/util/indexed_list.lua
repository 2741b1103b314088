--- Distinct items in the order of their arrival. Each is added, removed, and found by its fields in constant time. Pure.
-- @module holt.util.indexed_list
local M = {}

---It stands before the first item and after the last one.
---@type any
local ENDS = false

---@class holt.IndexedList
---@field count integer
---@field by table<any, holt.IndexedList> The items with each value of the first field, indexed by the next field. No such list is empty.
---@field package index? holt.ListIndex
---@field package before table<any, any>
---@field package after table<any, any>
local List = {}
List.__index = List

---The fields by which items are found. They must not change while an item is in the list.
---@alias holt.ListIndex { field: string, next?: holt.ListIndex }

---@param index? holt.ListIndex
---@return holt.IndexedList
function M.new(index)
  return setmetatable({ count = 0, index = index, by = index and {}, before = { [ENDS] = ENDS }, after = { [ENDS] = ENDS } }, List)
end

---@param item any
function List:add(item)
  local last, index = self.before[ENDS], self.index
  self.after[last], self.after[item], self.before[item], self.before[ENDS] = item, ENDS, last, item
  self.count = self.count + 1
  if index then
    local key = item[index.field]
    self.by[key] = self.by[key] or M.new(index.next)
    self.by[key]:add(item)
  end
end

---@param item any
---@return boolean
function List:has(item)
  return self.after[item] ~= nil
end

---@param item any
---@return boolean was_there
function List:remove(item)
  local before, after = self.before[item], self.after[item]
  if item == nil or after == nil then
    return false
  end
  ---@cast before table
  self.after[before], self.before[after], self.after[item], self.before[item] = after, before, nil, nil
  self.count = self.count - 1
  if self.index then
    local key = item[self.index.field]
    if self.by[key].count == 1 then
      self.by[key] = nil
    else
      self.by[key]:remove(item)
    end
  end
  return true
end

---The item after this one, or without one the first.
---@param item? table
---@return any
function List:next(item)
  return self.after[item or ENDS] or nil
end

---@return any
function List:last()
  return self.before[ENDS] or nil
end

---A copy, which later changes leave as it is.
---@return any[]
function List:items()
  local items, after, item = {}, self.after, ENDS
  for i = 1, self.count do
    item = after[item]
    items[i] = item
  end
  return items
end

---The items with this value of the first field, or without a value all. The caller must not change the result.
---@param value any
---@return holt.IndexedList
function List:with(value)
  if value == nil then
    return self
  end
  return self.by[value] or M.EMPTY
end

M.EMPTY = M.new({ field = "" })

return M
