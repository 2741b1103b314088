--- The sessions of a client of a Redis Cluster. They add to holt.redis.session the choice of a server.
--
-- - The first key of a transaction chooses its slot. Until then MULTI, and the commands without a key, are held back.
--   Nothing has run by then, so the transaction follows a redirection of that key.
-- - A later command within MULTI is redirected, or has another slot: the session is `broken`, so none runs outside of the transaction.
-- @module holt.redis.cluster.session
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local keys = require("holt.redis.cluster.keys")
local lists = require("holt.util.lists")
local pieces = require("holt.script.pieces")
local routing = require("holt.redis.cluster.routing")
local sessions = require("holt.redis.session")
local shards = require("holt.redis.cluster.shards")
local slots = require("holt.redis.cluster.slots")

local M = {}

local ONE_SERVER = "would cover only one of its servers; use a client without the option 'cluster' for each"
local UNSUPPORTED = {
  READONLY = "would allow stale reads; the client sends all keys to primaries",
  ASKING = "is sent by the client itself",
}
local OF_TRANSACTIONS = lists.set({ "WATCH", "MULTI", "UNWATCH" })

---@class holt.RedisClusterSession: holt.RedisSession
---@field slot? integer Of its transaction.
---@field held? string[][] The commands of its MULTI that were not sent yet.
---@field failure? holt.Error Why it is broken, unless its connection has ended.
---@field moved_keys? table<string, true> If its WATCH has followed ASK: the keys that are known to have left the slot's owner.
---@field wrote_on? table<holt.RedisPool, holt.RedisLine> The connection of its last write to each server.
---@field must_cover? table<holt.RedisPool, true> The servers of its latest writes. WAIT fails if the connection to one is gone.
---@field is_round_over? boolean The task has sent WAIT, or ended a request or job. Its next write empties `must_cover`.

---@class holt.RedisClusterSessions: holt.RedisSessions
---@field protected pool holt.RedisServers
local Sessions = setmetatable({}, sessions.Sessions)
Sessions.__index = Sessions

--- Transactions --------------------------------------------------------------------------------------------------------

---@protected
---@param session holt.RedisClusterSession
---@param advice string
function Sessions:lost(session, advice)
  if session.failure and not self.pool.is_closed then
    return nil, session.failure
  end
  return sessions.Sessions.lost(self, session, advice)
end

---Discard the transaction. The task's commands fail until it ends that transaction.
---@private
---@param session holt.RedisClusterSession
---@param err holt.Error
function Sessions:abort(session, err)
  local watch = session.watch
  self:finish(session, false)
  session.state = "broken"
  session.watch = watch and "lost"
  session.why = err.message
  session.failure = not err.may_have_run and err or nil
end

---Begin a transaction at the server that has its first key.
---@private
---@param session holt.RedisClusterSession
---@param slot? integer
---@param attempt fun(deadline: number): any, holt.Error? It sends the first commands, and runs again after a redirection.
---@return any reply
---@return holt.Error? err
function Sessions:start(session, slot, attempt)
  session.slot = slot
  session.failure = nil
  session.moved_keys = nil
  return routing.retry(self.pool, { slot = slot }, function(line, deadline, first)
    session.pool = line.pool
    session.preface = first
    return attempt(deadline)
  end)
end

---@private
---@param session holt.RedisClusterSession
---@param slot? integer
---@param words string[] The first WATCH of a transaction.
---@return any reply
---@return holt.Error? err
function Sessions:watch(session, slot, words)
  return self:start(session, slot, function(deadline)
    session.moved_keys = session.preface and lists.set(table.move(words, 2, #words, 1, {}))
    return self:enter(session, "WATCH", words, deadline)
  end)
end

---Send the commands that were held back.
---@private
---@param session holt.RedisClusterSession
---@param slot? integer
---@return any reply That of the last command. Nil if the transaction is discarded.
function Sessions:release(session, slot)
  local held = assert(session.held)
  local watch = session.watch
  local reply, err ---@type any, holt.Error?
  local unfinished <close> = defer(function()
    self:abort(session, err or errors.new("connection_reset", self.pool.label .. ": a cancel has discarded the transaction"))
  end)
  session.held = nil
  session.state = "plain"
  reply, err = self:start(session, slot, function(deadline)
    self:finish(session, false) -- The server of an earlier attempt has an open MULTI.
    session.watch = watch
    local last, problem = self:enter(session, "MULTI", held[1], deadline)
    for i = 2, #held do
      if not problem then
        last, problem = self:route(session, held[i][1]:upper(), held[i], core.now() + self.pool.timeout)
      end
    end
    return last, problem
  end)
  if not err then
    unfinished:dismiss()
  end
  return reply
end

---Why a key cannot join the task's transaction. The server compares the keys within MULTI, but not with those of WATCH.
---@param session holt.RedisClusterSession
---@param key string
---@param label string
---@return holt.Error|nil
local function key_problem(session, key, label)
  if slots.of(key) ~= session.slot then
    local text = "%s: the keys of a transaction must have one slot; give them the same hash tag, as in {user1}:name and {user1}:age"
    return errors.new("remote_error", text:format(label), { cause = "CROSSSLOT Keys in request don't hash to the same slot" })
  elseif session.moved_keys and not session.moved_keys[key] then -- The importing server would take it for a new key.
    return errors.new("again", label .. ": the slot is moving, perhaps without this key; the transaction was not run: begin it again")
  end
end

---Run a command that belongs to the task's transaction.
---@private
---@param session holt.RedisClusterSession
---@param key? string
---@param name string
---@param words string[]
---@return any reply
---@return holt.Error? err
function Sessions:continue(session, key, name, words)
  local is_held = session.state == "queuing" and not session.line
  if is_held and name == "DISCARD" then
    self:finish(session, false)
    return "OK"
  elseif is_held and name == "MULTI" then
    local cause = "ERR MULTI calls can not be nested" -- The words of the server.
    return errors.fail("remote_error", ("%s: %s"):format(self.pool.label, cause), { cause = cause })
  elseif is_held and key then
    table.insert(session.held, words)
    local reply = self:release(session, slots.of(key))
    if reply then
      return reply
    end
  elseif is_held and (name == "EXEC" or self.pool.is_closed) then
    self:release(session)
  elseif is_held and name ~= "RESET" then
    table.insert(session.held, words)
    return "QUEUED"
  end
  local line = session.line
  local problem = line and key and key_problem(session, key, self.pool.label)
  if problem then
    if session.state == "queuing" then
      self:abort(session, problem)
    end
    return nil, problem
  end
  local reply, err = self:route(session, name, words, core.now() + self.pool.timeout)
  if not err then
    if session.executed_on then
      self:note_write(session.executed_on)
    end
    return reply
  end
  local verdict = line and routing.judge(self.pool, line.pool, err)
  if verdict == "redirected" or verdict == "refused" then
    err = routing.again(err, "the transaction was not run: begin it again")
    if session.state == "queuing" then
      self:abort(session, err)
    end
  end
  return nil, err
end

--- WAIT ----------------------------------------------------------------------------------------------------------------

---@private
---@param line holt.RedisLine The running task has written on it. No other connection can count the replicas that have that write.
function Sessions:note_write(line)
  local session = self:open() --[[@as holt.RedisClusterSession]]
  if session.is_round_over or not session.wrote_on then
    pieces.watch(self)
    session.wrote_on = session.wrote_on or {}
    session.must_cover = {}
    session.is_round_over = false
  end
  session.wrote_on[line.pool] = line
  session.must_cover[line.pool] = true
end

function Sessions:end_piece()
  sessions.Sessions.end_piece(self)
  local session = self:find() --[[@as holt.RedisClusterSession?]]
  if session then
    session.is_round_over = true
  end
end

---@private
---@param session holt.RedisClusterSession
---@param words string[]
---@return any reply
---@return holt.Error? err
function Sessions:await_replicas(session, words)
  local open = {}
  session.is_round_over = true
  for pool, line in pairs(session.wrote_on) do
    if line.state ~= "over" and not line.holder then
      table.insert(open, line)
    elseif session.must_cover[pool] then
      local text = "%s: the connection of this task's last write to this server is gone; send %s directly after the write"
      return errors.fail(self.pool.is_closed and "closed" or "connection_reset", text:format(pool.label, words[1]))
    else
      session.wrote_on[pool] = nil
    end
  end
  return shards.await_replicas(open, words, self.pool.timeout)
end

--- Other commands ------------------------------------------------------------------------------------------------------

---@param pool holt.RedisPool
---@param name string With its subcommand.
---@param words string[]
---@param is_queued boolean Whether the command comes within MULTI.
---@return holt.Error|nil
local function refusal_of(pool, name, words, is_queued)
  local reason = UNSUPPORTED[name]
  if shards.REFUSED[name] then
    reason = ONE_SERVER
  elseif is_queued and shards.BROADCAST[name] and name ~= "SCRIPT LOAD" then -- An EVALSHA of this transaction may need that script.
    reason = "would cover only the server of this transaction; send it outside of MULTI"
  elseif name == "SELECT" and words[2] ~= "0" then
    reason = "can choose only database 0"
  end
  if reason then
    return errors.new("unsupported", ("%s: in a Redis Cluster, %s %s"):format(pool.label, name, reason))
  end
  return sessions.refusal_of(pool, name, words)
end

---Run a command for the running task.
---@param words string[]
---@return any reply
---@return holt.Error? err
function Sessions:call(words)
  local name = words[1]:upper()
  local full_name = shards.full_name(name, words)
  local key = keys.first(name, words)
  local slot = key and slots.of(key)
  local session = (OF_TRANSACTIONS[name] and self:open() or self:find()) --[[@as holt.RedisClusterSession]]
  if session and session.line and session.line.state == "over" then
    sessions.lose(session, session.line.why)
  end
  local state = session and session.state
  local refusal = refusal_of(self.pool, full_name, words, state == "queuing")
  if refusal then
    return nil, refusal
  end
  local can_start = (state == "plain" or state == "broken") and not self.pool.is_closed
  if name == "WATCH" and can_start then
    return self:watch(session, slot, words)
  elseif name == "MULTI" and can_start then
    pieces.watch(self)
    session.state = "queuing"
    session.held = { words }
    return "OK"
  elseif state == "queuing" or state == "broken" or (state == "watching" and OF_TRANSACTIONS[name]) then
    return self:continue(session, key, name, words)
  elseif sessions.WAITS[name] and session and session.wrote_on then
    return self:await_replicas(session, words)
  elseif shards.BROADCAST[full_name] then
    return shards.broadcast(self.pool, words, function(line)
      if name == "FUNCTION" then -- Replicas get functions, but no scripts, so only those count for WAIT.
        self:note_write(line)
      end
    end)
  elseif name == "UNWATCH" or (sessions.OF_CONNECTIONS[name] and not OF_TRANSACTIONS[name]) then
    return self:route(session, name, words, core.now() + self.pool.timeout)
  end
  local reply, err, line = routing.call(self.pool, slot, name, words)
  if line and slot and keys.may_write(name) then
    self:note_write(line)
  end
  return reply, err
end

---Send commands of one slot together: see `routing.send`.
---@param commands string[][]
---@return holt.RedisRequest[]
function Sessions:send(commands)
  local key = keys.first(commands[1][1], commands[1])
  return routing.send(self.pool, key and slots.of(key), commands)
end

---@param servers holt.RedisServers
---@return holt.RedisClusterSessions
function M.new(servers)
  return setmetatable(sessions.new(servers, 0), Sessions) --[[@as holt.RedisClusterSessions]]
end

return M
