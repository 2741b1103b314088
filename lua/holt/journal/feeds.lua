--- A group that has signaled a workflow *feeds* it. This is the journal's part: what is stored about that, and which handler is running.
-- holt.workflow.feeds does the rest.
--
-- A group has the name "journal:" DIGEST among the outboxes of a workflow. `holt.places` has its record under "%feeds:" NAME.
-- @module holt.journal.feeds
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local reading = require("holt.objects.object.reading")
local scope = require("holt.script.scope")

local M = {}

M.MAP = "holt.places"
M.PREFIX = "%feeds:"

local NAME_PREFIX = "journal:"
local DIGEST_BYTES = 8
local LINEARIZABLE = { linearizable = true }

---@class holt.FeedRecord
---@field journal string
---@field group string
---@field cluster string The id of the cluster in which the group may answer. Any other cluster is restored, and not yet released.
---@field workflows table<string, true>

---@class holt.Node
---@field _first_group_at number The `core.now()` at which the first of its groups began.

---@type table<lightuserdata, holt.GroupMember> The members of groups, by their tasks.
local members = {}

---The member of a group whose handler the running task works for.
---@return holt.GroupMember|nil
function M.current()
  local task = core.current()
  local member = members[scope.callers[task] or task]
  if member and member.items then
    return member
  end
  return nil
end

---The time of an entry that a member's handler is working on.
---@param member holt.GroupMember
---@param entry? holt.Entry By default the oldest one.
---@return number time Infinite for any other entry.
function M.entry_time(member, entry)
  local time = math.huge
  for _, item in ipairs(assert(member.items)) do
    if not entry or item.entry == entry then
      time = math.min(time, item.time)
    end
  end
  return time
end

---@param id string Of a group.
---@return string
function M.name_of(id)
  return NAME_PREFIX .. core.to_hex(core.digest("sha256", id):sub(1, DIGEST_BYTES))
end

---Whether a name among the outboxes of a workflow is that of a group.
---@param name string
---@return boolean
function M.is_name(name)
  return name:sub(1, #NAME_PREFIX) == NAME_PREFIX
end

---@param node holt.Node
---@return holt.Map
function M.map(node)
  return reading.own(node:map(M.MAP))
end

---@param member holt.GroupMember
local function read_fed(member)
  local node = member.handler.log.node
  local record = must(M.map(node):get(M.PREFIX .. member.name, LINEARIZABLE))
  member.fed = record and record.workflows or {}
  if next(member.fed) then
    node._feeds().answer(member, lists.keys(member.fed))
  end
end

---@param member holt.GroupMember
local function watch_record(member)
  local watch <close> = M.map(member.handler.log.node):watch({ prefix = M.PREFIX .. member.name, resync = true })
  read_fed(member)
  for _ in watch do
    read_fed(member)
  end
end

---Every member watches its group's record, because the member that sent the first signal may die as the only one that has that entry.
---The group's own task reports the failures that also end this watch.
---@param member holt.GroupMember
local function keep_watching(member)
  local pauses = backoff.new()
  while member.handler.log.node:is_open() do
    local _, err = pcall(watch_record, member)
    if errors.has_code(err, "canceled") then
      return
    end
    pauses:sleep()
  end
end

---The running task becomes this member of a group. Until the result is closed, the member answers the workflows that its group feeds.
---@param member holt.GroupMember
---@return table membership
function M.join(member)
  local node = member.handler.log.node
  local task = assert(core.current())
  node._first_group_at = node._first_group_at or core.now()
  members[task] = member
  local watcher = core.go_uncounted(keep_watching, member)
  return defer(function()
    members[task] = nil
    watcher:cancel()
    for _, workflow in ipairs(lists.keys(member.answerers)) do
      member.answerers[workflow]:cancel()
    end
  end)
end

return M
