--- The keys of a table as the names of a JSON object: their order, and whether two keys have the same name. Pure.
-- @module holt.util.json_keys
local M = {}

---Whether `key` is the text of an integer that is also a key of the table.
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

---Wrap an encoder, which writes fields in the order of their hashes, so that it writes them in the order of `pairs_of`.
---@param encode function It has the results of `core.json_encode`.
---@param pairs_of fun(t: table): function, any, any
---@return function encode
function M.ordered_encoder(encode, pairs_of)
  local function ordered(value, ...)
    local text, problem = encode(value, ...)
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
      else
        parts[#parts + 1] = encode(tostring(key)) .. ":" .. ordered(item, ...)
      end
    end
    for i = 1, length do
      parts[i] = parts[i] or "null"
    end
    return text:sub(1, 1) .. table.concat(parts, ",") .. text:sub(-1)
  end
  return ordered
end

return M
