--- What a worker does for a sleep, and for a wait for signals.
-- @module holt.workflow.engine.actions.waits
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local early = require("holt.workflow.store.early")
local lateness = require("holt.workflow.engine.waits.lateness")
local lists = require("holt.util.lists")
local quota = require("holt.cluster.quota")
local relays = require("holt.workflow.engine.waits.relays")
local slips = require("holt.jobs.slips")
local spans = require("holt.workflow.spans")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.engine.writes")

local DROPPED = "%s: workflow '%s': run '%s' drops %d %s that a journal's group had sent over an hour before the run started"

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

-- A copy of the record of a sleep or wait, or a new record.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Record
local function record_of(run, call)
  if run.records[call.name] then
    return tables.merged(run.records[call.name], { signals = call.signals })
  end
  local record = writes.new_record(run, call)
  if call.at and call.at < math.huge then
    record.due, record.is_at = call.at, true
  end
  record.due = record.due and math.max(0, record.due)
  return record
end

-- Whether the time of a sleep or wait is over. If the clocks were set back to before its start, the time of day says nothing about a
-- duration. The run's job has then become ready because the duration has elapsed.
---@param record holt.workflow.Record
---@param now number
---@return boolean
local function is_over(record, now)
  if not record.due then
    return false
  end
  local is_set_back = not record.is_at and now < record.began - writes.SET_BACK
  return now >= record.due or is_set_back
end

-- The place in the inbox of the oldest awaited signal that was sent in time.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param now number
---@return integer|nil
local function find_signal(run, call, record, now)
  local is_awaited, due = lists.set(call.signals), record.due or math.huge
  -- No signal was sent after the inbox was read, even if the clock of its sender was ahead.
  local read_at = run.records[call.name] and now or record.began
  for place, signal in ipairs(run.head.inbox or {}) do
    if is_awaited[signal.name] and math.min(lateness.time_of(signal), read_at) <= due then
      return place
    end
  end
end

-- Write the record and these changes of the head. Unless the record has ended, the run then waits.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param changes table As for `writes.change_head`.
---@param plan? holt.workflow.TimeoutPlan
---@return any ...
local function commit(run, call, record, changes, plan)
  local function body(t)
    writes.write(t, run, call, record)
    if call.kind == "wait" then
      t:expect(run.store.runs, early.key(run.id), false)
    end
    if plan then
      relays.write(t, run, plan)
    elseif record.ended then
      return
    elseif record.is_at then
      t:snooze(run.job, slips.relayed({ at = record.due }))
    else
      writes.snooze(t, run, record.due)
    end
  end
  if next(changes) then
    return writes.noted(run, call, record, writes.change_head(run, changes, body))
  end
  return writes.noted(run, call, record, writes.commit(run, true, body))
end

function ACTIONS.sleep(run, call)
  local record = record_of(run, call)
  local now = clock.now(run.store.node)
  if is_over(record, now) then
    record.ended = now
  end
  local ok, err = commit(run, call, record, {})
  local has_ended = ok and record.ended
  if has_ended and run.worker.is_sampled then
    spans.waited(run, call, now - record.began)
  end
  return ok, err
end

-- The deadline has passed. The wait times out, unless it has to hear from an outbox or a journal's group first.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param now number
---@return any ...
local function time_out(run, call, record, now)
  local plan, problem = relays.plan(run, record, now)
  if not plan then
    return nil, problem
  end
  local changes = { awaited = false } ---@type table
  record.outbox = plan.awaited[1] or plan.starting[1]
  if record.outbox then
    record.asked = plan.time
    changes.awaited = call.signals
  else
    record.asked = nil
    record.ended = now
  end
  local has_outbox = plan.revision or record.outbox
  local _ <close> = has_outbox and quota.use_reserve() or nil
  local ok, err = commit(run, call, record, changes, plan)
  if ok == false then
    run.store.may_have_relays = true
  end
  return ok, err
end

-- Let an operator decide whether a repeated signal counts.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param doubt string
---@return any ...
local function stick(run, call, record, doubt)
  record.is_doubted, record.is_skipped = true, nil
  return writes.change_head(run, { awaited = false }, function(t)
    writes.write(t, run, call, record)
    t:expect(run.store.runs, early.key(run.id), false)
    t:fail(run.job, ("%s. A retry of the run takes the signal; a retry with --skip '%s' lets the wait time out"):format(doubt, call.name))
  end)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param place integer In the inbox.
---@param now number
---@return any ...
local function take(run, call, record, place, now)
  local inbox = lists.joined(run.head.inbox)
  local signal = table.remove(inbox, place)
  local doubt = not record.is_doubted and lateness.doubt(run, call, record, signal)
  if doubt then
    return stick(run, call, record, doubt)
  end
  record.signal, record.value, record.ended = signal.name, signal.value, now
  record.sent = signal.restore and lateness.time_of(signal)
  return commit(run, call, record, { awaited = false, inbox = #inbox > 0 and inbox })
end

-- The write of a wait has failed. If that was for signals from before the run, move them to its inbox. Then the wait is decided anew.
---@param run holt.workflow.LeasedRun
---@return any ok
---@return any err
local function take_early(run)
  local runs, key = run.store.runs, early.key(run.id)
  local list, err = writes.retrying(run.job, runs.get, runs, key)
  if not list then
    return false, err
  end
  local changes, dropped = early.merge(run.head, list)
  local ok, problem = writes.change_head(run, changes, function(t) t:discard(runs, key) end)
  if ok and dropped > 0 then
    core.log("warn", DROPPED:format(run.store.node.name, run.store.name, run.id, dropped, dropped == 1 and "signal" or "signals"))
  end
  return ok, problem
end

function ACTIONS.wait(run, call)
  local record = record_of(run, call)
  local now = clock.now(run.store.node)
  local is_overruled = record.is_doubted and record.is_skipped
  local place = not is_overruled and find_signal(run, call, record, now)
  local signal = place and run.head.inbox[place] or nil
  local ok, err
  if is_overruled then
    record.ended = now
    ok, err = commit(run, call, record, { awaited = false })
  elseif place then
    ok, err = take(run, call, record, place, now)
  elseif is_over(record, now) then
    ok, err = time_out(run, call, record, now)
  else
    record.asked, record.outbox = nil, nil
    ok, err = commit(run, call, record, { awaited = call.signals })
  end
  if ok == false then
    return take_early(run)
  end
  local has_ended = ok and record.ended
  if has_ended and run.worker.is_sampled then
    spans.waited(run, call, now - record.began, signal and "signal" or "timeout", signal)
  end
  return ok, err
end

return ACTIONS
