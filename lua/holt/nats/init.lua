--- holt.nats: a client of NATS on libnats. See docs/use/nats.md.
--
-- A client belongs to the scope that made it. A reload passes its connection to the next run's client with the same options.
-- @module holt.nats
local arguments = require("holt.util.arguments")
local canonical = require("holt.util.canonical")
local closing = require("holt.util.closing")
local config = require("holt.nats.config")
local connection = require("holt.nats.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local message = require("holt.nats.message")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local subscription = require("holt.nats.subscription")

local M = {}

local check = arguments.refuse_if

local PUBLISH_RULES = { headers = { "table" }, reply = { "string" }, confirm = { "boolean" }, timeout = { "seconds" } }
local REQUEST_RULES = { headers = { "table" }, timeout = { "seconds" } }
local SUBSCRIBE_RULES = { queue = { "string" }, concurrency = { "integer", min = 1 }, buffer_bytes = { "integer", min = 1 } }
local LAST_FLUSH = 1 -- seconds, after the drain of a stop
local NONE = {}

local Client = { __name = "holt.nats" }
Client.__index = Client

---@param what string
---@param subject any
---@param payload any
local function check_message(what, subject, payload)
  check(what, config.subject_problem(subject))
  check(what, type(payload) ~= "string" and ("the payload must be a string, got %s; holt.json.encode makes one"):format(type(payload)))
end

---@param self table
---@param err? holt.Error Default: the client is closed.
---@return nil
---@return holt.Error
local function fail(self, err)
  self.connection.stats.errors = self.connection.stats.errors + 1
  return nil, err or self.connection:error("closed", "the client is closed")
end

-- Wait until a message may go into the buffer.
---@param self table
---@param size integer
---@param deadline number
---@param needs_login? boolean
---@return true|nil ok
---@return holt.Error? err
local function admit(self, size, deadline, needs_login)
  local ok, err = not self.is_closed or nil, nil
  if ok and needs_login then
    ok, err = self.connection:await_login(deadline)
  end
  if ok then
    ok, err = self.connection:admit(size, deadline)
  end
  if not ok then
    return fail(self, err)
  end
  return true
end

---@param self table
---@param subject string
---@param payload string
---@param opts? holt.NatsPublishOptions
---@return true|nil ok
---@return holt.Error? err
local function publish(self, subject, payload, opts)
  check_message("nats:publish", subject, payload)
  local given, line = options.check("nats:publish", opts, PUBLISH_RULES), self.connection
  check("nats:publish: in option 'reply'", given.reply and config.subject_problem(given.reply))
  local fields, bytes = message.fields("nats:publish", given.headers or NONE)
  local deadline = core.now() + (given.timeout or line.config.timeout)
  local ok, err = admit(self, #payload + bytes, deadline, given.confirm)
  if not ok then
    return nil, err
  end
  local number = line:put(subject, payload, given.reply, table.unpack(fields))
  if given.confirm then
    ok, err = line:await_pong(number, number, deadline, subject, given.reply)
  end
  if not ok then
    return fail(self, err or line:error("unknown", "the message to '%s' is not confirmed, and may arrive all the same", subject))
  end
  return true
end

function Client:publish(subject, payload, opts)
  core.note_send("nats:publish")
  local line = self.connection
  if opts == nil and type(subject) == "string" and type(payload) == "string" and line.bytes < line.config.buffer_bytes
    and #payload <= line.max_bytes and not self.is_closed and line:put(subject, payload) then
    return true
  end
  return publish(self, subject, payload, opts)
end

function Client:request(subject, payload, opts)
  payload = payload == nil and "" or payload
  check_message("nats:request", subject, payload)
  local given, line = options.check("nats:request", opts, REQUEST_RULES), self.connection
  local fields, bytes = message.fields("nats:request", given.headers or NONE)
  local timeout = given.timeout or line.config.timeout
  local deadline = core.now() + timeout
  local ok, err = admit(self, #payload + bytes, deadline, true)
  if not ok then
    return nil, err
  elseif line.inbox_refusal then
    return fail(self, line.inbox_refusal)
  end
  local pulled = line.pulls:take(subject)
  if pulled then
    return pulled.payload, setmetatable(pulled, self.message_class)
  end
  line.pulls:expect(subject)
  local request = line:ask(subject, payload, table.unpack(fields))
  local _ <close> = defer(function() line:forget(request.key) end)
  request.gate:wait(math.max(0, deadline - core.now()))
  local reply = request.reply
  if not reply then
    return fail(self, request.err or line:error("unknown", "no reply from '%s' within %g s; the request may have run", subject, timeout))
  end
  local refusal, status = message.refusal(subject, reply)
  if refusal then
    err = line:error("remote_error", "'%s' answered with an error: %s", subject, refusal)
    err.status, err.reply = status, reply
    return fail(self, err)
  end
  return reply.payload, setmetatable(reply, self.message_class)
end

function Client:subscribe(subject, f, opts)
  local what = "nats:subscribe"
  check(what, config.subject_problem(subject, true))
  f = arguments.handler(what, f)
  local made, err = subscription.open(what, self, subject, f, options.check(what, opts, SUBSCRIBE_RULES))
  if not made then
    return fail(self, err)
  end
  return made
end

---@param line holt.NatsConnection
---@param timeout number
---@return true|nil ok
---@return holt.Error? err
local function flush(line, timeout)
  line:refresh()
  local ok, err = line:await_pong(0, line.queued, core.now() + timeout)
  if ok or (err and err.code == "unknown") then
    err, line.doubt = line.doubt or err, nil
    return not err or nil, err
  end
  return nil, err or line.dialer.problem or line:error("timeout", "no answer within %g s", timeout)
end

function Client:flush(opts)
  local timeout = arguments.unwrap_timeout("nats:flush", opts)
  check("nats:flush", timeout ~= nil and options.problem("timeout", timeout, { "seconds" }))
  if self.is_closed then
    return fail(self)
  end
  local ok, err = flush(self.connection, timeout or self.connection.config.timeout)
  if not ok then
    return fail(self, err)
  end
  return true
end

function Client:feed(log, opts)
  local feed = require("holt.nats.feed").check(self, log, opts)
  if self.is_closed then
    return fail(self)
  end
  return feed:open()
end

function Client:broker()
  return require("holt.nats.broker").of(self)
end

function Client:status()
  local line = self.connection
  line:refresh()
  local is_up = line.state == "up" and not self.is_closed
  return { connected = is_up, closed = self.is_closed, server = is_up and line.config.servers[line.server].address or nil,
    problem = line.dialer.problem, waiting = line.queued - line.confirmed, subscriptions = line.inlet_count, dropped = line.stats.dropped }
end

---@param self table
---@param timeout number For the messages that wait.
---@return boolean|nil ok
---@return holt.Error? err
local function close(self, timeout)
  if self.is_closed then
    return false
  end
  local line, deadline = self.connection, core.now() + timeout
  self.is_closed = true
  for part in pairs(self.parts) do
    part:close()
  end
  local left = closing.complete(function()
    local is_shared = next(line.clients) ~= self or next(line.clients, self) ~= nil
    if line.queued > line.confirmed and not is_shared then
      line:await_pong(line.queued + 1, line.queued, deadline)
    end
    scope.remove(self)
    line.clients[self] = nil
    return next(line.clients) and 0 or line:close()
  end)
  if left > 0 then
    local cause = line.dialer.problem and "; " .. line.dialer.problem.message or ""
    return fail(self, line:error("unknown", "the client has closed with %d messages that the server has not confirmed%s", left, cause))
  end
  return true
end

function Client:close(opts)
  return close(self, arguments.trailing_timeout("nats:close", opts) or self.connection.config.timeout)
end

---@param self table
---@param timeout? number
local function close_aloud(self, timeout)
  local _, err = close(self, timeout or self.connection.config.timeout)
  if err then
    core.log("warn", err.message)
  end
end

Client.__close = closing.metamethod(close_aloud)

function Client:__tostring()
  return ("holt.nats (%s)"):format(self.connection.config.name)
end

options.check_self(Client, "nats", "publish request subscribe flush feed broker status close")

local CLIENT ---@type holt.ResourceKind
CLIENT = scope.kind({
  name = "nats",
  drain = function(self, reason)
    self.last_before_stop = reason == "stop" and self.connection.queued or nil
  end,
  work = function(self, visit)
    local left = (self.last_before_stop or 0) - self.connection.confirmed
    return left > 0 and visit(nil, "%d messages for NATS at %s", left, self.connection.config.name)
  end,
  close = function(self, reason)
    if reason == "reload" and scope.is_stashed(self) then
      scope.add_to(scope.process, CLIENT, self)
    else
      close_aloud(self, reason == "stop" and LAST_FLUSH or nil)
    end
  end,
})

---Make a client. It connects at its first use.
---@param first? string|table
---@param second? table
---@return holt.Nats
function M.new(first, second)
  local given = config.read(first, second)
  local self = setmetatable({ connection = connection.new(given), parts = {}, is_closed = false }, Client)
  self.message_class = message.class(self)
  scope.add(CLIENT, self, nil, canonical(given))
  for _, former in ipairs(scope.formers(self)) do
    if not former.resource.is_closed then
      self.connection = former.resource.connection
      break
    end
  end
  self.connection.clients[self], self.events = true, self.connection.dialer:events("nats.events")
  return self
end

return M
