--- What a worker does for the children and jobs of a run: it starts, awaits and cancels them.
-- @module holt.workflow.engine.actions.branches
local awaited_jobs = require("holt.workflow.engine.branches.awaited")
local canceling = require("holt.workflow.engine.branches.canceling")
local clock = require("holt.cluster.clock")
local deadlock = require("holt.workflow.engine.branches.deadlock")
local fan_out = require("holt.workflow.engine.actions.each")
local history = require("holt.workflow.engine.calls.history")
local launches = require("holt.workflow.engine.branches.launch")
local lists = require("holt.util.lists")
local missing = require("holt.workflow.store.missing")
local quota = require("holt.cluster.quota")
local relaunch = require("holt.workflow.engine.branches.relaunch")
local replays = require("holt.workflow.engine.replay")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.engine.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

local REASONS = { failed = "its parent has failed", canceled = "its parent was canceled" }

-- The first try to begin a branch. For `w:job` the same transaction makes the run wait. False: it was refused.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param launch holt.workflow.Launch
---@return any ...
local function try_to_begin(run, call, launch)
  local record
  launch = tables.merged(launch, { record = tables.merged(launch.record, { is_awaited = call.is_awaited }) })
  if run.worker.is_sampled and call.is_awaited then
    launch.record.trace = spans.context_of(run)
  end
  local revision, err, abortion = writes.commit(run, true, function(t)
    record = launches.begin(t, run, launch)
    if call.is_awaited then
      writes.snooze(t, run)
    end
  end)
  if abortion then
    return false
  elseif revision and call.is_awaited then
    awaited_jobs.remember(run.store, run.key .. call.name, record, revision)
  end
  return writes.noted(run, call, record, revision, err)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@return any ...
local function begin(run, call, record)
  local launch = { name = call.name, record = record, target = call.target, input = call.input, options = call.options }
  local problem = launches.check(run, launch, record.id or store.branch_id(run, call.name))
  if problem then
    return writes.stick_at(run, call, problem)
  end
  launches.assume_or_choose_id(run, launch)
  local ok, err = try_to_begin(run, call, launch)
  if ok ~= false then
    return ok, err
  elseif launch.is_id_assumed then
    launch.is_id_assumed = nil
    launches.choose_job_ids(run, { launch })
  end
  ok, err = writes.commit(run, false, function(t) -- No signal and no cancel can make this wrong.
    record = launches.begin(t, run, launch, true)
  end)
  return writes.noted(run, call, record, ok, err)
end

function ACTIONS.child(run, call)
  return begin(run, call, writes.new_record(run, call))
end

function ACTIONS.job(run, call)
  return begin(run, call, writes.new_record(run, call))
end

-- A job is done, but its result is lost. The run is stuck for that once, and after a retry it puts the job again.
---@type holt.workflow.Action
local function replace_lost(run, call)
  local record = tables.merged(run.records[call.name])
  if record.is_reported then
    record.lost, record.is_reported, record.is_late, record.is_missing = nil, nil, nil, nil
    return begin(run, call, record)
  end
  record.is_reported = true
  return writes.commit(run, true, function(t)
    t:fail(run.job, ("%s is done, but %s. A retry of the run puts the job again"):format(replays.words(call), record.lost))
    writes.write(t, run, call, record)
  end)
end

-- The records of the children that have a key. A record stored by release 0.3 lacks the key, so it comes from the call.
---@param run holt.workflow.LeasedRun
---@param calls holt.workflow.Call[]
---@return holt.workflow.Record[]
local function keyed(run, calls)
  local list = {}
  for _, call in ipairs(calls) do
    local record = run.records[call.name]
    if record.key or call.options.key then
      list[#list + 1] = tables.merged({ key = call.options.key }, record)
    end
  end
  return list
end

-- Wait for one of them, chosen by chance: whatever the order of their ends, n of them wake the run about log n times.
function ACTIONS.join(run, call)
  for _, branch in ipairs(call.branches) do
    local record = run.records[branch.name]
    if missing.is_marked(record) then
      local launch = { name = branch.name, record = record, target = branch.target, input = branch.input, options = branch.options }
      return relaunch.resolve(run, branch, launch, REASONS[call.state])
    end
  end
  local awaited = call.branches[math.random(#call.branches)]
  if run.records[awaited.name].lost then
    return replace_lost(run, awaited)
  end
  local has_ended_some, due = deadlock.resolve(run, keyed(run, call.branches), REASONS[call.state])
  if has_ended_some then
    return writes.refresh(run)
  end
  if call.at then
    due = math.min(due or math.huge, call.at)
  end
  local is_over
  local ok, err = writes.commit(run, true, function(t)
    local present = tables.merged(t:get(run.store.runs, run.key .. awaited.name), { is_awaited = true })
    is_over = present.ended or present.lost or present.is_missing
    if not is_over then
      if run.worker.is_sampled then
        present.trace = spans.context_of(run)
      end
      writes.snooze(t, run, due)
      writes.write(t, run, awaited, present)
    end
  end)
  if ok and is_over then
    return writes.refresh(run)
  end
  return ok, err
end

-- Record whether all branches of a join have ended by its deadline. Those that are open then do not wake the run.
---@type holt.workflow.Action
local function end_deadline(run, call)
  local record = tables.merged(run.records[call.name], { ended = clock.now(run.store.node) })
  for _, branch in ipairs(call.branches) do
    local ended = run.records[branch.name].ended
    if not ended or math.min(ended, record.ended) > record.due then -- An end lies ahead if the clocks were set back since.
      record.error = ("%s did not end within the time-out of its join"):format(replays.words(branch))
      break
    end
  end
  return writes.noted(run, call, record, writes.commit(run, true, function(t)
    for _, branch in ipairs(history.still_open(run.replay, call.branches)) do
      if run.records[branch.name].is_awaited then
        local present = tables.merged(t:get(run.store.runs, run.key .. branch.name))
        present.is_awaited = nil
        writes.write(t, run, branch, present)
      end
    end
    writes.write(t, run, call, record)
  end))
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@return any ...
local function set_deadline(run, call, record)
  return writes.noted(run, call, record, writes.commit(run, true, function(t) writes.write(t, run, call, record) end))
end

-- A join with a time-out.
function ACTIONS.deadline(run, call)
  local record = run.records[call.name]
  if not record then
    record = writes.new_record(run, call)
    record.due = math.max(record.began, record.due)
    return set_deadline(run, call, record)
  end
  local open = history.still_open(run.replay, call.branches)
  if open[1] then
    local now = clock.now(run.store.node)
    local times = writes.restarted(record, now)
    if times then
      return set_deadline(run, call, tables.merged(record, times))
    elseif now < record.due then
      return ACTIONS.join(run, { kind = "join", branches = open, at = record.due })
    end
    local _, err = writes.refresh(run) -- Branches may have ended in time since the run was read.
    if err then
      return nil, err
    end
  end
  return end_deadline(run, call)
end

-- All branches are canceled before the run waits for any of them.
---@type holt.workflow.Action
local function abandon(run, call)
  local reason = REASONS[call.state]
  if not run.head.has_abandoned then
    canceling.present(run, reason)
    local ok, err = writes.change_head(run, { has_abandoned = true })
    if not ok then
      return ok, err
    end
    return writes.refresh(run)
  elseif run.head.round and not run.has_no_earlier then
    canceling.earlier(run, reason)
    return true
  end
  local each = lists.find_by(call.branches, "kind", "each")
  if each then
    return fan_out.each(run, tables.merged(each, { reason = reason }))
  end
  return ACTIONS.join(run, call)
end

-- A full state is no error of the script. The run comes again when there may be room.
function ACTIONS.abandon(run, call)
  local has_returned, result, err = pcall(abandon, run, call)
  if has_returned then
    return result, err
  elseif quota.is_refusal(result) then
    return nil, result
  end
  error(result, 0)
end

return ACTIONS
