-- The model of workflow_generated_spec.lua notices each fault of generated/planted.lua, and names the promise that it breaks.
local FAULTS = require("spec.workflow.generated.planted")
local scenario = require("spec.workflow.generated.scenario")
local test = require("holt.test")

local BATCH, SEEDS_MAX = 5, 100

local function is_caught(number, fault)
  local conditions, complaint = scenario.CONDITIONS[fault.under or "stops"], nil
  local setup = ("require('spec.workflow.generated.planted')[%d].plant()"):format(number)
  for first = 1, SEEDS_MAX, BATCH do
    local caught_in = math.huge
    local report = test.sim.run(scenario.options(conditions, { setup = setup, seed = first, seeds = BATCH }), function(s)
      if s.seed <= caught_in then -- The simulation runs the first seed twice, and compares the runs.
        complaint = scenario.play(s, conditions)[fault.breaks]
        caught_in = complaint and s.seed or math.huge
      end
    end)
    assert(not report.failure, report.failure and report.failure.text)
    if complaint then
      return true
    end
  end
  return false
end

describe("the model of generated workflows", function()
  for number, fault in ipairs(FAULTS) do
    it(("complains about '%s' if %s"):format(fault.breaks, fault.name), function()
      assert.is_true(is_caught(number, fault))
    end)
  end
end)
