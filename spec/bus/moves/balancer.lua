-- The script of a simulated machine whose address leads to a random one of the hubs that its arguments name.
local balancer = require("spec.helper.balancer")

local addresses = {}
for index, hub in ipairs(arg) do
  addresses[index] = hub .. ":7000"
end
balancer.listen(":7000", addresses, balancer.shuffled)
