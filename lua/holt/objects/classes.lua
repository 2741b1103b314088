--- The module of each kind of shared object, loaded on first use. Higher layers register their kinds here.
-- @module holt.objects.classes
local M = {}

---@class holt.KindModule
---@field new fun(node: holt.Node, name: string, given: table|nil, level: integer): any
---@field destroy? fun(node: holt.Node, request: holt.DestroyRequest, remove: holt.Removal): any, holt.Error? Takes over `node:destroy`.

local modules = {
  counter = "holt.objects.counter",
  map = "holt.objects.map",
  record = "holt.objects.record",
  semaphore = "holt.objects.lock",
}

---@param kind string
---@param module string The name of a holt.KindModule.
function M.register(kind, module)
  assert(not modules[kind], "internal error: the kind is registered already")
  modules[kind] = module
end

---@param kind string
---@return holt.KindModule
function M.of(kind)
  return (require(modules[kind]))
end

return M
