--- The owners of queues. A higher layer owns the queues whose names have its prefix, and is told when jobs leave one without a worker.
-- @module holt.jobs.owners
local M = {}

---@class holt.QueueOwner
---@field note_removal fun(node: holt.Node, queue_name: string) Jobs may have been removed from this queue.

local modules = {} ---@type table<string, string> By prefix.

---@param prefix string A word and a dot.
---@param module string The name of a holt.QueueOwner, which is loaded by the first removal.
function M.register(prefix, module)
  assert(not modules[prefix], "internal error: the prefix is registered already")
  modules[prefix] = module
end

---@param queue_name string
---@return string|nil module
function M.of(queue_name)
  return modules[queue_name:match("^[^.]*%.")]
end

---Pass on the results of a removal from a queue, and tell its owner if the removal may have happened.
---@param node holt.Node
---@param queue_name string
---@param result any
---@return any ...
function M.after_removal(node, queue_name, result, ...)
  local err = ...
  local may_have_happened = result or (err and err.code == "unknown")
  local module = M.of(queue_name)
  if module and may_have_happened then
    require(module).note_removal(node, queue_name)
  end
  return result, ...
end

return M
