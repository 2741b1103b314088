--- Which objects `node:objects` and an export of all objects have.
-- @module holt.objects.listed
local M = {}

local FLEET = "holt.clients" -- See holt.fleet.layout.
local DEFAULT_CODECS = "\1\1" -- MessagePack for keys and values.

---The members keep the map of the fleet unasked, so it is left out. An object of that name that cannot be this map is a script's.
---@param found { name: string, kind: string, options: string }
---@return boolean
function M.is_listed(found)
  if found.name ~= FLEET then
    return true
  end
  return found.kind ~= "map" or found.options ~= DEFAULT_CODECS
end

return M
