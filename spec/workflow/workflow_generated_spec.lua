-- Generated workflows keep the promises of docs/reference/guarantees.md. Read generated/generator.lua first, and then model.lua.
-- HOLT_SEED is the first seed. HOLT_SEEDS says how many run in all, an equal share under each of the conditions; 2000 is the long run.
-- Tags: twice
local lists = require("holt.util.lists")
local scenario = require("spec.workflow.generated.scenario")
local test = require("holt.test")

local FIRST, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 50
local NAMES = lists.keys(scenario.CONDITIONS)
local SHARE = math.ceil(SEEDS / #NAMES)

describe("generated workflows keep their promises", function()
  for i, name in ipairs(NAMES) do
    local conditions = scenario.CONDITIONS[name]
    test.sim("under " .. name, scenario.options(conditions, { seed = FIRST + (i - 1) * SHARE, seeds = SHARE }), function(s)
      assert.same({}, (scenario.play(s, conditions)))
    end)
  end
end)
