--- Takes a command to the server of its slot in a Redis Cluster. It is sent again only if it has certainly not run.
--
-- - MOVED: it goes to the new owner. ASK: it goes to the named server once, behind ASKING.
-- - TRYAGAIN, CLUSTERDOWN, or a connection that fails before the command is sent: it is retried until the client's timeout.
-- - A blocking command waits at a server that is replaced without a word, as a frozen one is: it fails, since it may have run.
-- @module holt.redis.cluster.routing
local backoff = require("holt.util.backoff")
local blocking = require("holt.redis.blocking")
local codes = require("holt.redis.codes")
local core = require("holt.core")
local errors = require("holt.errors")
local keys = require("holt.redis.cluster.keys")
local lines = require("holt.redis.line")
local lists = require("holt.util.lists")
local slots = require("holt.redis.cluster.slots")

local M = {}

local ASKING = { "ASKING" }
local PROMPT_REDIRECTIONS = 2 -- A MOVED and an ASK need no pause. More of them mean that the servers disagree.
local PAUSE_MIN, PAUSE_MAX = 0.01, 0.2 -- Seconds.
local ANSWER_WAIT_MIN = 1 -- Seconds. Without it a retry just before the deadline would time out, and close a shared connection.
local WATCH_PERIOD = 1 -- Seconds between two checks of the server of a blocking command.
local CONNECTION_FAILURES = lists.set({ "connection_refused", "connection_reset", "timeout", "unknown_host", "unreachable" })
local SCRIPTS = lists.set({ "EVAL", "EVALSHA", "FCALL" })

-- A script that has written may return any error. So only the exact words of the server show that it has not started.
local REFUSALS_OF_SCRIPTS = lists.set({
  "TRYAGAIN Multiple keys request during rehashing of slot",
  "CLUSTERDOWN The cluster is down",
  "CLUSTERDOWN The cluster is down and only accepts read commands",
  "CLUSTERDOWN Hash slot not served",
})

---@alias holt.RedisVerdict "redirected"|"refused"|"unsent"|"final"

---Find out what an error means for its command, and tell `servers` what it shows about the cluster.
---@param servers holt.RedisServers
---@param pool holt.RedisPool Where the command was sent.
---@param err holt.Error
---@param name? string The command's name. Nil if the command is safe to repeat.
---@return holt.RedisVerdict
---@return holt.RedisRedirection? redirection
function M.judge(servers, pool, err, name)
  if err.may_have_run or CONNECTION_FAILURES[err.code] then
    servers:suspect(pool)
    return err.may_have_run and "final" or "unsent"
  end
  local text = tostring(err.cause)
  local redirection = slots.parse_redirection(text, pool.host)
  if redirection then
    if redirection.kind == "MOVED" then
      servers:move(redirection)
    end
    return "redirected", redirection
  end
  local is_down = text:find("^CLUSTERDOWN ") or text:find("^UNBLOCKED force unblock ") -- The latter server has become a replica.
  if is_down or codes.is_of_replica(text) then
    servers:reload()
  end
  if SCRIPTS[name] and not REFUSALS_OF_SCRIPTS[text] then
    return "final"
  end
  -- A migration removes the stream under a blocked XREADGROUP. The next attempt is redirected, or finds that the stream is deleted.
  local is_moving = text:find("^TRYAGAIN ") or text:find("^UNBLOCKED the stream key no longer exists")
  return (is_down or is_moving) and "refused" or "final"
end

---@param err holt.Error Of a command that has not run.
---@param why string
---@return holt.Error
function M.again(err, why)
  return errors.new("again", ("%s; %s"):format(err.message, why), { cause = err.cause })
end

---@class holt.RedisTrip
---@field slot? integer Nil: any server.
---@field name? string As for `judge`.
---@field wait? number Seconds for which the server may hold the command. The time that it does so is not counted.

---Call `attempt` until it succeeds, fails for good, or the timeout has passed.
---@param servers holt.RedisServers
---@param trip holt.RedisTrip
---@param attempt fun(line: holt.RedisLine, deadline: number, first?: string[]): any, holt.Error? It sends `first` before each command.
---@return any reply
---@return holt.Error? err
function M.retry(servers, trip, attempt)
  local deadline = core.now() + servers.timeout
  local slot = trip.slot
  local target, pauses
  for count = 1, math.huge do
    local line, problem = servers:reach(slot, deadline, target)
    if not line then
      return nil, problem
    end
    local sent_at = core.now()
    local answer_by = math.max(deadline, sent_at + math.min(ANSWER_WAIT_MIN, servers.timeout))
    local reply, err = attempt(line, answer_by, line.pool == target and ASKING or nil)
    if not err then
      return reply
    end
    local verdict, redirection = M.judge(servers, line.pool, err, trip.name)
    if verdict == "final" then
      return nil, err
    end
    deadline = deadline + math.min(trip.wait or 0, core.now() - sent_at)
    target = nil
    if redirection and redirection.kind == "ASK" then
      target = servers:at(redirection)
    elseif redirection then
      slot = redirection.slot
    end
    pauses = pauses or backoff.new(PAUSE_MIN, PAUSE_MAX)
    local is_prompt = redirection and count <= PROMPT_REDIRECTIONS
    if not is_prompt and not pauses:sleep(deadline) then
      return nil, verdict == "unsent" and err or M.again(err, ("tried for %g s"):format(servers.timeout))
    end
  end
end

---Close the connection of a blocking command once its server is no primary any more. A server that is alive answers before that.
---@param servers holt.RedisServers
---@param line holt.RedisLine
local function close_when_replaced(servers, line)
  local was_primary = servers:is_primary(line.pool)
  repeat
    core.sleep(WATCH_PERIOD)
    servers:reload_if_older(WATCH_PERIOD)
    local is_primary = servers:is_primary(line.pool)
    was_primary = was_primary or is_primary
  until was_primary and not is_primary
  core.sleep(WATCH_PERIOD)
  line:close("connection_reset", "another server has taken its place")
end

---Replace each `$` of an XREAD by the id of its stream's last entry. At the next server, `$` would skip the entries that came meanwhile.
---@param servers holt.RedisServers
---@param words string[] They are changed.
---@return holt.Error|nil err
local function pin_stream_ids(servers, words)
  local first = keys.first_stream_at(words)
  local count = (#words - first + 1) // 2
  for at = first, first + count - 1 do
    if words[at + count] == "$" then
      local entries, err = M.call(servers, slots.of(words[at]), "XREVRANGE", { "XREVRANGE", words[at], "+", "-", "COUNT", "1" })
      if err then
        return err
      end
      local last = entries and entries[1]
      words[at + count] = last and last[1] or "0-0"
    end
  end
end

---Run a command outside of a transaction.
---@param servers holt.RedisServers
---@param slot? integer
---@param name string
---@param words string[]
---@return any reply
---@return holt.Error? err
---@return holt.RedisLine? line The connection of the last attempt.
function M.call(servers, slot, name, words)
  local wait = blocking.wait_of(name, words)
  if name == "XREAD" and wait > 0 then
    local problem = pin_stream_ids(servers, words)
    if problem then
      return nil, problem
    end
  end
  local used
  local reply, err = M.retry(servers, { slot = slot, name = name, wait = wait }, function(line, deadline, first)
    if wait > 0 then
      local reply, err
      reply, err, used = blocking.call(line.pool, 0, words, deadline, wait, first, function(held) close_when_replaced(servers, held) end)
      return reply, err
    elseif first then
      line:ask(first, deadline)
    end
    used = line
    return lines.reply_of(line:ask(words, deadline))
  end)
  return reply, err, used
end

---Run commands of one slot as a pipeline. It is resent in order from the first command that was turned away, although later ones may
---have run. So each command must detect its own repetition, as those of a remote map do.
---@param servers holt.RedisServers
---@param slot? integer
---@param commands string[][]
---@return holt.RedisRequest[] requests Their gates are open. The list ends with the first one that has failed.
function M.send(servers, slot, commands)
  local answered = {}
  local _, err = M.retry(servers, { slot = slot }, function(line, deadline, first)
    local requests = {}
    for i = #answered + 1, #commands do
      if first then
        line:ask(first, deadline)
      end
      table.insert(requests, line:ask(commands[i], deadline))
    end
    for _, request in ipairs(requests) do
      local _, err = lines.reply_of(request)
      if err then
        return nil, err
      end
      table.insert(answered, request)
    end
    return true
  end)
  if err then
    local failed = { gate = core.gate(), err = err }
    failed.gate:open()
    table.insert(answered, failed)
  end
  return answered
end

return M
