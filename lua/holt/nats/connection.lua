--- The connection of a NATS client: it outlasts the sessions of runtime/modules/nats, and one task drives it while it is needed.
--
--   down ──it is needed, the back-off is over──> connecting ──login──> up ──close──> closed
--     └─────────<── refused, silent, or broken ──────┴─────────────────┘
--
-- Messages count from 1: `confirmed` <= `given` <= `queued`. A ping confirms what the session was given before it. When a session
-- breaks, what it was given and has not confirmed is in doubt: that is told, and never sent again. The rest waits for the next session.
--
-- libnats ends a session when the server refuses a subscription for a limit, and the server does not say which. The next login finds out.
-- @module holt.nats.connection
local config = require("holt.nats.config")
local core = require("holt.core")
local defer = require("holt.util.defer")
local dialer = require("holt.connector.dialer")
local errors = require("holt.errors")
local native = require("holt.util.native")
local pulls = require("holt.nats.pulls")
local stats = require("holt.connector.stats")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local CONFIRM_DELAY = 0.02 -- seconds between pings that no task waits for
local PIECE_BYTES = 64 * 1024 -- a task that publishes without a pause hands over so much at a time
local CATCH_UP, QUICK_BYTES = 0.005, 16 * 1024 -- a quick handler takes so many bytes in so many seconds
local MAY_BE_SUBSCRIPTION = { limit = true, too_large = true, invalid = true } -- codes with which a session ends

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
---@field dialer holt.Dialer
---@field answer? true|holt.Error Of the session, during a login.
---@field due number When that answer is given up.
---@field paused_url? string Of a login that goes on without the task, so that it keeps no process alive. The next round takes it up.
---@field has_suspects boolean A subscription may have ended the last session.
---@field inlets_max number The server's limit, once the client has met it.
---@field inbox_refusal? holt.Error This session gets no replies.
---@field given_before integer To earlier sessions.
---@field doubt? holt.Error Of messages since the last flush.
---@field max_bytes integer
---@field queued integer
---@field given integer
---@field confirmed integer
---@field answered integer The messages after `confirmed` that a reply has shown to have arrived.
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
---@field pulls holt.NatsPulls
---@field is_dropping_pulls? boolean
---@field serial integer Of requests and inlets.
---@field for_login holt.WaitQueue
---@field for_room holt.WaitQueue
---@field for_pong holt.WaitQueue Each waits for the messages from `first` to `last`, and for `ping` or a later one. See `await_pong`.
---@field clients table<holt.Nats, true> Two during a reload. Weak.
---@field is_driven boolean
---@field is_awake boolean The task looks again before it waits.
local Connection = {}
Connection.__index = Connection

---@param settings holt.NatsConfig
---@return holt.NatsConnection
function M.new(settings)
  local line, descriptor = native("holt.nats.line", "holt.nats", 3)()
  local row = stats.of("nats", settings.name)
  return setmetatable({
    config = settings, stats = row, dialer = dialer.new(row), line = line, poller = assert(core.poller(descriptor)),
    state = "down", server = 1, due = 0, has_suspects = false, inlets_max = math.huge, given_before = 0, max_bytes = 64 * 1024 * 1024,
    queued = 0, given = 0, confirmed = 0, answered = 0, bytes = 0, pings = 0, pinged_at = 0, silence = 0, looked_at = 0,
    has_changes = false, inlets = {}, inlet_count = 0, requests = {}, serial = 0, pulls = pulls.new(),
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
local function set_answered(self, count)
  self.stats.answered, self.answered = (self.stats.answered or 0) + count - self.answered, count
end

---@param self holt.NatsConnection
---@param count integer
local function confirm(self, count)
  set_answered(self, math.max(0, self.confirmed + self.answered - count))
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
  self.ping_covers = nil
end

---@param self holt.NatsConnection
---@param err holt.Error
local function go_down(self, err)
  local in_doubt = self.given - self.confirmed
  self.line:cut()
  self.state, self.has_suspects = "down", MAY_BE_SUBSCRIPTION[err.code] == true
  end_session(self, "the connection broke" .. (err.code == "connection_reset" and "" or " (" .. err.message:gsub("^.-: ", "") .. ")"))
  self.dialer:closed(err, in_doubt)
  if in_doubt > 0 then
    self.dialer:tell("error", self.doubt)
  end
  self.server = self.server % #self.config.servers + 1
  self.for_room:wake_all(true)
end

-- What a session tells, besides messages.
local on = {}

---@param self holt.NatsConnection
function on.up(self, max_bytes)
  self.answer, self.max_bytes = true, max_bytes
end

---@param self holt.NatsConnection
function on.down(self, code, text)
  local known, words = config.explain(code, text, self.state == "up")
  local err = self:error(known, "%s", words)
  self.answer = err
  if self.state == "up" then
    go_down(self, err)
  end
end

---@param self holt.NatsConnection
function on.pong(self)
  if self.state ~= "up" then
    self.answer = self.answer or true
    return
  end
  confirm(self, self.ping_covers)
  self.ping_covers = nil
  self.for_pong:wake_all(true, nil, function(waiter)
    return waiter.last <= self.confirmed and waiter.ping <= self.pings
  end)
end

-- libnats names the message that it refuses by its ordinal. The server names only a subject, which fails all that is under way with it.
---@param self holt.NatsConnection
function on.refused(self, code, text, ordinal)
  local known, words = config.explain(code, text, false)
  local err, action, is_named = self:error(known, "%s", words), config.violation(text)
  if known == "limit" or known == "permission" and not action then -- the login has expired, or is revoked
    return on.down(self, code, text)
  end
  local is_inbox = action == "Subscription to" and is_named(self.inbox .. "*")
  local function is_meant(number, subject, reply)
    if ordinal > 0 then
      return (number - self.given_before) & 0xffffffff == ordinal
    end
    return number <= self.given and action ~= "Subscription to" and is_named(action == "Publish to" and subject or reply)
  end
  if is_inbox then
    self.inbox_refusal = err -- a client that only publishes needs no inbox
  elseif action == "Subscription to" then
    self.doubt = self.doubt or err
  elseif action or ordinal > 0 then
    self.stats.dropped, self.doubt = self.stats.dropped + 1, err
  end
  self.for_pong:wake_all(nil, err, function(waiter)
    return waiter.subject and waiter.last > self.confirmed and is_meant(waiter.last, waiter.subject, waiter.reply)
  end)
  fail_requests(self, function(pending)
    return is_inbox or is_meant(pending.number, pending.subject, pending.key)
  end, err)
  self.dialer:tell("error", err)
end

---@param self holt.NatsConnection
---@param consumer string
---@param pulled holt.NatsMessage
local function hold(self, consumer, pulled)
  local subject = self.pulls:subject_of(consumer)
  if not subject then
    self.stats.dropped = self.stats.dropped + 1
    return
  end
  local was_full = self.is_dropping_pulls
  self.is_dropping_pulls = self.pulls.bytes >= self.config.buffer_bytes
  if not self.is_dropping_pulls then
    self.pulls:hold(subject, pulled)
    return
  end
  self.stats.dropped = self.stats.dropped + 1
  if not was_full then
    self.dialer:tell("error", self:error("buffer_full", "%d pulled messages wait for requests, and further ones of '%s' are dropped; " ..
      "ask for smaller batches, or raise buffer_bytes", self.pulls.count, consumer))
  end
end

---@param self holt.NatsConnection
---@param subject string
---@param reply? string
---@param body string
---@param headers? table
local function take_reply(self, subject, reply, body, headers)
  local pending = self.requests[subject] ---@type holt.NatsPending?
  local status = headers and body == "" and headers.Status
  local consumer = reply and pulls.consumer_of(reply)
  if consumer and not pending then
    pending = pulls.find_request(self.requests, consumer)
    if pending then
      self.pulls:expect(pending.subject, consumer)
    else
      hold(self, consumer, { subject = subject, payload = body, reply = reply, headers = headers })
    end
  end
  if not pending or status == "100" then -- a heartbeat
    return
  end
  self.requests[pending.key] = nil
  set_answered(self, math.max(self.answered, pending.number - self.confirmed))
  if status == "503" then
    pending.err = self:error("no_responder", "no subscriber serves '%s'", pending.subject)
  else
    pending.reply = { subject = subject, payload = body, reply = reply, headers = headers }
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
      take_reply(self, subject, reply, body, headers)
    elseif on[kind] then
      on[kind](self, subject, reply, body)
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

--- The login -----------------------------------------------------------------------------------------------------------

---@param self holt.NatsConnection
---@return boolean
local function is_needed(self)
  return self.state ~= "closed"
    and (self.queued > self.confirmed or self.inlet_count > 0 or (self.has_changes and self.state == "up")
      or (next(self.requests) or self.for_login.first or self.for_pong.first) ~= nil)
end

---@param self holt.NatsConnection
---@param seconds number
local function await_news(self, seconds)
  self.is_awake = false
  self.poller:wait(is_needed(self) and seconds or 0)
  self.is_awake = true
end

---@param self holt.NatsConnection
---@return true|nil ok
---@return holt.Error? err Nil if the connection is not needed any more.
local function await_answer(self)
  while is_needed(self) and not self.answer do
    if core.now() >= self.due then
      return nil, self:error("timeout", "no login within %g s", self.config.timeout)
    end
    await_news(self, math.max(0, self.due - core.now()))
    self:receive()
  end
  local answer = self.state == "connecting" and self.answer or nil
  return answer == true or nil, answer ~= true and answer or nil
end

---@param self holt.NatsConnection
---@param settings table
---@return true|nil ok
---@return holt.Error? err
local function open_session(self, settings)
  local ok, code, text = self.line:open(settings)
  self.given_before, self.inbox_refusal, self.answer, self.due = self.given, nil, nil, core.now() + self.config.timeout
  if not ok then
    return nil, self:error(code, "%s", text)
  end
  return await_answer(self)
end

---@param self holt.NatsConnection
---@return holt.NatsInlet[] inlets Oldest first.
local function wanted_inlets(self)
  local inlets = {}
  for _, inlet in pairs(self.inlets) do
    inlets[#inlets + 1] = not inlet.is_draining and inlet or nil
  end
  table.sort(inlets, function(a, b) return a.number < b.number end)
  return inlets
end

-- Subscribe, and end the inlets that the server refuses. Each refusal costs a session, and halves the number of suspects.
---@param self holt.NatsConnection
---@param settings table
---@return holt.NatsInlet[]|nil accepted
---@return holt.Error? err
local function sift_inlets(self, settings)
  local inlets = wanted_inlets(self)
  local good, sent, step = 0, 0, #inlets
  while sent < #inlets do
    local last = math.min(good + step, #inlets)
    for i = sent + 1, last do
      self.line:change("subscribe", inlets[i].number, inlets[i].subject, inlets[i].queue)
    end
    self.answer, self.due = nil, core.now() + self.config.timeout
    self.line:give(true, true)
    local ok, err = await_answer(self)
    if ok then
      good, sent = last, last
    elseif err and MAY_BE_SUBSCRIPTION[err.code] and last > good then
      sent, step = 0, (last - good) // 2
      if step == 0 then
        self.inlets_max = err.code == "limit" and good or self.inlets_max
        for i = err.code == "limit" and #inlets or last, last, -1 do
          table.remove(inlets, i):refuse(err)
        end
        step = #inlets
      end
      ok, err = open_session(self, settings)
    end
    if not ok then
      return nil, err
    end
  end
  return inlets
end

---@param self holt.NatsConnection
---@param address string
---@param server holt.NatsServer
---@return true|nil ok
---@return holt.Error? err
local function log_in(self, address, server)
  if self.state == "closed" then
    return nil
  end
  local settings, unreadable = config.session(self.config, server, address, self.inbox .. "*")
  self.server, self.inlets_max = server.place, math.huge
  if not settings then
    return nil, self:error("permission", "%s", assert(unreadable).message)
  end
  local ok, err = (settings.url == self.paused_url and await_answer or open_session)(self, settings)
  self.paused_url = not ok and not err and settings.url or nil
  if self.paused_url then
    return nil
  end
  local accepted, is_known = ok and {}, {}
  if ok and self.has_suspects then
    accepted, err = sift_inlets(self, settings)
  end
  if not accepted then
    self.line:cut()
    return nil, err
  end
  self.state, self.has_changes, self.has_suspects, self.silence = "up", true, false, 0
  for _, inlet in ipairs(accepted) do
    is_known[inlet] = self.inlets[inlet.number] or self:change("unsubscribe", inlet)
  end
  for _, inlet in ipairs(wanted_inlets(self)) do
    if not is_known[inlet] then
      self:change("subscribe", inlet)
    end
  end
  return true
end

-- One round over the servers, from the present one on.
---@param self holt.NatsConnection
local function connect(self)
  local all, first, servers = self.config.servers, self.server, {}
  for i = 1, #all do
    servers[i] = all[(first + i - 2) % #all + 1]
  end
  self.state = "connecting"
  local ok, err = self.dialer:connect(servers, self.config.timeout, function(address, server)
    return log_in(self, address, server)
  end)
  if ok then
    self.for_login:wake_all(true)
  elseif self.state ~= "closed" then
    self.state, self.server = "down", err and first or self.server
    if dialer.is_refusal(err) then
      self.for_login:wake_all(nil, err)
      self.for_pong:wake_all(nil, nil, function(waiter) return waiter.subject end) -- its message stays in the buffer
      self.for_pong:wake_all(nil, err)
    end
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
  if self.state == "down" and self.dialer:pause() == 0 then
    connect(self)
  end
  return self.state == "up" and tend_session(self, core.now()) or self.dialer:pause()
end

-- A burst waits at the server while a quick handler catches up. A handler that is slow holds the others up for one pause.
-- The pause measures the rate of the handler, so no notice can replace it.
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
    await_news(self, tend(self))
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
      return nil, err or self.dialer.problem or self:error("timeout", "no login in time; nothing was sent")
    end
  end
  return true
end

---Wait until the server has confirmed these messages, and all changes of subscriptions.
---@param first integer
---@param last integer
---@param deadline number
---@param subject? string Of the message `last`, whose refusal ends the wait.
---@param reply? string Of that message.
---@return true|nil ok
---@return holt.Error? err nil at the deadline, or if that message is left waiting.
function Connection:await_pong(first, last, deadline, subject, reply)
  if self.state == "closed" then
    return nil, self:error("closed", "the client is closed")
  end
  return await(self, self.for_pong, deadline, { first = first, last = last, ping = self.pings + 1, subject = subject, reply = reply })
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
    if self.dialer.problem or not await(self, self.for_room, deadline) and self.state ~= "closed" then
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
  local number = assert(self:put(subject, body, key, ...), "internal error: a request has an invalid subject")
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
  self.state, self.stats.dropped = "closed", self.stats.dropped + left + self.pulls.count
  self.pulls = pulls.new()
  self.line:cut()
  if was_up then
    end_session(self, "the client was closed")
    self.dialer:closed()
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

return M
