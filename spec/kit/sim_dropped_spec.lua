local test = require("holt.test")

describe("a simulation", function()
  it("goes on when a listener of dropped reads the name of a missing peer", function()
    local script = test.write("node.lua", [[
      node = require("holt").node {}
      node.events:on("dropped", function(peer)
        calls = (calls or 0) + 1
        print(peer.name)
      end)]])
    local calls
    local report = test.sim.run({ script = script, nodes = 1, seeds = 1 }, function(s)
      s:eval("n1", "node:emit('reading', 1)")
      s:run(2)
      calls = s:eval("n1", "calls")
    end)
    assert.is_nil(report.failure)
    assert.equal(1, calls)
  end)
end)
