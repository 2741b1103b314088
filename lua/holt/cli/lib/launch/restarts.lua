--- When a node that ended comes back: its policy, and a back-off that doubles.
-- Pure: it owns no timer and reads no clock; chance comes from the caller.
-- @module holt.cli.lib.launch.restarts
local backoff = require("holt.util.backoff")

local M = {}

local FIRST, LONGEST = 0.25, 30 -- seconds before a restart
local GOOD_RUN = 30 -- seconds after which a run counts as good: the back-off begins anew
M.TRIES = 8 -- runs in a row that end before the node is ready; then it is given up

---@class holt.Restarts
---@field policy "always"|"on-failure"|"never"
---@field private pauses holt.Backoff
---@field private unready integer Runs in a row that ended before the node was ready.
local Restarts = {}
Restarts.__index = Restarts

---@param policy "always"|"on-failure"|"never"
---@param random? fun(): number From 0 to 1.
---@return holt.Restarts
function M.new(policy, random)
  return setmetatable({ policy = policy, pauses = backoff.new(FIRST, LONGEST, random), unready = 0 }, Restarts)
end

---Begin anew, as after a change of the script.
function Restarts:reset()
  self.pauses:reset()
  self.unready = 0
end

---A run ended. Jitter of up to a half keeps nodes that fell together from coming back together.
---@param run { is_ok: boolean, is_ready: boolean, seconds: number }
---@return number|nil delay Seconds until the next run; nil: there is none.
---@return boolean? is_given_up
function Restarts:ended(run)
  if self.policy == "never" or (self.policy == "on-failure" and run.is_ok) then
    return nil, false
  end
  if run.seconds >= GOOD_RUN then
    self:reset()
  end
  self.unready = (run.is_ready or run.is_ok) and 0 or self.unready + 1
  if self.unready >= M.TRIES then
    return nil, true
  end
  return self.pauses:next_delay()
end

return M
