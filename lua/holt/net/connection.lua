--- One connection of `holt.net`, on a stream of the runtime.
--
-- - The stream is paced: while the script does not read, the sender waits.
-- - One write runs at a time, in pieces, and returns when the system has taken the last one. A write that times out or is canceled
--   resets the connection, because a part of it may have left.
-- - A connection of a run of the script closes with that run, unless `holt.stash` holds it.
-- @module holt.net.connection
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local semaphore = require("holt.util.semaphore")
local timed = require("holt.util.timed")
local tls = require("holt.net.tls")

local M = {}

local PIECE = 256 * 1024 -- bytes that one step of a write hands over
local CUT_LINE = "connection:lines: the stream from %s ended within a line, after %d byte%s of it; "
  .. "if the last line needs no newline, loop over read_line, and then call read_all"

---@class holt.ConnectionState: holt.Connection
---@field stream holt.Stream
---@field host? string That was dialled; nil: the connection came in.
---@field timeout number
---@field read_timeout? number
---@field write_timeout number
---@field max_bytes integer
---@field writing holt.WriteLock
---@field has_answered boolean It has written since it last read.
---@field failure? holt.Error The last error that a call returned.
---@field cut_line? holt.Error What `lines` has raised because the stream ended within a line.
---@field server? holt.ServerState Whose handler has it.
---@field holder? table What the script holds in its place.
---@field group? holt.ResourceGroup Of the run that owns it.
---@field secured? holt.TlsInfo
local Connection = {}
Connection.__index = Connection

---@class holt.WriteLock
---@field stream holt.Stream
---@field permit holt.LocalSemaphore
---@field is_midway boolean The system has not taken all of the write.
local WriteLock = {}

function WriteLock:__close()
  if self.is_midway then
    self.stream:close(true)
  end
  self.is_midway = false
  self.permit:release()
end

---@param lock holt.WriteLock
---@param timeout? number
---@return holt.WriteLock|nil
local function acquire(lock, timeout)
  return lock.permit:acquire(timeout and core.now() + timeout) and lock
end

---@param name string
---@param timeout any
---@param default? number
---@return number|nil
local function seconds(name, timeout, default)
  if type(timeout) == "table" then
    return arguments.timeout("connection:" .. name, timeout) or default
  end
  if timeout ~= nil and not (type(timeout) == "number" and timeout >= 0) then -- luacheck: ignore 581
    arguments.refuse("connection:" .. name, "the timeout must be a number of seconds, got %s", tostring(timeout))
  end
  return timeout or default
end

---@param name string
---@param count any
---@param least integer
local function check_count(name, count, least)
  if type(count) ~= "number" or (math.tointeger(count) or -1) < least then
    arguments.refuse("connection:" .. name, "expected a number of bytes of at least %d, got %s", least, tostring(count))
  end
end

---@param self holt.ConnectionState
---@param err holt.Error|nil
---@return nil, holt.Error?
local function fail(self, err)
  self.failure = err
  return nil, err
end

---@param self holt.ConnectionState
---@return nil, holt.Error?
local function fail_too_large(self)
  return fail(self, errors.new("too_large", ("a message from %s has more than %d bytes (max_bytes)"):format(self:peer(), self.max_bytes)))
end

---@param self holt.ConnectionState
---@param bytes string|nil
---@param err? holt.Error
---@return string|nil
---@return holt.Error?
local function received(self, bytes, err)
  if bytes then
    self.has_answered = false
    return bytes
  elseif err and err.code == "too_large" then
    return fail_too_large(self)
  end
  return fail(self, err)
end

--- Reading -------------------------------------------------------------------------------------------------------------

function Connection:read(most, timeout)
  most, timeout = arguments.skip_optional(most, timeout)
  if most ~= nil then
    check_count("read", most, 1)
  end
  return received(self, self.stream:read_between(1, most or self.max_bytes, seconds("read", timeout, self.read_timeout)))
end

function Connection:read_exactly(count, timeout)
  check_count("read_exactly", count, 0)
  if count > self.max_bytes then
    return fail_too_large(self)
  end
  return received(self, self.stream:read_between(count, count, seconds("read_exactly", timeout, self.read_timeout)))
end

function Connection:read_until(delimiter, timeout)
  if type(delimiter) ~= "string" or delimiter == "" then
    arguments.refuse("connection:read_until", "the delimiter must be a string that is not empty")
  end
  return received(self, self.stream:read_until(delimiter, self.max_bytes, seconds("read_until", timeout, self.read_timeout)))
end

---@param timeout? number|holt.Timeout
function Connection:read_line(timeout)
  local line, err = received(self, self.stream:read_until("\n", self.max_bytes, seconds("read_line", timeout, self.read_timeout)))
  if not line then
    return nil, err
  end
  return line:byte(-1) == 13 and line:sub(1, -2) or line
end

function Connection:read_all(timeout)
  local beyond, err = self.stream:read_between(self.max_bytes + 1, 0, seconds("read_all", timeout, self.read_timeout))
  if beyond then
    return fail_too_large(self)
  elseif err and err.code ~= "end_of_stream" then
    return fail(self, err)
  end
  return received(self, self.stream:read_between(0, self.max_bytes))
end

function Connection:lines(opts)
  local timeout = arguments.trailing_timeout("connection:lines", opts)
  return function()
    local line, err = self:read_line(timeout)
    if not err or err.code == "closed" then
      return line
    elseif err.code ~= "end_of_stream" then
      error(err, 0)
    end
    local unread = self.stream:state()
    if unread > 0 then -- They are no line: "remove 12" may be the beginning of "remove 1234".
      self.cut_line = errors.new("end_of_stream", CUT_LINE:format(self:peer(), unread, unread == 1 and "" or "s"))
      self.failure = self.cut_line
      error(self.cut_line, 0)
    end
    return nil
  end
end

--- Writing -------------------------------------------------------------------------------------------------------------

function Connection:write(bytes, timeout)
  if type(bytes) ~= "string" then
    arguments.refuse("connection:write", "expected a string, got %s", type(bytes))
  end
  local turn_timeout = type(timeout) == "table" and seconds("write", timeout) or nil
  timeout = seconds("write", timeout, self.write_timeout)
  local stream = self.stream
  local lock <close> = acquire(self.writing, turn_timeout)
  if not lock then
    stream:close(true)
    return fail(self, errors.new("timeout", ("an earlier write has not ended within %g s"):format(turn_timeout)))
  end
  for at = 1, math.max(#bytes, 1), PIECE do
    local ok, err = stream:write(#bytes <= PIECE and bytes or bytes:sub(at, at + PIECE - 1), timeout)
    if ok then
      lock.is_midway = true
      ok, err = stream:flush(timeout)
    end
    if not ok then
      lock.is_midway = lock.is_midway and err ~= nil and err.code == "timeout" -- else it is broken, and what has arrived stays readable
      return fail(self, err)
    end
  end
  lock.is_midway, self.has_answered = false, true
  return true
end

function Connection:shutdown(opts)
  local timeout = arguments.trailing_timeout("connection:shutdown", opts)
  if timeout then
    return timed.call("connection:shutdown", timeout, self.shutdown, self)
  end
  local _ <close> = acquire(self.writing)
  local ok, err = self.stream:shutdown()
  if not ok then
    return fail(self, err)
  end
  return true
end

--- TLS -----------------------------------------------------------------------------------------------------------------

---Shake hands. A failure closes the connection.
---@param self holt.ConnectionState
---@param plan holt.TlsPlan
---@param timeout number
---@param context? userdata|true Default: that of the plan.
---@return true|nil
---@return holt.Error? err
function M.secure(self, plan, timeout, context)
  local stream = self.stream
  local lock <close> = acquire(self.writing)
  lock.is_midway = true
  local err = tls.shake_hands(stream, plan, timeout, context)
  if err then
    return fail(self, errors.new(err.code, ("TLS with %s: %s"):format(self:peer(), err.message)))
  end
  local version, names = stream:tls()
  lock.is_midway, self.secured = false, { version = version or "simulated", names = names or {} }
  stream:state() -- an idle connection keeps no process alive
  return true
end

function Connection:start_tls(given, opts)
  local what = "connection:start_tls"
  local timeout = arguments.trailing_timeout(what, opts)
  if self.secured or given == false or given ~= nil and given ~= true and type(given) ~= "table" and self.host then
    arguments.refuse(what, "%s", self.secured and "the connection has TLS already" or "expected a table of options")
  end
  local plan = self.host and tls.check_client(what, given or true, self.host) or tls.check_server(what, given or true)
  return M.secure(self, plan --[[@as holt.TlsPlan]], timeout or self.timeout)
end

function Connection:tls()
  return self.secured
end

--- Life ----------------------------------------------------------------------------------------------------------------

function Connection:peer()
  return self.stream:peer()
end

function Connection:is_draining()
  return self.server ~= nil and self.server.is_draining
end

function Connection:close(abort)
  options.surplus_options("connection:close", abort)
  self.stream:close(abort == true or self.writing.is_midway)
  if self.group then
    self.group.members[self] = nil
  end
end

options.take_none(Connection, "connection:", "close")
options.check_self(Connection, "connection",
  "read read_exactly read_until read_line read_all lines write shutdown start_tls tls peer is_draining close")

function Connection:__close()
  self:close()
end

function Connection:__tostring()
  return ("holt.connection (%s)"):format(self:peer())
end

local CONNECTION = scope.kind({
  name = "connection",
  is_weak = true,
  close = function(group, reason)
    local stashed = reason ~= "stop" and scope.stashed() or {}
    for connection in pairs(group.members) do
      if not stashed[connection.holder or connection] then
        connection:close()
      end
    end
  end,
})

---Give the connection to the run of the running code, if there is one.
---@param self holt.ConnectionState
---@return holt.ConnectionState
function M.own(self)
  local run = scope.current()
  if run and run.state ~= "closed" then
    self.group = scope.group(run, CONNECTION)
    self.group.members[self] = true
  end
  return self
end

---Add the rules of the options that clients and servers share.
---@param own table<string, holt.OptionRule>
---@return table<string, holt.OptionRule>
function M.rules(own)
  own.timeout = { "seconds", min = 0.001 }
  own.read_timeout = { "seconds", min = 0.001 }
  own.write_timeout = { "seconds", min = 0.001 }
  own.keepalive = { "integer", min = 0, max = 32767 }
  own.max_bytes = { "integer", min = 1, max = 128 * 1024 * 1024 }
  return own
end

---Raises at the script's line.
---@param what string
---@param address any
function M.check_address(what, address)
  if type(address) ~= "string" or address:find("\0", 1, true) then
    arguments.refuse(what, 'expected an address such as "127.0.0.1:7000" or "unix:PATH", got %s',
      type(address) == "string" and "a string with a zero byte" or type(address))
  end
end

---@param stream holt.Stream
---@param settings holt.ConnectOptions|holt.ListenOptions
---@param host? string
---@return holt.ConnectionState
function M.new(stream, settings, host)
  stream:pace()
  stream:tune(settings.keepalive or defaults.tcp.keepalive)
  stream:state() -- an idle connection keeps no process alive
  return setmetatable({ stream = stream, host = host, timeout = settings.timeout or defaults.tcp.timeout,
    write_timeout = settings.write_timeout or defaults.tcp.write_timeout, max_bytes = settings.max_bytes or defaults.tcp.max_bytes,
    read_timeout = settings.read_timeout, has_answered = false,
    writing = setmetatable({ stream = stream, permit = semaphore.new(1), is_midway = false }, WriteLock) }, Connection)
end

return M
