local test = require "holt.test"

test.sim("two nodes talk through a veil over simulated sockets", {
  script = "examples/transport/talk.lua", nodes = 1, listen = false,
}, function(s)
  s:wait_output("n1", "VEILED, AND UNDERSTOOD\n%d+ bytes came through the veil")
end)
