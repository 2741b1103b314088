-- Each node of each small cluster is absent in turn, while all nodes use the shared objects, services and groups.
-- HOLT_ONLY chooses the set-ups with that text in their title, and HOLT_SPEC_TELL=1 prints the output of their nodes.
-- Tags: once
local scenario = require("spec.cluster.absences.scenario")
local seeds = require("spec.helper.seeds")
local setups = require("spec.cluster.absences.setups")
local test = require("holt.test")

local SAMPLE_STEP = 29
local QUICK = {
  ["cluster of 1, m1, stopped, briefly, c1 starts, all objects"] = true,
  ["cluster of 1, c1, killed, for an instant, nothing else, all objects"] = true,
  ["cluster of 3, m2, stopped, briefly, nothing else, emitters"] = true,
  ["cluster of 3, c3, frozen, briefly, nothing else, all objects"] = true,
}

local function is_chosen(setup, index)
  local only = os.getenv("HOLT_ONLY")
  if only then
    return setup.title:find(only, 1, true)
  end
  return index % seeds.sample_of(1, SAMPLE_STEP) == 0 or QUICK[setup.title]
end

local function check(setup, index)
  local options = scenario.options_of(setup)
  options.seed = seeds.first + index - 1
  local breaches
  local report = test.sim.run(options, function(s)
    breaches = scenario.play(s, setup)
    if os.getenv("HOLT_SPEC_TELL") then
      for _, name in ipairs(setup.names) do
        print((s:output(name):gsub("[^\n]+", name .. " %0")))
      end
    end
  end)
  assert(not report.failure, report.failure and report.failure.text)
  assert(not breaches[1], "\n" .. table.concat(breaches, "\n"))
end

describe("an absent node does not slow or fail the others:", function()
  for index, setup in ipairs(setups.all()) do
    if is_chosen(setup, index) then
      it(setup.title .. (QUICK[setup.title] and "" or " #slow"), function() check(setup, index) end)
    end
  end
end)
