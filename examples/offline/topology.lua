-- A chain of shops: a head office of three members, and twelve shops that only dial. holt up examples/offline/topology.lua
local shape = require("holt.topology")
local shops = tonumber(os.getenv("SHOPS")) or 12

return {
  base_port = 7611,
  authority = "data/keys",
  options = { data = "data/{name}", admin = "operator" },
  restart = "on-failure",
  nodes = shape.mesh({
    { name = "office", count = 3, script = "office.lua" },
    { name = "shop", count = shops, script = "shop.lua", client = true,
      allow = { "use chain", "read prices", "append sales", "write commands.{name}" } },
  }),
}
