--- `holt.net.listen`: a server is what one run of the script does with a port.
--
-- - With a handler each connection gets a task, which is work under way except while it waits in a read.
-- - A reload gives the port to the new run's server of the same address. Open connections stay with their handlers.
--   A server in `holt.stash` outlives its run.
-- - Draining: the port closes. A read that waits for a new request fails, so that the handler ends.
-- @module holt.net.server
local Connection = require("holt.net.connection")
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local connections = require("holt.script.connections")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local tls = require("holt.net.tls")

local M = {}

local SILENCE = 0.5 -- seconds that a drain waits for more of a request
local LOOK = 0.02 -- seconds between two looks of a drain at the connections
local RULES = Connection.rules({ tls = { "string|table" }, insecure = { "boolean" }, max_connections = { "integer", min = 1 } })

---A listening socket and its connections, over all runs.
---@class holt.Port
---@field wanted string The address as the script gave it.
---@field listener holt.Listener
---@field server? holt.ServerState The one that takes new connections.
---@field run? holt.Scope The latest run that asked for it.
---@field sessions table<holt.Session, true>
---@field count integer Of the sessions.
---@field is_closed? boolean
---@field waiting table<holt.ConnectionState, true> Of a TLS server without a handler: in their handshake, or in `shaken`.
---@field waiting_count integer
---@field shaken holt.ConnectionState[] Ready for `accept`, the oldest first.
---@field changed holt.Gate Is opened and replaced when `shaken` grows or a server drains.

---A connection and the task of its handler.
---@class holt.Session
---@field connection holt.ConnectionState
---@field server holt.ServerState
---@field task holt.Task
---@field current? lightuserdata
---@field is_shaking? boolean In the TLS handshake.
---@field received? integer Bytes, at the last look of a drain.
---@field silent_since? number

---@class holt.ServerState: holt.Server
---@field port holt.Port
---@field settings holt.ListenOptions
---@field owner? holt.Scope The scope that has made it.
---@field record? holt.HandlerRecord
---@field handler? fun(connection: holt.Connection)
---@field plan? holt.TlsPlan
---@field context? userdata|true The last one that could be made.
---@field accepting? holt.Task
---@field is_draining boolean
---@field holder? table What the script holds in its place.
local Server = {}
Server.__index = Server

local ports = {} ---@type holt.Port[] The open ones.

---@param port holt.Port
---@param format string
---@param ... any
local function warn(port, format, ...)
  if log_limit.is_due(port, format) then
    core.log("warn", ("the server at %s %s"):format(port.listener:address(), format:format(...)))
  end
end

--- Connections ---------------------------------------------------------------------------------------------------------

---@param self holt.ServerState
---@param connection holt.ConnectionState
---@return boolean
local function shake_hands(self, connection)
  local plan = self.plan
  if not plan then
    return true
  end
  local context, problem = tls.context(plan)
  if problem then
    warn(self.port, "keeps its former keys, because the new TLS keys cannot be used: %s", problem.message)
  end
  self.context = context or self.context
  local ok, err = Connection.secure(connection, plan, self.settings.timeout or defaults.tcp.timeout, self.context)
  if err and err.code ~= "connection_reset" and err.code ~= "end_of_stream" and err.code ~= "closed" then
    warn(self.port, "has refused a connection: %s", err.message)
  end
  return ok == true
end

---@param session holt.Session
---@param abort boolean
local function forget(session, abort)
  local port = session.server.port
  session.connection:close(abort)
  if port.sessions[session] then
    port.sessions[session], port.count = nil, port.count - 1
  end
end

local Session = {}

-- A handler may raise an error of its own connection: a client that goes away is no fault of the script. The task is marked as
-- canceled, so that this error is not reported.
---@param session holt.Session
---@param failure any The scheduler wraps what was raised: { value, traceback }.
function Session.__close(session, failure)
  forget(session, false)
  local raised = type(failure) == "table" and rawget(failure, "value") or nil
  if raised ~= nil and raised == session.connection.failure then
    if raised.code == "too_large" then
      warn(session.server.port, "has closed a connection: %s", raised.message)
    elseif raised == session.connection.cut_line then
      warn(session.server.port, "has dropped an incomplete line: %s", raised.message)
    end
    session.task:cancel()
  end
end

---@param session holt.Session
local function serve(session)
  local _ <close> = session
  session.current, session.is_shaking = core.current(), true
  if shake_hands(session.server, session.connection) then
    session.is_shaking = false
    local _ <close> = connections.track(session.server.owner, "the server at " .. session.server.address, session.connection)
    scope.as_work(invoke.call, session.server.record, session.server.handler, session.connection)
  end
end

---@param self holt.ServerState
local function accept_all(self)
  local port, most = self.port, self.settings.max_connections or defaults.tcp.max_connections
  for stream in function() return port.listener:accept() end do
    local server = port.server --[[@as holt.ServerState]]
    if port.count < most and server.handler then
      local session = setmetatable({ connection = Connection.new(stream, server.settings), server = server }, Session)
      session.connection.server, port.sessions[session], port.count = server, true, port.count + 1
      session.task = core.name_task(core.go(serve, session), "connection handler", server.handler)
    else
      stream:close(true)
      warn(port, "has reached its limit of %d connections, and resets new ones (max_connections)", port.count)
    end
  end
end

--- TLS without a handler -----------------------------------------------------------------------------------------------

---@param port holt.Port
local function wake(port)
  local gate = port.changed
  port.changed = core.gate()
  gate:open()
end

---@param port holt.Port
---@param connection holt.ConnectionState
local function stop_waiting(port, connection)
  if port.waiting[connection] then
    port.waiting[connection], port.waiting_count = nil, port.waiting_count - 1
  end
end

---@param port holt.Port
local function close_waiting(port)
  for connection in pairs(port.waiting) do
    connection:close()
  end
  port.waiting, port.waiting_count, port.shaken = {}, 0, {}
end

-- Each handshake has a task, so that a silent client holds up no other.
---@param self holt.ServerState
local function shake_all(self)
  local port = self.port
  local function prepare(connection)
    if shake_hands(self, connection) and port.waiting[connection] then
      port.shaken[#port.shaken + 1] = connection
      wake(port)
    else
      stop_waiting(port, connection)
    end
  end
  for stream in function() return port.listener:accept() end do
    if port.waiting_count < (self.settings.max_connections or defaults.tcp.max_connections) then
      local connection = Connection.new(stream, self.settings)
      port.waiting[connection], port.waiting_count = true, port.waiting_count + 1
      core.go(prepare, connection)
    else
      stream:close(true)
      warn(port, "has %d connections that wait for accept, and resets new ones (max_connections)", port.waiting_count)
    end
  end
end

--- Draining ------------------------------------------------------------------------------------------------------------

-- A handler that has answered all it has read waits for a new request. For the others silence decides.
---@param port holt.Port
local function end_idle(port)
  while port.count > 0 do
    for session in pairs(port.sessions) do
      local connection = session.connection
      local unread, received, is_waiting = connection.stream:state()
      if received ~= session.received or not (is_waiting or session.is_shaking) then
        session.received, session.silent_since = received, core.now()
      end
      local is_silent = core.now() >= session.silent_since + SILENCE
      if is_silent and session.is_shaking then
        connection:close()
      elseif is_silent or is_waiting and unread == 0 and connection.has_answered then
        connection.stream:hurry()
      end
    end
    core.sleep(LOOK)
  end
  scope.remove(port.server)
end

---@param self holt.ServerState
local function drain(self)
  local port = self.port
  self.is_draining = true
  if self.accepting and not self.handler then
    self.accepting:cancel()
    wake(port)
  end
  if (port.server or self) ~= self or port.is_closed then -- the next run has taken the port, or the former one keeps it
    return
  end
  port.is_closed = true
  port.listener:close()
  close_waiting(port)
  lists.remove(ports, port)
  core.go(end_idle, port)
end

-- The sessions of its handler; when the port closes with this server, those of former runs too.
---@param self holt.ServerState
---@return holt.Session[]
local function sessions_of(self)
  local list, is_last = {}, self.port.is_closed and self.port.server == self
  for session in pairs(self.port.sessions) do
    list[#list + 1] = (is_last or session.server == self) and session or nil
  end
  return list
end

local SERVER ---@type holt.ResourceKind
SERVER = scope.kind({
  name = "server",
  is_kept = true,
  start = function(self)
    local port, former = self.port, self.port.server
    if former and former.accepting and (former ~= self or self.handler) then
      former.accepting:cancel()
    end
    if former and former ~= self then
      former.is_draining = true
      wake(port)
    end
    if self.handler or not self.plan then
      close_waiting(port)
    end
    port.server, self.accepting = self, self.handler and core.go(accept_all, self) or self.accepting
  end,
  drain = function(self, reason)
    if reason == "reload" and self.port.server == self and not self.is_draining and scope.is_stashed(self.holder or self) then
      scope.remove(self)
      scope.add_to(scope.process, SERVER, self)
    else
      drain(self)
    end
  end,
  work = function(self, visit)
    for _, session in ipairs(sessions_of(self)) do
      local _, _, is_waiting = session.connection.stream:state()
      if (self.port.is_closed or not is_waiting) and visit(session.current, "a connection of the server at %s", self.address) then
        return true
      end
    end
  end,
  cancel = function(self, spared, reason)
    for _, session in ipairs(reason ~= "reload" and sessions_of(self) or {}) do
      if not (session.current and spared[session.current]) then
        session.task:cancel()
        if not session.current then -- it never runs
          forget(session, true)
        end
      end
    end
  end,
})

--- Servers -------------------------------------------------------------------------------------------------------------

---@param opts? holt.Timeout
function Server:accept(opts)
  local timeout = arguments.unwrap_timeout("server:accept", opts)
  if self.handler then
    error("server:accept: this server has a handler, which receives every connection; to use accept, listen without a handler",
      options.script_level())
  end
  core.before_take()
  scope.await_active()
  local port = self.port
  if not self.plan and not self.is_draining then
    local stream, err = port.listener:accept(timeout)
    return stream and Connection.own(Connection.new(stream, self.settings)), err
  end
  local deadline = core.now() + (timeout or math.huge)
  while not self.is_draining do
    self.accepting = self.accepting or core.go(shake_all, self)
    local connection = table.remove(port.shaken, 1)
    if connection then
      stop_waiting(port, connection)
      return Connection.own(connection)
    end
    local ok, err = port.changed:wait(timeout and math.max(0, deadline - core.now()))
    if not ok then
      return nil, err
    end
  end
  core.sleep(LOOK) -- a loop around this call must not spin
  return errors.fail("closed", ("the server at %s is closed"):format(self.address))
end

function Server:connections()
  return self.port.count
end

function Server:close()
  drain(self)
  if self.port.server ~= self then -- else end_idle does that: a stop waits for its handlers
    scope.remove(self)
  end
end

options.check_self(Server, "server", "accept connections close")

function Server:__close()
  self:close()
end

function Server:__tostring()
  return ("holt.server (%s)"):format(self.address)
end

-- The port that a former run has at this address, or a new one.
---@param address string
---@return holt.Port|nil
---@return holt.Error? err
local function port_at(address)
  local run = scope.current()
  for _, port in ipairs(ports) do
    if run and port.run and scope.precedes(port.run, run) and port.wanted == address then
      port.run = run
      return port
    end
  end
  local listener, err = core.listen(address)
  if not listener then
    return nil, err
  end
  ports[#ports + 1] = { wanted = address, listener = listener, run = run, sessions = {}, count = 0,
    waiting = {}, waiting_count = 0, shaken = {}, changed = core.gate() }
  return ports[#ports]
end

---@param address string
---@param given? holt.ListenOptions|function
---@param handler? function|holt.ListenOptions
---@return holt.ServerState|nil
---@return holt.Error? err
function M.new(address, given, handler)
  Connection.check_address("holt.net.listen", address)
  given, handler = callable.options_and_handler(given, handler)
  if handler ~= nil and type(handler) ~= "function" then
    error("holt.net.listen: the handler must be a function, got " .. type(handler), options.script_level())
  end
  local settings = options.check("holt.net.listen", given --[[@as table?]], RULES)
  local plan, is_unix = tls.check_server("holt.net.listen", settings.tls), address:find("^unix:")
  local problem = not is_unix and core.address_problem(address)
  if problem then
    return errors.fail("bad_address", problem)
  elseif not (is_unix or plan or settings.insecure or core.address_is_local(address)) then
    local text = "the server at %s would be open to other machines without TLS; "
      .. "give it keys (option 'tls'), or allow that (insecure = true)"
    return errors.fail("insecure", text:format(address))
  end
  local context, port, err
  if plan then
    context, err = tls.context(plan)
  end
  if not err then
    port, err = port_at(address)
  end
  if not port then
    return nil, err
  end
  port.listener:pace(settings.max_connections)
  local self = setmetatable({ port = port, address = port.listener:address(), settings = settings, handler = handler, plan = plan,
    context = context, is_draining = false, owner = scope.current() }, Server)
  self.record = handler and records.of_script(nil, "connection", self.address, handler --[[@as function]])
  records.tie(self.record or records.NONE, scope.add(SERVER, self))
  return self
end

return M
