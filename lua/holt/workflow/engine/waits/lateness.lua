--- Whether a signal from an outbox may have been too late for a wait that the run has repeated after a restore.
--
-- A wait that the backup lacks begins anew, with a later deadline. The first time, it cannot have begun before the backup, nor before the
-- run's earlier sleeps and waits had ended.
--
-- The *cutoff* of a signal is a time between the backup and the restore: when it was written, if the outbox repeats it, and else the last
-- answer that the outbox has given to a wait. So the times in a record that are not after the cutoff are from the first time.
-- @module holt.workflow.engine.waits.lateness
local lists = require("holt.util.lists")

local M = {}

local DOUBT_PREFIX = "after a restore, the signal " -- A full state keeps only the start of an error.
local DOUBT = DOUBT_PREFIX .. "'%s' may have been too late for the wait '%s': it came %.1f s after the earliest "
  .. "deadline that this wait can have had before the restore. A restart of all members can look like a restore"

---@class holt.workflow.Head
---@field round_began? number After a restore: the first time, this round cannot have begun earlier.

---@class holt.workflow.Record
---@field sent? number The time of the signal that this wait has taken, if that knows of a restore.
---@field is_doubted? boolean The run was stuck for a signal that may have been late. With `is_skipped`, the wait times out.

---The time of a signal that counts for deadlines.
---@param signal holt.workflow.Signal
---@return number
function M.time_of(signal)
  return signal.written or signal.at
end

---@param signal holt.workflow.Signal It knows of a restore.
---@return number
local function cutoff_of(signal)
  return math.min(M.time_of(signal), signal.restore.answered_at or math.huge)
end

---Whether a result that the run has got anew can have given it a later time for the `at` of this record. A result of one byte cannot.
---@param run holt.workflow.Run
---@param record holt.workflow.Record
---@param cutoff number
---@return boolean
local function may_have_new_time(run, record, cutoff)
  for _, earlier in pairs(run.records) do
    local is_repeated = earlier.place < record.place and (earlier.ended or 0) > cutoff
    if is_repeated and earlier.kind ~= "wait" and #(earlier.value or "") > 1 then
      return true
    end
  end
  return run.head.round_began ~= nil -- The input is the result of a repeated round.
end

---Whether a sleep or wait has the deadline that it had the first time.
---@param run holt.workflow.Run
---@param record holt.workflow.Record
---@param cutoff number
---@return boolean
local function keeps_deadline(run, record, cutoff)
  if record.began <= cutoff then
    return true
  elseif not record.is_at then
    return false
  end
  return record.due <= record.began or not may_have_new_time(run, record, cutoff)
end

---The earliest time at which the run can have passed a record the first time.
---@param run holt.workflow.Run
---@param record holt.workflow.Record It has ended.
---@param reached number The same for the record before it.
---@param cutoff number
---@return number
local function earliest_end(run, record, reached, cutoff)
  local has_timed_out = record.kind == "wait" and not record.signal
  if record.ended <= cutoff then
    return record.ended
  elseif record.kind ~= "sleep" and not has_timed_out then
    return record.sent or reached
  elseif keeps_deadline(run, record, cutoff) then
    return record.due
  end
  return reached + (record.due - record.began)
end

---The earliest time at which the run can have come as far as it is now, the first time.
---@param run holt.workflow.Run
---@param signal holt.workflow.Signal It knows of a restore.
---@return number|nil time Nil if the signal is new, and nothing links this round to the time before the restore.
local function earliest_arrival(run, signal)
  local head, restore, cutoff, ordered = run.head, assert(signal.restore), cutoff_of(signal), {}
  for _, record in pairs(run.records) do
    ordered[record.place] = record
  end
  local began = ordered[1] and ordered[1].began or math.huge
  local is_new_round = head.round ~= nil and began > cutoff
  if restore.answered_at and is_new_round and not head.round_began then
    return nil
  end
  local time = math.max(restore.backup_at, head.round_began or 0)
  if head.is_relayed or head.started <= cutoff then
    time = math.max(time, head.started, head.begins or 0)
  end
  for _, record in ipairs(ordered) do
    if record.ended then
      time = math.max(time, earliest_end(run, record, time, cutoff))
    end
  end
  return time
end

---The `round_began` for `w:again`. Only a run with a signal that knows of a restore gets one.
---@param run holt.workflow.Run
---@return number|nil
function M.of_next_round(run)
  local signal = run.head.inbox and lists.filter(run.head.inbox, function(each) return each.restore ~= nil end)[1]
  return signal and earliest_arrival(run, signal)
end

---Why this signal may have been late, or nil if it was in time.
---@param run holt.workflow.Run
---@param call holt.workflow.Call
---@param record holt.workflow.Record Of the wait.
---@param signal holt.workflow.Signal
---@return string|nil
function M.doubt(run, call, record, signal)
  if not (signal.restore and record.due) then
    return nil
  end
  local cutoff = cutoff_of(signal)
  if keeps_deadline(run, record, cutoff) then
    return nil
  end
  local deadline = (earliest_arrival(run, signal) or math.huge) + (record.due - record.began)
  return deadline < cutoff and DOUBT:format(signal.name, call.name, M.time_of(signal) - deadline) or nil
end

---Whether a run with this error is stuck at a signal that may have been late.
---@param why string
---@return boolean
function M.is_doubt(why)
  return why:sub(1, #DOUBT_PREFIX) == DOUBT_PREFIX
end

return M
