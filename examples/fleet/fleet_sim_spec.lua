local test = require "holt.test"

test.sim("the fleet resizes each photo, although a member and some workers die", {
  topology = "examples/fleet/topology.lua", seeds = 2,
}, function(s)
  s:history("photos")
  s:wait_output("worker1", "has resized")
  for _, name in ipairs { "m1", "worker1", "worker2", "worker3" } do
    s:crash(name)
  end
  s:run(15)
  assert.equal(100, s:eval("worker4", "node:map('thumbnails'):size()"))
end)
