-- Ten scripts with a planted bug each; the argument "fixed" takes it out. To see one: holt sim examples/bugs/expired_lease.lua
local test = require "holt.test"

local SEEDS = 10
-- A run is short if HOLT_SEEDS asks for fewer. Then a search has the faults of `shortcut`, and a fix runs only with the seed that failed.
local IS_SHORT = (tonumber(os.getenv("HOLT_SEEDS")) or SEEDS) < SEEDS
local CRASHES = { "crash", every = 1 }
local BUGS = {
  { "lost_update", "a visit was not counted" },
  { "double_payment", "paid twice", shortcut = CRASHES },
  { "expired_lease", "an earlier holder", faults = "pause" },
  { "missed_gap", "fallen behind", nodes = 2, faults = "network" },
  { "order", "an old price" },
  { "stale_read", "the order is not there" },
  { "blind_retry", "charged twice" },
  { "wall_clock", "looks older" },
  { "forgotten_state", "issued twice" },
  { "half_transfer", "money has vanished", shortcut = CRASHES },
}

for i, bug in ipairs(BUGS) do
  local faults = IS_SHORT and bug.shortcut or bug.faults
  local found

  local function search(options)
    options.script, options.nodes, options.faults = ("examples/bugs/%s.lua"):format(bug[1]), bug.nodes, faults or "all"
    return test.sim.run(options, function(s) s:run(30) end).failure
  end

  local function find()
    found = found or assert(search { seeds = SEEDS }, "it was not found")
    return found
  end

  describe(bug[1] .. (i > 1 and " #slow" or ""), function()
    it(("is found within %d seeds, and told in under twenty steps"):format(SEEDS), function()
      local failure = find()
      assert.matches(bug[2], failure.message)
      assert.is_true(#failure.story < 20, failure.text)
    end)

    it("is gone from the same seeds once it is fixed", function()
      local options = IS_SHORT and { seed = find().seed } or { seeds = SEEDS }
      options.args = { "fixed" }
      assert.is_nil((search(options) or {}).text)
    end)
  end)
end
