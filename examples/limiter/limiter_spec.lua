local test = require "holt.test"

test.pedantic()

describe("the rate limiter example", function()
  it("counts the requests of a customer on all nodes together", function()
    local nodes = test.up { script = "examples/limiter/limiter.lua", nodes = { "a", { name = "b", connect = { "a" } } } }
    local most = 0
    test.wait_until("the customer has no request left", function() -- when a new window begins meanwhile, more than five pass
      local passed = 0
      for i = 1, 12 do
        passed = passed + (nodes[i % 2 + 1]:eval("allow('ada')") and 1 or 0)
      end
      most = math.max(most, passed)
      return passed == 0
    end)
    assert.is_true(most >= 5 and most <= 10, tostring(most))
    assert.is_true(nodes.b:eval("allow('bob')"))
  end)
end)
