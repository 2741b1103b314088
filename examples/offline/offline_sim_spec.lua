local test = require "holt.test"

test.sim("a shop that boots without a network sells, and the office counts that later #slow", {
  topology = "examples/offline/topology.lua", seeds = 1,
}, function(s)
  s:ready()
  assert(s:eval("office1", "node:map('prices'):set('tea', 250)"))
  s:run(5)
  s:cut("shop7")
  s:crash("shop7")
  s:restart("shop7")
  assert(s:eval("office1", "node:map('prices'):set('tea', 300)"))
  s:run(90)
  assert.equal(500, s:eval("shop7", "sell('tea', 2)"))
  assert.is_false(s:eval("office1", "node:map('shops'):get('shop7').online"))

  s:heal()
  s:run(40)
  assert.equal(300, s:eval("shop7", "sell('tea', 1)"))
  s:run(5)
  assert.equal(800, s:eval("office1", "node:map('totals'):get('shop7')"))
  assert.is_true(s:eval("office1", "node:map('shops'):get('shop7').online"))
end)

test.sim("a command reaches one shop, or expires while that shop is away", {
  topology = "examples/offline/topology.lua", env = { SHOPS = "2" }, seeds = 1,
}, function(s)
  s:ready()
  assert.same({ true, "shown at shop1" }, { s:eval("office1", "tell('shop1', 'Closing at six')") })
  assert.matches("Closing at six", s:output("shop1"))
  assert.not_matches("Closing at six", s:output("shop2"))
  assert.equal("denied", s:eval("shop2", "select(2, node:queue('commands.shop1'):reserve()).code"))

  s:cut("shop1")
  s:go("office2", "outcome = { tell('shop1', 'Closing at five') }")
  s:run(65)
  assert.same({ false, "it expired before it could begin", "expired" }, s:eval("office2", "outcome"))

  s:go("office2", "outcome = { tell('shop1', 'Open on Sunday') }")
  s:heal()
  s:run(20)
  assert.same({ true, "shown at shop1" }, s:eval("office2", "outcome"))
  assert.not_matches("Closing at five", s:output("shop1"))
end)

test.sim("an office that has crashed as a whole counts again one lease after its quorum #slow", {
  topology = "examples/offline/topology.lua", env = { SHOPS = "2" }, seeds = 1,
}, function(s)
  s:ready()
  assert(s:eval("office1", "node:map('prices'):set('tea', 250)"))
  s:run(1)
  assert.equal(250, s:eval("shop2", "sell('tea', 1)"))
  s:run(1)
  for i = 1, 3 do
    s:crash("office" .. i)
  end
  for i = 1, 3 do
    s:restart("office" .. i)
  end
  assert.equal(500, s:eval("shop2", "sell('tea', 2)"))
  assert(s:eval("office1", "node:barrier(60)"))
  s:run(5.5) -- The lock of the group has a lease of 5 s.
  assert.equal(750, s:eval("office1", "node:map('totals'):get('shop2')"))
end)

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
