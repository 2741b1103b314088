--- JSON by lua-cjson, with its traps closed: no digit is lost in either direction, whole numbers come back as
-- integers and 9.0 as a float, [] stays [], null is holt.null, whatever the locale. See docs/use/codecs.md.
-- @module holt.json
local core = require("holt.core")
local errors = require("holt.errors")
local texts = require("holt.util.text")

local M = {}

local is_plain, mark, unmark = core.json_is_plain, core.json_mark, core.json_unmark
local scan, restore = core.json_scan, core.json_restore
local with_point = core.json_call

local DECODE_MAX = 1 << 30 -- bytes; cjson ends the process beyond 2^31

local encode_text, decode_text

-- cjson is loaded with the first use: a node that never speaks JSON does not pay for it.
local function load()
  local ok, cjson = pcall(require, "cjson")
  if not ok then
    error("holt.json needs the package lua-cjson: run scripts/setup, or `apt-get install lua-cjson`", 0)
  end
  cjson = cjson.new()
  cjson.encode_invalid_numbers(false)
  cjson.decode_invalid_numbers(false)
  cjson.encode_number_precision(14)
  cjson.encode_sparse_array(true, 2, 10)
  cjson.encode_max_depth(200)
  cjson.decode_max_depth(100)
  encode_text, decode_text = cjson.encode, cjson.decode
end

M.null = core.null

---Say that a table is an array, so that it is written as [] even while it is empty.
---@generic T: table
---@param t? T
---@return T
function M.array(t)
  if t ~= nil and type(t) ~= "table" then
    error(("bad argument #1 to 'array' (table expected, got %s)"):format(type(t)), 2)
  end
  return setmetatable(t or {}, core.array_metatable)
end

---Keep the empty lists of a value distinct from empty tables in MessagePack, so that stored JSON is returned unchanged. In
---conditions such a list is not equal to `{}`.
---@generic T
---@param value T From decode; changed in place.
---@return T value
function M.keep_lists(value)
  if type(value) ~= "table" then
    return value
  elseif next(value) == nil then
    return getmetatable(value) == core.array_metatable and setmetatable(value, core.kept_metatable) or value
  end
  for _, item in pairs(value) do
    M.keep_lists(item)
  end
  return value
end

local function encode_with_point(value, number)
  if not encode_text then
    load()
  end
  local plain, problem = is_plain(value, number)
  if plain == nil then
    return nil, problem
  end
  return unmark(encode_text(plain and value or mark(value)))
end

-- Encode one value; `number` is its place among the arguments, for messages.
local function encode(value, number)
  return with_point(encode_with_point, value, number)
end

local function decode_with_point(text)
  if not decode_text then
    load()
  end
  local zero = text:find("\0", 1, true) -- cjson takes it for the end, which is right only for the padding of a C string
  if zero and text:find("[^\0 \t\r\n]", zero) then
    error(("the text goes on after a zero byte at character %d"):format(zero), 0)
  end
  local marked = scan(text)
  if #marked > DECODE_MAX then
    error("the text is larger than 1 GiB; read it in pieces", 0)
  end
  local ok, value = pcall(decode_text, marked) -- without pcall, errors would name a line of this file
  if not ok then
    error(value, 0)
  end
  return restore(value)
end

---Turn a value into JSON text.
---@param value any
---@return string|nil text
---@return holt.Error? err `codec`: NaN, infinity, a cycle, a function and their like have no JSON form.
function M.encode(value)
  local text, problem = encode(value, 1)
  if not text then
    return errors.fail("codec", "json: " .. problem:gsub("^argument 1[:,] ", "", 1))
  end
  return text
end

---Turn JSON text into a value.
---@param text string
---@return any value nil on failure; null is holt.null.
---@return holt.Error? err `codec`
function M.decode(text)
  if type(text) ~= "string" then
    error(("bad argument #1 to 'decode' (string expected, got %s)"):format(type(text)), 2)
  end
  local first, second = text:byte(1, 2)
  if first and (first > 0x7F or second == 0 or text:byte(-1) == 0x1A) then -- not JSON, or with an editor's encoding marks
    local decoded, err = texts.decode(text, "json: this")
    if not decoded then
      return nil, err
    end
    text = decoded
  end
  local ok, value = pcall(with_point, decode_with_point, text)
  if not ok then
    return errors.fail("codec", "json: " .. tostring(value))
  end
  return value
end

---Several values as one JSON array; nil becomes null.
---@param ... any
---@return string|nil text
---@return holt.Error? err
function M.encode_values(...)
  local parts = {}
  for i = 1, select("#", ...) do
    local text, problem = encode((select(i, ...)), i)
    if not text then
      return errors.fail("codec", "json: " .. problem)
    end
    parts[i] = text
  end
  return "[" .. table.concat(parts, ",") .. "]"
end

local function values(list, i, n)
  if i > n then
    return
  end
  local value = list[i]
  if value == M.null then
    value = nil
  end
  return value, values(list, i + 1, n)
end

---The values of a JSON array; null becomes nil.
---@param text string
---@return true|nil ok
---@return any ... The values, or the error.
function M.decode_values(text)
  if type(text) ~= "string" then
    error(("bad argument #1 to 'decode_values' (string expected, got %s)"):format(type(text)), 2)
  end
  local list, err = M.decode(text)
  if err then
    return nil, err
  end
  if type(list) ~= "table" then
    return errors.fail("codec", "json: the values of an event are an array, but this is a " .. type(list))
  end
  return true, values(list, 1, #list)
end

return M
