--- A small HTTP proxy in this process. It knows only CONNECT, and reaches only ports of 127.0.0.1, whatever host is named.
local holt = require("holt")

local M = {}

local VARIABLES = { http_proxy = true, https_proxy = true, all_proxy = true, no_proxy = true }

---@class spec.ConnectProxy
---@field address string
---@field targets string[] What each tunnel has asked for.
---@field rate? number Bytes a second, in each direction.
---@field close fun(self: spec.ConnectProxy)

local STEP = 0.05 -- seconds between two writes at a `rate`

local function pipe(self, from, to)
  for bytes in function() return from:read() end do
    local size = self.rate and math.ceil(self.rate * STEP) or #bytes
    for at = 1, #bytes, size do
      if at > 1 then
        holt.sleep(STEP)
      end
      to:write(bytes:sub(at, at + size - 1))
    end
  end
  to:close()
end

---@param login? string "user:password" that it demands.
---@return spec.ConnectProxy
function M.start(login)
  local self = { targets = {} }
  local server = assert(holt.net.listen("127.0.0.1:0", function(near)
    local head = near:read_until("\r\n\r\n") or ""
    local target, port = head:match("^CONNECT (%S+:(%d+)) HTTP/1.1\r\n")
    if login and head:match("Proxy%-Authorization: Basic (%S+)") ~= holt.base64.encode(login) then
      return near:write("HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
    end
    local far <close> = target and holt.net.connect("127.0.0.1:" .. port)
    if not far then
      return near:write("HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n")
    end
    table.insert(self.targets, target)
    near:write("HTTP/1.0 200 Connection established\r\n\r\n")
    holt.go(pipe, self, far, near)
    pipe(self, near, far)
  end))
  self.address = server.address
  function self.close()
    server:close()
  end
  return self
end

---Hide the proxies of the machine from this process, until the result is closed.
---@return { close: fun() }
function M.hide_variables()
  local getenv = os.getenv
  rawset(os, "getenv", function(name)
    return not VARIABLES[name:lower()] and getenv(name) or nil
  end)
  return { close = function() rawset(os, "getenv", getenv) end }
end

return M
