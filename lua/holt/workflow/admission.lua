--- Whether the quota keeps a run from beginning. The cluster decides that: see runtime/jobs/admission.c.
-- @module holt.workflow.admission
local lookup = require("holt.jobs.lookup")

local M = {}

local HELD = "the cluster's quota has room for only a few new runs at a time; it begins when others have ended, or the quota is raised"

---@param job holt.JobInfo
---@return boolean
local function was_tried(job)
  return job.attempts > 0 or job.history ~= nil and #job.history > 0
end

---@param store holt.workflow.Store
---@param job holt.JobInfo The job of a run.
---@return string|nil why Nil if the quota does not hold the run.
---@return holt.Error? err
function M.holds(store, job)
  if job.state ~= "ready" or was_tried(job) then
    return nil
  end
  local figures, err = lookup.prepare(store.jobs, "counts", {})
  if figures and figures.holds_new_runs then
    return HELD
  end
  return nil, err
end

return M
