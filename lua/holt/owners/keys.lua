--- A host's copy of the keys of its map. After missed changes it lists them again, and the owners of the remaining keys keep running.
-- @module holt.owners.keys
local core = require("holt.core")
local must = require("holt.util.must")

local M = {}

local PAGE_ENTRIES = 1000
local PAGE_BYTES = 1 << 20

---@param map holt.Map
---@param key any
---@return string
local function encode(map, key)
  return (must(core.object_encode(map[1], key, true)))
end

---@param host holt.OwnerHost
---@param kept table<string, true>
local function remove_others(host, kept)
  for _, partition in ipairs(host.partitions) do
    for encoded_key in pairs(partition.keys) do
      if not kept[encoded_key] then
        host:remove_key(encoded_key)
      end
    end
  end
end

---@param host holt.OwnerHost
---@param map holt.Map
---@return integer revision The host has all changes up to it.
local function list(host, map)
  local listed = {}
  local revision, after
  repeat
    local page = must(map:page({ after = after, limit = PAGE_ENTRIES, max_bytes = PAGE_BYTES, linearizable = true }))
    revision = revision or page.revision
    for _, entry in ipairs(page.entries) do
      local encoded_key = encode(map, entry.key)
      listed[encoded_key] = true
      host:add_key(encoded_key)
      after = entry.key
    end
  until not page.has_more
  remove_others(host, listed)
  return revision
end

---It returns when the handle of the map is closed, and raises the errors of its reads.
---@param host holt.OwnerHost
function M.follow(host)
  local map = host.map
  local changes <close> = map:watch({ since = list(host, map) })
  host.has_keys = true
  host.changed:wake_all()
  for change in changes do
    if change.type == "clear" then
      remove_others(host, {})
    elseif change.type == "insert" then
      host:add_key(encode(map, change.key))
    elseif change.type ~= "update" then
      host:remove_key(encode(map, change.key))
    end
  end
end

return M
