-- spec/fleet_spec.lua
local test = require "holt.test"

local function count_readings()
  local count = 0
  for _ in node:journal("readings"):read { from = "start", filter = "Reading" } do count = count + 1 end
  return count
end

test.sim("a fridge reboots without a network", { topology = "topology.lua", seeds = 2, faults = "all" }, function(s)
  s:run(15)
  s:calm()
  s:ready()
  s:eval("hub1", function() assert(node:map("settings"):set("max_celsius", 4)) end)
  s:wait_output("fridge1", "the limit is 4")

  s:cut("fridge1")
  s:restart("fridge1")
  s:run(15)
  assert.equal(4, s:eval("fridge1", function() return node:map("settings"):get("max_celsius") end))

  s:heal()
  s:run(10.5) -- This ends between two readings, so none is in flight.
  assert.equal(s:eval("fridge1", count_readings), s:eval("hub1", function() return node:map("counts"):get("fridge1") end))
end)
