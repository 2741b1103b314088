--- Within a node: holt.mqtt.handle on a line to a stand-in. See runtime/modules/mqtt/handle.c for its methods.
-- As there, packets and acknowledgements wait until `write`.
-- @module holt.test.sim.inside.mqtt
local lines = require("holt.test.sim.inside.lines")

local MESSAGE, PUBLISHED, SUBSCRIBED = 1, 2, 3
local WINDOW, NUMBER_MAX = 256, 65535

local Handle = {}
Handle.__index = Handle

local function queue(self, verb, ...)
  self.number = self.number % NUMBER_MAX + 1
  table.insert(self.out, { verb, self.number, ... })
  return self.number
end

local function add_news(self, kind, number, code, message)
  local texts = message or {}
  table.move({ kind, number, code, texts.topic or false, texts.payload or false, texts.origin or false }, 1, 6, #self.news + 1, self.news)
end

local on = {}

function on.connected(self, has_session)
  self.is_accepted, self.has_session = true, has_session
end

function on.published(self, number)
  add_news(self, PUBLISHED, number, 0)
end

function on.subscribed(self, number, qos)
  add_news(self, SUBSCRIBED, number, qos)
end

function on.message(self, receipt, identifier, flags, message)
  add_news(self, MESSAGE, self.is_v5 and identifier or 0, flags, message)
  self.out[#self.out + 1] = receipt and { "acknowledge", receipt } or nil
end

function on.pong() end

function on.ended(self, code, words)
  self.problem = self.problem or { code, words }
end

function Handle:open(given)
  self:close(false)
  self.is_v5, self.keepalive = given.version == 5, given.keepalive
  local will = given.will_payload and { topic = given.will_topic, payload = given.will_payload, qos = given.will_qos or 0,
    retain = given.will_retain or false }
  self.line = lines.dial("mqtt", given.host, given.port, function(event, ...)
    if event == "open" then
      return self.line:send("connect", given.id, (given.expiry or 0) > 0, self.is_v5, will)
    end
    table.insert(self.arrived, event == "end" and { "ended", ... } or { ... })
    self.is_silent = false
    self.poller:wake()
  end)
end

function Handle:login()
  if self.is_accepted then
    return WINDOW, self.has_session, self.keepalive
  end
end

function Handle:read(most)
  local was_accepted = self.is_accepted
  while self.arrived[1] and #self.news < 6 * most and self.is_accepted == was_accepted do
    local packet = table.remove(self.arrived, 1)
    on[packet[1]](self, table.unpack(packet, 2))
  end
  if self.arrived[1] then
    self.poller:wake()
  end
end

function Handle:write()
  if not self.is_accepted or self.problem then
    return
  end
  local out = self.out
  self.out = {}
  for _, packet in ipairs(out) do
    self.line:send(table.unpack(packet))
    if packet[1] == "publish" and packet[3].qos == 0 then
      on.published(self, packet[2])
    end
  end
end

function Handle:ping()
  if self.is_silent then
    on.ended(self, "timeout", "the broker does not answer a ping")
  elseif self.is_accepted and not self.problem then
    self.is_silent = true
    self.line:send("ping")
  end
end

function Handle:take()
  local news = self.news
  self.news = {}
  return news, #news
end

function Handle:failure()
  return table.unpack(self.problem or not self.line and { "connection_reset", "the connection was closed" } or {})
end

function Handle:publish(topic, payload, qos, retain, origin)
  origin = self.is_v5 and origin or nil
  return queue(self, "publish", { topic = topic, payload = payload, qos = qos, retain = retain or false, origin = origin })
end

function Handle:subscribe(filter, qos, identifier, is_renewal)
  return queue(self, "subscribe", filter, qos, identifier, self.is_v5 and is_renewal or false)
end

function Handle:unsubscribe(filter)
  return queue(self, "unsubscribe", filter)
end

function Handle.reason(_, code)
  return ("reason %d"):format(code)
end

function Handle:close(is_orderly)
  if self.line then
    if is_orderly then
      queue(self, "disconnect")
      self:write()
    end
    self.line:close()
  end
  self.line, self.problem, self.is_accepted, self.is_silent, self.out, self.arrived, self.news = nil, nil, false, false, {}, {}, {}
end

---@return fun(): table, table
return function()
  return function()
    local handle = setmetatable({ poller = lines.poller(), number = 0 }, Handle)
    handle:close(false)
    return handle, handle.poller
  end
end
