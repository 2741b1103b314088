--- The commands that concern several shards of a Redis Cluster, and how their replies become one.
--
-- Redis marks them with a `request_policy` in its reply to COMMAND. Each goes to all primaries or is refused, except for PING and INFO,
-- which ask any one server, and WAIT, which goes to the servers that have the writes.
-- @module holt.redis.cluster.shards
local core = require("holt.core")
local errors = require("holt.errors")
local lines = require("holt.redis.line")
local lists = require("holt.util.lists")
local routing = require("holt.redis.cluster.routing")

local M = {}

---The commands that go to all primaries.
M.BROADCAST = lists.set({
  "FUNCTION DELETE", "FUNCTION FLUSH", "FUNCTION LOAD", "FUNCTION RESTORE", "SCRIPT EXISTS", "SCRIPT FLUSH", "SCRIPT LOAD",
})

---The commands that are refused: replicas would need them too, such as CONFIG SET, or their replies cannot be combined.
M.REFUSED = lists.set({
  "ACL DELUSER", "ACL SAVE", "ACL SETUSER", "CLUSTER SLOT-STATS", "CONFIG RESETSTAT", "CONFIG REWRITE", "CONFIG SET", "DBSIZE", "FLUSHALL",
  "FLUSHDB", "FUNCTION KILL", "FUNCTION STATS", "HOTKEYS", "KEYS", "LATENCY", "MEMORY DOCTOR", "MEMORY MALLOC-STATS", "MEMORY PURGE",
  "MEMORY STATS", "RANDOMKEY", "SCAN", "SCRIPT KILL", "SLOWLOG",
})

local HAS_SUBCOMMAND = lists.set({ "ACL", "CLUSTER", "CONFIG", "FUNCTION", "MEMORY", "SCRIPT" })

---The name under which these lists have a command.
---@param name string The first word, in upper case.
---@param words string[]
---@return string
function M.full_name(name, words)
  if HAS_SUBCOMMAND[name] and words[2] then
    return name .. " " .. words[2]:upper()
  end
  return name
end

---The lesser of two counts, also item by item in lists. Of other replies, the later one.
---@param earlier any
---@param later any
---@return any
local function least(earlier, later)
  if type(earlier) == "number" and type(later) == "number" then
    return math.min(earlier, later)
  elseif type(earlier) == "table" and type(later) == "table" then
    for i, item in ipairs(later) do
      later[i] = least(earlier[i], item)
    end
  end
  return later
end

---Run a command at each primary. It goes on after an error, so a repeated FUNCTION LOAD reaches those that lack it.
---@param servers holt.RedisServers
---@param words string[]
---@param on_sent fun(line: holt.RedisLine) Gets the connection to each primary.
---@return any reply
---@return holt.Error? err The first one.
function M.broadcast(servers, words, on_sent)
  -- No MOVED corrects a command without a key, so the list of primaries must be fresh.
  local map, problem, asked = routing.call(servers, nil, "CLUSTER", { "CLUSTER", "SLOTS" })
  if not asked or problem then
    return nil, problem
  end
  servers:learn(asked.pool, map)
  local slots = servers:slot_of_each()
  if not slots[1] then
    return errors.fail("again", servers.label .. ": no server of the cluster has a slot; the command was not sent")
  end
  local combined, failure
  local done_count = 0
  local may_have_run = false
  for _, slot in ipairs(slots) do
    local reply, err, line = routing.call(servers, slot, words[1]:upper(), words)
    if line then
      on_sent(line)
    end
    if err then
      failure = failure or err
      may_have_run = may_have_run or err.may_have_run == true
    else
      combined = least(combined, reply)
      done_count = done_count + 1
    end
  end
  if not failure then
    return combined
  elseif done_count == 0 and not may_have_run then
    return nil, failure
  end
  local message = ("%s; %d of %d primaries have confirmed the command"):format(failure.message, done_count, #slots)
  return errors.fail(failure.code, message, { cause = failure.cause, may_have_run = true })
end

---Send WAIT or WAITAOF on all these connections at once, so that none is closed as idle while another waits.
---@param open holt.RedisLine[]
---@param words string[]
---@param timeout number
---@return any reply The least count.
---@return holt.Error? err
function M.await_replicas(open, words, timeout)
  local deadline = core.now() + timeout
  local combined
  for _, request in ipairs(lists.map(open, function(line) return line:ask(words, deadline) end)) do
    local reply, err = lines.reply_of(request)
    if err then
      return nil, err
    end
    combined = least(combined, reply)
  end
  return combined
end

return M
