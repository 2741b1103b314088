--- Which proxy a WebSocket client uses. It reads the variables that libcurl reads for `holt.http.request`.
-- @module holt.http.proxy
local ip = require("holt.util.ip")
local urls = require("holt.connector.url")

local M = {}

local PORTS = { http = 1080 } -- as in libcurl

-- HTTP_PROXY is left out, because a CGI program gets it from a header of its request.
local PLAIN = { "http_proxy", "all_proxy", "ALL_PROXY" }
local SECURE = { "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY" }
local EXEMPT = { "no_proxy", "NO_PROXY" }

---@param names string[]
---@param getenv fun(name: string): string|nil
---@return string
local function first_set(names, getenv)
  for _, name in ipairs(names) do
    local value = getenv(name)
    if value and value ~= "" then
      return value
    end
  end
  return ""
end

---@param host string
---@param list string The value of no_proxy.
---@return boolean
local function is_exempt(host, list)
  local name = "." .. host:lower():gsub("%.$", "")
  local is_numeric = ip.parse(host) ~= nil
  for entry in list:lower():gmatch("[^,%s]+") do
    local suffix = "." .. entry:match("^%.?(.-)%.?$")
    if is_numeric and ip.is_within(host, entry) then
      return true
    elseif not is_numeric and name:sub(-#suffix) == suffix then
      return true
    end
  end
  return list == "*"
end

---@param text string
---@return holt.ServiceUrl|nil proxy
---@return string? problem It quotes no password.
function M.parse(text)
  local scheme = text:match("^%s*(%a[%w+.-]*)://")
  if scheme and scheme:lower() ~= "http" then
    return nil, ("a WebSocket passes only proxies with http://, not with %s://"):format(scheme)
  end
  local proxy, problem = urls.parse(scheme and text or ("http://" .. text), PORTS)
  if not proxy then
    return nil, "the proxy: " .. problem
  end
  return proxy
end

---@param url holt.WebSocketUrl
---@param given? string The option `proxy`; "" for none.
---@param getenv fun(name: string): string|nil
---@return holt.ServiceUrl|nil proxy Nil without a problem: connect directly.
---@return string? problem
function M.choose(url, given, getenv)
  local variables = url.has_tls and SECURE or PLAIN
  local text = given or first_set(variables, getenv)
  if text == "" or is_exempt(url.host, first_set(EXEMPT, getenv)) then
    return nil
  end
  return M.parse(text)
end

return M
