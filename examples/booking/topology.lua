-- Three members with a data folder and the API, and the mock of the services: holt up examples/booking/topology.lua
local shape = require "holt.topology"

local members = {}
for i = 1, 3 do
  members[i] = { name = "b" .. i, options = { data = "data/booking/b" .. i, http = "127.0.0.1:" .. 8080 + i, api = true } }
end

local nodes = shape.mesh(members)
table.insert(nodes, { name = "services", script = "mock.lua" })

return { script = "booking.lua", base_port = 7601, nodes = nodes, restart = "on-failure" }
