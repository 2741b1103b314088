local test = require "holt.test"

test.sim("after any faults a node writes the ledger again, and an old fence is refused", {
  script = "examples/fence/fence.lua", faults = "all", seeds = 5,
}, function(s)
  s:run(30)
  s:calm()
  s:wait_until("a node writes", function()
    return s:count("local line = node:map('ledger'):get('line') return line and holt.now() - line.at < 0.2") == 3
  end)
  assert.equal("fenced", s:eval("n1", "select(2, write(1)).code"))
end)
