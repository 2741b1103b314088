--- Host names of a spec's own, for the clients of this process that look names up with core.resolve.
local core = require("holt.core")

local M = {}

local resolve = core.resolve
local known = {}

local function resolve_known(host, timeout)
  return known[host] and { table.unpack(known[host]) } or resolve(host, timeout)
end

---Give a name these addresses, in this order, until `forget`.
---@param name string
---@param ... string
function M.set(name, ...)
  known[name], core.resolve = { ... }, resolve_known
end

---For after_each.
function M.forget()
  known, core.resolve = {}, resolve
end

return M
