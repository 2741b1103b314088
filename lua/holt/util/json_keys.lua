--- The keys of a table as the names of a JSON object: their order, and what happens if two keys have the same name.
-- @module holt.util.json_keys
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

local COLLISION = 'a table has a number and its text as keys: JSON keeps the value of [%d], and drops that of ["%d"]. '
  .. "The keys of a JSON object are read back as strings, so index such a table with tostring(key)"

---Whether `key` is the text of an integer that is also a key of the table. JSON then has only the integer's value.
---@param t table
---@param key any
---@return boolean
function M.is_shadowed(t, key)
  local number = type(key) == "string" and math.tointeger(tonumber(key))
  if not number then
    return false
  end
  return tostring(number) == key and rawget(t, number) ~= nil
end

---Warn that the value under the text of this number was dropped, once for each line of the script.
---@param number integer
function M.warn_of_collision(number)
  local place = options.script_line() or options.script_line(core.task_thread()) -- A client's update runs in a coroutine of holt.
  options.warn(COLLISION:format(number, number), place or "json")
end

---Wrap an encoder, which writes fields in the order of their hashes, so that it writes them in the order of `pairs_of`.
---@param encode function It has the results of `core.json_encode`.
---@param pairs_of fun(t: table): function, any, any
---@return function encode
function M.ordered_encoder(encode, pairs_of)
  local function ordered(value, ...)
    local text, problem, collision = encode(value, ...)
    if not text then
      return nil, problem
    elseif type(value) ~= "table" or not text:find('":', 1, true) then
      return text
    end
    local is_list = text:sub(1, 1) == "["
    local length = 0
    local parts = {}
    for key, item in pairs_of(value) do
      if is_list then
        parts[key] = ordered(item, ...)
        length = math.max(length, key)
      elseif not (collision and M.is_shadowed(value, key)) then
        parts[#parts + 1] = encode(tostring(key)) .. ":" .. ordered(item, ...)
      end
    end
    for i = 1, length do
      parts[i] = parts[i] or "null"
    end
    text = text:sub(1, 1) .. table.concat(parts, ",") .. text:sub(-1)
    if collision then
      return text, nil, collision
    end
    return text
  end
  return ordered
end

return M
