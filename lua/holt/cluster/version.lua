--- The version that the members have agreed on: describing it, and lifting a hold. See runtime/consensus/cluster/version.c.
-- @module holt.cluster.version
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local errors = require("holt.errors")
local membership = require("holt.cluster.membership")
local options = require("holt.util.options")

local M = {}

local RULES = { timeout = { "seconds" } }
local ASK_AGAIN = 0.02 -- seconds until a request is repeated that was lost, or came too early

---The agreed version, and what keeps it from the newest.
---@param cluster { version: integer, newest_version: integer, version_held: boolean } The status of the cluster.
---@param members table[]
---@return string
function M.describe(cluster, members)
  if cluster.version == cluster.newest_version then
    return tostring(cluster.version)
  end
  local parts = { ("%d of %d"):format(cluster.version, cluster.newest_version) }
  if cluster.version_held then
    parts[#parts + 1] = "HELD until holt member lift-hold"
  end
  for _, member in ipairs(members) do
    if member.older_version then
      parts[#parts + 1] = ("%s runs an older holt"):format(member.name)
    elseif not member.linked then
      parts[#parts + 1] = ("%s is not connected"):format(member.name or "?")
    end
  end
  return table.concat(parts, "; ")
end

---@param node holt.Node
---@return boolean
local function has_newest(node)
  local cluster = core.cluster_status(node) or {}
  return cluster.version ~= nil and cluster.version == cluster.newest_version
end

---See node:lift_hold.
---@param node holt.Node
---@param opts? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err
function M.lift_hold(node, opts)
  membership.check_member(node, "lift_hold", 2)
  local timeout = options.check("node:lift_hold", opts, RULES).timeout or node.cluster_settings.request_timeout
  local deadline = core.now() + timeout
  local ok, err = node.backend.holds_state(node, "lift_hold")
  if ok then
    ok, err = core.cluster_wait(node, "barrier", timeout)
  end
  if not ok then
    return nil, err
  end
  while not has_newest(node) do
    if core.now() >= deadline then
      return errors.fail("timeout", "lift_hold: the cluster did not confirm it in time, and may still lift it; see holt status")
    end
    local _, refusal = core.cluster_lift_hold(node)
    if refusal and refusal.code ~= "again" then
      return errors.fail(refusal.code, "lift_hold: " .. refusal.message)
    end
    cluster_status.wait_until(node, function() return has_newest(node) end, math.min(deadline, core.now() + ASK_AGAIN))
  end
  return true
end

return M
