--- The entries that link a run to its branches, which are its children and jobs.
--
--   the record of the call                      a branch of the present round
--   a record with the field `each`              an item of `w:each`, until its end is counted
--   "earlier:" ID "\0" TARGET "\0" BRANCH_ID    a branch of an earlier round, until it ends
-- @module holt.workflow.store.links
local clock = require("holt.cluster.clock")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local tables = require("holt.util.tables")

local M = {}

---@class holt.workflow.Record
---@field key? string The key of the child.
---@field is_taken? boolean Another run had the child's id, so no child was started.
---@field timeout? number Of the job, or of the child of a fan-out.
---@field attempts? integer Of a job that has ended.
---@field last_error? string Of its last failed attempt, unless `error` has that text; or a note for `may_have_run`.
---@field may_have_run? true The job has expired, but a worker may have started it before.
---@field is_late? boolean The branch is canceled because its time-out is over.

---@param id string Of the run.
---@return string
function M.earlier_prefix(id)
  return "earlier:" .. id .. "\0"
end

---@param id string Of the run.
---@param branch { target?: string, id?: string }
---@return string
local function earlier_key(id, branch)
  return M.earlier_prefix(id) .. branch.target .. "\0" .. branch.id
end

---The name of an entry that a fan-out has after a failed attempt. The ends of its items then do not cut its back-off short.
---@param name string Of the call.
---@return string
function M.backoff_name(name)
  return name .. "\0backoff"
end

---@param t holt.Txn
---@param store holt.workflow.Store
---@param key string Of the link.
---@param link holt.workflow.Record
---@return boolean
local function is_backing_off(t, store, key, link)
  return link.each ~= nil and t:get(store.runs, key:match("^[^\0]*\0") .. M.backoff_name(link.each)) ~= nil
end

---@param record holt.workflow.Record|nil
---@param branch { target?: string, id?: string }
---@return boolean
function M.is_record_of(record, branch)
  return record ~= nil and record.id == branch.id and record.target == branch.target
end

---The open branches that a run waits for, and that are no steps of its own: items, the oldest last, and those of earlier rounds.
---Raises the error of a read.
---@param run holt.workflow.Run
---@return holt.StepInfo[]
function M.awaited_beside_steps(run)
  local list = {}
  for _, item in pairs(run.items or {}) do
    if item.id and not item.ended then
      list[#list + 1] = { name = item.each, kind = item.kind, target = item.target, id = item.id, order = -item.index }
    end
  end
  tables.sort_by(list, "order")
  if run.head.round and run.head.has_abandoned then
    for _, entry in ipairs(must(run.store.runs:page({ prefix = M.earlier_prefix(run.id) })).entries) do
      if entry.value.is_canceled then
        list[#list + 1] = entry.value
      end
    end
  end
  return list
end

---Tell a run of the end of a branch. Each branch has its own entry, so many can end together.
---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string Of the run.
---@param key string Of the branch's record.
---@param branch { target: string, id: string }
---@param outcome holt.workflow.Outcome
---@return holt.workflow.Record|nil changed The branch's record, if it belongs to the present round.
function M.deliver(t, store, id, key, branch, outcome)
  local link = t:get(store.runs, key)
  local changed ---@type holt.workflow.Record|nil
  if M.is_record_of(link, branch) and not link.ended then
    changed = tables.merged(link, outcome)
    if not outcome.lost then
      changed.ended = clock.now(store.node)
    end
    t:set(store.runs, key, changed)
  else
    link = t:get(store.runs, earlier_key(id, branch))
    t:discard(store.runs, earlier_key(id, branch))
  end
  if link and link.is_awaited and not is_backing_off(t, store, key, link) then
    t:promote(store.jobs, id)
  end
  return changed
end

---Have the dead letter of a job removed, or released for operators to retry. A worker of the replies does it, because the caller may
---have no right to the job's queue.
---@param t holt.Txn
---@param replies holt.Queue
---@param record holt.workflow.Record
---@param fate "cancel"|"promote"
function M.settle(t, replies, record, fate)
  t:put(replies, { letter = record.id, queue = record.target, fate = fate })
end

-- Whether the function has ended its round well, and has never asked how this job ended.
---@param run holt.workflow.Run|holt.workflow.LeasedRun
---@param name string
---@param how string
---@return boolean
local function is_unheeded(run, name, how)
  if how ~= "done" and how ~= "again" then
    return false
  end
  local call = lists.find_by(run.replay.branches, "name", name)
  return call ~= nil and not call.is_joined
end

---The `canceled_by` of a child that this run cancels.
---@param run holt.workflow.Run
---@return string
function M.as_actor(run)
  return ("parent %s/%s"):format(run.store.name, run.id)
end

---Before the records of a round are dropped: settle the dead letters of its jobs, and keep its open branches within reach of a cancel.
---@param t holt.Txn
---@param run holt.workflow.Run
---@param replies holt.Queue
---@param how "done"|"failed"|"canceled"|"again"
function M.end_round(t, run, replies, how)
  local records = tables.merged(run.records, run.items)
  for _, name in ipairs(lists.keys(records)) do
    local record = records[name]
    local is_wanted = record.kind == "job" or how == "again"
    if record.id and not record.ended and is_wanted then
      record = t:get(run.store.runs, run.key .. name) or record -- It may have ended since the run was read.
    end
    local is_open = record.id and not (record.ended or record.lost)
    if record.kind == "job" and record.error then
      M.settle(t, replies, record, is_unheeded(run, name, how) and "promote" or "cancel")
    elseif is_open and how == "again" then
      local link = { kind = record.kind, target = record.target, id = record.id, key = record.key, run_started = run.head.started }
      t:set(run.store.runs, earlier_key(run.id, record), link)
    end
    if record.each then
      t:discard(run.store.runs, run.key .. name)
    end
  end
end

return M
