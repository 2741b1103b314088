-- locks.lua holt|redis SERVER_PID: the callers of scripts/measures/locks.
local holt = require("holt")
local report = require("holt.cli.bench.report")
local callers = dofile("scripts/measures/lib/callers.lua")

local UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end"

local function measure(workload, operation)
  report.result(workload, "cpu", callers.measure(workload, arg[2], operation), "us")
end

if arg[1] == "holt" then
  local node = holt.node { connect = "127.0.0.1:14735", cluster = { client = true }, request_timeout = report.PATIENCE }
  assert(node:ready(report.PATIENCE))
  measure("holt_lock", function(i) assert(assert(node:lock("order:" .. i, { wait = 60 })):close()) end)
  measure("holt_try", function(i) assert(assert(node:lock("order:" .. i)):close()) end)
else
  local redis = holt.redis { url = "redis://127.0.0.1:16379", timeout = report.PATIENCE }
  local unlock = assert(redis:call("SCRIPT", "LOAD", UNLOCK))
  measure("redis_lock", function(i)
    assert(redis:call("SET", "order:" .. i, i, "NX", "PX", 10000) == "OK")
    assert(redis:call("EVALSHA", unlock, 1, "order:" .. i, i) == 1)
  end)
end
os.exit(0)
