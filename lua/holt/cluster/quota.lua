--- The quota of the cluster's state: setting it, describing it, and the tasks that may write into its reserve.
-- @module holt.cluster.quota
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local membership = require("holt.cluster.membership")
local options = require("holt.util.options")
local settings = require("holt.cluster.settings")
local sizes = require("holt.util.sizes")

local M = {}

local RANGE = settings.RULES.max_state_bytes
local RULES = { timeout = { "seconds" } }
local AGAIN = 1 -- seconds between two proposals of a quota
local ALERT_PERCENT = 80
local REFUSAL = "the cluster's state is full" -- see holt_cluster_refusal

---The tasks that run the function of a schedule without `retry`. Their puts wait for room under `max_jobs`.
---@type table<any, true>
M.schedule_tasks = {}

---@param may_use true|nil
---@return holt.Guard
local function allow_reserve(may_use)
  local task = core.current() or false ---@type any
  local former = core.reserve_tasks[task]
  core.reserve_tasks[task] = may_use
  return defer(function() core.reserve_tasks[task] = former end)
end

---Let the writes of the running task use the reserve above the quota, until the result is closed.
---@return holt.Guard
function M.use_reserve()
  return allow_reserve(true)
end

---Keep the writes of the running task out of the reserve, until the result is closed.
---@return holt.Guard
function M.spare_reserve()
  return allow_reserve(nil)
end

---Whether the quota has refused a write with this error. A script can give the code `full` to errors of its own.
---@param err any
---@return boolean
function M.is_refusal(err)
  return errors.has_code(err, "full") and not err.full_queue and tostring(err.message):find(REFUSAL, 1, true) ~= nil
end

---Whether a write has failed because it alone adds more than `max_jobs`. Waiting for room does not help.
---@param err any
---@return boolean
function M.never_fits(err)
  return errors.has_code(err, "full") and err.full_queue ~= nil and err.http_status == 413
end

---Whether the option `max_jobs` of a queue has refused a write that can fit later.
---@param err any
---@return boolean
function M.is_queue_full(err)
  return errors.has_code(err, "full") and type(err.full_queue) == "string" and not M.never_fits(err)
end

---Whether the state is so near its quota, or beyond it, that it needs attention.
---@param cluster { state_bytes: integer, max_state_bytes: integer } The status of the cluster.
---@return boolean
function M.is_near(cluster)
  return cluster.state_bytes * 100 >= cluster.max_state_bytes * ALERT_PERCENT
end

---"12.0 MiB of 64.0 MiB (18 %)"
---@param cluster { state_bytes: integer, max_state_bytes: integer } The status of the cluster.
---@return string
function M.usage(cluster)
  local used, max = cluster.state_bytes, cluster.max_state_bytes
  return ("%s of %s (%d %%)"):format(sizes.text(used), sizes.text(max), used * 100 // max)
end

---@param node holt.Node
---@param bytes integer 0: the quota of the voters.
---@return boolean
local function is_set(node, bytes)
  local cluster = core.cluster_status(node)
  return cluster ~= nil and (cluster.quota_source == "set" and cluster.max_state_bytes or 0) == bytes
end

---See node:set_quota.
---@param node holt.Node
---@param bytes integer|nil
---@param opts? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err
function M.set(node, bytes, opts)
  membership.check_member(node, "set_quota", 2)
  local wanted = bytes == nil and 0 or type(bytes) == "number" and math.tointeger(bytes)
  if not wanted or bytes and (wanted < RANGE.min or wanted > RANGE.max) then
    error(("node:set_quota: expected a whole number of bytes, at least 64 KiB, or nil; got %s"):format(tostring(bytes)), 2)
  end
  local timeout = options.check("node:set_quota", opts, RULES).timeout or node.cluster_settings.request_timeout
  local deadline = core.now() + timeout
  local ok, err = node.backend.holds_state(node, "set_quota")
  if ok then
    ok, err = core.cluster_wait(node, "barrier", timeout)
  end
  while ok and not is_set(node, wanted) do
    if core.now() >= deadline then
      return errors.fail("timeout", "set_quota: the cluster did not confirm it in time, and may still set it; holt status shows the quota")
    end
    ok, err = core.cluster_set_quota(node, wanted)
    ok = ok or err and err.code == "again"
    if ok then
      cluster_status.wait_until(node, function() return is_set(node, wanted) end, math.min(deadline, core.now() + AGAIN))
    end
  end
  return ok or nil, not ok and err or nil
end

return M
