--- A client of Redis: `holt.redis("redis://host")`, `redis:call("GET", "k")`. It is also the store of a remote map.
--
-- It connects when there is a command to send, and closes a connection that is idle. So it needs no place in a scope: the tasks that use
-- it are the work that a stop or a reload waits for. session.lua chooses the connection of a command, pool.lua opens it, line.lua talks.
-- With the option `cluster`, the modules of cluster/ choose the server.
-- @module holt.redis
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local float = require("holt.connector.float")
local lists = require("holt.util.lists")
local native = require("holt.util.native")
local options = require("holt.util.options")
local pools = require("holt.redis.pool")
local sessions = require("holt.redis.session")
local settings = require("holt.connector.settings")
local stats = require("holt.connector.stats")
local tables = require("holt.util.tables")
local tls = require("holt.connector.tls")
local trace = require("holt.trace")
local urls = require("holt.connector.url")

local M = {}

local RULES = settings.rules({
  url = { "string|list", is_hidden = true },
  host = { "string" },
  port = { "integer", min = 1, max = 65535 },
  database = { "integer", min = 0 },
  prefix = { "string" },
  cluster = { "boolean" },
})
local PORTS = { redis = defaults.redis.port, rediss = defaults.redis.port }

---What lua/holt/types describes as holt.Redis.
---@class holt.RedisClient
---@field events holt.Emitter
---@field is_cluster boolean
---@field package pool holt.RedisPool
---@field package sessions holt.RedisSessions
local Redis = {}
Redis.__index = Redis

---@param value any No string.
---@param place integer
---@return string
local function word(value, place)
  local kind = math.type(value)
  if kind then
    return kind == "integer" and tostring(value) or float.encode(value)
  end
  error(("redis:call: argument %d must be a string or a number, got %s"):format(place, type(value)), 3)
end

---Send commands together, in this order, on a shared connection. Returns a request for each, whose gate opens when the reply arrives.
---@param commands string[][]
---@param database? integer Default: that of the client.
---@return holt.RedisRequest[]|nil
---@return holt.Error? err
function Redis:send(commands, database)
  if self.is_cluster then
    return (self.sessions --[[@as holt.RedisClusterSessions]]):send(commands)
  end
  local deadline = core.now() + self.pool.timeout
  local line, err = self.pool:share(database or self.sessions.database, deadline)
  if not line then
    return nil, err
  end
  local requests = {}
  for i, words in ipairs(commands) do
    requests[i] = line:ask(words, deadline)
  end
  return requests
end

---Run a command: its reply, nil for a null reply; or `nil, err`. Within lists holt.null stands for null.
---@param ... string|number
---@return any reply
---@return holt.Error? err
function Redis:call(...)
  if getmetatable(self) ~= Redis then
    error("call is a method: call it with a colon, redis:call(…)", 2)
  end
  core.note_send("redis:call")
  local words = { ... }
  for i = 1, math.max(1, select("#", ...)) do
    if type(words[i]) ~= "string" then
      words[i] = word(words[i], i)
    end
  end
  local reply, err
  if trace.is_on then
    reply, err = require("holt.redis.spans").call(self.sessions, self.pool, words)
  else
    reply, err = self.sessions:run(words)
  end
  if err then
    self.pool.stats.errors = self.pool.stats.errors + 1
    return nil, err
  end
  return reply
end

---@return holt.RedisStatus
function Redis:status()
  return self.pool:status()
end

---Close the client; calls under way and later ones fail. False if it was already closed.
---@return boolean
function Redis:close(opts)
  arguments.trailing_timeout("redis:close", opts)
  if self.pool.is_closed then
    return false
  end
  self.pool:close()
  return true
end

function Redis:__close()
  self:close()
end

---@return string
function Redis:__tostring()
  return self.pool.label
end

---Whether a value is a client.
---@param value any
---@return boolean
function M.is_client(value)
  return getmetatable(value) == Redis
end

---The database of tasks that have chosen none.
---@param redis holt.RedisClient
---@return integer
function M.database_of(redis)
  return redis.sessions.database
end

-- Fill in from the URL what the options do not say. Returns a problem, if there is one.
---@param given table
---@param text string
---@return string|nil
local function take_url(given, text)
  local url, problem = urls.parse(text, PORTS)
  if not url then
    return problem
  end
  local database = url.path ~= "" and url.path or url.query.db or "0"
  url.query.db = nil
  if next(url.query) then
    return "the query of a URL may have only 'db'; give the rest as options"
  elseif not database:find("^%d%d?%d?%d?%d?%d?$") then
    return "the path of the URL must be the number of a database, such as redis://example.org/2"
  end
  for _, name in ipairs({ "host", "port", "user", "password" }) do
    given[name] = given[name] or url[name] ~= "" and url[name] or nil
  end
  given.database, given.secure_scheme = given.database or tonumber(database), url.scheme == "rediss" and url.scheme
end

---Take the option `url` into `given`. Raises at the script's line.
---@param given table
---@return holt.RedisEndpoint[] others The servers of a list after its first one.
local function take_urls(given)
  local texts = type(given.url) == "table" and given.url or { given.url }
  if given.url and not texts[1] then
    arguments.refuse("holt.redis", "option 'url' names no server")
  elseif texts[2] and (given.host or not given.cluster) then
    arguments.refuse("holt.redis", "several URLs name the servers of a Redis Cluster: give cluster = true, and no 'host'")
  end
  local others = {}
  for i = 2, #texts do
    others[i - 1] = tables.merged(given)
    arguments.refuse_if("holt.redis", take_url(others[i - 1], texts[i]))
  end
  arguments.refuse_if("holt.redis", texts[1] and take_url(given, texts[1]))
  for _, other in ipairs(others) do
    if lists.any({ "secure_scheme", "user", "password", "database" }, function(name) return other[name] ~= given[name] end) then
      arguments.refuse("holt.redis", "the URLs of a list may differ only in host and port")
    end
  end
  return others
end

---Create a client; it connects on first use.
---@param first? string|table
---@param second? table
---@return holt.RedisClient
function M.new(first, second)
  local given = settings.check("holt.redis", RULES, first, second)
  local other_seeds = take_urls(given)
  if given.cluster and (given.database or 0) ~= 0 then
    arguments.refuse("holt.redis", "a Redis Cluster has only database 0, got database %d", given.database)
  end
  local replies = native("holt.redis.replies", "holt.redis", 2)
  local host, port = given.host or "127.0.0.1", given.port or PORTS.redis
  local address, terms = urls.address(host, port), tls.terms("holt.redis", given.tls, host, given.secure_scheme)
  local pool = pools.new({
    host = host,
    port = port,
    label = "redis " .. address,
    user = given.user,
    password = given.password,
    tls = terms and require("holt.net.tls").plan_of(terms),
    timeout = given.timeout or defaults.redis.timeout,
    says_unknown = given.url ~= nil,
    is_in_cluster = given.cluster,
    stats = stats.of("redis", given.name or address),
    replies = replies,
  })
  local self = { is_cluster = given.cluster == true, prefix = given.prefix or "holt:", events = pool.dialer:events("redis.events") }
  if self.is_cluster then
    local servers = require("holt.redis.cluster.servers").new(pool, other_seeds)
    self.pool = servers
    self.sessions = require("holt.redis.cluster.session").new(servers)
  else
    self.pool = pool
    self.sessions = sessions.new(pool, given.database or defaults.redis.database)
  end
  return setmetatable(self, Redis)
end

options.check_self(Redis, "redis", "close status")

return M
