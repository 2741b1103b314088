--- Results of table.pack in an answer of `eval`. JSON has made texts of their indexes; here they get their numbers back.
-- Specs read such a list by `[1]`, by `["1"]` and by `.n`, so one form is stored and a metatable gives the other.
-- @module holt.test.packed
local json = require("holt.json")

local M = {}

-- How many items a packed list holds; 0 for any other table.
local function item_count(value)
  if math.type(value.n) ~= "integer" then
    return 0
  end
  local count = 0
  for key in pairs(value) do
    if key:find("^[1-9]%d*$") and tonumber(key) <= value.n then
      count = count + 1
    elseif key ~= "n" then
      return 0
    end
  end
  return count
end

local BY_NUMBER = {}

function BY_NUMBER:__len()
  return rawget(self, "n") or 0
end

function BY_NUMBER:__index(index)
  if math.type(index) ~= "integer" or index < 1 or index > #self then
    return nil
  end
  local item = rawget(self, tostring(index))
  if item == nil then
    return json.null
  end
  return item
end

---@param value any As json.decode gives it. Its tables are changed.
---@return any
function M.restore(value)
  if type(value) ~= "table" then
    return value
  end
  for key, item in pairs(value) do
    value[key] = M.restore(item)
  end
  local count = item_count(value)
  if count == 0 then
    return value
  end
  setmetatable(value, BY_NUMBER)
  -- Released programs compare a list with exactly one nil inside it to a plain list, and any other to a table with texts as keys.
  if count == value.n - 1 and value[value.n] ~= json.null then
    return setmetatable(table.move(value, 1, value.n, 1, {}), { __index = value })
  end
  return value
end

return M
