-- The manual's way to make a voter a learner.
local test = require("holt.test")

local SCRIPT = 'node = require("holt").node { cluster = { members = 3, voter = ... ~= "learner" } }'

describe("a voter that restarts with voter = false", function()
  it("keeps its vote and says what to do; once removed, it returns as a learner", function()
    test.sim("three members", { script = test.write("node.lua", SCRIPT), nodes = 3, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(node:map('stock'):set('figs', 3))")
      s:restart("n3", { args = { "learner" } })
      s:run(10)
      assert.equal("follower", s:eval("n3", "node:role()"))
      assert.matches("holt member remove n3", s:output("n3"))
      s:eval("n1", "assert(node:remove_member('n3'))")
      s:run(30)
      assert.equal("learner", s:eval("n3", "node:role()"))
      assert.equal(3, s:eval("n3", "(node:map('stock'):get('figs'))"))
    end)
  end)
end)
