--- JSON without the usual traps: no digit is lost in either direction, whole numbers come back as
-- integers and 9.0 as a float, [] stays [], null is holt.null, whatever the locale. See docs/use/codecs.md.
-- @module holt.json
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")
local reader = require("holt.util.json_reader")
local wide = require("holt.util.wide")

local M = {}

local DECODE_RULES = { wide = { "string", values = { "text", "float" } } }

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

---Turn a value into JSON text.
---@param value any
---@return string|nil text
---@return holt.Error? err `codec`: NaN, infinity, a cycle, a function and their like have no JSON form.
function M.encode(value)
  local text, problem = core.json_encode(value, 1)
  if not text then
    return errors.fail("codec", "json: " .. problem:gsub("^argument 1[:,] ", "", 1))
  end
  return text
end

---Turn JSON text into a value.
---@param text string
---@param opts? holt.JsonDecodeOptions Any other value than a table is ignored, as the second result of `gsub` must be.
---@return any value nil on failure; null is holt.null.
---@return holt.Error? err `codec`
function M.decode(text, opts)
  if type(text) ~= "string" then
    error(("bad argument #1 to 'decode' (string expected, got %s)"):format(type(text)), 2)
  end
  local form = type(opts) == "table" and options.check("holt.json.decode", opts, DECODE_RULES).wide
  if form == "text" then
    return reader.decode_quoted(text, wide.exceeds_integer)
  elseif form == "float" then
    return reader.decode(text)
  end
  local value, err = reader.decode(text)
  if err then
    return nil, err
  end
  local rounded = wide.first_rounded(text)
  if rounded then
    return errors.fail("codec", ("json: %s; %s"):format(rounded, wide.advice("text")))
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
    local text, problem = core.json_encode((select(i, ...)), i)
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
  local list, err = reader.decode(text)
  if err then
    return nil, err
  end
  if type(list) ~= "table" then
    return errors.fail("codec", "json: the values of an event are an array, but this is a " .. type(list))
  end
  return true, values(list, 1, #list)
end

options.take_none(M, "holt.json.", "array keep_lists encode decode_values")

return M
