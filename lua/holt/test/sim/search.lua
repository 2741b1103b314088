--- Runs a scenario under many seeds, and turns the first failure into a short story.
-- @module holt.test.sim.search
local changes = require("holt.test.sim.changes")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local faults = require("holt.test.sim.faults")
local finally = require("holt.test.finally")
local progress_bar = require("holt.util.progress")
local runs = require("holt.test.sim.run")
local scenario = require("holt.test.sim.scenario")
local shrink = require("holt.test.sim.shrink")

local M = {}

local STORY_MAX = 60
local QUIET, LINE_EVERY = 0.3, 30 -- seconds until a bar appears on a terminal; between two lines elsewhere
local CAUSES = "The runs depend on something that the seed does not control: an address (%p, %s of a table), what `allow` lets through,\n"
  .. "or in the spec a clock or a variable that outlives the run."

---@class holt.test.sim.Result: holt.test.sim.Run
---@field faults holt.test.sim.Fault[] Those that have happened.
---@field events integer
---@field hash integer
---@field trace string
---@field finalizer? function What the scenario has given to busted's `finally`.

-- One run, with the faults of the seed or those of a schedule.
local function once(settings, f, seed, schedule, trace)
  local machines = require(settings.is_real and "holt.test.sim.real" or "holt.test.sim.virtual")(seed, trace)
  local run, i = runs.new(settings, machines), 0
  run.faults = faults.play(run, not schedule and faults.drawn(run, seed, changes.drawn(settings.changes, seed)) or function()
    i = i + 1
    return schedule[i]
  end)
  local later = math.random(0)
  math.randomseed(seed)
  local finalizer, ok, raised = finally.observe(scenario.play, run, seed, f)
  math.randomseed(later)
  if not ok then
    run:fail(errors.text(raised))
  end
  run.events, run.hash, run.trace = machines:close()
  run.finalizer = finalizer
  return run
end

-- A second run that has parted from the first, if it does.
local function divergence(settings, f, seed, first)
  local second = once(settings, f, seed, nil, first.trace)
  local kind = second.failure and second.failure.kind
  if kind ~= "parted" and (second.hash ~= first.hash or kind ~= (first.failure and first.failure.kind)) then
    second.failure = nil
    second:fail(("two runs of this seed diverge after event %d, where one run ends"):format(second.events), "parted")
  end
  return second.failure and second.failure.kind == "parted" and second or nil
end

---@param time number Seconds.
---@param text string
---@return string
function M.line(time, text)
  return ("%9.3f s  %s"):format(time, (text:gsub("\n", "\n             ")))
end

local function story_of(run)
  local steps, lines = table.move(run.details, 1, #run.details, #run.steps + 1, run.steps), {}
  table.sort(steps, function(a, b) return a.order < b.order end)
  if #steps > STORY_MAX then
    lines[1] = ("             (%d earlier steps)"):format(#steps - STORY_MAX)
  end
  for i = math.max(1, #steps - STORY_MAX + 1), #steps do
    lines[#lines + 1] = M.line(steps[i].at / 1e6, steps[i].text)
  end
  lines[#lines + 1] = M.line(run.failure.at / 1e6, run.failure.message)
  return lines
end

local function failure_of(settings, f, seed, run, parted)
  local drawn, heading = #run.faults, ("seed %d fails:"):format(seed)
  if parted then
    heading = ("seed %d is not deterministic:"):format(seed)
    parted.failure.message = ("%s\n%s%s"):format(parted.failure.message, CAUSES,
      run.failure and "\nThe first run failed: " .. run.failure.message or "")
    run = parted
  elseif drawn > 0 and not settings.is_real then
    run = shrink(run, function(schedule) return once(settings, f, seed, schedule) end)
    local nouns = settings.changes[1] and { "fault or change", "faults and changes" } or { "fault", "faults" }
    heading = ("seed %d fails; shrunk from %d %s to %d:"):format(seed, drawn, nouns[math.min(drawn, 2)], #run.faults)
  end
  local story = story_of(run)
  return { seed = seed, message = run.failure.message, faults = #run.faults, story = story,
    text = heading .. "\n" .. table.concat(story, "\n") }
end

local function add_up(report, run)
  report.seeds, report.events, report.errors = report.seeds + 1, report.events + run.events, report.errors + run.tolerated
  report.simulated, report.hash = report.simulated + run.machines.now / 1e6, report.hash * 31 + run.hash
  for _, fault in ipairs(run.faults) do
    local counts = fault.make and report.changes or report.faults
    if not run.skipped[fault] then
      counts[fault.kind] = (counts[fault.kind] or 0) + 1
    end
  end
  for name, count in pairs(run.marks) do
    local mark = report.marks[name] or { count = 0, seeds = 0 }
    report.marks[name], mark.count, mark.seeds = mark, mark.count + count, mark.seeds + 1
  end
end

local function missed_mark(settings, report)
  for _, name in ipairs(settings.marks or {}) do
    if not report.marks[name] then
      local text = ("none of %d seeds has reached the mark '%s'; try more seeds, more time or other faults"):format(report.seeds, name)
      return { message = text, text = text }
    end
  end
end

local function empty_check(doubts)
  local open = {}
  for doubt, is_disproved in pairs(doubts) do
    open[#open + 1] = not is_disproved and "nothing was checked: " .. doubt or nil
  end
  table.sort(open)
  return open[1] and { message = open[1], text = table.concat(open, "\n") }
end

local function progress(count)
  local due, is_shown = core.now() + (core.is_terminal(2) and QUIET or LINE_EVERY), false
  return function(done)
    if not done then
      return is_shown and progress_bar("", nil)
    elseif core.now() >= due and core.is_terminal(2) then
      due, is_shown = core.now() + QUIET, true
      progress_bar(("seed %d/%d"):format(done, count), done / count)
    elseif core.now() >= due then
      due = core.now() + LINE_EVERY
      io.stderr:write(("simulated %d of %d seeds\n"):format(done, count))
    end
  end
end

-- Whether a seed runs a second time, to show that it is deterministic.
---@param settings holt.test.sim.Settings
---@param run holt.test.sim.Run
---@param is_first boolean
---@return boolean
local function is_repeated(settings, run, is_first)
  if settings.strict or run.failure then
    return true
  end
  return is_first and os.getenv("HOLT_SIM_REPEAT") ~= "off"
end

---@param settings holt.test.sim.Settings
---@return integer
function M.seed_count(settings)
  if settings.is_real then
    return 1
  end
  local default_count = settings.seed and 1 or defaults.sim.seeds
  return settings.seeds or default_count
end

---@param settings holt.test.sim.Settings
---@param f fun(s: holt.Scenario)
---@return holt.SimReport
function M.run(settings, f)
  local first, began = settings.seed or defaults.sim.seed, core.now()
  local count = M.seed_count(settings)
  local report = { seeds = 0, events = 0, simulated = 0, errors = 0, hash = 0, faults = {}, changes = {}, marks = {} }
  local show = progress(count)
  function settings.on_busy(text)
    if not report.warning then
      report.warning = text
      io.stderr:write("warning: ", text, "\n")
    end
  end
  local quietly, doubts = setmetatable({ on_story = false }, { __index = settings }), {}
  local is_compared = not settings.is_real and (settings.strict or next(settings.allowed) == nil)
  local seeds_with_finally = {}
  for seed = first, first + count - 1 do
    local run = once(settings, f, seed, nil, is_compared)
    local parted
    if is_compared and is_repeated(settings, run, seed == first) then
      parted = divergence(quietly, f, seed, run)
    end
    add_up(report, run)
    if run.finalizer then
      table.insert(seeds_with_finally, seed)
    end
    for doubt, is_disproved in pairs(run.doubts) do
      doubts[doubt] = doubts[doubt] or is_disproved
    end
    if parted or run.failure then
      report.failure = failure_of(quietly, f, seed, run, parted)
      break
    end
    show(report.seeds)
  end
  show(nil)
  report.failure = report.failure or missed_mark(settings, report) or empty_check(doubts)
  if not report.failure then
    finally.check_at_end(seeds_with_finally, function(seed) return once(quietly, f, seed) end)
  end
  report.took, report.hash = core.now() - began, ("%016x"):format(report.hash)
  return report
end

return M
