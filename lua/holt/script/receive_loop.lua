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
---@field is_loop? boolean It has received again after it had started a task.
---@field source? holt.TaskSource Of the tasks that it has started since its last `receive`.

local receivers = setmetatable({}, WEAK_KEYS) ---@type table<holt.TaskContext|holt.Branch|thread, holt.Receiver>
local makers = setmetatable({}, { __mode = "kv" }) ---@type table<holt.ChannelState, holt.TaskContext|thread>

---@param receiver holt.Receiver
---@return boolean
function M.is_busy(receiver)
  local channel = receiver.held_from
  if not channel or channel.is_pool then
    return false
  end
  local is_signal = channel.capacity == 1 and channel.last == 1
  return not is_signal
end

---@param group holt.ResourceGroup
---@param spared table<lightuserdata, true>
---@param reason holt.EndReason|"exit"
local function warn_of_held(group, spared, reason)
  local function is_canceled(root)
    local runs_until_exit = reason == "stop" and not scope.background_runs[root]
    return not runs_until_exit and not spared[root]
  end
  local is_shutdown = reason == "stop" or reason == "exit"
  local counts = {} ---@type table<string, integer> By the place of the channel.
  for receiver in pairs(group.members) do
    if M.is_busy(receiver) and receiver.is_live() and is_canceled(receiver.root) then
      local place = receiver.held_from.place
      counts[place], receiver.held_from = (counts[place] or 0) + 1, nil
    end
  end
  for _, place in ipairs(lists.keys(counts)) do
    local text = "%s: %s cancels a loop of receive on this channel; values that it took and may not have finished: %d; "
      .. 'to let it finish, loop over channel:values() and set defaults = "0.6"'
    core.log("warn", text:format(place, is_shutdown and "shutdown" or "a reload", counts[place]))
  end
end

local RECEIVERS = scope.kind({ name = "channel", is_weak = true, cancel = warn_of_held })

---@param race? holt.BranchGroup
---@return holt.Receiver
local function new_receiver(race)
  local tasks = branches.lineage()
  local root = tasks[#tasks]
  local receiver = { root = root, is_live = race and race.caller.is_live or core.lifetime() }
  local owner = scope.current() or scope.background_runs[root] or scope.process
  scope.group(owner, RECEIVERS).members[receiver] = true
  return receiver
end

---Whether the running code is a background task or the top level. Tasks of plain Lua and of `on_leader` have no context.
---@return boolean
function M.is_background()
  local context = scope.context()
  if context then
    return context.role ~= "work"
  end
  return core.current() ~= nil
end

---The running task has made this channel. Unless it is the top level, it gathers answers there.
---@param channel holt.ChannelState
function M.note_maker(channel)
  local context = scope.context()
  if not context or context.role == "task" then
    makers[channel] = context or coroutine.running()
  end
end

---The running task calls `receive`.
---@param channel holt.ChannelState
---@return holt.Receiver|nil receiver Nil if it is in no such loop.
function M.begin_receive(channel)
  if not M.is_background() or branches.has_lost() then
    return nil
  end
  local branch, race, is_select = branches.outside_races()
  local thread = race and race.thread or coroutine.running()
  local task = scope.context() or thread
  if makers[channel] == task then
    return nil
  end
  local receiver = receivers[branch or task]
  if not receiver or not receiver.is_live() then
    receiver = new_receiver(race)
    receivers[branch or task] = receiver
  end
  if is_select or receiver.held_from == channel then
    if receiver.source then
      receiver.source.is_tentative = false
      receiver.source, receiver.is_loop = nil, true
    end
    receiver.held_from = nil
  end
  return receiver
end

---That call has taken a value that is work.
---@param receiver holt.Receiver
---@param channel holt.ChannelState
function M.hold(receiver, channel)
  if not M.is_busy(receiver) then
    receiver.held_from = channel
  end
end

---The value that the running task holds, as the source of a new task.
---@return holt.TaskSource|nil
function M.source()
  local branch, race = branches.outside_races()
  local thread = race and race.thread or coroutine.running()
  local receiver = receivers[branch] or receivers[scope.context() or thread]
  if receiver and M.is_busy(receiver) and receiver.is_live() then
    local is_top = (scope.context() or {}).role == "top"
    receiver.source = receiver.source or { channel = receiver.held_from, is_tentative = is_top and not receiver.is_loop }
    return receiver.source
  end
end

---@return holt.Receiver[]
function M.running()
  local list = {}
  for _, receiver in pairs(receivers) do
    if receiver.is_live() then
      table.insert(list, receiver)
    end
  end
  return list
end

return M
