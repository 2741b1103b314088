--- The name of a step or an undo is stored before it begins. It counts only if the lease is then lost: see recall.lua.
--
-- - The record of a step names the step that has followed it last time at this worker. If that step comes next, it costs no write.
--   This prediction passes from one run to others, so it is never a name that was built from a run's data.
-- - Another step comes next: one write corrects that record. The head is left alone, because it may hold a large input.
-- - This worker has not just recorded a step, or an undo comes next: one write stores the name in the head, which overrides the record.
-- - A mark in the name of a lease promises all this. A lease stored by release 0.6 lacks the mark, so the stored names do not count for it.
-- - The quota refuses the write: the worker gives the lease back, and takes leases without the mark until such a write succeeds.
-- @module holt.workflow.engine.steps.next_step
local attempts = require("holt.workflow.engine.steps.attempts")
local digest = require("holt.script.digest")
local layout = require("holt.workflow.store.layout")
local tables = require("holt.util.tables")
local txn = require("holt.objects.txn")
local writes = require("holt.workflow.engine.writes")

local M = {}

M.MARK = " +"
local NO_MARK = " -"
local ANY_MARK = " [+-]"
local NONE = {}
local CONSTANT_BYTES_MAX = 126 -- Up to this length, bytecode has one byte before a string: 0x81 plus its length.

---The name holds while the run has this round, this number of records and this place of a cancel.
---@class holt.workflow.NextStep
---@field name string
---@field undo? string The undo that makes this call.
---@field round? integer
---@field place integer
---@field canceled_at? string

---@class holt.workflow.Head
---@field next_step? holt.workflow.NextStep

---@class holt.workflow.Record
---@field next_step? string

---@class holt.workflow.LeasedRun
---@field last_step? string The previous call of this lease, if that was a step or a transaction outside an undo.

---@class holt.workflow.Handle
---@field successors table<string, string> By the name of a step: the step that has followed it last time.
---@field bytecode? string That of its function, or empty for a function in C.
---@field lacks_mark? boolean Its workers ask for leases without the mark.

--- Reading ------------------------------------------------------------------------------------------------------------

---Whether the worker of this lease has stored the name of each step before it began the step.
---@param lease holt.Attempt
---@return boolean
function M.is_promised(lease)
  return (lease.worker or ""):find(M.MARK, 1, true) ~= nil
end

---A copy of a lease that lacks the mark.
---@param lease holt.Attempt
---@return holt.Attempt
function M.without_promise(lease)
  return tables.merged(lease, { worker = lease.worker and lease.worker:gsub(ANY_MARK, NO_MARK) })
end

---@param run holt.workflow.LeasedRun
---@return holt.workflow.Record|nil
local function last_record(run)
  if run.last_step then
    return run.records[run.last_step]
  end
  for _, record in pairs(run.records) do
    if record.place == run.count then
      return record
    end
  end
end

---The step or undo that is stored for the place at which the run stands.
---@param run holt.workflow.LeasedRun It need not be leased.
---@return string|nil name
---@return string? undo The undo that makes this call.
function M.find(run)
  local head = run.head
  local stored = head.next_step
  if stored and stored.place == run.count then
    if stored.round == head.round and stored.canceled_at == head.canceled_at then
      return stored.name, stored.undo
    end
  end
  local record = last_record(run) or NONE
  if record.undo then -- The function of an undo goes on after each of its calls.
    return record.undo
  elseif not head.canceled_at then
    return record.next_step
  end
end

--- Writing ------------------------------------------------------------------------------------------------------------

-- Whether the workflow's function has this string constant. Its source is unknown if it comes from `holt eval` or runs in plain Lua.
---@param workflow holt.workflow.Handle
---@param text string
---@return boolean
local function has_constant(workflow, text)
  if not workflow.bytecode then
    local is_lua, bytecode = pcall(string.dump, workflow.f, true)
    workflow.bytecode = is_lua and bytecode or ""
  end
  return #text <= CONSTANT_BYTES_MAX and workflow.bytecode:find(string.char(0x81 + #text) .. text, 1, true) ~= nil
end

---@param workflow holt.workflow.Handle
---@param text string
---@return boolean
local function is_literal(workflow, text)
  return has_constant(workflow, text) or digest.has_quoted(text)
end

-- Whether a name is a string literal of the code, perhaps followed by a number that is small enough to count the run's steps.
---@param run holt.workflow.LeasedRun
---@param name string
---@return boolean
local function may_predict(run, name)
  if is_literal(run.workflow, name) then
    return true
  end
  local stem, number = name:match("^(.*%D)(%d+)$")
  return stem ~= nil and tonumber(number) <= run.count + 1 and is_literal(run.workflow, stem)
end

---Remember that this call has followed `run.last_step`.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
function M.learn(run, call)
  local workflow = run.workflow
  local last = run.last_step --[[@as string]]
  if call.kind ~= "step" then
    workflow.successors[last] = nil
    run.last_step = nil
  elseif workflow.step_records[last] then -- That table has a bound, although the names of steps have none.
    local name = call.name --[[@as string]]
    if workflow.successors[last] ~= name then
      workflow.successors[last] = may_predict(run, name) and name or nil
    end
  end
end

---Name this call in a copy of the run's head.
---@param head holt.workflow.Head
---@param run holt.workflow.Run
---@param call holt.workflow.Call
function M.set(head, run, call)
  head.next_step = { name = assert(call.name), undo = call.undo, round = head.round, place = run.count, canceled_at = head.canceled_at }
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param change { head?: holt.workflow.Head, record?: holt.workflow.Record } The head is replaced by the one that is written.
local function write_change(t, run, change)
  local job = run.job
  if job.attempts == 1 and not job.error then
    t:progress(job) -- Here it only requires the lease, which costs less than an extension.
  else
    t:extend(job) -- A stored name is no progress, so the job keeps its count of attempts.
  end
  t:expect(run.store.runs, run.key, run.revision)
  if change.head then
    change.head = layout.write(t, run, change.head)
  else
    t:set(run.store.runs, run.key .. run.last_step, change.record)
  end
end

-- Store the name without a read. That fails if a signal or a cancel has changed the head.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return boolean is_saved
local function write_blind(run, call)
  local change = {}
  if run.last_step then
    change.record = tables.merged(run.records[run.last_step], { next_step = call.name })
  else
    change.head = tables.merged(run.head)
    M.set(change.head, run, call)
  end
  local outcome, _, t = txn.write(run.store.node, nil, write_change, run, change)
  if outcome ~= "committed" then
    return false
  elseif change.head then
    run.head = change.head
    run.revision = t.revision
  else
    run.records[run.last_step] = change.record
  end
  return true
end

---@param workflow holt.workflow.Handle
---@param mark string
local function set_mark(workflow, mark)
  workflow.request.worker = assert(workflow.request.worker):gsub(ANY_MARK, mark)
  workflow.lacks_mark = mark == NO_MARK
end

-- A step must be able to begin without its name, because it may be what frees the space. It needs a lease without the mark for that.
---@param run holt.workflow.LeasedRun
---@return any err
local function withdraw_promise(run)
  local job = run.job
  set_mark(run.workflow, NO_MARK)
  local info, err = writes.retrying(job, job.queue.get, job.queue, job.id)
  local history = info and info.history or NONE
  if M.is_promised(history[#history] or NONE) then
    return select(2, writes.give_back(job, 0))
  end
  return err
end

---Store the name of a step or an undo that is about to begin. This may end the lease, or read the run again.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return any err
function M.store(run, call)
  local is_current = write_blind(run, call)
  if not is_current then
    local is_saved, err = attempts.write_head(run, function(head) M.set(head, run, call) end)
    if not is_saved then
      return err or withdraw_promise(run)
    end
  end
  if run.workflow.lacks_mark then
    set_mark(run.workflow, M.MARK)
  end
  if not is_current then
    return select(2, writes.refresh(run))
  end
end

return M
