--- The connections of one client of Redis. All tasks share one for each database; a transaction holds one alone.
--
-- - The server cannot be reached: callers wait until their deadline, and the pool retries with growing pauses.
-- - It refuses the login: callers get its error at once.
-- - It has become a replica: the pool retires all connections, so that new ones look the name up again, and try its other
--   addresses first.
-- @module holt.redis.pool
local core = require("holt.core")
local defer = require("holt.util.defer")
local dialers = require("holt.connector.dialer")
local errors = require("holt.errors")
local lines = require("holt.redis.line")
local lists = require("holt.util.lists")
local semaphore = require("holt.util.semaphore")
local settings = require("holt.connector.settings")
local tables = require("holt.util.tables")
local tls = require("holt.connector.tls")
local urls = require("holt.connector.url")

local M = {}

local HELD_MAX = 128 -- connections that transactions and waiting commands hold at a time
local KEEPALIVE = 60 -- seconds
local REPLICA_PAUSE = 0.05 -- seconds before the next connection to an address that led to a replica
local SETTINGS = { "AUTH", "HELLO", "CLIENT SETNAME", "CLIENT NO-EVICT", "CLIENT NO-TOUCH", "READONLY" } -- in the order of a login

---What the options of a client say.
---@class holt.RedisServer
---@field host string
---@field port integer
---@field label string For messages.
---@field user? string
---@field password? holt.PasswordSource|string
---@field tls? holt.TlsPlan
---@field timeout number
---@field says_unknown boolean An unanswered command fails with `unknown`, not with the code of its cause.
---@field is_in_cluster? boolean
---@field stats holt.ConnectorStats
---@field replies table The module holt.redis.replies.

---The attempts to open one shared connection.
---@class holt.RedisDial
---@field gate holt.Gate Opens when they end.
---@field deadline number The latest one of its callers.
---@field refusal? holt.Error

---@class holt.RedisPool: holt.RedisServer
---@field is_closed boolean
---@field dialer holt.Dialer
---@field private lines table<holt.RedisLine, true> All that are not over.
---@field private shared table<integer, holt.RedisLine> By database.
---@field private spare holt.RedisLine[] Transactions have given them back.
---@field private dials table<integer, holt.RedisDial> By database.
---@field private settings table<string, string[]> Commands of the script that each login repeats, by their name in SETTINGS.
---@field private places holt.LocalSemaphore Of transactions.
---@field private not_before number
---@field private tls_names string[] The server's certificate must have one of them. The name that matched last is tried first.
local Pool = {}
Pool.__index = Pool

--- Connecting ----------------------------------------------------------------------------------------------------------

---@private
---@return nil, holt.Error
function Pool:closed()
  return errors.fail("closed", self.label .. ": this client is closed")
end

---The commands of a login.
---@private
---@param database integer
---@param first? string[] It replaces the client's own AUTH.
---@return string[][]|nil
---@return holt.Error? err
function Pool:greetings(database, first)
  local list = { first }
  if not first and not self.settings.AUTH and (self.user or self.password) then
    local password, err = settings.password(self.password)
    if err then
      return errors.fail(err.code, ("%s: %s"):format(self.label, err.message))
    end
    list[1] = self.user and { "AUTH", self.user, password or "" } or { "AUTH", password } -- a user with `nopass` takes any
  end
  for i = first and 2 or 1, #SETTINGS do
    list[#list + 1] = self.settings[SETTINGS[i]]
  end
  list[#list + 1] = database > 0 and { "SELECT", tostring(database) } or nil
  return list
end

---@private
---@param line holt.RedisLine
---@param first? string[]
---@return holt.Error|nil err
function Pool:log_in(line, first)
  local greetings, problem = self:greetings(line.database, first)
  local deadline = core.now() + self.timeout
  for _, words in ipairs(greetings or {}) do
    local _, err = line:call(words, deadline)
    if err and err.may_have_run then -- no command of a caller was sent
      return errors.new(err.cause or err.code, line.why)
    elseif err and err.cause and words[1]:upper() == "AUTH" then -- some servers repeat the command, with the password, in their error
      local is_safe = err.cause:find("^WRONGPASS") or err.cause:find("^ERR AUTH") or err.cause:find("^ERR invalid password")
      local text = #words == 3 and words[3] == "" and "%s refused the user without a password (%s)" or "%s refused the password (%s)"
      return errors.new(err.code, text:format(self.label, is_safe and err.cause or err.code), { cause = is_safe and err.cause or nil })
    elseif err then
      return err
    end
  end
  return problem
end

---TLS and the login. The stream is not a connection of `holt.net`, because that would end with the run of the script.
---@private
---@param stream holt.Stream Taken.
---@param address string
---@param database integer
---@param first? string[]
---@param tls_name? string
---@return holt.RedisLine|nil
---@return holt.Error? err
function Pool:open(stream, address, database, first, tls_name)
  stream:tune(KEEPALIVE) -- a tuned stream also gives what has arrived before a write failed
  local err = self.tls and require("holt.net.tls").shake_hands(stream, tables.merged(self.tls, { name = tls_name }), self.timeout)
  if err then
    stream:close(true)
    return nil, errors.new(err.code, ("TLS with %s: %s"):format(self.label, err.message))
  end
  local line = lines.new(self, stream, address, database)
  self.lines[line] = true
  err = not self.is_closed and self:log_in(line, first) or nil
  if err or self.is_closed or line.state ~= "open" then
    line:close("closed", "the login has failed")
    return nil, err or errors.new("connection_reset", line.why)
  end
  line.is_logged_in = true
  return line
end

---Try until there is a connection, a refusal, or the deadline has passed.
---@private
---@param database integer
---@param dial { deadline: number }
---@param first? string[]
---@return holt.RedisLine|nil
---@return holt.Error? refusal
function Pool:connect(database, dial, first)
  local refusal ---@type holt.Error|nil
  local function attempt(address, _, left)
    local timeout = self.timeout / left -- a silent address leaves time for the next
    local line, err
    local names = lists.joined(self.tls_names) -- Other connections reorder the list meanwhile.
    for i = 1, math.max(1, #names) do
      local stream, problem = core.connect(urls.address(address, self.port), timeout, self.is_in_cluster)
      if not stream then
        return nil, not self.is_closed and problem or nil
      end
      line, err = self:open(stream, address, database, first, names[i])
      if line and i > 1 then
        lists.remove(self.tls_names, names[i])
        table.insert(self.tls_names, 1, names[i])
      end
      if not errors.has_code(err, "wrong_name") then
        break
      end
    end
    if not errors.is_transient(err, "connection_reset", "end_of_stream") then
      refusal = refusal or err
    end
    return line, not self.is_closed and err or nil
  end
  local delay = self.not_before - core.now()
  if delay > 0 then
    core.sleep(delay)
  end
  while not self.is_closed do
    local line = self.dialer:connect({ self }, self.timeout, attempt)
    if line then
      return line
    elseif self.is_closed then
      break
    elseif refusal then
      return nil, refusal
    end
    core.sleep(math.max(0, math.min(self.dialer:pause(), dial.deadline - core.now())))
    if core.now() >= dial.deadline then -- a new caller moves the deadline
      return nil
    end
  end
  return self:closed()
end

---@private
---@return nil, holt.Error
function Pool:unreachable()
  local problem = self.dialer.problem or errors.new("timeout", "timed out")
  return errors.fail(problem.code, ("%s cannot be reached (%s); tried for %g s"):format(self.label, problem.message, self.timeout))
end

---@private
---@param database integer
---@return holt.RedisDial
function Pool:start_dial(database)
  local dial = { gate = core.gate(), deadline = 0 }
  self.dials[database] = dial
  core.go_quiet(function()
    local _ <close> = defer(function()
      self.dials[database] = nil
      dial.gate:open()
    end)
    local line
    line, dial.refusal = self:connect(database, dial)
    if line then
      self:offer(line)
    end
  end)
  return dial
end

---The connection that all tasks share, once it has room for a command.
---@param database integer
---@param deadline number
---@return holt.RedisLine|nil
---@return holt.Error? err Nothing was sent.
function Pool:share(database, deadline)
  while not self.is_closed do
    local line = self.shared[database]
    local is_open = line and line.state == "open"
    if is_open and not line:is_full() then
      return line
    elseif core.now() >= deadline and is_open then
      return errors.fail("busy", self.label .. " takes commands more slowly than they come; this command was not sent")
    elseif core.now() >= deadline then
      return self:unreachable()
    elseif is_open then
      line:await_room(deadline)
    else
      local dial = self.dials[database] or self:start_dial(database)
      dial.deadline = math.max(dial.deadline, deadline)
      dial.gate:wait(math.max(0, deadline - core.now()))
      if dial.refusal then
        return nil, dial.refusal
      end
    end
  end
  return self:closed()
end

---A connection without work becomes the shared one, or a spare.
---@private
---@param line holt.RedisLine
function Pool:offer(line)
  local shared = self.shared[line.database]
  if line.state ~= "open" then
    line:retire()
  elseif shared and shared.state == "open" then
    self.spare[#self.spare + 1] = line
  else
    self.shared[line.database] = line
  end
end

--- Connections of transactions -----------------------------------------------------------------------------------------

---@private
---@param database integer
---@param spares_shared? boolean
---@return holt.RedisLine|nil
function Pool:take_idle(database, spares_shared)
  local shared = not spares_shared and self.shared[database]
  for i = #self.spare, 1, -1 do
    if self.spare[i].database == database then
      return table.remove(self.spare, i)
    end
  end
  if shared and shared.state == "open" and shared:is_quiet() then
    self.shared[database] = nil
    return shared
  end
end

---A connection for one task, until `give_back`. It is closed when `holder` returns false.
---@param database integer
---@param deadline number
---@param holder fun(used_at: number): boolean
---@param spares_shared? boolean The shared connection is not taken, even if it is idle.
---@return holt.RedisLine|nil
---@return holt.Error? err
function Pool:hold(database, deadline, holder, spares_shared)
  if not self.places:acquire(deadline) then
    local text = "%s: %d transactions are open, or commands such as BLPOP wait; end each transaction with EXEC, DISCARD or UNWATCH"
    return errors.fail("busy", text:format(self.label, HELD_MAX))
  end
  local unused <close> = defer(self.places.release, self.places)
  local line, refusal = self:take_idle(database, spares_shared), nil
  if not line then
    line, refusal = self:connect(database, { deadline = deadline })
  end
  if line then
    line.holder = holder
    unused:dismiss()
    return line
  end
  return nil, refusal or select(2, self:unreachable())
end

---The transaction has ended.
---@param line holt.RedisLine
function Pool:give_back(line)
  if line.holder then
    line.holder = nil
    self:offer(line)
    self.places:release()
  end
end

--- All connections -----------------------------------------------------------------------------------------------------

---A line is over.
---@param line holt.RedisLine
---@param failure? holt.Error
function Pool:forget(line, failure)
  self.lines[line] = nil
  if self.shared[line.database] == line then
    self.shared[line.database] = nil
  end
  lists.remove(self.spare, line)
  if line.is_logged_in then
    self.dialer:closed(failure)
  end
  self:give_back(line)
end

---@private
function Pool:retire_all()
  self.spare = {}
  for line in pairs(self.lines) do
    line:retire()
  end
end

---The server is a replica.
---@param address string
function Pool:leave_server(address)
  self.dialer:shun(address)
  self.not_before = core.now() + REPLICA_PAUSE
  self:retire_all()
end

---Whether each open connection has had this command.
---@param name string
---@param words? string[] nil: whether none has had one of this name.
---@return boolean
function Pool:remembers(name, words)
  return table.concat(self.settings[name] or {}, "\0") == table.concat(words or {}, "\0")
end

---Each later command runs on a connection that has had this one.
---@param name string One of SETTINGS.
---@param words? string[] nil: it is taken back.
function Pool:remember(name, words)
  if not self:remembers(name, words) then
    self.settings[name] = words
    self:retire_all()
  end
end

---Take back all that `remember` has got.
function Pool:reset()
  for _, name in ipairs(SETTINGS) do
    self:remember(name, nil)
  end
end

---Try the script's AUTH on a new connection, because the present login may not work.
---@param words string[]
---@param deadline number
---@return "OK"|nil
---@return holt.Error? err
function Pool:authenticate(words, deadline)
  local line, refusal = self:connect(0, { deadline = deadline }, words)
  if not line then
    return nil, refusal or select(2, self:unreachable())
  end
  line:retire()
  self:remember("AUTH", words)
  return "OK"
end

---@return holt.RedisStatus
function Pool:status()
  local connections, waiting = 0, 0
  for line in pairs(self.lines) do
    connections, waiting = connections + (line.is_logged_in and 1 or 0), waiting + line:count_waiting()
  end
  return { connected = connections > 0, closed = self.is_closed, server = urls.address(self.host, self.port), connections = connections,
    waiting = waiting, problem = self.dialer.problem }
end

function Pool:close()
  self.is_closed = true
  for line in pairs(self.lines) do
    line:close("closed", "this client is closed")
  end
  for _, dial in pairs(self.dials) do
    dial.deadline = 0
    dial.gate:open()
  end
end

---Accept a certificate for this name too.
---@param host? string
function Pool:accept_name(host)
  local name = self.tls and host and tls.name_of(host)
  if name and not lists.find(self.tls_names, name) then
    table.insert(self.tls_names, name)
  end
end

---A pool for another server of the same cluster. It has the same login, configured TLS name, counters and listeners.
---@param host string
---@param port integer
---@return holt.RedisPool
function Pool:sibling(host, port)
  local pool = M.new(tables.merged(self, { host = host, port = port, label = "redis " .. urls.address(host, port) }))
  pool.is_closed = self.is_closed
  pool.settings = tables.merged(self.settings)
  pool.dialer:share_events(self.dialer)
  return pool
end

---@param server holt.RedisServer
---@return holt.RedisPool
function M.new(server)
  return setmetatable(tables.merged(server, { is_closed = false, lines = {}, shared = {}, spare = {}, dials = {}, settings = {},
    places = semaphore.new(HELD_MAX), not_before = 0, tls_names = { server.tls and server.tls.name },
    dialer = dialers.new(server.stats, true) }), Pool)
end

return M
