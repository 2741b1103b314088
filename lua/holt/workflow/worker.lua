--- The worker of a workflow: the function of `queue:work` that takes a run as far as it can go.
--
-- - It reads the run, and does each call that the replay asks for. Each write is a transaction that needs the job's lease.
-- - The run must wait: the job is snoozed, in a transaction that depends on the entry which the awaited signal or end would change. So no
--   wake-up is lost.
-- - A step fails, or the function raises an error: the attempt of the job has failed. Each write begins the count of attempts anew.
-- - The run cannot go on: its job becomes a dead letter.
-- - The cluster does not answer: the worker goes on asking while it has the lease, so an election repeats no step.
-- - A member runs a release without workflows: the run waits, because that cluster could not record every step.
-- @module holt.workflow.worker
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local figures = require("holt.workflow.figures")
local lists = require("holt.util.lists")
local queue_options = require("holt.jobs.options")
local rehearsal = require("holt.workflow.rehearsal")
local replays = require("holt.workflow.replay")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

local PAUSE = 0.1 -- seconds before the cluster is asked again
local REST, REST_COUNT = 0.3, 3 -- see `give_way`
local DEPLOY = 20 -- seconds for which runs of newer code are no reason for a warning
local UPGRADE = 1 -- seconds between two checks whether all members are upgraded
local NO_TIME = 0.05 -- seconds for which a node puts a run off while it does not know the cluster's time
local SET_BACK = 5 -- seconds; a larger difference between two readings of the time shows that the clocks were set
local LONG = 3600 -- seconds; a longer wait ends at a time of day, so that it counts the time in which the cluster is down
local ID_MAX = core.constants.limit.job_text
local OPTIMISTIC = { optimistic = true }
local LATEST = { linearizable = true, timeout = 1 }
local WAITS_IN_TXN = "its body calls something that waits; read and write through `t`, as in t:set(map, key, value), or use w:step"
local MISFIT = "%s: %s. Deploy code that fits and retry the run, or cancel it by force"

---A run while this node has its job.
---@class holt.workflow.LeasedRun: holt.workflow.Run
---@field job holt.Job
---@field workflow holt.workflow.Handle
---@field replay holt.workflow.Replay

---Does a call. The second result is an error that ends the attempt; without one the replay is asked again.
---@alias holt.workflow.Action fun(run: holt.workflow.LeasedRun, call: holt.workflow.Call): any, any

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

--- Writing ------------------------------------------------------------------------------------------------------------

-- Call `f` until the cluster has answered, or the lease is over. A write whose outcome is unknown is sent again only when the
-- cluster has said that what it had read was old.
---@param job holt.Job
---@param f fun(...): any, any
---@param ... any
---@return any result
---@return any err
local function patiently(job, f, ...)
  local result, err = f(...)
  while result == nil and errors.is_transient(err) and job:is_held() do
    core.sleep(PAUSE)
    local is_open = err.outcome ~= nil
    if is_open then
      result, err = err:outcome(PAUSE)
    end
    if not is_open or result == false then
      result, err = f(...)
    end
  end
  return result, err
end

-- Read the run again. False, as from a write that must be decided anew.
---@param run holt.workflow.LeasedRun
---@return false|nil
---@return holt.Error? err
local function refresh(run)
  local present, err = patiently(run.job, store.load, run.store, run.id)
  if not present then
    return nil, err or store.not_found(run.store, run.id)
  end
  tables.assign(run, present)
  return false
end

-- Run `body` in a transaction that needs the lease. With `is_guarded` it also needs the head as it was read: that is how a signal or a
-- cancel is noticed without a read. False: an expectation was not met, and the run was read again.
---@param run holt.workflow.LeasedRun
---@param is_guarded boolean
---@param body fun(t: holt.Txn)
---@return integer|false|nil revision
---@return any err
---@return any? abortion What the body has given to `t:abort`.
local function commit(run, is_guarded, body)
  local last ---@type any
  local function whole(t)
    last = t
    t:progress(run.job)
    if is_guarded then
      t:expect(run.store.runs, run.key, run.revision)
    end
    body(t)
  end
  local ok, err = patiently(run.job, function()
    local is_done, problem = run.store.node:txn(whole, OPTIMISTIC)
    return is_done or last and rawequal(last.abortion, problem) or nil, problem -- else the abort may rest on an old state
  end)
  if ok and last.abortion then
    return nil, nil, last.abortion
  elseif not ok and is_guarded and err.code == "contended" then
    return refresh(run)
  end
  return ok and (last.revision or 0), not ok and err or nil
end

-- Commit what no signal and no cancel can make wrong. `body` hears whether this is its second try.
---@param run holt.workflow.LeasedRun
---@param body fun(t: holt.Txn, is_again: boolean)
---@return any ... As `commit`.
local function insist(run, body)
  local ok, err, abortion = commit(run, true, function(t) body(t, false) end)
  if ok == false then
    return commit(run, false, function(t) body(t, true) end)
  end
  return ok, err, abortion
end

-- Commit changes of the head together with `body`.
---@param run holt.workflow.LeasedRun
---@param changes table False removes a field.
---@param body? fun(t: holt.Txn)
---@return any ... As `commit`.
local function change_head(run, changes, body)
  local head = tables.merged(run.head)
  for field, value in pairs(changes) do
    head[field] = value or nil
  end
  local revision, err = commit(run, true, function(t)
    t:set(run.store.runs, run.key, head)
    if body then
      body(t)
    end
  end)
  if revision then
    run.head, run.revision = head, revision
  end
  return revision, err
end

---@param run holt.workflow.LeasedRun
---@param why string
---@return any ...
local function stick(run, why)
  return commit(run, true, function(t) t:fail(run.job, why) end)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param problem string
---@return any ...
local function stick_at(run, call, problem)
  return stick(run, ("%s: %s: %s"):format(run.replay:line(), replays.words(call), problem))
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param due? number
local function snooze(t, run, due)
  local left = due and math.max(0, due - clock.now(run.store.node)) or math.huge
  if due and left > LONG and due >= clock.EARLIEST then
    t:snooze(run.job, { at = due, at_most = left + SET_BACK })
  else
    t:snooze(run.job, left)
  end
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Record
local function new_record(run, call)
  local now, seconds, is_first = clock.now(run.store.node), call.seconds, run.count == 0
  return { kind = call.kind, place = run.count + 1, began = now, version = is_first and run.version or nil,
    keep = is_first and run.workflow.keep or nil, due = seconds and seconds < math.huge and now + seconds or nil, signals = call.signals }
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
local function write(t, run, call, record)
  t:set(run.store.runs, run.key .. call.name, record)
end

-- Pass on the results of a commit; if it has written the record, note that.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param ok any
---@param err any
---@return any ok
---@return any err
local function noted(run, call, record, ok, err)
  if ok then
    store.note(run, call.name, record)
    if call.f then
      figures.step(run.store.node, run.store.name, call.name, call.kind, math.max(0, clock.now(run.store.node) - record.began))
    end
  end
  return ok, err
end

--- Steps --------------------------------------------------------------------------------------------------------------

-- Fill a record with the results of a step's function. Else give the failure, or why the run is stuck.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param ... any
---@return holt.Error|string|nil failure
---@return string|nil problem
local function fill(run, call, record, ...)
  local first, why = ...
  if first == nil and why ~= nil then
    local text = ("%s: %s"):format(replays.words(call), errors.is(why) and why.message or store.text_of(why))
    return errors.is(why) and errors.new(why.code, text) or text
  end
  record.ended = clock.now(run.store.node)
  if call.kind ~= "undo" then
    local bytes, err = store.pack(...)
    record.value = bytes
    return nil, err and "its result: " .. err.message
  end
end

function ACTIONS.step(run, call)
  local record = new_record(run, call)
  local failure, problem = fill(run, call, record, call.f())
  if problem then
    local _, err = insist(run, function(t) t:fail(run.job, ("%s: %s: %s"):format(run.replay:line(), replays.words(call), problem)) end)
    return nil, err
  elseif failure then
    return nil, failure
  end
  return noted(run, call, record, insist(run, function(t) write(t, run, call, record) end))
end

ACTIONS.undo = ACTIONS.step

function ACTIONS.txn(run, call)
  local record, failure, problem = new_record(run, call), nil, nil
  local ok, err, abortion = insist(run, function(t)
    failure, problem = nil, nil
    failure, problem = fill(run, call, record, call.f(t))
    if failure or problem then
      t:abort(failure or problem)
    end
    write(t, run, call, record)
  end)
  if abortion and problem then
    return stick_at(run, call, problem)
  elseif abortion and failure then
    return nil, failure
  elseif abortion then
    record.ended, record.value, record.error = clock.now(run.store.node), nil, store.text_of(abortion)
    ok, err = insist(run, function(t) write(t, run, call, record) end)
  end
  return noted(run, call, record, ok, err)
end

--- Waiting ------------------------------------------------------------------------------------------------------------

-- The present, if the time of a sleep or wait is over. If the clocks were set back to before its start, the time of day says nothing.
-- The run's job has then become ready because the duration has elapsed.
---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record
---@return number|nil
local function end_of_wait(run, record)
  local now = clock.now(run.store.node)
  if record.due and (now >= record.due or now < record.began - SET_BACK) then
    return now
  end
end

function ACTIONS.sleep(run, call)
  local record = tables.merged(run.records[call.name] or new_record(run, call))
  record.ended = end_of_wait(run, record)
  return noted(run, call, record, commit(run, true, function(t)
    write(t, run, call, record)
    if not record.ended then
      snooze(t, run, record.due)
    end
  end))
end

function ACTIONS.wait(run, call)
  local record, inbox = tables.merged(run.records[call.name] or new_record(run, call), { signals = call.signals }), {}
  local is_wanted = lists.set(call.signals)
  for _, signal in ipairs(run.head.inbox or {}) do
    if is_wanted[signal.name] and not record.signal then
      record.signal, record.value = signal.name, signal.value
    else
      inbox[#inbox + 1] = signal
    end
  end
  record.ended = record.signal and clock.now(run.store.node) or end_of_wait(run, record)
  local changes = { inbox = inbox[1] and inbox or false, awaited = not record.ended and call.signals }
  return noted(run, call, record, change_head(run, changes, function(t)
    write(t, run, call, record)
    if not record.ended then
      snooze(t, run, record.due)
    end
  end))
end

--- Children and jobs --------------------------------------------------------------------------------------------------

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.StartOptions
local function branch_options(run, call)
  return tables.merged({ tenant = run.job.tenant }, call.options)
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param id string
local function put_job(t, run, call, id)
  local opts = store.put_options(id, branch_options(run, call))
  opts.reply = store.names(run.store.name).replies
  t:put(call.target, call.input, opts)
end

-- A run that had the same id as this one may have left a child or job with the same id.
---@param id string
---@param is_taken fun(id: string): any
---@return string
local function free_id(id, is_taken)
  local free, count = id, 1
  while is_taken(free) do
    count = count + 1
    free = id .. "~" .. count
  end
  return free
end

function ACTIONS.child(run, call)
  local record, id = new_record(run, call), store.branch_id(run, call.name)
  local input, err = store.pack(call.kind == "child" and call.input)
  if not input or #id > ID_MAX - 10 then
    return stick_at(run, call, err and "its input: " .. err.message or "its id would be too long; nest fewer runs, or use shorter names")
  elseif call.kind == "job" then
    id = free_id(id, function(free) return (patiently(run.job, call.target.get, call.target, free)) end)
  end
  record.target, record.id = call.target.name, id
  return noted(run, call, record, insist(run, function(t, is_again)
    if call.kind == "job" then
      put_job(t, run, call, id)
    else
      local child = call.target.store
      record.id = is_again and free_id(id, function(free) return store.exists(t, child, free) end) or id
      store.expect_none(t, child, record.id)
      store.start(t, child, record.id, { input = input, started = record.began, version = call.target.version,
        parent = { workflow = run.store.name, id = run.id, name = call.name } }, branch_options(run, call))
    end
    write(t, run, call, record)
  end))
end

ACTIONS.job = ACTIONS.child

-- Wait for one of them, chosen by chance: whatever the order of their ends, n of them wake the run about log n times.
function ACTIONS.join(run, call)
  local awaited = call.branches[math.random(#call.branches)]
  local record = run.records[awaited.name]
  local is_changed = false
  local ok, err = commit(run, true, function(t)
    local present = tables.merged(t:get(run.store.runs, run.key .. awaited.name))
    is_changed = present.ended ~= nil or present.lost ~= record.lost
    if is_changed then
      return
    elseif present.lost and not present.is_reported then
      present.is_reported = true
      t:fail(run.job, ("%s is done, but %s. A retry of the run puts the job again"):format(replays.words(awaited), present.lost))
    else
      if present.lost then
        put_job(t, run, awaited, present.id)
      end
      present.is_awaited, present.lost, present.is_reported = true, nil, nil
      snooze(t, run)
    end
    write(t, run, awaited, present)
  end)
  if ok and is_changed then
    return refresh(run)
  end
  return ok, err
end

-- Cancel a child, which then undoes its steps; or a job, for which nothing waits.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param reason string
---@return any ok
---@return any err
local function cancel_branch(run, call, reason)
  local record, is_open = run.records[call.name], false
  local ok, err = commit(run, false, function(t)
    is_open = call.kind == "child" and store.exists(t, call.target.store, record.id)
      and store.cancel(t, call.target.store, record.id, reason)
    if call.kind == "job" then
      t:cancel(call.target, record.id)
    end
    if not is_open then
      store.deliver(t, run.store, { id = run.id, name = call.name }, record, { error = reason })
    end
  end)
  if ok and is_open then
    return patiently(run.job, store.revive, call.target.store, record.id)
  end
  return ok, err
end

function ACTIONS.abandon(run, call)
  if run.head.has_abandoned then
    return ACTIONS.join(run, call)
  end
  for _, branch in ipairs(call.branches) do
    local ok, err = cancel_branch(run, branch, call.state == "failed" and "its parent has failed" or "its parent was canceled")
    if not ok then
      return nil, err
    end
  end
  local ok, err = change_head(run, { has_abandoned = true })
  if ok then
    return refresh(run)
  end
  return ok, err
end

--- Ends ---------------------------------------------------------------------------------------------------------------

function ACTIONS.again(run, call)
  local input, err = store.pack(call.input)
  if not input then
    return stick_at(run, call, "its input: " .. assert(err).message)
  end
  return change_head(run, { input = input, version = run.workflow.version, round = (run.head.round or 0) + 1 }, function(t)
    store.drop_records(t, run)
    t:snooze(run.job, 0)
  end)
end

ACTIONS["end"] = function(run, call)
  local ok, err = commit(run, true, function(t)
    store.finish(t, run, call --[[@as any]], run.workflow.keep)
    t:ack(run.job)
  end)
  if ok then
    figures.ended(run.store.node, run.store.name, call.state)
  end
  return ok, err
end

function ACTIONS.raised(_, call)
  error(call.error, 0)
end

function ACTIONS.stuck(run, call)
  return stick(run, (call.is_misfit and MISFIT or "%s: %s"):format(run.replay:line(), call.error))
end

--- The worker ---------------------------------------------------------------------------------------------------------

-- Do a call that runs a function of the script. An error that this raises gets the name of the step.
---@type holt.workflow.Action
local function perform_named(run, call)
  local has_returned, ok, err = xpcall(ACTIONS[call.kind], function(raised)
    local is_error = errors.is(raised)
    if is_error and raised.code == "canceled" then
      return raised
    end
    local text = is_error and (raised.code == "cannot_block" and call.kind == "txn" and WAITS_IN_TXN or raised.message)
      or errors.text(raised)
    text = ("%s: %s%s"):format(replays.words(call), text:find(":%d+: ") and "" or run.replay:line() .. ": ", text)
    return errors.new(is_error and raised.code or "script_error", text, { cause = raised, traceback = debug.traceback(nil, 2) })
  end, run, call)
  if not has_returned then
    error(ok, 0)
  end
  return ok, err
end

---@type holt.workflow.Action
local function perform(run, call)
  local is_new = call.name and call.kind ~= "join" and call.kind ~= "undo" and not run.records[call.name]
  if call.label and run.head.cancel then
    return change_head(run, { canceled_at = call.label, awaited = false })
  elseif is_new and (run.count >= store.RECORDS_MAX or run.bytes > store.RUN_MAX) then
    return stick_at(run, call, ("a run has at most %d steps and %d MiB; split it into children, or start over with w:again")
      :format(store.RECORDS_MAX, store.RUN_MAX >> 20))
  end
  return (call.f and perform_named or ACTIONS[call.kind])(run, call)
end

-- Leave a run to newer code. The nearest worker gets a ready job, so this node, and each other one that has met such a run, takes no job
-- at the start of the next seconds; and that is when the run is ready again.
---@param workflow holt.workflow.Handle
---@param job holt.Job
---@param version integer Of the run.
---@return any ...
local function give_way(workflow, job, version)
  local is_resting = workflow.rests > 0
  workflow.rests, workflow.newer_since = REST_COUNT, workflow.newer_since or core.now()
  if core.now() > workflow.newer_since + DEPLOY then
    workflow.newer_since = math.huge
    core.log("warn", ("%s: workflow '%s': run '%s' needs version %d, and this node has %d; it waits for newer code")
      :format(workflow.node.name, workflow.name, job.id, version, workflow.version))
  end
  if not is_resting then
    core.go_quiet(function()
      while workflow.rests > 0 do
        core.sleep(1 - clock.now(workflow.node) % 1 + 0.001)
        workflow.rests = workflow.rests - 1
        workflow.workers[1]:pause(REST)
      end
    end)
  end
  return job:snooze(1 - clock.now(workflow.node) % 1 + REST / 3)
end

---@param workflow holt.workflow.Handle
---@param job holt.Job
---@return any ...
local function await_upgrade(workflow, job)
  if not workflow.has_met_old_members then
    workflow.has_met_old_members = true
    core.log("warn", ("%s: workflow '%s': a member runs an older holt, so runs wait until all members are upgraded")
      :format(workflow.node.name, workflow.name))
  end
  workflow.workers[1]:pause(UPGRADE)
  return job:give_back()
end

-- A cancel during an attempt that fails has found the job leased. It must not wait for the next attempt, or for a retry.
---@param run holt.workflow.LeasedRun
local function heed_late_cancel(run)
  local head = run.job:is_held() and run.store.runs:get(run.key, LATEST)
  if head and head.cancel then
    run.job:snooze(0, { timeout = LATEST.timeout })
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
---@param job holt.Job
---@return nil
---@return any err
function M.work(workflow, job)
  local has_old_members, problem = patiently(job, queue_options.has_old_members, workflow.store.jobs)
  if has_old_members or problem then
    return nil, problem or select(2, await_upgrade(workflow, job))
  end
  if clock.state(workflow.node) == "unknown" then
    return nil, select(2, job:snooze(NO_TIME))
  end
  local run, err = patiently(job, store.load, workflow.store, job.id)
  if not run then
    return nil, err or select(2, set_aside(workflow, job))
  elseif (run.version or 0) > workflow.version then
    return nil, select(2, give_way(workflow, job, run.version))
  end
  run.job, run.workflow, run.version = job, workflow, run.version or workflow.version
  run.replay = replays.new(workflow.f, run)
  local _ <close> = not run.head.cancel and defer(heed_late_cancel, run) or nil
  repeat
    local call = run.replay:next()
    if core.is_simulated then
      rehearsal.check_repeatable(run.replay, call)
    end
    err = select(2, perform(run, call))
  until err or job.is_over
  return nil, err
end

---Write the end of a job of `w:put` into the record of its run.
---@param workflow holt.workflow.Handle
---@param reply holt.JobResult|{ queue: string }
---@param job holt.Job
---@return any ...
function M.take_reply(workflow, reply, job)
  local job_id = tostring(reply.id)
  local id, name = store.parent_of(job_id)
  local value, err = store.pack(reply.result)
  local outcome = reply.state ~= "done" and { error = reply.error or "no reason was given" }
    or (reply.error or err) and { lost = reply.error or assert(err).message } or { value = value }
  return workflow.node:txn(function(t)
    if id and name then
      store.deliver(t, workflow.store, { id = id, name = name }, { target = reply.queue, id = job_id }, outcome)
    end
    t:ack(job)
  end, OPTIMISTIC)
end

return M
