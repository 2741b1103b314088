--- The lease of a job or a lock as a text that any member accepts: its two numbers, and a checksum of its cluster and object.
-- The checksum tells a mix-up from an expiry. It is no secret: rights come from the caller's token.
-- @module holt.api.leases
local calls = require("holt.api.call")
local core = require("holt.core")

local M = {}

---@param call holt.api.Call
---@param kind string
---@param name string
---@return integer
function M.seal(call, kind, name)
  return core.checksum(0, ("%s\0%s\0%s"):format(call.node.cluster_settings.name, kind, name))
end

---@param seal integer
---@param number integer Of the job, or the ticket of the lock.
---@param fence integer
---@return string
function M.write(seal, number, fence)
  return ("%x-%x-%x"):format(number, fence, core.checksum(seal, string.pack("<i8i8", number, fence)))
end

---Raises `invalid` unless the text is a lease of this object.
---@param seal integer
---@param text string
---@param what string "queue 'mail'"
---@return integer number
---@return integer fence
function M.read(seal, text, what)
  local number_text, fence_text = text:match("^(%x+)%-(%x+)%-%x+$")
  local number, fence = tonumber(number_text or "0", 16) --[[@as integer]], tonumber(fence_text or "0", 16) --[[@as integer]]
  if not number_text then
    calls.fail("invalid", "%q is no lease; send the field 'lease' as it came", text)
  elseif number < 0 or fence < 0 or M.write(seal, number, fence) ~= text then
    calls.fail("invalid", "the lease %q is not of %s: it is of another object or cluster, or was changed", text, what)
  end
  return number, fence
end

return M
