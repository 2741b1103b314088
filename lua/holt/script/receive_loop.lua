--- Hand-written loops of `channel:receive`. A reload or stop does not wait for them, so a warning counts the values that they held.
--
-- A background task holds a value until its next `receive` of that channel, or its next select. Meanwhile it may await a reply
-- on another channel.
-- @module holt.script.receive_loop
local branches = require("holt.script.branches")
local core = require("holt.core")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")

local M = {}

local WEAK_KEYS = { __mode = "k" }

---@class holt.Receiver
---@field root lightuserdata The background task that it is, or belongs to.
---@field is_live fun(): boolean
---@field held_from? holt.ChannelState

local receivers = setmetatable({}, WEAK_KEYS) ---@type table<holt.TaskContext|holt.Branch, holt.Receiver>

---@param receiver holt.Receiver
---@return boolean
local function is_busy(receiver)
  local channel = receiver.held_from
  if not channel or channel.is_pool then
    return false
  end
  local is_signal = channel.capacity == 1 and channel.last == 1
  return not is_signal and receiver.is_live()
end

---@param group holt.ResourceGroup
---@param spared table<lightuserdata, true>
---@param reason holt.EndReason|"exit"
local function warn_of_held(group, spared, reason)
  if reason == "stop" then -- Background tasks run until the exit.
    return
  end
  local counts = {} ---@type table<string, integer> By the place of the channel.
  for receiver in pairs(group.members) do
    if is_busy(receiver) and not spared[receiver.root] then
      local place = receiver.held_from.place
      counts[place], receiver.held_from = (counts[place] or 0) + 1, nil
    end
  end
  for _, place in ipairs(lists.keys(counts)) do
    local text = "%s: %s cancels a loop of receive on this channel; values that it took and may not have finished: %d; "
      .. "write the loop as 'for value in channel:values()'"
    core.log("warn", text:format(place, reason == "exit" and "shutdown" or "a reload", counts[place]))
  end
end

local RECEIVERS = scope.kind({ name = "channel", is_weak = true, cancel = warn_of_held })

---@param context holt.TaskContext
---@return holt.Receiver
local function new_receiver(context)
  local tasks = branches.lineage()
  local _, caller = branches.outside_races()
  local is_live = caller and caller.is_live or core.lifetime()
  local receiver = { root = tasks[#tasks], is_live = is_live }
  scope.group(context.scope or scope.process, RECEIVERS).members[receiver] = true
  return receiver
end

---The running task calls `receive`.
---@param channel holt.ChannelState
---@return holt.Receiver|nil receiver Nil unless it is a background task or the top level.
function M.begin_receive(channel)
  local context = scope.context()
  if not context or context.role == "work" then
    return nil
  elseif channel.maker == context and context.role == "task" then -- It gathers the answers of tasks that it has started.
    return nil
  end
  local branch, race_caller = branches.outside_races()
  local key = branch or context
  local receiver = receivers[key] or new_receiver(context)
  receivers[key] = receiver
  if race_caller or receiver.held_from == channel then
    receiver.held_from = nil
  end
  return receiver
end

---That call has taken a value that is work.
---@param receiver holt.Receiver
---@param channel holt.ChannelState
function M.hold(receiver, channel)
  if not is_busy(receiver) then
    receiver.held_from = channel
  end
end

---Count the values that tasks hold, by channel.
---@param counts table<holt.ChannelState, integer>
---@param root? lightuserdata This task is left out.
function M.count_held(counts, root)
  for _, receiver in pairs(receivers) do
    if is_busy(receiver) and receiver.root ~= root then
      counts[receiver.held_from] = (counts[receiver.held_from] or 0) + 1
    end
  end
end

return M
