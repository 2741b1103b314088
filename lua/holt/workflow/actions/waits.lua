--- What a worker does for a sleep, and for a wait for signals.
-- @module holt.workflow.actions.waits
local clock = require("holt.cluster.clock")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

-- The present, if the time of a sleep or wait is over. If the clocks were set back to before its start, the time of day says nothing.
-- The run's job has then become ready because the duration has elapsed.
---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record
---@return number|nil
local function end_of_wait(run, record)
  local now = clock.now(run.store.node)
  if record.due and (now >= record.due or now < record.began - writes.SET_BACK) then
    return now
  end
end

function ACTIONS.sleep(run, call)
  local record = tables.merged(run.records[call.name] or writes.new_record(run, call))
  record.ended = end_of_wait(run, record)
  return writes.noted(run, call, record, writes.commit(run, true, function(t)
    writes.write(t, run, call, record)
    if not record.ended then
      writes.snooze(t, run, record.due)
    end
  end))
end

function ACTIONS.wait(run, call)
  local record, inbox = tables.merged(run.records[call.name] or writes.new_record(run, call), { signals = call.signals }), {}
  local is_wanted = lists.set(call.signals)
  for _, signal in ipairs(run.head.inbox or {}) do
    if is_wanted[signal.name] and not record.signal then
      record.signal, record.value = signal.name, signal.value
    else
      inbox[#inbox + 1] = signal
    end
  end
  record.ended = record.signal and clock.now(run.store.node) or end_of_wait(run, record)
  local changes = { inbox = inbox[1] and inbox or false, awaited = not record.ended and call.signals }
  return writes.noted(run, call, record, writes.change_head(run, changes, function(t)
    writes.write(t, run, call, record)
    if not record.ended then
      writes.snooze(t, run, record.due)
    end
  end))
end

return ACTIONS
