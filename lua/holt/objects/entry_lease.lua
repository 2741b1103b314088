--- The option `lease` of a map's writes. The cluster knows a lease by the fence of a lock's hold.
-- @module holt.objects.entry_lease
local core = require("holt.core")
local errors = require("holt.errors")
local locks = require("holt.objects.lock")
local node_leases = require("holt.objects.node_lease")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

local LEASE = object.ops("map").lease
local WRITTEN = core.constants.touch.written
local NO_LEASE = "option 'lease' must be the map's node, or a lock that this node has taken"

---Raise if the option is wrong.
---@param what string
---@param node holt.Node
---@param opts table
---@return integer|nil fence Nil if the lease is the node's, and the node must ask the cluster for it.
function M.check(what, node, opts)
  if opts.ttl then
    error(what .. ": an entry has either 'ttl' or 'lease'; pass only one of these options", options.script_level())
  elseif rawequal(opts.lease, node) then
    return node_leases.of(node):fence()
  end
  local fence = locks.lease_fence(node, opts.lease)
  if not fence then
    error(what .. ": " .. NO_LEASE, options.script_level())
  end
  return fence
end

---The operation that goes with a leased write.
---@param map table
---@param what string
---@param opts table
---@return table|nil also See `object.change`.
---@return any timeout The seconds that are left for the write, or the error.
function M.prepare(map, what, opts)
  local timeout = opts.timeout or core.cap_timeout(map.timeout)
  local deadline = core.now() + timeout
  local fence = M.check(what, map.node, opts)
  if not fence then
    local err
    fence, err = node_leases.of(map.node):ready(timeout)
    if not fence then
      return nil, err
    end
  end
  return { LEASE, { fence, WRITTEN }, lease = fence }, math.max(0, deadline - core.now())
end

---Let a transaction depend on the lease. A body cannot wait, so it runs again once the node has its lease.
---@param t holt.TxnRun
---@param place integer
---@param what string
---@param opts table
---@return integer fence
function M.require_held(t, place, what, opts)
  local fence = M.check(what, t.node, opts)
  if not fence then
    t.unready = node_leases.of(t.node)
    error(errors.new("again", what .. ": the node has no lease yet; the body runs again"), 0)
  end
  if t._last_lease ~= fence then
    t._last_lease = fence
    t.draft:depend_on(place, object.IF.held, "", fence)
  end
  return fence
end

return M
