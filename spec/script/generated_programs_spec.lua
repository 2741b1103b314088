-- Generated programs lose nothing at a cancel, a stop or a reload. Read generated/generator.lua first, and then judge.lua.
-- HOLT_SEED is the first seed. HOLT_SEEDS says how many run with each value of `defaults`; 2000 is the long run.
local generator = require("spec.script.generated.generator")
local lists = require("holt.util.lists")
local search = require("spec.script.generated.search")
local seeds = require("spec.helper.seeds")

local PER_SPEC = 25
local COUNT_MIN = os.getenv("HOLT_SEED") and 1 or 6 -- One program has only a few kinds of places and acts.
local LAST = seeds.first + math.max(seeds.count(36), COUNT_MIN) - 1
local REPEAT = "To repeat it: HOLT_SEED=%d HOLT_SEEDS=1 busted --lua=lua5.4 spec/script/generated_programs_spec.lua --filter=lose"

local function lose_nothing(defaults)
  local function define(first, last, tag)
    it(("lose nothing with the seeds %d to %d%s"):format(first, last, tag), function()
      for seed = first, last do
        local report = search.check(seed, defaults)
        if report then
          error(report .. REPEAT:format(seed), 0)
        end
      end
    end)
  end
  define(seeds.first, seeds.first, "")
  for first = seeds.first + 1, LAST, PER_SPEC do
    define(first, math.min(first + PER_SPEC - 1, LAST), " #slow")
  end
end

describe("generated programs without safe defaults", function()
  lose_nothing(nil)
end)

describe("generated programs with the defaults of 0.6", function()
  lose_nothing("0.6")
end)

describe("the judge of generated programs", function()
  -- One member feeds a place of each of these kinds, and gets the tokens.
  local function plan_with(kinds)
    local plan = { seed = 1, places = {}, roles = {}, acts = {}, parts = 0 }
    local function add(role)
      plan.parts = plan.parts + 1
      role.part, role.node, role.rounds, role.pause = plan.parts, "n1", 3, 0.1
      role.call = { place = role.place, wait = 0.5, wrappers = {} }
      table.insert(plan.roles, role)
    end
    for id, kind in ipairs(kinds) do
      plan.places[id] = { id = id, kind = kind, capacity = 1, node = "n1" }
      if kind ~= "lock" then
        add { kind = "feeder", place = id }
      end
      add { kind = lists.find({ "channel", "watch", "pop", "job", "lock" }, kind) and "taker" or "listener", place = id }
    end
    return plan
  end

  local function rules_broken(kinds, setup)
    return lists.keys((search.faults(generator.reduce(plan_with(kinds)), setup)))
  end

  local function drop_everything()
    require("spec.script.generated.tokens").got = function() end
  end

  it("notices each kind of token, lease and lock that does not reach the program", function()
    local kinds = { "event", "notify", "publish", "map", "watch", "channel", "pop", "job", "lock" }
    assert.same({}, rules_broken(kinds))
    local expected = { "change_lost", "event_lost", "item_lost", "lease_left", "lock_left", "notify_lost", "publish_lost", "value_lost",
      "watch_lost" }
    assert.same(expected, rules_broken(kinds, drop_everything))
  end)

  it("notices a job that goes back with one attempt less", function()
    assert.same({ "attempt_used" }, rules_broken({ "job" }, function()
      require("spec.script.generated.tokens").got = function(job)
        assert(job:nack { delay = 600 })
      end
    end))
  end)

  it("shrinks a failing program to the roles that matter #slow", function()
    local short = search.shrink(plan_with { "event", "pop", "job" }, "item_lost", drop_everything)
    assert.same({ "feeder", "taker" }, lists.pluck(short.program.roles, "kind"))
    assert.matches("p2:pop", short.text)
    assert.not_matches("p3", short.text)
  end)
end)
