--- Lists: searched, joined, and made from tables and texts. Pure.
-- @module holt.util.lists
local M = {}

---The place of the first item that is `value`.
---@param list any[]
---@param value any
---@return integer|nil
function M.find(list, value)
  for i, item in ipairs(list) do
    if item == value then
      return i
    end
  end
end

---The first item whose field has this value, and its place.
---@generic T
---@param list T[]
---@param field string|integer
---@param value any
---@return T|nil
---@return integer|nil
function M.find_by(list, field, value)
  for i, item in ipairs(list) do
    if item[field] == value then
      return item, i
    end
  end
end

---The first item that `is_wanted` accepts.
---@generic T
---@param list T[]
---@param is_wanted fun(item: T): any
---@return T|nil
function M.first(list, is_wanted)
  for _, item in ipairs(list) do
    if is_wanted(item) then
      return item
    end
  end
  return nil
end

---@param list any[]
---@param is_wanted fun(item: any): any
---@return boolean
function M.any(list, is_wanted)
  return M.first(list, is_wanted) ~= nil
end

---Take `value` out of the list, if it is there, and return it.
---@param list any[]
---@param value any
---@return any
function M.remove(list, value)
  local place = M.find(list, value)
  return place and table.remove(list, place)
end

---A new list with the items of all these.
---@param ... any[]|nil
---@return any[]
function M.joined(...)
  local all = {}
  for i = 1, select("#", ...) do
    local list = select(i, ...) or {}
    table.move(list, 1, #list, #all + 1, all)
  end
  return all
end

---A new list of the items that `is_kept` accepts.
---@generic T
---@param list T[]
---@param is_kept fun(item: T): any
---@return T[]
function M.filter(list, is_kept)
  local kept = {}
  for _, item in ipairs(list) do
    kept[#kept + 1] = is_kept(item) and item or nil
  end
  return kept
end

---One field of each item.
---@param list table[]
---@param field string|integer
---@return any[]
function M.pluck(list, field)
  local values = {}
  for i, item in ipairs(list) do
    values[i] = item[field]
  end
  return values
end

---@generic T
---@param list T[]
---@return table<T, true>
function M.set(list)
  local set = {}
  for _, item in ipairs(list) do
    set[item] = true
  end
  return set
end

---The keys of a table, sorted.
---@param t table
---@param is_before? fun(a: any, b: any): boolean
---@return any[]
function M.keys(t, is_before)
  local keys = {}
  for key in pairs(t) do
    keys[#keys + 1] = key
  end
  table.sort(keys, is_before)
  return keys
end

---The place of the first nil, if items follow it.
---@param list table
---@return integer|nil
function M.first_hole(list)
  local count = 0
  while rawget(list, count + 1) ~= nil do
    count = count + 1
  end
  for key in next, list do
    if math.type(key) == "integer" and key > count then
      return count + 1
    end
  end
  return nil
end

---A new list with all items in their order, including those after a nil.
---@param list table
---@return any[]
function M.without_holes(list)
  local items = {}
  for place, item in ipairs(list) do
    items[place] = item
  end
  local later = {}
  for key, item in pairs(list) do
    if math.type(key) == "integer" and key > #items then
      later[key] = item
    end
  end
  for _, place in ipairs(M.keys(later)) do
    table.insert(items, later[place])
  end
  return items
end

---All matches of a pattern, or of its first capture.
---@param text string
---@param pattern string
---@return string[]
function M.matches(text, pattern)
  local found = {}
  for match in text:gmatch(pattern) do
    found[#found + 1] = match
  end
  return found
end

---A list of what `convert` returns for each item.
---@generic T, U
---@param list T[]
---@param convert fun(item: T): U
---@return U[]
function M.map(list, convert)
  local results = {}
  for i, item in ipairs(list) do
    results[i] = convert(item)
  end
  return results
end

return M
