--- The items that background tasks have popped, as work for which a stop or a reload waits.
--
-- An item needs no acknowledgement, so only the task's next `pop` or its end shows that it is finished. The task may also have taken a
-- start signal and run for ever. So an item counts for `drain_timeout` at most, from the moment when its pop was sent.
-- @module holt.jobs.popped
local branches = require("holt.script.branches")
local core = require("holt.core")
local drain = require("holt.script.drain")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")

local M = {}

---@class holt.PoppedItem
---@field queue_name string
---@field owner holt.TaskOwner The task that has sent the pop. A branch passes the item to its caller when it returns.
---@field expires_at number
---@field is_taken? boolean
local Item = {}

---A pop that has failed, found nothing or was canceled leaves no work.
function Item:__close()
  if not self.is_taken then
    self.expires_at = -math.huge
  end
end

---@class holt.PoppedGroup: holt.ResourceGroup
---@field members table<lightuserdata, holt.PoppedItem[]> By background task. Each of its branches may have an item.
---@field sweep_at? number

local timeouts = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, number>

---@param item holt.PoppedItem
---@return boolean
local function is_recent(item)
  return core.now() < item.expires_at
end

---@param item holt.PoppedItem
---@return boolean
local function is_in_progress(item)
  return is_recent(item) and branches.present_owner(item.owner).is_live()
end

local ITEMS = scope.kind({
  name = "task",
  work = function(group, visit)
    for task, items in pairs(group.members) do
      local item = lists.first(items, is_in_progress)
      if not item then
        group.members[task] = nil
      elseif visit(task, "an item from queue '%s'", item.queue_name) then
        return true
      end
    end
  end,
})

---Handlers and jobs are work anyway, and nothing waits for a prompt.
---@param task lightuserdata|nil The outermost caller of the running code.
---@return holt.PoppedGroup|nil group Nil unless that is a background task.
local function group_of(task)
  local context = scope.context()
  local run = scope.background_runs[task]
  if context and context.role ~= "work" then
    run = context.scope
  end
  return run and scope.group(run, ITEMS) --[[@as holt.PoppedGroup|nil]]
end

---Forget the tasks that have stopped popping.
---@param group holt.PoppedGroup
---@param period number
local function sweep(group, period)
  if core.now() < (group.sweep_at or 0) then
    return
  end
  group.sweep_at = core.now() + period
  for task, items in pairs(group.members) do
    if not lists.any(items, is_recent) then
      group.members[task] = nil
    end
  end
end

---The running task begins a `pop`, so it has finished its last item. So have the callers that it is a branch of.
function M.finish()
  local task = branches.root_task()
  local group = group_of(task)
  if not group or not group.members[task] then
    return
  end
  local lineage = branches.lineage()
  local members = group.members ---@type table
  members[assert(task)] = lists.filter(members[task], function(item)
    return not lists.find(lineage, branches.present_owner(item.owner).task)
  end)
end

---The running task is about to take an item. That is work already, because a stop could otherwise end the task just after the answer.
---@param queue holt.Queue
---@return holt.PoppedItem|nil item Set `is_taken` if the pop succeeds, and close it.
function M.expect(queue)
  local task = branches.root_task()
  local group = group_of(task)
  if not group or not task then
    return nil
  end
  local timeout = timeouts[queue.node] or drain.timeout_of(queue.node)
  timeouts[queue.node] = timeout
  sweep(group, timeout)
  local item = setmetatable({ queue_name = queue.name, owner = branches.owner(), expires_at = core.now() + timeout }, Item)
  local items = lists.filter(group.members[task] or {}, is_recent)
  table.insert(items, item)
  group.members[task] = items
  return item
end

return M
