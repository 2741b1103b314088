-- Each node of each small set-up is cut off in turn.
local outages = require("spec.bus.outages.run")

describe("small set-ups", function()
  it("keep the guarantees of events through a cut of any node", function()
    assert.same({}, outages.breaches("cut"))
  end)
end)
