--- The server's side of a WebSocket: the handshake, and the life of its handler.
--
-- - The handler runs in the connection's task, and gets a socket of holt.http.socket.
-- - A handler that receives nothing for `handler_timeout` after the close is canceled.
-- @module holt.http.websocket
local Connection = require("holt.http.connection")
local core = require("holt.core")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local origins = require("holt.http.origins")
local responses = require("holt.http.response")
local sockets = require("holt.http.socket")

local M = {}

local NORMAL, GOING_AWAY, FAILED = 1000, 1001, 1011

---Why a request begins no WebSocket.
---@param request holt.HttpRequest
---@return integer|nil status
---@return string? message
---@return table? headers
function M.problem(request)
  local headers = request.headers
  if (headers.upgrade or ""):lower() ~= "websocket" or headers["sec-websocket-version"] ~= "13" then
    return 426, "this path is a WebSocket", { Upgrade = "websocket", ["Sec-WebSocket-Version"] = 13 }
  elseif request.method ~= "GET" or #(headers["sec-websocket-key"] or "") ~= 24 then
    return 400, "a WebSocket begins with GET and a Sec-WebSocket-Key of 16 bytes"
  end
end

---Answer with 101.
---@param connection holt.HttpConnection
---@param request holt.HttpRequest
---@param protocol? string
---@return true|nil, holt.Error?
function M.agree(connection, request, protocol)
  connection.server:count(101)
  return connection:write(("%sUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n%s\r\n"):format(responses.begin(101),
    sockets.accept_of(request.headers["sec-websocket-key"]), protocol and ("Sec-WebSocket-Protocol: %s\r\n"):format(protocol) or ""))
end

local function warn(connection, problem)
  local server = connection.server
  local node = server.node
  server.socket_warnings = server.socket_warnings or log_limit.new(node, node.name, "warnings about WebSockets")
  if server.socket_warnings:admits(connection.peer) then
    core.log("warn", ("%s: the WebSocket of %s at %s %s"):format(node.name, connection.peer, connection.label, problem))
  end
end

local function serve(connection, request, handler, protocol)
  local server = connection.server
  local socket = sockets.new({
    connection = connection,
    framer = server.wire.framer(server.settings.max_body_bytes),
    protocol = protocol,
    _warn = function(problem) warn(connection, problem) end,
  })
  M.agree(connection, request, protocol)
  local reader = sockets.start(socket)
  local watcher = core.go(function()
    reader:join()
    connection:cancel_when_stuck(socket, "at")
  end)
  local ok = connection:protect(handler, socket, request)
  watcher:cancel()
  local outcome = ok and NORMAL or FAILED
  sockets.finish(socket, server.is_closed and GOING_AWAY or outcome)
end

-- The first of the route's subprotocols that the client offers.
local function choose(protocols, offered)
  local list = "," .. offered:gsub("[ \t]", "") .. ","
  return lists.first(protocols, function(protocol) return list:find("," .. protocol .. ",", 1, true) end)
end

---The handler of a route.
---@param handler fun(socket: holt.WebSocket, request: holt.HttpRequest)
---@param route { path: string, origins?: string[], protocols?: string[] }
---@return fun(request: holt.HttpRequest): ...
function M.route(handler, route)
  local has_warned = false
  return function(request)
    local headers = request.headers
    local offered = (headers["sec-websocket-protocol"] or ""):match(".+")
    local protocol = offered and route.protocols and choose(route.protocols, offered)
    if M.problem(request) then
      return responses.refusal(M.problem(request))
    elseif not origins.is_welcome(headers, route.origins) then -- browsers let any page open a WebSocket, with the user's cookies
      return responses.refusal(403, ("pages of %s may not open this WebSocket (option 'origins' of node:http)"):format(headers.origin))
    elseif offered and route.protocols and not protocol then
      return responses.refusal(400, "this WebSocket speaks only these subprotocols: " .. table.concat(route.protocols, ", "))
    elseif offered and not protocol and not has_warned then -- without the client's words: some put a token there
      has_warned = true
      core.log("warn", ("a client of the WebSocket %s asks for a subprotocol, and browsers disconnect if the server does not select one; "
        .. 'write web:websocket(path, handler, { protocols = { "NAME" } })'):format(route.path))
    end
    return Connection.TAKE_OVER, function(connection)
      serve(connection, request, handler, protocol)
    end
  end
end

return M
