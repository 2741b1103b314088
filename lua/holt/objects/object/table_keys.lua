--- Refuses a whole float inside a table that is a key. `2.0` is the key `2`, but `{ "hall", 2.0 }` has other bytes than `{ "hall", 2 }`.
-- The encoding cannot change, because stored keys have it. For the same reason a key that is stored stays usable.
-- @module holt.objects.object.table_keys
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local refuse = require("holt.util.arguments").refuse

local M = {}

local FLOAT_TAG = "[\xca\xcb]" -- MessagePack begins each float with one of these bytes.
local REFUSAL = "the key contains the float %s, so it would be another key than the one with the integer %d; "
  .. "divide with //, or use math.tointeger(x) or x"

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

---Why the key is refused; nil if it is allowed. A failure that lasts, such as a closed handle, is left to the call itself.
---@param handle table A map or a remote map.
---@param key table
---@return string|nil problem
---@return holt.Error? outage The cluster could not say whether the key is stored.
function M.problem(handle, key)
  local box = handle.coded or handle[1]
  local bytes = handle.spec.key == codecs.msgpack and core.object_encode(box, key, true)
  if not bytes or not bytes:find(FLOAT_TAG) then
    return nil
  end
  local _, plain = core.object_decode(box, bytes, true) -- This copy has no proxies.
  local float = find_whole_float(plain)
  if not float then
    return nil
  end
  local found, err = handle.internal.find_key(handle, key)
  if errors.is_transient(err) then
    return nil, err
  elseif found or err then
    return nil
  end
  return REFUSAL:format(float, math.tointeger(float))
end

---Raise at the script's line if the key is refused.
---@param handle table A map or a remote map.
---@param what string The call, for messages: "map:get".
---@param key table
---@return holt.Error|nil outage The call must fail with it.
function M.check(handle, what, key)
  local problem, outage = M.problem(handle, key)
  if problem then
    refuse(what, "%s", problem)
  end
  return outage
end

return M
