-- A member caches the subscribers of its clients' events. They can also change without a write that this member applies.
local scenarios = require("spec.helper.scenarios")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 3, snapshot_threshold = 100 } }
  alarms = node:emitter "alarms"
  function reached()
    local handled = assert(alarms:publish("fire"))
    table.sort(handled)
    return handled
  end
]]

describe("a client that has published an event", function()
  it("reaches a new one that its member has only from a snapshot", function()
    scenarios.passes(SCRIPT, { nodes = 3, clients = 2, seeds = 1 }, function(s)
      s:ready()
      s:cut("c1", { "n2", "n3" })
      s:cut("c2", "n1")
      s:run(5)
      for _, name in ipairs { "c1", "n1", "n2", "n3" } do
        s:eval(name, "assert(alarms:subscribe('fire', function() end))")
      end
      assert.same({ "c1", "n1", "n2", "n3" }, s:eval("c1", "assert(node:barrier()) reached() return reached()"))
      s:cut("n1", { "n2", "n3" })
      s:run(3)
      s:eval("c2", "assert(alarms:subscribe('fire', function() end))")
      s:eval("n1", "node:map('marker'):on('resync', function() has_snapshot = true end)")
      s:eval("n2", "for i = 1, 1200 do assert(node:map('marker'):set(1, i)) end") -- The log keeps fewer entries behind a snapshot.
      s:heal()
      s:cut("c1", { "n2", "n3" })
      s:wait_until("the snapshot", function() return s:eval("n1", "return has_snapshot") end)
      s:run(5)
      assert.same({ "c1", "c2", "n1", "n2", "n3" }, s:eval("c1", "assert(node:barrier()) return reached()"))
    end)
  end)
end)
