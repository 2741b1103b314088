--- Runs in a transaction: `t:start` and `t:signal`. lua/holt/types/ describes the methods.
-- @module holt.workflow.txn
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")
local spans = require("holt.workflow.spans")

local Txn = {}

---The functions with which a workflow adds its reads and writes.
---@param t holt.TxnRun
---@param method string
---@param workflow any
---@return table
local function internals_of(t, method, workflow)
  objects.check_open(t, method)
  if type(workflow) ~= "table" or workflow.kind ~= "workflow" then
    objects.misuse(method, "expected a workflow created by node:workflow, got %s", type(workflow))
  end
  return workflow.internal
end

---@param t holt.TxnRun
function Txn.start(t, workflow, id, input, opts)
  return internals_of(t, "start", workflow).start(workflow, t, id, input, opts, spans.current())
end

---@param t holt.TxnRun
function Txn.signal(t, workflow, id, name, value, opts)
  return internals_of(t, "signal", workflow).signal(workflow, t, id, name, value, opts)
end

options.count_arguments(Txn, "t")

return { methods = Txn }
