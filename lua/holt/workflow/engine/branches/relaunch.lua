--- What a worker does when a run waits for a missing branch: see store/missing.lua.
-- @module holt.workflow.engine.branches.relaunch
local launches = require("holt.workflow.engine.branches.launch")
local links = require("holt.workflow.store.links")
local lookup = require("holt.jobs.lookup")
local missing = require("holt.workflow.store.missing")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.engine.writes")

local M = {}

-- One retry is enough for all missing branches of the run.
---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record
---@return any ...
local function report(run, record)
  return writes.commit(run, true, function(t)
    for name, each in pairs(tables.merged(run.records, run.items)) do
      if missing.is_marked(each) then
        t:set(run.store.runs, run.key .. name, tables.merged(t:get(run.store.runs, run.key .. name), { is_reported = true }))
      end
    end
    t:fail(run.job, missing.words(record))
  end)
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param id string That the branch had.
local function begin(t, run, launch, id)
  local record = launches.begin(t, run, launch, true)
  if record.kind == "job" and record.id ~= id then -- The dead letter of the former job has the id.
    links.settle(t, store.replies(run.store), tables.merged(record, { id = id }), "cancel")
  elseif record.kind == "child" and not record.is_taken then
    local jobs = launch.target.store.jobs
    if lookup.locate(run.store.node, jobs.name, record.id) then -- The former child has left its job.
      t:promote(jobs, record.id)
    end
  end
end

---Make the run stuck; or after a retry, begin the branch again unless it has come back.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param launch holt.workflow.Launch With the marked record.
---@param reason? string The run cancels its branches for this reason, so the branch just ends.
---@return any ...
function M.resolve(run, call, launch, reason)
  local former, key = launch.record, run.key .. launch.name
  if not (former.is_reported or reason) then
    return report(run, former)
  end
  local record = tables.merged(former)
  record.is_missing, record.is_reported, record.is_late = nil, nil, nil
  launch.record = tables.merged(record)
  local problem = not reason and launches.prepare(run, launch, former.id)
  if problem then
    return writes.stick_at(run, call, problem)
  end
  local ok, err = writes.commit(run, false, function(t)
    if not missing.is_marked(t:get(run.store.runs, key)) then
      return
    elseif missing.is_under_way(run.store, run.id, record) then
      t:set(run.store.runs, key, record)
    elseif reason then
      store.deliver(t, run.store, { id = run.id, name = launch.name }, record, { error = reason })
    else
      begin(t, run, launch, former.id)
    end
  end)
  if not ok then
    return ok, err
  end
  run.items = nil
  return writes.refresh(run)
end

return M
