-- Each node of each small set-up is killed in turn.
local outages = require("spec.bus.outages.run")

describe("small set-ups", function()
  it("keep the guarantees of events through a kill of any node", function()
    assert.same({}, outages.breaches("killed"))
  end)
end)
