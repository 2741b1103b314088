-- The promises of workflows, at members and clients, under all faults and on real processes. The scenario is in trips/.
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run; 1000 is the long run.
local scenario = require("spec.workflow.trips.scenario")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local function keeps_promises(disturb)
  return function(s) assert.same({}, scenario.play(s, disturb)) end
end

describe("workflows keep their promises", function()
  test.sim("under all faults", scenario.options { faults = { "all", every = 1 }, seed = seeds.first, seeds = 30 }, keeps_promises())

  test.sim("with a delay of 40 ms #slow", scenario.options { seeds = 1 }, keeps_promises(function(s) s:delay(0.04) end))

  test.sim("with that delay and crashes #slow", scenario.options { seeds = 3 }, keeps_promises(scenario.crashes))

  test.real("on real processes that are killed #slow", scenario.options(), keeps_promises(scenario.crashes))

  test.real("on real processes that are restarted one by one #slow", scenario.options(), keeps_promises(function(s)
    for _, name in ipairs(s.nodes) do
      s:run(1.2)
      s:restart(name)
      s:eval(name, "if node then node:ready(60) end")
    end
  end))
end)
