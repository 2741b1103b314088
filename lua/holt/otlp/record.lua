--- A span as plain data within its limits. Each text becomes valid UTF-8, since one bad byte makes a collector reject the whole batch.
-- @module holt.otlp.record
local context = require("holt.trace.context")
local lists = require("holt.util.lists")
local show = require("holt.util.show")

local M = {}

local FLAGS_AT = 25 -- The place of the flags in a context.
local CHARACTER_BYTES_MAX = 4
local NEEDS_NO_CHECK = { number = true, boolean = true }

local utf8_len = utf8.len

---The exporter drops a larger span.
M.BYTES_MAX = 1024 * 1024

---The numbers of OTLP for the kinds of spans, and for the status of a failed one.
M.KINDS = { internal = 1, server = 2, client = 3, producer = 4, consumer = 5 }
M.STATUS_ERROR = 2

---@class holt.OtlpLink
---@field trace_id string
---@field span_id string
---@field trace_state? string
---@field flags integer

---@class holt.OtlpRecord: holt.OtlpLink
---@field parent_id? string
---@field name string
---@field kind holt.SpanKind
---@field start_ns integer
---@field end_ns integer
---@field attributes table<string, any>
---@field dropped_attributes integer
---@field links holt.OtlpLink[]
---@field dropped_links integer
---@field error? { type: string, message: string }
---@field node? string For specs.

---@param value any
---@param length_max? integer
---@return string|number|boolean|nil
local function scalar_of(value, length_max)
  if type(value) == "number" or type(value) == "boolean" then
    return value
  elseif type(value) ~= "string" then
    return nil
  end
  if #value > (length_max or M.BYTES_MAX) then -- Escaping is slow, so it gets only what can be exported.
    value = value:sub(1, math.min(CHARACTER_BYTES_MAX * (length_max or M.BYTES_MAX), M.BYTES_MAX))
  end
  local text = show.utf8(value)
  if length_max and #text > length_max then
    return text:sub(1, (utf8.offset(text, length_max + 1) or #text + 1) - 1)
  end
  return text
end

---@param value any
---@param length_max? integer
---@return any value Nil unless it is a scalar, or a list of them.
local function value_of(value, length_max)
  if type(value) ~= "table" then
    return scalar_of(value, length_max)
  end
  local list = {}
  for i = 1, rawlen(value) do
    list[i] = scalar_of(rawget(value, i), length_max)
    if list[i] == nil then
      return nil
    end
  end
  return list
end

---Whether all attributes are scalars within the limits, in valid UTF-8. Nearly all spans have such, which need no copy.
---@param given table<string, any>
---@param limits holt.SpanLimits
---@return boolean
local function is_exportable(given, limits)
  local count, length_max = 0, math.min(limits.value_length or M.BYTES_MAX, M.BYTES_MAX)
  for key, value in pairs(given) do
    local kind = type(value)
    local is_text = kind == "string" and #value <= length_max and utf8_len(value)
    if not (is_text or NEEDS_NO_CHECK[kind]) or not utf8_len(key) then
      return false
    end
    count = count + 1
  end
  return count <= limits.attributes
end

---@param given table<string, any>
---@param limits holt.SpanLimits
---@return table<string, any> attributes
---@return integer dropped
local function attributes_of(given, limits)
  if is_exportable(given, limits) then
    return given, 0
  end
  local attributes, dropped = {}, 0
  for key, raw in pairs(given) do
    local value = value_of(raw, limits.value_length)
    if value == nil then
      dropped = dropped + 1
    else
      attributes[show.utf8(key)] = value
    end
  end
  local sorted = lists.keys(attributes)
  for i = limits.attributes + 1, #sorted do
    attributes[sorted[i]], dropped = nil, dropped + 1
  end
  return attributes, dropped
end

---@param bytes string A context.
---@return holt.OtlpLink
local function link_of(bytes)
  return { trace_id = context.trace_id(bytes), span_id = context.span_id(bytes), trace_state = bytes:match(".+", FLAGS_AT + 1),
    flags = bytes:byte(FLAGS_AT) }
end

---@param span holt.SpanRecord
---@param limits holt.SpanLimits
---@return holt.OtlpRecord
function M.of(span, limits)
  local own, links = link_of(span.context), {}
  for i = 1, math.min(#span.links, limits.links) do
    links[i] = link_of(span.links[i])
  end
  local attributes, dropped_attributes = attributes_of(span.attributes, limits)
  local record = { trace_id = own.trace_id, span_id = own.span_id, trace_state = own.trace_state, flags = own.flags,
    parent_id = span.parent and context.span_id(span.parent), name = show.utf8(tostring(span.name)), kind = span.kind,
    start_ns = span.start_ns, end_ns = span.end_ns or span.start_ns, attributes = attributes, dropped_attributes = dropped_attributes,
    links = links, dropped_links = (span.dropped_links or 0) + #span.links - #links }
  if span.error then
    record.error = { type = show.utf8(tostring(span.error.type)), message = show.utf8(tostring(span.error.message)) }
  end
  return record
end

return M
