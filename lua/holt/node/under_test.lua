--- What differs for a node that a spec has started. The test kit says so through the variables HOLT_TEST_*.
-- @module holt.node.under_test
local addresses = require("holt.util.addresses")
local cluster_settings = require("holt.cluster.settings")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local paths = require("holt.util.paths")

local M = {}

---In the process of a spec: the HOLT_DATA that it has inherited, which its nodes ignore.
---@type string|nil
M.inherited_data = nil

---Set in the process of a spec, and in a simulated node.
M.is_in_spec = false

---Whether this is a node of a spec, which stays in memory unless it has `data`. The test helpers of the libraries for Python and Node set
---only HOLT_TEST_DATA.
---@return boolean
function M.allows_memory()
  local setting = os.getenv("HOLT_TEST_MEMORY") or os.getenv("HOLT_TEST_DATA") and "1"
  return M.is_in_spec or setting == "1"
end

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
  if type(path) ~= "string" or path == "false" then
    return false
  end
  return path:find("^[^\0]+$") ~= nil and not paths.is_temporary(path)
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

---The addresses of the spec's nodes, by the keys of those in their topology. In the process of the spec, the kit replaces this function.
---@return table<string, string>|nil
function M.addresses()
  local text = os.getenv("HOLT_TEST_ADDRESSES")
  return text and json_reader.decode(text)
end

---The address to dial for one that a script or a setting names. Outside a spec it is the same.
---@param address string
---@return string
function M.address(address)
  local by_key = M.addresses()
  return by_key and addresses.find(by_key, address) or address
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

---@param report holt.Report
---@return string words For the handler, without an article.
function M.handler_of(report)
  return (report.what:gsub("^the ", ""):gsub("^an? ", ""))
end

---@param report holt.Report
---@return boolean
function M.is_of_service(report)
  return report.what:find("handler of requests", 1, true) ~= nil
end

-- A service refuses a request by an error that has no place in a script, and is not one of holt's own.
local function is_refusal(report, text)
  return M.is_of_service(report) and not errors.is_own(report.value) and not text:find("^[^\n]-:%d+: ")
end

---The text for an error that a spec has to know of; nil if a joining task or a service's caller has got it to handle.
---@param report holt.Report
---@return string|nil
function M.unhandled(report)
  local text = errors.text(report.value)
  if report.is_joined or invoke.is_cancellation(report) or is_refusal(report, text) then
    return nil
  end
  return ("the %s raised an error: %s"):format(M.handler_of(report), text)
end

---Append each unhandled error of this process to the file that HOLT_TEST_ERRORS names, as a line of JSON.
---@param name_of fun(): string|nil Gives the name of the node.
function M.report_errors(name_of)
  local path = os.getenv("HOLT_TEST_ERRORS")
  if not path then
    return
  end
  local show = require("holt.util.show")
  invoke.observe(function(report)
    local text = M.unhandled(report)
    local file <close> = text and io.open(path, "ab")
    if text and file then
      file:setvbuf("no") -- One write for the line, so that the lines of several nodes do not mix.
      file:write(json.encode({ node = name_of(), text = show.utf8(text) }) .. "\n")
    end
  end)
end

return M
