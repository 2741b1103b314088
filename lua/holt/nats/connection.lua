--- The connection of a NATS client: it outlasts the sessions of runtime/nats, and one task drives it while it is needed.
--
--   down ──it is needed, the back-off is over──> connecting ──login──> up ──close──> closed
--     └─────────<── refused, silent, or broken ──────┴─────────────────┘
--
-- Messages count from 1: `confirmed` <= `given` <= `queued`. A ping confirms what the session was given before it. When a session
-- breaks, what it was given and has not confirmed is in doubt: that is told, and never sent again. The rest waits for the next session.
-- @module holt.nats.connection
local backoff = require("holt.util.backoff")
local config = require("holt.nats.config")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local native = require("holt.util.native")
local stats = require("holt.connector.stats")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local CONFIRM_DELAY = 0.02 -- seconds between pings that no task waits for
local PIECE_BYTES = 64 * 1024 -- a task that publishes without a pause hands over so much at a time
local CATCH_UP, QUICK_BYTES = 0.005, 16 * 1024 -- a quick handler takes so many bytes in so many seconds
local IS_FINAL = { permission = true, no_tls = true, insecure = true, wrong_name = true, wrong_authority = true, expired = true,
  no_certificate = true } -- waiting does not mend these

---A request, in `requests` until it is answered.
---@class holt.NatsPending
---@field subject string
---@field number integer Of its message.
---@field key string The subject of its reply.
---@field gate holt.Gate Opens when there is a `reply` or an `err`.
---@field reply? holt.NatsMessage
---@field err? holt.Error

---@class holt.NatsConnection
---@field config holt.NatsConfig
---@field stats holt.ConnectorStats
---@field line table
---@field poller table
---@field state "down"|"connecting"|"up"|"closed"
---@field server integer The one of `config.servers` that it uses, or tries next.
---@field tried integer Servers that failed in this round.
---@field due number When the next attempt begins, or this one is given up.
---@field backoff holt.Backoff
---@field problem? holt.Error Why the last attempt or session failed; nil while it is up.
---@field refusal? holt.Error Of this round, if waiting does not mend it.
---@field told_code? string Of the last problem that was told.
---@field doubt? holt.Error Of messages since the last flush.
---@field max_bytes integer
---@field queued integer
---@field given integer
---@field confirmed integer
---@field bytes integer In the buffer.
---@field pings integer
---@field ping_covers? integer While a ping is under way: `given` at its start.
---@field pinged_at number
---@field silence number Seconds without a sign of the server.
---@field looked_at number
---@field has_changes boolean Of subscriptions, not yet given.
---@field inlets table<integer, holt.NatsInlet>
---@field inlet_count integer
---@field latest? holt.NatsInlet The fullest of those that got messages at the last look.
---@field inbox string Replies come to this, with a number behind it.
---@field requests table<string, holt.NatsPending> By the subject of the reply.
---@field serial integer Of requests and inlets.
---@field for_login holt.WaitQueue
---@field for_room holt.WaitQueue
---@field for_pong holt.WaitQueue Each waits for the messages from `first` to `last`, and for `ping` or a later one.
---@field clients table<holt.Nats, true> Two during a reload. Weak.
---@field is_driven boolean
---@field is_awake boolean The task looks again before it waits.
local Connection = {}
Connection.__index = Connection

---@param settings holt.NatsConfig
---@return holt.NatsConnection
function M.new(settings)
  local line, descriptor = native("holt.nats.line", "holt.nats", 3)()
  return setmetatable({
    config = settings, stats = stats.of("nats", settings.name), line = line, poller = assert(core.poller(descriptor)),
    state = "down", server = 1, tried = 0, due = 0, backoff = backoff.new(), max_bytes = 64 * 1024 * 1024,
    queued = 0, given = 0, confirmed = 0, bytes = 0, pings = 0, pinged_at = 0, silence = 0, looked_at = 0,
    has_changes = false, inlets = {}, inlet_count = 0, requests = {}, serial = 0,
    inbox = ("%s.%016x%016x."):format(settings.inbox, core.random(), core.random()),
    for_login = wait_queue.new(), for_room = wait_queue.new(), for_pong = wait_queue.new(),
    clients = setmetatable({}, { __mode = "k" }), is_driven = false, is_awake = false,
  }, Connection)
end

--- Telling -------------------------------------------------------------------------------------------------------------

---@param code string
---@param format string
---@param ... any
---@return holt.Error
function Connection:error(code, format, ...)
  return errors.new(code, ("NATS at %s: %s"):format(self.config.servers[self.server].address, format:format(...)))
end

---Tell the listeners of the clients; without one, the log hears of an error.
---@param name string
---@param err? holt.Error
---@param ... any
function Connection:tell(name, err, ...)
  local is_heard = false
  for client in pairs(self.clients) do
    local events = client.events ---@type table
    is_heard = events:fire(name, err, ...) or is_heard
  end
  if err and not is_heard then
    core.log("warn", err.message)
  end
end

---@param self holt.NatsConnection
---@param is_meant fun(pending: holt.NatsPending): boolean
---@param err holt.Error
local function fail_requests(self, is_meant, err)
  for key, pending in pairs(self.requests) do
    if is_meant(pending) then
      self.requests[key], pending.err = nil, err
      pending.gate:open()
    end
  end
end

--- Sessions ------------------------------------------------------------------------------------------------------------

---@param self holt.NatsConnection
---@param count integer
local function confirm(self, count)
  self.stats.waiting, self.confirmed = self.stats.waiting - (count - self.confirmed), count
end

---@param self holt.NatsConnection
---@param why string
local function end_session(self, why)
  local confirmed, given = self.confirmed, self.given
  local err = self:error("unknown", "%s; the server may have got the message", why)
  if given > confirmed then
    local doubt = self:error("unknown", "%s; the server may have missed the last %d messages", why, given - confirmed) ---@type table
    self.doubt, doubt.count = doubt, given - confirmed
    self.for_pong:wake_all(nil, err, function(waiter)
      return waiter.first == waiter.last and waiter.first <= given and waiter.last > confirmed
    end)
    self.for_pong:wake_all(nil, doubt, function(waiter)
      return waiter.first <= given and waiter.last > confirmed
    end)
  end
  fail_requests(self, function(pending)
    return pending.number <= given
  end, err)
  confirm(self, given)
  self.stats.connections, self.ping_covers = self.stats.connections - 1, nil
end

-- An attempt has failed, or the session has broken.
---@param self holt.NatsConnection
---@param err holt.Error
local function go_down(self, err)
  local was_up, servers = self.state == "up", #self.config.servers
  self.line:cut()
  self.state, self.problem, self.stats.failures = "down", err, self.stats.failures + 1
  if was_up then
    local in_doubt = self.given - self.confirmed
    end_session(self, "the connection broke")
    self:tell("disconnected", err, in_doubt)
    if in_doubt > 0 then
      self:tell("error", self.doubt)
    end
  end
  self.server, self.tried = self.server % servers + 1, self.tried + 1
  if IS_FINAL[err.code] and not was_up then
    self.refusal = err
  end
  if self.tried < servers then
    self.due = 0
    return
  end
  if self.refusal then
    self.problem = self.refusal
    self.for_login:wake_all(nil, self.refusal)
    self.for_pong:wake_all(nil, self.refusal)
  end
  if not was_up and self.problem.code ~= self.told_code then
    self.told_code = self.problem.code
    self:tell("error", self.problem)
  end
  self.for_room:wake_all(true)
  self.tried, self.refusal, self.due = 0, nil, core.now() + self.backoff:next_delay()
end

---@param self holt.NatsConnection
local function dial(self)
  local settings, err = config.session(self.config, self.config.servers[self.server], self.inbox .. "*")
  self.state, self.due = "connecting", core.now() + self.config.timeout
  if not settings then
    return go_down(self, self:error("permission", "%s", assert(err).message))
  end
  local ok, code, text = self.line:open(settings)
  if not ok then
    go_down(self, self:error(code, "%s", text))
  end
end

-- What a session tells, besides messages.
local on = {}

---@param self holt.NatsConnection
function on.up(self, max_bytes)
  self.state, self.max_bytes, self.tried, self.has_changes = "up", max_bytes, 0, true
  self.problem, self.refusal, self.told_code = nil, nil, nil
  self.stats.connections, self.stats.connects = self.stats.connections + 1, self.stats.connects + 1
  self.backoff:reset()
  for number, inlet in pairs(self.inlets) do
    if not inlet.is_draining then
      self.line:change("subscribe", number, inlet.subject, inlet.queue)
    end
  end
  self.for_login:wake_all(true)
  self:tell("connected")
end

---@param self holt.NatsConnection
function on.down(self, code, text)
  local known, words = config.explain(code, text, self.state == "up")
  go_down(self, self:error(known, "%s", words))
end

---@param self holt.NatsConnection
function on.pong(self)
  confirm(self, self.ping_covers)
  self.ping_covers = nil
  self.for_pong:wake_all(true, nil, function(waiter)
    return waiter.last <= self.confirmed and waiter.ping <= self.pings
  end)
end

---@param self holt.NatsConnection
function on.refused(self, code, text)
  local err, subject = self:error(code, "%s", text), text:match('for Publish to "(.*)"')
  if subject or code == "too_large" then
    self.stats.dropped, self.doubt = self.stats.dropped + 1, err
  end
  fail_requests(self, function(pending)
    return pending.subject == subject
  end, err)
  self:tell("error", err)
end

---@param self holt.NatsConnection
---@param subject string
---@param body string
---@param headers? table
local function take_reply(self, subject, body, headers)
  local pending = self.requests[subject]
  if not pending then
    return
  end
  self.requests[subject] = nil
  if headers and headers.Status == "503" and body == "" then
    pending.err = self:error("no_responder", "no subscriber serves '%s'", pending.subject)
  else
    pending.reply = { subject = subject, payload = body, headers = headers }
  end
  pending.gate:open()
end

---Deal with all that the session has told.
function Connection:receive()
  local line, inlets, count = self.line, self.inlets, 0
  local next_record = line.next
  local latest ---@type holt.NatsInlet|nil
  line:take()
  while true do
    local kind, subject, reply, body, headers = next_record(line)
    local inlet = inlets[kind]
    if inlet then
      count = count + 1
      if inlet ~= latest and not (latest and latest.bytes > inlet.bytes) then
        latest = inlet
      end
      inlet:push(subject, reply, body, headers)
    elseif kind == 0 then
      take_reply(self, subject, body, headers)
    elseif on[kind] then
      on[kind](self, subject, reply)
    elseif not kind then
      break
    end
    self.silence = 0
  end
  self.stats.received, self.latest = self.stats.received + count, latest
end

---Hand the session a piece of the buffer, if it has room.
---@param has_ping? boolean
function Connection:give(has_ping)
  local count, bytes = self.line:give(has_ping)
  if not count then
    return
  end
  self.given, self.bytes, self.has_changes, self.stats.sent = self.given + count, bytes, false, self.stats.sent + count
  if has_ping then
    self.pings, self.ping_covers, self.pinged_at = self.pings + 1, self.given, core.now()
  end
  if bytes <= self.config.buffer_bytes // 2 then
    self.for_room:wake_all(true)
  end
end

--- The task ------------------------------------------------------------------------------------------------------------

-- The silence grows by a quarter of `keepalive` at most for each look, so a stall of this process does not count against the server.
---@param self holt.NatsConnection
---@param now number
---@return number seconds Until the next look.
local function tend_session(self, now)
  local keepalive = self.config.keepalive
  self.silence, self.looked_at = self.silence + math.min(now - self.looked_at, keepalive / 4), now
  if self.silence >= 2 * keepalive then
    go_down(self, self:error("timeout", "the server has been silent for %g s", 2 * keepalive))
    return 0
  end
  local confirm_in = self.queued > self.confirmed and self.pinged_at + CONFIRM_DELAY - now or math.huge
  local has_ping = not self.ping_covers and (self.for_pong.count > 0 or confirm_in <= 0 or self.silence >= keepalive)
  if has_ping or self.has_changes or self.bytes > 0 then
    self:give(has_ping)
  end
  if self.bytes > 0 then
    self:give() -- a session without room tells when it has some
  end
  return math.min(keepalive / 4, not self.ping_covers and confirm_in > 0 and confirm_in or math.huge)
end

---@param self holt.NatsConnection
---@return number seconds Until the next look.
local function tend(self)
  local now = core.now()
  if self.state == "up" then
    return tend_session(self, now)
  elseif now >= self.due and self.state == "down" then
    dial(self)
  elseif now >= self.due then
    go_down(self, self:error("timeout", "no login within %g s", self.config.timeout))
  end
  return math.max(0, self.due - now)
end

---@param self holt.NatsConnection
---@return boolean
local function is_needed(self)
  return self.state ~= "closed"
    and (self.queued > self.confirmed or self.inlet_count > 0 or (self.has_changes and self.state == "up")
      or (next(self.requests) or self.for_login.first or self.for_pong.first) ~= nil)
end

-- A burst waits at the server while a quick handler catches up. A handler that is slow holds the others up for one pause.
---@param inlet holt.NatsInlet
local function let_catch_up(inlet)
  repeat
    local before = inlet.bytes
    core.sleep(CATCH_UP)
  until not inlet:is_crowded() or before - inlet.bytes < QUICK_BYTES
end

---@param self holt.NatsConnection
local function drive(self)
  self:receive()
  while is_needed(self) do
    local seconds = tend(self)
    self.is_awake = false
    self.poller:wait(is_needed(self) and seconds or 0)
    self.is_awake = true
    if self.latest and self.latest:is_crowded() then
      let_catch_up(self.latest)
    end
    self:receive()
  end
  self.is_driven, self.is_awake = false, false
end

---Something has changed: the task looks at it soon.
function Connection:kick()
  if not self.is_driven then
    self.is_driven, self.silence = true, 0
    core.go(drive, self)
  elseif not self.is_awake then
    self.poller:wake()
  end
  self.is_awake = true
end

---An idle connection has no task: learn what has become of it.
function Connection:refresh()
  if not self.is_driven then
    self:receive()
  end
end

--- Waiting -------------------------------------------------------------------------------------------------------------

---@param self holt.NatsConnection
---@param waiters holt.WaitQueue
---@param deadline number
---@param fields? table
---@return true|nil ok
---@return holt.Error? err nil at the deadline.
local function await(self, waiters, deadline, fields)
  local _ <close> = defer(self.kick, self)
  self:kick()
  return waiters:wait(deadline, fields)
end

---@param deadline number
---@return true|nil ok
---@return holt.Error? err
function Connection:await_login(deadline)
  self:refresh()
  while self.state ~= "up" do
    if self.state == "closed" then
      return nil, self:error("closed", "the client is closed")
    end
    local ok, err = await(self, self.for_login, deadline)
    if not ok then
      return nil, err or self.problem or self:error("timeout", "no login in time; nothing was sent")
    end
  end
  return true
end

---Wait until the server has confirmed these messages, and all changes of subscriptions.
---@param first integer
---@param last integer
---@param deadline number
---@return true|nil ok
---@return holt.Error? err nil at the deadline.
function Connection:await_pong(first, last, deadline)
  if self.state == "closed" then
    return nil, self:error("closed", "the client is closed")
  end
  return await(self, self.for_pong, deadline, { first = first, last = last, ping = self.pings + 1 })
end

--- Sending -------------------------------------------------------------------------------------------------------------

---Whether a message of this size may go into the buffer. A full buffer makes the task wait, unless the server is away.
---@param size integer
---@param deadline? number Default: the client's `timeout` from now.
---@return true|nil ok
---@return holt.Error? err closed, too_large, buffer_full
function Connection:admit(size, deadline)
  while self.bytes >= self.config.buffer_bytes and self.state ~= "closed" do
    deadline = deadline or core.now() + self.config.timeout
    if self.problem or not await(self, self.for_room, deadline) and self.state ~= "closed" then
      return nil, self:error("buffer_full", "%d bytes wait to be sent, and buffer_bytes is %d; this message was not sent", self.bytes,
        self.config.buffer_bytes)
    end
  end
  if self.state == "closed" then
    return nil, self:error("closed", "the client is closed")
  elseif size > self.max_bytes then
    return nil, self:error("too_large", "the message has %d bytes, and the server's max_payload is %d", size, self.max_bytes)
  end
  return true
end

---Put a message into the buffer, after `admit`.
---@param subject string
---@param body string
---@param reply? string
---@param ... string Names and values of headers.
---@return integer|nil number nil: that is no subject.
function Connection:put(subject, body, reply, ...)
  local bytes = self.line:put(subject, body, reply, ...)
  if not bytes then
    return nil
  end
  local is_piece, number, row = bytes // PIECE_BYTES > self.bytes // PIECE_BYTES, self.queued + 1, self.stats
  self.bytes, self.queued, row.waiting = bytes, number, row.waiting + 1
  if not self.is_awake then
    self:kick()
  elseif is_piece and self.state == "up" then
    self:give()
  end
  return number
end

---The same for a request. A caller that stops waiting for the reply calls `forget`.
---@param subject string
---@param body string
---@param ... string Names and values of headers.
---@return holt.NatsPending
function Connection:ask(subject, body, ...)
  self.serial = self.serial + 1
  local key = self.inbox .. self.serial
  local number = assert(self:put(subject, body, key, ...), "the caller has checked the subject")
  self.requests[key] = { subject = subject, number = number, key = key, gate = core.gate() }
  return self.requests[key]
end

---@param key string
function Connection:forget(key)
  if self.requests[key] then
    self.requests[key] = nil
    self:kick()
  end
end

---Tell the session of a subscription. The next session learns them from `inlets`.
---@param change "subscribe"|"drain"|"unsubscribe"
---@param inlet holt.NatsInlet
function Connection:change(change, inlet)
  if self.state == "up" then
    self.line:change(change, inlet.number, inlet.subject, inlet.queue)
    self.has_changes = true
  end
  self:kick()
end

---End at once. What is not confirmed is counted as dropped.
---@return integer count Of those messages.
function Connection:close()
  local left, was_up = self.queued - self.confirmed, self.state == "up"
  self.state, self.stats.dropped = "closed", self.stats.dropped + left
  self.line:cut()
  if was_up then
    end_session(self, "the client was closed")
  end
  local err = self:error("closed", "the client is closed")
  for _, waiters in ipairs({ self.for_login, self.for_room, self.for_pong }) do
    waiters:wake_all(nil, err)
  end
  fail_requests(self, function()
    return true
  end, err)
  confirm(self, self.queued)
  self.bytes = 0
  self.poller:wake()
  return left
end

-- A client that is dropped without `close` takes its share out of the gauge; the line ends its session.
function Connection:__gc()
  self.stats.connections = self.stats.connections - (self.state == "up" and 1 or 0)
end

return M
