--- The subscribing half of an MQTT client: a connection of its own, which a task drives while there are subscriptions.
--
-- - It reads a batch, runs the handlers, and only then writes: so the broker gets an acknowledgement after the handlers have returned.
-- - Slow handlers make the batches small, and the rest waits at the broker. Pings go on meanwhile.
-- - A handler is canceled: the connection is cut, and its batch stays unacknowledged.
-- - A resumed session brings a message that has no subscription yet: it waits for one, up to `timeout` after the login.
-- - A message names a filter that the script has replaced: the new filters that cover its topic inherit it. A filter inherits until its
--   own first message, because from then on the broker sends a copy for each filter.
-- @module holt.mqtt.subscriber
local connection = require("holt.mqtt.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local dialer = require("holt.connector.dialer")
local lists = require("holt.util.lists")
local mapping = require("holt.connector.mapping")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local GRACE = 1 -- seconds for the last acknowledgements
local RETAINED = 4 -- among the flags of a message, above its QoS
local BATCH_MAX, QUICK = 256, 0.02 -- a batch doubles while it takes less than so many seconds
local IDENTIFIER_MAX = 268435455
local NEWS_SIZE = connection.NEWS_SIZE

---@class holt.MqttIntake
---@field subscriber holt.MqttSubscriber
---@field filter string As the broker knows it.
---@field pattern string The filter without its group.
---@field qos integer
---@field deliver fun(topic: string, payload: string, origin: string|nil, is_retained: boolean, qos: integer)
---@field settle? fun(): boolean
---@field identifier integer The same for a filter in each run, because a session keeps it.
---@field answered holt.Gate
---@field state "noted"|"active"|"leaving"|"closed" `leaving`: it gets the rest of the batch.
---@field is_awaited? boolean
---@field is_granted? boolean The broker has accepted it once, so a session that still has it owes it no retained messages.
---@field err? holt.Error

---@class holt.MqttSubscriber
---@field connection holt.MqttConnection
---@field settings table
---@field stats holt.ConnectorStats
---@field intakes holt.MqttIntake[] The list is replaced, never changed.
---@field asked table<holt.MqttIntake, true> On this connection.
---@field filters table<string, true> That the broker has.
---@field settled table<string, true> Filters that inherit no messages.
---@field awaited table<integer, holt.MqttIntake> By the number of their SUBSCRIBE.
---@field is_changed boolean
---@field patience number Until when a message waits for its subscription.
---@field added holt.WaitQueue
---@field batch? holt.MqttBatch
---@field worker? holt.Task Runs the handlers of that batch.
---@field current? lightuserdata Of the worker.
---@field running? holt.MqttIntake
---@field driver? holt.Task
local Subscriber = {}
Subscriber.__index = Subscriber

---@param settings table
---@param stats holt.ConnectorStats
---@param shared holt.Dialer
---@return holt.MqttSubscriber
function M.new(settings, stats, shared)
  local own = { expiry = settings.persistent and settings.session_expiry or 0 }
  return setmetatable({ connection = connection.new(settings, shared, settings.client_id, own), settings = settings, stats = stats,
    intakes = {}, asked = {}, filters = {}, settled = {}, awaited = {}, is_changed = false, patience = 0,
    added = wait_queue.new() }, Subscriber)
end

---@param intake holt.MqttIntake
---@return boolean
local function is_active(intake)
  return intake.state == "active"
end

---@param is_kept fun(intake: holt.MqttIntake): boolean
function Subscriber:keep(is_kept)
  self.intakes, self.is_changed = lists.filter(self.intakes, is_kept), true
  self.connection:wake()
end

---Whether a subscription is active.
---@param filter? string Only one with this filter.
---@return boolean
function Subscriber:is_wanted(filter)
  for _, intake in ipairs(self.intakes) do
    if is_active(intake) and (not filter or intake.filter == filter) then
      return true
    end
  end
  return false
end

---@private
---@param intake holt.MqttIntake
---@param err holt.Error
function Subscriber:refuse(intake, err)
  if intake.is_awaited then
    intake.err = err
  end
  intake.answered:open()
end

---The broker has no such subscription. Without a caller that waits, the script learns of it by an event.
---@private
---@param intake holt.MqttIntake
---@param err holt.Error
function Subscriber:report(intake, err)
  self.connection.dialer:tell("error", err)
  self:refuse(intake, err)
end

---Ask the broker for new subscriptions, and take back those that have ended.
---@private
function Subscriber:reconcile()
  local handle, levels, asked, has_legacy = self.connection.handle, {}, {}, self.connection.has_session
  for _, intake in ipairs(self.intakes) do
    levels[intake.filter] = math.max(levels[intake.filter] or 0, intake.qos)
  end
  for filter in pairs(self.filters) do
    if not levels[filter] then
      self.filters[filter], self.settled[filter], has_legacy = nil, nil, true
      handle:unsubscribe(filter)
    end
  end
  for _, intake in ipairs(self.intakes) do
    asked[intake] = true
    if not self.asked[intake] and intake.state == "active" then
      local number, code, text = handle:subscribe(intake.filter, levels[intake.filter], intake.identifier, intake.is_granted)
      if number then
        self.awaited[number], self.filters[intake.filter] = intake, true
        self.settled[intake.filter] = self.settled[intake.filter] or not has_legacy or nil
      elseif not self.connection:failure() then -- After a broken connection, the next one asks again.
        self:report(intake, self.connection:error(code, ("no subscription to %q: %s"):format(intake.filter, text)))
      end
    end
  end
  self.asked, self.is_changed = asked, false
end

---@private
---@param number integer
---@param code integer
function Subscriber:confirm(number, code)
  local intake = self.awaited[number]
  self.awaited[number] = nil
  if intake and code >= connection.FIRST_REFUSAL then
    self:report(intake, self.connection:refusal(code, ("the subscription to %q"):format(intake.filter)))
  elseif intake then
    if code < intake.qos then
      core.log("warn", ("%s: the broker grants %q only QoS 0, so messages can be lost"):format(self.settings.place, intake.filter))
    end
    intake.is_granted = true
    intake.answered:open()
  end
end

---A message has no subscription: wait for the script to make one.
---@private
function Subscriber:await_intake()
  for _, intake in ipairs(self.intakes) do
    intake.answered:open() -- the script may subscribe to it next
  end
  self.added:wait(self.patience)
end

---@private
---@param topic string
function Subscriber:drop(topic)
  if self.patience > 0 then
    self.patience = 0
    core.log("warn", ("%s: stored messages that no handler matches are dropped, such as %q; subscribe to that topic to receive them")
      :format(self.settings.place, topic))
  end
  self.stats.dropped = self.stats.dropped + 1
end

---@class holt.MqttBatch
---@field news any[]
---@field length integer
---@field at integer The piece of news that is being handled.
---@field intakes? holt.MqttIntake[] Those of that message.
---@field next integer The first of them that has not been looked at.
---@field is_taken? boolean
---@field is_orphan? boolean No subscription has the identifier of that message.
---@field is_refused? boolean It must not be acknowledged.
---@field ended holt.Gate Opens when its worker ends.

---Hand the batch's present message to the subscriptions that have not had it.
---@private
---@param batch holt.MqttBatch
function Subscriber:offer(batch)
  local news, at, intakes, settled = batch.news, batch.at, batch.intakes or self.intakes, self.settled
  local identifier, flags, topic = news[at + 1], news[at + 2], news[at + 3]
  for i = batch.next, #intakes do
    local intake = intakes[i]
    local is_meant = identifier == intake.identifier
    if is_meant and flags == intake.qos then -- other messages can overtake the broker's queue
      settled[intake.filter] = true
    elseif not is_meant and (identifier == 0 or batch.is_orphan) and mapping.covers(intake.pattern, topic, mapping.MQTT) then
      is_meant = identifier == 0 or (flags == 1 and not settled[intake.filter])
      batch.is_taken = batch.is_taken or (identifier ~= 0 and settled[intake.filter])
    end
    if is_meant and intake.state ~= "closed" then
      batch.intakes, batch.next, batch.is_taken, self.running = intakes, i + 1, true, intake
      intake.deliver(topic, news[at + 4], news[at + 5] or nil, flags >= RETAINED, flags % RETAINED)
    end
  end
  self.running, batch.intakes, batch.next = nil, nil, 1
end

---The worker. After a handler has raised, a new one goes on with the same batch.
---@private
---@param batch holt.MqttBatch
function Subscriber:work(batch)
  local _ <close> = defer(batch.ended.open, batch.ended)
  local news = batch.news
  self.current = core.current()
  while batch.at <= batch.length do
    local at = batch.at
    if news[at] ~= connection.MESSAGE then
      self:confirm(news[at + 1], news[at + 2])
      batch.at = at + NEWS_SIZE
    else
      self:offer(batch)
      if batch.is_taken or batch.is_orphan then
        if not batch.is_taken then
          self:drop(news[at + 3])
        end
        batch.at, batch.is_taken, batch.is_orphan, self.stats.received = at + NEWS_SIZE, false, false, self.stats.received + 1
      elseif core.now() >= self.patience then
        batch.is_orphan = true
      elseif self:is_wanted() then
        self:await_intake()
      else
        batch.is_refused = true
        return
      end
    end
  end
  for _, intake in ipairs(self.intakes) do
    batch.is_refused = batch.is_refused or (intake.settle and not intake.settle())
  end
end

---@private
---@param news any[]
---@param length integer
---@return boolean is_handled
function Subscriber:handle(news, length)
  local batch = { news = news, length = length, at = 1, next = 1, ended = core.gate() }
  self.batch = batch
  repeat -- a task that is joined would not report what it raises
    batch.ended:shut()
    self.worker = core.name_task(core.go(scope.as_work, self.work, self, batch), "MQTT handler", self.work)
    repeat
      local has_ended = batch.ended:wait(self.connection:keep_alive())
    until has_ended
  until batch.is_refused or batch.at > length
  self.batch, self.worker, self.current, self.running = nil, nil, nil, nil
  return not batch.is_refused
end

---Serve one connection, until it breaks or no subscription is active.
---@private
function Subscriber:serve()
  local link, most = self.connection, 1
  self.asked, self.awaited, self.is_changed = {}, {}, true
  self.patience = link.has_session and core.now() + self.settings.timeout or 0
  if self.settings.persistent and next(self.filters) and not link.has_session then
    core.log("warn", ("%s: the broker has lost the session of %s, and the messages in it"):format(self.settings.place, link.id))
  end
  while true do
    if not self.is_changed or self:is_wanted() then
      if self.is_changed then
        self:keep(is_active)
      end
      link.handle:read(most)
    end
    local began, news, length = core.now(), link.handle:take()
    if length > 0 and not self:handle(news, length) then
      return link:close(false)
    elseif length > 0 then
      most = core.now() - began < QUICK and math.min(2 * most, BATCH_MAX) or 1
    end
    local is_wanted = not self.is_changed or self:is_wanted()
    if self.is_changed then
      if is_wanted then
        self:keep(is_active)
      end
      self:reconcile()
    end
    link.handle:write()
    local err = link:failure()
    if err then
      return link:close(false, err)
    elseif not is_wanted then
      return link:close(true)
    end
    link:wait(link:keep_alive())
  end
end

---@private
function Subscriber:drive()
  local link = self.connection
  local function is_wanted()
    return self:is_wanted()
  end
  while is_wanted() do
    if link:connect(is_wanted) then
      self:serve()
    end
    for _, intake in ipairs(not link.is_open and link.err and self.intakes or {}) do
      if dialer.is_refusal(link.err) then
        self:refuse(intake, link.err)
      end
      intake.answered:open()
    end
  end
  self.driver = nil
end

---Take a subscription away. The broker is told, unless the connection ends first.
---@param intake holt.MqttIntake
function Subscriber:remove(intake)
  intake.state, self.patience = "closed", 0
  intake.answered:open()
  self.added:wake_all()
  self:keep(function(other)
    return other ~= intake
  end)
end

---Cancel the handler that runs.
function Subscriber:cancel()
  if self.batch then
    self.batch.is_refused = true
    self.worker:cancel()
  end
end

-- The last subscriptions that drain stay in the list while the connection ends, so a persistent session keeps them.
local INTAKE = scope.kind({
  name = "mqtt",
  is_kept = true,
  start = function(intake)
    local self = intake.subscriber
    if intake.state == "noted" then
      intake.state = "active"
      self:keep(is_active)
      table.insert(self.intakes, intake)
      self.added:wake_all()
      self.driver = self.driver or core.go(self.drive, self)
    end
  end,
  drain = function(intake)
    local self = intake.subscriber
    if intake.state == "active" then
      intake.state = "leaving"
      intake.answered:open()
      self.added:wake_all()
      self:keep(function(other)
        return other ~= intake or not self:is_wanted(intake.filter)
      end)
    end
  end,
  work = function(intake, visit)
    local self = intake.subscriber
    local is_working = self.running == intake or (self.worker and not self.running and not self:is_wanted())
    return is_working and visit(self.current, "the handler of the MQTT topic '%s'", intake.pattern)
  end,
  cancel = function(intake, spared)
    local self = intake.subscriber
    if self.running == intake and not spared[self.current] then
      self:cancel()
    end
  end,
  close = function(intake)
    local self = intake.subscriber
    if self.driver and not self.running and not self:is_wanted() then
      self.driver:join(GRACE) -- it acknowledges the last batch
    end
  end,
})

---Add a subscription to the running code's scope, and wait for the broker's answer if one can come.
---@param intake table The first fields of holt.MqttIntake.
---@param node? holt.Node
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err
function Subscriber:add(intake, node, timeout)
  intake.subscriber, intake.state, intake.answered = self, "noted", core.gate()
  intake.identifier = core.checksum(0, intake.filter) % IDENTIFIER_MAX + 1
  records.tie(intake.record or records.NONE, scope.add(INTAKE, intake, node))
  local unless_added <close> = defer(function()
    scope.remove(intake)
    self:remove(intake)
  end)
  if intake.state == "active" and not (self.current and self.current == core.current()) then
    intake.is_awaited = true
    intake.answered:wait(timeout or self.settings.timeout)
    intake.is_awaited = false
  end
  if intake.err then
    return nil, intake.err
  end
  unless_added:dismiss()
  return true
end

---End subscriptions as a stop does: a persistent session keeps them, if no other one is active.
---@param intakes table<holt.MqttIntake, true>
function Subscriber:leave(intakes)
  for intake in pairs(intakes) do
    INTAKE.drain(intake, "close")
  end
  for intake in pairs(intakes) do
    scope.remove(intake)
    INTAKE.close(intake, "close")
    intake.state = intake.state == "noted" and "closed" or intake.state
  end
end

return M
