-- One of the three members that serve the client of counted_writes.lua, for scripts/measures/instructions.
local ADDRESSES = { leader = "127.0.0.1:17011", second = "127.0.0.1:17012", third = "127.0.0.1:17015" }
local role = os.getenv("ROLE")

local holt = require("holt")
local node = holt.node {
  name = role,
  listen = ADDRESSES[role],
  connect = role ~= "leader" and ADDRESSES.leader or nil,
  data = os.getenv("WORKLOAD") == "client-run" and "data" or nil,
  request_timeout = 600,
  -- Heartbeats are rare, so that the count hardly depends on how long the run takes.
  cluster = { members = 3, election_timeout = 3, heartbeat = 0.5 },
}

if role == "leader" then
  assert(node:ready(600))
  while not node:is_leader() do
    node:transfer(role)
    holt.sleep(0.1)
  end
  assert(node:map("m"):set("is_led", true))
end
