--- holt.channel: a bounded queue of values between the tasks of one process.
--
-- A sender needs a permit of `room`, and a receiver one of `stock`. A value moves only while its own task runs, and after that task
-- was checked for a cancel. So a call that times out or is canceled has moved nothing, and its permit passes to the next task.
--
-- A reload closes the channels of the former script that the new one cannot reach, so that no old handler waits in them for ever.
-- @module holt.script.channel
local arguments = require("holt.util.arguments")
local at_exit = require("holt.util.at_exit")
local branches = require("holt.script.branches")
local channel_loop = require("holt.script.channel_loop")
local channel_task = require("holt.script.channel_task")
local core = require("holt.core")
local errors = require("holt.errors")
local habits = require("holt.util.habits")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local reach = require("holt.script.reach")
local receive_loop = require("holt.script.receive_loop")
local scope = require("holt.script.scope")
local semaphore = require("holt.util.semaphore")
local spawn = require("holt.script.spawn")
local startup = require("holt.script.startup")

local M = {}

spawn.start_task = channel_task.go

local WEAK_KEYS = { __mode = "k" }
local SEEDS_MAX = 64 -- A weak table keeps its strings.

---@class holt.ChannelState
---@field buffer table<integer, any>
---@field first integer The index of the oldest value.
---@field last integer The index of the newest value.
---@field room holt.LocalSemaphore
---@field stock holt.LocalSemaphore
---@field capacity integer
---@field is_closed boolean
---@field serves_task? boolean A background task has sent or received, and a reload cancels such a task.
---@field is_fed? boolean Other code than the top level has sent a value, and not `true`, which is a signal or takes a slot.
---@field has_receiver? boolean A task has begun to receive.
---@field first_receiver? lightuserdata That task, or the one whose `holt.all` or `holt.race` it belongs to.
---@field receiver? holt.TaskOwner The last task that began to call `receive` while no earlier one was alive.
---@field receiver_task? holt.Task Its handle, if `holt.go` has started it.
---@field has_loop? boolean A loop over `values` has begun.
---@field has_consumer? boolean The first receiver was a background task or the top level. A handler is more likely to borrow a token.
---@field is_polled? boolean The first receiver was a handler or timer, of a channel of the top level or a task. No receiver has sent.
---@field may_be_pool? boolean The top level has sent the first value, or the first receiver has.
---@field seeds table<any, true> The first values that were sent before the first receive.
---@field is_pool? boolean One of them has come back.
---@field takers? table<any, true> The tasks that have received a value from what may be a pool.
---@field has_second_take? boolean One of them has received another value. A task may keep one connection of a pool for good.
---@field feeder? any The task that has set `is_fed`.
---@field is_abandoned? boolean Before the stop, its receiver took the first of several answers, and ended.
---@field is_retired? boolean A reload has closed it.
---@field is_of_script boolean The top level or a background task has made it.
---@field place string Where the script has made it.
local Channel = { __name = "holt.channel" }
Channel.__index = Channel

local unreported = setmetatable({}, WEAK_KEYS) ---@type table<holt.ChannelState, true> All but those that a reload has warned of.

---@return lightuserdata|nil
local function root_task()
  local tasks = branches.lineage()
  return tasks[#tasks]
end

---@param self holt.ChannelState
---@return boolean
local function has_live_receiver(self)
  if not self.receiver then
    return false
  end
  local is_live = branches.present_owner(self.receiver).is_live
  return is_live == nil or is_live() -- The main thread does not end.
end

---Whether the receiver has ended without an error, and so wants no further value.
---@param self holt.ChannelState
---@return boolean
local function has_receiver_left(self)
  if self.receiver_task then
    local status = self.receiver_task:status()
    return status == "done" or status == "canceled"
  end
  return not has_live_receiver(self)
end

---@param permits holt.LocalSemaphore The `room` or the `stock` of a channel.
---@param timeout? number
---@return boolean has_permit
local function acquire(permits, timeout)
  core.before_take()
  if timeout == 0 and not permits:is_free() then
    return false
  elseif not permits:acquire(timeout and core.now() + timeout) then
    return false
  end
  local is_wanted, err = pcall(core.raise_if_canceled)
  if not is_wanted then
    permits:release()
    error(err, 0)
  end
  return true
end

---@param self holt.ChannelState
---@return boolean
local function is_finished(self)
  return self.is_closed and self.last < self.first
end

---@param self holt.ChannelState
local function note_user(self)
  if not self.serves_task then
    local context = scope.context()
    self.serves_task = context ~= nil and context.role == "task"
  end
end

---A channel that was filled in advance is a pool if its values come back, and otherwise holds work.
---@param self holt.ChannelState
---@param value any
local function note_value(self, value)
  if not self.is_fed and value ~= true then
    self.is_fed = (scope.context() or {}).role ~= "top"
    self.may_be_pool = self.may_be_pool or not self.is_fed
    self.feeder = core.current()
  end
  if self.is_polled and has_live_receiver(self) and lists.find(branches.lineage(), branches.present_owner(self.receiver).task) then
    self.is_polled = false
  end
  if self.has_receiver then
    self.is_pool = self.is_pool or self.seeds[value]
  elseif self.last < SEEDS_MAX and rawequal(value, value) then -- NaN cannot be a key.
    self.seeds[value] = value ~= true or nil
  end
end

---@param self holt.ChannelState
local function note_take(self)
  if self.is_pool or self.has_second_take then
    return
  end
  local task = core.current() or self
  self.takers = self.takers or setmetatable({}, WEAK_KEYS)
  self.has_second_take, self.takers[task] = self.takers[task], true
end

---@param channel holt.ChannelState
---@return boolean|nil
local function holds_work(channel)
  if not channel.may_be_pool then
    return channel.is_fed
  end
  return channel.has_second_take and not channel.is_pool
end

---@param self holt.ChannelState
---@param what string
---@return nil
---@return holt.Error err
local function fail_closed(self, what)
  if self.is_retired then
    channel_loop.await_rounds()
    return errors.fail("closed", what .. ": a reload has closed the channel; to keep it open, put it into holt.stash")
  end
  return errors.fail("closed", what .. ": the channel is closed")
end

---@param value any
---@param opts? holt.Timeout
---@return true|nil ok
---@return holt.Error? err
function Channel:send(value, opts)
  local timeout = arguments.timeout("channel:send", opts)
  if value == nil then
    arguments.refuse("channel:send", "the value is nil; to send an empty value, pass holt.null")
  end
  note_user(self)
  local has_room = not self.is_closed and acquire(self.room, timeout)
  if self.is_closed then
    return fail_closed(self, "channel:send")
  elseif not has_room then
    return errors.fail("timeout", ("channel:send: the channel is still full after %g s"):format(timeout))
  end
  note_value(self, value)
  self.last = self.last + 1
  self.buffer[self.last] = value
  self.stock:release()
  return true
end

---A loop of the former script leaves the next value to the new loop. The reload cancels its task when that has no other round.
---@param self holt.ChannelState
---@param has_permit boolean
local function await_cancel(self, has_permit)
  if has_permit then
    self.stock:release()
  end
  core.gate():wait()
end

---@param self holt.ChannelState
---@param what string
---@param timeout? number
---@param loop? holt.ChannelLoop
---@return any value
---@return holt.Error? err
local function receive(self, what, timeout, loop)
  note_user(self)
  if not self.has_receiver then
    self.has_receiver, self.has_consumer = true, receive_loop.is_background()
    self.is_polled = not self.has_consumer and self.is_of_script
    self.first_receiver = root_task()
    self.may_be_pool = self.may_be_pool or self.feeder == core.current()
  end
  if not loop and not has_live_receiver(self) then
    local context = scope.context() --[[@as holt.Spawned|nil]]
    self.receiver, self.receiver_task = branches.owner(), context and context.task
  end
  local receiver = not loop and receive_loop.begin_receive(self)
  local has_value = not is_finished(self) and acquire(self.stock, timeout)
  if is_finished(self) then
    return fail_closed(self, what)
  elseif loop and loop:is_replaced() then
    await_cancel(self, has_value)
  elseif not has_value then
    return errors.fail("timeout", ("%s: the channel is still empty after %g s"):format(what, timeout))
  end
  if self.may_be_pool then
    note_take(self)
  end
  local value = self.buffer[self.first]
  if receiver and value ~= true and holds_work(self) then
    receive_loop.hold(receiver, self)
  end
  self.buffer[self.first] = nil
  self.first = self.first + 1
  self.room:release()
  if is_finished(self) then
    self.stock:dismiss()
  end
  return value
end

---@param opts? holt.Timeout
---@return any value
---@return holt.Error? err
function Channel:receive(opts)
  return receive(self, "channel:receive", arguments.timeout("channel:receive", opts))
end

---@param opts? holt.Timeout
---@return fun(): any
function Channel:values(opts)
  local timeout = arguments.timeout("channel:values", opts)
  local loops = setmetatable({}, WEAK_KEYS) ---@type table<thread, holt.ChannelLoop> Several tasks may share the iterator.
  local function iterator(_, previous)
    local loop
    if previous ~= nil then
      loop = loops[coroutine.running()]
    elseif debug.getinfo(1, "n").name == "for iterator" then
      loop = channel_loop.begin(self, iterator, loops)
      self.has_loop = true
    end
    if loop then
      loop:end_round()
    end
    local value, err = receive(self, "channel:values", timeout, loop)
    if err and err.code ~= "closed" then
      error(err, 0)
    end
    if loop then
      loop.is_in_round = value ~= nil
    end
    return value
  end
  return iterator
end

---@return boolean was_open
function Channel:close()
  if self.is_closed then
    return false
  end
  self.is_closed = true
  self.room:dismiss()
  if is_finished(self) then
    self.stock:dismiss()
  end
  return true
end

Channel.__close = Channel.close

---@return integer
function Channel:__len()
  return self.last - self.first + 1
end

---@return function
function Channel:__holt_ipairs()
  return habits.no_items(self, "write channel:values()")
end

---@return string
function Channel:__tostring()
  return ("holt.channel (%d of %d)"):format(#self, self.capacity)
end

options.check_self(Channel, "channel", "send receive values close")

---@param group holt.ResourceGroup
---@return fun(): holt.ChannelState|nil # Gives the channels that do not outlive a reload.
local function each_left_behind(group)
  local kept, channel = reach.kept(), nil
  return function()
    repeat
      channel = next(group.members, channel)
    until not kept[channel]
    return channel
  end
end

---@param count integer
---@return string
local function values_text(count)
  return count == 1 and "1 value" or count .. " values"
end

local retired = setmetatable({}, WEAK_KEYS) ---@type table<holt.ResourceGroup, holt.ChannelState[]> Keeps them for the warning.

---@param group holt.ResourceGroup
---@param channel holt.ChannelState
local function retire(group, channel)
  channel.is_retired = Channel.close(channel) or channel.is_retired
  retired[group] = retired[group] or {}
  table.insert(retired[group], channel)
end

local is_start_cut_short = false -- The stop has come before the script had started.

---holt.script.channel_loop counts the values of a loop only once that has begun.
---What a finished top level has sent may be a pool of tokens.
---@param group holt.ResourceGroup
local function warn_of_unread(group)
  for channel in pairs(group.members) do
    local is_unread = #channel > 0 and not channel.has_receiver
    local has_work = channel.is_fed or is_start_cut_short
    if has_work and is_unread then
      local text = "%s: shutdown began before any task received from this channel; values that were left: %d"
      core.log("warn", text:format(channel.place, #channel))
    end
  end
end

---Whether handlers or timers take values from it that never come back.
---@param channel holt.ChannelState
---@return boolean|nil
local function is_polled_for_work(channel)
  if not channel.is_polled or channel.is_pool or channel.has_loop then
    return false
  elseif channel.is_fed then
    return true
  end
  local has_kept_several = channel.first > 2 and not has_live_receiver(channel)
  return channel.may_be_pool and has_kept_several
end

---A stop cancels a hand-written loop of `receive`, however many values wait for it.
---@param group holt.ResourceGroup
local function warn_of_backlog(group)
  for channel in pairs(group.members) do
    local is_read_by_hand = channel.has_consumer and not channel.has_loop
    local is_wanted = is_read_by_hand and not channel.is_abandoned and holds_work(channel)
    if #channel > 0 and (is_wanted or is_polled_for_work(channel)) then
      local text = '%s: shutdown drops %s in this channel; to make it wait, loop over channel:values() and set defaults = "0.6"'
      core.log("warn", text:format(channel.place, values_text(#channel)))
    end
  end
end

---@param group holt.ResourceGroup
local function note_abandoned(group)
  for channel in pairs(group.members) do
    channel.is_abandoned = channel.first == 2 and has_receiver_left(channel)
  end
end

local CHANNELS ---@type holt.ResourceKind
CHANNELS = scope.kind({
  name = "channel",
  drain = function(group, reason)
    is_start_cut_short = reason == "stop" and not startup.has_started()
    if reason ~= "reload" then
      return note_abandoned(group)
    end
    for channel in each_left_behind(group) do
      if channel.serves_task then
        retire(group, channel)
      end
    end
  end,
  cancel = function(group, _, reason)
    if reason == "exit" then
      warn_of_unread(group)
      warn_of_backlog(group)
    end
  end,
  overdue = function(group)
    for channel in each_left_behind(group) do
      retire(group, channel)
    end
  end,
  close = function(group, reason)
    if reason ~= "reload" and reason ~= "refused" then
      return
    end
    for channel in each_left_behind(group) do
      if reason == "reload" then
        retire(group, channel)
      end
      if #channel > 0 then
        local text = "%s: a reload has dropped %d values that were in this channel; to keep them, put it into holt.stash"
        core.log("warn", text:format(channel.place, #channel))
        unreported[channel] = nil
      end
    end
    local kept = reach.kept()
    for channel in pairs(group.members) do
      if kept[channel] then
        scope.group(scope.process, CHANNELS).members[channel] = true -- A later stop counts its values.
      end
    end
  end,
  is_weak = true,
})

---Whether the values of a channel without a running loop are work for another task than the one that exits.
---@param channel holt.ChannelState
---@return boolean|nil
local function is_awaited(channel)
  if not channel.has_receiver and not channel.is_fed then
    return channel.may_be_pool and not startup.has_started()
  elseif not channel.has_receiver then
    return channel.feeder ~= nil -- The main thread of plain Lua may have filled a pool.
  elseif is_polled_for_work(channel) then
    return true
  elseif channel.has_loop or channel.first_receiver == root_task() then
    return false
  end
  return channel.has_consumer and not has_receiver_left(channel) and holds_work(channel)
end

---@param channel holt.ChannelState
---@param held integer
local function warn_of_dropped(channel, held)
  local losses = {}
  if #channel > 0 then
    table.insert(losses, ("drops %s in this channel"):format(values_text(#channel)))
  end
  if held > 0 then
    table.insert(losses, ("interrupts the work on %s from this channel"):format(values_text(held)))
  end
  if losses[1] and unreported[channel] then
    core.log("warn", ("%s: the exit %s; wait for its receivers first"):format(channel.place, table.concat(losses, ", and ")))
  end
end

---Note the receivers while their tasks live.
---@return fun() warn It counts what they have left, and what the tasks other than this one hold.
local function prepare_exit()
  local loops, receivers, own_tasks = channel_loop.running(), receive_loop.running(), branches.lineage()
  local warn_of_tasks = channel_task.prepare_exit()
  local held = {} ---@type table<holt.ChannelState, integer>
  for channel in pairs(unreported) do
    held[channel] = is_awaited(channel) and 0 or nil
  end
  return function()
    for _, loop in ipairs(loops) do
      held[loop.channel] = held[loop.channel] or 0
      if loop.is_in_round and not lists.find(own_tasks, loop.task) then
        held[loop.channel] = held[loop.channel] + 1
      end
    end
    for _, receiver in ipairs(receivers) do
      if receive_loop.is_busy(receiver) and not lists.find(own_tasks, receiver.root) then
        held[receiver.held_from] = (held[receiver.held_from] or 0) + 1
      end
    end
    for channel, count in pairs(held) do
      warn_of_dropped(channel, count)
    end
    warn_of_tasks()
  end
end

---`holt.exit` runs no shutdown. Other tasks may still take values in this turn, so those that are left are counted at the very end.
function M.warn_at_exit()
  at_exit.set(M, prepare_exit())
end

---The main thread of `holt run` ends after a shutdown, which has warned. That of busted ends with the channels of finished specs.
local function warn_at_os_exit()
  local is_plain_program = scope.latest == scope.process and not package.loaded["busted.core"]
  local is_abrupt = is_plain_program or core.current() ~= nil
  if not is_abrupt or core.exit_code() then
    return
  end
  local warn = prepare_exit()
  warn()
end

at_exit.set(M, warn_at_os_exit)

---@return string
local function place_in_script()
  local frame = debug.getinfo(options.script_level(), "Sl")
  return ("%s:%d"):format(frame.short_src, frame.currentline)
end

---@param capacity integer
---@return holt.ChannelState
function M.new(capacity)
  local count = type(capacity) == "number" and math.tointeger(capacity)
  if not count or count < 1 then
    arguments.refuse("holt.channel", "the capacity must be an integer of at least 1, got %s", tostring(capacity))
  end
  local self = { buffer = {}, first = 1, last = 0, capacity = count, is_closed = false, place = place_in_script() }
  self.seeds, self.is_of_script = setmetatable({}, WEAK_KEYS), receive_loop.is_background()
  receive_loop.note_maker(self)
  self.room, self.stock = semaphore.new(count --[[@as integer]]), semaphore.new(0)
  unreported[self] = true
  local owner = scope.current()
  if owner then
    scope.group(owner, CHANNELS).members[self] = true
  end
  return setmetatable(self, Channel)
end

return M
