-- The models of workflow_generated_spec.lua and workflow_ledger_spec.lua notice each fault of generated/planted.lua, and name the promise
-- that it breaks.
local FAULTS = require("spec.workflow.generated.planted")
local generated = require("spec.workflow.generated.scenario")
local ledger = require("spec.workflow.generated.ledger.scenario")
local test = require("holt.test")

local BATCH, SEEDS_MAX = 5, 100

local function is_caught(number, fault)
  local scenario = ledger.CONDITIONS[fault.under] and ledger or generated
  local conditions, complaint = scenario.CONDITIONS[fault.under or "stops"], nil
  local setup = ("require('spec.workflow.generated.planted')[%d].plant()"):format(number)
  local start = fault.seed or 1
  for first = start, start + SEEDS_MAX - 1, BATCH do
    local caught_in = math.huge
    local report = test.sim.run(scenario.options(conditions, { setup = setup, seed = first, seeds = BATCH }), function(s)
      if s.seed <= caught_in then -- The simulation may run the first seed twice, and compares the runs.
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
