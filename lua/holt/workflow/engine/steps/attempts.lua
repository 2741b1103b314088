--- The attempts of a step. Each step can have a limit and a back-off of its own, so the worker applies them: the leases of runs have
-- no limit. The run's job counts the attempts, and each write of the run begins that count anew.
--
-- The transaction that ends a failed attempt also notes it in the run's head. Beyond the quota it does not, because failures must not
-- take the room that runs need to end; recall.lua then finds the step's name in the job's error.
-- @module holt.workflow.engine.steps.attempts
local attempted = require("holt.workflow.store.attempted")
local clock = require("holt.cluster.clock")
local errors = require("holt.errors")
local jobs = require("holt.jobs.job")
local queue_values = require("holt.jobs.option_values")
local quota = require("holt.cluster.quota")
local store = require("holt.workflow.store")
local writes = require("holt.workflow.engine.writes")

local M = {}

local NONE = {}
local DOUBLINGS_MAX = 60
local STOPPED = "its worker has stopped"
local OUTSIDE = { kind = "function", name = "" }

---The job of a run.
---@class holt.workflow.Job: holt.Job
---@field run? holt.workflow.LeasedRun Once it is loaded.
---@field call? holt.workflow.Call The step under way.
---@field excused? integer Number of its attempts that do not count. See holt.workflow.engine.steps.crashes.

---@class holt.workflow.Call
---@field began? number Of an undo or fan-out: when its attempt began. For a step, the worker has that as `step_began`.
---@field failure? any Why the attempt has failed.

---@class holt.workflow.Handle
---@field signature string Of its workers: see holt.workflow.store.attempted.

---Whether so many failed attempts leave a run stuck.
---@param job holt.workflow.Job
---@param failed integer
---@param own_limit? integer The option `attempts` of the step.
---@return boolean
function M.are_used_up(job, failed, own_limit)
  local limit = own_limit or job.queue.policy.attempts
  local counted = math.max(1, failed - (job.excused or 0))
  return limit > 0 and counted >= limit
end

---@param job holt.workflow.Job
---@param backoff? number|{ min?: number, max?: number } The option of the step.
---@return number seconds
local function delay_after(job, backoff)
  local min, max = job.queue.policy.min, job.queue.policy.max
  if backoff then
    local values = queue_values.of({ backoff = backoff })
    min, max = values.backoff_min, values.backoff_max
  end
  local factor = 2 ^ math.min(job.attempts - 1, DOUBLINGS_MAX)
  return math.min(min * factor, max) / 1000
end

---An attempt of a step, transaction or undo begins.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Record record To be written if the attempt succeeds.
function M.begin(run, call)
  local record = writes.new_record(run, call)
  local note = run.head.attempted and attempted.find(run, call.name)
  if note and note.count > 0 then
    record.failed = note
  end
  record.next_step = call.label and run.workflow.successors[call.name] -- Undos and their calls have no label.
  record.by, run.worker.step_began, run.job.call = run.workflow.signature, record.began, call
  return record
end

---The names of the undos that the code has declared since the last step.
---@param run holt.workflow.LeasedRun
---@return string[]|nil
local function undos_of_next(run)
  local last, names = 0, {}
  for _, record in pairs(run.records) do
    if record.kind == "step" then
      last = math.max(last, record.place)
    end
  end
  for _, undo in ipairs(run.replay.undos) do
    if undo.after >= last then
      names[#names + 1] = undo.name
    end
  end
  return names[1] and names
end

---A note for the call at which the replay stands.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param span? holt.workflow.Span Absent if the call is about to begin.
---@param why? string
---@return holt.workflow.Note
function M.note_of(run, call, span, why)
  local began = span and span.began or clock.now(run.store.node)
  local note = { name = call.name, kind = call.kind, undo = call.undo, by = run.workflow.signature, began = began, count = 0, error = why }
  if span then
    note.count, note.spans = 1, { span }
  end
  if call.kind == "step" and not call.undo then
    note.undos = undos_of_next(run)
  end
  return note
end

---Note that the attempt under way has failed, in the transaction that ends the lease.
---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param why any
---@param delay? number Seconds until the next attempt. Absent if the run gets stuck.
function M.note_failure(t, run, why, delay)
  local call, now = run.job.call or OUTSIDE, clock.now(run.store.node)
  local began = call.began or run.worker.step_began
  if call == OUTSIDE then
    began = now
  end
  local span = { began = began, ended = now, due = delay and now + delay }
  local note = M.note_of(run, call, span, errors.is(why) and why.message or store.text_of(why))
  attempted.change(t, run, function(head) attempted.add(head, run, note) end)
end

---Change the stored head of a run. That is no progress, so it leaves the job's attempts as they are.
---@param run holt.workflow.LeasedRun
---@param change fun(head: holt.workflow.Head)
---@return true|nil is_saved
---@return any err A full state is no error.
function M.write_head(run, change)
  local is_saved, err = writes.retrying(run.job, run.store.node.txn, run.store.node, function(t)
    t:extend(run.job)
    attempted.change(t, run, change)
  end)
  return is_saved, not quota.is_refusal(err) and err or nil
end

---Tell the cluster that the attempt under way has failed.
---@param job holt.workflow.Job
---@param why any
---@return true|nil
---@return holt.Error? err
function M.report_failure(job, why)
  local run, opts = job.run, (job.call or NONE).step_options or NONE
  local is_last, delay = M.are_used_up(job, job.attempts, opts.attempts), delay_after(job, opts.backoff)
  local nack = { error = why, delay = opts.backoff and delay }
  if run then
    local _ <close> = quota.spare_reserve()
    local ok, err = run.store.node:txn(function(t)
      if is_last then
        M.note_failure(t, run, why)
        t:fail(job, why)
      else
        M.note_failure(t, run, why, delay)
        t:nack(job, nack)
      end
    end)
    if ok or errors.is_transient(err) then
      return ok, err
    end
  end
  if is_last then
    return job:fail(why)
  end
  return job:nack(nack)
end

---End the lease without spending an attempt. A step that was under way is noted all the same.
---@param job holt.workflow.Job
---@param timeout? number
---@param delay? number
---@return true|nil
---@return holt.Error? err
function M.give_back(job, timeout, delay)
  local run, call = job.run, job.call
  if run and call then
    local ok, err = run.store.node:txn(function(t)
      M.note_failure(t, run, call.failure or STOPPED, delay or 0)
      t:snooze(job, delay or 0)
    end, { timeout = timeout })
    if not quota.is_refusal(err) then
      return ok, err -- After another error the lease runs out, which the next worker notes.
    end
  end
  return jobs.give_back(job, timeout, delay)
end

return M
