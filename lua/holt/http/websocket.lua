--- A WebSocket: the handshake, and the socket that its handler gets.
--
-- - The handler runs in the connection's task. A second task reads, so pings and the close are answered while the handler waits.
-- - Messages wait in an inbox, also past the close. A full one holds up the reading, and so the client, for `idle_timeout` at most.
-- - A handler that receives nothing for `handler_timeout` after the close is canceled.
-- - A silent client is pinged after half of `idle_timeout`, and cut after all of it.
-- @module holt.http.websocket
local Connection = require("holt.http.connection")
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local origins = require("holt.http.origins")
local responses = require("holt.http.response")
local semaphore = require("holt.util.semaphore")
local timed = require("holt.util.timed")
local unsendable = require("holt.util.unsendable")
local wait_queue = require("holt.util.wait_queue")

local GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" -- RFC 6455
local NORMAL, GOING_AWAY, ABNORMAL, FAILED = 1000, 1001, 1006, 1011
local BROKE_A_RULE = { [1002] = true, [1007] = true, [1009] = true }
local NEVER_SENT = { [1005] = true, [1006] = true, [1015] = true } -- they say that a close had no code
local READ_BYTES = 16 * 1024
local INBOX_BYTES, MESSAGE_COST = 256 * 1024, 64
local LINGER = 0.1 -- seconds that a client which has broken a rule has to read the reason
local FAREWELL = 1 -- seconds that the client has to confirm a close

---@class holt.WebSocket
local Socket = {}
Socket.__index = Socket
Socket.__name = "holt.websocket"

local function over(self, code)
  self.code = self.code or code
  self.arrived:open()
  self.taken:wake_all(true)
end

local function closed(self)
  return errors.fail("closed", ("the WebSocket is closed (%d)"):format(self.code))
end

local function write(self, bytes, timeout)
  local turn <close> = self.turns:acquire(timeout and core.now() + timeout)
  if not turn then
    return errors.fail("timeout", ("an earlier message has not gone out within %g s; this one was not sent"):format(timeout))
  end
  local ok, is_sent = pcall(self.connection.write, self.connection, bytes, timeout)
  if ok and is_sent then
    return true
  end
  self.connection.stream:close(true) -- a frame may have gone out in part
  over(self, ABNORMAL)
  if not ok then
    error(is_sent, 0)
  end
  return closed(self)
end

local function keep(self, messages)
  for i = 1, self.code and 0 or #messages, 2 do
    self.inbox[self.last + 1], self.inbox[self.last + 2] = messages[i], messages[i + 1]
    self.last, self.held = self.last + 2, self.held + #messages[i] + MESSAGE_COST
    self.arrived:open()
  end
end

local function await_room(self)
  while self.held > INBOX_BYTES and not self.code do
    if not self.taken:wait(core.now() + self.connection.server.settings.idle_timeout) then
      return false
    end
  end
  return true
end

local function read(self)
  local connection = self.connection
  local bytes, silence = connection.bytes:sub(connection.at), connection.server.settings.idle_timeout / 2
  while bytes do
    local answer, messages, code = self.framer:feed(bytes)
    if answer ~= "" then
      write(self, answer)
    end
    keep(self, messages)
    if code then
      return over(self, code)
    elseif not await_room(self) then
      break
    elseif #bytes == READ_BYTES then
      core.sleep(0)
    end
    local err
    bytes, err = connection.stream:read(READ_BYTES, silence)
    if err and err.code == "timeout" and write(self, self.framer:frame("ping", "")) then
      bytes = connection.stream:read(READ_BYTES, silence)
    end
  end
  over(self, ABNORMAL)
end

function Socket:receive(opts)
  local timeout = arguments.unwrap_timeout("socket:receive", opts)
  while not self.inbox[self.at] do
    if self.code then
      return closed(self)
    end
    self.arrived:shut()
    if not self.arrived:wait(timeout) then
      return errors.fail("timeout", ("no message came within %g s"):format(timeout))
    end
  end
  local message, is_binary = self.inbox[self.at], self.inbox[self.at + 1]
  self.inbox[self.at], self.inbox[self.at + 1] = nil, nil
  self.at, self.held = self.at + 2, self.held - #message - MESSAGE_COST
  self.taken:wake_all(true)
  return message, is_binary
end

function Socket:messages(opts)
  local timeout = arguments.timeout_option("socket:messages", opts)
  return function()
    local message, detail = self:receive(timeout)
    if not message and detail.code == "timeout" then
      error(detail, 0)
    end
    return message, detail
  end
end

function Socket:send(value, is_binary, opts)
  is_binary, opts = arguments.skip_optional(is_binary, opts)
  local timeout = arguments.timeout_option("socket:send", opts)
  local text, err = value, nil
  if type(value) ~= "string" then
    text, err = json.encode(value)
  end
  if not text then
    return unsendable.pass(nil, err)
  end
  self.connection:breathe()
  if self.code then
    return closed(self)
  end
  local is_text = not is_binary and utf8.len(text)
  return write(self, self.framer:frame(is_text and "text" or "binary", text), timeout)
end

function Socket:__close()
  self:close()
end

function Socket:close(code, reason, opts)
  reason, opts = arguments.skip_optional(reason, opts)
  code, opts = arguments.skip_optional(code, opts)
  local timeout = arguments.timeout_option("socket:close", opts)
  code, reason = code or NORMAL, reason or ""
  if math.type(code) ~= "integer" or code < 1000 or code > 4999 or #reason > 123 then
    error("socket:close: the code is from 1000 to 4999, and the reason has at most 123 bytes", 2)
  elseif not self.code then
    over(self, code)
    local frame = self.framer:frame("close", reason, NEVER_SENT[code] and 0 or code)
    if not timed.call("socket:close", timeout, write, self, frame) then
      self.connection.stream:close(true)
    end
  end
end

local function serve(connection, request, handler, protocol)
  local server = connection.server
  local self = setmetatable({ connection = connection, framer = server.wire.framer(server.settings.max_body_bytes), protocol = protocol,
    turns = semaphore.new(1), inbox = {}, at = 1, last = 0, held = 0, arrived = core.gate(), taken = wait_queue.new() }, Socket)
  server:count(101)
  connection:write(("%sUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n%s\r\n"):format(responses.begin(101),
    core.to_base64(core.digest("sha1", request.headers["sec-websocket-key"] .. GUID)),
    protocol and ("Sec-WebSocket-Protocol: %s\r\n"):format(protocol) or ""))
  local reader = core.go(function()
    local _ <close> = self.framer
    read(self)
    if BROKE_A_RULE[self.code] then -- it may be sending still, and a reset would overtake the reason
      core.sleep(LINGER)
    end
    connection.stream:close()
  end)
  local watcher = core.go(function()
    reader:join()
    connection:cancel_when_stuck(self, "at")
  end)
  local ok = connection:protect(handler, self, request)
  watcher:cancel()
  self:close(server.is_closed and GOING_AWAY or ok and NORMAL or FAILED)
  reader:join(FAREWELL)
  connection.stream:close()
  reader:join()
end

-- The first of the route's subprotocols that the client offers.
local function choose(protocols, offered)
  local list = "," .. offered:gsub("[ \t]", "") .. ","
  for _, protocol in ipairs(protocols) do
    if list:find("," .. protocol .. ",", 1, true) then
      return protocol
    end
  end
end

---The handler of a route.
---@param handler fun(socket: holt.WebSocket, request: holt.HttpRequest)
---@param route { path: string, origins?: string[], protocols?: string[] }
---@return fun(request: holt.HttpRequest): ...
return function(handler, route)
  local has_warned = false
  return function(request)
    local headers = request.headers
    local offered = (headers["sec-websocket-protocol"] or ""):match(".+")
    local protocol = offered and route.protocols and choose(route.protocols, offered)
    if (headers.upgrade or ""):lower() ~= "websocket" or headers["sec-websocket-version"] ~= "13" then
      return responses.refusal(426, "this path is a WebSocket", { Upgrade = "websocket", ["Sec-WebSocket-Version"] = 13 })
    elseif request.method ~= "GET" or #(headers["sec-websocket-key"] or "") ~= 24 then
      return responses.refusal(400, "a WebSocket begins with GET and a Sec-WebSocket-Key of 16 bytes")
    elseif not origins.is_welcome(headers, route.origins) then -- browsers let any page open a WebSocket, with the user's cookies
      return responses.refusal(403, ("pages of %s may not open this WebSocket (option 'origins' of node:http)"):format(headers.origin))
    elseif offered and route.protocols and not protocol then
      return responses.refusal(400, "this WebSocket speaks only these subprotocols: " .. table.concat(route.protocols, ", "))
    elseif offered and not protocol and not has_warned then -- without the client's words: some put a token there
      has_warned = true
      core.log("warn", ("a client of the WebSocket %s asks for a subprotocol, and browsers give up if the answer names none; "
        .. 'write web:websocket(path, handler, { protocols = { "NAME" } })'):format(route.path))
    end
    return Connection.TAKE_OVER, function(connection)
      serve(connection, request, handler, protocol)
    end
  end
end
