--- An open WebSocket, as a handler of the server and a client get it.
--
-- - A task of its own reads, so pings and the close are answered while the script waits.
-- - Messages wait in an inbox, also past the close. A full one holds up the reading, and so the other side, for `idle_timeout` at most.
-- - A silent side is pinged after half of `idle_timeout`, and cut after all of it.
-- @module holt.http.socket
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local semaphore = require("holt.util.semaphore")
local syntax = require("holt.http.syntax")
local timed = require("holt.util.timed")
local unsendable = require("holt.util.unsendable")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" -- RFC 6455
local NORMAL, ABNORMAL = 1000, 1006
local BROKE_A_RULE = { [1002] = true, [1007] = true, [1009] = true }
local NEVER_SENT = { [1005] = true, [1006] = true, [1015] = true } -- they say that a close had no code
local READ_BYTES = 16 * 1024
local INBOX_BYTES, MESSAGE_COST = 256 * 1024, 64
local LINGER = 0.1 -- seconds that a side which has broken a rule has to read the reason
local FAREWELL = 1 -- seconds that the other side has to confirm a close

---@class holt.OpenWebSocket The private side of a holt.WebSocket.
---@field connection holt.HttpConnection
---@field framer any
---@field protocol? string
---@field is_client? boolean
---@field code? integer The close code.
---@field reader? holt.Task
---@field turns any A semaphore, so that messages are sent one by one.
---@field inbox any[] The messages from `at` to `last`, which cost `held` bytes.
---@field at integer
---@field last integer
---@field held integer
---@field arrived holt.Gate
---@field taken any A wait queue: the reader waits there while the inbox is full.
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

-- No proxy on the way may foresee the masks of a client (RFC 6455, section 10.3).
local function stir(self)
  if self.is_client then
    self.framer:stir((string.unpack("j", core.random_bytes(8))))
  end
end

local function frame(self, kind, bytes, code)
  stir(self)
  return self.framer:frame(kind, bytes, code)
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
    stir(self) -- The framer answers pings by itself.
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
    bytes, err = connection.stream:read_between(1, READ_BYTES, silence)
    if err and err.code == "timeout" and write(self, frame(self, "ping", "")) then
      bytes = connection.stream:read_between(1, READ_BYTES, silence)
    end
  end
  over(self, ABNORMAL)
end

function Socket:receive(opts)
  local timeout = arguments.unwrap_timeout("socket:receive", opts)
  core.before_take()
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
  return write(self, frame(self, is_text and "text" or "binary", text), timeout)
end

---Let the other side confirm the close, and end the connection.
---@param self table A socket.
local function finish(self)
  self.reader:join(FAREWELL)
  self.connection.stream:close()
  self.reader:join()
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
    local last = frame(self, "close", reason, NEVER_SENT[code] and 0 or code)
    if not timed.call("socket:close", timeout, write, self, last) then
      self.connection.stream:close(true)
    elseif self.is_client then
      core.go(finish, self)
    end
  end
end

---The value of Sec-WebSocket-Accept for that of Sec-WebSocket-Key.
---@param key string
---@return string
function M.accept_of(key)
  return core.to_base64(core.digest("sha1", key .. GUID))
end

---Raises at the script's line.
---@param what string
---@param protocols? any[] The option.
function M.check_protocols(what, protocols)
  for _, protocol in ipairs(protocols or {}) do
    if type(protocol) ~= "string" or not protocol:find(syntax.TOKEN) then
      arguments.refuse(what, "option 'protocols' is a list of names such as \"chat.v2\", got %q", tostring(protocol))
    end
  end
end

---@param connection holt.HttpConnection
---@param framer userdata
---@param protocol? string
---@param is_client? boolean
---@return holt.WebSocket
function M.new(connection, framer, protocol, is_client)
  local self = { connection = connection, framer = framer, protocol = protocol, is_client = is_client, turns = semaphore.new(1),
    inbox = {}, at = 1, last = 0, held = 0, arrived = core.gate(), taken = wait_queue.new() }
  return setmetatable(self, Socket) --[[@as holt.WebSocket]]
end

---Begin to read. The task ends with the connection.
---@param self table A socket.
---@return holt.Task
function M.start(self)
  self.reader = core.go(function()
    local _ <close> = self.framer
    read(self)
    if BROKE_A_RULE[self.code] then -- it may be sending still, and a reset would overtake the reason
      core.sleep(LINGER)
    end
    self.connection.stream:close()
  end)
  return self.reader
end

M.finish = finish

return M
