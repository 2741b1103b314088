--- A trace context as bytes, and as the W3C headers `traceparent` and `tracestate`.
-- The bytes are the trace id (16), the span id (8), the flags (1), and then the text of `tracestate`.
-- @module holt.trace.context
local core = require("holt.core")

local M = {}

local FIXED_BYTES = 25
local STATE_BYTES_MAX = 512
local MEMBERS_MAX = 32
local KEY_BYTES_MAX, VALUE_BYTES_MAX = 256, 256
local LONG_MEMBER_BYTES = 128 -- W3C drops longer members first when a state is too long.
local KNOWN_FLAGS = 0x03 -- sampled, and random trace id

local HEX = "[0-9a-f]"
local TRACEPARENT = ("^(%s)%%-(%s)%%-(%s)%%-(%s)(.?)"):format(HEX:rep(2), HEX:rep(32), HEX:rep(16), HEX:rep(2))
local MEMBER = "^([a-z0-9][a-z0-9_*/@-]*)=([ -+%-.-<>-~]+)$"

---@param text string
---@return string
local function trim(text)
  local first = text:find("[^ \t]")
  return first and text:match(".*[^ \t]", first) or ""
end

---@param members string[]
---@return string
local function fit(members)
  local bytes = #table.concat(members, ",")
  for _, longest_kept in ipairs({ LONG_MEMBER_BYTES, 0 }) do
    for i = #members, 1, -1 do
      if bytes > STATE_BYTES_MAX and #members[i] > longest_kept then
        bytes = bytes - #table.remove(members, i) - 1
      end
    end
  end
  return table.concat(members, ",")
end

---A malformed state is dropped as a whole, and the trace goes on. A value that is too long costs only its member.
---@param tracestate any
---@return string
local function parse_state(tracestate)
  if type(tracestate) ~= "string" then
    return ""
  end
  local members = {}
  for piece in tracestate:gmatch("[^,]+") do
    local member = trim(piece)
    if member ~= "" then
      local key, value = member:match(MEMBER)
      if #members == MEMBERS_MAX or not key or #key > KEY_BYTES_MAX then
        return ""
      elseif #value <= VALUE_BYTES_MAX then
        table.insert(members, member)
      end
    end
  end
  return fit(members)
end

---Whether bytes from the network or the disk are a context.
---@param bytes any
---@return boolean
function M.is_valid(bytes)
  if type(bytes) ~= "string" or #bytes < FIXED_BYTES or #bytes > FIXED_BYTES + STATE_BYTES_MAX then
    return false
  end
  local trace_high, trace_low, span_id = string.unpack("i8i8i8", bytes)
  if trace_high | trace_low == 0 or span_id == 0 then
    return false
  end
  return #bytes == FIXED_BYTES or not bytes:find("[^ -~]", FIXED_BYTES + 1)
end

---@param traceparent any
---@param tracestate? any
---@return string|nil context None if `traceparent` is missing or malformed.
function M.parse(traceparent, tracestate)
  if type(traceparent) ~= "string" then
    return nil
  end
  local version, trace_id, span_id, flags, further = trim(traceparent):match(TRACEPARENT)
  local may_go_on = version ~= "00" and further == "-" -- Later versions may append fields.
  if not version or version == "ff" then
    return nil
  elseif further ~= "" and not may_go_on then
    return nil
  end
  local fixed = core.from_hex(trace_id .. span_id) .. string.char(tonumber(flags, 16) & KNOWN_FLAGS)
  if not M.is_valid(fixed) then
    return nil
  end
  return fixed .. parse_state(tracestate)
end

---@param context string
---@return string hex
function M.trace_id(context)
  return core.to_hex(context:sub(1, 16))
end

---@param context string
---@return string hex
function M.span_id(context)
  return core.to_hex(context:sub(17, 24))
end

---@param context string
---@return boolean
function M.is_sampled(context)
  return context:byte(FIXED_BYTES) & 1 == 1
end

---@param context string
---@return string traceparent
---@return string|nil tracestate
function M.format(context)
  local traceparent = ("00-%s-%s-%02x"):format(M.trace_id(context), M.span_id(context), context:byte(FIXED_BYTES))
  if #context == FIXED_BYTES then
    return traceparent, nil
  end
  return traceparent, context:sub(FIXED_BYTES + 1)
end

return M
