-- Generated banks: see bank.lua.
local bank = require("spec.owners.bank")
local seeds = require("spec.helper.seeds")
local show = require("holt.util.show")

describe("a bank of owners under clean stops, joins and reloads", function()
  for seed = seeds.first, seeds.first + seeds.count(100) - 1 do
    it(("keeps its total, answers every transfer and loses no last save, with seed %d"):format(seed), function()
      local plan = bank.draw(seed)
      local failure = bank.run(plan)
      assert(not failure, ("%s\n%s"):format(show.text(plan), failure))
    end)
  end
end)
