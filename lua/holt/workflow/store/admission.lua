--- Whether the quota keeps a run from beginning or going on. The cluster decides that: see runtime/objects/runs/admission.c.
-- @module holt.workflow.store.admission
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")

local M = {}

local HELD = "the cluster's quota has room for only a few new runs at a time; it begins when others have ended, or the quota is raised"
local QUEUED = "the cluster's quota has room for only a few runs to go on at a time; it waits for its turn, or for a larger quota"

---Raises the error of a reader.
---@param run holt.workflow.Run Its job is ready.
---@return string|nil why Nil if the quota does not hold the run.
function M.holds(run)
  local has_begun = run.count > 0 or run.head.round ~= nil
  local figures = must(lookup.prepare(run.store.jobs, {}))
  if figures.holds_new_runs and not has_begun then
    return HELD
  end
  return figures.holds_begun_runs and QUEUED or nil
end

---How many items a fan-out may have open. More could use up the room that they need in order to end.
---@param run holt.workflow.Run
---@param limit integer What the script allows.
---@return integer
function M.fan_out_limit(run, limit)
  local figures = lookup.prepare(run.store.jobs, {})
  if not figures then
    return 1 -- The next turn asks again.
  end
  return math.min(limit, figures.fan_out_max or limit)
end

return M
