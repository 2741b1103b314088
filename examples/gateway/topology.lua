-- A centre of three members, and a gateway that dials each of them: holt up examples/gateway/topology.lua
local function node(name, script, connect)
  return { name = name, script = script, connect = connect, options = { data = "data/gateway/" .. name } }
end

return {
  base_port = 7651,
  nodes = {
    node("c1", "centre.lua", {}),
    node("c2", "centre.lua", { "c1" }),
    node("c3", "centre.lua", { "c1", "c2" }),
    node("plant", "gateway.lua", { "c1", "c2", "c3" }),
  },
}
