-- Generated orders pay at a provider that loses answers. Under each recipe for deploys, its ledger has each payment once, or refunded.
-- Read generated/ledger/generator.lua first, and then model.lua. HOLT_SEED and HOLT_SEEDS are as in workflow_generated_spec.lua.
local lists = require("holt.util.lists")
local scenario = require("spec.workflow.generated.ledger.scenario")
local test = require("holt.test")

local FIRST, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 10
local NAMES = lists.keys(scenario.CONDITIONS)
local SHARE = math.ceil(SEEDS / #NAMES)

describe("generated orders are paid once, or refunded,", function()
  for i, name in ipairs(NAMES) do
    local conditions = scenario.CONDITIONS[name]
    test.sim("under " .. name, scenario.options(conditions, { seed = FIRST + (i - 1) * SHARE, seeds = SHARE }), function(s)
      assert.same({}, scenario.play(s, conditions))
    end)
  end
end)
