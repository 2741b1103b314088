--- The same messages as in protobuf.lua, in the JSON of OTLP: ids are hex, enums are numbers, and integers of 64 bits are texts.
-- @module holt.otlp.json
local core = require("holt.core")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local records = require("holt.otlp.record")

local M = { CONTENT_TYPE = "application/json" }

local REQUEST = '{"resourceSpans":[{"resource":%s,"scopeSpans":[{"scope":%s,"spans":[%s]}]}]}'
local INFINITIES = { [math.huge] = "Infinity", [-math.huge] = "-Infinity" }

---@param value any
---@return table AnyValue
local function any_value(value)
  if type(value) == "string" then
    return { stringValue = value }
  elseif type(value) == "boolean" then
    return { boolValue = value }
  elseif math.type(value) == "integer" then
    return { intValue = tostring(value) }
  elseif value ~= value then
    return { doubleValue = "NaN" }
  elseif math.type(value) == "float" then
    return { doubleValue = INFINITIES[value] or value }
  end
  local values = json.array()
  for i, item in ipairs(value) do
    values[i] = any_value(item)
  end
  return { arrayValue = { values = values } }
end

---@param values table<string, any>
---@return table[]
local function attributes(values)
  local list = json.array()
  for i, key in ipairs(lists.keys(values)) do
    list[i] = { key = key, value = any_value(values[key]) }
  end
  return list
end

---@param link holt.OtlpLink
---@return table
local function identity(link)
  return { traceId = link.trace_id, spanId = link.span_id, traceState = link.trace_state, flags = link.flags }
end

---@param record holt.OtlpRecord
---@return string span For `request`.
function M.span(record)
  local span = identity(record)
  span.parentSpanId = record.parent_id
  span.name, span.kind = record.name, records.KINDS[record.kind]
  span.startTimeUnixNano, span.endTimeUnixNano = tostring(record.start_ns), tostring(record.end_ns)
  span.attributes, span.droppedAttributesCount = attributes(record.attributes), record.dropped_attributes
  span.links, span.droppedLinksCount = json.array(), record.dropped_links
  for i, link in ipairs(record.links) do
    span.links[i] = identity(link)
  end
  span.status = record.error and { code = records.STATUS_ERROR, message = record.error.message }
  return (assert(json.encode(span)))
end

---@param resource table<string, string>
---@param spans string[]
---@return string ExportTraceServiceRequest
function M.request(resource, spans)
  local scope = json.encode({ name = "holt", version = core.version })
  return REQUEST:format(json.encode({ attributes = attributes(resource) }), scope, table.concat(spans, ","))
end

---@param body string An ExportTraceServiceResponse, or any other bytes.
---@return integer rejected
---@return string message
function M.partial_success(body)
  local response = json_reader.decode(body)
  local partial = type(response) == "table" and response.partialSuccess
  if type(partial) ~= "table" then
    return 0, ""
  end
  local rejected = math.tointeger(tonumber(partial.rejectedSpans or 0) or 0) or 0
  return rejected, type(partial.errorMessage) == "string" and partial.errorMessage or ""
end

---@param body string A Status, or any other bytes.
---@return string|nil
function M.status_message(body)
  local status = json_reader.decode(body)
  if type(status) == "table" and type(status.message) == "string" then
    return status.message
  end
  return nil
end

return M
