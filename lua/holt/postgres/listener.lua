--- `db:listen(channels, f)`: a connection of its own, and a task that hands each notification to `f`, one at a time.
--
-- - While `f` runs the connection is not read, so notifications wait in the server's queue, and the client drops none.
-- - The connection is lost or silent to a ping, or its server changes role: the task connects again, listens again, and calls `on_gap`.
-- - A reload: the listener of the new run takes over the line of its predecessor, so that no notification is lost or handled twice.
-- @module holt.postgres.listener
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local core = require("holt.core")
local defer = require("holt.util.defer")
local dial = require("holt.postgres.dial")
local dialers = require("holt.connector.dialer")
local errors = require("holt.errors")
local library = require("holt.postgres.library")
local options = require("holt.util.options")
local pooler = require("holt.postgres.pooler")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local spawn = require("holt.script.spawn")
local terms = require("holt.script.terms")
local values = require("holt.postgres.values")

local M = {}

local RULES = { on_gap = { "callable" }, timeout = { "seconds" } }
local CHANNEL_BYTES_MAX = 63 -- the server cuts longer names
local PAUSE_MIN = 0.05 -- seconds between two attempts, also while the pool is connected
local FINAL = { unsupported = true, remote_error = true } -- as a refused login is

---A connection that listens, and its task. It may outlive the listener that opened it.
---@class holt.PostgresLine
---@field owner holt.PostgresSubscription
---@field task holt.Task
---@field decided holt.Gate Opens when its first attempt has ended.
---@field is_refused? boolean That attempt has failed, and another would not mend it.
---@field is_late? boolean `db:listen` has returned before it listened.
---@field has_listened? boolean
---@field problem? holt.Error
---@field connection? holt.PostgresConnection

---@class holt.PostgresSubscription: holt.PostgresListener
---@field package pool holt.PostgresPool
---@field package siblings table<holt.PostgresSubscription, true> The open listeners of its client.
---@field package sql string
---@field package f function
---@field package on_gap? function
---@field package spawner holt.Spawner
---@field package active holt.Gate Opens when its scope is active.
---@field package line? holt.PostgresLine
---@field package is_heir? boolean It gets its line from its predecessor, when its scope becomes active.
local Listener = {}
Listener.__index = Listener
Listener.__name = "holt.postgres.listener"

-- Run a handler as work of the listener's scope, and wait for its end. What it raises becomes an `error` event.
---@param spawner holt.Spawner
---@param f function
---@param ... any
local function handle(spawner, f, ...)
  local gate = core.gate()
  core.name_task(core.go(function(...)
    local _ <close> = defer(gate.open, gate)
    spawn.run(spawner, f, ...)
  end, ...), "task", f)
  gate:wait()
end

-- Returns when the connection is lost.
---@param line holt.PostgresLine
---@param connection holt.PostgresConnection
local function hear(line, connection)
  while true do
    local channel, payload = connection.conn:notification()
    local owner = line.owner
    local timeout, stats = owner.pool.timeout, owner.pool.stats
    if channel then
      stats.received = stats.received + 1
      handle(owner.spawner, owner.f, payload, channel)
    elseif channel == nil or not owner.pool:check_role(connection) then
      return connection:lose("the server has closed it")
    elseif library.wait(connection, "r", core.now() + timeout, true) then
      connection.conn:transfer()
    elseif not connection:try("", core.now() + timeout) then
      connection.is_spent = true
    end
  end
end

---@param owner holt.PostgresSubscription
---@param connection holt.PostgresConnection
---@param again fun(): holt.PostgresConnection?, holt.Error?
---@return holt.Error|nil
local function subscribe(owner, connection, again)
  local timeout = owner.pool.timeout
  if connection.has_pooler then
    local other, err = again()
    if not other then
      return err
    end
    local _ <close> = defer(other.close, other)
    local keeps = pooler.keeps_session(connection, other, timeout)
    if keeps == false then
      return errors.new("unsupported", "a pooler in transaction mode passes no notifications on; give db:listen a client that connects "
        .. "to the server itself, or to a pool in session mode")
    elseif not keeps and (connection.is_spent or other.is_spent) then
      return errors.new("connection_reset", connection.loss or other.loss or "the server does not answer")
    end
  end
  local answer = connection:run(owner.sql, core.now() + timeout)
  return answer.failure and errors.new("remote_error", answer.failure.message)
    or connection.is_spent and errors.new("connection_reset", answer.lost or "the server does not answer") or nil
end

---@param line holt.PostgresLine
---@param has_gap boolean
local function follow(line, has_gap)
  local _ <close> = defer(function()
    if line.connection then
      line.connection:close()
    end
  end)
  while true do
    local pool, before = line.owner.pool, line.problem
    local connection, err = dial.connect(pool.target, pool.dialer, function(...) return subscribe(line.owner, ...) end)
    line.connection, line.problem = connection, err
    line.has_listened = line.has_listened or connection ~= nil
    line.is_refused = err and not has_gap and (dialers.is_refusal(err) or FINAL[err.code])
    line.decided:open()
    if line.is_refused then
      return
    elseif connection then
      core.sleep(0) -- `listen` returns first
      line.owner.active:wait()
      if (has_gap or line.is_late) and line.owner.on_gap then
        handle(line.owner.spawner, line.owner.on_gap)
      end
      hear(line, connection)
      pool = line.owner.pool
      pool:trim() -- the idle connections have probably met the same fate
      connection:close()
      core.log("warn", ("%s: a listener has lost its connection, and misses notifications until it reconnects"):format(pool.target.label))
    elseif err and pool.count > 0 and err.code ~= (before and before.code) then -- the dialer is silent while the pool is connected
      pool.dialer:tell("error", errors.new(err.code, ("%s: a listener cannot connect, and keeps trying: %s"):format(pool.target.label,
        err.message)))
    end
    has_gap = true
    core.sleep(math.max(pool.dialer:pause(), PAUSE_MIN))
  end
end

---@param self holt.PostgresSubscription
---@param has_gap boolean
---@return holt.PostgresLine
local function open_line(self, has_gap)
  local line = { owner = self, decided = core.gate() }
  self.line, line.task = line, core.go(follow, line, has_gap)
  return line
end

---@param self holt.PostgresSubscription
---@return holt.PostgresSubscription|nil predecessor One that listens.
local function former_of(self)
  for _, entry in ipairs(scope.formers(self)) do
    if entry.resource.line and entry.resource.line.has_listened then
      return entry.resource
    end
  end
end

---@return boolean
function Listener:close()
  local was_open = self.siblings[self] ~= nil
  if self.line then
    self.line.task:cancel()
    self.line.decided:open()
  end
  self.line, self.siblings[self] = nil, nil
  scope.remove(self)
  return was_open
end

Listener.__close = Listener.close
options.check_self(Listener, "listener", "close")

local LISTENER = scope.kind({
  name = "postgres",
  start = function(self)
    local former = not self.line and former_of(self)
    if former and former.line then
      self.line, former.line.owner, former.line = former.line, self, nil
      local connection = self.line.connection
      if connection and connection.dialer then
        connection.dialer = self.pool.dialer:adopt(connection.dialer)
      end
    elseif not self.line and self.is_heir then -- the predecessor has closed meanwhile
      open_line(self, true)
    end
    self.active:open()
  end,
  drain = Listener.close,
  dismiss = Listener.close,
})

---@param channels string|string[]
---@return string sql
local function sql_of(channels)
  options.warn_of_hole("db:listen", channels)
  local parts = {}
  for i, name in ipairs(type(channels) == "table" and channels or { channels }) do
    if type(name) ~= "string" or name == "" or #name > CHANNEL_BYTES_MAX or values.text_problem(name) then
      error(("db:listen: the name of a channel must be a string of 1 to %d bytes"):format(CHANNEL_BYTES_MAX), options.script_level())
    end
    parts[i] = ('LISTEN "%s"'):format(name:gsub('"', '""'))
  end
  if not parts[1] then
    error("db:listen: expected the name of a channel, or a list of names", options.script_level())
  end
  return table.concat(parts, ";")
end

---@param pool holt.PostgresPool
---@param siblings table<holt.PostgresSubscription, true>
---@param channels string|string[]
---@param f function
---@param given? holt.PostgresListenOptions
---@return holt.PostgresSubscription|nil
---@return holt.Error? err
function M.new(pool, siblings, channels, f, given)
  local sql = sql_of(channels)
  f = arguments.handler("db:listen", f)
  local on_gap = callable.to_function(options.check("db:listen", given, RULES).on_gap)
  local self = setmetatable({ pool = pool, siblings = siblings, sql = sql, f = f, active = core.gate(),
    on_gap = on_gap, spawner = { what = "listener", owner = scope.current() or scope.process } }, Listener)
  self.spawner.record = records.without_backlog(records.of(nil, "subscription", "postgres " .. sql, f))
  self.spawner.term = terms.adopt(LISTENER, self, f)
  local attempt <close> = defer(self.close, self)
  if not pool.is_closed then
    siblings[self] = true
    local key = ("%s\0%s\0%s"):format(pool.target.label, pool.target.keywords.user, sql)
    local entry = records.tie(self.spawner.record, scope.add(LISTENER, self, nil, key))
    self.is_heir = entry.state == "preparing" and former_of(self) ~= nil
  end
  local line = siblings[self] and not self.is_heir and (self.line or open_line(self, false))
  if line then
    line.decided:wait(given and given.timeout or pool.timeout)
  end
  if not siblings[self] then
    core.sleep(0)
    return pool:fail("closed", pool.is_closed and "this client is closed" or "this script is ending, and takes nothing new")
  elseif line and line.is_refused and line.problem then
    return pool:fail(line.problem.code, "cannot listen: " .. line.problem.message)
  elseif line and not line.has_listened then
    line.is_late = true
  end
  attempt:dismiss()
  return self
end

return M
