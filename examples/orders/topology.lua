-- Three members, each with a data folder and a port for HTTP: holt up examples/orders/topology.lua
local shape = require "holt.topology"

local members = {}
for i = 1, 3 do
  members[i] = { name = "o" .. i, env = { ORDERS_LISTEN = "127.0.0.1:" .. 8080 + i }, options = { data = "data/orders/o" .. i } }
end

return {
  script = "orders.lua",
  base_port = 7501,
  nodes = shape.mesh(members),
  options = { drain_timeout = 30 }, -- a stop waits for a slow charge
  restart = "on-failure",
}
