-- Generated workflows keep the promises of docs/reference/guarantees.md. Read generated/generator.lua first, and then model.lua.
-- HOLT_SEED is the first seed. HOLT_SEEDS says how many run under each of the conditions; 400 is the long run.
-- Tags: twice
local lists = require("holt.util.lists")
local scenario = require("spec.workflow.generated.scenario")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local NAMES = lists.keys(scenario.CONDITIONS)
local SHARE = seeds.count(10)

describe("generated workflows keep their promises", function()
  for i, name in ipairs(NAMES) do
    local conditions = scenario.CONDITIONS[name]
    local options = scenario.options(conditions, { seed = seeds.first + (i - 1) * SHARE, seeds = SHARE })
    test.sim("under " .. name .. (name == "crashes" and "" or " #slow"), options, function(s)
      assert.same({}, (scenario.play(s, conditions)))
    end)
  end
end)
