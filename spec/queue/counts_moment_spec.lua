local test = require("holt.test")

describe("the counts of a queue at a client", function()
  it("have a job once while it moves to the dead letters and back", function()
    local script = test.write("node.lua", 'queue = require("holt").node { cluster = { members = 1 } }:queue("q", { attempts = 1 })')
    test.sim("counts", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:delay(0.02)
      s:eval("n1", "assert(queue:put(1))")
      s:go("n1", "for _ = 1, 20 do queue:reserve():fail('no') holt.sleep(0.05) queue:retry() holt.sleep(0.05) end")
      for _ = 1, 20 do
        local counts = s:eval("c1", "queue:counts()")
        assert.equal(1, counts.ready + counts.leased + counts.dead)
      end
    end)
  end)
end)
