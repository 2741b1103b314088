--- How many records the fleet may have. They must leave the cluster's quota to the scripts. Pure.
-- @module holt.fleet.room
local quota = require("holt.cluster.quota")
local records = require("holt.fleet.records")

local M = {}

local RECORDS_MAX = 50000
local QUOTA_BYTES = 8 * 1024 -- Of the quota, for each record. A record takes about a thirtieth of that.

---@alias holt.QuotaStatus { state_bytes: integer, max_state_bytes: integer }

---@param cluster holt.QuotaStatus
---@return integer
function M.limit(cluster)
  return math.min(RECORDS_MAX, cluster.max_state_bytes // QUOTA_BYTES)
end

---Whether the cluster refuses writes that grow its state.
---@param cluster holt.QuotaStatus
---@return boolean
function M.is_full(cluster)
  return cluster.state_bytes >= cluster.max_state_bytes
end

---How many records may be added.
---@param cluster holt.QuotaStatus
---@param size integer Of the map.
---@return integer
function M.left(cluster, size)
  if quota.is_near(cluster) then
    return 0
  end
  return M.limit(cluster) - size
end

---The absent clients that a full map gives up: first those without a data directory, and among equals those that left first.
---@param cluster holt.QuotaStatus
---@param size integer That the map would have with the clients that wait for a record.
---@param absent { name: string, last: holt.FleetLink }[] It gets sorted.
---@return table<string, true> names
function M.evictions(cluster, size, absent)
  local names, limit = {}, M.limit(cluster)
  if size <= limit or quota.is_near(cluster) then
    return names
  end
  table.sort(absent, function(a, b)
    if records.has_data(a.last) ~= records.has_data(b.last) then
      return records.has_data(b.last)
    end
    return a.last.seen < b.last.seen
  end)
  for i = 1, math.min(#absent, size - limit) do
    names[absent[i].name] = true
  end
  return names
end

return M
