-- The script of a simulated balancer. Each argument is a port and its hubs, and each connection to a port leads to the next hub.
local balancer = require("spec.helper.balancer")

for _, route in ipairs(arg) do
  local addresses = {}
  for hub in route:gmatch(" (%S+)") do
    table.insert(addresses, hub .. ":7000")
  end
  balancer.listen(":" .. route:match("%d+"), addresses, balancer.rotated)
end
