local test = require "holt.test"

test.sim("a boat that finds no harbour brings its positions with the next trip", {
  script = "examples/offline/harbour.lua", nodes = { "harbour" }, seeds = 10,
  errors = "ignore", -- the boat ends with 1 after its first trip
}, function(s)
  s:crash("harbour")
  s:add { name = "boat", script = "examples/offline/writer.lua", connect = {}, args = { s:address("harbour"), "3" } }
  s:wait_output("boat", "no harbour to be seen")
  s:crash("boat")
  s:restart("harbour")
  s:restart("boat")
  s:wait_output("harbour", "boat is home with 6 positions")
end)
