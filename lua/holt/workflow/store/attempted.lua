--- What a run remembers of attempts that have left no record. Pure, but for the transaction that `change` is given.
--
-- The head has a *note* for each step with such attempts. The step's record takes the note over, so a success costs no further write.
-- Heads and records stored by release 0.4 lack these fields.
-- @module holt.workflow.store.attempted
local lists = require("holt.util.lists")
local show = require("holt.util.show")
local tables = require("holt.util.tables")

local M = {}

---The kinds of calls that run a function of the script.
M.IS_WORK = { step = true, txn = true, undo = true }

---The name by which an operator skips the step that a worker with other code may have begun.
M.UNKNOWN = "unknown"

local IS_WORK, NONE = M.IS_WORK, {}
local ERROR_MAX = 200 -- bytes
local SPANS_MAX = 5
local FUNCTION_NOTES_MAX = 5
local DETAILED_MAX = 100 -- The last notes keep their errors and spans. An ended run must fit into one entry.

---One attempt that has failed.
---@class holt.workflow.Span
---@field began number
---@field ended number
---@field due? number When the next attempt may begin. Absent if the run got stuck.

---@class holt.workflow.Note
---@field name string Empty for the kind "function": errors outside steps.
---@field kind "step"|"txn"|"undo"|"each"|"function"
---@field round? integer
---@field place integer How many records the run had at the last attempt.
---@field undo? string The undo that makes this call.
---@field undos? string[] The undos that were declared for this step.
---@field by? string The last worker: see `signature`.
---@field began number When the first attempt began.
---@field count integer Number of attempts that have failed.
---@field error? string The last error.
---@field spans? holt.workflow.Span[] The last attempts.
---@field is_announced? boolean It was written before the step began: see holt.workflow.engine.steps.recall.
---@field is_inferred? boolean It comes from the error of the run's job, which does not tell whether an undo has called the step.
---@field is_skipped? boolean An operator lets code pass over it.

---@class holt.workflow.Head
---@field attempted? holt.workflow.Note[]
---@field keep? number The workers' option, for a forced cancel of a run that has begun and has no record.

---@class holt.workflow.Record
---@field by? string The worker that has done the step.
---@field failed? holt.workflow.Note The attempts before that.

---A worker's version and node in one text, which costs a record less than two fields.
---@param version integer
---@param node_name string
---@return string
function M.signature(version, node_name)
  return ("%d %s"):format(version, node_name)
end

---@param signature? string
---@return integer|nil version
---@return string|nil node_name
function M.signer(signature)
  local version, node_name = (signature or ""):match("^(%d+) (.*)$")
  return version and math.tointeger(tonumber(version)), node_name
end

---The notes of this round that no record has taken over.
---@param run holt.workflow.Run
---@param head? holt.workflow.Head In place of the run's.
---@return holt.workflow.Note[]
function M.notes(run, head)
  head = head or run.head
  return lists.filter(head.attempted or NONE, function(note)
    local record = run.records[note.name]
    return note.round == head.round and not (record and record.by)
  end)
end

---@param run holt.workflow.Run
---@param name string
---@return holt.workflow.Note|nil
function M.find(run, name)
  return (lists.find_by(M.notes(run), "name", name))
end

---Whether a step has a note from the place at which the run stands.
---@param run holt.workflow.Run
---@return boolean
function M.knows_next(run)
  return lists.any(M.notes(run), function(note) return note.place == run.count and note.kind ~= "function" end)
end

---@param former holt.workflow.Note
---@param note holt.workflow.Note
---@return holt.workflow.Note
local function combined(former, note)
  local sum = tables.merged(former, note)
  sum.began, sum.count, sum.is_skipped = former.began, former.count + note.count, nil
  sum.spans = lists.joined(former.spans or NONE, note.spans or NONE)
  if #sum.spans > SPANS_MAX then
    table.remove(sum.spans, 1)
  end
  return sum
end

---@param note holt.workflow.Note
---@return boolean
local function is_of_function(note)
  return note.kind == "function"
end

---Add attempts to a copy of the run's head. The first attempt of a step fixes the run's version.
---@param head holt.workflow.Head
---@param run holt.workflow.Run
---@param given holt.workflow.Note Without its round and place.
function M.add(head, run, given)
  local notes = M.notes(run, head)
  local note = tables.merged(given, { round = head.round, place = run.count, error = given.error and show.cut(given.error, ERROR_MAX) })
  local place = #notes + 1
  for i, former in ipairs(notes) do
    local is_elsewhere = is_of_function(former) and former.place ~= run.count
    if former.name == note.name and not is_elsewhere then
      place, note = i, combined(former, note)
    end
  end
  notes[place] = note
  local outside = lists.filter(notes, is_of_function)
  if #outside > FUNCTION_NOTES_MAX then
    lists.remove(notes, outside[1])
  end
  head.attempted, head.trace = notes, head.trace or run.new_trace
  if run.count == 0 and not is_of_function(note) then
    head.version = head.version or run.version
    head.keep = (run --[[@as holt.workflow.LeasedRun]]).workflow.keep
  end
end

---Change the stored head of a run, whatever signals it has got since it was read.
---@param t holt.Txn
---@param run holt.workflow.Run
---@param change fun(head: holt.workflow.Head)
function M.change(t, run, change)
  local stored = t:get(run.store.runs, run.key)
  if stored then
    local head = tables.merged(stored)
    change(head)
    t:set(run.store.runs, run.key, head)
  end
end

---Let code pass over the attempts of a step.
---@param head holt.workflow.Head A copy of the stored head.
---@param name string
---@return boolean has_note
function M.skip(head, name)
  local lost = head.lost or NONE
  if name == M.UNKNOWN and lost.lease then
    head.lost = tables.merged(lost, { is_skipped = true })
    return true
  end
  local note, place = lists.find_by(head.attempted or NONE, "name", name)
  if not note or note.round ~= head.round then
    return false
  end
  head.attempted = lists.joined(head.attempted)
  head.attempted[assert(place)] = tables.merged(note, { is_skipped = true })
  return true
end

---@param run holt.workflow.Run
---@return table<integer, string>
local function workers_of(run)
  local workers = {}
  for _, record in pairs(run.records) do
    workers[record.place] = record.by
  end
  return workers
end

---What a run keeps of its attempts beside its steps, also after its end.
---@param run holt.workflow.Run
---@return string|table<integer, string> workers The one that has done all steps, or each by the place of its record.
---@return holt.workflow.Note[]|nil notes
---@return number|nil since When the run was first ready, if that is not its start. The start of a later round is not known.
function M.facts(run)
  local head, only, is_shared = run.head, nil, false
  local notes = head.attempted and M.notes(run)
  for _, record in pairs(run.records) do
    local by = record.by or ""
    if by ~= only and IS_WORK[record.kind] then
      only, is_shared = by, only ~= nil
    end
    if record.failed then
      notes = notes or {}
      notes[#notes + 1] = record.failed
    end
  end
  if notes then
    tables.sort_by(notes, "began")
    for i = 1, #notes - DETAILED_MAX do
      local brief = { name = notes[i].name, kind = notes[i].kind, began = notes[i].began, count = notes[i].count } ---@type any
      notes[i] = brief
    end
  end
  local workers = is_shared and workers_of(run) or only
  local begins = head.round and math.huge or head.begins
  return workers or "", notes, begins
end

return M
