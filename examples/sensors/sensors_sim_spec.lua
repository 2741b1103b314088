local test = require "holt.test"

test.sim("the ring of sensors finds together again, and goes the long way round a cut", {
  topology = "examples/sensors/topology.lua", faults = "all",
}, function(s)
  s:run(30)
  s:calm()
  s:run(100)
  s:cut("north", "east")
  s:each("latest = {}")
  s:eventually("the others hear the north", function() return s:count("latest.north") == 3 end, { timeout = 2 })
end)
