-- Random nodes restart cleanly under steady events, and a balancer leads each connection to a random hub.
-- HOLT_SEED=7 HOLT_SEEDS=1 repeats one seed, and HOLT_SPEC_TELL=1 prints all output of its nodes.
local histories = require("spec.bus.moves.history")
local plans = require("spec.bus.moves.plan")
local report = require("spec.bus.moves.report")
local scenario = require("spec.bus.moves.scenario")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local verdicts = require("spec.bus.moves.verdict")

local SEED_COUNT = seeds.count(100)
local CONTROL_SEED_COUNT = math.ceil(SEED_COUNT / 10)

local function try(search, plan)
  local records
  local run = test.sim.run(scenario.options_of(plan), function(s)
    records = scenario.play(s, plan)
  end)
  if run.failure then
    table.insert(search.failures, run.failure.text)
    return
  end
  if os.getenv("HOLT_SPEC_TELL") then
    print(report.story(plan, records, true))
  end
  local history = histories.read(plan, records)
  local verdict = verdicts.judge(plan, history)
  search.event_count = search.event_count + #history.events
  report.add_up(search.totals, "", plan.seed, verdict.breaches)
  report.add_up(search.totals, "(excused) ", plan.seed, verdict.excused)
  if verdict.breaches[1] then
    search.first_story = search.first_story or report.story(plan, records)
    table.insert(search.failures, report.breaches(plan, verdict))
  end
end

local function check(seed_count, hub_count)
  local search = { failures = {}, totals = {}, event_count = 0 }
  for seed = seeds.first, seeds.first + seed_count - 1 do
    try(search, plans.draw(seed, hub_count))
  end
  if search.failures[1] then
    local summary = ("%d of %d seeds fail, with %d events in all:"):format(#search.failures, seed_count, search.event_count)
    local parts = { search.first_story or "", table.concat(search.failures, "\n"), summary, report.totals(search.totals) }
    error(table.concat(parts, "\n"), 0)
  end
end

describe("through clean restarts, each event is handled once and in order", function()
  it("at whichever hub a node returns to", function()
    check(SEED_COUNT)
  end)

  it("with only one hub", function()
    check(CONTROL_SEED_COUNT, 1)
  end)
end)
