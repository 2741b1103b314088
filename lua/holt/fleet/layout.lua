--- The shared map of the fleet. It has a record under `client/NAME` for each client, and the links of a name that two live clients
-- share under `duplicate/NAME`.
-- @module holt.fleet.layout
local core = require("holt.core")

local M = { MAP = "holt.clients", CLIENT = "client/", DUPLICATE = "duplicate/" }

M.VERSION = 6 -- A member whose release lacks this version of the shared objects does not record its clients.

---Whether the state of this member has the map. It does not wait.
---@param node holt.Node
---@return boolean
function M.exists(node)
  return (core.cluster_objects(node, M.MAP) or {})[1] ~= nil
end

---A handle that no script shares. The caller closes it.
---@param node holt.Node
---@return holt.Map
function M.open(node)
  return (require("holt.objects.map").new(node, M.MAP, nil, 2))
end

return M
