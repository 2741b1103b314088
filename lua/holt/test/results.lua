--- The results of `eval`, from the answer of a node.
-- Values arrive exactly. Specs also read a number key by its text, so a metatable gives `scores["1001"]` beside `scores[1001]`.
-- Specs compare a result of table.pack to a table with texts as keys. So it is stored in that form, and a metatable gives `[1]`.
-- @module holt.test.results
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")

local M = {}

-- --- Results of table.pack --------------------------------------------------------------------------------------

-- How many items a packed list holds; 0 for any other table. A node of an older release sends the indexes as texts.
local function item_count(value)
  if math.type(value.n) ~= "integer" then
    return 0
  end
  local count = 0
  for key in pairs(value) do
    if tostring(key):find("^[1-9]%d*$") and tonumber(key) <= value.n then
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

local function packed_list(value, count)
  local list = setmetatable({}, BY_NUMBER)
  for key, item in pairs(value) do
    list[tostring(key)] = item
  end
  -- Released programs compare a list with exactly one nil inside it to a plain list, and any other to a table with texts as keys.
  if count == list.n - 1 and list[list.n] ~= json.null then
    return setmetatable(table.move(list, 1, list.n, 1, {}), { __index = list })
  end
  return list
end

-- --- Other tables -----------------------------------------------------------------------------------------------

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

local function adapt(value)
  if type(value) ~= "table" then
    return value
  end
  for key, item in pairs(value) do
    value[key] = adapt(item)
  end
  local count = item_count(value)
  if count > 0 then
    return packed_list(value, count)
  elseif has_other_keys(value) then
    setmetatable(value, BY_TEXT)
  end
  return value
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
    values[i] = adapt(values[i])
  end
  return table.unpack(values, 1, values.n)
end

return M
