-- Ten scripts with a planted bug each; the argument "fixed" takes it out. To see one: holt sim examples/bugs/expired_lease.lua
local test = require "holt.test"

local SEEDS = 10
local BUGS = {
  { "lost_update", "a visit was not counted" },
  { "double_payment", "paid twice" },
  { "expired_lease", "an earlier holder" },
  { "missed_gap", "fallen behind", nodes = 2, faults = "network" },
  { "order", "an old price" },
  { "stale_read", "the order is not there" },
  { "blind_retry", "charged twice" },
  { "wall_clock", "looks older" },
  { "forgotten_state", "issued twice" },
  { "half_transfer", "money has vanished" },
}

for _, bug in ipairs(BUGS) do
  local function search(...)
    local script = ("examples/bugs/%s.lua"):format(bug[1])
    return test.sim.run({ script = script, args = { ... }, nodes = bug.nodes, faults = bug.faults or "all", seeds = SEEDS }, function(s)
      s:run(30)
    end).failure
  end

  describe(bug[1], function()
    it(("is found within %d seeds, and told in under twenty steps"):format(SEEDS), function()
      local failure = assert(search(), "it was not found")
      assert.matches(bug[2], failure.message)
      assert.is_true(#failure.story < 20, failure.text)
    end)

    it("is gone from the same seeds once it is fixed", function()
      assert.is_nil((search("fixed") or {}).text)
    end)
  end)
end
