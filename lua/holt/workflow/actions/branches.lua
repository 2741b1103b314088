--- What a worker does for the children and jobs of a run: it starts, awaits and cancels them.
-- @module holt.workflow.actions.branches
local core = require("holt.core")
local replays = require("holt.workflow.replay")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

local ID_MAX = core.constants.limit.job_text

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
  local record, id = writes.new_record(run, call), store.branch_id(run, call.name)
  local input, err = store.pack(call.kind == "child" and call.input)
  if not input or #id > ID_MAX - 10 then
    local problem = err and "its input: " .. err.message or "its id would be too long; nest fewer runs, or use shorter names"
    return writes.stick_at(run, call, problem)
  elseif call.kind == "job" then
    id = free_id(id, function(free) return (writes.retrying(run.job, call.target.get, call.target, free)) end)
  end
  record.target, record.id = call.target.name, id
  return writes.noted(run, call, record, writes.insist(run, function(t, is_again)
    if call.kind == "job" then
      put_job(t, run, call, id)
    else
      local child = call.target.store
      record.id = is_again and free_id(id, function(free) return store.exists(t, child, free) end) or id
      store.expect_none(t, child, record.id)
      store.start(t, child, record.id, { input = input, started = record.began, version = call.target.version,
        parent = { workflow = run.store.name, id = run.id, name = call.name } }, branch_options(run, call))
    end
    writes.write(t, run, call, record)
  end))
end

function ACTIONS.job(run, call)
  return ACTIONS.child(run, call)
end

-- Wait for one of them, chosen by chance: whatever the order of their ends, n of them wake the run about log n times.
function ACTIONS.join(run, call)
  local awaited = call.branches[math.random(#call.branches)]
  local record = run.records[awaited.name]
  local is_changed = false
  local ok, err = writes.commit(run, true, function(t)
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
      writes.snooze(t, run)
    end
    writes.write(t, run, awaited, present)
  end)
  if ok and is_changed then
    return writes.refresh(run)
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
  local ok, err = writes.commit(run, false, function(t)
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
    return writes.retrying(run.job, store.revive, call.target.store, record.id)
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
  local ok, err = writes.change_head(run, { has_abandoned = true })
  if ok then
    return writes.refresh(run)
  end
  return ok, err
end

return ACTIONS
