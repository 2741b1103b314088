-- Each node of each small set-up is restarted in turn.
local outages = require("spec.bus.outages.run")

describe("small set-ups", function()
  it("keep the guarantees of events through a clean restart of any node", function()
    assert.same({}, outages.breaches("restarted"))
  end)
end)
