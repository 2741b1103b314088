--- What a transaction knows of leases. It may run under one, and its commit may end some, which `t.ended` lists.
-- The handle that gave a lease says what each end means: `lease.queue.internal.lease_holder` is a holt.LeaseHolder.
-- @module holt.objects.txn.leases
local lists = require("holt.util.lists")

local M = {}

local NONE = {}

---@class holt.LeaseHolder
---@field finished fun(lease: any, is_done: boolean, is_nacked?: boolean): true|nil, holt.Error? The cluster has ended or refused it.
---@field abandon fun(lease: any) The script wanted to end a lease that is over.

---The lease under which each task works. A transaction of that task notes its failure there.
---@type table<any, any>
M.by_task = setmetatable({}, { __mode = "k" })

---The transaction has committed, and so has ended its leases.
---@param t holt.TxnRun
---@param ended any[]
function M.finish(t, ended)
  local is_nacked = t.is_nacked or NONE
  for i = 1, #ended do
    local lease = ended[i]
    lease.queue.internal.lease_holder.finished(lease, true, is_nacked[lease])
  end
end

---The cluster has refused the transaction because this lease is over.
---@param t holt.TxnRun
---@param lease any
---@return holt.Error|nil
function M.lose(t, lease)
  local holder = lease.queue.internal.lease_holder ---@type holt.LeaseHolder
  local _, lost = holder.finished(lease, false)
  if lists.find(t.ended or NONE, lease) then
    holder.abandon(lease)
  end
  return lost
end

return M
