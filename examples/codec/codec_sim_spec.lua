local test = require "holt.test"

test.sim("readings arrive in their own codec, whenever the process is paused", {
  script = "examples/codec/readings.lua", nodes = 1, listen = false, faults = { "pause", every = 0.005 },
}, function(s)
  s:run(0.05)
  s:calm()
  s:wait_output("n1", "station 7: 21.375 at 1700000000\nnote: this one is msgpack")
end)
