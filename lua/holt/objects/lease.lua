--- The lease of a job or a lock as a text that any node accepts: its two numbers, and a checksum of its cluster and object.
-- The checksum tells a mix-up from an expiry. It is no secret: rights come from a certificate or a token.
-- @module holt.objects.lease
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

---@param node holt.Node
---@param kind "queue"|"lock"
---@param name string
---@param number integer Of the job, or the ticket of the lock.
---@param fence integer
---@return string
function M.write(node, kind, name, number, fence)
  return core.lease_write(cluster_status.name(node), kind, name, number, fence)
end

---@param node holt.Node
---@param kind "queue"|"lock"
---@param name string
---@param text any
---@return integer|nil number
---@return integer|holt.Error fence `invalid` unless the text is a lease of this object.
function M.read(node, kind, name, text)
  local number, fence = core.lease_read(cluster_status.name(node), kind, name, text)
  if not number and cluster_status.name(node) == "" then
    local is_ready, err = node:ready(core.cap_timeout(node.cluster_settings.request_timeout))
    if not is_ready then
      return nil, err --[[@as holt.Error]]
    end
    number, fence = core.lease_read(cluster_status.name(node), kind, name, text)
  end
  if number then
    return number, fence
  elseif not tostring(text):find("^%x+%-%x+%-%x+$") then
    return errors.fail("invalid", ("%q is not a lease; pass the lease unchanged"):format(tostring(text)))
  end
  local words = "the lease %q does not belong to %s '%s': it is from another object or cluster, or was changed"
  return errors.fail("invalid", words:format(text, kind, name))
end

return M
