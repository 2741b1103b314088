-- The control plane of a video conference: holt up examples/conference/topology.lua
local shape = require("holt.topology")

return {
  base_port = 8001,
  restart = "on-failure",
  nodes = shape.mesh({
    { name = "m", count = 3, script = "member.lua" },
    { name = "media", count = 2, script = "media.lua", client = true },
    { name = "guests", script = "guests.lua", client = true },
  }),
}
