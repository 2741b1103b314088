--- `node:http`: the routes of a server, as a script sets them.
--
-- After a reload the same address gives the same server, with its connections. The new run's routes take the place of the old ones
-- when it has succeeded; a server that it does not ask for is closed.
--
-- While its node drains, a server with the routes of the monitor goes on listening: /ready and the script's routes answer 503.
-- A server on a shared port does not, since the system would go on giving it a share of the connections.
-- @module holt.http.web
local Server = require("holt.http.server")
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local closing = require("holt.util.closing")
local connections = require("holt.script.connections")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local native = require("holt.util.native")
local options = require("holt.util.options")
local origins = require("holt.http.origins")
local records = require("holt.script.records")
local responses = require("holt.http.response")
local route_list = require("holt.http.route_list")
local router = require("holt.http.router")
local scope = require("holt.script.scope")
local secret = require("holt.util.secret")
local show = require("holt.util.show")

local M = {}

local RULES = {
  listen = { "string", example = 'listen = ":8080"', default = "127.0.0.1:8080" },
  reuse_port = { "boolean", default = false },
  tls = { "boolean|string|table" },
  insecure = { "boolean" },
  monitor = { "boolean" },
  dashboard = { "boolean" },
  dashboard_actions = { "boolean" },
  api = { "boolean" },
  api_tokens = { "string" },
  token = { "string", is_hidden = true },
  origins = { "list" },
  links = { "boolean|string" },
  trusted_proxies = { "list" },
  max_connections = { "integer", min = 1, default = defaults.web.max_connections },
  max_waiting = { "integer", min = 0, default = defaults.web.max_waiting },
  max_header_bytes = { "integer", min = 256, max = 1 << 20, default = defaults.web.max_header_bytes },
  max_body_bytes = { "integer", min = 0, max = 1 << 30, default = defaults.web.max_body_bytes },
  read_timeout = { "seconds", min = 0.01, default = defaults.web.read_timeout },
  write_timeout = { "seconds", min = 0.01, default = defaults.web.write_timeout },
  idle_timeout = { "seconds", min = 0.01, default = defaults.web.idle_timeout },
  handler_timeout = { "seconds", min = 0.01, default = defaults.web.handler_timeout },
}
local TLS_RULES = { certificate = { "string" }, key = { "string" } }
local SUBJECT_RULES = { hear = { "string|list" }, emit = { "string|list" } }
local FEED_RULES = { map = { "any" }, key = { "any" } }
local WEBSOCKET_RULES = { protocols = { "list" } }
local FORM_RULES = { origins = { "list" } }
local LINKS_PATH = "/holt"
local UNRESERVED = { ["/"] = true, ["/live"] = true } -- Paths of the monitor that any route of the script takes, a wildcard too.
local NO_LINKS = "this port takes no links; start that node with --http-links, or give node:http the option links = true"
local OPEN_API = "visitors of this route could use the API on its port; give the server api_tokens, or move the API to --http"
local OPEN_MONITOR = "visitors of this route could read the node's state on its port; set a token (HOLT_HTTP_TOKEN), "
  .. "or move monitor and dashboard to --http"
local NIL_FILTER = "web:before: this filter has returned nil, so the request got 403; return true to continue, or false to refuse"
local FOREIGN_FORM = "a POST from a page of another site (Origin: %s) got 403; to accept a site's forms, list it in the route's "
  .. 'option origins, with its scheme: "https://pay.example"'
local ORIGIN_SHOWN = 200 -- bytes
local LAST_ANSWERS = 0.2 -- seconds for the answers to requests that a drain has canceled
local BUSY = { reading = true, handling = true, sending = true }

local servers = setmetatable({}, { __mode = "k" }) -- node -> its servers, as a set

-- The script's routes, by handler. No server owns this table, because a reload moves the routes of a kept module to the new server.
local script_routes = setmetatable({}, { __mode = "k" }) ---@type table<function, { place: string, origins?: string[] }>

local function setting(node, name)
  return (node:settings()[name] or {}).value
end

local function close(server, timeout, spared)
  server:close(timeout, spared)
  servers[server.node][server] = nil
  server.on_links(server, false)
end

--- Routes -------------------------------------------------------------------------------------------------------------

---@class holt.Web
local Web = {}
Web.__index = Web

local function check_self(self, name)
  if getmetatable(self) ~= Web then
    error(("web:%s: call it with a colon, on the object that node:http returned"):format(name), 3)
  end
end

local function is_serving(self)
  return not self.server.is_closed
end

-- A function of the script, with its calls recorded. Any other value stays as it is.
local function recorded(self, kind, name, f)
  f = callable.to_function(f)
  if type(f) ~= "function" or options.is_own(f) then
    return f
  end
  local record = records.of(self.node, kind, name, f)
  records.tie(record, self, is_serving)
  if kind == "route" then
    return function(...)
      return invoke.ask(record, f, ...)
    end
  end
  local owner = scope.current()
  return function(stream, ...)
    local _ <close> = connections.track(owner, name, stream)
    return invoke.call(record, f, stream, ...)
  end
end

local function add(self, name, method, path, handler, form_origins)
  if type(handler) ~= "function" then
    error(("web:%s: the handler must be a function, got %s"):format(name, type(handler)), 3)
  end
  local problem = self.settings.route_problem or self.routes:add(method, path, handler)
  if problem then
    error(("web:%s: %s"):format(name, problem), 3)
  end
  script_routes[handler] = { place = options.script_line() or "script", origins = form_origins }
end

for name, method in pairs({ get = "GET", put = "PUT", patch = "PATCH", delete = "DELETE" }) do
  Web[name] = function(self, path, handler)
    check_self(self, name)
    add(self, name, method, path, recorded(self, "route", ("%s %s"):format(method, path), handler))
    return self
  end
end

for name, method in pairs({ post = "POST", any = "*" }) do
  Web[name] = function(self, path, handler, opts)
    check_self(self, name)
    local form_origins
    if type(opts) == "table" then -- Any other value is surplus, such as a second result of the call that has made the handler.
      form_origins = options.check("web:" .. name, opts, FORM_RULES).origins
    end
    add(self, name, method, path, recorded(self, "route", ("%s %s"):format(method, path), handler), form_origins)
    return self
  end
end

---Pass on the results of a filter. A nil without an error comes from a check that has failed, as in `return known[token]`.
---@param place string That of the filter.
---@param ... any
---@return any ...
local function verdict(place, ...)
  local status, err = ...
  if select("#", ...) == 0 then
    return true
  elseif status == nil and err == nil then
    options.warn(NIL_FILTER, place)
    return false
  end
  return ...
end

function Web:before(f)
  check_self(self, "before")
  f = callable.to_function(f)
  if type(f) ~= "function" then
    error("web:before: expected a function, got " .. type(f), 2)
  end
  local place = core.place_of(f)
  local filter = recorded(self, "route", "web:before", f)
  self.routes:add(nil, nil, function(request)
    return verdict(place, filter(request))
  end)
  return self
end

function Web:files(path, folder)
  check_self(self, "files")
  if type(folder) ~= "string" or not core.real_path(folder .. "/") then
    error(("web:files: there is no directory %s, relative to %s"):format(tostring(folder), core.real_path(".")), 2)
  end
  local handler, prefix = require("holt.http.files")(folder), tostring(path):gsub("/$", "")
  add(self, "files", "GET", prefix .. "/*file", handler)
  if prefix ~= "" then
    add(self, "files", "GET", prefix, handler)
  end
  return self
end

-- A function as it is; for subjects or a key, that method of their bridge or feed. The second result is the feed.
local function handler_of(self, name, path, given, rules, method)
  if callable.is(given) then
    return given
  elseif given == nil then
    error(('web:%s: expected a function, or subjects such as { hear = "sensors.>" }, after the path'):format(name), 3)
  elseif type(given) == "table" and rawget(given, "kind") == "map" then
    error(('web:%s: a feed needs a shared map and a key, as in { map = node:map("parcels"), key = ":id" }'):format(name), 3)
  elseif type(given) == "table" and (given.map ~= nil or given.key ~= nil) then
    options.check("web:" .. name, given, FEED_RULES)
    local key = recorded(self, "route", ("key of %s"):format(path), given.key)
    local feed, problem = require("holt.http.key_feed").new(path, given.map, key)
    if not feed then
      error(("web:%s: %s"):format(name, problem), 3)
    end
    return function(sink, request) feed[method](feed, sink, request) end, feed
  end
  local subjects = options.check("web:" .. name, type(given) == "string" and { hear = given } or given, rules)
  local bridge, problem = require("holt.http.bridge")(self.node, subjects)
  if not bridge then
    error(("web:%s: %s"):format(name, problem), 3)
  end
  return function(sink)
    bridge[method](bridge, sink)
  end
end

function Web:websocket(path, given, opts)
  check_self(self, "websocket")
  local handler, feed = handler_of(self, "websocket", path, given, SUBJECT_RULES, "serve")
  local protocols = options.check("web:websocket", opts, WEBSOCKET_RULES).protocols
  require("holt.http.socket").check_protocols("web:websocket", protocols)
  local route = { path = path, origins = self.settings.origins, protocols = protocols }
  handler = recorded(self, "connection", ("websocket %s"):format(path), handler)
  handler = require("holt.http.websocket").route(handler, route)
  add(self, "websocket", "GET", path, feed and feed:admitting(handler) or handler)
  return self
end

function Web:events(path, given)
  check_self(self, "events")
  local handler, feed = handler_of(self, "events", path, given, { hear = SUBJECT_RULES.hear }, "feed")
  handler = recorded(self, "connection", ("events %s"):format(path), handler)
  handler = require("holt.http.events")(handler, self.settings.origins)
  add(self, "events", "GET", path, feed and feed:admitting(handler) or handler)
  return self
end

function Web:close(opts)
  check_self(self, "close")
  local deadline = core.now() + (arguments.trailing_timeout("web:close", opts) or drain.timeout_of(self.node))
  closing.complete(function()
    close(self.server, math.max(0, deadline - core.now()))
    scope.remove(self)
  end)
end

Web.__close = closing.metamethod(Web.close)

function Web:__tostring()
  return ("holt.web (%s)"):format(self.url)
end

local function is_link(request)
  return request.headers["sec-websocket-protocol"] == "holt"
end

local function no_route(self, request, path)
  if is_link(request) then
    local links = self.settings.links
    return self.server:refusal(404, links and ("this port takes links at " .. links) or NO_LINKS)
  end
  local allowed = {}
  self.routes.router:find("", path, allowed)
  self.built_in:find("", path, allowed)
  if not next(allowed) then
    return self.server:refusal(404, "there is no route for " .. request.path)
  end
  local methods = table.concat(lists.keys(allowed), ", ")
  return self.server:refusal(405, ("%s takes %s"):format(request.path, methods), { Allow = methods })
end

-- The script's routes come first, but one with parameters does not hide /metrics and its like.
local function route_of(self, method, path)
  local route, params = self.routes.router:find(method, path)
  if not route or route.names[1] and (self.reserved[path] or self.settings.api and path:find("^/v1/")) then
    local own, its_params = self.built_in:find(method, path)
    route, params = own or route, own and its_params or params
  end
  return route, params
end

local function is_built_in(self, route, path)
  return route ~= nil and route == self.built_in:find("GET", path)
end

local function is_served_in_drain(self, route, path)
  if path == "/live" then
    return is_built_in(self, route, path)
  end
  return route ~= nil and self.reserved[path]
end

---Who answers a request: the script, an operation of the API, or holt itself (probes, metrics, the dashboard's page, links).
---@alias holt.RouteOwner "script"|"api"|"holt"

local function route_and_owner(self, request, path)
  local route = route_of(self, request.method, path)
  if route and self.is_api[route.handler] then
    return route, "api"
  elseif is_built_in(self, route, path) or is_link(request) then
    return route, "holt"
  end
  return route, "script"
end

-- Whether code of the script runs for this request, and may read. The API's reads have their own barriers. Probes and metrics
-- must answer at once, also at a member that lags.
local function needs_barrier(self, route, path)
  if route and self.is_api[route.handler] then
    return self.routes.filters[1] ~= nil
  end
  return not is_built_in(self, route, path)
end

local function answer(self, request, path, connection)
  local route, params = route_of(self, request.method, path)
  if self.link_route and path == self.settings.links and is_link(request) then -- A page may have the same path.
    route, params = self.link_route, {}
  end
  if self.server.is_closed and connection.since_request > self.server.drained_at and not is_served_in_drain(self, route, path) then
    return self.server:refusal(503, "the server is closing", responses.RETRY_SOON, "closed")
  end
  connection.web, connection.route = self, route
  request.params, connection.label = params, route and route.label or "web:before"
  local own = route and script_routes[route.handler]
  if own and request.method == "POST" and origins.is_foreign_form(request.headers, own.origins or self.settings.origins) then
    local origin = show.line(show.cut(request.headers.origin or "null", ORIGIN_SHOWN))
    options.warn(FOREIGN_FORM:format(origin), ("%s: %s"):format(own.place, route.label))
    return self.server:refusal(403, "this route takes no forms from other sites")
  end
  if self.node.cluster_settings.has_cluster and needs_barrier(self, route, path) then
    core.hold_outside_input(self.node)
  end
  connection.is_in_script = true
  local filters = self.routes.filters
  for i = 1, #filters do
    local status, body, headers = filters[i](request)
    if status == false then
      return self.server:refusal(403, "this request is not allowed")
    elseif status ~= true then
      return status, body, headers
    end
  end
  connection.is_in_script = own ~= nil
  if not route then
    return no_route(self, request, path)
  end
  if self.is_api[route.handler] then
    if self.settings.route_problem and self.routes:has_routes() then -- A reload has brought the API to the routes of a kept module.
      return self.server:refusal(403, "on a port with routes of the script, the API needs tokens (api_tokens)", nil, "denied")
    end
    return route.handler(request, connection)
  end
  return route.handler(request)
end

--- Servers ------------------------------------------------------------------------------------------------------------

local function key_files_of(node, given)
  if given == true then
    return { setting(node, "keys") or error("node:http: tls = true uses the node's TLS keys, but the node has none; "
      .. "start it with --keys FILE, or write tls = { certificate = FILE, key = FILE }", 3) }
  elseif type(given) ~= "table" then
    return { given or nil }
  end
  options.check("node:http: option 'tls'", given, TLS_RULES)
  return { given.certificate or error("node:http: option 'tls' needs a certificate", 3), given.key }
end

-- Why a server must not listen beyond loopback, as the end of a message, or nil. With `insecure`, API tokens may guard the monitor too.
local function lack_of(settings)
  local has_monitor_token = settings.token or settings.insecure and settings.api_tokens
  if not settings.tls and not settings.insecure then
    return "without TLS; give it keys (option 'tls', --keys), or allow that (insecure = true, --insecure)"
  elseif settings.api and not settings.api_tokens then
    return "and let anyone use the API; give it tokens (api_tokens, --api-tokens FILE)"
  elseif settings.monitor and not has_monitor_token then
    return "and show the node's state to anyone; set a token (HOLT_HTTP_TOKEN), which /health, /live and /ready do not ask for"
  end
end

-- Why the script must not add routes to a server, or nil. Routes bring visitors to the port, and a proxy can make them look local.
local function route_problem_of(settings, given)
  if settings.api_tokens then
    return nil
  elseif settings.api then
    return OPEN_API
  elseif not settings.token and (given.monitor or settings.dashboard) then
    return OPEN_MONITOR
  end
end

local function settings_of(given)
  local settings = {}
  for name, rule in pairs(RULES) do
    settings[name] = given[name] == nil and rule.default or given[name]
  end
  settings.max_waiting = given.max_waiting or math.max(settings.max_waiting, settings.max_connections)
  if type(settings.links) == "boolean" then
    settings.links = settings.links and LINKS_PATH or nil
  end
  local problem = not settings.listen:find("^unix:") and core.address_problem(settings.listen)
  if problem then
    error(errors.new("bad_address", "HTTP: " .. problem), 0)
  elseif settings.reuse_port and not settings.listen:find("^[^/]*:0*[1-9]%d*$") then
    error(errors.new("bad_address", ('HTTP: nodes can share only a fixed TCP port, such as ":8080", not %s'):format(settings.listen)), 0)
  end
  local token = secret.read("token", settings.token and { option = "token", text = settings.token } or { env = "HOLT_HTTP_TOKEN" })
  settings.token, settings.is_local = token ~= "" and token or nil, core.address_is_local(settings.listen)
  if settings.dashboard_actions and not settings.api_tokens then
    error(errors.new("invalid", "the dashboard's actions need the tokens of the API; add api_tokens (--api-tokens FILE)"), 0)
  elseif settings.dashboard_actions and settings.api == false then
    error(errors.new("invalid", "the dashboard's actions are requests to the API; remove api = false, or dashboard_actions"), 0)
  end
  if token == "" and (settings.monitor or settings.dashboard) and not settings.api_tokens then
    local text = "%s is empty, so HTTP at %s would show the node's state without a token; give the token, or do not set it"
    error(errors.new("insecure", text:format(given.token and "the option 'token'" or "HOLT_HTTP_TOKEN", settings.listen)), 0)
  end
  settings.dashboard = settings.dashboard or settings.dashboard_actions
  settings.monitor = settings.dashboard or settings.monitor or settings.monitor == nil and settings.is_local
  settings.api = settings.api or settings.api == nil and settings.api_tokens ~= nil
  local lack = not settings.is_local and lack_of(settings)
  if lack then
    error(errors.new("insecure", ("HTTP at %s would be open to other machines %s"):format(settings.listen, lack)), 0)
  end
  settings.route_problem = route_problem_of(settings, given)
  return settings
end

-- The server that a former run of the script has at this address.
local function inherit(node, settings, key_files, run)
  for server in pairs(servers[node]) do
    if run and server.run and scope.precedes(server.run, run) and server.settings.listen == settings.listen and not server.is_closed then
      if (#server.key_files == 0) ~= (#key_files == 0) then
        error("node:http: switching TLS on or off needs a restart", 3)
      elseif server.settings.reuse_port ~= settings.reuse_port then
        error("node:http: switching reuse_port on or off needs a restart", 3)
      end
      return server
    end
  end
end

local function is_node_ending(reason)
  return reason == "stop" or reason == "close"
end

-- The connections that these routes have at work. When the node drains, also a request that has begun to arrive, and a stream that ends.
-- During the last call of a shared port, all connections.
local function each_busy(self, visit)
  for connection in pairs(self.server.connections) do
    local is_own = connection.state == "reading" and self.server.is_closed or connection.web == self
    local is_busy = is_own and (BUSY[connection.state] or connection.is_canceled) or self.server.is_last_call
    if is_busy and connection.since_request <= (self.server.drained_at or math.huge) and visit(connection) then
      return true
    end
  end
end

---@param self table
---@param visit holt.WorkVisitor
---@param handlers? table<function, true> Only the requests of these routes.
local function show_requests(self, visit, handlers)
  return each_busy(self, function(connection)
    if not handlers or connection.route and handlers[connection.route.handler] then
      return visit(connection.current, "the handler of %s", connection.label or "an HTTP request")
    end
  end)
end

local ROUTES ---@type holt.ResourceKind
ROUTES = scope.kind({
  name = "route",
  start = function(self)
    local server = self.server
    if server.web and server.web ~= self then
      self.routes:succeed(server.web.routes)
    end
    server.web, server.key_files = self, self.key_files
    server:configure(self.settings)
    server.answer = function(request, path, connection)
      return answer(self, request, path, connection)
    end
    server.route_of = function(request, path)
      return route_and_owner(self, request, path)
    end
    server.has_keys_in = function(method, path)
      local route = route_of(self, method, path)
      return route ~= nil and self.is_api[route.handler]
    end
    server.has_built_in = function(path)
      local route = route_of(self, "GET", path)
      return is_built_in(self, route, path)
    end
    server:start()
    server.on_links(server, self.settings.links ~= nil)
  end,
  drain = function(self, reason)
    if reason == "reload" and self.server.web == self and not self.server.is_closed and scope.is_stashed(self) then
      scope.remove(self)
      scope.add_to(scope.process, ROUTES, self, self.node)
    elseif (self.server.web or self) == self then -- else the next run has taken the server, or the former one keeps it
      self.routes.is_final = true
      self.server:drain(self.server.web ~= nil and self.settings.monitor and is_node_ending(reason))
    end
  end,
  work = function(self, visit)
    return show_requests(self, visit)
  end,
  cancel = function(self, spared, reason)
    self.spared = {}
    each_busy(self, function(connection)
      if spared[connection.current] then
        self.spared[connection.current] = true
      elseif is_node_ending(reason) and not connection.is_canceled then
        connection.is_canceled = true
        connection.task:cancel()
      end
    end)
  end,
  close = function(self)
    if (self.server.web or self) == self then
      close(self.server, LAST_ANSWERS, self.spared)
    end
  end,
})

---What a server needs from the layers above it.
---@class holt.WebHooks
---@field on_error fun(value: any, traceback: string, what: string, owner: holt.Node) A handler has raised an error.
---@field on_links fun(server: holt.HttpServer, takes_links: boolean)
---@field settings_of fun(node: holt.Node): table
---@field look_at_tokens fun(path: string)
---@field monitor_routes fun(node: holt.Node, settings: holt.WebOptions, own_routes: holt.RouteList): table<string, function>
---@field api_routes fun(node: holt.Node, settings: holt.WebOptions): { method: string, path: string, handler: function }[]

---Raises like holt.node: wrong options at the caller's line, an address or keys that cannot be used as an error table.
---@param node holt.Node
---@param given holt.WebOptions|nil
---@param hooks holt.WebHooks
---@return holt.Web
function M.new(node, given, hooks)
  local settings = settings_of(options.check("node:http", given, RULES))
  if not node:is_open() then
    error(errors.new("closed", "node:http: the node is closed"), 0)
  end
  local links = settings.links and require("holt.http.links")
  arguments.refuse_if("node:http", links and links.problem(settings, node, hooks.settings_of(node)))
  servers[node] = servers[node] or {}
  local key_files, run = key_files_of(node, settings.tls), scope.current()
  local api_routes = settings.api and hooks.api_routes(node, settings) or {}
  local server = inherit(node, settings, key_files, run)
    or assert(Server.new(node, settings, key_files, native("holt.http.wire", "node:http", 2)))
  servers[node][server], server.run, server.on_error, server.on_links = true, run, hooks.on_error, hooks.on_links
  server.look_at_tokens = hooks.look_at_tokens
  local self = setmetatable({ node = node, server = server, settings = settings, key_files = key_files, address = server.address,
    built_in = router(), reserved = {}, is_api = {},
    url = (key_files[1] and "https://" or "http://") .. server.address }, Web)
  self.routes = route_list.new(function(handlers, visit)
    return show_requests(self, visit, handlers)
  end)
  for path, handler in pairs(settings.monitor and hooks.monitor_routes(node, settings, self.routes) or {}) do
    self.built_in:add("GET", path, handler)
    self.reserved[path] = not UNRESERVED[path]
  end
  if links then
    self.link_route = { label = "GET " .. settings.links, names = {}, handler = links.route(node, server) }
    self.built_in:add("GET", settings.links, self.link_route.handler)
  end
  for _, route in ipairs(api_routes) do
    self.built_in:add(route.method, route.path, route.handler)
    self.is_api[route.handler] = true
  end
  scope.add(ROUTES, self, node)
  return self
end

---The servers of a node, as a set.
---@param node holt.Node
---@return table<holt.HttpServer, true>
function M.servers(node)
  return servers[node] or {}
end

options.take_none(Web, "web:", "get put patch delete before files events")

return M
