-- Elections beside one voter with a very slow disk, in a simulation.
local test = require("holt.test")

local SCRIPT = [[
  node = require "holt".node { cluster = { members = 5 } }
  stock = node:map "stock"
]]

describe("a voter whose syncs take 8 s", function()
  it("does not delay the election after a new leader has crashed", function()
    test.sim("five members", { script = test.write("node.lua", SCRIPT), nodes = 5, seeds = 2 }, function(s)
      s:ready()
      s:slow_disk("n5", 8)
      s:eval("n1", "assert(stock:set('pear', 1))")
      s:run(20)
      local successor = s:eval("n1", "node:leader()") == "n2" and "n3" or "n2"
      s:eval("n1", "assert(node:transfer(...))", successor)
      s:run(1)
      s:crash(successor)
      local began = s:now()
      s:eval("n1", "assert(stock:set('pear', 2, { timeout = 25 }))")
      assert(s:now() - began < 5, ("the write took %.1f s"):format(s:now() - began))
    end)
  end)
end)
