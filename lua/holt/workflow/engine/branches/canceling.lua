--- Canceling the branches of a run that has failed or was canceled, and children that are late.
-- The functions raise the errors of reads and writes.
-- @module holt.workflow.engine.branches.canceling
local admin = require("holt.jobs.admin")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local deadlock = require("holt.workflow.engine.branches.deadlock")
local links = require("holt.workflow.store.links")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local revival = require("holt.workflow.store.revival")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local timers = require("holt.workflow.store.timers")
local writes = require("holt.workflow.engine.writes")

local M = {}

local RECHECK = 60 -- Seconds after which a run that awaits one branch of an earlier round looks at all of them again.

-- The store of a branch that is an open child of this run.
---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param link holt.workflow.Record
---@return holt.workflow.Store|nil
local function open_child(t, run, link)
  if link.kind ~= "child" then
    return nil
  end
  local child = store.open(run.store.node, link.target)
  local head = t:get(child.runs, store.head_key(link.id))
  local parent = head and head.parent or {}
  if parent.workflow == run.store.name and parent.id == run.id then
    return child
  end
end

-- Remove a job, or its dead letter.
---@param run holt.workflow.LeasedRun
---@param link holt.workflow.Record
---@return boolean was_there
local function remove_job(run, link)
  local was_there, err = writes.retrying(run.job, admin.steer, run.store.node, link.target, "cancel", link.id)
  local is_denied_letter = err and err.code == "denied" and link.error -- The letter stays delayed, so no retry takes it.
  if err and not is_denied_letter then
    error(err, 0)
  end
  return was_there
end

---Whether a job was removed while it ran, and the run has yet to hear that its worker has stopped.
---See runtime/objects/jobs/lifecycle/reply.c.
---@param run holt.workflow.LeasedRun
---@param link { kind?: string, id?: string }
---@return boolean
function M.is_stopping(run, link)
  if link.kind ~= "job" then
    return false
  end
  local replies = store.names(run.store.name).replies
  local reply = must(writes.retrying(run.job, core.queue_job, run.store.node, replies, lookup.address(link.id)))
  return reply ~= nil
end

-- Cancel a child, which then undoes its steps. A job has been removed, and stays open until its worker has stopped.
---@param run holt.workflow.LeasedRun
---@param link holt.workflow.Record
---@param reason string
---@param actor string
---@param note fun(t: holt.Txn, is_open: boolean) Adds to the transaction.
local function cancel(run, link, reason, actor, note)
  local is_stopping = M.is_stopping(run, link)
  must(writes.commit(run, false, function(t)
    local child = open_child(t, run, link)
    if child then
      store.cancel(t, child, link.id, reason, actor)
      revival.revive(t, child, link.id)
    end
    note(t, child ~= nil or is_stopping)
  end))
end

---Cancel the open branches of the present round, and remove the dead letters of its jobs.
---@param run holt.workflow.LeasedRun
---@param reason string
function M.present(run, reason)
  local records = tables.merged(run.records, run.items)
  for _, name in ipairs(lists.keys(records)) do
    local record = records[name]
    local is_open = record.id and not record.ended
    local may_be_queued = is_open or record.error
    if record.kind == "job" and not record.undo and may_be_queued then
      local was_there = remove_job(run, record)
      if record.each and not was_there then -- Its reply is on the way, and `collect` must hear how it has really ended.
        is_open = false
      end
    end
    if is_open and not record.undo then
      cancel(run, record, reason, links.as_actor(run), function(t, goes_on)
        if not goes_on then
          store.deliver(t, run.store, { id = run.id, name = name }, record, { error = reason })
        end
      end)
    end
  end
end

---Cancel a child of a fan-out whose time-out is over. Only the child's end ends its record, so one that is done first counts as done.
---@param run holt.workflow.LeasedRun
---@param name string Of the item's record.
function M.late_item(run, name)
  local item, key = run.items[name], run.key .. name
  cancel(run, item, timers.words(item), "timeout", function(t)
    t:set(run.store.runs, key, tables.merged(t:get(run.store.runs, key), { is_late = true }))
  end)
  run.items[name] = tables.merged(item, { is_late = true })
end

-- An earlier run with the same id may have left entries too.
---@param run holt.workflow.LeasedRun
---@return holt.MapEntry[]
local function earlier_entries(run)
  local runs = run.store.runs
  local page = must(writes.retrying(run.job, runs.page, runs, { prefix = links.earlier_prefix(run.id) }))
  return lists.filter(page.entries, function(entry) return entry.value.run_started == run.head.started end)
end

---@param run holt.workflow.LeasedRun
---@param entry holt.MapEntry
---@param reason string
local function cancel_earlier(run, entry, reason)
  if entry.value.kind == "job" then
    remove_job(run, entry.value)
  end
  cancel(run, entry.value, reason, links.as_actor(run), function(t, goes_on)
    if goes_on then
      t:set(run.store.runs, entry.key, tables.merged(entry.value, { is_canceled = true }))
    else
      t:discard(run.store.runs, entry.key)
    end
  end)
end

---Cancel the branches of earlier rounds, and wait for one of them. Sets `run.has_no_earlier` once all have ended.
---@param run holt.workflow.LeasedRun
---@param reason string
function M.earlier(run, reason)
  local entries = earlier_entries(run)
  local fresh = lists.filter(entries, function(entry) return not entry.value.is_canceled end)
  for _, entry in ipairs(fresh) do
    cancel_earlier(run, entry, reason)
  end
  run.has_no_earlier = #entries == 0
  if run.has_no_earlier or fresh[1] or deadlock.resolve(run, lists.pluck(entries, "value"), reason) then
    return
  end
  local awaited = entries[math.random(#entries)]
  must(writes.commit(run, false, function(t)
    local is_linked = t:get(run.store.runs, awaited.key) ~= nil
    local goes_on = open_child(t, run, awaited.value) or M.is_stopping(run, awaited.value)
    if is_linked and goes_on then
      t:set(run.store.runs, awaited.key, tables.merged(awaited.value, { is_awaited = true }))
      writes.snooze(t, run, clock.now(run.store.node) + RECHECK)
    else
      t:discard(run.store.runs, awaited.key)
    end
  end))
end

return M
