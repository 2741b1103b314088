-- Small set-ups in which nodes return to another hub, or two nodes restart.
local outages = require("spec.bus.outages.run")

describe("small set-ups", function()
  it("keep the guarantees of events through moves, and through clean restarts of any two nodes", function()
    local lines = {}
    for title, breaches in pairs(outages.breaches("redeployed")) do
      table.insert(lines, title .. ": " .. breaches)
    end
    table.sort(lines)
    assert(#lines == 0, ("%d set-ups fail:\n%s"):format(#lines, table.concat(lines, "\n")))
  end)
end)
