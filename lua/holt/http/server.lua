--- The listener of an HTTP server and its connections: how many, how long, with which keys.
--
-- - A connection is idle, at `work` on a request (`max_connections`), or `waiting` in a long poll or a stream (`max_waiting`).
--   Idle connections use the places that the others leave free. Together they leave the node some of its file descriptors.
-- - At a limit, the connection that has waited longest for a request makes room, so slow senders lock no client out.
--   If there is none, the new connection or request gets 503. Neither takes longer with more connections.
-- - Draining: idle connections and streams end, requests under way are answered.
--   On a shared port the other nodes get the new connections at once, and those that this node has may begin one more request.
-- - Closing: no new connections; requests that are still under way after the time-out are canceled.
-- @module holt.http.server
local Connection = require("holt.http.connection")
local Lru = require("holt.http.lru")
local core = require("holt.core")
local errors = require("holt.errors")
local log_limit = require("holt.script.log_limit")
local read_files = require("holt.net.tls").read_all
local responses = require("holt.http.response")
local scope = require("holt.script.scope")
local tls = require("holt.link.tls")
local tls_secret = require("holt.util.tls_secret")
local wait_queue = require("holt.util.wait_queue")

local EVICTABLE = { idle = true, reading = true, leaving = true }
local FILES_SPARE = 1024 -- descriptors that the server leaves to the node, and waiting connections to requests; a quarter if that is less
local OPTIONS = { work = "max_connections", waiting = "max_waiting" }
local WORDS = { work = "requests under way", waiting = "long polls and streams", open = "connections" }
local REFUSALS_MAX = 64 -- connections beyond the limit that are told so at a time; more are reset
local GRACE = 0.1 -- seconds that a connection has for its request before it may have to make room
local LAST_CALL = 0.25 -- seconds in which a connection to a shared port may begin that request
local DAY = 24 * 3600
local SOON = 14 * DAY -- before a certificate ends; clients of ACME renew earlier

-- The code of a refusal by its status; any other is `invalid`. Clients act on these codes: they would take `not_found` for a missing
-- entry and not for a wrong path, and they repeat a request that has not arrived (408) only after `unreachable`.
local CODES = { [403] = "denied", [408] = "unreachable", [413] = "too_large", [414] = "too_large", [431] = "too_large",
  [500] = "internal", [503] = "limit", [504] = "unknown" }

---@class holt.HttpServer
---@field node holt.Node
---@field on_error fun(value: any, traceback: string, what: string, owner: holt.Node)
---@field on_links fun(server: holt.HttpServer, takes_links: boolean) Tells the node whether links may come in here.
---@field settings holt.WebOptions
---@field address string
---@field is_last_call? boolean It has left a shared port, and still takes requests.
---@field wire table The module holt.http.wire.
---@field used { open: integer, idle: integer, work: integer, waiting: integer } Connections in all, and by their place.
---@field evictable { open: holt.Lru, work: holt.Lru } The connections that may have to make room, for each limit.
---@field departed holt.WaitQueue Woken when a connection has ended.
---@field expires? integer The earliest end in the chain of its certificate, in seconds since 1970.
---@field keys_problem? string Why it keeps its former keys.
---@field socket_warnings? holt.LogLimit
---@field answers table<integer, integer> How many had each status.
---@field answer fun(request: holt.HttpRequest, path: string, connection: holt.HttpConnection): ... Set by its routes.
---@field route_of fun(request: holt.HttpRequest, path: string): holt.Route?, holt.RouteOwner Set by its routes.
---@field has_keys_in fun(method: string, path: string): boolean Set by its routes: the path has names of data, not of files.
---@field look_at_tokens fun(path: string) Set by its routes: notice changes of the file of tokens.
---@field has_built_in fun(path: string): boolean Set by its routes: holt answers a GET of this path, not the script.
local Server = {}
Server.__index = Server

---@param status integer
function Server:count(status)
  self.answers[status] = (self.answers[status] or 0) + 1
end

---The answer to a request that the server itself refuses. On a port with the API it has a code, as the errors of operations do.
---@param status integer
---@param message string
---@param headers? table
---@param code? string Default: the usual code of the status.
---@return integer, table, table?
function Server:refusal(status, message, headers, code)
  local _, body = responses.refusal(status, message)
  if self.settings.api then
    body.code = code or CODES[status] or "invalid"
  end
  return status, body, headers
end

---Tell the node's `error` listeners, or the log, what a handler raised.
---@param label string Its route.
---@param raised holt.Raised
function Server:report(label, raised)
  self.on_error(raised.value, raised.traceback, "handler of " .. label, self.node)
end

--- Connections --------------------------------------------------------------------------------------------------------

local function forget(self, connection)
  if not connection.is_detached then
    connection.stream:close()
  end
  if self.connections[connection] then
    local used, place = self.used, self.connections[connection]
    self.connections[connection], used.open, used[place] = nil, used.open - 1, used[place] - 1
    self.evictable.open:remove(connection)
    self.evictable.work:remove(connection)
    self.departed:wake_all()
  end
end

---Note that a connection has entered a state, or has made progress in it.
---@param connection holt.HttpConnection
function Server:track(connection)
  local place, evictable = self.connections[connection], self.evictable
  if place and EVICTABLE[connection.state] then
    evictable.open:touch(connection)
    if place == "work" then
      evictable.work:touch(connection)
    end
  else
    evictable.open:remove(connection)
    evictable.work:remove(connection)
  end
end

local function run(self, connection, method, ...)
  connection.current = core.current()
  local ok, err = pcall(scope.as_work, method, connection, ...)
  forget(self, connection)
  if not ok then
    error(err, 0)
  end
end

-- How many files the process may have open.
local function files_max()
  local file <close> = io.open("/proc/self/limits")
  return tonumber(file and file:read("a"):match("Max open files +(%d+)") or "") or math.maxinteger
end

-- The limit for each kind of place, and what raises that limit.
local function limits_of(settings, files)
  local limits, spare = {}, math.min(FILES_SPARE, files // 4)
  for kind in pairs(WORDS) do
    local wanted = settings[OPTIONS[kind]] or settings.max_connections + settings.max_waiting
    local possible = files - (kind == "waiting" and 2 * spare or spare)
    if possible < wanted then
      limits[kind] = { most = possible, remedy = "ulimit -n" }
    else
      limits[kind] = { most = wanted, remedy = OPTIONS[kind] or "max_connections and max_waiting" }
    end
  end
  return limits
end

---Take the settings of the script's latest run.
---@param settings holt.WebOptions
function Server:configure(settings)
  self.settings, self.limits = settings, limits_of(settings, self.files_max)
end

-- Closes a connection if that is needed for one more of this kind. Returns the words of a refusal if there is no room.
local function make_room(self, kind)
  local limit = self.limits[kind]
  if self.used[kind] < limit.most then
    return nil
  end
  local now = core.now()
  local text = ("has %d %s, which is the limit (%s)"):format(limit.most, WORDS[kind], limit.remedy)
  if log_limit.is_due(self, kind) then
    core.log("warn", ("%s: HTTP at %s %s"):format(self.node.name, self.address, text))
  end
  local oldest = self.evictable[kind] and self.evictable[kind]:oldest()
  if not oldest or oldest.since >= now - GRACE then
    return ("the server %s; try again later"):format(text)
  end
  forget(self, oldest)
end

---Give a connection another place.
---@param connection holt.HttpConnection
---@param place "idle"|"work"|"waiting"
---@return string|nil refusal There is no room; the connection keeps its place.
function Server:move(connection, place)
  local used, before = self.used, self.connections[connection]
  if not before or before == place then
    return nil
  end
  local refusal = place ~= "idle" and make_room(self, place) or nil
  if not refusal then
    self.connections[connection], used[before], used[place] = place, used[before] - 1, used[place] + 1
  end
  return refusal
end

local function turn_away(self, connection, refusal)
  if self.refusing >= REFUSALS_MAX then
    return connection.stream:close(true)
  end
  self.refusing = self.refusing + 1
  core.go(function()
    run(self, connection, connection.refuse, 503, refusal)
    self.refusing = self.refusing - 1
  end)
end

local function accept(self)
  for stream in function() return self.listener:accept() end do
    local connection = Connection.new(self, stream)
    local refusal = make_room(self, "open")
    if refusal then
      turn_away(self, connection, refusal)
    else
      self.connections[connection], self.used.open, self.used.idle = "idle", self.used.open + 1, self.used.idle + 1
      connection.task = core.go(run, self, connection, connection.serve)
    end
  end
end

local function watch_connections(self)
  while true do
    local period = math.min(1, self.settings.handler_timeout / 4)
    core.doze(period, next(self.connections) and period or math.huge)
    if self.settings.api_tokens then
      self.look_at_tokens(self.settings.api_tokens)
    end
    local due = core.now() - self.settings.handler_timeout
    for connection in pairs(self.connections) do
      if connection.state == "handling" and connection.since < due then
        connection.is_overdue = true
        connection.task:cancel()
      elseif connection.recheck then
        connection.recheck()
      end
    end
  end
end

--- Keys ---------------------------------------------------------------------------------------------------------------

local function read_pem(key_files)
  if #key_files == 1 and tls_secret.is_folder(key_files[1]) then
    return tls_secret.read(key_files[1])
  end
  return read_files(key_files)
end

local function read_keys(node, key_files)
  local pem, err = read_pem(key_files)
  if not pem then
    return nil, err
  end
  local settings = node:settings()
  local link_keys = (settings.keys or {}).value
  if link_keys and key_files[1] == (settings.http_keys or {}).value then
    local problem = tls.http_keys_problem(node, link_keys, pem)
    if problem then
      return errors.fail("invalid", ("%s: %s"):format(key_files[1], problem))
    end
  end
  return pem
end

-- Returns the error, if they cannot be used.
local function use_keys(self, pem)
  local ok, err = self.listener:secure(pem)
  if not ok then
    return errors.new(err.code, ("%s: %s"):format(table.concat(self.key_files, " with "), err.message))
  end
  self.pem = pem
  self.expires = nil
  log_limit.reset(self, "expiry")
  for _, certificate in ipairs((core.keys_read(pem) or {}).certificates or {}) do
    if certificate.has_key and not self.expires then
      self.expires = certificate.chain_expires
    end
  end
end

---What to tell a person if the certificate ends soon. A node tells of its own certificate itself.
---@return string|nil
function Server:expiry_warning()
  if self.expires and self.expires < os.time() + SOON and self.settings.tls ~= true then
    return ("certificate of HTTPS at %s %s on %s; renew %s"):format(self.address, self.expires > os.time() and "ends" or "expired",
      os.date("!%Y-%m-%d %H:%M UTC", self.expires), self.key_files[1])
  end
end

local function warn_of_expiry(self)
  local warning = self:expiry_warning()
  if warning and log_limit.is_due(self, "expiry", DAY) then
    core.log("warn", ("%s: the %s"):format(self.node.name, warning))
  end
end

local function watch_keys(self)
  while true do
    warn_of_expiry(self)
    core.sleep(tls.interval)
    local pem, err = read_keys(self.node, self.key_files)
    if pem and pem ~= self.pem then
      err = use_keys(self, pem)
    end
    if err and err.message ~= self.keys_problem then
      core.log("warn", ("%s: HTTP at %s keeps its former keys, because the new TLS keys cannot be used: %s")
        :format(self.node.name, self.address, err.message))
    end
    self.keys_problem = err and err.message
  end
end

--- Life ---------------------------------------------------------------------------------------------------------------

---Begin to accept connections.
function Server:start()
  self.tasks = self.tasks or { core.go(accept, self), core.go(watch_connections, self), self.key_files[1] and core.go(watch_keys, self) }
end

local function end_connections(self)
  for connection in pairs(self.connections) do
    if connection.state == "idle" and not self.is_last_call or connection.state == "leaving" then
      connection.stream:close()
    elseif connection.state == "streaming" and not connection.is_canceled then
      connection.is_canceled = true
      connection.task:cancel()
    end
  end
end

-- Closing a listener resets the connections in its queue, although another node has the same port: so they are accepted first.
local function leave_shared_port(self)
  self.is_last_call, self.drained_at = true, math.huge
  self.listener:stop()
  accept(self)
  core.go_quiet(function()
    self.departed:wait_until(function() return not next(self.connections) end, core.now() + LAST_CALL)
    core.sleep(LAST_CALL / 10) -- a handler may have held the loop: requests that have arrived meanwhile are read
    self.is_last_call, self.drained_at = false, core.now()
    end_connections(self)
  end)
end

---Each connection ends behind its answer.
---@param keeps_listening boolean For probes.
function Server:drain(keeps_listening)
  if self.settings.reuse_port and self.tasks and not self.is_closed then
    leave_shared_port(self)
  elseif not keeps_listening then
    self.listener:close()
  end
  self.is_closed, self.drained_at = true, self.drained_at or core.now()
  end_connections(self)
end

---Close, and wait until the requests under way are answered; a handler that calls this is not waited for.
---@param timeout number
---@param spared? table<lightuserdata, true> Nor are these tasks.
function Server:close(timeout, spared)
  self:drain(false)
  local deadline, tasks = core.now() + timeout, { table.unpack(self.tasks or {}) }
  for _, task in ipairs(tasks) do
    task:cancel()
  end
  for connection in pairs(self.connections) do
    local current = connection.current
    tasks[#tasks + 1] = not (current and (current == core.current() or spared and spared[current])) and connection.task or nil
  end
  for _, task in ipairs(tasks) do
    task:join(math.max(0, deadline - core.now()))
  end
  for _, task in ipairs(tasks) do
    task:cancel()
  end
  core.sleep(0) -- in which those say 503
end

---@param node holt.Node
---@param settings holt.WebOptions With all defaults.
---@param key_files string[] None: no TLS.
---@param wire table
---@return holt.HttpServer|nil, holt.Error?
function Server.new(node, settings, key_files, wire)
  local self = setmetatable({ node = node, key_files = key_files, wire = wire, connections = {}, answers = {},
    used = { open = 0, idle = 0, work = 0, waiting = 0 }, files_max = files_max(), refusing = 0,
    departed = wait_queue.new() }, Server)
  self:configure(settings)
  self.evictable = { open = Lru.new(), work = Lru.new() }
  local pem, err = read_keys(node, key_files) -- without waiting: no event and no request may come before the script has set its handlers
  if not err then
    self.listener, err = core.listen(settings.listen, settings.reuse_port)
  end
  if self.listener and key_files[1] then
    err = use_keys(self, pem)
    if err then
      self.listener:close()
    end
  end
  if err then
    return nil, err
  end
  self.address = self.listener:address()
  return self
end

return Server
