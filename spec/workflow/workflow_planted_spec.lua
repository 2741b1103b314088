-- The models of workflow_generated_spec.lua and workflow_ledger_spec.lua notice each fault of generated/planted.lua, and name the promise
-- that it breaks.
local FAULTS = require("spec.workflow.generated.planted")
local generated = require("spec.workflow.generated.scenario")
local ledger = require("spec.workflow.generated.ledger.scenario")
local test = require("holt.test")

local SEEDS_MAX = 100

local function is_caught(number, fault)
  local scenario = ledger.CONDITIONS[fault.under] and ledger or generated
  local conditions, complaint = scenario.CONDITIONS[fault.under or "stops"], nil
  local setup = ("require('spec.workflow.generated.planted')[%d].plant()"):format(number)
  local start = fault.seed or 1
  for seed = start, start + SEEDS_MAX - 1 do
    local report = test.sim.run(scenario.options(conditions, { setup = setup, seed = seed, seeds = 1 }), function(s)
      complaint = scenario.play(s, conditions)[fault.breaks]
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
    local tag = fault.breaks == "steps" and "" or " #slow"
    it(("complains about '%s' if %s%s"):format(fault.breaks, fault.name, tag), function()
      assert.is_true(is_caught(number, fault))
    end)
  end
end)
