local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 3 } }
  moves = 0
  node.events:on("peer_disconnected", function() moves = moves + 1 end)]]

describe("a client of a follower", function()
  it("stays there through a slow election", function()
    local report = test.sim.run({ script = test.write("node.lua", SCRIPT), seeds = seeds.count(3) }, function(s)
      s:ready()
      assert.is_true(s:eval("n1", "node:transfer('n1')"))
      local client = s:add({ client = true, connect = { "n2" } })
      s:ready()
      s:delay(0.2, "n2", "n3")
      s:run(2)
      s:pause("n1")
      s:run(3.3)
      assert.equal(0, s:eval(client, "moves"))
      assert.is_true(s:eval(client, "(node:map('m'):set('k', 1, { timeout = 60 }))"))
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end)
