--- The age of an offline copy: the time since it was last known to equal the cluster's map.
-- It is elapsed time, whatever the clock does. Only the time before a start has to be estimated by the time of day.
-- @module holt.backend.client.copy.age
local core = require("holt.core")

local M = {}

local TOLERANCE = 2 -- Seconds by which a correct clock may be behind the cluster's.

---@class holt.CopyStamp
---@field cluster_time number The time of day of the last confirmation, by the cluster's clock.
---@field own_time number The same by this node's clock.

---@class holt.CopyAge
---@field is_following boolean The copy has caught up, and the member would send any change at once.
---@field frozen number When it last stopped following, by `core.now`.
---@field package node holt.Node
---@field package tracker holt.Tracker
---@field package confirmed? number By `core.now`.
---@field package stored? holt.CopyStamp Of an earlier process.
---@field package loaded number By `core.now`.
local Age = {}
Age.__index = Age

---@return number seconds `math.huge` if it is not known.
---@return boolean is_estimated
function Age:get()
  if self.confirmed then
    local elapsed = core.now() - self.confirmed
    local _, silence = self.tracker:contact()
    return self.is_following and math.min(elapsed, silence) or elapsed, false
  end
  local stored, running = self.stored, core.now() - self.loaded
  if not stored or core.wall() - running < stored.cluster_time - TOLERANCE then
    return math.huge, true
  end
  return math.max(running, core.wall() - stored.cluster_time, core.wall() - stored.own_time), true
end

---The copy had all changes at this time, and follows from now on.
---@param time number By `core.now`.
function Age:confirm(time)
  self.confirmed, self.is_following = math.max(time, self.confirmed or time), true
end

---From now on a sign of life of the member says nothing about the copy.
function Age:freeze()
  if self.is_following then
    self.confirmed, self.is_following = core.now() - self:get(), false
    self.frozen = core.now()
  end
end

---@param time? number Of a confirmation that is being stored.
---@return holt.CopyStamp
function Age:stamp(time)
  time = time or self.confirmed
  if not time then
    return self.stored
  end
  local elapsed = core.now() - time
  return { cluster_time = core.cluster_time(self.node) - elapsed, own_time = core.wall() - elapsed }
end

---@param stamp holt.CopyStamp
function Age:restore(stamp)
  self.stored = stamp
end

---@param node holt.Node
---@param tracker holt.Tracker
---@return holt.CopyAge
function M.new(node, tracker)
  return setmetatable({ node = node, tracker = tracker, is_following = false, frozen = 0, loaded = core.now() }, Age)
end

return M
