--- The publishing half of an MQTT client: a bounded buffer, and a connection that a task drives while there is something to do.
--
-- - A message waits in the buffer, goes to the library when the broker's window has room, and ends with the broker's answer.
-- - The connection breaks: messages under way end as `unknown` and are not sent again. Those in the buffer wait for the next one.
-- - A caller's time is over: its message leaves the buffer, or is `unknown` if it is under way.
-- @module holt.mqtt.publisher
local connection = require("holt.mqtt.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local dialer = require("holt.connector.dialer")
local errors = require("holt.errors")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local WINDOW = 1024 -- messages under way, with those of QoS 0
local SILENCE = 10 -- seconds between two warnings

---@class holt.MqttOutgoing
---@field topic string
---@field payload string
---@field qos integer
---@field retain? boolean
---@field origin? string
---@field gate? holt.Gate Its caller waits.
---@field state? "sent"|"ended" nil: in the buffer.
---@field err? holt.Error

---@class holt.MqttPublisher
---@field connection holt.MqttConnection
---@field settings table
---@field stats holt.ConnectorStats
---@field queue table<integer, holt.MqttOutgoing> From `first` to `last`, with holes for ended ones.
---@field first integer
---@field last integer
---@field sent table<integer, holt.MqttOutgoing> By packet number.
---@field number integer Of the last packet.
---@field sent_count integer
---@field unacknowledged integer Those of `sent` with QoS 1 and 2.
---@field count integer Messages that have not ended.
---@field bytes integer
---@field progress holt.WaitQueue Woken when messages have ended.
---@field used number When its task has last run.
---@field told number
---@field is_driven? boolean
---@field is_closed? boolean
local Publisher = {}
Publisher.__index = Publisher

---@param settings table
---@param stats holt.ConnectorStats
---@param shared holt.Dialer
---@return holt.MqttPublisher
function M.new(settings, stats, shared)
  local will = settings.will
  local own = will and { will_topic = will.topic, will_payload = will.payload or "", will_qos = will.qos or 1, will_retain = will.retain }
  return setmetatable({ connection = connection.new(settings, shared, settings.publisher_id, own or {}), settings = settings, stats = stats,
    queue = {}, first = 1, last = 0, sent = {}, number = 0, sent_count = 0, unacknowledged = 0, count = 0, bytes = 0,
    progress = wait_queue.new(), used = 0, told = -math.huge }, Publisher)
end

---@private
---@param message holt.MqttOutgoing
---@param err? holt.Error
function Publisher:finish(message, err)
  message.state, message.err = "ended", err
  self.count, self.bytes, self.stats.waiting = self.count - 1, self.bytes - #message.topic - #message.payload, self.stats.waiting - 1
  if message.gate then
    message.gate:open()
  elseif err then
    self.stats.dropped = self.stats.dropped + 1
    if core.now() >= self.told + SILENCE then
      self.told = core.now()
      self.connection.dialer:tell("error", errors.new(err.code, ("a message for %q may be lost: %s"):format(message.topic, tostring(err))))
    end
  end
end

---@private
---@param why string
---@param cause? holt.Error
function Publisher:abandon_sent(why, cause)
  local err = self.connection:error("unknown", why .. "; the broker may have the message")
  err.cause = cause
  for _, message in pairs(self.sent) do
    self:finish(message, err)
  end
  self.sent, self.sent_count, self.unacknowledged = {}, 0, 0
  self.progress:wake_all(true)
end

---@private
---@param err holt.Error
---@param is_all boolean Also those without a caller that waits.
function Publisher:refuse_queued(err, is_all)
  for place, message in pairs(self.queue) do
    if is_all or message.gate then
      self.queue[place] = nil
      self:finish(message, err)
    end
  end
  self.progress:wake_all(true)
end

---Hand the library what the window has room for.
---@private
function Publisher:fill()
  local queue, sent, handle, window = self.queue, self.sent, self.connection.handle, self.connection.window
  while self.first <= self.last and self.sent_count < WINDOW and not sent[self.number % 65535 + 1] do
    local message = queue[self.first]
    if message and self.unacknowledged >= window then
      return
    end
    queue[self.first], self.first = nil, self.first + 1
    if message then
      local number, code, text = handle:publish(message.topic, message.payload, message.qos, message.retain, message.origin)
      if number then
        message.state, sent[number], self.number, self.sent_count = "sent", message, number, self.sent_count + 1
        self.unacknowledged, self.stats.sent = self.unacknowledged + (message.qos > 0 and 1 or 0), self.stats.sent + 1
      else
        self:finish(message, self.connection:error(code, text))
      end
    end
  end
end

---One round: read, send, and end what is answered. True: something has ended.
---@private
---@return boolean
function Publisher:step()
  local handle, before = self.connection.handle, self.count
  handle:read(WINDOW)
  self:take_answers()
  if not handle:failure() then
    self:fill()
    handle:write()
    self:take_answers()
  end
  local err = self.connection:failure()
  if err then
    self.connection:close(false, err)
    self:abandon_sent(("the connection broke (%s: %s)"):format(err.code, err.message:sub(#self.settings.place + 3)), err)
  elseif self.count < before then
    self.progress:wake_all(true)
  end
  return self.count < before
end

---@private
function Publisher:take_answers()
  local news, length = self.connection.handle:take()
  for i = 1, length, connection.NEWS_SIZE do
    local number, code = news[i + 1], news[i + 2]
    local message = news[i] ~= connection.MESSAGE and self.sent[number]
    if message then
      self.sent[number], self.sent_count = nil, self.sent_count - 1
      self.unacknowledged = self.unacknowledged - (message.qos > 0 and 1 or 0)
      self:finish(message, code >= connection.FIRST_REFUSAL and self.connection:refusal(code, "the message") or nil)
    end
  end
end

---@private
function Publisher:drive()
  local link = self.connection
  local function is_wanted()
    return not self.is_closed and (self.count > 0 or self.settings.will ~= nil)
  end
  if core.now() > self.used + link.keepalive then -- no ping has kept it alive
    link:close(true)
  end
  while is_wanted() do
    if link.is_open then
      local has_moved = self:step()
      self.used = core.now()
      if link.is_open and is_wanted() then
        local pause = link:keep_alive()
        link:wait(has_moved and self.sent_count == 0 and self.count > 0 and 0 or pause)
      end
    elseif not link:connect(is_wanted) and link.err and dialer.is_refusal(link.err) then
      self:refuse_queued(link.err, false)
    end
  end
  self.is_driven = false
end

---Let its task look for something to do.
function Publisher:wake()
  if self.is_driven then
    self.connection:wake()
  else
    self.is_driven = true
    core.go(self.drive, self)
  end
end

---Put a message into the buffer. A full one is waited for while the broker is connected.
---@param message holt.MqttOutgoing
---@param timeout number
---@return integer|nil place
---@return holt.Error? err
function Publisher:put(message, timeout)
  local size, settings, link, deadline = #message.topic + #message.payload, self.settings, self.connection, nil
  if size > settings.buffer_bytes then
    return nil, link:error("too_large", ("the message has %d bytes, and buffer_bytes is %d"):format(size, settings.buffer_bytes))
  end
  while not self.is_closed and (self.count >= settings.buffer_max or self.bytes + size > settings.buffer_bytes) do
    deadline = deadline or core.now() + timeout
    if link.err or not self.progress:wait(deadline) then
      return nil, link:error("buffer_full", ("%d messages wait for the broker; this message was not sent"):format(self.count))
    end
  end
  if self.is_closed then
    return nil, link:error("closed", "the client is closed")
  end
  self.last, self.count, self.bytes, self.stats.waiting = self.last + 1, self.count + 1, self.bytes + size, self.stats.waiting + 1
  self.queue[self.last] = message
  if self.count == 1 or self.unacknowledged < link.window then
    self:wake()
  end
  return self.last
end

---Put a message into the buffer, and wait for the broker's answer.
---@param message holt.MqttOutgoing
---@param timeout number
---@return true|nil ok
---@return holt.Error? err
function Publisher:send(message, timeout)
  local deadline, link, gate = core.now() + timeout, self.connection, core.gate()
  message.gate = gate
  local place, err = self:put(message, timeout)
  if not place then
    return nil, err
  end
  local _ <close> = defer(function()
    if not message.state then -- the caller leaves, at its deadline or because it is canceled
      self.queue[place] = nil
      self:finish(message)
      self.progress:wake_all(true)
      link:wake()
    end
  end)
  gate:wait(math.max(0, deadline - core.now()))
  if message.state == "sent" then
    return nil, link:error("unknown", ("no answer within %g s; the broker may have the message"):format(timeout))
  elseif not message.state then
    return nil, link.err or link:error("timeout", ("the message was not sent within %g s"):format(timeout))
  elseif message.err then
    return nil, message.err
  end
  return true
end

---Whether a message up to this place is still in the buffer.
---@param place integer
---@return boolean
function Publisher:holds(place)
  return self.count > self.sent_count and self.first <= place
end

---Wait until no message is left.
---@param timeout number
---@return boolean is_empty
function Publisher:flush(timeout)
  local deadline = core.now() + timeout
  while self.count > 0 and core.now() < deadline do
    self.progress:wait(deadline)
  end
  return self.count == 0
end

---Disconnect. Messages that are left are named in a warning.
function Publisher:close()
  if self.count > 0 then
    local text = "%s: the client closes; %d messages were not sent, and %d were not acknowledged"
    core.log("warn", text:format(self.settings.place, self.count - self.sent_count, self.sent_count))
  end
  self.is_closed, self.told = true, math.huge
  self:refuse_queued(self.connection:error("closed", "the client was closed before the message was sent"), true)
  self:abandon_sent("the client was closed")
  self.connection:close(true)
  self.connection:wake()
end

return M
