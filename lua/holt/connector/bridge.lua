--- Bridges between a broker's topics and subjects: `node:bridge`.
--
-- - Import: a message becomes an event `(value, { bridge = kind, topic = … })`, which the handlers of this node hear too.
--   The second argument of a retained message also has `retained = true`.
-- - Export: an event of any node, this one included, becomes a message that carries an origin (see holt.connector.echoes).
-- - No echoes: an event with the second argument or the flag of an import is not exported; a message from this graph is not imported.
-- - A name that the other side cannot have, a payload that the codec refuses, a full buffer: counted as dropped, and told in the log.
-- @module holt.connector.bridge
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local drain = require("holt.script.drain")
local echoes = require("holt.connector.echoes")
local errors = require("holt.errors")
local handlers = require("holt.script.handlers")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local mapping = require("holt.connector.mapping")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local show = require("holt.util.show")
local stats = require("holt.connector.stats")
local tables = require("holt.util.tables")
local terms = require("holt.script.terms")
local wide = require("holt.util.wide")

local M = {}

---Takes one message; it may wait. `origin` is what the publishing bridge gave to `publish`.
---@alias holt.BrokerDelivery fun(topic: string, payload: string, origin: string|nil, is_retained: boolean|nil)

---@class holt.BrokerIntake
---@field node holt.Node The subscription also ends when this node closes.
---@field options table Those of `node:bridge`; `group` names subscribers that share the messages.
---@field settle fun(): boolean Waits until this node's handlers have taken what was delivered. False: they will not; acknowledge nothing.

---What a client offers to a bridge, as the result of `client:broker()`. Its functions are called with a dot.
---@class holt.Broker
---@field kind string "mqtt"
---@field name string The client's name, for messages and metrics.
---@field syntax holt.Syntax
---@field place? any Equal for the clients that share their topics; needed where one of them lacks `has_origin`.
---@field link? table Its connections, which can outlive a reload. A fake has none.
---@field uncovered? string Why a message is dropped whose topic the filter does not cover, if the broker can send one.
---@field has_origin boolean Its messages carry `origin`, in a header.
---Call `deliver` for each message that the filter covers: one at a time, in order, and as work. The subscription is a resource of the
---running code's scope, and outlasts broken connections.
---@field subscribe fun(filter: string, deliver: holt.BrokerDelivery, intake: holt.BrokerIntake): { close: fun(self: any) }|nil, holt.Error?
---Put a message into the client's buffer. It may wait for room, and does not wait for the broker's answer.
---@field publish fun(topic: string, payload: string, origin: string, options: table): true|nil, holt.Error?
---@field rules? table<string, holt.OptionRule> Further options of `node:bridge`. One with `is_route = true` replaces `import` and `export`.
---Set up what those options ask for. It adds what `bridge:close()` must close to `bridge.parts`.
---@field attach? fun(bridge: holt.OpenBridge, options: table): true|nil, holt.Error?

---@class holt.BridgeCodec
---@field encode fun(...: any): string|nil, any The payload for the arguments of an event.
---@field decode fun(payload: string): any, any The value; nil and an error if there is none.

---What a bridge knows about one topic or subject.
---@class holt.BridgeRoute
---@field to? string The name on the other side.
---@field problem? string Why it has none. Without both, the mapping has nothing to do for this name.
---@field source? table Import: the second argument of its events; nil if the subject's codec takes one value.
---@field memories? holt.EchoMemory[] Export: those of the imports that cover the topic.
---@field bridges? holt.OpenBridge[] Export: the list from which `memories` was made.

local WHAT = "node:bridge"
local RULES = {
  import = { "string|table" },
  export = { "string|table" },
  codec = { "string|table", values = { "json", "raw" } },
  group = { "string" },
  name = { "string" },
  timeout = { "seconds" },
}
local ROUTES_MAX = 10000 -- that a mapping remembers
local BACKLOG_BYTES = 256 * 1024 -- of imported events that wait for this node's handlers
local CHECK_BYTES, EVENT_BYTES = 16 * 1024, 128 -- it is checked after so many; an event counts so many besides its payload
local BACKLOG_POLL = 0.002 -- seconds between two checks of that backlog; a notice would add work to each event that is handled
local SILENCE = 10 -- seconds between two warnings of one kind
local GUESSED_ECHOES = "%s: bridge %s exports the topic %q, which this node also imports. MQTT 3.1.1 does not mark such echoes, so after "
  .. "an outage or a changed bridge one may be imported, or an equal message of another publisher dropped; "
  .. 'use version = "5", or separate topics'

---@type table<string, holt.BridgeCodec>
local CODECS = {
  json = {
    encode = function(...)
      local count = select("#", ...)
      if count == 1 and ... ~= nil then
        return json.encode((...))
      end
      return count <= 1 and "" or json.encode_values(...)
    end,
    decode = function(payload)
      if payload ~= "" then
        return json_reader.decode_quoted(payload, wide.is_lossy_numeric) -- A refusal would lose the message.
      end
    end,
  },
  raw = {
    encode = function(payload, ...)
      if type(payload) ~= "string" or select("#", ...) > 0 then
        return nil, "with the codec raw an event has one argument, a string"
      end
      return payload
    end,
    decode = function(payload)
      return payload
    end,
  },
}

---@class holt.OpenBridge
---@field node holt.Node
---@field broker holt.Broker
---@field options table
---@field name string
---@field codec holt.BridgeCodec
---@field parts { close: fun(self: any) }[] They close with it.
---@field counts { imported: integer, exported: integer, echoes: integer, dropped: integer }
---@field stats holt.ConnectorStats
---@field imports holt.Mapping[]
---@field exports holt.Mapping[]
---@field memories holt.EchoMemory[] One for each import, if the broker's messages carry no origin.
---@field export_routes table<string, holt.BridgeRoute>[] One for each export.
---@field last_error? holt.Error
---@field _has_warned_of_echoes? boolean
---@field is_closed? boolean
local Bridge = {}
Bridge.__index = Bridge

---Count a message or an event as dropped, and tell the log.
---@param code string
---@param what string "the message of topic"
---@param name string
---@param why any
function Bridge:drop(code, what, name, why)
  self.counts.dropped, self.stats.dropped = self.counts.dropped + 1, self.stats.dropped + 1
  self.last_error = errors.new(code, ("%s %q is dropped: %s"):format(what, show.cut(name, 300),
    errors.is(why) and why.message or why))
  if log_limit.is_due(self, code, SILENCE) then
    core.log("warn", ("%s: bridge %s: %s (%d dropped so far)")
      :format(self.node.name, self.name, self.last_error.message, self.counts.dropped))
  end
end

-- The routes of one mapping of a list, by name. A name that an earlier mapping translates alike is left to that one.
---@param mappings holt.Mapping[]
---@param index integer
---@param complete? fun(route: holt.BridgeRoute, name: string)
---@param uncovered? string The problem of a name that the mapping does not cover.
---@return table<string, holt.BridgeRoute>
local function routes_of(mappings, index, complete, uncovered)
  local count = 0
  return setmetatable({}, {
    __index = function(routes, name)
      local to, problem = mappings[index]:translate(name)
      local route = { to = to, problem = problem }
      for i = 1, index - 1 do
        local other_to, other_problem = mappings[i]:translate(name)
        route = other_to == to and other_problem == problem and {} or route
      end
      if route.to and complete then
        complete(route, name)
      elseif not to and not problem then
        route.problem = uncovered
      end
      count = count % ROUTES_MAX + 1
      for known in pairs(count == 1 and routes or {}) do
        routes[known] = nil
      end
      routes[name] = route
      return route
    end,
  })
end

--- Import --------------------------------------------------------------------------------------------------------------

-- Wait until at most so many bytes of imported events wait for the node's handlers. False: the node ends, and they take no more.
---@param node holt.Node
---@param bytes integer
---@return boolean
local function await_handlers(node, bytes)
  local looks = 0
  while core.node_backlog(node) > bytes and not drain.is_draining(node) do
    looks = looks + 1
    core.sleep(looks > 3 and BACKLOG_POLL or 0)
  end
  return core.node_backlog(node) <= bytes
end

-- The error among the results of `pcall(core.node_import, …)`. A codec raises its refusal.
---@param has_returned boolean
---@param result any
---@param err? holt.Error
---@return holt.Error|nil
local function import_error(has_returned, result, err)
  if has_returned then
    return err
  elseif type(result) ~= "string" then
    error(result, 0)
  end
  return errors.new("codec", result)
end

---@param self holt.OpenBridge
---@param index integer
---@return holt.BrokerDelivery
local function importer(self, index)
  local node, counts, row, decode, memory = self.node, self.counts, self.stats, self.codec.decode, self.memories[index]
  local is_ours, import, is_raw, unchecked = echoes.by_origin(node), core.node_import, self.codec == CODECS.raw, 0
  local routes = routes_of(self.imports, index, function(route, topic)
    route.source = { bridge = self.broker.kind, topic = topic }
  end, self.broker.uncovered)
  return function(topic, payload, origin, is_retained)
    local route = routes[topic]
    if not route.to then
      if route.problem then
        self:drop("invalid", "the message of topic", topic, route.problem)
      end
      return
    elseif (origin and is_ours(origin)) or (memory and memory:take(topic, payload)) then
      counts.echoes = counts.echoes + 1
      return
    end
    local value, source = payload, route.source ---@type any, table|nil
    if not is_raw then
      local why
      value, why = decode(payload)
      if value == nil and why then
        return self:drop("codec", "the message of topic", topic, why)
      end
    end
    local marked = source and is_retained and tables.merged(source, { retained = true })
    local err = source and import_error(pcall(import, node, route.to, value, marked or source))
    if not source or (err and err.code == "codec") then
      err = import_error(pcall(core.node_import_value, node, route.to, value, is_retained))
      route.source = err and source or nil
    end
    if err and err.code ~= "stalled" then -- a stalled peer is told by a gap
      return self:drop(err.code, "the message of topic", topic, err)
    end
    counts.imported, row.received, unchecked = counts.imported + 1, row.received + 1, unchecked + EVENT_BYTES + #payload
    if unchecked >= CHECK_BYTES then
      unchecked = 0
      await_handlers(node, BACKLOG_BYTES)
    end
  end
end

--- Export --------------------------------------------------------------------------------------------------------------

local running = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.OpenBridge[]> A list is replaced, never changed.

-- The memories of this node's imports to which the broker will send an export of this route.
---@param self holt.OpenBridge
---@param route holt.BridgeRoute
---@return holt.EchoMemory[]
local function memories_of(self, route)
  local bridges = running[self.node]
  if route.memories and route.bridges == bridges then
    return route.memories
  end
  local importers = lists.filter(bridges or {}, function(other)
    return other ~= self and other.broker.place == self.broker.place
  end)
  table.insert(importers, self)
  route.bridges, route.memories = bridges, {}
  for _, bridge in ipairs(importers) do
    for i, memory in ipairs(bridge.memories) do
      if bridge.imports[i]:translate(route.to) and not lists.find(route.memories, memory) then
        table.insert(route.memories, memory)
      end
    end
  end
  if route.memories[1] and self.broker.link and not self._has_warned_of_echoes then
    self._has_warned_of_echoes = true
    core.log("warn", GUESSED_ECHOES:format(self.node.name, self.name, show.cut(route.to, 300)))
  end
  return route.memories
end

---@param self holt.OpenBridge
---@param route holt.BridgeRoute
---@param subject string
---@param ... any
local function export(self, route, subject, ...)
  local _, source = ...
  if not route.to then
    if route.problem then
      self:drop("invalid", "the event", subject, route.problem)
    end
    return
  elseif source and type(source) == "table" and type(source.bridge) == "string" and type(source.topic) == "string"
    and select("#", ...) == 2 then
    return
  end
  local payload, why = self.codec.encode(...)
  if type(payload) ~= "string" then
    return self:drop("codec", "the event", subject, why or "the codec has returned no string")
  end
  local memories = memories_of(self, route)
  for i = 1, #memories do
    memories[i]:add(route.to, payload)
  end
  local ok, err = self.broker.publish(route.to, payload, echoes.origin(self.node), self.options)
  if ok then
    self.counts.exported, self.stats.sent = self.counts.exported + 1, self.stats.sent + 1
    return
  end
  for _, memory in ipairs(memories) do
    memory:take(route.to, payload)
  end
  self:drop(type(err) == "table" and err.code or "io", "the event", subject, err)
end

---@param self holt.OpenBridge
---@param index integer
---@return true|nil ok
---@return holt.Error? err
local function listen(self, index)
  local node, pattern, routes = self.node, self.exports[index].from, self.export_routes[index]
  local function handler(...)
    local event = assert(core.event())
    local is_import = event.imported or event.hops == 0 -- Of its own events, a node hears only the imports.
    if not is_import and not event.subject:find("^_holt%.") then
      export(self, routes[event.subject], event.subject, ...)
    end
  end
  table.insert(self.parts, { close = function() handlers.off(node, pattern, handler) end })
  return handlers.on(node, { pattern = pattern, f = handler, is_once = false })
end

-- `node:emit` of a node with an export: its subscriptions do not hear its own events.
---@param node holt.Node
---@param subject string
---@param ... any
---@return true|nil ok
---@return holt.Error? err
local function emit_and_export(node, subject, ...)
  local ok, err = options.pass(getmetatable(node).emit, node, subject, ...)
  local bridges = running[node]
  subject = type(subject) == "string" and subject or tostring(subject)
  for i = 1, bridges and (ok or (err and err.code == "stalled")) and #bridges or 0 do
    local routes = bridges[i].export_routes
    for j = 1, #routes do
      export(bridges[i], routes[j][subject], subject, ...)
    end
  end
  if ok then
    return ok
  end
  return nil, err
end

---@param self holt.OpenBridge
---@param is_exporting boolean
local function export_own_events(self, is_exporting)
  local list = lists.filter(running[self.node] or {}, function(bridge) return bridge ~= self end)
  if is_exporting then
    table.insert(list, self)
  end
  running[self.node] = list
  local exporters = lists.filter(list, function(bridge) return bridge.exports[1] ~= nil end)
  rawset(self.node, "emit", exporters[1] and emit_and_export or nil)
end

--- Its life ------------------------------------------------------------------------------------------------------------

-- Its subscriptions on both sides are resources themselves. During a stop it exports what work under way emits.
local BRIDGE = scope.kind({
  name = "bridge",
  is_kept = true,
  start = function(self)
    export_own_events(self, true)
  end,
  drain = function(self, reason)
    if reason == "reload" or reason == "refused" then
      export_own_events(self, false)
    end
  end,
  close = function(self)
    self.is_closed = true
    export_own_events(self, false)
  end,
  dismiss = function(self)
    core.go_quiet(self.close, self)
  end,
})

---Add the bridge to its scope. If its subscriptions outlive a reload, it gets the echoes of its predecessor, and so shares its memories.
---@param self holt.OpenBridge
local function register(self)
  local key ---@type string|nil
  if self.broker.link and self.memories[1] then
    key = ("%p\0"):format(self.broker.link) .. table.concat(lists.pluck(self.imports, "from"), "\0")
  end
  scope.add(BRIDGE, self, self.node, key)
  terms.adopt(BRIDGE, self)
  for _, former in ipairs(scope.formers(self)) do
    self.memories = former.resource.memories
  end
end

---Import and export no more. The client stays open.
---@return boolean was_open
function Bridge:close()
  if self.is_closed then
    return false
  end
  scope.remove(self)
  BRIDGE.close(self, "close")
  for _, part in ipairs(self.parts) do
    part:close()
  end
  return true
end

---@return table status
function Bridge:status()
  return tables.merged(self.counts, { is_open = not self.is_closed, last_error = self.last_error })
end

---@return string
function Bridge:__tostring()
  return ("holt.bridge (%s)"):format(self.name)
end

Bridge.__close = Bridge.close
options.check_self(Bridge, "bridge", "close status")

--- Options -------------------------------------------------------------------------------------------------------------

---The mappings of an option such as `import`: a pattern, or a table of patterns and of pairs `[from] = to`. Raises at the script's line.
---@param option string
---@param given string|table|nil
---@param source holt.Syntax
---@param target holt.Syntax
---@return holt.Mapping[]
function M.mappings(option, given, source, target)
  local pairs_given, list = {}, {}
  for key, value in pairs(type(given) == "table" and given or { given }) do
    if type(value) ~= "string" or (type(key) ~= "string" and math.type(key) ~= "integer") then
      arguments.refuse(WHAT, "option '%s' must be a pattern, or a table of patterns and [from] = to mappings", option)
    end
    pairs_given[#pairs_given + 1] = type(key) == "string" and { key, value } or { value }
  end
  table.sort(pairs_given, function(a, b)
    return a[1] < b[1] or (a[1] == b[1] and (a[2] or "") < (b[2] or ""))
  end)
  for i, pair in ipairs(pairs_given) do
    local made, problem = mapping.new(pair[1], pair[2], source, target)
    list[i] = made or arguments.refuse(WHAT, "in option '%s', %q: %s", option, pair[1], problem)
  end
  return list
end

---@param given string|table|nil
---@return holt.BridgeCodec
local function codec_of(given)
  if type(given) ~= "table" then
    return CODECS[given or "json"]
  elseif type(given.encode) ~= "function" or type(given.decode) ~= "function" then
    arguments.refuse(WHAT, "option 'codec' must be \"json\", \"raw\" or a table with the functions encode and decode")
  end
  local function outcome(ok, ...)
    if ok then
      return ...
    end
    return nil, errors.text((...))
  end
  return {
    encode = function(...) return outcome(pcall(given.encode, ...)) end,
    decode = function(payload) return outcome(pcall(given.decode, payload)) end,
  }
end

-- A stand-in has the methods `publish` and `subscribe` of an MQTT client.
---@param client any
---@return holt.Broker
local function broker_of(client)
  if type(client) == "table" and type(client.broker) == "function" then
    scope.depend_on(client)
    return client:broker()
  elseif type(client) ~= "table" or not (client.publish and client.subscribe) then
    arguments.refuse(WHAT, "the first argument must be a client of holt.mqtt or holt.nats, got %s", type(client))
  end
  return {
    kind = "mqtt",
    name = "stand-in",
    syntax = mapping.MQTT,
    place = client,
    has_origin = false,
    rules = { qos = { "integer", min = 0, max = 2 }, retain = { "boolean" } },
    subscribe = function(filter, deliver)
      return client:subscribe(filter, function(payload, message)
        deliver(message.topic, payload, nil, message.retained)
      end)
    end,
    publish = function(topic, payload, _, given)
      return client:publish(topic, payload, { qos = given.qos, retain = given.retain })
    end,
  }
end

---@param self holt.OpenBridge
---@return true|nil ok
---@return holt.Error? err
local function open(self)
  for index in ipairs(self.exports) do
    local ok, err = listen(self, index)
    if not ok then
      return nil, err
    end
  end
  local intake = { node = self.node, options = self.options, settle = function() return await_handlers(self.node, 0) end }
  local deadline = self.options.timeout and core.now() + self.options.timeout
  for index, import in ipairs(self.imports) do
    if deadline then
      intake.options = tables.merged(self.options, { timeout = math.max(0, deadline - core.now()) })
    end
    local subscription, err = self.broker.subscribe(import.from, importer(self, index), intake)
    if not subscription then
      return nil, err
    end
    table.insert(self.parts, subscription)
  end
  if self.broker.attach then
    return self.broker.attach(self, self.options)
  end
  return true
end

---node:bridge.
---@param node holt.Node
---@param client any
---@param given? table
---@return holt.OpenBridge|nil bridge
---@return holt.Error? err
function M.new(node, client, given)
  local broker = broker_of(client)
  local rules = tables.merged(RULES, broker.rules)
  local settings, has_route = {}, false
  for name, value in pairs(options.check(WHAT, given, rules)) do
    settings[name], has_route = value, has_route or name == "import" or name == "export" or rules[name].is_route
  end
  if not has_route then
    arguments.refuse(WHAT, "give 'import' or 'export' as an option, such as { import = \"sensors%s%s\", export = \"alerts.>\" }",
      broker.syntax.separator, broker.syntax.rest)
  end
  local name = settings.name or broker.name
  local self = setmetatable({
    node = node, broker = broker, options = settings, name = name, codec = codec_of(settings.codec),
    imports = M.mappings("import", settings.import, broker.syntax, mapping.SUBJECTS),
    exports = M.mappings("export", settings.export, mapping.SUBJECTS, broker.syntax),
    counts = { imported = 0, exported = 0, echoes = 0, dropped = 0 }, stats = stats.of("bridge", name),
    parts = {}, memories = {}, export_routes = {},
  }, Bridge)
  for index in ipairs(not broker.has_origin and self.imports or {}) do
    self.memories[index] = echoes.memory()
  end
  for index in ipairs(self.exports) do
    self.export_routes[index] = routes_of(self.exports, index)
  end
  if not node:is_open() then
    return errors.fail("closed", "the node is closed")
  end
  register(self)
  local unless_open <close> = defer(self.close, self)
  local ok, err = open(self)
  if not ok then
    return nil, err
  end
  unless_open:dismiss()
  return self
end

return M
