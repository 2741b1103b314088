--- A stand-in for an MQTT broker: filters, shared subscriptions, retained messages, wills, and persistent sessions.
-- A session keeps each message of QoS 1 or 2 until the client acknowledges it, and never expires.
-- @module holt.test.sim.outside.mqtt
local broker = require("holt.test.sim.outside.broker")
local defaults = require("holt.util.defaults")
local lists = require("holt.util.lists")
local mapping = require("holt.connector.mapping")

local M = { methods = {}, verbs = {} }

local RETAINED = 4

-- Remove the first item of the list whose field has this value, and return it.
local function take(list, field, value)
  return lists.remove(list, (lists.find_by(list, field, value)))
end

local function send(session, delivery)
  local message = delivery.message
  return session.line and session.line:send("message", delivery.receipt, delivery.identifier, delivery.flags,
    { topic = message.topic, payload = message.payload, origin = message.origin })
end

local function deliver(subscription, message, flags)
  local session, qos = subscription.session, math.min(subscription.qos, message.qos)
  session.count = session.count + 1
  local delivery = { receipt = qos > 0 and session.count, identifier = subscription.identifier, flags = qos | flags, message = message }
  session.unacknowledged[#session.unacknowledged + 1] = qos > 0 and delivery or nil
  send(session, delivery)
end

-- Returns whether a subscription has matched.
local function route(service, message)
  local groups, is_heard = {}, false
  if message.retain then
    take(service.retained, "topic", message.topic)
    service.retained[#service.retained + 1] = message.payload ~= "" and message or nil
  end
  for _, session in ipairs(service.sessions) do
    local has_it = false
    for _, one in ipairs(session.subscriptions) do
      local is_match = mapping.covers(one.pattern, message.topic, mapping.MQTT)
      if is_match and one.pattern ~= one.filter then
        groups[one.filter] = groups[one.filter] or {}
        groups[#groups + 1] = not groups[one.filter][1] and groups[one.filter] or nil
        table.insert(groups[one.filter], one)
      elseif is_match and (session.has_identifiers or not has_it) then
        has_it = true
        deliver(one, message, 0)
      end
      is_heard = is_heard or is_match
    end
  end
  for _, members in ipairs(groups) do
    deliver(members[service.random(#members)], message, 0)
  end
  return is_heard
end

local verbs = M.verbs

function verbs.connect(line, id, is_persistent, has_identifiers, will)
  local sessions = line.service.sessions
  local former = take(sessions, "id", id)
  if former and former.line then
    former.line:close()
  end
  local session = is_persistent and former and former.is_persistent and former
    or { id = id, subscriptions = {}, unacknowledged = {}, count = 0 }
  session.line, session.is_persistent, session.has_identifiers = line, is_persistent, has_identifiers
  line.session, line.will = session, will
  table.insert(sessions, session)
  line:send("connected", session == former)
  for _, delivery in ipairs(session.unacknowledged) do
    send(session, delivery)
  end
end

function verbs.publish(line, number, message)
  local is_answered = line:serve(message.topic, function()
    route(line.service, message)
    broker.show(line, { topic = message.topic, payload = message.payload, qos = message.qos, retain = message.retain })
  end)
  return is_answered and message.qos > 0 and line:send("published", number)
end

-- If the seed loses it, the message comes again.
function verbs.acknowledge(line, receipt)
  line:serve("PUBACK", function() take(line.session.unacknowledged, "receipt", receipt) end)
end

function verbs.subscribe(line, number, filter, qos, identifier, is_renewal)
  local subscription = { session = line.session, filter = filter, pattern = filter:gsub("^%$share/[^/]+/", ""), qos = qos,
    identifier = identifier }
  local former = take(line.session.subscriptions, "filter", filter)
  local gets_retained = subscription.pattern == filter and not (former and is_renewal)
  table.insert(line.session.subscriptions, subscription)
  line:send("subscribed", number, qos)
  for _, message in ipairs(gets_retained and line.service.retained or {}) do
    if mapping.covers(filter, message.topic, mapping.MQTT) then
      deliver(subscription, message, RETAINED)
    end
  end
end

function verbs.unsubscribe(line, _, filter)
  take(line.session.subscriptions, "filter", filter)
end

function verbs.ping(line)
  line:send("pong")
end

function verbs.disconnect(line)
  line.will = nil
end

---@param line holt.test.sim.ServedLine
function M.closed(line)
  local session, service = line.session, line.service
  if not session then
    return
  end
  session.line = nil
  if not session.is_persistent then
    take(service.sessions, "id", session.id)
  end
  if line.will then
    route(service, line.will)
    broker.show(line, line.will)
  end
end

---@param service holt.test.sim.Service
function M.start(service)
  service.face.messages, service.sessions, service.retained = {}, {}, {}
end

function M.methods.publish(service, topic, payload, given)
  given = broker.publish_options(given)
  local qos = given.qos or defaults.mqtt_message.qos
  return route(service, { topic = topic, payload = broker.payload_of(topic, payload), qos = qos, retain = given.retain })
end

return M
