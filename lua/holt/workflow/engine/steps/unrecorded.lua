--- Results of steps that the full state has no room for. The worker keeps the result and the lease, and writes when there is room.
-- @module holt.workflow.engine.steps.unrecorded
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local failures = require("holt.jobs.failures")
local quota = require("holt.cluster.quota")
local replays = require("holt.workflow.engine.replay")

local M = {}

local PAUSE_MIN, PAUSE_MAX = 0.05, 2 -- seconds between two writes
local WARNING = "%s: workflow '%s': the cluster's quota is exceeded, so run '%s' waits with the result of %s, which cannot be stored; "
  .. "free space or raise the quota before you stop this node"

---Call `write` until the quota does not refuse it, or the lease is over.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param write fun(): any, any
---@return any ok
---@return any err
function M.hold(run, call, write)
  if failures.is_news(run.job.queue, "unrecorded") then
    core.log("warn", WARNING:format(run.store.node.name, run.store.name, run.id, replays.words(call)))
  end
  local pauses = backoff.new(PAUSE_MIN, PAUSE_MAX)
  local ok, err
  repeat
    pauses:sleep()
    ok, err = write()
  until not quota.is_refusal(err) or not run.job:is_held()
  return ok, err
end

return M
