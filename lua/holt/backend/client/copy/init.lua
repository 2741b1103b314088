--- The offline copy of a map at a client: its entries at one revision, which all handles with the same prefix and codecs share.
-- `follower` moves it, `files` stores it, and `readers` and `history` answer from it.
-- @module holt.backend.client.copy
local ages = require("holt.backend.client.copy.age")
local cluster_settings = require("holt.cluster.settings")
local core = require("holt.core")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local errors = require("holt.errors")
local files = require("holt.backend.client.copy.files")
local follower = require("holt.backend.client.copy.follower")
local histories = require("holt.backend.client.copy.history")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local readers = require("holt.backend.client.copy.readers")
local tables = require("holt.util.tables")
local targets = require("holt.backend.client.target")
local wait_queue = require("holt.util.wait_queue")
local warn_of_outage = require("holt.objects.object.handle").warn_of_outage

local M = {}

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision
local STEP_MAX = 5 -- Seconds that a step may take while the copy still counts as current.
local ALL, NO_KEY = 1, 2 -- In `awaited`: a write to all keys, and a revision that no read has to wait for.

---@type table<holt.Node, table<string, holt.Copy>>
local open = setmetatable({}, { __mode = "k" })

---@class holt.Copy
---@field id string
---@field node holt.Node
---@field box holt.Box
---@field target holt.Target
---@field prefix? string
---@field codecs string
---@field entries? holt.Entries Nil until there is a copy.
---@field revision integer
---@field cluster? string
---@field mark? integer See holt.CopyState.
---@field boot? integer
---@field is_durable? boolean
---@field member_mark? integer The same three, as of the member's latest reply.
---@field member_boot? integer
---@field is_member_durable? boolean
---@field pinned table<thread, holt.Entries> The revision from which a task is reading several keys.
---@field draft? holt.CopyDraft
---@field files? holt.CopyFiles Nil without a data folder.
---@field age holt.CopyAge
---@field history holt.CopyHistory
---@field tracker holt.Tracker
---@field wake holt.Gate For the follower.
---@field loaded holt.Gate Open once the disk was read.
---@field is_in_step boolean
---@field is_closed? boolean
---@field package has_earlier_writes? boolean The client may have written the map before it opened the copy.
---@field problem? holt.Error
---@field package awaited table<string|integer, integer> The revisions of own writes that the copy lacks, by key.
---@field package moved holt.WaitQueue For readers.
---@field package handles table[]
---@field package task holt.Task
local Copy = { readers = readers }
Copy.__index = Copy

---@return holt.Entries
function Copy:empty()
  return (assert(core.object_entries(self.box, self.prefix)))
end

---@param level string
---@param text string
function Copy:log(level, text)
  core.log(level, ("%s: the offline copy of %s: %s"):format(self.node.name, self.target.subject, text))
end

--- The client's own writes --------------------------------------------------------------------------------------------

---Whether the client knows of a revision that the copy should have, and lacks.
---@return boolean
function Copy:is_behind()
  local written, at = self.tracker:take(), 1
  while at <= #written do
    local revision, keys, following = string.unpack("<i8s4", written, at)
    revision = revision > 0 and revision or self.tracker:seen()
    local place = 1
    while place <= #keys do
      local is_all, key, after = string.unpack("<Bs2", keys, place)
      if is_all == 1 or (self.entries or self:empty()):covers(key) then
        key = is_all == 1 and ALL or key
        self.awaited[key] = math.max(revision, self.awaited[key] or 0)
      end
      place = after
    end
    at = following
  end
  return next(self.awaited) ~= nil
end

---@param revision integer The copy has all writes up to it.
function Copy:settle(revision)
  self:is_behind()
  for key, needed in pairs(self.awaited) do
    if needed <= revision then
      self.awaited[key] = nil
    end
  end
  self:notify()
end

---A cluster that was restored or replaced may never reach the revisions of earlier writes.
function Copy:rebase_writes()
  self:is_behind()
  for key, needed in pairs(self.awaited) do
    self.awaited[key] = math.min(needed, self.tracker:seen())
  end
end

---Whether the copy can answer a read of this key, or of all keys.
---@param key? string
---@return boolean
function Copy:can_answer(key)
  if not self.entries then
    return false
  elseif not self:is_behind() then
    return true
  elseif key then
    return not (self.awaited[key] or self.awaited[ALL])
  end
  return next(self.awaited) == NO_KEY and next(self.awaited, NO_KEY) == nil
end

---Wait until the copy can answer.
---@param key? string
---@param timeout number
---@return holt.Entries|nil
---@return holt.Error? err
function Copy:await(key, timeout)
  local deadline = core.now() + timeout
  if self.has_earlier_writes then
    self:refresh(timeout)
    self.has_earlier_writes = false
  end
  while not self:can_answer(key) do
    if self.is_closed then
      return errors.fail("closed", ("this handle of %s is closed"):format(self.target.subject))
    elseif core.now() >= deadline then
      return nil, self:refusal()
    end
    self.moved:wait(deadline)
  end
  return self.entries
end

---While there is contact, wait until the copy has all that the client has seen.
---@param timeout number
function Copy:refresh(timeout)
  local deadline = core.now() + timeout
  self.awaited[NO_KEY] = self.tracker:seen()
  self.wake:open()
  self.loaded:wait(timeout)
  while self.awaited[NO_KEY] and self.tracker:contact() do
    if self.problem or core.now() >= deadline then
      return
    end
    self.moved:wait(deadline)
  end
end

---Run `f(…)`, and give up when contact ends.
---@param f function
---@return any result Its first one.
function Copy:while_in_contact(f, ...)
  local results
  local task = core.go_uncounted(function(...)
    results = { pcall(f, ...) }
    self:notify()
  end, ...)
  local _ <close> = defer(task.cancel, task)
  self.moved:wait_until(function() return results or not self.tracker:contact() end)
  return results and select(2, must(results[1] or nil, results[2]))
end

---@return holt.Error
function Copy:refusal()
  local lack = self.entries and "the offline copy lacks a write of this client" or "there is no offline copy yet"
  local code, reason = "no_quorum", "no member with a leader serves this client"
  if self.problem and self.problem.code == "stalled" then
    code, reason = "timeout", self.problem.message
  elseif self.problem then
    code, reason = self.problem.code, self.problem.message
  elseif self.tracker:contact() then
    code, reason = "timeout", "it is being fetched"
  end
  return errors.new(code, ("%s: %s: %s"):format(self.target.subject, lack, reason))
end

--- Steps of the follower ----------------------------------------------------------------------------------------------

---Wake the readers that wait.
function Copy:notify()
  self.moved:wake_all()
end

---@param state holt.CopyState
---@param tree holt.Entries
---@param pages fun(): string|nil
function Copy:store(state, tree, pages)
  if self.files then
    self.files:commit(state, tree, pages)
  end
end

function Copy:remove_outdated()
  if self.files then
    self.files:remove_outdated(open[self.node])
  end
end

---@param handle table
---@param type string
---@param key string|false|nil
---@param old string|false|nil
---@param new string|false|nil
local function tell_handle(handle, type, key, old, new)
  if type == "destroy" then
    handle.events:fire_bounded(0, type)
  else
    local bytes = #(key or "") + #(old or "") + #(new or "")
    handle.internal.changed(handle, type, key or nil, old or nil, new or nil, nil, bytes)
  end
end

---@param type string
---@return boolean
function Copy:is_heard(type)
  for _, handle in ipairs(self.handles) do
    if handle.events:has(type) then
      return true
    end
  end
  return false
end

---Give an event to the listeners.
---@param type string
---@param ... string|false Key, old value and new value.
function Copy:tell(type, ...)
  for _, handle in ipairs(self.handles) do
    if handle.events:has(type) then
      local is_told, err = pcall(tell_handle, handle, type, ...)
      if not is_told then
        self:log("warn", errors.text(err))
      end
    end
  end
end

---@param state holt.CopyState
---@param tree holt.Entries
function Copy:adopt(state, tree)
  self.entries, self.revision, self.problem = tree, state.revision, nil
  self.cluster, self.mark, self.boot = state.cluster, state.mark, state.boot
  self.is_durable = state.is_durable
end

---Show a revision that is stored.
---@param state holt.CopyState
---@param tree holt.Entries
---@param step? holt.CopyStep Nil: the single changes are not known.
function Copy:publish(state, tree, step)
  assert(not step or state.revision >= self.revision)
  local has_skipped_changes = self.entries and not step
  for _, handle in ipairs(has_skipped_changes and self.handles or {}) do
    warn_of_outage(handle)
  end
  entries.free(self.entries)
  self:adopt(state, tree)
  self:settle(state.revision)
  if not step then
    self.history:restart(state.revision)
    return self:tell("resync")
  end
  self.history:add(step)
  for at = 1, #step.list, FIELDS do
    self:tell(table.unpack(step.list, at, at + 3))
  end
end

---@param seen integer The copy has all changes up to this index.
function Copy:caught_up(seen)
  if not self.is_in_step then
    self.history:wake_all()
  end
  self.is_in_step, self.has_earlier_writes = true, false
  self:settle(seen)
end

---@param err holt.Error
function Copy:fail(err)
  if not self.problem or self.problem.code ~= err.code then
    self:log("warn", cluster_settings.advise(err))
  end
  self.problem = err
  self:notify()
end

--- Handles ------------------------------------------------------------------------------------------------------------

---@return boolean
function Copy:is_current()
  if not self.is_in_step or not self.tracker:contact() then
    return false
  end
  return self.age.is_following or core.now() - self.age.frozen < STEP_MAX
end

---@return holt.CopyStatus
function Copy:status()
  local status = { name = self.target.name, prefix = self.prefix, revision = self.revision, is_current = self:is_current() }
  status.age, status.is_age_estimated = self.age:get()
  if self.entries then
    status.entries, status.bytes = self.entries:size()
  end
  if self.problem then
    status.problem, status.problem_code = self.problem.message, self.problem.code
  end
  return status
end

---@param handle table
function Copy:release(handle)
  lists.remove(self.handles, handle)
  self.history:wake_all()
  if #self.handles > 0 then
    return
  end
  open[self.node][self.id] = nil
  self.is_closed = true
  self.task:cancel()
  self.tracker:close()
  entries.free(self.entries)
  self.entries = nil
  self.loaded:open()
  self:notify()
end

---@param handle table
---@param id string
---@return holt.Copy
local function new(handle, id)
  local node, box = handle.node, handle[1]
  local self = setmetatable({ id = id, node = node, box = box, target = targets.of(box), prefix = handle.prefix, codecs = handle.agreement,
    revision = 0, is_in_step = false, awaited = {}, handles = {}, wake = core.gate(), loaded = core.gate(),
    moved = wait_queue.new(), pinned = setmetatable({}, { __mode = "k" }) }, Copy)
  self.tracker = core.object_tracker(box, self.wake)
  self.has_earlier_writes = self.tracker:arm()
  self.age, self.history = ages.new(node, self.tracker), histories.new(self)
  if node.cluster_settings.data then
    self.files = files.new(self, node.cluster_settings.data)
  elseif not node:settings().data then -- A one-off script has not chosen that.
    self:log("warn", "it is kept in memory only, and lost at a restart; give the node a data directory (--data), or data = false")
  end
  self.task = core.go_uncounted(follower, self)
  return self
end

---The copy for a handle. From now on it answers the reads of `box`.
---@param handle table
---@param box holt.Box
---@return holt.Copy
function M.open(handle, box)
  local node, id = handle.node, files.id(handle.name, handle.agreement, handle.prefix)
  open[node] = open[node] or {}
  local self = open[node][id] or new(handle, id)
  open[node][id], targets.of(box).copy = self, self
  table.insert(self.handles, handle)
  return self
end

---@param node holt.Node
---@return holt.CopyStatus[]
function M.statuses(node)
  local list = {}
  for i, id in ipairs(tables.keys(open[node] or {})) do
    list[i] = open[node][id]:status()
  end
  return tables.sort_by(list, "name")
end

M.closed = files.close

return M
