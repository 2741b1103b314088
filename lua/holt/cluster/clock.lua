--- The cluster's time of day at a node. A node that is in no cluster has its own clock.
-- @module holt.cluster.clock
local arguments = require("holt.util.arguments")
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

---The start of 2020. A clock that shows an earlier time is certainly wrong.
M.EARLIEST = 1577836800

---"unknown": the node has not reached its cluster yet. "partial": it has the time from a member of 0.9.0 that is starting.
---@alias holt.TimeState "unknown"|"partial"|"agreed"

---Seconds since 1970, without waiting. While the state is "unknown" this is the node's own clock.
---@param node holt.Node
---@return number
function M.now(node)
  return (core.cluster_time(node))
end

---@param node holt.Node
---@return holt.TimeState
function M.state(node)
  local _, state = core.cluster_time(node)
  return state
end

---Wait until the time is known, the node is closed or the time-out is over.
---@param node holt.Node
---@param timeout? number The node's `request_timeout` by default.
---@return number|nil timeout What is left of it; as given if there was no wait.
function M.await(node, timeout)
  if M.state(node) ~= "unknown" then
    return timeout
  end
  local deadline = core.now() + (timeout or core.cap_timeout(node.cluster_settings.request_timeout))
  cluster_status.wait_until(node, function() return M.state(node) ~= "unknown" end, deadline)
  return math.max(0, deadline - core.now())
end

---See node:time.
---@param node holt.Node
---@param timeout? number
---@return number|nil
---@return holt.Error? err
function M.time(node, timeout)
  if type(node) ~= "table" or not node.cluster_settings then
    error("time is a method: call it with a colon, node:time()", 2)
  end
  M.await(node, arguments.timeout("node:time", timeout))
  if not node:is_open() then
    return errors.fail("closed", "node:time: the node is closed")
  elseif M.state(node) == "unknown" then
    return errors.fail("no_quorum", "node:time: this node has not reached its cluster yet; see holt status")
  end
  return M.now(node)
end

---How far a wrong clock is off, in words; nil for a right one.
---@param status { clock_offset?: number, clock_wrong?: boolean } Of the cluster, or of one member.
---@return string|nil
function M.problem(status)
  local offset = status.clock_offset
  if offset and status.clock_wrong then
    return ("%.0f s %s the cluster's time"):format(math.abs(offset), offset > 0 and "ahead of" or "behind")
  end
end

return M
