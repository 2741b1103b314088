--- The URL of an outside service: `scheme://user:password@host:port/path?name=value`.
-- Pure. No message quotes a password.
-- @module holt.connector.url
local lists = require("holt.util.lists")
local secret = require("holt.util.secret")

local M = {}

---@class holt.ServiceUrl
---@field scheme string In lower case.
---@field user? string
---@field password? string
---@field host string Without the brackets of IPv6; 127.0.0.1 if the URL names none.
---@field port integer
---@field path string Without its first slash.
---@field query table<string, string>

local function byte_of(hex)
  return string.char(tonumber(hex, 16))
end

---A % without two digits stays, as in browsers.
---@param text string
---@return string
local function unescape(text)
  return (text:gsub("%%(%x%x)", byte_of))
end
M.unescape = unescape

---"host:port", as `holt.net` takes it.
---@param host string
---@param port integer
---@return string
function M.address(host, port)
  return (host:find(":", 1, true) and "[%s]:%d" or "%s:%d"):format(host, port)
end

---@param text string Spaces and line ends around it are no part of it.
---@param ports table<string, integer> The schemes that are allowed, with their default ports.
---@return holt.ServiceUrl|nil url
---@return string? problem
function M.parse(text, ports)
  local scheme, authority, path, query = text:match("^%s*(%a[%w+.-]*)://([^/?#]*)/?([^?#]*)%??([^#]*)$")
  scheme = scheme and scheme:lower()
  if text:find("://[^/?#]*[/?#].*@") and not (authority or ""):find("@", 1, true) or text:find("#", 1, true) then
    return nil, "in a URL, write the characters / ? # @ of a user, a password or a value as %2F %3F %23 %40"
  elseif not ports[scheme] then
    return nil, ("a URL begins with %s://, but got %q"):format(table.concat(lists.keys(ports), ":// or "), secret.hide_url(text))
  end
  local login, place = authority:match("^(.*)@(.*)$")
  place = place or authority
  local host, port = place:match("^%[([%x:.%%%w]+)%]:?(%d*)%s*$")
  if not host then
    host, port = place:match("^([^%s%c:,%[%]]*):?(%d*)%s*$")
  end
  local number = port == "" and ports[scheme] or math.tointeger(tonumber(port or ""))
  if not number or number < 1 or number > 65535 then
    return nil, ("a URL names one host and a port from 1 to 65535, such as %s://example.org:%d or %s://[::1]; got %q")
      :format(scheme, ports[scheme], scheme, secret.hide_url(text))
  end
  local url = { scheme = scheme, host = host ~= "" and unescape(host) or "127.0.0.1", port = number, query = {} }
  url.path = unescape(path:match("^.*%S") or "")
  if login then
    local user, password = login:match("^([^:]*):(.*)$")
    user = user or login
    url.user, url.password = user ~= "" and unescape(user) or nil, password and unescape(password)
  end
  for name, value in (query:match("^.*%S") or ""):gmatch("([^&=]+)=?([^&]*)") do
    url.query[unescape(name)] = unescape(value)
  end
  return url
end

return M
