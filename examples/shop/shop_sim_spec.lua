local test = require "holt.test"

test.sim("the shop ships every order that it has taken, and its stock is never below zero", {
  topology = "examples/shop/topology.lua", faults = { "network", "pause" }, seeds = 5,
}, function(s)
  s:always("no stock is below zero", function() return s:count("(node:map('stock'):get('pear') or 0) < 0") == 0 end)
  s:ready()
  local taken = 0
  for customer = 1, 10 do
    local is_done, is_sold = s:eval(s:random(3), "order(..., 'pear')", "customer " .. customer)
    if is_done and is_sold then
      taken = taken + 1
      s:eventually("it is shipped", function()
        return (s:output("s1") .. s:output("s2") .. s:output("s3")):find(("pear to customer %d\n"):format(customer))
      end)
    end
    s:run(1)
  end
  assert.is_true(taken > 0)
end)
