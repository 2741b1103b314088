-- Listeners stop, are killed, fail to start and start slowly, while publishers come and go, and hubs restart or are added.
-- HOLT_SEED=7 HOLT_SEEDS=1 repeats one seed, and HOLT_SPEC_TELL=1 prints all that happens in it.
local lists = require("holt.util.lists")
local plans = require("spec.bus.absences.plan")
local scenario = require("spec.bus.absences.scenario")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local verdicts = require("spec.bus.absences.verdict")

local SEED_COUNT = seeds.count(100)
local BREACHES_SHOWN = 3

local function tell(plan, records)
  print(("seed %d: rules %s, members %s, slow link %s"):format(plan.seed, plan.has_rules, plan.has_members, plan.slow_link))
  for _, record in ipairs(records) do
    print(("%9.3f %-8s %s"):format(record.time, record.name, record.text))
  end
end

local function play(plan)
  local records
  local run = test.sim.run(scenario.options_of(plan), function(s)
    records = scenario.play(s, plan)
  end)
  if run.failure then
    return { { kind = "failure", text = os.getenv("HOLT_SPEC_TELL") and run.failure.text or run.failure.message } }, {}
  end
  if os.getenv("HOLT_SPEC_TELL") then
    tell(plan, records)
  end
  return verdicts.judge(plan, records)
end

describe("through random absences", function()
  it("a listener that has resumed handles each event once, or a gap counts it", function()
    local failures = {}
    local resumed_count = 0
    for seed = seeds.first, seeds.first + SEED_COUNT - 1 do
      local breaches, answers = play(plans.draw_with_trouble(seed))
      resumed_count = resumed_count + (answers.yes or 0)
      for index = 1, math.min(#breaches, BREACHES_SHOWN) do
        table.insert(failures, ("seed %d, %d of %d: %s"):format(seed, index, #breaches, breaches[index].text))
      end
    end
    assert.equal("", table.concat(failures, "\n"))
    assert.is_true(resumed_count >= SEED_COUNT // 2)
  end)

  for what, seed in pairs {
    ["a checkpoint follows the events of another hub"] = 76,
    ["a checkpoint follows a backlog on a slow link"] = 320,
    ["a checkpoint queues behind adverts at a stop on a slow link"] = 790,
  } do
    it("the rule holds if " .. what .. " #slow", function()
      assert.same({}, (play(plans.draw(seed))))
    end)
  end

  it("a listener that always claims to have resumed is found out #slow", function()
    local function has_silent_loss(seed)
      local plan = plans.draw(seed)
      for _, name in ipairs(plan.listeners) do
        plan.roles[name].lies = true
      end
      return lists.any(play(plan), function(breach) return breach.kind == "silent loss" end)
    end
    assert.is_true(lists.any({ 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 }, has_silent_loss))
  end)
end)
