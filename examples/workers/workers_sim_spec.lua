local test = require "holt.test"

test.sim("questions go to the worker that is left", { script = "examples/workers/worker.lua", nodes = { "w1", "w2" } }, function(s)
  s:ready()
  s:crash("w2")
  s:add { name = "asker", script = "examples/workers/ask.lua", args = { "13", "14", "1" } }
  s:wait_output("asker", "13: prime, says w1\n14: 2 divides it, says w1\n1: .*2 is the smallest")
end)
