--- The shared map of the fleet. It has a record under `client/NAME` for each client, and the links of a name that two live clients
-- share under `duplicate/NAME`. A script may have an object of the same name; then the fleet writes nothing.
-- @module holt.fleet.layout
local core = require("holt.core")
local listed = require("holt.objects.listed")
local reading = require("holt.objects.object.reading")

local M = { MAP = "holt.clients", CLIENT = "client/", DUPLICATE = "duplicate/" }

M.EXPIRY_NOTICE = 14 * 86400 -- Seconds before its end in which a certificate is shown. The rule HoltClientCertificateEnds agrees.
M.TAKEN = "the fleet is not recorded, because a script uses the name 'holt.clients'; give that object another name"
M.KEYED_CHANGES = { insert = true, update = true, remove = true, expire = true } -- Any other change may concern all entries.

M.is_entry = listed.is_fleet_entry

---Whether the state of this member has the map. It does not wait.
---@param node holt.Node
---@return boolean
function M.exists(node)
  return (core.cluster_objects(node, M.MAP) or {})[1] ~= nil
end

---Whether this node is a member that has its state, and the map in it. It does not wait.
---@param node holt.Node
---@return boolean
function M.is_readable(node)
  local is_member = node.cluster_settings.has_cluster and node.backend.holds_state(node)
  if not is_member or not core.cluster_has_state(node) then
    return false
  end
  return M.exists(node)
end

---Whether the state of this member has a script's object in place of the map. It does not wait.
---@param node holt.Node
---@return boolean
function M.is_taken(node)
  local found = (core.cluster_objects(node, M.MAP) or {})[1]
  return found ~= nil and listed.is_listed(node, found)
end

---A handle that no script shares. The caller closes it.
---@param node holt.Node
---@return holt.Map
function M.open(node)
  return reading.own(require("holt.objects.map").new(node, M.MAP, nil, 2))
end

return M
