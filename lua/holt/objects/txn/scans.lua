--- Loops over a map or record in a transaction: the stored entries merged with the draft's writes. A loop over a range requires
-- that this range stays as it is (runtime/objects/collections/range_read.h); any other loop requires that of the object.
-- @module holt.objects.txn.scans
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local entries = require("holt.objects.txn.entries")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local ranges = require("holt.objects.range")

local M = {}

local NONE = {}

---@param t holt.TxnRun
---@param place integer
---@param read string From core.range_read.
local function require_range(t, place, read)
  local id = string.char(place) .. read
  t.ranges = t.ranges or {}
  if not t.ranges[id] then
    t.ranges[id] = true
    t.draft:depend_on(place, object.IF.range, read)
  end
end

---How many stored entries a loop may need: each written key may hide one.
---@param limit number|nil
---@param written table<string, true>
---@return integer|nil
local function stored_limit(limit, written)
  if not limit then
    return nil
  end
  local most = math.floor(math.min(limit, math.maxinteger // 2))
  for _ in pairs(written) do
    most = most + 1
  end
  return most
end

---Read the stored entries that the draft has not written, and add them to `values`.
---@param t holt.TxnRun
---@param place integer
---@param handle table
---@param range holt.KeyRange|nil
---@param written table<string, true>
---@param values table<string, any>
---@return string[] keys
local function read_stored(t, place, handle, range, written, values)
  local is_narrow = range ~= nil
  if not is_narrow then
    objects.read_all(t, place, handle)
  end
  range = range or NONE
  local box, limit, has_fields = handle.watched, range.limit, handle.views ~= nil
  local next_entry, _, _, view = must(core.object_pairs(box, "ordered", range.prefix, range.after, stored_limit(limit, written)))
  local _ <close> = view
  local keys, visible, count, newest, last = {}, 0, 0, 0, nil
  while visible ~= limit do
    local key, value, revision = next_entry()
    if not key then
      break
    elseif not written[key] then
      if has_fields then
        value = object.decoded(entries.box_for(handle, key), value)
      end
      keys[#keys + 1], values[key] = key, value
    end
    if values[key] ~= nil then
      visible = visible + 1
    end
    if revision > newest then
      newest = revision
    end
    count, last = count + 1, key
  end
  if is_narrow then
    require_range(t, place, core.range_read(box, range.prefix, range.after, visible == limit and count or nil, count, newest, last))
  end
  return keys
end

---@param t holt.TxnRun
---@param place integer
---@param handle table
---@param range? holt.KeyRange
---@return string[] keys As bytes, in the order of the range; without one in the order of the bytes.
---@return table<string, any> values
local function scan(t, place, handle, range)
  local is_cleared, written, own = t.draft:writes(place)
  local values = own or {}
  local keys = {}
  if not is_cleared then
    keys = read_stored(t, place, handle, range, written or NONE, values)
  end
  if not written then
    return keys, values
  end
  for key in pairs(written) do
    if values[key] ~= nil then
      keys[#keys + 1] = key
    end
  end
  if range then
    return ranges.select(handle, range, keys), values
  end
  table.sort(keys)
  return keys, values
end

---@param t holt.TxnRun
---@param place integer
---@param handle table
---@param range? holt.KeyRange
---@return function
function M.pairs(t, place, handle, range)
  local i, keys, values = 0, scan(t, place, handle, range)
  return function()
    i = i + 1
    local bytes = keys[i]
    if bytes then
      local ok, key = core.object_decode(handle[1], bytes, true)
      if not ok then
        error(key, 0)
      end
      return key, values[bytes]
    end
  end
end

---@param raw holt.Object
---@param keys string[]
---@return integer
local function count_found(raw, keys)
  local count = 0
  for _, key in ipairs(keys) do
    if must(core.object_item(raw[1], key)) then
      count = count + 1
    end
  end
  return count
end

---How many of these keys have a stored entry. A client asks for all of them at once.
---@param handle table
---@param keys table<string, true> As bytes.
---@return integer
local function count_stored(handle, keys)
  local raw = { object.view(handle, codecs.raw, codecs.raw) }
  return (must(handle.node.backend.with_keys(raw, lists.keys(keys), count_found)))
end

---The stored size, corrected by the draft's writes.
---@param t holt.TxnRun
---@param place integer
---@param handle table
---@return integer
function M.size(t, place, handle)
  local is_cleared, written, values = t.draft:writes(place)
  local size = 0
  if not is_cleared then
    size = objects.read_all(t, place, handle)
  end
  if written and size > 0 then
    size = size - count_stored(handle, written)
  end
  for _ in pairs(values or NONE) do
    size = size + 1
  end
  return size
end

return M
