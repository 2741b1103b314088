--- Back-off: the pauses between attempts. They double up to a bound; jitter of up to a half spreads those that failed together.
-- A retry is `repeat … until succeeded or not pauses:sleep(deadline)`.
-- @module holt.util.backoff
local core = require("holt.core")

local M = {}

---@class holt.Backoff
---@field private min number
---@field private max number
---@field private random (fun(): number)|false
---@field private delay number
local Backoff = {}
Backoff.__index = Backoff

---@param min? number Seconds; the defaults suit attempts to connect.
---@param max? number
---@param random? (fun(): number)|false From 0 to 1; false: no jitter.
---@return holt.Backoff
function M.new(min, max, random)
  return setmetatable({ min = min or 0.05, max = max or 2, random = random == nil and math.random or random, delay = min or 0.05 }, Backoff)
end

---@return number seconds
function Backoff:next_delay()
  local delay = self.delay
  self.delay = math.min(2 * delay, self.max)
  return self.random and delay * (1 - self.random() / 2) or delay
end

---Sleep for the next pause, but not beyond the deadline.
---@param deadline? number
---@return boolean has_time_left
function Backoff:sleep(deadline)
  deadline = deadline or math.huge
  core.sleep(math.max(0, math.min(self:next_delay(), deadline - core.now())))
  return core.now() < deadline
end

---Begin anew. A client calls it once the server has accepted the login, not after a bare connect.
function Backoff:reset()
  self.delay = self.min
end

return M
