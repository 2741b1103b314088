--- Links through HTTP: the node's own TLS inside a WebSocket with the subprotocol "holt".
--
-- - Lua does only the handshake of HTTP. Then the socket goes to the runtime (runtime/net/transport/websocket.c), so a link that is up
--   needs no Lua, is no connection of the server any more, and outlasts the server's reload, drain and close.
-- - Limits and logs name the address that a trusted proxy has put into X-Forwarded-For, and otherwise the connection's own.
-- @module holt.http.links
local Connection = require("holt.http.connection")
local core = require("holt.core")
local errors = require("holt.errors")
local ip = require("holt.util.ip")
local link_urls = require("holt.link.urls")
local native = require("holt.util.native")
local responses = require("holt.http.response")
local upgrade = require("holt.http.upgrade")
local websocket = require("holt.http.websocket")
local websocket_url = require("holt.net.websocket_url")

local M = {}

local PROTOCOL = "holt"
local NOT_HOLT = { not_found = true, protocol = true }
local HINTS = {
  wrong_authority = "name its authority with https_authority (--https-authority FILE); a captive portal also shows such a certificate",
  wrong_name = "the URL must have the name of the certificate; a captive portal also shows such a certificate",
  no_tls = "write ws:// for a port without TLS",
}

---@return table|nil wire The module holt.http.wire.
---@return holt.Error? err This build has none.
function M.wire()
  local ok, wire = pcall(native, "holt.http.wire", "a link through HTTP", 0)
  if not ok then
    return errors.fail("unsupported", (tostring(wire):gsub("^[^:]*:%d+: ", "")))
  end
  return wire
end

--- Dialling -----------------------------------------------------------------------------------------------------------

---Answer a dial of the runtime.
---@param dial userdata
---@param address string
---@param settings table Of the node.
---@param proxy? string Its option, with the password.
---@return holt.Error|nil err The dial is still to be answered.
function M.dial(dial, address, settings, proxy)
  local wire, missing = M.wire()
  local problem = link_urls.problem(address) -- The address may come from another node.
  if not wire or problem then
    return missing or errors.new("bad_address", assert(problem))
  end
  local url = assert(websocket_url.parse(address))
  local authority = settings.https_authority
  local tls = { key_files = {}, authority = authority, has_system_trust = not authority, name = url.host:match("^(.-)%.?$") }
  local stream, answer = upgrade.open({
    url = url,
    timeout = 2 * (settings.handshake_timeout or 10),
    proxy = proxy,
    protocols = { PROTOCOL },
    tls = url.has_tls and tls or nil,
    on_asked = function()
      core.transport_dial_asked(dial)
    end,
  })
  if not stream then
    local message = answer.message
    if HINTS[answer.code] then
      message = message:gsub("; tls%..*", "") .. "; " .. HINTS[answer.code] -- A node has no option `tls`.
    end
    return errors.new(NOT_HOLT[answer.code] and "not_holt" or answer.code, message)
  end
  local err
  if answer["sec-websocket-protocol"] == PROTOCOL then
    err = select(2, core.transport_dialled_websocket(dial, stream, wire.framing))
  else
    err = errors.new("not_holt", "the WebSocket at this path takes no links")
  end
  stream:close(true) -- It is closed already if the link has taken its socket.
  return err
end

--- Accepting ----------------------------------------------------------------------------------------------------------

-- The IP address of "host:port", "[host]:port" or "host".
local function host_of(address)
  return address:match("^%[(.*)%]") or address:match("^([^:]*):%d+$") or address
end

local function is_trusted(host, networks)
  for _, network in ipairs(networks) do
    if ip.is_within(host, network) then
      return true
    end
  end
  return ip.is_within(host, "127.0.0.0/8") or ip.is_within(host, "::1")
end

---Where a request comes from. Each proxy appends the address that it has seen, so the list counts from its end, as far as it is trusted.
---@param peer string The other end of the connection.
---@param forwarded? string The header X-Forwarded-For.
---@param networks string[] The option `trusted_proxies`.
---@return string address With the port 0 if a proxy has told it.
function M.origin(peer, forwarded, networks)
  local origin = peer
  local is_proxy = not ip.parse(host_of(peer)) or is_trusted(host_of(peer), networks) -- A Unix socket has no IP address.
  for reversed in (forwarded or ""):reverse():gmatch("[^,%s]+") do
    local host = host_of(reversed:reverse())
    if not is_proxy or not ip.parse(host) then
      break
    end
    origin = (host:find(":", 1, true) and "[%s]:0" or "%s:0"):format(host)
    is_proxy = is_trusted(host, networks)
  end
  return origin
end

---What is wrong with the options of a server that takes links, or nil.
---@param settings holt.WebOptions
---@param node holt.Node
---@param node_settings table
---@return string|nil
function M.problem(settings, node, node_settings)
  for _, network in ipairs(settings.trusted_proxies or {}) do
    if type(network) ~= "string" or not ip.parse_network(network) then
      return ("option 'trusted_proxies' must list IP addresses or networks such as 10.0.0.0/8, without leading zeros, got %q")
        :format(tostring(network))
    end
  end
  if not tostring(settings.links):find("^/[%w_.~/-]*$") then
    return ("option 'links' must be true, or a path such as \"/holt\", got %q"):format(settings.links)
  elseif node.backend.has_one_link then
    return "a client cannot accept links from other nodes: leave out 'links' (--http-links), or make the node a member"
  elseif not link_urls.has_keys(node_settings) then
    return link_urls.NO_KEYS
  end
end

local function hand_over(node, connection, request, origin)
  local stream = connection.stream
  if websocket.agree(connection, request, PROTOCOL) and stream:flush(connection.server.settings.write_timeout) then
    core.node_accept_websocket(node, stream, connection.server.wire.framing, origin) -- After a failure the other node dials again.
  end
end

---The handler of the path that takes links.
---@param node holt.Node
---@param server holt.HttpServer
---@return fun(request: holt.HttpRequest): ...
function M.route(node, server)
  local has_warned = false
  return function(request)
    local headers = request.headers
    local status, problem = websocket.problem(request)
    if server.is_closed or not node:is_open() then
      return responses.refusal(503, "the node is closing", responses.RETRY_SOON)
    elseif headers["sec-websocket-protocol"] ~= PROTOCOL then
      return responses.refusal(400, "this path takes links of holt nodes: connect = \"wss://HOST/PATH\"")
    elseif status == 426 then
      return responses.refusal(426, "the proxy has dropped the upgrade; it must use HTTP/1.1, and pass the headers Upgrade and Connection")
    elseif status then
      return responses.refusal(status, assert(problem))
    end
    local forwarded = headers["x-forwarded-for"]
    local origin = M.origin(request.peer, forwarded, server.settings.trusted_proxies or {})
    if forwarded and origin == request.peer and not has_warned then
      has_warned = true
      core.log("warn", ("%s: all links through the proxy at %s share the per-address limits; if that proxy is yours, name it in "
        .. "trusted_proxies (--trusted-proxies)"):format(node.name, host_of(origin)))
    end
    return Connection.TAKE_OVER, function(connection)
      hand_over(node, connection, request, origin)
    end
  end
end

return M
