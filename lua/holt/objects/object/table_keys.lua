--- Refuses a whole float inside a table that is a key. `2.0` is the key `2`, but `{ "hall", 2.0 }` has other bytes than `{ "hall", 2 }`.
-- The encoding cannot change, because stored keys have it. For the same reason a key that is stored stays usable.
-- @module holt.objects.object.table_keys
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local refuse = require("holt.util.arguments").refuse

local M = {}

local FLOAT_TAG = "[\xca\xcb]" -- MessagePack begins each float with one of these bytes.

---@param value any
---@return number|nil
local function find_whole_float(value)
  if math.type(value) == "float" and math.tointeger(value) then
    return value
  end
  for _, inner in pairs(type(value) == "table" and value or {}) do
    local found = find_whole_float(inner)
    if found then
      return found
    end
  end
  return nil
end

---Raise at the script's line, unless the key is allowed. A failure that lasts, such as a closed handle, is left to the call itself.
---@param handle table A map or a remote map.
---@param what string The call, for messages: "map:get".
---@param key table
function M.check(handle, what, key)
  local box = handle.coded or handle[1]
  local bytes = handle.spec.key == codecs.msgpack and core.object_encode(box, key, true)
  if not bytes or not bytes:find(FLOAT_TAG) then
    return
  end
  local _, plain = core.object_decode(box, bytes, true) -- This copy has no proxies.
  local float = find_whole_float(plain)
  if not float then
    return
  end
  local found, err = handle.internal.find_key(handle, key)
  if errors.is_transient(err) then
    errors.raise_returnable(err --[[@as holt.Error]])
  elseif not found and not err then
    refuse(what, "the key contains the float %s, so it would be another key than the one with the integer %d; "
      .. "divide with //, or use math.tointeger(x) or x", float, math.tointeger(float))
  end
end

return M
