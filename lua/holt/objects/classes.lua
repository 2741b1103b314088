--- The module of each kind of shared object, loaded on first use.
-- @module holt.objects.classes
local M = {}

local MODULES = {
  counter = "holt.objects.counter",
  emitter = "holt.objects.emitter",
  map = "holt.objects.map",
  queue = "holt.jobs.queue",
  record = "holt.objects.record",
  remote_map = "holt.remote_map",
  semaphore = "holt.objects.lock",
}

---@param kind string
---@return table module
function M.of(kind)
  return (require(MODULES[kind]))
end

return M
