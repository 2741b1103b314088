--- Open runs whose jobs an operator has removed from the workflow's queues. Each gets a dead letter. So it is counted, listed and
-- reported like any stuck run, and a retry or cancel reaches it. So does a run that waits for a missing branch.
--
-- The cluster answers each such removal with a *reminder*, a job that makes one worker search: see runtime/objects/runs/reminder.c.
-- The removing node also searches if it can, so that its operator sees the stuck runs at once, and without a worker.
-- @module holt.workflow.store.orphans
local contents = require("holt.jobs.contents")
local core = require("holt.core")
local import_pause = require("holt.workflow.store.import_pause")
local links = require("holt.workflow.store.links")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local missing = require("holt.workflow.store.missing")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")
local registry = require("holt.objects.registry")
local revival = require("holt.workflow.store.revival")
local steering = require("holt.jobs.steering")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local timers = require("holt.workflow.store.timers")

local M = {}

M.ERROR = "its job was removed from the queue; a retry puts it back"

local TXN_RUNS = 8
local REMINDER = "(search after a purge) " -- The id of a reminder begins so.
local SEARCH_AGAIN = 20 -- seconds
local NO_RUN = ("-"):rep(core.constants.limit.job_text) -- Only a child has so long an id, and that has a slash.

---@param self holt.workflow.Store
---@return { id: string, started: number }[] orphans The oldest first, which is also the order within a key.
local function find(self)
  local has_job, found, pace = {}, {}, loop.pacer()
  for job in self.jobs:jobs({ linearizable = true }) do
    has_job[job.id] = true
    pace()
  end
  store.scan(self, "open:", function(entry)
    local id = entry.key:match("^open:([^\0]+)\0$")
    if id and not has_job[id] and not lookup.locate(self.node, self.jobs.name, id) then
      found[#found + 1] = { id = id, started = entry.value.started }
    end
  end)
  table.sort(found, function(a, b)
    if a.started ~= b.started then
      return a.started < b.started
    end
    return a.id < b.id
  end)
  return found
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param letters string The queue for dead letters.
---@param why string
---@param job? holt.StoredJob The one that the letter replaces.
local function put_letter(t, self, id, letters, why, job)
  local key = store.head_key(id)
  local head = t:get(self.runs, key)
  local placement = job or head
  t:set(self.runs, key, head) -- A revival at the same time has to look again.
  local letter = { id = id, tenant = placement.tenant, key = placement.key, priority = placement.priority, error = why,
    from = self.jobs.name }
  local op, args = contents.put_back(letter --[[@as any]])
  local draft, place = revival.enter_letters(t, self, letters)
  draft:operate(place, op, nil, must(core.msgpack_encode(head.started)), table.unpack(args))
end

-- A run whose time has not come gets its job back at once, because the retry of a dead letter would begin it early.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param letters string The queue for dead letters.
local function adopt(t, self, id, letters)
  local key = store.head_key(id)
  local head = t:get(self.runs, key)
  if not head or lookup.locate(self.node, self.jobs.name, id) then
    return
  elseif revival.is_early(self, head) then
    revival.revive(t, self, id)
    return
  end
  put_letter(t, self, id, letters, M.ERROR)
end

-- Mark the missing branches of a run. If it waits for one, it is stuck at once. Otherwise its worker sees the marks at the join.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param records table<string, holt.workflow.Record>
---@param letters string
local function mark_missing(t, self, id, records, letters)
  local marked, awaited = {}, nil
  for _, name in ipairs(lists.keys(records)) do
    local key = store.head_key(id) .. name
    local record = t:get(self.runs, key)
    local is_same = links.is_record_of(record, records[name]) and record.began == records[name].began
    if is_same and missing.is_suspect(self, id, record) then
      local child = missing.child_of(self, id, record)
      if child then -- It had ended before its parent was imported.
        store.deliver(t, self, { id = id, name = name }, record, { value = child.value, error = child.error })
      else
        marked[key] = record
        awaited = record.is_awaited and record or awaited
      end
    end
  end
  local job, holder = lookup.locate(self.node, self.jobs.name, id)
  local is_stuck = not job or holder ~= nil
  if awaited and not is_stuck then
    is_stuck = assert(job).state == "delayed"
    if is_stuck then
      t:cancel(self.jobs, id)
      put_letter(t, self, id, letters, missing.words(awaited), job)
    else
      t:promote(self.jobs, id)
    end
  end
  for key, record in pairs(marked) do
    t:set(self.runs, key, tables.merged(record, { is_missing = true, is_reported = is_stuck or nil }))
  end
end

---Find the runs that miss a branch. Raises error tables.
---@param self holt.workflow.Store
---@param only? string The id of the one run to look at.
function M.collect_branches(self, only)
  local _ <close> = quota.use_reserve()
  local found = missing.find(self, only)
  for _, id in ipairs(lists.keys(found)) do
    local letters = steering.find_dead_letter_queue(self.jobs) or store.names(self.name).dead
    must(self.node:txn(function(t) mark_missing(t, self, id, found[id], letters) end, { optimistic = true }))
  end
end

-- A retry moves letters only into a queue that exists. A job that is put and canceled at once brings a destroyed queue back.
---@param self holt.workflow.Store
local function restore_queue(self)
  if registry.find(self.node, self.jobs.name, true) then
    return
  elseif must(self.runs:page({ prefix = "open:", limit = 1 })).entries[1] then
    must(self.node:txn(function(t)
      t:put(self.jobs, 0, { id = NO_RUN, remember = 0 })
      t:cancel(self.jobs, NO_RUN)
    end, { optimistic = true }))
  end
end

---Find the orphans among all open runs, and make them stuck. Put back lost timers. Raises error tables.
---@param self holt.workflow.Store
function M.collect(self)
  local _ <close> = quota.use_reserve()
  local found = find(self)
  restore_queue(self)
  local letters = steering.find_dead_letter_queue(self.jobs) or store.names(self.name).dead
  for first = 1, #found, TXN_RUNS do
    must(self.node:txn(function(t)
      for i = first, math.min(first + TXN_RUNS - 1, #found) do
        adopt(t, self, found[i].id, letters)
      end
    end, { optimistic = true }))
  end
  M.collect_branches(self)
  timers.restore(self)
end

---@param self holt.workflow.Store
---@return boolean is_done
local function try_collect(self)
  local _, err = object.caught(pcall(M.collect, self))
  if err then
    local text = "%s: workflow '%s': the search for runs that have lost their job failed: %s; a worker will repeat it"
    core.log("warn", text:format(self.node.name, self.name, err.message))
  end
  return not err
end

---The searches under way, by workflow. `is_due`: a removal needs a further search.
---@type table<holt.Node, table<string, { is_due: boolean }>>
local searches = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param name string
local function search(node, name)
  local state = searches[node][name]
  while state.is_due do
    state.is_due = false
    try_collect(store.open(node, name))
  end
  searches[node][name] = nil
end

---Jobs may have left this queue without a worker. If it is a workflow's, collect the orphans in the background.
---@param node holt.Node
---@param queue_name string
function M.note_removal(node, queue_name)
  local name = store.workflow_of(queue_name)
  if not name then
    return
  end
  searches[node] = searches[node] or {}
  if searches[node][name] then
    searches[node][name].is_due = true
  else
    searches[node][name] = { is_due = true }
    core.go(search, node, name)
  end
end

---@param job holt.Job Of the queue of replies.
---@return boolean
function M.is_reminder(job)
  return tostring(job.id):sub(1, #REMINDER) == REMINDER
end

---A worker has got a reminder. It waits for the end of an import, which may still bring what a run lacks.
---@param self holt.workflow.Store
---@param job holt.Job
function M.heed_reminder(self, job)
  local is_importing, err = object.catch(import_pause.is_held, self)
  if is_importing or err or not try_collect(self) then
    job:snooze(SEARCH_AGAIN)
  end
end

return M
