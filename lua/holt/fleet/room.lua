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

---How many absent clients the map gives up.
---@param cluster holt.QuotaStatus
---@param size integer That the map would have with the clients that wait for a record.
---@return integer
function M.excess(cluster, size)
  if quota.is_near(cluster) then
    return 0
  end
  return math.max(0, size - M.limit(cluster))
end

---Keep only the absent clients that are evicted first: those without a data directory, and among equals those that left first.
---@param absent { name: string, last: holt.FleetLink }[]
---@param count integer
function M.keep_evictions(absent, count)
  table.sort(absent, function(a, b)
    if records.has_data(a.last) ~= records.has_data(b.last) then
      return records.has_data(b.last)
    end
    return a.last.seen < b.last.seen
  end)
  for i = #absent, count + 1, -1 do
    absent[i] = nil
  end
end

return M
