--- `holt.net`: TCP, TLS, Unix sockets and UDP, as client and as server.
-- @module holt.net
local Connection = require("holt.net.connection")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local options = require("holt.util.options")
local tls = require("holt.net.tls")

local M = { udp = require("holt.net.udp") }

local RULES = Connection.rules({ tls = { "boolean|table" } })

---@param address string "host:port" or "unix:PATH".
---@param given? holt.ConnectOptions
---@return holt.Connection|nil
---@return holt.Error? err
function M.connect(address, given)
  Connection.check_address("holt.net.connect", address)
  local settings = options.check("holt.net.connect", given, RULES)
  local host = address:match("^%[(.*)%]:%d+$") or address:match("^(.*):%d+$")
  if address:find("^unix:") or host == "" then
    host = "localhost"
  end
  local wanted = tls.check_client("holt.net.connect", settings.tls, host or "localhost")
  local deadline = core.now() + (settings.timeout or defaults.tcp.timeout)
  local stream, err = core.connect(address, settings.timeout or defaults.tcp.timeout)
  if not stream then
    return nil, err
  end
  local connection = Connection.new(stream, settings, host)
  if wanted then
    local ok, why = Connection.secure(connection, wanted, math.max(0, deadline - core.now()))
    if not ok then
      return nil, why
    end
  end
  return Connection.own(connection)
end

---@param address string
---@param given? holt.ListenOptions|fun(connection: holt.Connection)
---@param handler? fun(connection: holt.Connection)
---@return holt.Server|nil
---@return holt.Error? err
function M.listen(address, given, handler)
  return require("holt.net.server").new(address, given, handler)
end

options.take_none(M, "holt.net.", "listen")

return M
