--- Nodes: makes one from its options, with the methods of the files beside this one.
-- @module holt.node
local admin = require("holt.admin")
local closing = require("holt.util.closing")
local cluster = require("holt.cluster")
local cluster_settings = require("holt.cluster.settings")
local codec = require("holt.codec")
local config = require("holt.node.config")
local core = require("holt.core")
local data = require("holt.node.data")
local defaults = require("holt.util.defaults")
local drain = require("holt.script.drain")
local emitter = require("holt.script.emitter")
local equal_by = require("holt.util.equal_by")
local errors = require("holt.errors")
local events = require("holt.node.events")
local exit = require("holt.node.exit")
local fields = require("holt.node.fields")
local habits = require("holt.util.habits")
local handlers = require("holt.script.handlers")
local links = require("holt.node.links")
local lists = require("holt.util.lists")
local nodes = require("holt.script.nodes")
local options = require("holt.util.options")
local otlp = require("holt.otlp")
local peers = require("holt.link.peers")
local pubsub = require("holt.node.pubsub")
local reload = require("holt.script.reload")
local requests = require("holt.node.requests")
local scope = require("holt.script.scope")
local secret = require("holt.util.secret")
local shutdown = require("holt.node.shutdown")
local startup = require("holt.script.startup")
local status = require("holt.node.status")
local tables = require("holt.util.tables")
local tls = require("holt.link.tls")
local trace = require("holt.trace")
local transport = require("holt.link.transport")
local under_test = require("holt.node.under_test")
local urls = require("holt.link.urls")
local wait_queue = require("holt.util.wait_queue")
local watchdog = require("holt.node.watchdog")

local layers = require("holt.node.layers") -- It registers with the cluster.

local M = {}

local MSGPACK = core.constants.codec.msgpack

---@class holt.Node
---@field events holt.Emitter
---@field cluster_settings table Of a node with a cluster.
---@field has_bridge? boolean
---@field hears_own? boolean It has had a handler with the option `own`.
---@field backend holt.NodeBackend
---@field objects_open table<string, table<table, holt.OpenHandle>> The handles of shared objects, by kind and name.
---@field journals_open table<string, holt.Log> By name.
---@field emitter_id? integer
---@field locks? table<table, any> The leases of the locks that it holds.
---@field own_rules? holt.Rules Those of its certificate.
---@field _started_at number By the clock of `core.now`.
---@field _is_data_new? boolean This start is the first to use its data directory.
---@field is_tidy? boolean It has withdrawn what an earlier start left in the shared objects.
local Node = {}
Node.__index = Node
habits.no_list(Node, "node:status() lists its peers")
for _, part in ipairs({ cluster, links, pubsub, requests, shutdown, status }) do -- links.methods.ready replaces the cluster's
  tables.assign(Node, part.methods)
end

---A journal of this node, got or made: durable, signed events that every holder ends up with.
function Node:journal(name, opts)
  if self.cluster_settings.needs_data then
    error("node:journal: " .. cluster_settings.data_problem("a journal"), options.script_level())
  end
  return require("holt.journal").open(self, name, opts, links.advertised(self))
end

---A shared map of the clients that are online.
function Node:presence(name, opts)
  return require("holt.node.presence").open(self, name, opts)
end

---The clients of the cluster, also absent ones, the worst first.
function Node:fleet(opts)
  return require("holt.fleet.list").list(self, opts)
end

---Remove an absent client from that list.
function Node:forget_client(name, opts)
  return require("holt.fleet.list").forget(self, name, opts)
end

local WEB_HOOKS = {
  on_error = function(...)
    return M.report(...)
  end,
  on_links = links.set_link_port,
  settings_of = function(node)
    return node[fields.SETTINGS]
  end,
  api_routes = function(...)
    return require("holt.api.routes")(...)
  end,
  look_at_tokens = function(path)
    require("holt.api.tokens").look(path)
  end,
  monitor_routes = function(...)
    return require("holt.monitor").routes(...)
  end,
}

---An HTTP server, which closes with this node.
function Node:http(opts)
  return require("holt.http.web").new(self, opts, WEB_HOOKS)
end

---Carry messages between a broker's topics and subjects.
function Node:bridge(client, opts)
  self.has_bridge = true
  return require("holt.connector.bridge").new(self, client, opts)
end

options.take_none(Node, "node:", "join members leader is_leader role on_leader off listen disconnect is_open peers stats status settings")

-- A method that is not called on a node raises an error with its own name.
for name, method in pairs(Node) do
  if type(method) == "function" and name ~= "emit" then -- emit has its own check, because it is called too often for a wrapper
    Node[name] = function(self, ...)
      if getmetatable(self) ~= Node then
        error(("node:%s: call it with a colon, on a node; got %s"):format(name, type(self)), 2)
      end
      return method(self, ...) -- a tail call: its errors still point at the caller
    end
  end
end

-- While tracing is off, `emit` and the handlers of the bus run without a frame of Lua.
local function switch_tracing(is_on)
  local bus = is_on and require("holt.trace.bus") or nil
  Node.emit = bus and bus.emit or core.node_emit
  core.trace_handlers(bus and bus.wrappers)
end

switch_tracing(trace.is_on)
trace.on_switch(switch_tracing)

equal_by(Node, 1) -- It must not get the check of a method, because either operand may be the node.
Node.__close = closing.metamethod(Node.close)

function Node:__tostring()
  return ("holt.node (%s)"):format(self.name)
end

local function list_of(value)
  if type(value) == "string" then
    return { value }
  end
  return value or {}
end

-- Close what was begun and raise, for a node that cannot be what its options say.
local function give_up(node, err)
  core.node_close(node, false)
  drain.abandon(node)
  links.watch_keys(node)
  nodes.open[node] = nil
  watchdog.set_watch()
  error(err, 0)
end

-- What is wrong with settings that have the right types, or nil.
local function settings_problem(settings, origins)
  if settings.name == "" then
    return "option 'name' is an empty text: name the node, or leave it out for a random one"
  end
  local empty = secret.empty_place(settings, origins, config.has_empty_secret())
  -- The addresses decide nothing, because the script can listen or connect later. A simulation forces `insecure`.
  local allows_plain_links = not settings.keys or settings.accept_plain
  local depends_on_secret = settings.insecure and allows_plain_links
  if empty and depends_on_secret and not core.is_simulated then
    return ("%s is empty, so with 'insecure' nothing would authenticate this node's links; give the secret, or do not set it"):format(empty)
  end
  for _, option in ipairs({ "name", "channel", "data" }) do
    if settings[option] and settings[option]:find("\0", 1, true) then
      return ("option '%s' has a zero byte"):format(option)
    end
  end
  for _, address in ipairs(urls.is_tcp(settings) and list_of(settings.advertise) or {}) do
    local problem = urls.problem(address)
    if problem then
      return "option 'advertise': " .. problem
    elseif settings.cluster and #address > 127 then
      return ("option 'advertise': a cluster stores addresses of up to 127 bytes, not %d"):format(#address)
    end
  end
  for _, name in ipairs({ "http_links", "http_keys", "dashboard_actions" }) do
    if settings[name] and not settings.http then
      return ("option '%s' needs an address: add --http :8080, or the option http"):format(name)
    end
  end
  if settings.http_keys == "" then
    return "option 'http_keys' is empty: name a PEM file, or leave it out"
  end
  return type(settings.transport) == "table" and transport.problem(settings.transport)
    or tls.problem(settings)
    or admin.problem(list_of(settings.admin), settings.keys ~= nil)
    or settings.cluster and cluster_settings.problem(settings.cluster, #list_of(settings.listen) > 0, origins)
    or data.problem(settings)
end

-- The options `trace` and `http`.
local function start_monitor(node, settings)
  if settings.trace then
    require("holt.monitor.inspect").start(node)
  end
  if not settings.http and (settings.api or settings.api_tokens) then
    error(errors.new("invalid", "the API needs an address: add --http :8080, or the option http. To serve the API beside your own "
      .. "routes, give api or api_tokens to node:http, and not to the node"), 0)
  elseif settings.http then
    local is_outside = not core.address_is_local(settings.http) -- on this machine, `insecure` is about the links alone
    local keys = settings.http_keys or (is_outside and settings.keys ~= nil)
    local web = node:http({ listen = settings.http, dashboard = true, tls = keys, api = settings.api, api_tokens = settings.api_tokens,
      insecure = is_outside and not keys and settings.insecure, reuse_port = settings.http_reuse_port,
      links = settings.http_links, trusted_proxies = list_of(settings.trusted_proxies), dashboard_actions = settings.dashboard_actions })
    node[fields.HTTP_ADDRESS] = web.url:match("//(.*)")
    core.log("info", ("%s: dashboard at %s/dashboard"):format(node.name, web.url))
  end
end

-- An option of `cluster` that stands at the top level; of several, the first by name.
local function misplaced_option(given)
  local first
  for name in next, given do
    if cluster_settings.RULES[name] and not config.rules[name] and (not first or name < first) then
      first = name
    end
  end
  return first
end

---The settings of a node with these options of the script. It opens nothing.
---@param given table
---@return table<string, any> settings
---@return table<string, string> origins
---@return string|nil problem What is wrong with them.
function M.settle(given)
  local settings, origins = config.resolve(given)
  cluster_settings.merge(settings)
  under_test.decline_address(settings, origins, given)
  data.apply_default(settings, origins)
  return settings, origins, settings_problem(settings, origins)
end

---Make a node. Wrong options raise at the caller's line; an address that cannot be used raises its error table.
---@param given? table
---@return holt.Node
function M.new(given)
  if M.refusal then
    error(M.refusal, 2)
  end
  local misplaced = type(given) == "table" and misplaced_option(given)
  if misplaced then
    error(("holt.node: unknown option '%s'; it belongs in cluster = { %s = … }"):format(misplaced, misplaced), options.script_level())
  end
  given = options.check("holt.node", given, config.rules)
  if given.defaults then -- It has no effect, so a reload that removes it must not ask for a restart.
    given = tables.merged(given)
    given.defaults = nil
  end
  if M.adjust then
    given = M.adjust(given)
  end
  local kept = reload.node(given)
  if kept then
    local schema = kept[fields.SETTINGS].schema
    if schema then
      require("holt.node.schema").renew(kept, given.schema or schema)
    end
    return kept
  end
  local settings, origins, problem = M.settle(given)
  local plan = codec.plan(settings)
  if problem then
    error("holt.node: " .. problem, 2)
  elseif given.log_level or origins.log_level == "file" then -- the program has set the level of a flag or a variable at its start
    core.log_level(settings.log_level)
  end
  local shared_secret, proxy = secret.take(settings, origins), secret.take_proxy(settings)
  local node = setmetatable({ [fields.ORIGINS] = origins, [fields.SETTINGS] = settings }, Node)
  node[peers.KEY], node[peers.GIVEN_UP], node[fields.ADDRESSES], node[fields.LISTENERS] = {}, {}, {}, {}
  node[peers.CHANGED], node[fields.LINK_PORTS] = wait_queue.new(), {}
  cluster.attach(node, settings)
  node.cluster_settings.needs_data = data.is_undecided(settings) -- Journals and offline maps then refuse to open.
  node._is_data_new = data.is_new(settings)
  node.journals_open = {}
  node._started_at = core.now()
  node.events = emitter.new("node.events", events.NODE_EVENTS, function(name, count)
    events.listens(node, name, count)
  end)
  local given_to_core = setmetatable({ secret = shared_secret, readers = node.backend.readers }, { __index = settings })
  given_to_core.cluster = cluster_settings.for_core(settings)
  if settings.keys then
    local text, unreadable = tls.read(settings.keys)
    if not text then
      error("holt.node: " .. unreadable.message, 2)
    end
    given_to_core.keys_text = tls.with_saved_lists(text, settings.data)
    node[fields.KEYS] = text
  end
  if type(settings.transport) == "table" then
    given_to_core.transport_box = transport.new(settings.transport)
  elseif urls.is_tcp(settings) and urls.has_keys(settings) then
    given_to_core.urls_box = transport.for_urls(function(dial, address)
      return require("holt.http.links").dial(dial, address, settings, proxy)
    end)
  end
  local box, err = core.node_new(given_to_core, node, events.dispatch)
  if not box then
    error("holt.node: " .. cluster_settings.advise(err), 2)
  end
  node[1] = box
  tables.assign(node, core.node_identity(node))
  node.events.source = node
  data.log_place(node)
  if settings.schema then
    require("holt.node.schema").attach(node, plan.customs)
  end
  for id, custom in pairs(plan.customs) do
    core.node_codec(node, id, custom.encode, custom.decode)
  end
  core.node_use_codec(node, plan.default)
  core.node_use_codec(node, MSGPACK, "_holt.owners.>")
  core.node_use_codec(node, MSGPACK, "_holt.inspect.*") -- whatever codec the script has
  admin.start(node, list_of(settings.admin))
  layers.created(node)
  for _, rule in ipairs(plan.subjects) do
    core.node_use_codec(node, rule[2], rule[1])
  end
  nodes.open[node] = true
  exit.guard_nodes()
  otlp.node_name = otlp.node_name or node.name
  handlers.attach(node)
  startup.begin(node, settings.start_timeout or defaults.node.start_timeout, settings.buffer_bytes or core.node_defaults().buffer_bytes)
  watchdog.set_watch()
  local is_monitored, why = pcall(scope.within, nil, start_monitor, node, settings)
  if not is_monitored then
    give_up(node, type(why) == "string" and (why:gsub("^.-:%d+: node:http:", "option 'http' (--http):")) or why)
  end
  for _, address in ipairs(list_of(settings.listen)) do
    local ok, actual = core.node_listen(node, address)
    if not ok then
      give_up(node, actual)
    end
    table.insert(node[fields.ADDRESSES], actual)
    links.watch_keys(node)
    core.go(function() -- the script sets its handlers first
      node.events:fire("listening", actual)
    end)
  end
  node[peers.HAS_CONNECT] = #list_of(settings.connect) > 0
  for _, address in ipairs(lists.joined(list_of(settings.connect), list_of(settings.cluster and settings.cluster.join))) do
    local peer, failure = node:connect(address)
    if not peer then
      give_up(node, failure)
    end
  end
  config.take()
  reload.made(node, given)
  if M.on_new then
    scope.within(nil, M.on_new, node)
  end
  return node
end

---Set by `holt run`: told of each node the script makes.
---@type nil|fun(node: holt.Node)
M.on_new = nil

---Set for a dry run of a script: gives the options that replace those of the script.
---@type nil|fun(given: table): table
M.adjust = nil

---Set while a topology file is read: the error that making a node raises.
---@type string|nil
M.refusal = nil

M.all = nodes.all

-- Set while the process ends on purpose, as after a signal: code that still waits or writes then raises errors.
M.is_ending = false

---Whether a raised value is the error of a call when this node closes, or the other nodes close at the same time: as an error table, or as
---a text made from one. None is once code that held the loop was ended by an error: that one has to be told.
---@param value any
---@return boolean
function M.is_end(value)
  if core.was_interrupted() then
    return false
  end
  for code in (M.is_ending and errors.text(value) or ""):gmatch("%[([%l_]+)%]") do
    if errors.is_transient({ code = code }, "closed", "canceled", "no_responder", "unreachable") then
      return true
    end
  end
  return false
end

---A handler or task raised: its own node hears it, a task that belongs to none is told to all.
---@param value any
---@param traceback string
---@param what string
---@param owner? holt.Node
---@return boolean is_unhandled
function M.report(value, traceback, what, owner)
  if M.is_end(value) then
    core.log("info", ("%s ends because its node has closed: %s"):format(what, errors.text(value)))
    return false
  end
  return events.raised(value, traceback, what, owner)
end

core.set_error_sink(M.report)

return M
