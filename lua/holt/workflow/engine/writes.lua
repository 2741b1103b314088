--- The writes of a worker. Each is a transaction that needs the lease of the run's job.
-- @module holt.workflow.engine.writes
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local figures = require("holt.workflow.figures")
local layout = require("holt.workflow.store.layout")
local replays = require("holt.workflow.engine.replay")
local slips = require("holt.jobs.slips")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local txn = require("holt.objects.txn")

local M = {}

local PAUSE = 0.1 -- seconds before the cluster is asked again
local LONG = 3600 -- seconds; a longer wait ends at a time of day, so that it counts the time in which the cluster is down

M.SET_BACK = 5 -- seconds; a larger difference between two readings of the time shows that the clocks were set
M.OPTIMISTIC = txn.OPTIMISTIC

---A run while this node has its job.
---@class holt.workflow.LeasedRun: holt.workflow.Run
---@field job holt.workflow.Job
---@field worker table Of holt.jobs.worker.
---@field perform holt.workflow.Action Does a call of any kind.
---@field workflow holt.workflow.Handle
---@field replay holt.workflow.Replay

---Does a call. The second result is an error that ends the attempt; without one the replay is asked again.
---@alias holt.workflow.Action fun(run: holt.workflow.LeasedRun, call: holt.workflow.Call): any, any

-- The rest of `retrying`, after a first call of `f` that has given `result` and `err`.
---@param job holt.Job
---@param result any
---@param err any
---@param f fun(...): any, any
---@param ... any
---@return any result
---@return any err
local function retry(job, result, err, f, ...)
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

-- Call `f` until the cluster has answered, or the lease is over. A write whose outcome is unknown is sent again only when the
-- cluster has said that what it had read was old.
---@param job holt.Job
---@param f fun(...): any, any
---@param ... any
---@return any result
---@return any err
function M.retrying(job, f, ...)
  local result, err = f(...)
  if result ~= nil then
    return result, err
  end
  return retry(job, result, err, f, ...)
end

---End the lease without spending an attempt.
---@param job holt.Job
---@param delay number Seconds until the run is ready again.
---@return any ok
---@return any err
function M.give_back(job, delay)
  return M.retrying(job, job.snooze, job, delay)
end

-- Read the run again. False, as from a write that must be decided anew.
---@param run holt.workflow.LeasedRun
---@return false|nil
---@return holt.Error? err
function M.refresh(run)
  local present, err = M.retrying(run.job, store.load, run.store, run.id)
  if not present then
    return nil, err or store.not_found(run.store, run.id)
  end
  tables.assign(run, present)
  return false
end

-- Whether a transaction has committed, or has ended with its own abort. After any other error, an abort may rest on an old state.
---@param last any The `t` of its last run.
---@param is_done true|nil
---@param err any
---@return true|nil
local function has_ended(last, is_done, err)
  if last and not is_done and rawequal(last.abortion, err) then
    return true
  end
  return is_done
end

-- The part of a transaction that needs the lease, and with `is_guarded` the head as it was read.
---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param is_guarded boolean
local function require_lease(t, run, is_guarded)
  t:progress(run.job)
  if is_guarded then
    t:expect(run.store.runs, run.key, run.revision)
  end
end

-- Run `body` in a transaction that needs the lease. With `is_guarded` it also needs the head as it was read: that is how a signal or a
-- cancel is noticed without a read. False: an expectation was not met, and the run was read again.
---@param run holt.workflow.LeasedRun
---@param is_guarded boolean
---@param body fun(t: holt.Txn, is_unguarded: boolean)
---@param last? any The `t` of a first try that `commit_blind` has made.
---@param err? any Its error.
---@return integer|false|nil revision
---@return any err
---@return any? abortion What the body has given to `t:abort`.
function M.commit(run, is_guarded, body, last, err)
  local function leased_body(t)
    last = t
    require_lease(t, run, is_guarded)
    body(t, not is_guarded)
  end
  local ok
  if not err then
    ok, err = run.store.node:txn(leased_body, M.OPTIMISTIC)
  end
  if not ok then
    ok, err = retry(run.job, has_ended(last, ok, err), err, function()
      local is_done, problem = run.store.node:txn(leased_body, M.OPTIMISTIC)
      return has_ended(last, is_done, problem), problem
    end)
  end
  if ok and last.abortion then
    return nil, nil, last.abortion
  elseif ok then
    return last.revision or 0, nil
  elseif is_guarded and err.code == "contended" then
    return M.refresh(run)
  end
  return nil, err
end

local function guarded_body(t, run, body, first, second)
  require_lease(t, run, true)
  body(t, run, first, second)
end

-- A guarded `commit` of `body(t, run, first, second)`, which writes and reads nothing. That costs much less.
---@param run holt.workflow.LeasedRun
---@param body function
---@param first any
---@param second any
---@return any ... As `commit`.
function M.commit_blind(run, body, first, second)
  local outcome, err, last = txn.write(run.store.node, nil, guarded_body, run, body, first, second)
  if outcome == "committed" then
    return last.revision or 0, nil
  end
  return M.commit(run, true, function(t) body(t, run, first, second) end, last, err)
end

-- Commit what no signal and no cancel can make wrong. `body` hears whether this is its second try.
---@param run holt.workflow.LeasedRun
---@param body fun(t: holt.Txn, is_again: boolean)
---@return any ... As `commit`.
function M.insist(run, body)
  local ok, err, abortion = M.commit(run, true, body)
  if ok == false then
    return M.commit(run, false, body)
  end
  return ok, err, abortion
end

-- Commit changes of the head together with `body`.
---@param run holt.workflow.LeasedRun
---@param changes table False removes a field.
---@param body? fun(t: holt.Txn)
---@return any ... As `commit`.
function M.change_head(run, changes, body)
  local head = tables.merged(run.head)
  for field, value in pairs(changes) do
    head[field] = value or nil
  end
  local written
  local revision, err = M.commit(run, true, function(t)
    written = layout.write(t, run, head)
    if body then
      body(t)
    end
  end)
  if revision then
    run.head, run.revision = written, revision
  end
  return revision, err
end

---@param run holt.workflow.LeasedRun
---@param why string
---@return any ...
function M.stick(run, why)
  return M.commit(run, true, function(t) t:fail(run.job, why) end)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param problem string
---@return any ...
function M.stick_at(run, call, problem)
  return M.stick(run, ("%s: %s: %s"):format(run.replay:line(), replays.words(call), problem))
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param due? number
function M.snooze(t, run, due)
  local left = due and math.max(0, due - clock.now(run.store.node)) or math.huge
  if due and left > LONG and due >= clock.EARLIEST then
    t:snooze(run.job, slips.relayed({ at = due, at_most = left + M.SET_BACK }))
  else
    t:snooze(run.job, left)
  end
end

-- New times for a time-out, if the clocks were set back to before its start. It begins again, since the elapsed time is unknown: the end
-- of a branch wakes a run as its timer does.
---@param record holt.workflow.Record
---@param now number
---@return { began: number, due: number }|nil
function M.restarted(record, now)
  if now < record.began - M.SET_BACK then
    return { began = now, due = now + (record.due - record.began) }
  end
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Record
function M.new_record(run, call)
  local now = clock.now(run.store.node)
  local record
  if run.count == 0 then -- The constructor makes room for all fields of a step.
    record = { kind = call.kind, place = 1, began = now, signals = call.signals, undo = call.undo, version = run.version,
      keep = run.workflow.keep, is_sorted = true, is_pure = true }
  else
    record = { kind = call.kind, place = run.count + 1, began = now, signals = call.signals, undo = call.undo }
  end
  if not run.is_sorted then
    record.is_sorted = true
  end
  if run.new_trace then
    record.trace = run.new_trace
  end
  if call.seconds and call.seconds < math.huge then
    record.due = now + call.seconds
  end
  return record
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
function M.write(t, run, call, record)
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
function M.noted(run, call, record, ok, err)
  if ok then
    store.note(run, call.name, record)
    if call.f then
      local seconds = record.ended - record.began
      figures.step(run.store.node, run.store.name, call.name, call.kind, seconds > 0 and seconds or 0)
    end
  end
  return ok, err
end

return M
