--- The health of a member, or of the member that serves a client. runtime/consensus/cluster/health.h decides it.
-- @module holt.cluster.health
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

---The states as the numbers of metrics.
M.LEVELS = { healthy = 0, slow = 1, stalled = 2, failed = 3 }

---Whether the member is stalled or has failed. It is false outside a cluster.
M.is_unfit = core.cluster_is_unfit

---The health as a sentence; nil for a healthy member.
---@param cluster table The cluster's part of a status.
---@return string|nil
function M.describe(cluster)
  if not cluster.health_reason then
    return nil
  end
  local subject = cluster.via and ("this client's member '%s'"):format(cluster.via) or "this member"
  return M.sentence(subject, cluster)
end

---@param subject string
---@param sick { health: string, health_reason: string }
---@return string
function M.sentence(subject, sick)
  local verb = sick.health == "failed" and "has" or "is"
  return ("%s %s %s: %s"):format(subject, verb, sick.health, sick.health_reason)
end

---The error of a call that an unfit member does not begin.
---@param node holt.Node
---@return holt.Error
function M.refusal(node)
  local cluster = assert(core.cluster_status(node))
  local code = cluster.quorum and "busy" or "no_quorum"
  return errors.new(code, M.describe(cluster) .. "; nothing was done, try again or ask another member")
end

---Wait until the member is fit, until `deadline`, or until `is_over`.
---@param node holt.Node
---@param deadline number
---@param is_over fun(): boolean The code that makes it true calls `wake` of holt.cluster.status.
function M.await_fit(node, deadline, is_over)
  cluster_status.wait_until(node, function() return not M.is_unfit(node) or is_over() end, deadline)
end

return M
