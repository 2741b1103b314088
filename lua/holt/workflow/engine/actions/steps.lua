--- What a worker does for the calls that run a function of the script: steps, transactions and undos.
-- @module holt.workflow.engine.actions.steps
local attempts = require("holt.workflow.engine.steps.attempts")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local crashes = require("holt.workflow.engine.steps.crashes")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local jobs = require("holt.jobs.job")
local keys = require("holt.workflow.store.keys")
local next_step = require("holt.workflow.engine.steps.next_step")
local quota = require("holt.cluster.quota")
local records = require("holt.script.records")
local replays = require("holt.workflow.engine.replay")
local spans = require("holt.workflow.spans")
local step_argument = require("holt.workflow.engine.steps.argument")
local store = require("holt.workflow.store")
local undoing = require("holt.workflow.engine.steps.undoing")
local unrecorded = require("holt.workflow.engine.steps.unrecorded")
local workers = require("holt.jobs.worker")
local writes = require("holt.workflow.engine.writes")

local NONE = {}
local WAITS_IN_TXN = "its body calls something that waits; read and write through `t`, as in t:set(map, key, value), or use w:step"

---How the function of a step has ended. "failed" comes with the error of the attempt, and "unrecordable" with why the run is stuck.
---@alias holt.workflow.StepOutcome "done"|"failed"|"unrecordable"

--- The function -------------------------------------------------------------------------------------------------------

-- A function that takes no argument gets none, not even nil.
---@param f function
---@param argument? holt.Step
---@param t? any The transaction, which goes first.
---@return any ...
local function call_with(f, argument, t)
  if t and argument then
    return f(t, argument)
  elseif t or argument then
    return f(t or argument)
  end
  return f()
end

-- Fill a record with the results of a step's function.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param ... any
---@return holt.workflow.StepOutcome
---@return any why
local function fill(run, call, record, ...)
  local first, why = ...
  local failure = invoke.response_failure(first)
  if failure then
    first, why = nil, failure
  end
  if why and not first and workers.has_caught_cancel(run.worker, why) then
    error(why, 0)
  elseif first == nil and errors.is(why) then
    local fields = { full_queue = quota.is_queue_full(why) and why.full_queue or nil }
    return "failed", errors.new(why.code, ("%s: %s"):format(replays.words(call), why.message), fields)
  elseif first == nil and why ~= nil then
    return "failed", ("%s: %s"):format(replays.words(call), store.text_of(why))
  end
  record.ended = clock.now(run.store.node)
  if call.kind == "undo" then
    return "done"
  end
  local bytes, err = store.pack(...)
  if err then
    return "unrecordable", "its result: " .. err.message
  end
  record.value = bytes
  return "done"
end

-- The error of an attempt whose function has raised this. It names the step.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param caught holt.Raised
---@return holt.Error
local function error_of(run, call, caught)
  local raised = caught.value
  local code, text = "script_error", errors.text(raised)
  local fields = { cause = raised, traceback = caught.traceback }
  if errors.is(raised) then
    code, text = raised.code, raised.message
    fields.full_queue = quota.is_queue_full(raised) and raised.full_queue or nil
  end
  if code == "canceled" then
    return raised
  elseif code == "cannot_block" and call.kind == "txn" then
    text = WAITS_IN_TXN
  end
  if not text:find(":%d+: ") then
    text = ("%s: %s"):format(run.replay:line(), text)
  end
  return errors.new(code, ("%s: %s"):format(replays.words(call), text), fields)
end

---@class holt.workflow.Job
---@field failed_record? holt.HandlerRecord That of the step which has raised the error of this attempt.

---@class holt.workflow.Handle
---@field step_records table<string, holt.HandlerRecord> By the name of the step.
---@field owner holt.Scope

-- The record of a step's function. Names that share a record are not cached, because they have no bound.
---@param workflow holt.workflow.Handle
---@param call holt.workflow.Call
---@return holt.HandlerRecord
local function handler_of(workflow, call)
  local name = ("%s %s"):format(workflow.name, call.name)
  local handler = records.of(workflow.node, "step", name, call.f, workflow.owner)
  records.tie(handler, workflow.workers[1].entry)
  if handler.name == name then
    workflow.step_records[call.name] = handler
  end
  return handler
end

-- Call `f(run, call, record)` in protected mode, under the step's time-out.
---@param f function
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@return string outcome That of `f`, or "raised".
---@return any why
local function attempt(f, run, call, record)
  local worker, name = run.worker, call.name
  local handler = run.workflow.step_records[name] or handler_of(run.workflow, call)
  worker.step = name
  local timeout = (call.step_options or NONE).timeout
  if timeout or worker.pool._timeout then
    workers.restart_timeout(worker, timeout)
  end
  local ending, outcome, why = invoke.try(handler, f, run, call, record)
  local has_returned = ending ~= "raised"
  local overdue = worker.timeout and workers.stop_timeout(worker)
  if overdue and (not has_returned or outcome == "failed") then
    run.job.failed_record = handler
    return "raised", errors.new("timeout", ("%s: %s"):format(replays.words(call), overdue))
  elseif not has_returned then
    run.job.failed_record = handler
    return "raised", error_of(run, call, outcome)
  end
  return outcome, why
end

local function call_step(run, call, record)
  local argument = step_argument.new(run, call, 1)
  return fill(run, call, record, call_with(call.f, argument))
end

-- Pass on what the body of a transaction has returned, unless it has written and returned `false, reason`.
---@param t any
---@param call holt.workflow.Call
---@param op_count integer Of the draft before the body.
---@param ... any
---@return any ...
local function check_answer(t, call, op_count, ...)
  local first, reason = ...
  local has_reason = first == false and invoke.is_reason(reason, t._found)
  if has_reason and t.draft:op_count() > op_count then
    local mends = "nothing is written: call t:abort(reason) to abort, or return true first to commit"
    error(("%s: its body has written, and %s"):format(core.place_of(call.f), invoke.describe_ambiguity(reason, mends)), 0)
  end
  return ...
end

-- A transaction writes its record itself, and is then "recorded". After `t:abort` it is "done", and its record has the error.
---@return holt.workflow.StepOutcome|"recorded"
---@return any why
local function call_txn(run, call, record)
  local outcome, why
  local ok, err, abortion = writes.insist(run, function(t)
    outcome = "done" -- An abort by the body leaves this function.
    local txn_run = t --[[@as holt.TxnRun]]
    txn_run._wrapped = call.f
    keys.note_caller(t, run, call.name)
    local argument = step_argument.new(run, call, 2)
    local op_count = txn_run.draft:op_count()
    outcome, why = fill(run, call, record, check_answer(t, call, op_count, call_with(call.f, argument, t)))
    if outcome ~= "done" then
      t:abort(why)
    end
    keys.name_puts(t, op_count)
    writes.write(t, run, call, record)
  end)
  if ok then
    return "recorded"
  elseif not abortion then
    return "failed", err
  elseif outcome == "done" then
    record.ended, record.value, record.error = clock.now(run.store.node), nil, store.text_of(abortion)
  end
  return outcome, why
end

--- Before and after it ------------------------------------------------------------------------------------------------

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param problem string
---@return nil
---@return any err
local function stick(run, call, problem)
  local why = ("%s: %s: %s"):format(run.replay:line(), replays.words(call), problem)
  call.failure = why
  local _, err = writes.insist(run, function(t)
    attempts.note_failure(t, run, why)
    t:fail(run.job, why)
  end)
  return nil, err
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@return any ok
---@return any err
local function write_record(run, call, record)
  local ok, err = writes.commit_blind(run, writes.write, call, record)
  if ok == false then
    ok, err = writes.commit(run, false, function(t) writes.write(t, run, call, record) end)
  end
  if err and quota.is_refusal(err) then
    local function body(t) writes.write(t, run, call, record) end
    ok, err = unrecorded.hold(run, call, function() return writes.insist(run, body) end)
  end
  if err and err.code == "too_large" then
    return stick(run, call, "its result: " .. err.message)
  end
  return writes.noted(run, call, record, ok, err)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param outcome string
---@param why any
---@return any ok
---@return any err
local function conclude(run, call, record, outcome, why)
  if outcome == "done" then
    return write_record(run, call, record)
  elseif outcome == "recorded" then
    return writes.noted(run, call, record, true, nil)
  elseif outcome == "unrecordable" then
    return stick(run, call, why)
  end
  call.failure = why
  if outcome == "raised" then
    error(why, 0)
  end
  return nil, why
end

---@type holt.workflow.Action
local function step(run, call)
  local record = attempts.begin(run, call)
  return conclude(run, call, record, attempt(call_step, run, call, record))
end

---@type holt.workflow.Action
local function txn(run, call)
  local record = attempts.begin(run, call)
  return conclude(run, call, record, attempt(call_txn, run, call, record))
end

---@type holt.workflow.Action
local function undo(run, call)
  local record = attempts.begin(run, call)
  call.began = record.began
  local outcome, why = undoing.call(run, call, function() return attempt(call_step, run, call, record) end)
  if outcome == "left" then
    return nil, why
  end
  local has_failed = outcome ~= "done" and not workers.has_caught_cancel(run.worker, why)
  if has_failed and undoing.has_failed_call(run, call) then
    call.failure = why
    return undoing.stick(run, call, why)
  end
  record.place = run.count + 1 -- The calls inside the undo have added records.
  return conclude(run, call, record, outcome, why)
end

-- The span of an attempt includes the write of its record.
---@param action holt.workflow.Action
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return any ok
---@return any err
local function traced(action, run, call)
  local span <close> = spans.attempt(run, call)
  local was_in_span = run.is_in_span
  run.is_in_span = true
  local ok, err = action(run, call)
  if not err then
    run.is_in_span = was_in_span
  end
  local failure = call.failure or err
  if ok and not failure then
    failure = (run.records[call.name] or NONE).error -- The body of a transaction has aborted it.
  end
  if failure then
    span:fail(failure)
  end
  return ok, err
end

-- Store the name of a call, and heed a stop or a cancel that has come meanwhile.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return boolean may_begin
---@return any err
local function store_name(run, call)
  local err = next_step.store(run, call)
  if err or run.job.is_over then
    return false, err
  end
  local is_canceled = call.label and run.head.cancel
  local is_stopping = not call.undo and workers.is_draining(run.worker)
  return not (is_canceled or is_stopping), nil
end

-- An action that begins only under a lease that is held, and after its name is stored. A transaction has no effect without its record,
-- so it needs no stored name.
---@param action holt.workflow.Action
---@return holt.workflow.Action
local function under_lease(action)
  return function(run, call)
    local job = run.job
    if call.kind ~= "txn" and next_step.find(run) ~= call.name then
      local may_begin, err = store_name(run, call)
      if not may_begin then
        return nil, err
      end
    end
    local problem = job.excused and crashes.note_limit(run, (call.step_options or NONE).attempts)
    if problem then
      return nil, problem
    elseif not jobs.is_held(job) then
      return writes.give_back(job, 0)
    end
    local ok, err
    if run.worker.is_sampled then
      ok, err = traced(action, run, call)
    else
      ok, err = action(run, call)
    end
    if ok then
      job.call = nil
      run.last_step = call.label
      workers.restart_timeout(run.worker)
    end
    return ok, err
  end
end

return { step = under_lease(step), txn = under_lease(txn), undo = under_lease(undo) }
