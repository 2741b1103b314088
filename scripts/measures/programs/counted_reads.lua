-- A cluster of one member, or its client, which does COUNT reads of WORKLOAD. It is a part of scripts/measures/instructions.
local holt = require("holt")

local ADDRESS = "127.0.0.1:17011"
local AT_ONCE = 64

if os.getenv("ROLE") == "member" then
  -- Heartbeats are rare, so that the count hardly depends on how long the run takes.
  holt.node { name = "member", listen = ADDRESS, cluster = { members = 1, election_timeout = 3, heartbeat = 0.5 }, request_timeout = 600 }
  return
end

local node = holt.node { name = "client", connect = ADDRESS, cluster = { client = true }, request_timeout = 600 }
assert(node:ready(600))
local map = node:map("m")
local workload = os.getenv("WORKLOAD")
local value = ("x"):rep(workload == "client-get-large" and 100000 or 64)
local keys = {}
for i = 1, 100 do
  keys[i] = ("user:%011d"):format(i)
  assert(map:set(keys[i], value))
end

local left = tonumber(os.getenv("COUNT"))
local function read_the_rest()
  while left > 0 do
    left = left - 1
    if workload == "client-get-all" then
      assert(map:get_all(keys))
    else
      assert(map:get(keys[left % #keys + 1]))
    end
  end
end

local tasks = {}
for i = 1, AT_ONCE do
  tasks[i] = read_the_rest
end
assert(holt.all(tasks))
holt.exit(0)
