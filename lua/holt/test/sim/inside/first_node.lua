--- Within a node: what the agent keeps of the script's first node for the simulated operator.
-- @module holt.test.sim.inside.first_node
return {
  ---@type table Its settings, before the secret is hidden.
  settings = {},
}
