--- Whether code fits the open runs, by replays that do no step: before a reload, after a start, and for `holt workflow check`.
-- @module holt.workflow.deploy.audit
local attempted = require("holt.workflow.store.attempted")
local base64 = require("holt.base64")
local core = require("holt.core")
local crashes = require("holt.workflow.engine.steps.crashes")
local errors = require("holt.errors")
local fit = require("holt.workflow.deploy.fit")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local passing = require("holt.workflow.engine.replay.passing")
local recall = require("holt.workflow.engine.steps.recall")
local reload = require("holt.script.reload")
local replays = require("holt.workflow.engine.replay")
local scope = require("holt.script.scope")
local show = require("holt.util.show")
local store = require("holt.workflow.store")

local M = {}

local SAMPLE, SAMPLE_SECONDS = 1000, 3
local TOP_LEVEL_SECONDS = 5 -- The check of a start waits this long for a top level that does not return.
local READY_WAIT, READY_PAUSE = 3600, 0.2 -- seconds
local ERROR_BYTES = 220 -- enough for the name of a step
local FINDINGS = { "misfit", "impure", "passed", "newer", "partial" }
local LOG_LEVELS = { misfit = "warn", impure = "warn", passed = "warn", newer = "info", partial = "info" }
local EXPORT_BYTES = 256 << 10
local REMEDY = ". Keep the old steps for such runs, with `if w:began(NAME)`, or with `if w.version <= %d` and a higher option 'version'"
local NEW_RUNS = "%s: new runs of workflow '%s' would be stuck: %s"
local PASSING_REMEDY = ". Keep the old path for such runs with `if w:began(%q)`"

---Set by `holt workflow check`: it gets each workflow that has a function.
---@type nil|fun(workflow: holt.workflow.Handle)
M.on_declared = nil

---@alias holt.workflow.Verdict
---| "fits"
---| "misfit" The code passes over a record.
---| "passes" The code passes over an attempted step, and may not.
---| "impure" The code reads a clock, chance or a shared object outside a step.
---| "raises" The code raises an error before it has reached all records.
---| "newer" The run has a higher version.

---@param workflow holt.workflow.Handle
---@param run any It was loaded for this replay.
---@param job holt.workflow.CheckedJob
---@return holt.workflow.Verdict verdict
---@return string? problem
---@return string? warning The code passes over an attempted step.
---@return string? new_runs_error This run began under an older release and fits, but a new one would be stuck on its path.
function M.judge(workflow, run, job)
  run.workflow = workflow
  recall.foresee(run, job)
  local has_begun = run.head.attempted or run.head.lost or fit.awaited(job.error) == "code"
  if (run.version or 0) > workflow.version then
    local text = "workflow '%s': run '%s' has version %d; this code, with version %d, leaves such runs to newer code"
    return "newer", text:format(workflow.name, run.id, run.version, workflow.version)
  elseif run.count == 0 and (run.stops_at_last_record or not has_begun) then
    return "fits"
  end
  run.tenant, run.version = job.tenant, run.version or workflow.version
  local replay, call = recall.replay(run)
  local text = "%s: run '%s' of workflow '%s' would be stuck: %s"
  local note = call.kind ~= "raised" and passing.step(replay)
  local tolerated = replay.tolerated
  local new_runs_error = tolerated and NEW_RUNS:format(tolerated.line, workflow.name, tolerated.error)
  if call.passed then
    return "passes", text:format(replay:line(), run.id, workflow.name, call.error) .. PASSING_REMEDY:format(call.passed)
  elseif call.is_misfit then
    return replay.impurity and "impure" or "misfit", text:format(replay:line(), run.id, workflow.name, call.error)
  elseif call.early_error then
    return "raises", text:format(replay:line(), run.id, workflow.name, call.early_error)
  elseif note and call.kind ~= "stuck" then
    local words = replays.passing_words(call, note) .. PASSING_REMEDY:format(note.undo or note.name)
    return "fits", nil, ("%s: run '%s' of workflow '%s': %s"):format(replay:line(), run.id, workflow.name, words), new_runs_error
  end
  return "fits", nil, nil, new_runs_error
end

--- Reading runs -------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@return boolean is_ready False: the node has closed.
function M.await_ready(node)
  while core.node_is_open(node) do
    if core.cluster_wait(node, "ready", READY_WAIT) then
      return true
    end
    core.sleep(READY_PAUSE)
  end
  return false
end

---For another process: a page with the ids, tenants and errors of open runs, and the leases of those that have lost one.
---@param node holt.Node
---@param name string
---@param state "dead"|nil
---@param after? string
---@return string packed
function M.export_ids(node, name, state, after)
  must(core.cluster_wait(node, "barrier", SAMPLE_SECONDS))
  local self = store.open(node, name)
  local page = must(self.jobs:page({ state = state, after = after })) --[[@as table]]
  for i, job in ipairs(page.jobs) do
    local info = job.error == crashes.LEASE_ENDED and must(self.jobs:get(job.id)) or {}
    page.jobs[i] = { id = job.id, tenant = job.tenant, error = job.error and show.cut(job.error, ERROR_BYTES), leases = info.history }
  end
  return base64.encode(assert(core.msgpack_encode(page)))
end

---For another process: the first of these runs that fill one answer, with false for each that has ended.
---@param node holt.Node
---@param name string
---@param ids string[]
---@return string packed
function M.export_runs(node, name, ids)
  local self, runs, bytes = store.open(node, name), {}, 0
  for i, id in ipairs(ids) do
    local run = must(store.load(self, id))
    runs[i] = run or false
    if run then
      run.store, bytes = nil, bytes + run.bytes
    end
    if bytes > EXPORT_BYTES then
      break
    end
  end
  return base64.encode(assert(core.msgpack_encode(runs)))
end

--- Samples ------------------------------------------------------------------------------------------------------------

---Jobs that are spread evenly over the runs that are not stuck.
---@class holt.workflow.Sample
---@field [integer] holt.JobInfo
---@field total integer How many runs it stands for.
---@field has_stuck boolean

---Raises the error of a read.
---@param workflow holt.workflow.Handle
---@return holt.workflow.Sample
local function draw(workflow)
  local queue = workflow.store.jobs
  local counts = must(queue:counts({ timeout = SAMPLE_SECONDS }))
  local total = counts.ready + counts.leased + counts.delayed + counts.waiting
  local sample, seen = { total = total, has_stuck = counts.dead > 0 }, 0
  if total == 0 then
    return sample
  end
  local deadline, pace = core.now() + SAMPLE_SECONDS, loop.pacer()
  for job in queue:jobs() do
    if #sample * total <= seen * SAMPLE then
      table.insert(sample, job)
      core.sleep(0)
    end
    seen = seen + 1
    pace()
    if core.now() > deadline then
      return sample
    end
  end
  sample.total = seen
  return sample
end

---@class holt.workflow.Findings
---@field misfit? string The first run that would be stuck.
---@field impure? string Why new runs would be stuck, although the open ones go on.
---@field newer? string A run of a higher version.
---@field passed? string The first run whose attempted step the code passes over.
---@field partial? string Says that not all runs were replayed.

-- Such a run may kill this process too. A worker counts those deaths and sets the run aside, but a check would repeat them for ever.
---@param job holt.JobInfo
---@param run holt.workflow.Run
---@return boolean
local function may_kill(job, run)
  return (job.error or ""):find(crashes.LEASE_ENDED, 1, true) == 1 or recall.pending_lease(run) ~= nil
end

---Raises the error of a read.
---@param workflow holt.workflow.Handle
---@param sample holt.workflow.Sample
---@param is_reload boolean A reload is not repeated, so it replays a run that may kill as far as its worker has come alive.
---@return holt.workflow.Findings
local function replay_sample(workflow, sample, is_reload)
  local found, checked, misfits = {}, 0, 0
  local deadline = core.now() + SAMPLE_SECONDS
  while checked < #sample and core.now() < deadline do
    checked = checked + 1
    local job = sample[checked]
    local run = must(store.load(workflow.store, job.id))
    if run and (is_reload or not may_kill(job, run)) then
      run.stops_at_last_record = may_kill(job, run) and not attempted.knows_next(run)
      local verdict, problem, warning, new_runs_error = M.judge(workflow, run, job)
      found.passed = found.passed or warning
      found.impure = found.impure or new_runs_error
      if verdict == "newer" then
        found.newer = problem
      elseif problem then
        local has_remedy = verdict == "passes" or verdict == "impure"
        local remedy = has_remedy and "" or REMEDY:format(run.version)
        misfits, found.misfit = misfits + 1, found.misfit or problem .. remedy
      end
    end
    core.sleep(0)
  end
  if misfits > 1 then
    found.misfit = ("%s. %d of the %d runs that were checked do not fit"):format(found.misfit, misfits, checked)
  end
  if checked < sample.total then
    local text = "workflow '%s': only a sample was checked, %d of %d open runs; holt workflow check SCRIPT replays them all"
    found.partial = text:format(workflow.name, checked, sample.total)
  end
  return found
end

---Look for attempted steps among the first stuck runs. Those that wait for other code are no news. Raises the error of a read.
---@param workflow holt.workflow.Handle
---@param found holt.workflow.Findings
local function replay_stuck(workflow, found)
  local deadline, checked = core.now() + SAMPLE_SECONDS, 0
  for job in workflow.store.jobs:jobs({ state = "dead" }) do
    local run = not fit.is_misfit(job) and must(store.load(workflow.store, job.id))
    if run and (attempted.knows_next(run) or not may_kill(job, run)) then
      local verdict, problem, warning = M.judge(workflow, run, job)
      found.passed = found.passed or warning
      if verdict == "passes" then
        found.misfit = found.misfit or problem
      end
    end
    checked = checked + 1
    if checked == SAMPLE or core.now() > deadline then
      return
    end
    core.sleep(0)
  end
end

---@param workflow holt.workflow.Handle
---@param err any
---@return string
local function unchecked(workflow, err)
  return ("workflow '%s': the new code was not checked against the open runs: %s"):format(workflow.name, errors.text(err))
end

---Raises an error if the code does not fit a run, unless the reload is forced.
---@param workflow holt.workflow.Handle
---@param script holt.Scope
local function check_reload(workflow, script)
  local is_read, found = pcall(function() ---@type boolean, any
    local sample = draw(workflow)
    local findings = replay_sample(workflow, sample, true)
    if sample.has_stuck then
      replay_stuck(workflow, findings)
    end
    return findings
  end)
  if not is_read then
    if errors.has_code(found, "canceled") then
      error(found, 0)
    end
    table.insert(script.notes, unchecked(workflow, found))
    return
  elseif found.misfit and not script.is_forced then
    error(errors.new("stuck", found.misfit .. ". holt reload --force accepts such runs"), 0)
  end
  for _, kind in ipairs(FINDINGS) do
    script.notes[#script.notes + 1] = found[kind]
  end
end

---Log what a reload would say. Raises the error of a read.
---@param workflow holt.workflow.Handle
local function check_start(workflow)
  local node = workflow.node
  local sample = M.await_ready(node) and draw(workflow)
  if not sample or not sample[1] then
    return
  end
  reload.await_first(TOP_LEVEL_SECONDS) -- The function may need what the rest of the script sets up.
  local found = replay_sample(workflow, sample, false)
  for _, kind in ipairs(FINDINGS) do
    if found[kind] then
      core.log(LOG_LEVELS[kind], ("%s: %s"):format(node.name, found[kind]))
    end
  end
end

---A script has given a workflow its function.
---@param workflow holt.workflow.Handle
function M.declare(workflow)
  local script = scope.current()
  if M.on_declared then
    M.on_declared(workflow)
  elseif script and script.state == "preparing" then
    scope.before_active(function()
      check_reload(workflow, script)
    end)
  elseif script then
    core.go_uncounted(function()
      local is_read, err = pcall(check_start, workflow)
      if not is_read and core.node_is_open(workflow.node) then
        core.log("info", ("%s: %s"):format(workflow.node.name, unchecked(workflow, err)))
      end
    end)
  end
end

return M
