--- Which objects `node:objects` and an export of all objects have. The members keep the map of the fleet unasked, so it is left out.
-- A script's object of the same name is listed. The fleet's map has no mark, so its entries tell whose it is: see holt.fleet.layout.
-- @module holt.objects.listed
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local kinds = require("holt.objects.object.kinds")

local M = {}

local FLEET = "holt.clients"
local NODE_LEASE = "^holt%.lease:" -- The semaphores behind `lease = node` are left out too. Those of scripts begin with "lock:".
local DEFAULT_CODECS = "\1\1" -- MessagePack for keys and values.
local AFTER_RECORDS = "\xA7client0" -- In MessagePack, the first key that follows all keys with the prefix "client/".
local SAMPLE = 10 -- Entries that are examined at the start of the map, and after its records.

---Whether an entry has the form in which the fleet writes a record, or the places of a duplicate name.
---@param key any
---@param value any
---@return boolean
function M.is_fleet_entry(key, value)
  if type(key) ~= "string" or type(value) ~= "table" then
    return false
  end
  local link
  if key:find("^client/") and type(value.links) == "table" then
    link = value.links[1] or value.last
  elseif key:find("^duplicate/") then
    link = value[1]
  end
  return type(link) == "table" and type(link.member) == "string"
end

---@param box holt.Box
---@param after? string A key as bytes.
---@return boolean
local function has_other_entry(box, after)
  local next_entry, _, _, view = core.object_pairs(box, false, nil, after, SAMPLE)
  local _ <close> = view
  for key, value in next_entry or function() end do
    if not M.is_fleet_entry(key, value) then
      return true
    end
  end
  return false
end

---At a member it does not wait.
---@param node holt.Node
---@param found { name: string, kind: string, options: string }
---@return boolean
function M.is_listed(node, found)
  if found.kind == "semaphore" then
    return not found.name:find(NODE_LEASE)
  elseif found.name ~= FLEET then
    return true
  elseif found.kind ~= "map" or found.options ~= DEFAULT_CODECS then
    return true
  end
  local msgpack = codecs.msgpack.core
  local box = core.object_new(node, kinds.number("map"), FLEET, DEFAULT_CODECS, msgpack, msgpack, node.cluster_settings.request_timeout)
  local _ <close> = defer(core.object_close, box)
  return has_other_entry(box) or has_other_entry(box, AFTER_RECORDS)
end

return M
