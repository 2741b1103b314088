--- Workflows as the monitor shows them. Their figures come from the counts of their queues, so no run is read.
-- @module holt.monitor.workflows
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

local LATE = 900 -- seconds

---The states of an open run.
M.STATES = { "running", "waiting", "stuck" }

---@class holt.ShownWorkflow: holt.RunCounts
---@field jobs? holt.JobCounts Of the queue of its runs; only at a member.

---Tell workflows from other queues, so that no run is shown a second time as a job or a dead letter. The queue of a workflow's replies
---stays a queue while it holds any.
---@param all holt.JobCounts[] Each with its name.
---@return holt.ShownWorkflow[] workflows
---@return holt.JobCounts[] queues
function M.split(all)
  local workflows, queues = {}, {}
  for _, counts in ipairs(all) do
    local name, role = store.workflow_of(counts.name)
    if name and role == "jobs" then
      workflows[#workflows + 1] = tables.merged(store.counts(name, counts), { jobs = counts })
    elseif not role or role == "replies" and counts.ready + counts.delayed + counts.dead > 0 then
      queues[#queues + 1] = counts
    end
  end
  return workflows, queues
end

---For how long a run has been ready, if that is too long. A paused workflow is not late.
---@param workflow holt.ShownWorkflow
---@return number|nil seconds
function M.lateness(workflow)
  local jobs = workflow.jobs or {}
  if not jobs.is_paused and (jobs.oldest_ready or 0) >= LATE then
    return jobs.oldest_ready
  end
  return nil
end

---The command that lists the runs in a state, each with its error.
---@param name string
---@param state "stuck"|"failing"
---@return string
function M.command(name, state)
  return ("holt workflow runs %s --state %s"):format(name, state)
end

return M
