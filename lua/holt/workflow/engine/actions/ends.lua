--- What a worker does when the function of a run has come to an end, or to the end of a round.
-- @module holt.workflow.engine.actions.ends
local archive = require("holt.workflow.store.archive")
local figures = require("holt.workflow.figures")
local lateness = require("holt.workflow.engine.waits.lateness")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local trace = require("holt.trace")
local unread = require("holt.workflow.store.unread")
local writes = require("holt.workflow.engine.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

---@param run holt.workflow.LeasedRun
---@param next_round { input: string, trace?: string } Without `trace`, the head keeps its own.
---@param is_too_large? boolean For the archive.
---@return any ...
local function end_round(run, next_round, is_too_large)
  local changes = { input = next_round.input, version = run.workflow.version, keep = run.workflow.keep, round = (run.head.round or 0) + 1,
    attempted = false, lost = false, next_step = false, trace = next_round.trace, round_began = lateness.of_next_round(run) or false }
  return writes.change_head(run, changes, function(t)
    store.drop_records(t, run, "again")
    if run.workflow.archive then
      archive.put(t, run.workflow.archive, run, { state = "again" }, is_too_large)
    end
    t:snooze(run.job, 0)
  end)
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param ending any
---@param is_too_large? boolean For the archive.
local function write_end(t, run, ending, is_too_large)
  store.finish(t, run, ending, run.workflow.keep)
  if run.workflow.archive then
    archive.put(t, run.workflow.archive, run, ending, is_too_large)
  end
  t:ack(run.job)
end

---@param run holt.workflow.LeasedRun
---@param ending any
---@param is_too_large? boolean For the archive.
---@return any ...
local function end_run(run, ending, is_too_large)
  if run.head.parent or run.has_branches then -- These ends read.
    return writes.commit(run, true, function(t) write_end(t, run, ending, is_too_large) end)
  end
  return writes.commit_blind(run, write_end, ending, is_too_large)
end

-- The next round begins a trace, or an endless loop would be one endless trace.
---@param run holt.workflow.LeasedRun
---@param input string
---@return any ok
---@return any err
local function end_traced_round(run, input)
  local former, start = run.head, spans.next_round(run)
  local ok, err = archive.fitting(end_round, run, { input = input, trace = start.context })
  if ok then
    spans.ended(run, { state = "again" }, former)
    start:finish()
  end
  return ok, err
end

function ACTIONS.again(run, call)
  local input, err = store.pack(call.input)
  if not input then
    return writes.stick_at(run, call, "its input: " .. assert(err).message)
  elseif trace.is_on then
    return end_traced_round(run, input)
  end
  return archive.fitting(end_round, run, { input = input, trace = run.new_trace })
end

ACTIONS["end"] = function(run, call)
  local ok, err = archive.fitting(end_run, run, call)
  if ok then
    figures.ended(run.store.node, run.store.name, call.state)
    unread.report(run)
    if run.worker.is_sampled then
      spans.ended(run, call --[[@as holt.workflow.Ending]], run.head)
    end
  end
  return ok, err
end

function ACTIONS.raised(_, call)
  error(call.error, 0)
end

return ACTIONS
