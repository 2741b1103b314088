--- The results of `eval`, from the answer of a node.
-- Values arrive exactly. A metatable gives `scores["1001"]` beside `scores[1001]`, and null for a nil in a result of table.pack.
-- @module holt.test.results
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")

local M = {}

local BY_TEXT = {}

function BY_TEXT:__index(text)
  if text == "true" or text == "false" then
    return rawget(self, text == "true")
  end
  local number = type(text) == "string" and tonumber(text)
  if number and tostring(number) == text then
    return rawget(self, number)
  end
end

---@param key any
---@param length integer
---@return boolean
local function is_position(key, length)
  return math.type(key) == "integer" and key >= 1 and key <= length
end

local PACKED = {}

function PACKED:__len()
  return rawget(self, "n") or 0
end

function PACKED:__index(key)
  if is_position(key, #self) then
    return json.null
  end
  return BY_TEXT.__index(self, key)
end

---Whether it looks like a result of table.pack with at least one item.
---@param value table
---@return boolean
local function is_packed(value)
  if math.type(value.n) ~= "integer" then
    return false
  end
  local has_item = false
  for key in pairs(value) do
    if is_position(key, value.n) then
      has_item = true
    elseif key ~= "n" then
      return false
    end
  end
  return has_item
end

-- Whether it is neither a list nor a table with only texts as keys.
local function has_other_keys(value)
  local count, texts = 0, 0
  for key in pairs(value) do
    count = count + 1
    if type(key) == "string" then
      texts = texts + 1
    end
  end
  for i = 1, count do
    if value[i] == nil then
      return texts < count
    end
  end
  return false
end

---@param value any Its tables get their metatables.
local function set_metatables(value)
  if type(value) ~= "table" then
    return
  end
  for _, item in pairs(value) do
    set_metatables(item)
  end
  if is_packed(value) then
    setmetatable(value, PACKED)
  elseif has_other_keys(value) then
    setmetatable(value, BY_TEXT)
  end
end

-- In the plain list of an answer, null stands for nil.
local function from_plain(list)
  local values = { n = #list }
  for i, value in ipairs(list) do
    if value ~= json.null then
      values[i] = value
    end
  end
  return values
end

---@param answer table The value of an answer to `eval` with `exact`.
---@return any ...
function M.of(answer)
  local values = answer.exact and jsonable.unpack(answer.exact) or from_plain(answer)
  for i = 1, values.n do
    set_metatables(values[i])
  end
  return table.unpack(values, 1, values.n)
end

return M
