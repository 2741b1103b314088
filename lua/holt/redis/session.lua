--- Sends each command to a connection that has the state which its task has set: a database, watched keys, a transaction.
--
--   plain ──WATCH──> watching ──MULTI──> queuing ──its connection ends──> broken
--     └───────────── MULTI ────────────────┘
--
-- `watching` and `queuing` hold a connection. EXEC and DISCARD lead back to `plain`, and so does UNWATCH from `watching`.
--
-- - The connection of a WATCH ends: the task goes on, but its next EXEC runs nothing and fails.
-- - `broken`: commands fail, so that none runs outside of its transaction, until that ends or a new one begins.
-- - The task ends, or its HTTP request or job does: its connection is closed.
-- @module holt.redis.session
local blocking = require("holt.redis.blocking")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lines = require("holt.redis.line")
local lists = require("holt.util.lists")
local pieces = require("holt.script.pieces")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local M = {}

local MAIN = {} -- stands for the main thread, which is no task
local MAIN_HOLD_MAX = 60 -- seconds that it holds an unused connection; it never ends, and the connection keeps the loop alive
local BROKEN_PAUSE = 0.01 -- seconds; a loop around a call that fails must not spin
local SWEEP_MIN = 64 -- sessions

---@class holt.RedisSession
---@field state "plain"|"watching"|"queuing"|"broken"
---@field is_live? fun(): boolean nil: the main thread.
---@field line? holt.RedisLine
---@field pool? holt.RedisPool In a Redis Cluster, that of the server of its transaction.
---@field preface? string[] In a Redis Cluster, the ASKING that its transaction sends before each command up to MULTI.
---@field database? integer Of its SELECT.
---@field queued_database? integer Of a SELECT that waits for EXEC.
---@field watch? "held"|"lost"
---@field why? string Why its connection has ended.
---@field executed_on? holt.RedisLine If its last command was EXEC, WAIT or one like BLPOP: the connection that has made the writes.

---@class holt.RedisSessions: holt.PieceWatcher
---@field database integer Of tasks without a SELECT of their own.
---@field private first_database integer
---@field protected pool holt.RedisPool
---@field private by_task table<any, holt.RedisSession>
---@field private until_sweep integer New sessions until those of ended tasks are removed.
---@field private told table<string, true> Warnings.
local Sessions = {}
Sessions.__index = Sessions

---@protected
---@param text string
function Sessions:warn_once(text)
  if not self.told[text] then
    self.told[text] = true
    core.log("warn", ("%s: %s"):format(self.pool.label, text))
  end
end

--- The state of a task -------------------------------------------------------------------------------------------------

---@protected
---@return holt.RedisSession|nil
function Sessions:find()
  local session = self.by_task[core.current() or MAIN]
  return session and (not session.is_live or session.is_live()) and session or nil -- a new task may have an old one's address
end

---@protected
function Sessions:sweep()
  local count = 0
  for task, session in pairs(self.by_task) do
    if session.is_live and not session.is_live() then
      self.by_task[task] = nil
    else
      count = count + 1
    end
  end
  self.until_sweep = math.max(SWEEP_MIN, count)
end

---@protected
---@return holt.RedisSession
function Sessions:open()
  local session = self:find()
  if not session then
    self.until_sweep = self.until_sweep - 1
    if self.until_sweep <= 0 then
      self:sweep()
    end
    session = { state = "plain", is_live = core.lifetime() }
    self.by_task[core.current() or MAIN] = session
  end
  return session
end

---@return integer database That of the running task.
function Sessions:selected()
  local session = self:find()
  return session and session.database or self.database
end

---The top level chooses the database of the client, another task only its own.
---@protected
---@param database integer
function Sessions:choose(database)
  if not core.current() or (scope.context() or {}).role == "top" then
    self.database = database
    return
  end
  self:open().database = database
  if database ~= self.database then
    self:warn_once("SELECT applies only to the task that sends it; to choose the database for all tasks, use the option 'database'")
  end
end

--- Transactions --------------------------------------------------------------------------------------------------------

---@protected
---@param session holt.RedisSession
---@param is_clean boolean The connection has no state left, and can serve others.
function Sessions:finish(session, is_clean)
  local line = session.line
  session.state, session.line, session.watch, session.queued_database = "plain", nil, nil, nil
  if line and is_clean then
    self.pool:give_back(line)
  elseif line then
    line:close("closed", "its transaction has ended")
  end
end

---@protected
---@param session holt.RedisSession
function Sessions:warn_of_leaving(session)
  if session.state == "queuing" then
    core.log("warn", self.pool.label .. ": a task has left its MULTI open, without EXEC; "
      .. "only the task that starts a transaction can finish it")
  elseif session.state == "watching" then
    self:warn_once("a task has left its WATCH open, without EXEC or UNWATCH; that WATCH does not guard the transaction of another task")
  end
end

---The running task goes on to another request or job: discard its transaction.
function Sessions:end_piece()
  local session = self:find()
  if session then
    self:warn_of_leaving(session)
    self:finish(session, false)
  end
end

---@param session holt.RedisSession
---@param why? string
local function lose(session, why)
  session.state = session.state == "queuing" and "broken" or "plain"
  session.line, session.why, session.watch, session.queued_database = nil, why, session.watch and "lost", nil
end

---@protected
---@param session holt.RedisSession
---@param advice string
---@return nil, holt.Error
function Sessions:lost(session, advice)
  local text = "%s: this task has lost its WATCH or MULTI with the connection (%s); the transaction was not run: %s"
  return errors.fail(self.pool.is_closed and "closed" or "connection_reset", text:format(self.pool.label, session.why, advice))
end

-- The state of a connection is not known if the task is canceled before the reply.
---@param line holt.RedisLine
local function abandon(line)
  line:close("closed", "its task was canceled")
end

---@protected
---@param session holt.RedisSession
---@param deadline number
---@return holt.Error|nil err
function Sessions:begin(session, deadline)
  local function is_held(used_at)
    local is_live = session.is_live and session.is_live() or not session.is_live and core.now() < used_at + MAIN_HOLD_MAX
    if not is_live then
      self:warn_of_leaving(session)
    end
    return is_live
  end
  local pool = session.pool or self.pool
  local spares_shared = session.pool ~= nil -- In a cluster, the WAIT of another task may need the shared connection.
  local line, err = pool:hold(session.database or self.database, deadline, is_held, spares_shared)
  session.line = line
  return err
end

---Follow the server's state after a command on the task's own connection.
---@protected
---@param session holt.RedisSession
---@param name string
---@param words string[]
---@param reply any
---@param err? holt.Error
function Sessions:follow(session, name, words, reply, err)
  local state = session.state
  if state == "queuing" and (name == "EXEC" or name == "DISCARD") then
    if name == "EXEC" and reply and session.queued_database then
      self:choose(session.queued_database)
    end
    if name == "EXEC" and reply and #reply == 0 then
      self:warn_once("EXEC of an empty transaction: this task sent no command after its MULTI; "
      .. "the commands of other tasks are not part of it, and run at once")
    end
    session.executed_on = name == "EXEC" and session.line or nil
    self:finish(session, not err)
  elseif err then
    if state == "plain" then -- its WATCH or MULTI was refused
      self.pool:give_back(session.line)
      session.line = nil
    end
  elseif name == "MULTI" then
    session.state = "queuing"
  elseif name == "WATCH" then
    session.state, session.watch = "watching", session.watch or "held"
  elseif name == "UNWATCH" and state == "watching" then
    self:finish(session, true)
  elseif name == "SELECT" then
    session.line:retire()
    if state == "queuing" then
      session.queued_database = math.tointeger(tonumber(words[2]))
    else
      self:choose(math.tointeger(tonumber(words[2])) --[[@as integer]])
    end
  elseif M.SETTINGS[name] then
    session.line:retire()
    if state == "watching" then
      self:remember(name, words)
    end
  end
end

---Run a command of a task that holds a connection, or begins to.
---@protected
---@param session holt.RedisSession
---@param name string
---@param words string[]
---@param deadline number
---@return any reply
---@return holt.Error? err
function Sessions:transact(session, name, words, deadline)
  if name == "EXEC" and session.state == "queuing" and session.watch == "lost" then
    self:finish(session, false)
    return self:lost(session, "begin it again")
  end
  local problem = not session.line and self:begin(session, deadline)
  if problem then
    return nil, problem
  end
  if session.state == "watching" then -- Within MULTI no command waits.
    deadline = deadline + blocking.wait_of(name, words)
  end
  if session.preface and session.state ~= "queuing" then -- The server keeps it in force from MULTI to EXEC.
    session.line:ask(session.preface, deadline)
  end
  local unanswered <close> = defer(abandon, session.line)
  local reply, err = session.line:call(words, deadline)
  unanswered:dismiss()
  self:follow(session, name, words, reply, err)
  if err then
    return nil, err
  end
  return reply
end

---Run WATCH or MULTI.
---@protected
---@param session holt.RedisSession
---@param name string
---@param words string[]
---@param deadline number
---@return any reply
---@return holt.Error? err
function Sessions:enter(session, name, words, deadline)
  pieces.watch(self)
  if session.state == "broken" then -- neither is allowed within MULTI, so this is a new transaction
    session.state, session.watch = "plain", name == "MULTI" and session.watch or nil
  end
  local reply, err = self:transact(session, name, words, deadline)
  if not err then
    return reply
  elseif name == "MULTI" and session.watch and (not session.line or session.line.state == "over") then
    session.state = "queuing" -- the commands that follow rely on the WATCH
    lose(session, session.line and session.line.why or session.why)
  end
  return nil, err
end

---Run a command of a task whose transaction has lost its connection.
---@protected
---@param session holt.RedisSession
---@param name string
---@return "OK"|nil
---@return holt.Error? err
function Sessions:refuse(session, name)
  if name == "EXEC" or name == "DISCARD" then
    self:finish(session, false)
  end
  if name == "DISCARD" then
    return "OK"
  end
  core.sleep(BROKEN_PAUSE)
  return self:lost(session, name == "EXEC" and "begin it again" or "end it with DISCARD, and begin it again")
end

--- Other commands ------------------------------------------------------------------------------------------------------

---Commands whose effect holds for the whole client, by name: each login repeats the last one.
M.SETTINGS = { AUTH = true, HELLO = true, READONLY = true, READWRITE = true, ["CLIENT SETNAME"] = true, ["CLIENT NO-EVICT"] = true,
  ["CLIENT NO-TOUCH"] = true }

local function always()
  return true
end

local function has_many_channels(words)
  return #words > 2
end

-- With which words a connection does not give one reply for each command.
---@type table<string, fun(words: string[]): boolean>
local UNSUPPORTED = {
  SUBSCRIBE = always,
  PSUBSCRIBE = always,
  SSUBSCRIBE = always,
  MONITOR = always,
  SYNC = always,
  PSYNC = always,
  UNSUBSCRIBE = has_many_channels,
  PUNSUBSCRIBE = has_many_channels,
  SUNSUBSCRIBE = has_many_channels,
  ["CLIENT REPLY"] = function(words)
    return words[3] ~= nil and words[3]:upper() ~= "ON"
  end,
}

---The error for a command that would not get exactly one reply.
---@param pool holt.RedisPool
---@param name string
---@param words string[]
---@return holt.Error|nil
function M.refusal_of(pool, name, words)
  if UNSUPPORTED[name] and UNSUPPORTED[name](words) then
    return errors.new("unsupported", ("%s: redis:call takes commands that have one reply, and %s has not"):format(pool.label, name))
  end
  return nil
end

-- These count the replicas that have the writes of their own connection.
local WAITS = { WAIT = true, WAITAOF = true }

---@protected
---@param name string
---@param words string[]
function Sessions:remember(name, words)
  if name == "READWRITE" then
    self.pool:remember("READONLY", nil)
  elseif name ~= "HELLO" or #words > 2 then -- without options it only asks
    self.pool:remember(name, words)
  end
end

---@protected
---@param session? holt.RedisSession
---@return "RESET"
function Sessions:reset(session)
  if session then
    self:finish(session, false)
  end
  self.pool:reset()
  self:choose(self.first_database)
  return "RESET"
end

---Run a command on a shared connection.
---@protected
---@param database integer
---@param name string
---@param words string[]
---@param deadline number
---@return any reply
---@return holt.Error? err
function Sessions:share(database, name, words, deadline)
  local chosen = name == "SELECT" and #words == 2 and words[2]:find("^%d+$") and math.tointeger(tonumber(words[2]))
  local line, problem = self.pool:share(chosen or database, deadline)
  if not line then
    return nil, problem
  end
  local request = line:ask(words, deadline)
  if name == "QUIT" or M.SETTINGS[name] and not self.pool:remembers(name, words) then -- the commands of other tasks do not follow it
    line:retire()
  end
  local reply, err = lines.reply_of(request)
  if err then
    return nil, err
  elseif chosen then
    self:choose(chosen)
  elseif M.SETTINGS[name] then
    self:remember(name, words)
  end
  return reply
end

---Run a command that concerns a connection, or one of a task that has a session.
---@protected
---@param session? holt.RedisSession
---@param name string
---@param words string[]
---@param deadline number
---@return any reply
---@return holt.Error? err
function Sessions:route(session, name, words, deadline)
  name = name == "CLIENT" and words[2] and "CLIENT " .. words[2]:upper() or name
  if session and session.line and session.line.state == "over" then
    lose(session, session.line.why)
  end
  if session and not WAITS[name] then
    session.executed_on = nil
  end
  local executed_on = session and session.executed_on
  local refusal = UNSUPPORTED[name] and M.refusal_of(self.pool, name, words)
  if refusal then
    return nil, refusal
  elseif name == "RESET" and not self.pool.is_closed then
    return self:reset(session)
  elseif name == "WATCH" or name == "MULTI" then
    return self:enter(self:open(), name, words, deadline)
  elseif session and session.line then
    return self:transact(session, name, words, deadline)
  elseif session and session.state == "broken" then
    return self:refuse(session, name)
  elseif executed_on and executed_on.state ~= "over" and not executed_on.holder then
    return executed_on:call(words, deadline)
  elseif name == "AUTH" and not self.pool:remembers(name, words) then
    return self.pool:authenticate(words, deadline)
  elseif session and name == "UNWATCH" then
    session.watch = nil
  end
  local database, wait = session and session.database or self.database, blocking.wait_of(name, words)
  if wait > 0 then
    local reply, err, line = blocking.call(self.pool, database, words, deadline, wait)
    if err then
      return nil, err
    elseif reply and name ~= "XREAD" then -- All others write when they take an item.
      self:open().executed_on = line
    end
    return reply
  end
  return self:share(database, name, words, deadline)
end

-- The first words of the commands that concern a connection.
M.OF_CONNECTIONS = { WATCH = true, MULTI = true, SELECT = true, RESET = true, QUIT = true }
for _, names in ipairs({ M.SETTINGS, UNSUPPORTED }) do
  for name in pairs(names) do
    M.OF_CONNECTIONS[name:match("^%S+")] = true
  end
end
local ROUTED = tables.merged(M.OF_CONNECTIONS, blocking.COMMANDS)

---Run a command for the running task.
---@param words string[]
---@return any reply
---@return holt.Error? err
function Sessions:call(words)
  local pool, name, session = self.pool, words[1]:upper(), next(self.by_task) and self:find()
  local deadline = core.now() + pool.timeout
  if session or ROUTED[name] then
    return self:route(session, name, words, deadline)
  end
  local line, err = pool:share(self.database, deadline)
  if not line then
    return nil, err
  end
  return lines.reply_of(line:ask(words, deadline))
end

---As `call`, but an EXEC fails if one of its commands has failed.
---@param words string[]
---@return any reply
---@return holt.Error? err
function Sessions:run(words)
  local reply, err = self:call(words)
  local failure = type(reply) == "table" and words[1]:upper() == "EXEC" and lists.first(reply, errors.is)
  if not failure then
    return reply, err
  end
  local text = "%s; that was command %d of %d in a transaction. Redis undoes nothing, so the other commands have run: see err.replies"
  local message = text:format(failure.message, lists.find(reply, failure), #reply)
  -- The command's own code may be transient, and would invite a retry of all commands.
  return errors.fail("remote_error", message, { cause = failure.cause, replies = reply, may_have_run = true })
end

---@param pool holt.RedisPool
---@param database integer
---@return holt.RedisSessions
function M.new(pool, database)
  local self = { pool = pool, database = database, first_database = database, by_task = {}, until_sweep = SWEEP_MIN, told = {} }
  return setmetatable(self, Sessions)
end

-- The sessions of a Redis Cluster build on these.
M.Sessions = Sessions
M.WAITS = WAITS
M.lose = lose

return M
