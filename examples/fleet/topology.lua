-- Three members serve a dozen workers and a producer: holt up examples/fleet/topology.lua
local shape = require("holt.topology")

return {
  base_port = 7901,
  restart = "on-failure",
  nodes = shape.mesh({
    { name = "m", count = 3, script = "member.lua" },
    { name = "worker", count = 12, script = "worker.lua", client = true },
    { name = "producer", script = "producer.lua", client = true },
  }),
}
