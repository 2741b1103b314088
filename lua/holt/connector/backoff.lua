--- Back-off: how long a client waits before its next attempt to connect.
-- It owns no timer and reads no clock.
-- @module holt.connector.backoff
local M = {}

local SHORTEST, LONGEST = 0.05, 2 -- seconds

---@class holt.Backoff
---@field private delay number
local Backoff = {}
Backoff.__index = Backoff

---@return holt.Backoff
function M.new()
  return setmetatable({ delay = SHORTEST }, Backoff)
end

---The delay doubles at each call, up to two seconds. Jitter of up to a half spreads clients that lost one server.
---@return number seconds
function Backoff:next_delay()
  local delay = self.delay
  self.delay = math.min(2 * delay, LONGEST)
  return delay * (1 - math.random() / 2)
end

---Begin anew. Call it once the server has accepted the login, not after a bare connect.
function Backoff:reset()
  self.delay = SHORTEST
end

return M
