--- The branches of `holt.all` and `holt.race`: one task for each function, and whether its result is still wanted.
--
-- A race is decided when its first function ends, but the caller cancels the others only when it runs again. Until then they go on, and
-- those that have not started do start. They must not move a value through a channel in that time, because the race would drop it. So a
-- channel first calls `before_transfer`, which brings their cancellation forward.
-- @module holt.script.branches
local core = require("holt.core")

local M = {}

local WEAK_KEYS = { __mode = "k" }

---The branches of one call. Closing it cancels them.
---@class holt.BranchGroup
---@field list holt.Branch[]
---@field parent? holt.Branch The branch that has made the call.
---@field is_decided boolean The call takes no further result.
---@field on_close? fun(branch: holt.Branch) Runs in the task of a branch, at the moment at which its function ends.
local Group = {}

---@class holt.Branch
---@field group holt.BranchGroup
---@field index integer The place of its function in the list.
---@field task? holt.Task
---@field watcher? holt.Task The task that joins `task`.
---@field key? any Its key in `running`.
---@field is_canceled? boolean
---@field accounts? table<any, holt.ChannelAccount> By channel.
local Branch = {}

---What a branch has moved through one channel.
---@class holt.ChannelAccount
---@field balance integer The values that it has sent, less those that it has received.
---@field last_sent? any

local running = {} ---@type table<any, holt.Branch> By `core.current()`.

---A second cancel would interrupt the cleanup that follows the first.
---@param branch holt.Branch
local function cancel_once(branch)
  if branch.task and not branch.is_canceled then
    branch.is_canceled = true
    branch.task:cancel()
  end
end

function Group:__close()
  self.is_decided = true
  for _, branch in ipairs(self.list) do
    cancel_once(branch)
    if branch.watcher then
      branch.watcher:cancel()
    end
  end
end

function Branch:__close()
  running[self.key] = nil
  if self.group.on_close then
    self.group.on_close(self)
  end
end

---@param on_close? fun(branch: holt.Branch)
---@return holt.BranchGroup
function M.group(on_close)
  local group = { list = {}, is_decided = false, on_close = on_close }
  local caller = running[core.current()]
  if caller and not caller.is_canceled then -- A canceled branch is cleaning up, and wants the results.
    group.parent = caller
  end
  return setmetatable(group, Group)
end

---@param group holt.BranchGroup
---@return holt.Branch
function M.add(group)
  local branch = setmetatable({ group = group, index = #group.list + 1 }, Branch)
  group.list[branch.index] = branch
  return branch
end

---The running task is this branch until the result is closed.
---@param branch holt.Branch
---@return holt.Branch
function M.enter(branch)
  branch.key = core.current()
  running[branch.key] = branch
  return branch
end

---Whether it is a branch of a call that is decided, or of a call within such a branch.
---@param own holt.Branch
---@return boolean
local function is_unwanted(own)
  local branch = own ---@type holt.Branch|nil
  while branch do
    if branch.group.is_decided then
      return true
    end
    branch = branch.group.parent
  end
  return false
end

---Whether the running task is in a `__close` handler. Lua does not tell that behind a tail call, or while an error unwinds.
---@return boolean
local function is_closing()
  for level = 2, math.huge do
    local frame = debug.getinfo(level, "n")
    if not frame then
      break
    elseif frame.namewhat == "metamethod" and frame.name == "close" then
      return true
    end
  end
  return false
end

---@param account holt.ChannelAccount
---@param change integer
---@param value any
---@return boolean
local function is_undo(account, change, value)
  if change > 0 then
    return account.balance < 0
  end
  return account.balance > 0 and rawequal(value, account.last_sent)
end

---Cancel the running task if it is an unwanted branch. It may still clean up: in a `__close` handler, or by undoing a transfer of its
---own, as when it gives back a semaphore's token.
---@param channel any
---@param change integer 1 for a send, -1 for a receive.
---@param value any The one that is about to move.
function M.before_transfer(channel, change, value)
  local own = running[core.current()]
  if not own then
    return
  end
  own.accounts = own.accounts or setmetatable({}, WEAK_KEYS)
  local account = own.accounts[channel] or { balance = 0 }
  if is_unwanted(own) and not is_undo(account, change, value) and not is_closing() then
    return cancel_once(own)
  end
  account.balance = account.balance + change
  if change > 0 then
    account.last_sent = value
  end
  own.accounts[channel] = account.balance ~= 0 and account or nil
end

return M
