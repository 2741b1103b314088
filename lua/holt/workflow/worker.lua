--- The worker of a workflow: the function of `queue:work` that takes a run as far as it can go.
--
-- - It reads the run, and does each call that the replay asks for. Each write is a transaction that needs the job's lease.
-- - The run must wait: the job is snoozed, in a transaction that depends on the entry which the awaited signal or end would change. So no
--   wake-up is lost.
-- - A step fails, or the function raises an error: the attempt of the job has failed. Each write begins the count of attempts anew.
-- - A stop, reload or close waits for the worker: it records the step under way, and gives the job back before the next one.
-- - The run cannot go on: its job becomes a dead letter.
-- - The cluster does not answer: the worker goes on asking while it has the lease, so an election repeats no step.
-- - An outbox holds the workflow: the job is given back, and the workers pause.
-- @module holt.workflow.worker
local attempts = require("holt.workflow.engine.steps.attempts")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local crashes = require("holt.workflow.engine.steps.crashes")
local defer = require("holt.util.defer")
local fit = require("holt.workflow.deploy.fit")
local jobs = require("holt.jobs.job")
local next_step = require("holt.workflow.engine.steps.next_step")
local object = require("holt.objects.object")
local outbox_hold = require("holt.workflow.store.outbox_hold")
local queue_options = require("holt.jobs.options")
local recall = require("holt.workflow.engine.steps.recall")
local rehearsal = require("holt.workflow.engine.replay.rehearsal")
local replay_cache = require("holt.workflow.engine.replay.cache")
local replays = require("holt.workflow.engine.replay")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local workers = require("holt.jobs.worker")
local writes = require("holt.workflow.engine.writes")

local M = {}

local NO_TIME = 0.05 -- seconds for which a node puts a run off while it does not know the cluster's time
local TOO_LONG = "a run has at most %d steps and %d MiB; split it into children, or start over with w:again"
local LATEST = { linearizable = true, timeout = 1 }
local BEGINS_WORK = { step = true, txn = true, undo = true, child = true, job = true, each = true } -- A draining worker leaves these.

---@type table<string, holt.workflow.Action>
local ACTIONS = tables.merged(
  (require("holt.workflow.engine.actions.branches")),
  (require("holt.workflow.engine.actions.each")),
  (require("holt.workflow.engine.actions.ends")),
  (require("holt.workflow.engine.actions.steps")),
  (require("holt.workflow.engine.actions.waits"))
)

-- The replay cannot go on. The run waits for code that fits if this code is the cause, and else for an operator.
function ACTIONS.stuck(run, call)
  local problem = ("%s: %s"):format(run.replay:line(), call.error)
  if call.is_misfit then
    return fit.park(run, problem)
  end
  return writes.stick(run, problem)
end

-- Whether this call would add a record beyond the limits of a run. A run at its limits can still be undone.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return boolean
local function exceeds_limits(run, call)
  local factor = call.undo and 2 or 1
  if run.count < factor * store.RECORDS_MAX and run.bytes <= factor * store.RUN_MAX then
    return false
  elseif call.kind == "join" or call.kind == "undo" then
    return false
  end
  return call.name ~= nil and not run.records[call.name]
end

-- Make this call raise `canceled`.
---@type holt.workflow.Action
local function cancel_at(run, call)
  local ok, err = writes.change_head(run, { canceled_at = call.label, awaited = false })
  local is_wait = call.kind == "wait" or call.kind == "sleep"
  if ok and run.worker.is_sampled then
    local record = is_wait and run.records[call.name]
    if record then
      spans.waited(run, call, clock.now(run.store.node) - record.began, "canceled")
    end
  end
  return ok, err
end

---@type holt.workflow.Action
local function perform(run, call)
  if call.label and run.head.cancel then
    return cancel_at(run, call)
  elseif exceeds_limits(run, call) then
    return writes.stick_at(run, call, TOO_LONG:format(store.RECORDS_MAX, store.RUN_MAX >> 20))
  end
  return ACTIONS[call.kind](run, call)
end

---@param workflow holt.workflow.Handle
---@return boolean
local function is_held_by_outbox(workflow)
  if object.caught(pcall(outbox_hold.witness, workflow.store)) then
    return false
  end
  workflow.workers[1]:pause(outbox_hold.pause(workflow.store))
  return true
end

-- A cancel during an attempt that fails has found the job leased. It must not wait for the next attempt, or for a retry.
---@param run holt.workflow.LeasedRun
local function heed_late_cancel(run)
  local head = jobs.is_held(run.job) and run.store.runs:get(run.key, LATEST)
  if head and head.cancel then
    attempts.give_back(run.job, LATEST.timeout)
  end
end

-- A job has no open run. If the run has ended, the job is acknowledged; else an import may still bring the run.
---@param workflow holt.workflow.Handle
---@param job holt.Job
---@return any ...
local function set_aside(workflow, job)
  local head, err = store.find(workflow.store, job.id)
  if err or head and head.state then
    return nil, err
  end
  return job:fail(("the map '%s' lacks this run; if an import has brought it since, retry the run"):format(workflow.store.runs.name))
end

---Take the run of a job as far as it can go.
---@param workflow holt.workflow.Handle
---@param job holt.workflow.Job
---@return nil
---@return any err
function M.work(workflow, job)
  if workflow.store.jobs.settings.are_lost then -- This lease has bypassed the script's limits.
    queue_options.restore(workflow.store.jobs)
    return nil, select(2, writes.give_back(job, 0))
  elseif clock.state(workflow.node) == "unknown" then
    return nil, select(2, job:snooze(NO_TIME))
  end
  local run, err = writes.retrying(job, store.load, workflow.store, job.id, job.fence)
  if not run then
    return nil, err or select(2, set_aside(workflow, job))
  end
  run.job, run.workflow, run.tenant = job, workflow, job.tenant
  if trace.is_on then
    job.traced_run = run
  end
  err = job.error and recall.review(run)
  if err then
    return nil, err
  elseif (run.version or 0) > workflow.version then
    return nil, select(2, fit.park_newer(run))
  end
  job.run, run.version = run, run.version or workflow.version
  run.worker, run.perform = workers.current(), perform
  run.worker.is_sampled = false
  local _ <close> = trace.is_on and spans.resume(run)
  err = crashes.review(run)
  if err or job.is_over then
    return nil, err
  elseif not outbox_hold.is_known_free(run) and is_held_by_outbox(workflow) then
    return nil, select(2, writes.give_back(job, 0))
  end
  if run.head.lost and crashes.admit(run) then
    err = recall.attribute(run)
    if err then
      return nil, err
    end
  end
  run.replay = run.replay or replay_cache.take(run) or replays.new(workflow.f, run)
  local _ <close> = not run.head.cancel and defer(heed_late_cancel, run) or nil
  repeat
    if not crashes.admit(run) then
      return nil, select(2, writes.give_back(job, 0))
    end
    local call = run.replay:next()
    if core.is_simulated then
      rehearsal.check_repeatable(run.replay, call)
    end
    if BEGINS_WORK[call.kind] and workers.is_draining(run.worker) then
      return nil, select(2, writes.give_back(job, 0))
    end
    if run.last_step then
      next_step.learn(run, call)
    end
    err = run.replay.new_guards and recall.announce(run, call)
    if not err then
      local _, failure = perform(run, call)
      err = failure
    end
  until err or job.is_over
  job.run = err and run -- Only the report of a failure needs it, and the job may stay referenced.
  return nil, err
end

return M
