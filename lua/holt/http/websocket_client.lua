--- `holt.http.websocket`: the client of a WebSocket. It gets the same socket as a handler of the server.
--
-- The socket belongs to the run of the script that has opened it, as a connection of holt.net does.
-- @module holt.http.websocket_client
local Connection = require("holt.http.connection")
local arguments = require("holt.util.arguments")
local client_tls = require("holt.connector.tls")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local native = require("holt.util.native")
local net_tls = require("holt.net.tls")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local secret = require("holt.util.secret")
local sockets = require("holt.http.socket")
local syntax = require("holt.http.syntax")
local trace = require("holt.trace")
local upgrade = require("holt.http.upgrade")
local websocket_url = require("holt.net.websocket_url")

local M = {}

local WHAT = "holt.http.websocket"
local RULES = {
  headers = { "table" },
  protocols = { "list" },
  timeout = { "seconds", min = 0.001 },
  proxy = { "string", is_hidden = true },
  tls = { "boolean|table" },
  max_bytes = { "integer", min = 0, max = 1 << 30 },
  idle_timeout = { "seconds", min = 0.01 },
}
local GOING_AWAY = 1001

local SOCKETS = scope.kind({
  name = "connection",
  is_weak = true,
  close = function(group, reason)
    local stashed = reason ~= "stop" and scope.stashed() or {}
    for socket in pairs(group.members) do
      if not stashed[socket] then
        core.go(socket.close, socket, GOING_AWAY)
      end
    end
  end,
})

local function check_headers(headers)
  local lines, given = syntax.encode_headers(headers)
  arguments.refuse_if(WHAT, not lines and tostring(given))
  for name in pairs(given) do
    if name == "upgrade" or name == "connection" or name:find("^sec%-websocket%-") then
      arguments.refuse(WHAT, "the header '%s' is set by the handshake; subprotocols go into the option 'protocols'", name)
    end
  end
end

---@return holt.WebSocket
local function start(wire, stream, label, protocol, opts)
  -- A connection takes its timeouts from its server, and needs nothing else of it for writing.
  local settings = { idle_timeout = opts.idle_timeout or defaults.websocket.idle_timeout, write_timeout = defaults.web.write_timeout }
  local server = { settings = settings } ---@type any
  local socket = sockets.new({
    connection = Connection.new(server, stream),
    framer = wire.framer(opts.max_bytes or defaults.websocket.max_bytes, true),
    protocol = protocol,
    is_client = true,
    _warn = function(problem) core.log("warn", ("the WebSocket %s %s"):format(label, problem)) end,
  })
  sockets.start(socket)
  local run = scope.current()
  if run and run.state ~= "closed" then
    scope.group(run, SOCKETS).members[socket] = true
  end
  return socket
end

---@param text string
---@param opts? holt.WebSocketOptions
---@return holt.WebSocket|nil, holt.Error?
function M.open(text, opts)
  if type(text) ~= "string" then
    error(("%s: the URL must be a string, got %s"):format(WHAT, type(text)), 2)
  end
  opts = options.check(WHAT, opts, RULES)
  check_headers(opts.headers or {})
  sockets.check_protocols(WHAT, opts.protocols)
  local given_tls = client_tls.check(WHAT, opts.tls)
  local wire = native("holt.http.wire", WHAT, 2)
  local label = secret.hide_url(text)
  local url, problem = websocket_url.parse(text)
  if not url then
    return errors.fail("bad_address", ("%s: %s"):format(label, problem))
  elseif given_tls and not url.has_tls then
    return errors.fail("no_tls", label .. ": the option 'tls' asks for TLS, but this URL has none")
  end
  local terms = client_tls.terms(WHAT, given_tls, url.host, url.has_tls and "wss")
  local headers = opts.headers
  if trace.is_on then
    headers = require("holt.http.spans").with_context(headers, trace.current())
  end
  local stream, answer = upgrade.open({ url = url, timeout = opts.timeout or defaults.websocket.timeout, proxy = opts.proxy,
    tls = terms and net_tls.plan_of(terms), headers = headers, protocols = opts.protocols })
  if not stream then
    local details = { status = answer.status, hint = client_tls.HINTS[answer.code] }
    return errors.fail(answer.code, ("%s: %s"):format(label, answer.message), details)
  end
  return start(wire, stream, label, answer["sec-websocket-protocol"], opts)
end

return M
