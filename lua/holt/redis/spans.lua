--- The spans of Redis commands. They hold the command's name, and none of its keys or values.
-- @module holt.redis.spans
local trace = require("holt.trace")

local M = {}

---@param sessions holt.RedisSessions
---@param pool holt.RedisPool
---@param command string
---@return string, holt.SpanKind, table
local function describe(sessions, pool, command)
  local name = command:match("^[%w._|-]+$") and command:upper() or "redis" -- Anything else is a mistake, and may hold data.
  return name, "client", { ["db.system.name"] = "redis", ["db.operation.name"] = name, ["db.namespace"] = tostring(sessions:selected()),
    ["server.address"] = pool.host, ["server.port"] = pool.port }
end

---Send a command in a span.
---@param sessions holt.RedisSessions
---@param pool holt.RedisPool
---@param words string[]
---@return any reply
---@return holt.Error? err
function M.call(sessions, pool, words)
  local span <close> = trace.begin(trace.current(), describe, sessions, pool, words[1])
  span:end_at_exit()
  local reply, err = sessions:run(words)
  local prefix = err and type(err.cause) == "string" and err.cause:match("^%u+%f[^%w_]")
  if prefix then -- The rest of the server's message may quote the arguments.
    span:set("db.response.status_code", prefix)
    span:fail({ code = prefix })
  elseif err then
    span:fail(err)
  end
  return reply, err
end

return M
