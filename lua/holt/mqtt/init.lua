--- holt.mqtt: a client of an MQTT broker, on libmosquitto. See docs/use/mqtt.md.
--
-- It publishes and subscribes over two connections: a handler that holds back its acknowledgement can still publish.
-- After a reload, a client with the same settings goes on with the connections of its predecessor.
-- @module holt.mqtt
local arguments = require("holt.util.arguments")
local canonical = require("holt.util.canonical")
local closing = require("holt.util.closing")
local connection = require("holt.mqtt.connection")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local dialer = require("holt.connector.dialer")
local errors = require("holt.errors")
local mapping = require("holt.connector.mapping")
local options = require("holt.util.options")
local publisher = require("holt.mqtt.publisher")
local records = require("holt.script.records")
local run_handler = require("holt.mqtt.handler")
local scope = require("holt.script.scope")
local settings = require("holt.connector.settings")
local stats = require("holt.connector.stats")
local subscriber = require("holt.mqtt.subscriber")
local tables = require("holt.util.tables")
local terms = require("holt.script.terms")
local tls = require("holt.connector.tls")
local url = require("holt.connector.url")

local M = {}

local refuse_if = arguments.refuse_if

local QOS = { "integer", min = 0, max = 2 }
local RULES = settings.rules({
  client_id = { "string" },
  publisher_id = { "string" },
  persistent = { "boolean" },
  session_expiry = { "integer", min = 1, max = 0xFFFFFFFF },
  version = { "string", values = { "5", "3.1.1" }, example = '"5"' },
  keepalive = { "integer", min = 5, max = 65535 },
  will = { "table" },
  buffer_max = { "integer", min = 1 },
  buffer_bytes = { "integer", min = 1 },
})
local DEFAULTS = tables.merged(defaults.mqtt, { version = "5" })
local WILL_RULES = { topic = { "string" }, payload = { "string" }, qos = QOS, retain = { "boolean" } }
local PUBLISH_RULES = { qos = QOS, retain = { "boolean" }, wait = { "boolean" }, timeout = { "seconds" } }
local SUBSCRIBE_RULES = { qos = QOS, group = { "string" }, timeout = { "seconds" } }
local GRACE = 1 -- seconds for what is published after the drain of a stop

---@class holt.MqttLink
---@field publisher holt.MqttPublisher
---@field subscriber holt.MqttSubscriber
---@field dialer holt.Dialer
---@field clients integer

---@class holt.OpenMqtt
---@field settings table
---@field link holt.MqttLink
---@field events holt.Emitter
---@field stats holt.ConnectorStats
---@field intakes table<holt.MqttIntake, true> Weak.
---@field flushes? integer During a stop: the last place in the buffer that it waits for.
---@field is_closed? boolean
local Client = {}
Client.__index = Client

---@param what string
---@param topic any
---@param is_filter boolean
local function check_topic(what, topic, is_filter)
  refuse_if(what, type(topic) ~= "string" and "the topic must be a string, got " .. type(topic) or mapping.MQTT.problem(topic, is_filter))
end

---@param self holt.OpenMqtt
---@param result any
---@param err? holt.Error
---@return true|nil ok
---@return holt.Error? err
local function counted(self, result, err)
  if result then
    return true
  end
  self.stats.errors = self.stats.errors + 1
  return nil, err or errors.new("closed", self.settings.place .. ": the client is closed")
end

---@param topic string
---@param payload string
---@param given? table
---@return true|nil ok
---@return holt.Error? err
function Client:publish(topic, payload, given)
  core.note_send("mqtt:publish")
  check_topic("mqtt:publish", topic, false)
  refuse_if("mqtt:publish", type(payload) ~= "string"
    and ("the payload must be a string, got %s; holt.json.encode makes one"):format(type(payload)))
  local opts, out = options.check("mqtt:publish", given, PUBLISH_RULES), self.link.publisher
  if self.is_closed then
    return counted(self, nil)
  end
  local message = { topic = topic, payload = payload, qos = opts.qos or defaults.mqtt_message.qos, retain = opts.retain }
  return counted(self, (opts.wait == false and out.put or out.send)(out, message, opts.timeout or self.settings.timeout))
end

---@param opts? holt.Timeout
---@return true|nil ok
---@return holt.Error? err
function Client:flush(opts)
  local timeout = arguments.unwrap_timeout("mqtt:flush", opts)
  refuse_if("mqtt:flush", timeout ~= nil and options.problem("timeout", timeout, PUBLISH_RULES.timeout))
  local out = self.link.publisher
  if out:flush(timeout or self.settings.timeout) then
    return true
  end
  return counted(self, nil, out.connection:error("timeout", ("%d messages still wait for the broker"):format(out.count)))
end

---@class holt.OpenMqttSubscription
---@field intake holt.MqttIntake
local Subscription = {}
Subscription.__index = Subscription
Subscription.__name = "holt.mqtt.subscription"

---@return boolean was_open
function Subscription:close()
  local intake = self.intake
  if intake.state == "closed" then
    return false
  end
  scope.remove(intake)
  intake.subscriber:remove(intake)
  return true
end

Subscription.__close = Subscription.close
options.check_self(Subscription, "subscription", "close")

-- The intake of a script's subscription, which the script may have dropped.
local SUBSCRIBED = scope.kind({
  name = "mqtt",
  dismiss = function(intake)
    if intake.subscriber then
      setmetatable({ intake = intake }, Subscription):close()
    end
  end,
})

---@param self holt.OpenMqtt
---@param intake table With `pattern` and `deliver`.
---@param opts table
---@param node? holt.Node
---@return holt.OpenMqttSubscription|nil subscription
---@return holt.Error? err
local function subscribe(self, intake, opts, node)
  refuse_if("mqtt:subscribe", opts.group and not opts.group:find("^[%w_.-]+$") and "option 'group' allows only letters, digits and _ . -")
  intake.filter = opts.group and ("$share/%s/%s"):format(opts.group, intake.pattern) or intake.pattern
  intake.pattern, intake.qos = intake.filter:gsub("^%$share/[^/]+/", ""), math.min(opts.qos or defaults.mqtt_message.qos, 1)
  if self.is_closed then
    return nil, select(2, counted(self, nil))
  end
  self.intakes[intake] = true
  scope.depend_on(self)
  local ok, err = counted(self, self.link.subscriber:add(intake, node, opts.timeout))
  if not ok then
    return nil, err
  end
  return (setmetatable({ intake = intake }, Subscription))
end

---@param filter string
---@param f fun(payload: string, message: table)
---@param given? table
---@return holt.OpenMqttSubscription|nil subscription
---@return holt.Error? err
function Client:subscribe(filter, f, given)
  check_topic("mqtt:subscribe", filter, true)
  f = arguments.handler("mqtt:subscribe", f)
  local opts = options.check("mqtt:subscribe", given, SUBSCRIBE_RULES)
  refuse_if("mqtt:subscribe", opts.qos == 2 and "subscriptions take qos = 1 at most: with qos = 2 the broker discards a message before its "
    .. "handler has run")
  local intake = { pattern = filter, record = records.without_backlog(records.of(nil, "subscription", "mqtt " .. filter, f)) }
  local term = terms.adopt(SUBSCRIBED, intake, f)
  function intake.deliver(topic, payload, _, is_retained, qos)
    local _ <close> = term and terms.enter(term)
    return run_handler(intake, f, topic, payload, is_retained, qos)
  end
  return subscribe(self, intake, opts)
end

---For node:bridge.
---@return holt.Broker
function Client:broker()
  return {
    kind = "mqtt",
    name = self.settings.name,
    syntax = mapping.MQTT,
    place = ("%s %s"):format(self.settings.place, self.settings.user or ""), -- A broker may give each user separate topics.
    link = self.link,
    has_origin = self.settings.version == "5",
    rules = { qos = QOS, retain = { "boolean" } },
    subscribe = function(filter, deliver, intake)
      return subscribe(self, { pattern = filter, deliver = deliver, settle = intake.settle }, intake.options, intake.node)
    end,
    publish = function(topic, payload, origin, opts)
      local message = { topic = topic, payload = payload, qos = opts.qos or defaults.bridge.qos, retain = opts.retain, origin = origin }
      return self.link.publisher:put(message, self.settings.timeout)
    end,
  }
end

---@return table status
function Client:status()
  local out, into = self.link.publisher.connection, self.link.subscriber.connection
  local err = into.err or out.err
  return { url = self.settings.place, client_id = into.id, is_open = not self.is_closed, waiting = self.link.publisher.count,
    is_connected = not self.is_closed and not err and (out.is_open or into.is_open) == true, error = err }
end

---@param self holt.OpenMqtt
---@param timeout number For the buffer.
local function close(self, timeout)
  local link = self.link
  self.is_closed, link.clients = true, link.clients - 1
  link.subscriber:leave(self.intakes)
  if link.clients == 0 then
    local deadline = core.now() + timeout
    closing.complete(function()
      link.publisher:flush(math.max(0, deadline - core.now()))
      link.publisher:close()
    end)
  end
end

local CLIENT
CLIENT = scope.kind({
  name = "mqtt",
  start = function(self)
    if self.settings.will then
      self.link.publisher:wake()
    end
  end,
  drain = function(self, reason)
    self.flushes = reason == "stop" and self.link.publisher.last or nil
  end,
  work = function(self, visit)
    local out = self.link.publisher
    return self.flushes and out:holds(self.flushes) and visit(nil, "%d messages for %s", out.count, self.settings.place)
  end,
  cancel = function(self)
    self.flushes = nil
  end,
  close = function(self, reason)
    if reason == "reload" and scope.is_stashed(self) then
      scope.add_to(scope.process, CLIENT, self)
    elseif not self.is_closed then
      close(self, reason == "stop" and GRACE or self.settings.timeout)
    end
  end,
})

---@return boolean was_open
function Client:close(opts)
  local timeout = arguments.trailing_timeout("mqtt:close", opts)
  if self.is_closed then
    return false
  end
  scope.remove(self)
  close(self, timeout or self.settings.timeout)
  return true
end

---@return string
function Client:__tostring()
  return ("holt.mqtt (%s)"):format(self.settings.place)
end

options.check_self(Client, "mqtt", "publish flush subscribe status close")
Client.__close = closing.metamethod(Client.close)

---@param first? string|table
---@param second? table
---@return table settings
local function settings_of(first, second)
  local what = "holt.mqtt"
  local given = settings.check(what, RULES, first, second)
  local place, problem = url.parse(given.url or "mqtt://", { mqtt = 1883, mqtts = 8883 })
  refuse_if(what, problem)
  assert(place)
  refuse_if(what, (place.path ~= "" or next(place.query)) and "the URL must have no path or query: give topics and options separately")
  refuse_if(what, given.persistent and not given.client_id and "a persistent session needs the option 'client_id'")
  refuse_if(what, given.client_id and given.client_id == given.publisher_id and "'publisher_id' must differ from 'client_id'")
  for _, name in ipairs({ "client_id", "publisher_id" }) do
    refuse_if(what, given[name] and not (utf8.len(given[name]) and given[name]:find("^%C+$")) and name .. " must be non-empty UTF-8 text")
  end
  if given.will then
    check_topic(what .. ": in option 'will'", options.check(what .. ": in option 'will'", given.will, WILL_RULES).topic, false)
  end
  given.host, given.port, given.user, given.password = place.host, place.port, given.user or place.user, given.password or place.password
  given.terms = tls.terms(what, given.tls, place.host, place.scheme == "mqtts" and "mqtts")
  given.place = ("%s://%s"):format(given.terms and "mqtts" or "mqtt", url.address(place.host, place.port))
  given.name = given.name or given.place
  return setmetatable(given, { __index = DEFAULTS })
end

---holt.mqtt.
---@param first? string|table
---@param second? table
---@return holt.OpenMqtt
function M.new(first, second)
  local given = settings_of(first, second)
  connection.library()
  local key, row = canonical(given), stats.of("mqtt", given.name) -- after a reload, it finds its predecessor under this key
  given.client_id = given.client_id or ("holt%014x"):format(core.random() >> 8)
  given.publisher_id = given.publisher_id or given.client_id .. "-out"
  local shared = dialer.new(row)
  local link = { publisher = publisher.new(given, row, shared), subscriber = subscriber.new(given, row, shared), dialer = shared,
    clients = 0 }
  local self = setmetatable({ settings = given, stats = row, link = link, intakes = setmetatable({}, { __mode = "k" }) }, Client)
  scope.add(CLIENT, self, nil, key)
  for _, former in ipairs(scope.formers(self)) do
    self.link = former.resource.link
  end
  self.link.clients, self.events = self.link.clients + 1, self.link.dialer:events("mqtt.events")
  return self
end

return M
