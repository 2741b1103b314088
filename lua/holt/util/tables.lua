--- Plain tables: compared, merged, counted and sorted. Pure.
-- @module holt.util.tables
local lists = require("holt.util.lists")

local M = {}

---Whether two tables have the same keys, with values that `is_same` accepts. It decides how deep the comparison goes.
---@param a table
---@param b table
---@param is_same fun(of_a: any, of_b: any, context: any, key: any): boolean
---@param context? any Passed on to `is_same`.
---@return boolean
function M.equal(a, b, is_same, context)
  for key, value in pairs(a) do
    if not is_same(value, b[key], context, key) then
      return false
    end
  end
  for key, value in pairs(b) do
    if a[key] == nil then
      return false
    elseif rawget(a, key) == nil and not is_same(a[key], value, context, key) then -- A metatable supplies this field.
      return false
    end
  end
  return true
end

---Whether two values are equal, or are tables with equal contents at any depth. The tables have no cycles.
---@param a any
---@param b any
---@return boolean
function M.is_same(a, b)
  if type(a) == "table" and type(b) == "table" then
    return M.equal(a, b, M.is_same)
  end
  return a == b
end

---Set the fields of `from` in `into`, and return `into`.
---@param into table
---@param from? table
---@return table
function M.assign(into, from)
  for key, value in pairs(from or {}) do
    into[key] = value
  end
  return into
end

---A new table with the fields of all these; a later one wins.
---@param ... table|nil
---@return table
function M.merged(...)
  local result = {}
  for i = 1, select("#", ...) do
    M.assign(result, (select(i, ...)))
  end
  return result
end

---@param t table
---@return integer count Of its keys.
function M.count(t)
  local count = 0
  for _ in pairs(t) do
    count = count + 1
  end
  return count
end

---The keys of a table, of any types, in the order of their texts.
---@param t table
---@return any[]
function M.keys(t)
  local keys, by_text = {}, {}
  for key in pairs(t) do
    local text = tostring(key)
    if by_text[text] ~= nil then -- Two keys have one text, as 1 and "1" do.
      return lists.keys(t, function(a, b) return tostring(a) < tostring(b) end)
    end
    keys[#keys + 1], by_text[text] = text, key
  end
  table.sort(keys) -- It is several times faster without a function.
  for i, text in ipairs(keys) do
    keys[i] = by_text[text]
  end
  return keys
end

---Sort a list by one field of its items, and return it.
---@generic T: table
---@param list T
---@param field string|integer
---@return T
function M.sort_by(list, field)
  table.sort(list, function(a, b) return a[field] < b[field] end)
  return list
end

return M
