--- The attempts of a step. Each step can have a limit and a back-off of its own, so the worker applies them: the leases of runs have
-- no limit. The run's job counts the attempts, and each write of the run begins that count anew.
-- @module holt.workflow.engine.steps.attempts
local queue_values = require("holt.jobs.option_values")

local M = {}

local NONE = {}
local DOUBLINGS_MAX = 60

---The job of a run.
---@class holt.workflow.Job: holt.Job
---@field step_options? holt.StepOptions Of the step under way.
---@field excused? integer Number of its attempts that do not count. See holt.workflow.engine.steps.crashes.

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

---@param backoff number|{ min?: number, max?: number }
---@param attempt integer
---@return number seconds
local function delay_after(backoff, attempt)
  local values = queue_values.of({ backoff = backoff })
  local factor = 2 ^ math.min(attempt - 1, DOUBLINGS_MAX)
  return math.min(values.backoff_min * factor, values.backoff_max) / 1000
end

---Tell the cluster that the attempt under way has failed.
---@param job holt.workflow.Job
---@param why any
---@return true|nil
---@return holt.Error? err
function M.report_failure(job, why)
  local opts = job.step_options or NONE
  if M.are_used_up(job, job.attempts, opts.attempts) then
    return job:fail(why)
  end
  return job:nack({ error = why, delay = opts.backoff and delay_after(opts.backoff, job.attempts) })
end

return M
