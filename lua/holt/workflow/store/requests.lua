--- Changes of runs that callers ask for, outside any lease.
-- @module holt.workflow.store.requests
local errors = require("holt.errors")
local object = require("holt.objects.object")

local M = {}

-- The results of a transaction whose body returns one value, also late ones.
---@param ok boolean|nil
---@param value any
---@return any value
---@return holt.Error? err
local function returned(ok, value)
  if ok then
    return value
  elseif ok == false then
    return errors.fail("contended", "the run had changed meanwhile, so nothing was written; call again")
  end
  return object.later(value, returned)
end

-- Commit a change of a run, and give what its body returns. A read that fails inside the body gives `nil, err` too.
---@param self holt.workflow.Handle
---@param timeout? number
---@param body fun(t: holt.Txn): any
---@return any value
---@return holt.Error? err
function M.change(self, timeout, body)
  return returned(object.caught(pcall(self.node.txn, self.node, body, { optimistic = true, timeout = timeout })))
end

return M
