--- Keys and values of shared objects as fields of a line of JSON, and back. Pure.
-- A value is written as JSON if decoding that gives the same bytes. Any other (bytes that are not UTF-8, integer keys in a
-- table, NaN) is written as the base64 of the stored bytes, in a field whose name ends in 64: "value64".
-- @module holt.cli.lib.transfer.entries.field
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")

local M = {}

local RAW, MSGPACK, JSON = 0, 1, 2
M.RAW = RAW

---@class holt.EntryCodecs
---@field key integer
---@field value integer
---@field fields table<string, integer>

---The kinds that an export carries, with their default options: its codecs, see codecs.agreement.
M.OPTIONS = { map = "\1\1", record = "\0\1", queue = "\0\1", counter = "\0\0" }

---By the name of a field, that of its form in base64. Each is built once, since an import needs several for each line.
---@type table<string, string>
M.BASE64_NAME = setmetatable({}, { __index = function(names, name)
  names[name] = name .. "64"
  return names[name]
end })

-- The value was decoded with its empty lists kept.
local function bytes_of(codec, value)
  if codec == RAW then
    if type(value) ~= "string" then
      return errors.fail("codec", "it has the codec raw, which takes a text")
    end
    return value
  elseif codec == MSGPACK then
    return core.msgpack_encode(value)
  elseif codec == JSON then
    return json.encode(value)
  end
  return errors.fail("codec", "it has a codec that only its script knows; give it as base64")
end

-- The value, or nil if the bytes cannot be decoded.
local function value_of(codec, bytes)
  if codec == JSON then
    return (json_reader.decode(bytes))
  elseif codec == RAW then
    return bytes
  elseif codec == MSGPACK then
    local ok, value = core.msgpack_decode(bytes)
    if ok and value == nil then
      return json.null
    elseif ok then
      return value
    end
  end
end

-- The value as JSON, or nil if JSON would lose information.
local function text_of(codec, bytes)
  local usual = codec == MSGPACK and core.msgpack_to_json(bytes)
  if usual then
    return usual
  end
  local value = value_of(codec, bytes)
  local text = value ~= nil and core.json_encode_sorted(value)
  if not text or not utf8.len(text) then
    return nil
  end
  if codec == JSON and type(value) == "table" and core.json_is_exact({ value }) then
    return text
  elseif codec ~= RAW and type(value) ~= "string" and math.type(value) ~= "integer" then -- read it back, as deep as it lies in a line
    value = (json_reader.decode("[" .. text .. "]", true) or {})[1]
  end
  if codec == JSON and type(value) == "table" then -- the order of its fields is not part of it
    return text
  end
  return value ~= nil and bytes_of(codec, value) == bytes and text or nil
end

---`"name":JSON`, or `"name64":"base64"`.
---@param name string
---@param codec integer
---@param bytes string
---@return string
function M.write(name, codec, bytes)
  local text = text_of(codec, bytes)
  if text then
    return '"' .. name .. '":' .. text
  end
  return ('"%s64":"%s"'):format(name, core.to_base64(bytes))
end

---The bytes of a field of a line; or nil and the message.
---@param line table
---@param name string
---@param codec integer
---@return string|nil
---@return string? problem
function M.read(line, name, codec)
  local text = line[M.BASE64_NAME[name]]
  if text ~= nil then
    local bytes = type(text) == "string" and core.from_base64(text)
    return bytes or nil, not bytes and ("\"%s64\" is not base64"):format(name) or nil
  elseif line[name] == nil then
    return nil, ("it has no \"%s\""):format(name)
  end
  local bytes, err = bytes_of(codec, line[name])
  return bytes, err and ("\"%s\": %s"):format(name, err.message) or nil
end

---The codecs that an object's options name: of keys, of values, and of single fields.
---@param options string
---@return holt.EntryCodecs
function M.codecs(options)
  local codecs, at = { key = options:byte(1) or MSGPACK, value = options:byte(2) or MSGPACK, fields = {} }, 3
  while at <= #options do
    local id, name
    id, name, at = string.unpack("<Bs1", options, at)
    codecs.fields[name] = id
  end
  return codecs
end

---Whether only scripts have the codec: it is a schema, or functions.
function M.is_foreign(codec)
  return codec > JSON
end

return M
