--- Which sites' pages may use a WebSocket, read server-sent events or post a form. Browsers name the site in the header Origin. Pure.
-- @module holt.http.origins
local core = require("holt.core")

local M = {}

local DEFAULT_PORTS = { http = ":80", https = ":443" }
local USUAL_HEADERS = { host = true, connection = true, accept = true, ["accept-encoding"] = true, ["content-length"] = true,
  ["content-type"] = true, ["user-agent"] = true, ["idempotency-key"] = true, ["idempotency-ttl"] = true }
local PROXY_HEADERS = { forwarded = true, via = true, ["x-real-ip"] = true }
-- A browser sends a POST with one of these types, or with none, without a preflight request.
local FORM_TYPES = { [""] = true, ["text/plain"] = true, ["application/x-www-form-urlencoded"] = true, ["multipart/form-data"] = true }

---As browsers write an origin: in lower case, without a default port and a final slash.
---@param origin string
---@return string
function M.normalize(origin)
  local text = origin:lower():gsub("/$", "")
  local port = DEFAULT_PORTS[text:match("^%a+")]
  return port and text:sub(-#port) == port and text:sub(1, -#port - 1) or text
end

-- The origin if the list names it, "*" if the list admits all, else nil.
local function admitted(origin, list)
  local found
  for _, entry in ipairs(list or {}) do
    if M.normalize(entry) == M.normalize(origin) then
      return origin
    end
    found = entry == "*" and entry or found
  end
  return found
end

---Whether a request comes from no page, from a page of this site, or from one of the list.
---@param headers table<string, string>
---@param list? string[] The option `origins`.
---@return boolean
function M.is_welcome(headers, list)
  local origin = headers.origin
  if not origin or admitted(origin, list) then
    return true
  end
  local scheme = origin:lower():match("^https?://")
  return scheme ~= nil and headers.host ~= nil and M.normalize(origin) == M.normalize(scheme .. headers.host)
end

---Whether a browser has sent this POST without a preflight request, for a page of another site that the list does not admit.
---The header Host decides nothing here, because a plain reverse proxy rewrites it.
---@param headers table<string, string>
---@param list? string[] The option `origins`.
---@return boolean
function M.is_foreign_form(headers, list)
  if headers["sec-fetch-site"] ~= "cross-site" then
    return false
  end
  local media_type = (headers["content-type"] or ""):lower():match("^[^;,%s]*")
  local has_bearer_token = (headers.authorization or ""):lower():find("^bearer ") ~= nil -- A browser never adds one by itself.
  if has_bearer_token or not FORM_TYPES[media_type] then
    return false
  end
  return not admitted(headers.origin or "null", list)
end

---The headers that let a page of the list read a response. Only a site that the list names may send cookies with its request.
---@param headers table<string, string> Of the request.
---@param list? string[] The option `origins`.
---@return string lines Each with its CR LF.
function M.cors_lines(headers, list)
  local allowed = headers.origin and admitted(headers.origin, list)
  return (list and "Vary: Origin\r\n" or "")
    .. (allowed and ("Access-Control-Allow-Origin: %s\r\n"):format(allowed) or "")
    .. (allowed and allowed ~= "*" and "Access-Control-Allow-Credentials: true\r\n" or "")
end

local local_host -- The latest header Host that has named this machine.

---Whether a request names this machine, and has passed no proxy. A page of another site can give its own name the address 127.0.0.1.
---nginx by default adds no header, but speaks HTTP/1.0.
---@param request { version: string, headers: table<string, string> }
---@return boolean
function M.is_from_here(request)
  for name in next, request.headers do
    if not USUAL_HEADERS[name] and (PROXY_HEADERS[name] or name:find("^x%-forwarded%-")) then
      return false
    end
  end
  local host = request.headers.host
  if request.version == "1.0" then
    return false
  elseif host ~= local_host and core.address_is_local(host:lower():gsub(":%d+$", "") .. ":1") then
    local_host = host
  end
  return host ~= nil and host == local_host
end

return M
