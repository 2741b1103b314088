--- JSON with the fields of each object in the order of their names, so that equal values give equal texts in every process.
-- @module holt.cli.lib.sorted_json
local core = require("holt.core")
local json_keys = require("holt.util.json_keys")

local M = {}

---@param a string|integer
---@param b string|integer
---@return boolean
local function by_name(a, b)
  return tostring(a) < tostring(b)
end

---@param t table
---@return function
local function sorted_pairs(t)
  local keys = {}
  local string_count = 0
  for key in next, t do
    keys[#keys + 1] = key
    if type(key) == "string" then
      string_count = string_count + 1
    end
  end
  local is_mixed = string_count > 0 and string_count < #keys
  table.sort(keys, is_mixed and by_name or nil)
  local i = 0
  return function()
    i = i + 1
    return keys[i], t[keys[i]]
  end
end

---The text of decoded data, or nil and a problem.
---@type fun(value: any): string|nil, string?
M.encode = json_keys.ordered_encoder(core.json_encode, sorted_pairs)

return M
