--- What differs for a node that a spec has started. The test kit says so through the variables HOLT_TEST_*.
-- @module holt.node.under_test
local cluster_settings = require("holt.cluster.settings")
local core = require("holt.core")
local paths = require("holt.util.paths")

local M = {}

---In the process of a spec: the HOLT_DATA that it has inherited, which its nodes ignore.
---@type string|nil
M.inherited_data = nil

-- HOLT_TEST_KEEP has one folder a line. With a closing slash, the folders inside it count too.
local function is_kept(path)
  local absolute = path
  if path:sub(1, 1) ~= "/" then
    absolute = ("%s/%s"):format(core.real_path("."), path)
  end
  for kept in (os.getenv("HOLT_TEST_KEEP") or ""):gmatch("[^\n]+") do
    local is_inside = paths.is_within(path, kept) or paths.is_within(absolute, kept)
    if kept == path or is_inside and kept:sub(-1) == "/" then
      return true
    end
  end
  return false
end

---The folder that stands in for `path`.
---@param prefix string
---@param path string
---@return string
function M.substitute(prefix, path)
  return prefix .. "-" .. path:gsub("%W", function(sign) return ("_%02x"):format(sign:byte()) end)
end

---Whether the option `data` names a folder that may hold real data. A wrong value is left for holt.node to report.
---@param path any
---@return boolean
function M.may_be_real(path)
  return type(path) == "string" and path:find("^[^\0]+$") ~= nil and not paths.is_temporary(path)
end

---The data folder to use for one that a script or a topology names. Outside a spec it is the same.
---@param path any
---@return any
function M.data(path)
  local prefix = os.getenv("HOLT_TEST_DATA")
  if prefix and M.may_be_real(path) and not is_kept(path) then
    return M.substitute(prefix, path)
  end
  return path
end

---`test.run` offers an address to a script before it knows whether that is a client. A client declines it.
---@param settings table Changed.
---@param origins table<string, string> Changed.
---@param script table The options of the script.
function M.decline_address(settings, origins, script)
  local is_offered = origins.listen == "flags" and os.getenv("HOLT_TEST_LISTEN")
  if is_offered and not cluster_settings.may_listen(settings) then
    for _, name in ipairs({ "listen", "advertise" }) do
      settings[name], origins[name] = script[name], script[name] and "script"
    end
  end
end

return M
