--- Lua values as PostgreSQL's texts, and back.
-- @module holt.postgres.values
local core = require("holt.core")
local float = require("holt.connector.float")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local library = require("holt.postgres.library")
local wide = require("holt.util.wide")

local M = {}

local NULL = core.null
local DIMENSIONS_MAX = 6 -- the server's
local BOOL, BYTEA, INT8, INT2, INT4, OID, JSON, FLOAT4, FLOAT8, JSONB = 16, 17, 20, 21, 23, 26, 114, 700, 701, 3802

-- The built-in types of arrays, and those of their elements. The others are "char", name, text, char(n), varchar, inet, cidr,
-- timestamp, date, time, timestamptz, interval, numeric and uuid.
local ELEMENTS = {
  [1000] = BOOL, [1001] = BYTEA, [1016] = INT8, [1005] = INT2, [1007] = INT4, [1028] = OID, [199] = JSON, [1021] = FLOAT4, [1022] = FLOAT8,
  [3807] = JSONB, [1002] = 18, [1003] = 19, [1009] = 25, [1014] = 1042, [1015] = 1043, [1041] = 869, [651] = 650, [1115] = 1114,
  [1182] = 1082, [1183] = 1083, [1185] = 1184, [1187] = 1186, [1231] = 1700, [2951] = 2950,
}

---The type of a parameter, without its domains.
---@class holt.PostgresType
---@field oid integer Of an array: that of its elements.
---@field is_array boolean

---The built-in types that need no look into the catalog.
---@type table<integer, holt.PostgresType>
M.KNOWN = {}
for array, element in pairs(ELEMENTS) do
  M.KNOWN[array], M.KNOWN[element] = { oid = element, is_array = true }, { oid = element, is_array = false }
end

--- From the server -----------------------------------------------------------------------------------------------------

---@alias holt.PostgresDecoder fun(text: string): any, string?

local FLOATS = { NaN = 0 / 0, Infinity = math.huge, ["-Infinity"] = -math.huge, ["-0"] = -0.0 }

---@type holt.PostgresDecoder
local function decode_float(text)
  local number = FLOATS[text] or tonumber(text)
  return number and number * 1.0
end

---@type holt.PostgresDecoder
local function decode_json(text)
  local rounded = wide.first_rounded(text)
  if rounded then
    return nil, ("%s; select it as ::text, and %s"):format(rounded, wide.advice("text"))
  end
  local value, err = json_reader.decode(text, true)
  return value, err and err.message .. "; select it as ::text"
end

---@type table<integer, holt.PostgresDecoder>
local DECODERS = {
  [BOOL] = function(text)
    return text == "t"
  end,
  [BYTEA] = function(text)
    return library.libpq().unescape(text)
  end,
  [INT2] = tonumber, [INT4] = tonumber, [INT8] = tonumber, [OID] = tonumber,
  [FLOAT4] = decode_float, [FLOAT8] = decode_float, [JSON] = decode_json, [JSONB] = decode_json,
}

---@param text string
---@param at integer
---@return string|lightuserdata|nil element nil: there is none.
---@return integer behind
local function read_element(text, at)
  if text:byte(at) ~= 34 then -- '"'
    local word = text:match('^[^,{}"]+', at)
    return word == "NULL" and NULL or word, at + #(word or "")
  end
  local stop = text:find('["\\]', at + 1)
  while stop and text:byte(stop) ~= 34 do
    stop = text:find('["\\]', stop + 2)
  end
  return stop and text:sub(at + 1, stop - 1):gsub("\\(.)", "%1"), (stop or at) + 1
end

---An array as nested lists, which begin at 1.
---@param text string
---@param decode? holt.PostgresDecoder For its elements.
---@return table|nil list
---@return string? problem
function M.decode_array(text, decode)
  local lists, at = { {} }, text:match("^%[[^=]*=()") or 1
  repeat
    local list, mark = lists[#lists], text:sub(at, at)
    if mark == "{" and #lists <= DIMENSIONS_MAX then
      list[#list + 1] = json.array()
      lists[#lists + 1], at = list[#list], at + 1
    elseif #lists > 1 and (mark == "}" or mark == ",") then
      lists[#lists], at = mark == "," and list or nil, at + 1
    else
      local value, behind = read_element(text, at)
      local problem = nil ---@type string?
      if decode and type(value) == "string" then
        value, problem = decode(value)
      end
      if value == nil or #lists == 1 then
        return nil, problem or "this is not an array"
      end
      list[#list + 1], at = value, behind
    end
  until #lists == 1
  return json.keep_lists(lists[1][1])
end

for array, element in pairs(ELEMENTS) do
  DECODERS[array] = function(text)
    return M.decode_array(text, DECODERS[element])
  end
end

---The decoders of the columns that do not stay text.
---@param types table<string, integer> By column.
---@return table<string, holt.PostgresDecoder>
function M.decoders(types)
  local decoders = {}
  for name, oid in pairs(types) do
    decoders[name] = DECODERS[oid]
  end
  return decoders
end

--- To the server -------------------------------------------------------------------------------------------------------

---Why PostgreSQL cannot take a string as text; nil if it can.
---@param text string
---@return string|nil
function M.text_problem(text)
  local zero, _, bad = text:find("\0", 1, true), utf8.len(text)
  return zero and ("has a zero byte (byte %d)"):format(zero) or bad and ("is not UTF-8 (byte %d)"):format(bad) or nil
end

---@param number number
---@return string
local function encode_float(number)
  if number ~= number or math.abs(number) == math.huge then
    return number ~= number and "NaN" or number > 0 and "Infinity" or "-Infinity"
  end
  return float.encode(number)
end

---@param value any Not nil.
---@param oid? integer
---@return string|nil text
---@return string? problem
local function encode_scalar(value, oid)
  local kind = math.type(value) or type(value)
  if kind == "integer" or kind == "boolean" then
    return tostring(value)
  elseif kind == "float" then
    return encode_float(value)
  elseif kind == "string" then
    local problem = M.text_problem(value)
    return not problem and value or nil, problem and problem .. ", which text cannot hold; bytes belong in a bytea"
  elseif oid ~= JSON and oid ~= JSONB then
    return nil, ("is a %s, but its type is neither JSON nor an array; name one, as in $1::jsonb or $1::int8[]"):format(kind)
  end
  local text, err = json.encode(value)
  if not text then
    return nil, "has no JSON form: " .. (err and err.message or "")
  end
  return encode_scalar(text)
end

---@param list table
---@param oid integer Of the elements.
---@param depth integer
---@return string|nil text
---@return string? problem
local function encode_array(list, oid, depth)
  local parts = {}
  for _ in pairs(list) do
    local item = list[#parts + 1]
    local text, problem ---@type string?, string?
    if item == nil then
      problem = "is an array, so it takes a list without holes; write holt.null for NULL"
    elseif item == NULL then
      text = "NULL"
    elseif type(item) == "table" and oid ~= JSON and oid ~= JSONB then
      if depth == DIMENSIONS_MAX then
        return nil, ("has more than %d dimensions"):format(DIMENSIONS_MAX)
      end
      text, problem = encode_array(item, oid, depth + 1)
    elseif type(item) == "string" and oid == BYTEA then
      text = '"\\\\x' .. core.to_hex(item) .. '"'
    else
      text, problem = encode_scalar(item, oid)
      text = text and '"' .. text:gsub('["\\]', "\\%0") .. '"'
    end
    if not text then
      return nil, problem
    end
    parts[#parts + 1] = text
  end
  return "{" .. table.concat(parts, ",") .. "}"
end

---Whether the text of a parameter depends on its type.
---@param value any
---@return boolean
function M.needs_type(value)
  return type(value) == "table" or value == NULL or type(value) == "string" and value:find("[^ -[%]-~]") ~= nil
end

---A parameter as libpq takes it. Plain ASCII without a backslash means the same to every type, bytea included.
---@param value any
---@param own? holt.PostgresType Needed if `needs_type` says so.
---@return string|false|nil text `false` is NULL.
---@return string? problem
---@return true? is_binary
function M.encode(value, own)
  local oid = own and not own.is_array and own.oid or nil
  if value == nil or value == NULL and oid ~= JSON and oid ~= JSONB then
    return false
  elseif oid == BYTEA and type(value) == "string" then
    return value, nil, true
  elseif own and own.is_array and type(value) == "table" then
    return encode_array(value, own.oid, 1)
  end
  return encode_scalar(value, oid)
end

return M
