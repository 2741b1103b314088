--- Codecs of shared objects: one key or value to bytes and back, and which codec all members must agree on.
-- @module holt.objects.codecs
local codec = require("holt.codec")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local schemas = require("holt.schema")
local tables = require("holt.util.tables")

local M = {}

---@class holt.ObjectCodec
---@field id integer What is written into the entry, so that members notice when they disagree.
---@field canonical boolean Equal values have equal bytes.
---@field core integer|table What the C side takes: an id it knows, or { id, encode, decode }.
---@field encode? fun(...): string|nil, holt.Error? Several values, for events of an emitter.
---@field decode? fun(bytes: string): true|nil, ...

local RULES = {
  encode = { "function" },
  decode = { "function" },
  id = { "integer", min = 16, max = 255 },
  canonical = { "boolean" },
}

local ID = core.constants.codec

-- A codec in Lua. `decode` gives true and the value, or nil and an error.
local function new(id, is_canonical, encode, decode)
  return { id = id, canonical = is_canonical, core = { id = id, encode = encode, decode = decode } }
end

-- The same for functions whose `decode` gives the value, or nil and an error.
local function of_functions(id, is_canonical, functions)
  return new(id, is_canonical, functions.encode, function(bytes)
    local value, err = functions.decode(bytes)
    if value == nil then
      return nil, err
    end
    return true, value
  end)
end

local RAW = { id = ID.raw, canonical = true, core = ID.raw }
local MSGPACK = { id = ID.msgpack, canonical = true, core = ID.msgpack }
local JSON = of_functions(ID.json, false, { encode = json.encode, decode = json_reader.decode })
M.raw, M.msgpack, M.json = RAW, MSGPACK, JSON
local BUILT_IN = { raw = RAW, msgpack = MSGPACK, json = JSON }

---@param value any
---@return string|nil text
---@return holt.Error? err
local function encode_keeping_keys(value)
  local text, problem = core.json_encode(value, 1, nil, true)
  if not text then
    return errors.fail("codec", "json: " .. problem:gsub("^argument 1[:,] ", "", 1))
  end
  return text
end

local JSON_OF_STATE = of_functions(ID.json, false, { encode = encode_keeping_keys, decode = json_reader.decode })

local function custom(what, name, given, level)
  local fields = { encode = given.encode or given[1], decode = given.decode or given[2] }
  fields.id, fields.canonical = given.id, given.canonical
  local problem = options.problems(fields, RULES)
  if not problem and not (fields.encode and fields.decode) then
    problem = "a codec of your own needs both functions, encode and decode"
  end
  if problem then
    error(("%s: %s: %s"):format(what, name, problem), level + 1)
  end
  return new(fields.id or codec.first_custom_id, fields.canonical == true, codec.wrap(name, fields))
end

local Unknown = {}

---In place of a stored codec that this node does not have: it agrees with the object, and refuses every value.
---@param id integer
---@return holt.ObjectCodec
function M.unknown(id)
  local function refuse()
    return errors.fail("codec", ("this node does not have the codec with the id %d; open the object in the script"):format(id))
  end
  return setmetatable(new(id, true, refuse, refuse), Unknown)
end

---The codec that an option means: a name, or a table { encode, decode, id?, canonical? }.
---@param what string The function, for messages: "node:map"
---@param name string The option: "value_codec"
---@param given string|table|nil
---@param known table<string, table> Codecs the node was given by name.
---@param level integer
---@return holt.ObjectCodec
function M.resolve(what, name, given, known, level)
  if given == nil then
    return MSGPACK
  elseif getmetatable(given) == Unknown then
    return given --[[@as holt.ObjectCodec]]
  elseif schemas.is_message(given) then
    return of_functions(codec.protobuf_id, true, given) -- equal values have equal bytes, and it says itself what is wrong
  elseif type(given) == "table" then
    return custom(what, name, given, level + 1)
  elseif BUILT_IN[given] then
    return BUILT_IN[given]
  elseif known[given] then
    return custom(what, name, known[given], level + 1)
  end
  local hint = options.suggest(tostring(given), lists.keys(tables.merged(BUILT_IN, known)))
  error(("%s: option '%s' names the codec '%s', which is not known%s"):format(what, name, tostring(given), hint), level + 1)
end

---Like `resolve`, for the values of a map or record. A script reads, changes and writes them back, so JSON must not change their keys.
---@param what string
---@param name string
---@param given string|table|nil
---@param known table<string, table>
---@param level integer
---@return holt.ObjectCodec
function M.resolve_for_state(what, name, given, known, level)
  if given == "json" then
    return JSON_OF_STATE
  end
  return (M.resolve(what, name, given, known, level + 1))
end

---What all members must agree on, as bytes: two ids, then a codec of its own for each field that has one.
---@param key holt.ObjectCodec
---@param value holt.ObjectCodec
---@param fields? table<string, holt.ObjectCodec>
---@return string
function M.agreement(key, value, fields)
  local parts = { string.char(key.id, value.id) }
  for _, name in ipairs(lists.keys(fields or {})) do
    parts[#parts + 1] = string.pack("<Bs1", fields[name].id, name)
  end
  return table.concat(parts)
end

---Whether two values are the same all the way down, as conditions see it: 9 and 9.0 differ.
---@param a any
---@param b any
---@return boolean
function M.same(a, b)
  if type(a) ~= "table" or type(b) ~= "table" then
    return math.type(a) == math.type(b) and a == b
  end
  return tables.equal(a, b, M.same)
end

---@param value any
---@return boolean
local function has_two_forms(value)
  if type(value) ~= "table" then
    return false
  elseif core.is_kept_map(value) then
    return true
  end
  for _, inner in pairs(value) do
    if has_two_forms(inner) then
      return true
    end
  end
  return next(value) == nil
end

---Whether a value that a comparison of bytes has refused is equal all the same. An empty list of JSON has other bytes than `{}`,
---and a kept map has other bytes than the list of its values.
---@param found any
---@param expected any
---@return boolean
function M.differs_only_in_lists(found, expected)
  return (has_two_forms(found) or has_two_forms(expected)) and M.same(found, expected)
end

---Whether two tables are encoded to the same bytes. The stored bytes may still differ from those: a node with an older schema writes the
---fields of a message in another order.
---@param box holt.Box
---@param found any
---@param expected any
---@return boolean
function M.encode_alike(box, found, expected)
  if type(found) ~= "table" then
    return false
  end
  local bytes = core.object_encode(box, found)
  return bytes ~= nil and bytes == core.object_encode(box, expected)
end

---Run `write(expected)`, a conditional write that compares bytes. If it is refused for other bytes of an equal value, repeat it.
---@param expected any
---@param write fun(expected: any): boolean|nil, any
---@param box? holt.Box
---@param write_by_reading? fun(equal: fun(found: any, expected: any): boolean): any The write for stored bytes that are not canonical.
---@return any ...
function M.write_if_equal(expected, write, box, write_by_reading)
  if type(expected) ~= "table" then
    return write(expected)
  end
  local results = table.pack(write(expected))
  local is_refused, found = results[1] == false, results[2]
  if is_refused and box and write_by_reading then
    if M.encode_alike(box, found, expected) then
      return write_by_reading(function(a, b) return M.encode_alike(box, a, b) end)
    end
  end
  if is_refused and M.differs_only_in_lists(found, expected) then
    return write(found)
  end
  return table.unpack(results, 1, results.n)
end

return M
