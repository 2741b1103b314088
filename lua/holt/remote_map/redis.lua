--- A remote map in Redis: the entries are the fields of one hash, PREFIX{NAME}. PREFIX{NAME}:steps has the number of the
-- last step, the name of its cluster, and the answers that the cluster may request again.
-- @module holt.remote_map.redis
local database_of = require("holt.redis").database_of
local lines = require("holt.redis.line")
local messages = require("holt.remote_map.messages")

local M = {}

---@class holt.RedisStore
---@field redis holt.RedisClient
---@field database integer A later SELECT does not move the map.
local Store = {}
Store.__index = Store

-- Runs one operation atomically. The script writes the entry first, because a full server refuses only the first write. Then it
-- stores the step with its answer, which may be a refusal, and whether the map has entries: that detects a server that evicts
-- one of the two keys. Redis takes nothing back when a script fails, and the operation would then run again: so behind the entry only
-- the last HSET may raise, and the script asks beforehand whether the user may run it.
-- A batch is a pipeline, so a write checks by the nonce that the one before it has run, and not a lost one with the same step.
local BEFORE_WRITE = [[
local entries, steps = KEYS[1], KEYS[2]
local id, sure, step, verb = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[5]
local begins, may_use_foreign, nonce, previous, rewind, cluster = ARGV[4]:match('^(%d),(%d),(%x*),(%x*),(%d*),(.*)$')
begins = begins == '1'
local kept = redis.call('HMGET', steps, 'id', 'at', 'low', ARGV[3], 'full', 'n' .. ARGV[3], string.format('n%.0f', step - 1), 'cluster')
local is_foreign = kept[8] and kept[8] ~= cluster
if is_foreign and may_use_foreign == '0' then return {'foreign', kept[8]} end
local is_ours = kept[1] == id and not is_foreign
local at = is_ours and tonumber(kept[2]) or 0
local is_empty = redis.call('EXISTS', entries) == 0
local is_gone = is_empty and is_ours and kept[5] == '1'
local foreign = kept[1] and not (is_ours or is_empty) and 'foreign' or nil
if (at < sure or is_gone) and not begins then return {'lost', '', foreign} end

local problem
local function call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then problem = reply.err end
  return reply
end
local out = {}
local function add(done, text)
  out[#out + 1] = (done and '\1' or '\0') .. (text and '\1' .. struct.pack('<I4', #text) .. text or '\0')
end
local function answer()
  return problem and '\2' .. problem or table.concat(out)
end

local read = {}
function read.sync() add(true) end
function read.get()
  for i = 6, #ARGV do
    local value = call('HGET', entries, ARGV[i])
    if problem then return end
    add(value and true, value)
  end
end
function read.size()
  local size = call('HLEN', entries)
  if not problem then add(true, tostring(size)) end
end
function read.page()
  local page = call('HSCAN', entries, ARGV[6], 'COUNT', ARGV[7])
  if problem then return end
  add(true, page[1])
  for i = 1, #page[2], 2 do
    add(true, page[2][i])
    add(true, ARGV[8] == '1' and page[2][i + 1])
  end
end
if read[verb] then
  if at < step then return {'gap'} end
  read[verb]()
  return {'done', answer()}
end

if is_ours and at >= step then
  if kept[4] and (kept[6] or nonce) == nonce then return {'done', kept[4]} end
  if kept[2] ~= rewind then return {'past', kept[2]} end
  begins = true
end
local follows_other = is_ours and previous ~= '' and (kept[7] or previous) ~= previous
if follows_other and not begins then return {'gap'} end
if at < step - 1 and not begins then return {'gap'} end
if redis.acl_check_cmd and not (redis.acl_check_cmd('HSET', steps, '', '') and redis.acl_check_cmd('HDEL', steps, '')) then
  return redis.error_reply('NOPERM a remote map needs HSET and HDEL on ' .. steps)
end
]]

-- While its slot migrates away, a server of a Redis Cluster refuses each key that it lacks, even one that the script has just deleted.
-- A write would then break off halfway. So it first probes a key that never exists, and waits if that is refused.
local PROBE = [[
local probe_key = steps .. ':probe'
if redis.acl_check_cmd and not redis.acl_check_cmd('EXISTS', probe_key) then
  return redis.error_reply('NOPERM a remote map needs EXISTS on ' .. probe_key)
end
local probe = redis.pcall('EXISTS', probe_key)
if type(probe) == 'table' then return redis.error_reply('TRYAGAIN the slot of this map is not writable: ' .. probe.err) end
]]

local WRITE = [[
local width = {set = 2, insert = 2, update_if = 3, remove = 1, remove_if = 2}
if verb == 'clear' then
  call('UNLINK', entries)
  add(true)
else
  for i = 6, #ARGV, width[verb] do
    local key, value, old = ARGV[i], ARGV[i + 1], call('HGET', entries, ARGV[i])
    if problem then break end
    local does = verb == 'set' or verb == 'insert' and not old or verb == 'remove' and old
      or verb == 'update_if' and old == ARGV[i + 2] or verb == 'remove_if' and old == value
    if does and (verb == 'remove' or verb == 'remove_if') then
      call('HDEL', entries, key)
    elseif does then
      call('HSET', entries, key, value)
    end
    if problem then break end
    add(does, not (does and (verb == 'update_if' or verb == 'remove_if')) and old)
  end
end
local low = is_ours and not begins and tonumber(kept[3]) or step
if low == step then redis.pcall('DEL', steps) end
for i = low, math.min(sure, step - 1) do redis.pcall('HDEL', steps, string.format('%.0f', i), string.format('n%.0f', i)) end
redis.pcall('HDEL', steps, '')
low = string.format('%.0f', math.max(low, math.min(sure + 1, step)))
redis.call('HSET', steps, 'id', id, 'at', ARGV[3], 'low', low, ARGV[3], answer(), 'n' .. ARGV[3], nonce,
  'full', redis.call('EXISTS', entries), 'cluster', cluster)
return {'done', answer(), foreign}
]]

local SCRIPT = BEFORE_WRITE .. WRITE
local CLUSTER_SCRIPT = BEFORE_WRITE .. PROBE .. WRITE

local function key_of(redis, name)
  return ("%s{%s}"):format(redis.prefix, name)
end

-- In a cluster any one server computes the hash of the script, so that a map does not wait for the primaries of other maps.
local function load_script(redis, script)
  if redis.is_cluster then
    return lines.reply_of(redis:send({ { "SCRIPT", "LOAD", script } })[1])
  end
  return redis:call("SCRIPT", "LOAD", script)
end

local function attempt(self, map, list)
  local redis = self.redis
  local key = key_of(redis, map.name)
  local script = redis.is_cluster and CLUSTER_SCRIPT or SCRIPT
  if not redis.script then
    local sha, err = load_script(redis, script)
    if not sha then
      return {}, err
    end
    redis.script = sha
  end
  local commands, previous = {}, ""
  for i, asked in ipairs(list) do
    local words = { redis.is_forgetful and i == 1 and "EVAL" or "EVALSHA", redis.is_forgetful and i == 1 and script or redis.script }
    table.move({ "2", key, key .. ":steps", ("%x"):format(map.id), ("%d"):format(map.sure), ("%d"):format(asked.step) }, 1, 6, 3, words)
    local nonce = ("%x"):format(asked.nonce)
    local may_use_foreign = messages.may_use_foreign(asked) and 1 or 0
    words[9] = table.concat({ asked.begins and 1 or 0, may_use_foreign, nonce, previous, map.rewind or "", map.cluster }, ",")
    words[10] = asked.verb
    previous = asked.is_write and nonce or previous
    commands[i] = table.move(asked.texts, 1, #asked.texts, 11, words)
  end
  redis.is_forgetful = false
  local requests, err = redis:send(commands, self.database)
  if not requests then
    return {}, err
  end
  local answers = {}
  for i, request in ipairs(requests) do
    request.gate:wait()
    local reply = request.value
    if request.err then
      redis.is_forgetful = tostring(request.err.cause):find("^NOSCRIPT") ~= nil -- after a restart: the next attempt sends the script
      return answers, request.err
    end
    map.is_foreign = map.is_foreign or reply[3] == "foreign"
    map.ahead = reply[1] == "past" and tonumber(reply[2]) or nil
    map.owner = reply[1] == "foreign" and reply[2] or nil
    if reply[1] ~= "done" then
      return answers, reply[1] == "gap" and "past" or reply[1]
    end
    answers[i] = reply[2]
  end
  return answers
end

---Run operations in order. Each completed one has an answer; `stop` is the reason why the others have none: "lost", "past"
---(another leader is ahead), "foreign" (a cluster of another name has the store), or an error after which they can be tried again.
---@param map holt.RemoteState
---@param list holt.RemoteAsked[]
---@return string[] answers
---@return "lost"|"past"|"foreign"|holt.Error|nil stop
function Store:run(map, list)
  local answers, stop = attempt(self, map, list)
  if self.redis.is_forgetful and #answers == 0 then
    return attempt(self, map, list)
  end
  return answers, stop
end

---Why a client cannot store the map of this name, if it cannot.
---@param redis holt.RedisClient
---@param name string
---@return string|nil
function M.problem(redis, name)
  local key = key_of(redis, name)
  if redis.is_cluster and not require("holt.redis.cluster.slots").hash_tag(key) then
    local text = "is a Redis Cluster, where the keys of a map need one slot, but %q has an empty hash tag: change the prefix or the name"
    return text:format(key)
  end
end

---The store of a remote map on a client.
---@param redis holt.RedisClient
---@return holt.RedisStore
function M.new(redis)
  return setmetatable({ redis = redis, database = database_of(redis) }, Store)
end

return M
