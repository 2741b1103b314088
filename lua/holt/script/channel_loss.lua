--- The log of what a reload, a shutdown or an exit takes from channels.
--
-- A cut iteration or call gets a warning. So do the lost values of a channel that carries work; other leftovers are logged at `info`.
-- A channel carries work if it has a consumer, or if the script owns it, and handlers send to it but never receive.
-- @module holt.script.channel_loss
local branches = require("holt.script.branches")
local core = require("holt.core")
local lists = require("holt.util.lists")
local records = require("holt.script.records")

local M = {}

---What has happened to one channel.
---@class holt.ChannelUse
---@field run_number? integer The run of the script that has made it. A handler's channel has none.
---@field has_consumer? boolean It has workers, or had a running loop when its script ended.
---@field has_handler_sent? boolean
---@field has_handler_received? boolean
---@field has_refused_send? boolean
---@field last_reported integer The index of the newest value that the log has counted.

---@type table<holt.ChannelState, holt.ChannelUse>
M.uses = setmetatable({}, { __mode = "k" })
local uses = M.uses

---@param channel holt.ChannelState
---@param run? holt.Scope
function M.track(channel, run)
  uses[channel] = { run_number = run and run.number, last_reported = 0 }
end

---Timers and tasks are no handlers here.
---@return boolean
local function is_in_handler()
  local record = branches.root_record()
  return record ~= nil and records.KINDS[record.kind] == "input"
end

---The running code sends or receives.
---@param channel holt.ChannelState
---@param fact "has_handler_sent"|"has_handler_received"
function M.note_if_handler(channel, fact)
  local use = uses[channel]
  if use.run_number and not use[fact] then
    use[fact] = is_in_handler()
  end
end

---@param use holt.ChannelUse
---@return boolean|nil
local function carries_work(use)
  return use.has_consumer or (use.has_handler_sent and not use.has_handler_received)
end

---Whether a channel that carries work has values.
---@return boolean
function M.has_work_left()
  for channel, use in pairs(uses) do
    if #channel > 0 and carries_work(use) then
      return true
    end
  end
  return false
end

---A send has found that a reload has closed the channel.
---@param channel holt.ChannelState
function M.report_refused_send(channel)
  local use = uses[channel]
  if carries_work(use) and not use.has_refused_send then
    use.has_refused_send = true
    local text = "%s: a reload has closed this channel, and a send to it has failed; use channel:work, or put it into holt.stash"
    core.log("warn", text:format(channel.place))
  end
end

---The losses of the channels that were made at one place in the script.
---@class holt.ChannelLoss
---@field values integer
---@field cuts integer Iterations and calls that were cut off.
---@field level "info"|"warn"

---The losses of one reload, shutdown or exit.
---@class holt.ChannelLosses
---@field package by_place table<string, holt.ChannelLoss>
local Losses = {}
Losses.__index = Losses

---@param self holt.ChannelLosses
---@param place string
---@return holt.ChannelLoss
local function loss_at(self, place)
  self.by_place[place] = self.by_place[place] or { values = 0, cuts = 0, level = "info" }
  return self.by_place[place]
end

---Count an iteration or call that is cut off.
---@param channel holt.ChannelState
function Losses:add_cut(channel)
  local loss = loss_at(self, channel.place)
  loss.cuts = loss.cuts + 1
  loss.level = "warn"
end

---Count the values in this channel that the log has not counted yet.
---@param channel holt.ChannelState
function Losses:add_values(channel)
  local use = uses[channel]
  local count = math.min(#channel, channel.last - use.last_reported)
  if count == 0 then
    return
  end
  use.last_reported = channel.last
  local loss = loss_at(self, channel.place)
  loss.values = loss.values + count
  if carries_work(use) then
    loss.level = "warn"
  end
end

---Log one line for each place.
---@param text string With `$values` and `$cuts` for the counts.
function Losses:log(text)
  for _, place in ipairs(lists.keys(self.by_place)) do
    local loss = self.by_place[place]
    core.log(loss.level, place .. ": " .. text:gsub("%$(%a+)", loss))
  end
end

---@return holt.ChannelLosses
function M.new()
  return setmetatable({ by_place = {} }, Losses)
end

return M
