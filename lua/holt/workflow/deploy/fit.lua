--- Misfits: runs that a worker's code cannot take, because it lacks one of their records or has a lower version.
--
-- The worker parks the run's job as a dead letter that keeps its key. So the run counts as stuck, costs nothing while it waits, and is not
-- overtaken. adoption.lua brings it to a worker whose code fits.
-- @module holt.workflow.deploy.fit
local attempted = require("holt.workflow.store.attempted")
local core = require("holt.core")
local log_limit = require("holt.script.log_limit")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local txn_jobs = require("holt.jobs.txn")
local writes = require("holt.workflow.engine.writes")

local M = {}

-- It comes first, because a full state keeps only the start of an error. runtime/objects/jobs/lifecycle/park.c knows it too.
local PREFIX = "waits for code that fits: "
local OLD_SUFFIX = ". Deploy code that fits and retry the run, or cancel it by force" -- Dead letters stored by release 0.3 end so.
local PROBLEM_MAX = 2000 -- bytes

---@class holt.workflow.Record
---@field is_skipped? boolean Code that lacks this record fits all the same.

---Whether this is the job of a run that waits for code that fits.
---@param job holt.JobInfo
---@return boolean
function M.is_misfit(job)
  if job.state ~= "dead" or not job.error then
    return false
  end
  return job.error:sub(1, #PREFIX) == PREFIX or job.error:sub(-#OLD_SUFFIX) == OLD_SUFFIX
end

---What a stuck run with this error waits for.
---@param why string|nil
---@return "version"|"code"|"operator"
function M.awaited(why)
  if not why or why:sub(1, #PREFIX) ~= PREFIX then
    return "operator"
  end
  return why:find("' needs version %d+, and this node has %d+$") and "version" or "code"
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param name string
---@return boolean has_note
local function skip_attempts(t, self, id, name)
  local head = tables.merged(t:get(self.runs, store.head_key(id)))
  local has_note = attempted.skip(head, name)
  if has_note then
    t:set(self.runs, store.head_key(id), head)
  end
  return has_note
end

---Let code pass over a record of an open run, or over the attempts of a step without one.
---The record stays, so code that has the step does not repeat it.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param name string
---@return boolean has_record
function M.skip(t, self, id, name)
  local key = store.head_key(id) .. name
  local record = name ~= "" and t:get(self.runs, key)
  if not record then
    return skip_attempts(t, self, id, name)
  end
  t:set(self.runs, key, tables.merged(record, { is_skipped = true }))
  return true
end

---@param run holt.workflow.LeasedRun
---@param problem string
---@return any ... As `writes.commit`.
local function park(run, problem)
  run.workflow.adoption:note_misfit(run)
  return writes.commit(run, false, function(t)
    txn_jobs.park(t, run.job, PREFIX .. show.cut(problem, PROBLEM_MAX))
  end)
end

---Leave a run to other code.
---@param run holt.workflow.LeasedRun
---@param problem string
---@return any ... As `writes.commit`.
function M.park(run, problem)
  if log_limit.is_due(run.workflow, "stuck run") then
    local text = "%s: run %s of workflow '%s' is stuck until a worker's code can replay it (holt workflow runs lists all such runs): %s"
    core.log("warn", text:format(run.store.node.name, run.id, run.store.name, show.cut(problem, PROBLEM_MAX)))
  end
  return park(run, problem)
end

---Leave a run to code with a higher version. That is a normal part of a rolling deploy, so it logs no warning.
---@param run holt.workflow.LeasedRun
---@return any ... As `writes.commit`.
function M.park_newer(run)
  local workflow = run.workflow
  local text = "%s: run '%s' needs version %d, and this node has %d"
  return park(run, text:format(workflow.node.name, run.id, run.version, workflow.version))
end

return M
