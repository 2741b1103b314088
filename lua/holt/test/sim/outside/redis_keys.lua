--- Which keys a command of Redis may change, for the stand-in's WATCH.
-- @module holt.test.sim.outside.redis_keys
local M = {}

---The positions of those keys among the words of a command: first, last and step. A negative position counts from the end.
---@type table<string, integer[]>
local RANGES = {}
local FIRST_ARGUMENT = { 2, 2 }
local IS_SCRIPT = { EVAL = true, EVALSHA = true, FCALL = true }

---@param range integer[]
---@param commands string
local function define(range, commands)
  for command in commands:gmatch("%S+") do
    RANGES[command] = range
  end
end

define({ 1, 0 }, [[GET MGET GETRANGE GETBIT BITCOUNT BITPOS STRLEN EXISTS TYPE TTL PTTL EXPIRETIME PEXPIRETIME DUMP TOUCH KEYS SCAN
  HGET HMGET HGETALL HKEYS HVALS HLEN HEXISTS HSTRLEN HSCAN HRANDFIELD LLEN LINDEX LRANGE LPOS SORT_RO
  SCARD SISMEMBER SMISMEMBER SMEMBERS SRANDMEMBER SSCAN SDIFF SINTER SUNION ZCARD ZCOUNT ZLEXCOUNT ZSCORE ZMSCORE ZRANK ZREVRANK ZSCAN
  ZRANGE ZRANGEBYSCORE ZRANGEBYLEX ZREVRANGE ZREVRANGEBYSCORE ZREVRANGEBYLEX ZRANDMEMBER XLEN XRANGE XREVRANGE XPENDING PFCOUNT
  GEOPOS GEODIST GEOHASH GEOSEARCH PUBLISH ECHO PING SELECT]])
define({ 2, -1 }, "DEL UNLINK")
define({ 2, -1, 2 }, "MSET MSETNX")
define({ 2, -2 }, "BLPOP BRPOP BZPOPMIN BZPOPMAX")
define({ 2, 3 }, "RENAME RENAMENX SMOVE LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH")
define({ 3, 3 }, "COPY BITOP")

---Whether the command may change one of these keys of its database. An unknown command changes its first argument.
---@param words string[]
---@param keys table<string, true>
---@return boolean
function M.may_change(words, keys)
  local first, last, step = table.unpack(RANGES[words[1]] or FIRST_ARGUMENT)
  if IS_SCRIPT[words[1]] then
    first, last = 4, math.min(#words, 3 + (math.tointeger(words[3]) or 0))
  elseif last < 0 then
    last = #words + 1 + last
  end
  for i = first, last, step or 1 do
    if keys[words[i]] then
      return true
    end
  end
  return words[1] == "FLUSHDB"
end

return M
