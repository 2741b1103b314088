-- client_maps.lua map|redis SERVER_PID [reads]: the callers of scripts/measures/client-maps, or of client-reads.
local holt = require("holt")
local report = require("holt.cli.bench.report")
local callers = dofile("scripts/measures/lib/callers.lua")

local TTL = 600
local SMALL = ("x"):rep(64)
local LARGE = ("x"):rep(100000)

local system = arg[1]
local server_pid = arg[2]
local open = {}

function open.map()
  local node = holt.node { connect = "127.0.0.1:14735", cluster = { client = true }, request_timeout = report.PATIENCE }
  assert(node:ready(report.PATIENCE))
  local map, numbers = node:map("bench"), node:map("numbers")
  local counter, record = node:counter("counter"), node:record("record")
  assert(counter:add())
  assert(record:set_all({ a = SMALL, b = SMALL, c = SMALL }))
  return {
    get = function(key) return map:get(key) end,
    set = function(key, value) return map:set(key, value) end,
    set_with_ttl = function(key, value) return map:set(key, value, { ttl = TTL }) end,
    set_without_old = function(key, value) return map:set(key, value, { with_old = false }) end,
    last_of_all = function(keys) return assert(map:get_all(keys))[keys[#keys]] end,
    count = function() return counter:get() end,
    size = function() return map:size() end,
    fields = function() return record:get_all() end,
    increment = function(key) return numbers:update(key, function(number) return (number or 0) + 1 end) end,
    transact = function(keys, key)
      return node:txn(function(t)
        if t.get_all then
          t:get_all(map, keys)
        else -- This measure also runs with 0.9.0.
          for _, read in ipairs(keys) do
            t:get(map, read)
          end
        end
        t:set(numbers, key, 0)
      end)
    end,
  }
end

function open.redis()
  local redis = holt.redis { url = "redis://127.0.0.1:16379", timeout = report.PATIENCE }
  assert(redis:call("INCR", "counter"))
  assert(redis:call("HSET", "record", "a", SMALL, "b", SMALL, "c", SMALL))
  return {
    count = function() return redis:call("GET", "counter") end,
    size = function() return redis:call("DBSIZE") end,
    fields = function() return redis:call("HGETALL", "record") end,
    get = function(key) return redis:call("GET", key) end,
    set = function(key, value) return redis:call("SET", key, value) end,
    swap = function(key, value) return redis:call("SET", key, value, "GET") end,
    set_with_ttl = function(key, value) return redis:call("SET", key, value, "EX", TTL) end,
    set_without_old = function(key, value) return redis:call("SET", key, value) end,
    last_of_all = function(keys) return assert(redis:call("MGET", table.unpack(keys)))[#keys] end,
  }
end

local store = open[system]()

local function fill(count, value)
  local keys = {}
  for i = 1, count do
    keys[i] = ("user:%011d"):format(i)
    assert(store.set(keys[i], value))
  end
  return keys
end

local function measure(workload, operation)
  callers.measure(system .. "_" .. workload, server_pid, operation)
end

local keys = fill(1000, SMALL)
local hundred_keys = table.move(keys, 1, 100, 1, {})
if arg[3] == "reads" then
  measure("count", function() assert(store.count()) end)
  measure("size", function() assert(store.size()) end)
  measure("fields", function() assert(store.fields()) end)
  if store.transact then
    measure("update", function(i) assert(store.increment(i % 100000)) end)
    measure("txn_100", function(i) assert(store.transact(hundred_keys, i % 1000)) end)
  end
  os.exit(0)
end
measure("get", function(i) assert(assert(store.get(keys[i % #keys + 1])) == SMALL) end)
measure("get_all", function() assert(store.last_of_all(hundred_keys) == SMALL) end)
measure("set", function(i) assert(store.set(keys[i % #keys + 1], SMALL)) end)
if store.swap then
  measure("swap", function(i) assert(store.swap(keys[i % #keys + 1], SMALL) == SMALL) end)
end
measure("set_ttl", function(i) assert(store.set_with_ttl(keys[i % #keys + 1], SMALL)) end)

keys = fill(callers.COUNT, LARGE)
measure("get_100kB", function(i) assert(#assert(store.get(keys[i % #keys + 1])) == #LARGE) end)
measure("set_100kB", function(i) assert(store.set(keys[i % #keys + 1], LARGE)) end)
if store.swap then
  measure("swap_100kB", function(i) assert(#assert(store.swap(keys[i % #keys + 1], LARGE)) == #LARGE) end)
end
measure("blind_100kB", function(i) assert(store.set_without_old(keys[i % #keys + 1], LARGE)) end)
os.exit(0)
