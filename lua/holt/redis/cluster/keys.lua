--- Where a command of Redis has its first key, and whether it may write. Pure.
-- @module holt.redis.cluster.keys
local M = {}

---@alias holt.RedisKeyReader fun(words: string[]): string|nil

---The commands whose first key is not their second word.
---@type table<string, holt.RedisKeyReader>
local READERS = {}

---@param names string
---@param reader holt.RedisKeyReader
local function define(names, reader)
  for name in names:gmatch("%S+") do
    READERS[name] = reader
  end
end

---@param at integer The position of the number of keys, which the keys follow.
---@return holt.RedisKeyReader
local function after_count(at)
  return function(words)
    return tonumber(words[at] or "") ~= 0 and words[at + 1] or nil
  end
end

---The position of the first key.
---@param words string[]
---@param keyword string The keys follow it.
---@param first integer The position of the first option.
---@param widths table<string, integer> The words of options whose values may equal the keyword.
---@return integer
local function after_keyword(words, keyword, first, widths)
  local at = first
  while words[at] and words[at]:upper() ~= keyword do
    at = at + (widths[words[at]:upper()] or 1)
  end
  return at + 1
end

---@param words string[] An XREAD or XREADGROUP.
---@return integer position
function M.first_stream_at(words)
  return after_keyword(words, "STREAMS", 2, { GROUP = 3 })
end

define([[ACL ASKING AUTH BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG DBSIZE DEBUG DISCARD ECHO EXEC FAILOVER FLUSHALL FLUSHDB
  FUNCTION HELLO INFO KEYS LASTSAVE LATENCY LOLWUT MODULE MONITOR MULTI PFSELFTEST PING PSUBSCRIBE PSYNC PUBLISH PUBSUB PUNSUBSCRIBE QUIT
  RANDOMKEY READONLY READWRITE REPLCONF REPLICAOF RESET ROLE SAVE SCAN SCRIPT SELECT SHUTDOWN SLAVEOF SLOWLOG SSUBSCRIBE SUBSCRIBE
  SUNSUBSCRIBE SWAPDB SYNC TIME TRIMSLOTS UNSUBSCRIBE UNWATCH WAIT WAITAOF]], function() return nil end)
define("BITOP MEMORY OBJECT PFDEBUG XGROUP XINFO", function(words) return words[3] end)
define("LMPOP MSETEX SINTERCARD ZDIFF ZINTER ZINTERCARD ZMPOP ZUNION", after_count(2))
define("BLMPOP BZMPOP EVAL EVAL_RO EVALSHA EVALSHA_RO FCALL FCALL_RO", after_count(3))
define("XREAD XREADGROUP", function(words) return words[M.first_stream_at(words)] end)
define("MIGRATE", function(words) return words[4] ~= "" and words[4] or words[after_keyword(words, "KEYS", 7, { AUTH = 2, AUTH2 = 3 })] end)

local READS = {} ---@type table<string, true>
for name in ([[BITCOUNT BITFIELD_RO BITPOS DUMP EVAL_RO EVALSHA_RO EXISTS EXPIRETIME FCALL_RO GEODIST GEOHASH GEOPOS GEORADIUS_RO
  GEORADIUSBYMEMBER_RO GEOSEARCH GET GETBIT GETRANGE HEXISTS HEXPIRETIME HGET HGETALL HKEYS HLEN HMGET HPEXPIRETIME HPTTL HRANDFIELD HSCAN
  HSTRLEN HTTL HVALS LCS LINDEX LLEN LPOS LRANGE MEMORY MGET OBJECT PEXPIRETIME PFCOUNT PTTL SCARD SDIFF SINTER SINTERCARD SISMEMBER
  SMEMBERS SMISMEMBER SORT_RO SPUBLISH SRANDMEMBER SSCAN STRLEN SUBSTR SUNION TOUCH TTL TYPE XINFO XLEN XPENDING XRANGE XREAD XREVRANGE
  ZCARD ZCOUNT ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX
  ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION]]):gmatch("%S+") do
  READS[name] = true
end

---@param name string The first word, in upper case.
---@param words string[]
---@return string|nil key
function M.first(name, words)
  local read = READERS[name]
  if read then
    return read(words)
  end
  return words[2]
end

---@param name string Of a command with a key. An unknown command may write.
---@return boolean
function M.may_write(name)
  return not READS[name]
end

return M
