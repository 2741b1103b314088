--- The few messages of OTLP that an exporter of spans needs, in the binary format of protobuf.
-- The numbers of the fields are those of trace_service.proto, trace.proto and common.proto in opentelemetry-proto.
-- @module holt.otlp.protobuf
local core = require("holt.core")
local records = require("holt.otlp.record")

local M = { CONTENT_TYPE = "application/x-protobuf" }

local VARINT, FIXED64, BYTES, FIXED32 = 0, 1, 2, 5 -- wire types

local concat, from_hex, pack = table.concat, core.from_hex, string.pack

local SHORT = {} ---@type table<integer, string> The varints of one byte. Most tags and lengths are that small.
for value = 0, 127 do
  SHORT[value] = string.char(value)
end
local FIRST, SECOND = SHORT[1 << 3 | BYTES], SHORT[2 << 3 | BYTES] -- These are the tags of the fields 1 and 2.

--- Fields --------------------------------------------------------------------------------------------------------------

---@param value integer A negative one takes ten bytes.
---@return string
local function varint(value)
  return SHORT[value] or string.char(value & 0x7F | 0x80) .. varint(value >> 7)
end

---@param number integer
---@param wire_type integer
---@return string
local function tag(number, wire_type)
  return varint(number << 3 | wire_type)
end

---A text, bytes or a message.
---@param number integer Below 16.
---@param value string|nil Nil leaves the field out.
---@return string
local function bytes(number, value)
  if not value then
    return ""
  end
  return SHORT[number << 3 | BYTES] .. varint(#value) .. value
end

---@param number integer
---@param value integer 0 leaves the field out.
---@return string
local function count(number, value)
  if value == 0 then
    return ""
  end
  return tag(number, VARINT) .. varint(value)
end

--- The request ---------------------------------------------------------------------------------------------------------

---@param value any
---@return string AnyValue
local function any_value(value)
  if type(value) == "string" then
    return bytes(1, value)
  elseif type(value) == "boolean" then
    return tag(2, VARINT) .. varint(value and 1 or 0)
  elseif math.type(value) == "integer" then
    return tag(3, VARINT) .. varint(value)
  elseif math.type(value) == "float" then
    return tag(4, FIXED64) .. pack("<d", value)
  end
  local items = {}
  for i, item in ipairs(value) do
    items[i] = bytes(1, any_value(item))
  end
  return bytes(5, concat(items))
end

---@param number integer
---@param values table<string, any>
---@return string
local function attributes(number, values)
  local fields, own_tag = {}, SHORT[number << 3 | BYTES]
  for key, value in pairs(values) do
    local size = type(value) == "string" and SHORT[#key + #value + 6] -- The key, the value and its text each have a tag and a length.
    if size then
      fields[#fields + 1] = own_tag .. size .. FIRST .. SHORT[#key] .. key
        .. SECOND .. SHORT[#value + 2] .. FIRST .. SHORT[#value] .. value
    else
      fields[#fields + 1] = bytes(number, bytes(1, key) .. bytes(2, any_value(value)))
    end
  end
  return concat(fields)
end

---The first three fields of a Span and of a Link.
---@param link holt.OtlpLink
---@return string
local function identity(link)
  return FIRST .. SHORT[16] .. from_hex(link.trace_id) .. SECOND .. SHORT[8] .. from_hex(link.span_id) .. bytes(3, link.trace_state)
end

---@param record holt.OtlpRecord
---@return string span For `request`.
function M.span(record)
  local links = {}
  for i, link in ipairs(record.links) do
    links[i] = bytes(13, identity(link) .. tag(6, FIXED32) .. pack("<I4", link.flags))
  end
  local status = record.error and bytes(2, record.error.message) .. count(3, records.STATUS_ERROR)
  return bytes(2, identity(record)
    .. bytes(4, record.parent_id and from_hex(record.parent_id))
    .. bytes(5, record.name)
    .. count(6, records.KINDS[record.kind] or 0)
    .. pack("<Bi8Bi8", 7 << 3 | FIXED64, record.start_ns, 8 << 3 | FIXED64, record.end_ns)
    .. attributes(9, record.attributes)
    .. count(10, record.dropped_attributes)
    .. concat(links)
    .. count(14, record.dropped_links)
    .. bytes(15, status)
    .. tag(16, FIXED32) .. pack("<I4", record.flags))
end

---@param resource table<string, string>
---@param spans string[]
---@return string ExportTraceServiceRequest
function M.request(resource, spans)
  local scope = bytes(1, bytes(1, "holt") .. bytes(2, core.version))
  return bytes(1, bytes(1, attributes(1, resource)) .. bytes(2, scope .. concat(spans)))
end

--- The response --------------------------------------------------------------------------------------------------------

---@param message string
---@param at integer
---@return integer|nil value
---@return integer at Behind it.
local function read_varint(message, at)
  local value = 0
  for shift = 0, 63, 7 do
    local byte = message:byte(at)
    if not byte then
      break
    end
    value, at = value | (byte & 0x7F) << shift, at + 1
    if byte < 0x80 then
      return value, at
    end
  end
  return nil, at
end

---@param message string
---@param at integer
---@param wire_type integer
---@return integer|string|nil value Nil if it is malformed.
---@return integer at Behind it.
local function read_value(message, at, wire_type)
  local length ---@type integer|nil
  if wire_type == VARINT then
    return read_varint(message, at)
  elseif wire_type == BYTES then
    length, at = read_varint(message, at)
  elseif wire_type == FIXED64 then
    length = 8
  elseif wire_type == FIXED32 then
    length = 4
  end
  if not length or length < 0 or length > #message - at + 1 then
    return nil, at
  end
  return message:sub(at, at + length - 1), at + length
end

---@param message string
---@return table<integer, integer|string> values By the tags of their fields; empty if the message is malformed.
local function read_fields(message)
  local values, at = {}, 1
  while at <= #message do
    local key, behind = read_varint(message, at)
    if not key then
      return {}
    end
    values[key], at = read_value(message, behind, key & 7)
    if not values[key] then
      return {}
    end
  end
  return values
end

---@param body string An ExportTraceServiceResponse, or any other bytes.
---@return integer rejected
---@return string message
function M.partial_success(body)
  local fields = read_fields(read_fields(body)[1 << 3 | BYTES] --[[@as string]] or "")
  return fields[1 << 3 | VARINT] --[[@as integer]] or 0, fields[2 << 3 | BYTES] --[[@as string]] or ""
end

---@param body string A Status, or any other bytes.
---@return string|nil
function M.status_message(body)
  return read_fields(body)[2 << 3 | BYTES] --[[@as string|nil]]
end

return M
