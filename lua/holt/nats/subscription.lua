--- Subscriptions of a NATS client, as resources of a scope.
--
-- The server knows an inlet, which also holds the messages that wait. A subscription is the script's handler on it.
-- - A reload: the next run's subscription of the same subject takes the inlet over, so no message is missed or handled twice.
-- - A stop, or a reload without such a successor: the server sends no more, and what it has sent is handled.
-- - The handler is too slow: beyond `buffer_bytes` messages are dropped, counted and told.
-- @module holt.nats.subscription
local config = require("holt.nats.config")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local message = require("holt.nats.message")
local options = require("holt.util.options")
local pieces = require("holt.script.pieces")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local terms = require("holt.script.terms")

local M = {}

local OVERHEAD = message.OVERHEAD
local SUBSCRIPTIONS_MAX = 10000
local SHIFT_AFTER = 10000 -- messages
local BATCH = 1024 -- Messages that a handler gets before other tasks have a turn.
local DRAIN_WAIT = 1 -- seconds that the server has to confirm that it sends no more

---@class holt.NatsInlet
---@field connection holt.NatsConnection
---@field subscription table Its present handler.
---@field number integer
---@field subject string
---@field queue? string
---@field slots any[] For each message from `first` to `last` five: its weight, subject, payload, reply and headers; false for none.
---@field first integer
---@field last integer
---@field bytes integer
---@field workers integer
---@field is_slow boolean It has dropped messages since it was last empty.
---@field is_draining? boolean
local Inlet = {}
Inlet.__index = Inlet

--- Inlets --------------------------------------------------------------------------------------------------------------

---@param subscription table
---@param subject string That of the subscription.
---@param raised holt.Raised
local function report(subscription, subject, raised)
  pieces.finish()
  if subscription.is_canceled then
    return
  end
  records.count_error(subscription.record, raised.value)
  local is_unhandled = invoke.report(raised, ("the NATS handler of '%s'"):format(subject), function(err)
    local is_heard = subscription.client.events:fire("error", err)
    return is_heard, is_heard
  end)
  if is_unhandled then
    core.count_failure()
  end
end

-- Move the messages that wait to the front.
---@param inlet holt.NatsInlet
local function shift(inlet)
  local slots, count = inlet.slots, inlet.last - inlet.first + 1
  table.move(slots, 5 * inlet.first - 4, 5 * inlet.last, 1)
  for at = #slots, 5 * count + 1, -1 do
    slots[at] = nil
  end
  inlet.first, inlet.last = 1, count
end

---@param inlet holt.NatsInlet
local function handle_all(inlet)
  local task, handled = assert(core.current()), 0
  while inlet.first <= inlet.last do
    local subscription, slots, following = inlet.subscription, inlet.slots, inlet.first + 1
    local at, bare_header, busy = 5 * following - 5, subscription.bare_header, subscription.busy
    local subject, payload, reply, headers = slots[at - 3], slots[at - 2], slots[at - 1] or nil, slots[at] or nil
    inlet.first, inlet.bytes, slots[at - 2], slots[at] = following, inlet.bytes - slots[at - 4], false, false
    if following > inlet.last then
      inlet.first, inlet.last, inlet.is_slow = 1, 0, false
    elseif following > SHIFT_AFTER and 2 * following > inlet.last then
      shift(inlet)
    end
    busy[task] = true
    local outcome, problem
    if not bare_header then
      outcome, problem = invoke.try(subscription.record, subscription.f, payload,
        setmetatable({ subject = subject, payload = payload, reply = reply, headers = headers }, subscription.class))
    elseif not (headers and message.is_status(payload, headers)) then
      outcome, problem = invoke.try(subscription.record, subscription.f, subject, payload, headers and message.header(headers, bare_header))
    end
    busy[task] = nil
    if outcome == "raised" then
      report(subscription, inlet.subject, problem)
    elseif outcome == "failed" then
      invoke.log_failure(subscription.record, problem)
    end
    handled = handled + 1
    if handled % BATCH == 0 then
      core.sleep(0)
    end
  end
end

local function backlog_of(subscription)
  local inlet = subscription.inlet
  return inlet and inlet.last - inlet.first + 1 or 0
end

local cancelers = {} ---@type table<lightuserdata, fun(): boolean> Of the tasks that run handlers.

---@param inlet holt.NatsInlet
local function work(inlet)
  local task = assert(core.current())
  local _ <close> = defer(function()
    inlet.workers, cancelers[task], inlet.subscription.busy[task] = inlet.workers - 1, nil, nil
  end)
  cancelers[task] = core.canceler()
  local _ <close> = inlet.subscription.term and terms.enter(inlet.subscription.term)
  scope.as_work(handle_all, inlet)
end

---@param inlet holt.NatsInlet
---@param count integer
local function count_dropped(inlet, count)
  local subscription, stats = inlet.subscription, inlet.connection.stats
  subscription.dropped, stats.dropped = subscription.dropped + count, stats.dropped + count
end

---@return boolean
function Inlet:is_crowded()
  return self.bytes > self.subscription.buffer_bytes // 8
end

---A message has arrived. Does not wait.
---@param subject string
---@param reply? string
---@param payload string
---@param headers? table
function Inlet:push(subject, reply, payload, headers)
  local subscription, size = self.subscription, OVERHEAD + #subject + #payload
  if headers then
    size = size + message.header_bytes(headers)
  end
  if self.bytes >= subscription.buffer_bytes then
    count_dropped(self, 1)
    if not self.is_slow then
      self.is_slow = true
      self.connection.dialer:tell("error", self.connection:error("buffer_full", "the handler of '%s' is too slow: %d messages " ..
        "wait, and further ones are dropped; raise its concurrency or buffer_bytes", self.subject, self.last - self.first + 1))
    end
    return
  end
  local slots, at = self.slots, 5 * self.last
  slots[at + 1] = size
  slots[at + 2] = subject
  slots[at + 3] = payload
  slots[at + 4] = reply or false
  slots[at + 5] = headers or false
  self.last, self.bytes = self.last + 1, self.bytes + size
  if self.workers < subscription.concurrency then
    self.workers = self.workers + 1
    core.name_task(core.go(work, self), "task", subscription.f)
  end
end

---@param subscription table
---@return holt.NatsInlet|nil
---@return holt.Error? err
local function open_inlet(subscription)
  local connection = subscription.client.connection
  if connection.inlet_count >= connection.inlets_max then
    return nil, connection:error("limit", "no subscription to '%s': the server allows this client %d; use wildcards, or raise its " ..
      "max_subscriptions", subscription.subject, connection.inlets_max)
  end
  connection.serial, connection.inlet_count = connection.serial + 1, connection.inlet_count + 1
  local inlet = setmetatable({ connection = connection, subscription = subscription, number = connection.serial % 0xffffffff + 1,
    subject = subscription.subject, queue = subscription.queue, slots = {}, first = 1, last = 0, bytes = 0, workers = 0,
    is_slow = false }, Inlet)
  connection.inlets[inlet.number] = inlet
  connection:change("subscribe", inlet)
  return inlet
end

-- No further message arrives; those that wait stay.
---@param inlet holt.NatsInlet
local function shut(inlet)
  local connection = inlet.connection
  if connection.inlets[inlet.number] then
    connection.inlets[inlet.number], connection.inlet_count = nil, connection.inlet_count - 1
    connection:change("unsubscribe", inlet)
  end
end

---The server does not take this subscription.
---@param cause holt.Error
function Inlet:refuse(cause)
  local connection, err = self.connection, errors.new(cause.code, ("no subscription to '%s': %s"):format(self.subject, cause.message))
  shut(self)
  connection.doubt = connection.doubt or err
  connection.dialer:tell("error", err)
end

---@param inlet holt.NatsInlet
---@return integer count Of the messages that waited.
local function discard(inlet)
  local count = inlet.last - inlet.first + 1
  shut(inlet)
  inlet.slots, inlet.first, inlet.last, inlet.bytes = {}, 1, 0, 0
  return count
end

---@param inlet holt.NatsInlet
local function drain(inlet)
  local connection = inlet.connection
  if connection.state ~= "up" then
    return shut(inlet)
  end
  inlet.is_draining = true
  connection:change("drain", inlet)
  core.go(function()
    connection:await_pong(1, 0, core.now() + DRAIN_WAIT)
    shut(inlet)
  end)
end

--- Subscriptions -------------------------------------------------------------------------------------------------------

local Subscription = { __name = "holt.nats.subscription" }
Subscription.__index = Subscription

---Run the handler for no further message. False if it is closed already.
---@return boolean
function Subscription:close()
  if self.is_closed then
    return false
  end
  self.is_closed, self.client.parts[self] = true, nil
  if self.inlet then
    discard(self.inlet)
  end
  if not next(self.busy) then -- else a stop waits for that handler
    scope.remove(self)
  end
  return true
end

Subscription.__close = Subscription.close

function Subscription:__tostring()
  return ("holt.nats.subscription (%s)"):format(self.subject)
end

options.check_self(Subscription, "subscription", "close")

local SUBSCRIPTION = scope.kind({
  name = "nats",
  start = function(self)
    for _, entry in ipairs(scope.formers(self)) do
      local former = entry.resource
      local inlet = former.inlet
      if inlet and inlet.connection == self.client.connection and inlet.connection.inlets[inlet.number] and not inlet.is_draining then
        self.inlet, inlet.subscription, former.inlet = inlet, self, nil
        return
      end
    end
    self.inlet, self.refusal = open_inlet(self)
    if self.refusal and self.is_returned then -- a reload starts it later
      self.client.connection.dialer:tell("error", self.refusal)
    end
  end,
  drain = function(self)
    if self.inlet and not self.is_closed then
      drain(self.inlet)
    end
  end,
  work = function(self, visit)
    for task in pairs(self.busy) do
      if visit(task, "the NATS handler of '%s'", self.subject) then
        return true
      end
    end
    local inlet = self.inlet
    return inlet and (inlet.first <= inlet.last or inlet.connection.inlets[inlet.number] == inlet)
      and visit(nil, "%d NATS messages of '%s'", inlet.last - inlet.first + 1, self.subject)
  end,
  cancel = function(self, spared, reason)
    if reason == "reload" then
      return
    elseif self.inlet then
      count_dropped(self.inlet, discard(self.inlet))
    end
    self.is_canceled = true
    for task in pairs(self.busy) do
      if cancelers[task] and not spared[task] then
        cancelers[task]()
      end
    end
  end,
  close = Subscription.close,
  dismiss = Subscription.close,
})

---Subscribe. The subject and the types of the options are checked already.
---@param what string For messages.
---@param client table
---@param subject string
---@param f function
---@param given table Options of `nats:subscribe`. With `bare_header`, `f` gets the subject, the payload and that header, and no
---status messages.
---@param node? holt.Node It also ends when this node closes.
---@return holt.NatsSubscription|nil
---@return holt.Error? err closed, limit
function M.open(what, client, subject, f, given, node)
  if given.queue and config.subject_problem(given.queue) then
    error(("%s: the name of a queue group must have the form of a subject; got %q"):format(what, given.queue), options.script_level())
  elseif client.is_closed then
    return nil, client.connection:error("closed", "the client is closed")
  elseif client.connection.inlet_count >= SUBSCRIPTIONS_MAX then
    return nil, client.connection:error("limit", "a client has at most %d subscriptions; use wildcards", SUBSCRIPTIONS_MAX)
  end
  local self = setmetatable({ client = client, class = client.message_class, subject = subject, f = f, queue = given.queue,
    concurrency = given.concurrency or defaults.nats_subscribe.concurrency,
    buffer_bytes = given.buffer_bytes or defaults.nats_subscribe.buffer_bytes, dropped = 0, busy = {},
    bare_header = given.bare_header }, Subscription)
  self.record = records.of_script(node, "subscription", "nats " .. subject, f)
  records.add_backlog(self.record, self, backlog_of)
  client.parts[self] = true
  scope.depend_on(client)
  self.term = terms.adopt(SUBSCRIPTION, self, f)
  records.tie(self.record, scope.add(SUBSCRIPTION, self, node, ("nats %s %s"):format(subject, given.queue or "")))
  if self.refusal then
    self:close()
    return nil, self.refusal
  end
  self.is_returned = true
  return self
end

return M
