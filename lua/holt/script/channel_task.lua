--- Background tasks that were started for a value of a channel. No reload, stop or exit waits for them, so a warning counts them.
-- @module holt.script.channel_task
local branches = require("holt.script.branches")
local channel_loop = require("holt.script.channel_loop")
local core = require("holt.core")
local lists = require("holt.util.lists")
local receive_loop = require("holt.script.receive_loop")
local scope = require("holt.script.scope")

local M = {}

local WARNING = "%s: %s cancels tasks that holt.go has started for values of this channel; unfinished tasks: %d; %s"
local ADVICE = 'to let that work finish, do it inside several loops over channel:values(), and set defaults = "0.6"'

---What a task was started for.
---@class holt.TaskSource
---@field channel holt.ChannelState
---@field is_tentative? boolean The top level has not received again, so it may be in no loop.

---@class holt.ChannelTask
---@field source holt.TaskSource
---@field group holt.ResourceGroup
---@field task holt.Task
---@field current? lightuserdata Once it runs.
local ChannelTask = {}

local running = {} ---@type table<lightuserdata, holt.ChannelTask>
local unreported = setmetatable({}, { __mode = "k" }) ---@type table<holt.ChannelTask, true>

function ChannelTask:__close()
  running[self.current], unreported[self], self.group.members[self] = nil, nil, nil
end

---@param tasks holt.ChannelTask[]
---@param cause string
---@param advice string
local function warn(tasks, cause, advice)
  local counts = {} ---@type table<string, integer> By the place of the channel.
  for _, each in ipairs(tasks) do
    local place = each.source.channel.place
    counts[place] = (counts[place] or 0) + 1
    unreported[each], each.group.members[each] = nil, nil
  end
  for _, place in ipairs(lists.keys(counts)) do
    core.log("warn", WARNING:format(place, cause, counts[place], advice))
  end
end

---@param tasks table<holt.ChannelTask, true>
---@param spared table<lightuserdata, true>
---@return holt.ChannelTask[]
local function all_but(tasks, spared)
  local list = {}
  for each in pairs(tasks) do
    local is_work = not each.source.is_tentative and each.task:status() ~= "canceled" -- It may have been canceled before it began.
    if is_work and not spared[each.current] then
      table.insert(list, each)
    end
  end
  return list
end

local TASKS = scope.kind({
  name = "channel",
  is_weak = true,
  cancel = function(group, spared, reason)
    if reason ~= "stop" then -- A stop lets background tasks run until its step "exit".
      warn(all_but(group.members, spared), reason == "exit" and "shutdown" or "a reload", ADVICE)
    end
  end,
})

---Note the tasks other than this one while they live.
---@return fun() warn It counts those that have not finished since.
function M.prepare_exit()
  local others = all_but(unreported, lists.set(branches.lineage()))
  return function()
    warn(lists.filter(others, function(each) return each.task:status() ~= "done" end), "the exit", "join them first")
  end
end

---The value of a channel on which the running code works.
---@return holt.TaskSource|nil
local function find_source()
  for _, task in ipairs(branches.lineage()) do
    local loop = channel_loop.busy_in(task)
    if loop then
      return loop
    elseif running[task] then
      return running[task].source
    end
  end
  return receive_loop.source()
end

---@param self holt.ChannelTask
---@param f function
---@param ... any
---@return any ...
local function run(self, f, ...)
  self.current = core.current()
  running[self.current] = self
  local _ <close> = self
  return f(...)
end

---As `core.go_within`.
---@param f function
---@param ... any
---@return holt.Task
function M.go(f, ...)
  local source = receive_loop.is_background() and find_source()
  if not source then
    return core.go_within(f, ...)
  end
  local self = setmetatable({ source = source, group = scope.group(scope.current() or scope.process, TASKS) }, ChannelTask)
  self.task = core.name_task(core.go_within(run, self, f, ...), "task", f)
  unreported[self], self.group.members[self] = true, true
  return self.task
end

return M
