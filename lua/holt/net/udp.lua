--- `holt.net.udp`: datagrams, as client and as server.
--
-- A socket belongs to a run of the script. Its port, with the queue of received datagrams, passes to the next run that listens on the
-- same address, and closes with its last socket.
--
-- - A port has one task that gives its datagrams to the handler, one at a time and in order, also across a reload.
-- - The process stops, or the next run does not listen there: the port takes nothing new, and the handler works off the queue.
--   A warning at its close counts the datagrams that have come since.
-- - The socket is in `holt.stash`: it outlives the reload as it is.
-- - A port on all addresses sends to a peer from the address that this peer has asked last: a connected peer hears no other.
-- @module holt.net.udp
local arguments = require("holt.util.arguments")
local at_exit = require("holt.util.at_exit")
local callable = require("holt.util.callable")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local stats = require("holt.connector.stats")
local tables = require("holt.util.tables")

local M = {}

local SEND_PAUSE = 0.001 -- seconds between two attempts while the system's buffer is full
local BATCH = 256 -- datagrams for the handler before other tasks have their turn
local PEERS = 32768 -- a port remembers the asked address of at least so many of its latest peers, and of twice as many at most

local CONNECT_RULES = {
  timeout = { "seconds" },
  name = { "string" },
  max_queue = { "integer", min = 1, max = 1 << 24 },
  max_queue_bytes = { "integer", min = 65536, max = 1 << 30 },
}
local LISTEN_RULES = tables.merged(CONNECT_RULES, { insecure = { "boolean" } })

---@alias holt.UdpHandler fun(data: string, from: string, socket: holt.UdpSocket)

---@class holt.UdpPort
---@field handle holt.CoreUdp
---@field address string Its own.
---@field asked? string The address that `listen` has asked for, with the port 0 if it had that.
---@field sockets table<holt.UdpSocketState, holt.Scope> With the scope of each.
---@field server? holt.UdpSocketState The socket whose handler gets the next datagram.
---@field pump? holt.Task
---@field working? holt.UdpSocketState The socket whose handler runs now, in the task `current`.
---@field current? lightuserdata
---@field is_sealed? boolean It takes nothing new.
---@field drops_at_seal integer The number of datagrams that it had dropped when it was last sealed.
---@field near table<string, string> The IP address that each peer has asked.
---@field older_near table<string, string> The same for the peers before those.
---@field peers integer Entries of `near`.
---@field sent integer
---@field row holt.ConnectorStats
---@field counted { waiting: integer, received: integer, dropped: integer } What `row` has of this port.

local ports = setmetatable({}, { __mode = "k" }) ---@type table<holt.UdpPort, true>

---@class holt.UdpSocketState: holt.UdpSocket
---@field package port holt.UdpPort
---@field package settings holt.UdpListenOptions
---@field package record? holt.HandlerRecord
---@field package handler? holt.UdpHandler
local Socket = {}
Socket.__index = Socket

--- Ports --------------------------------------------------------------------------------------------------------------

---@param port holt.UdpPort
local function count(port)
  local waiting, received, dropped = port.handle:counts()
  local now = { waiting = waiting, received = received, dropped = dropped }
  for field, value in pairs(now) do
    port.row[field] = port.row[field] + value - port.counted[field]
  end
  port.counted = now
end

stats.before_reading(function()
  for port in pairs(ports) do
    count(port)
  end
end)

local Port = {
  __gc = function(port) -- of a socket that the script has dropped: the gauge loses its queue
    port.handle:close()
    count(port)
  end,
}

---@param port holt.UdpPort
---@param from string
---@param near string
local function remember(port, from, near)
  if not port.near[from] then
    if port.peers == PEERS then
      port.near, port.older_near, port.peers = {}, port.near, 0
    end
    port.peers = port.peers + 1
  end
  port.near[from] = near
end

---@param port holt.UdpPort
---@param timeout? number
---@return string|nil
---@return any from_or_err
local function receive(port, timeout)
  local waiting <close> = port.handle
  local data, from, near = waiting:receive(timeout)
  if near then
    remember(port, from --[[@as string]], near)
  end
  return data, from
end

local serve ---@type fun(port: holt.UdpPort, server: holt.UdpSocketState|nil)

-- A handler that raises is reported as any task is; a new task goes on with the next datagram.
---@param port holt.UdpPort
local function pump(port)
  local _ <close> = defer(function()
    port.pump, port.working, port.current = nil, nil, nil
    serve(port, port.server)
  end)
  port.current = core.current()
  local handled = 0
  while port.server do
    local data, from = receive(port)
    local server = port.server
    if data and server then
      port.working = server
      scope.as_work(invoke.call, server.record, server.handler, data, from, server)
      port.working = nil
    end
    handled = handled + 1
    if handled % BATCH == 0 then
      core.sleep(0)
    end
  end
end

local function backlog_of(port)
  return port.server and port.handle:counts() or 0
end

function serve(port, server)
  port.server = server
  if server and not port.pump then
    port.pump = core.name_task(core.go(pump, port), "task", server.handler)
  elseif not server and port.current and not port.working then
    port.pump:cancel()
  end
end

---@param port holt.UdpPort
local function seal(port)
  if not port.is_sealed then
    port.is_sealed = true
    port.drops_at_seal = select(3, port.handle:counts())
    port.handle:limit(0, 0)
  end
end

---Count what a sealed port has dropped, with the datagrams in the system's buffer. The port then closes, or gets new limits.
---@param port holt.UdpPort
---@return integer
local function end_seal(port)
  if not port.is_sealed then
    return 0
  end
  port.is_sealed = false
  port.handle:collect()
  return select(3, port.handle:counts()) - port.drops_at_seal
end

---@param port holt.UdpPort
local function warn_of_late(port)
  local dropped = end_seal(port)
  if dropped > 0 then
    core.log("warn", ("UDP %s has dropped %d datagrams that arrived during the stop or reload"):format(port.address, dropped))
  end
end

---@param self holt.UdpSocketState
local function release(self)
  local port = self.port
  port.sockets[self] = nil
  if port.server == self then
    serve(port, nil)
  end
  if not next(port.sockets) then
    warn_of_late(port)
    port.handle:close()
    ports[port] = nil
    count(port)
  end
end

---A connected socket has only answers, which its owner may not want.
---@param port holt.UdpPort
local function warn_of_unread(port)
  if not port.asked then
    return
  end
  seal(port)
  local unread = port.handle:counts() + end_seal(port)
  if unread > 0 then
    core.log("warn", ("UDP %s closes, and drops %d datagrams that the script has not read"):format(port.address, unread))
  end
end

local function warn_at_exit()
  for port in pairs(ports) do
    warn_of_unread(port)
  end
end

--- The life of a socket -----------------------------------------------------------------------------------------------

local UDP ---@type holt.ResourceKind

---@param self holt.UdpSocketState
---@param owner holt.Scope
local function register(self, owner)
  self.port.sockets[self] = owner
  if self.handler then
    self.record = records.of(nil, "datagram", self.port.address, self.handler, owner)
    records.add_backlog(self.record, self.port, backlog_of)
  end
  records.tie(self.record or records.NONE, scope.add_to(owner, UDP, self))
end

---@param self holt.UdpSocketState
local function set_limits(self)
  warn_of_late(self.port)
  self.port.handle:limit(self.settings.max_queue or defaults.udp.max_queue, self.settings.max_queue_bytes or defaults.udp.max_queue_bytes)
end

---@param self holt.UdpSocketState
---@return boolean
local function has_successor(self)
  for other, owner in pairs(self.port.sockets) do
    if other ~= self and owner.state == "active" then
      return true
    end
  end
  return false
end

-- The handler of a refused run must never run.
---@param self holt.UdpSocketState
---@param reason holt.EndReason
---@return boolean
local function outlives(self, reason)
  return (reason == "reload" or reason == "refused" and not self.handler) and not has_successor(self) and scope.is_stashed(self)
end

UDP = scope.kind({
  name = "udp",
  start = function(self)
    set_limits(self)
    serve(self.port, self.handler and self or nil)
  end,
  drain = function(self, reason)
    if self.port.server == self and not outlives(self, reason) then
      self.port.handle:collect()
      seal(self.port)
    end
  end,
  work = function(self, visit)
    local port = self.port
    if port.working == self or port.server == self and port.is_sealed and port.handle:counts() > 0 then
      return visit(port.current, "the handler of UDP %s (%d datagrams wait)", port.address, port.handle:counts())
    end
  end,
  cancel = function(self, spared, reason)
    local port = self.port
    if reason ~= "reload" and port.server == self then
      serve(port, nil)
    end
    if port.working == self and not spared[port.current] then
      port.pump:cancel()
    end
  end,
  close = function(self, reason)
    if self.port.sockets[self] and outlives(self, reason) then
      register(self, scope.process)
    else
      local is_last = self.port.sockets[self] and tables.count(self.port.sockets) == 1
      if is_last and not self.port.is_sealed then -- The drain names what a handler leaves.
        warn_of_unread(self.port)
      end
      release(self)
    end
  end,
})

--- Addresses ----------------------------------------------------------------------------------------------------------

---The address with an IP address in place of a name. Of several the first of IPv4 counts: nothing tells which of them has a listener.
---@param address string
---@param timeout number
---@return string|nil
---@return holt.Error?
local function resolve(address, timeout)
  local problem = address:find("^unix:") and ("'%s' is not an address of UDP: write host:port"):format(address)
    or address:find("\0", 1, true) and "an address has no zero byte" or core.address_problem(address)
  if problem then
    return errors.fail("bad_address", problem)
  end
  local host, port = address:match("^(.*):(%d+)$")
  if host == "" or host == "localhost" then
    return "127.0.0.1:" .. port
  elseif host:find("^%[") or host:find("^%d+%.%d+%.%d+%.%d+$") then
    return address
  end
  local ips, err = core.resolve(host, timeout)
  if not ips then
    return nil, err
  end
  for _, ip in ipairs(ips) do
    if not ip:find(":", 1, true) then
      return ip .. ":" .. port
    end
  end
  return ("[%s]:%s"):format(ips[1], port)
end

--- Sockets ------------------------------------------------------------------------------------------------------------

---@param self holt.UdpSocketState
---@param data string
---@param to? string
---@param timeout number
---@return true|nil
---@return holt.Error?
local function send(self, data, to, timeout)
  local target, err
  local port, deadline = self.port, core.now() + timeout
  local near = port.near[to] or port.older_near[to] -- before a wait, in which the peer may ask another address
  if to then
    target, err = resolve(to, timeout)
  end
  while not err do
    if not port.sockets[self] then
      return errors.fail("closed", "the UDP socket is closed")
    end
    local ok, why = port.handle:send(data, target, near) ---@type boolean?, any
    if ok then
      return true
    elseif why.code == "bad_address" and target and core.address_is_local(self.address) and not core.address_is_local(target) then
      err = errors.new("bad_address", ("UDP %s reaches only this machine, not %s; use holt.net.udp.connect"):format(self.address, to))
    elseif why.code ~= "again" then
      err = why
    elseif core.now() >= deadline then
      err = errors.new("timeout", ("the system has not taken the datagram within %g s"):format(timeout))
    else
      core.sleep(SEND_PAUSE)
    end
  end
  return nil, err
end

---@param data string
---@param to? string
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error?
function Socket:send(data, to, opts)
  to, opts = arguments.skip_optional(to, opts)
  local timeout = arguments.trailing_timeout("socket:send", opts) or self.settings.timeout or defaults.udp.timeout
  arguments.string("socket:send", "data", data)
  if not self.peer then
    arguments.string("socket:send", "address to send to", to)
  elseif to ~= nil then
    arguments.refuse("socket:send", "this socket sends only to %s; leave the address out", self.peer)
  end
  local port = self.port
  local ok, err = send(self, data, to, timeout)
  if ok then
    port.sent, port.row.sent = port.sent + 1, port.row.sent + 1
    return true
  end
  port.row.errors = port.row.errors + 1
  return nil, err
end

---@param opts? holt.Timeout
---@return string|nil
---@return string|holt.Error
function Socket:receive(opts)
  local timeout = arguments.unwrap_timeout("socket:receive", opts)
  if timeout ~= nil and options.problem("timeout", timeout, CONNECT_RULES.timeout) then
    arguments.refuse("socket:receive", "the timeout must be a number of seconds that is not negative")
  elseif self.handler then
    arguments.refuse("socket:receive", "the datagrams of this socket go to its handler; to use receive, open it without a handler")
  elseif not self.peer then
    scope.await_active()
  end
  if not self.port.sockets[self] then
    return errors.fail("closed", "the UDP socket is closed")
  end
  local data, from = receive(self.port, timeout)
  if not data and from.code == "connection_refused" then
    return errors.fail(from.code, ("no program listens on UDP %s"):format(self.peer))
  elseif not data and from.code == "timeout" then
    return errors.fail(from.code, ("no datagram has come%s within %g s"):format(self.peer and " from " .. self.peer or "", timeout))
  end
  return data, from
end

---@return holt.UdpStatus
function Socket:status()
  local waiting, received, dropped = self.port.handle:counts()
  return { is_open = self.port.sockets[self] ~= nil, sent = self.port.sent, received = received, waiting = waiting, dropped = dropped }
end

function Socket:close()
  scope.remove(self)
  release(self)
end

Socket.__close = Socket.close
options.check_self(Socket, "socket", "send receive status close")

function Socket:__tostring()
  return ("holt.udp (%s)"):format(self.peer and "to " .. self.peer or self.address)
end

---@param address string With an IP address.
---@param is_connected boolean
---@param name string For metrics.
---@return holt.UdpPort|nil
---@return holt.Error?
local function open(address, is_connected, name)
  local handle, own = core.udp(address, is_connected)
  if not handle then
    return nil, own --[[@as holt.Error]]
  end
  local port = setmetatable({ handle = handle, address = own, asked = not is_connected and address or nil, sockets = {}, sent = 0,
    near = {}, older_near = {}, peers = 0, drops_at_seal = 0, row = stats.of("udp", name),
    counted = { waiting = 0, received = 0, dropped = 0 } }, Port)
  ports[port] = true
  at_exit.set(M, warn_at_exit)
  return port
end

---@param port holt.UdpPort
---@param fields table
---@return holt.UdpSocketState
local function new(port, fields)
  local self = setmetatable(fields, Socket)
  self.port, self.address = port, port.address
  if not next(port.sockets) then
    set_limits(self) -- the port gathers datagrams while its run prepares
  end
  register(self, scope.current() or scope.process)
  return self
end

---The port that an earlier run has at this address. Of several, all with the port 0, the lowest.
---@param address string
---@return holt.UdpPort|nil
local function inherit(address)
  local run, found = scope.current(), nil
  for port in pairs(run and ports or {}) do
    local is_free = port.asked == address
    for _, owner in pairs(port.sockets) do
      is_free = is_free and scope.precedes(owner, run --[[@as holt.Scope]])
    end
    found = is_free and not (found and found.address < port.address) and port or found
  end
  return found
end

---@param address string
---@param given? holt.UdpListenOptions|holt.UdpHandler
---@param handler? holt.UdpHandler
---@return holt.UdpSocketState|nil
---@return holt.Error?
function M.listen(address, given, handler)
  local what = "holt.net.udp.listen"
  arguments.string(what, "address", address)
  given, handler = callable.options_and_handler(given, handler)
  if handler ~= nil then
    handler = arguments.handler(what, handler)
  end
  local settings = options.check(what, given --[[@as table]], LISTEN_RULES)
  local numeric, err = resolve(address, settings.timeout or defaults.udp.timeout)
  if not numeric then
    return nil, err
  elseif not settings.insecure and not core.address_is_local(numeric) then
    return errors.fail("insecure", ("UDP at %s would be open to other machines, without encryption or proof of the sender; "
      .. "allow that with insecure = true"):format(address))
  end
  local port = inherit(numeric)
  if not port then
    port, err = open(numeric, false, settings.name or address)
  end
  return port and new(port, { settings = settings, handler = handler }), err
end

---@param address string
---@param given? holt.UdpOptions
---@return holt.UdpSocketState|nil
---@return holt.Error?
function M.connect(address, given)
  arguments.string("holt.net.udp.connect", "address", address)
  local settings = options.check("holt.net.udp.connect", given, CONNECT_RULES)
  local numeric, err = resolve(address, settings.timeout or defaults.udp.timeout)
  if not numeric then
    return nil, err
  elseif numeric:find(":0+$") then
    return errors.fail("bad_address", ("cannot send to UDP %s: the port 0 is only for listening"):format(address))
  end
  local port, why = open(numeric, true, settings.name or address)
  return port and new(port, { settings = settings, peer = numeric }), why
end

options.take_none(M, "holt.net.udp.", "listen")

return M
