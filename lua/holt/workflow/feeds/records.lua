--- Which workflows a journal's group feeds, and whether a restore holds their timeouts. The record in `holt.places` decides. The group's
-- note in each workflow is a copy for the workers: see holt.workflow.store.outbox_asks.
-- @module holt.workflow.feeds.records
local asks = require("holt.workflow.store.outbox_asks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local feeds = require("holt.journal.feeds")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

---The fence in a group's note. A worker of 0.9.0 finds no outbox with it, so it withdraws the note and times out. It would take 0 for
---the fence of an absent outbox, and wait for good.
M.FENCE = -1

-- The log of a restored cluster begins at the time of day in microseconds, and no other cluster gets this far.
local RESTORED_INDEX = clock.EARLIEST * 1e6
local UNKNOWN_CLUSTER = "" -- No cluster has this id, so a group with it holds the timeouts until it is released.

---@class holt.workflow.RelayNote
---@field journal? string This field and the next two: as in the record of a group.
---@field group? string
---@field cluster? string
---@field answers_at? number When the grace period ends of the group's member that has started last.

---@class holt.Node
---@field package _restore? { cluster: integer|nil, at: number }

---Raises `closed`.
---@param node holt.Node
---@return string
function M.cluster_of(node)
  return must(core.cluster_status(node)).id
end

---When the cluster was restored from a backup; 0 if it never was. The node must have a current state.
---@param node holt.Node
---@return number
function M.restored_at(node)
  local cluster = core.cluster_id(node)
  if not node._restore or node._restore.cluster ~= cluster then
    local index = must(core.cluster_status(node)).applied
    node._restore = { cluster = cluster, at = 0 }
    if index >= RESTORED_INDEX then
      node._restore.at = index / 1e6
    end
  end
  return node._restore.at
end

---The seconds for which a member of the group, which has just started, still waits for the journal's writers. 0 if none does.
---@param node holt.Node
---@param note? holt.workflow.RelayNote
---@return number
function M.grace_left(node, note)
  if not (note and note.answers_at) then
    return 0
  end
  return math.max(0, note.answers_at - clock.now(node))
end

---@param t holt.Txn
---@param of holt.workflow.Store
---@param name string Of the group.
---@param record holt.FeedRecord
function M.put_note(t, of, name, record)
  asks.note(t, of.runs, name, { fence = M.FENCE, journal = record.journal, group = record.group, cluster = record.cluster })
end

---Let a group feed a workflow. If its first signal is from before a restore, the backup was older than that signal, so it is held too.
---@param t holt.Txn
---@param member holt.GroupMember
---@param of holt.workflow.Store
---@param written number The time of the signal.
function M.add(t, member, of, written)
  local map = feeds.map(of.node)
  local key = feeds.PREFIX .. member.name
  local handler = member.handler
  local record = t:get(map, key)
  if not record then
    record = { journal = handler.log.name, group = handler.group, cluster = M.cluster_of(of.node), workflows = {} }
    if written < M.restored_at(of.node) then
      record.cluster = UNKNOWN_CLUSTER
    end
  end
  if not record.workflows[of.name] then
    t:set(map, key, tables.merged(record, { workflows = tables.merged(record.workflows, { [of.name] = true }) }))
    M.put_note(t, of, member.name, record)
  end
end

---@param t holt.Txn
---@param node holt.Node
---@param name string Of the group.
---@param record holt.FeedRecord
---@param forgets? boolean
local function release_group(t, node, name, record, forgets)
  local released = tables.merged(record, { cluster = M.cluster_of(node) })
  if forgets then
    t:discard(feeds.map(node), feeds.PREFIX .. name)
  else
    t:set(feeds.map(node), feeds.PREFIX .. name, released)
  end
  for _, workflow in ipairs(lists.keys(record.workflows)) do
    local of = store.open(node, workflow)
    if forgets then
      asks.withdraw(t, of.runs, name)
    else
      M.put_note(t, of, name, released)
    end
  end
end

---Let the groups of a journal answer after a restore. Raises error tables.
---@param node holt.Node
---@param journal string
---@param how { forget?: boolean, timeout?: number, name?: string } With `forget` they feed nothing until their next signal. `name`
---selects one group.
---@return string[] workflows Those that the groups feed, in the order of their names.
function M.release(node, journal, how)
  local _ <close> = quota.use_reserve()
  local _, records = must(node:txn(function(t)
    local found = {}
    for key, record in t:pairs(feeds.map(node), { prefix = feeds.PREFIX .. (how.name or "") }) do
      if record.journal == journal then
        found[key:sub(#feeds.PREFIX + 1)] = record
      end
    end
    for _, name in ipairs(lists.keys(found)) do
      release_group(t, node, name, found[name], how.forget)
    end
    return found
  end, { timeout = how.timeout }))
  local workflows = {}
  for _, name in ipairs(lists.keys(records)) do
    for _, workflow in ipairs(lists.keys(records[name].workflows)) do
      workflows[workflow] = true
      if how.forget then
        pcall(asks.wake, store.open(node, workflow), name, math.huge) -- If this fails, the runs check again after their pause.
      end
    end
  end
  return lists.keys(workflows)
end

return M
