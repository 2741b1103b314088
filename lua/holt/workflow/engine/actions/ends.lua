--- What a worker does when the function of a run has come to an end, or to the end of a round.
-- @module holt.workflow.engine.actions.ends
local figures = require("holt.workflow.figures")
local store = require("holt.workflow.store")
local unread = require("holt.workflow.store.unread")
local writes = require("holt.workflow.engine.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

function ACTIONS.again(run, call)
  local input, err = store.pack(call.input)
  if not input then
    return writes.stick_at(run, call, "its input: " .. assert(err).message)
  end
  local changes = { input = input, version = run.workflow.version, round = (run.head.round or 0) + 1, attempted = false, lost = false }
  return writes.change_head(run, changes, function(t)
    store.drop_records(t, run, "again")
    t:snooze(run.job, 0)
  end)
end

ACTIONS["end"] = function(run, call)
  local ok, err = writes.commit(run, true, function(t)
    store.finish(t, run, call --[[@as any]], run.workflow.keep)
    t:ack(run.job)
  end)
  if ok then
    figures.ended(run.store.node, run.store.name, call.state)
    unread.report(run)
  end
  return ok, err
end

function ACTIONS.raised(_, call)
  error(call.error, 0)
end

return ACTIONS
