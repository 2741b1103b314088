--- Polls other nodes for the dashboard in a background task, so that a node that is down delays no page.
-- Only a request of a visitor starts a poll. Without visitors the latest result therefore grows old.
-- @module holt.monitor.background
local core = require("holt.core")

local M = {}

local OVERDUE_MAX = 3 -- Seconds by which a poll may start late before the latest result counts as outdated.

---@class holt.BackgroundPoller
---@field list table[] The latest result. It is empty before the first poll has ended, and after a poll has failed.
---@field is_outdated boolean No poll has ended since the visitors arrived.
---@field private read fun(): table[], number|nil
---@field private pause number
---@field private due_at number
---@field private is_polling boolean
local Poller = {}
Poller.__index = Poller

---@param pause number Seconds between the end of a poll and the start of the next.
---@param read fun(): table[], number|nil It returns the list, and optionally seconds to add to the next pause. It may raise an error.
---@return holt.BackgroundPoller
function M.new(pause, read)
  return setmetatable({ list = {}, is_outdated = false, read = read, pause = pause, due_at = -math.huge, is_polling = false }, Poller)
end

---Return the latest result at once, and start a poll if one is due.
---@return table[]
function Poller:latest()
  local overdue = core.now() - self.due_at
  if self.is_polling or overdue < 0 then
    return self.list
  end
  self.is_polling = true
  self.is_outdated = overdue > OVERDUE_MAX
  core.go_quiet(function()
    local ok, list, extra_pause = pcall(self.read)
    self.list = ok and list or {}
    self.due_at = core.now() + self.pause + (extra_pause or 0)
    self.is_polling = false
    self.is_outdated = false
  end)
  return self.list
end

return M
