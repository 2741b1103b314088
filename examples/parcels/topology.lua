-- Three hubs, two depots that only dial, and the mock of the services: holt up examples/parcels/topology.lua
local shape = require "holt.topology"

local HUBS = { "hub1", "hub2", "hub3" }

local nodes = shape.mesh {
  { name = "hub1", args = { "127.0.0.1:8081" } },
  { name = "hub2", args = { "127.0.0.1:8082" } },
  { name = "hub3", args = { "127.0.0.1:8083" } },
  { name = "north", script = "depot.lua", args = { "127.0.0.1:8091" }, client = true, connect = HUBS },
  { name = "south", script = "depot.lua", args = { "127.0.0.1:8092" }, client = true, connect = HUBS },
}
table.insert(nodes, { name = "services", script = "mock.lua" })

return { script = "hub.lua", base_port = 7621, nodes = nodes, options = { data = "data/{name}" }, restart = "on-failure" }
