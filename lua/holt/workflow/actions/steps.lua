--- What a worker does for the calls that run a function of the script: steps, transactions and undos.
-- @module holt.workflow.actions.steps
local clock = require("holt.cluster.clock")
local errors = require("holt.errors")
local replays = require("holt.workflow.replay")
local store = require("holt.workflow.store")
local writes = require("holt.workflow.writes")

---@type table<string, holt.workflow.Action>
local ACTIONS = {}

-- Fill a record with the results of a step's function. Else give the failure, or why the run is stuck.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@param ... any
---@return holt.Error|string|nil failure
---@return string|nil problem
local function fill(run, call, record, ...)
  local first, why = ...
  if first == nil and why ~= nil then
    local text = ("%s: %s"):format(replays.words(call), errors.is(why) and why.message or store.text_of(why))
    return errors.is(why) and errors.new(why.code, text) or text
  end
  record.ended = clock.now(run.store.node)
  if call.kind ~= "undo" then
    local bytes, err = store.pack(...)
    record.value = bytes
    return nil, err and "its result: " .. err.message
  end
end

function ACTIONS.step(run, call)
  local record = writes.new_record(run, call)
  local failure, problem = fill(run, call, record, call.f())
  if problem then
    local _, err = writes.insist(run, function(t)
      t:fail(run.job, ("%s: %s: %s"):format(run.replay:line(), replays.words(call), problem))
    end)
    return nil, err
  elseif failure then
    return nil, failure
  end
  return writes.noted(run, call, record, writes.insist(run, function(t) writes.write(t, run, call, record) end))
end

function ACTIONS.undo(run, call)
  return ACTIONS.step(run, call)
end

function ACTIONS.txn(run, call)
  local record, failure, problem = writes.new_record(run, call), nil, nil
  local ok, err, abortion = writes.insist(run, function(t)
    failure, problem = nil, nil
    failure, problem = fill(run, call, record, call.f(t))
    if failure or problem then
      t:abort(failure or problem)
    end
    writes.write(t, run, call, record)
  end)
  if abortion and problem then
    return writes.stick_at(run, call, problem)
  elseif abortion and failure then
    return nil, failure
  elseif abortion then
    record.ended, record.value, record.error = clock.now(run.store.node), nil, store.text_of(abortion)
    ok, err = writes.insist(run, function(t) writes.write(t, run, call, record) end)
  end
  return writes.noted(run, call, record, ok, err)
end

return ACTIONS
