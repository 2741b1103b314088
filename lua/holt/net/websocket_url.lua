--- The URL of a WebSocket. Pure.
-- @module holt.net.websocket_url
local urls = require("holt.connector.url")

local M = {}

local PORTS = { ws = 80, wss = 443 }

---@class holt.WebSocketUrl
---@field has_tls boolean
---@field host string
---@field port integer
---@field site string The value of the header Host.
---@field target string The path and the query.
---@field user? string
---@field password? string

---@param text string
---@return holt.WebSocketUrl|nil url
---@return string? problem
function M.parse(text)
  local front, target = text:match("^(%a+://[^/?#]+)([^#]*)$")
  if not front or text:find("[%c ]") then
    return nil, "a URL such as wss://example.org/path names a host, and has neither spaces nor a #"
  end
  local url = urls.parse(front, PORTS)
  if not url then
    return nil, select(2, urls.parse(text, PORTS)) -- Only the whole text shows whether `front` ends within a password.
  elseif #url.host > 253 or not url.host:find("^[%w_:][%w_:.-]*$") then
    return nil, ("%q is not a host name; write a name with other letters in Punycode"):format(url.host)
  end
  local address = urls.address(url.host, url.port)
  return {
    has_tls = url.scheme == "wss",
    host = url.host,
    port = url.port,
    site = url.port == PORTS[url.scheme] and address:match("^(.*):") or address,
    target = target:find("^/") and target or ("/" .. target),
    user = url.user,
    password = url.password,
  }
end

return M
