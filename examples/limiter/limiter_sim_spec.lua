local test = require "holt.test"

test.sim("of twenty requests at once on two nodes, five pass", { script = "examples/limiter/limiter.lua", nodes = 2 }, function(s)
  s:ready()
  local passed = 0
  for i = 1, 20 do
    s:at(10 + s:random() / 10, function()
      local is_allowed = s:eval(i % 2 + 1, "allow('ada')")
      passed = passed + (is_allowed and 1 or 0)
    end)
  end
  s:run(20)
  assert.equal(5, passed)
end)
