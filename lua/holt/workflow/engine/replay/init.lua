--- Replay: call a workflow's function from the top, answer its calls from the run's records, and tell what is to be done next.
-- Pure: it neither waits nor writes.
--
-- The function runs in a coroutine of its own, in which nothing may wait. A call without a finished record yields. The worker does what
-- the call asks for, adds the record and resumes; or it drops the coroutine, which no `pcall` of the function can prevent.
-- @module holt.workflow.engine.replay
local abandonment = require("holt.workflow.engine.replay.abandonment")
local attempted = require("holt.workflow.store.attempted")
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local determinism = require("holt.workflow.engine.replay.determinism")
local errors = require("holt.errors")
local history = require("holt.workflow.engine.calls.history")
local invoke = require("holt.script.invoke")
local options = require("holt.util.options")
local passing = require("holt.workflow.engine.replay.passing")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

local OTHER_WORDS = { again = "w:again", raised = "an error" }
local OWN = debug.getinfo(1, "S").source:match("^(.*)workflow")

---What a run does next. Beside the kinds of steps: `join`, `again`; `abandon` its open children and jobs; `end`; `raised`; `stuck`.
---@class holt.workflow.Call
---@field kind string
---@field name? string
---@field label? string Names the place at which a cancel can be raised.
---@field f? function
---@field seconds? number
---@field at? number
---@field signals? string[]
---@field target? any A workflow or a queue.
---@field input? any
---@field options? any Of a child, a job or a fan-out.
---@field branches? holt.workflow.Call[] The calls that began children and jobs which have not ended. A `deadline` has all of its join.
---@field state? "done"|"failed"|"canceled"
---@field value? string
---@field error? any
---@field is_misfit? boolean The code does not fit the records, or has an impurity.
---@field passed? string Of a misfit: the attempted step that the code passes over.
---@field raised? holt.Error With the state `canceled`: the error of the script that has ended the function.
---@field early_error? string With `raised`: names a record that the code has not reached.

---@class holt.workflow.Replay
---@field f function
---@field run holt.workflow.Run
---@field thread thread
---@field used table<string, true> The names of its calls so far.
---@field unvisited integer Records that no call has named yet; those of undos count until the function has ended.
---@field undone integer Records of the undos so far.
---@field undos holt.workflow.Call[]
---@field branches holt.workflow.Call[]
---@field guessed_loops? integer[] See holt.workflow.engine.replay.unsorted.
---@field guards? string[] The names for which `w:began` has said false.
---@field new_guards? string[] Those after the last record, until the worker has seen them. A false `w:has` there only creates the list.
---@field unrecorded? string[] The names for which `w:has` has said false after the last record.
---@field assumed? string A call that counts as begun.
---@field assumed_record? string A call for which `w:has` says true.
---@field has_read_version? boolean The code has read `w.version`. This is watched only in an older run, or after a lost lease.
---@field impurity? holt.workflow.Impurity It ends the replay.
---@field tolerated? holt.workflow.Impurity The first one of an older run that no guard keeps from new runs.
---@field is_canceled? boolean
---@field ending holt.workflow.Call|false
local Replay = {}
Replay.__index = Replay

local Run = history.Run
tables.assign(Run, (require("holt.workflow.engine.calls.branches")))
tables.assign(Run, (require("holt.workflow.engine.calls.steps")))
tables.assign(Run, (require("holt.workflow.engine.calls.waits")))

---@param input? any
function Run:again(input)
  local replay = history.enter(self, "again")
  while true do
    history.heed_cancel(replay, "\0")
    coroutine.yield({ kind = "again", label = "\0", input = input })
  end
end

---@param list string[]|nil
---@param name string
---@return string[]
local function with(list, name)
  list = list or {}
  list[#list + 1] = name
  return list
end

---@param name string
---@return boolean
function Run:has(name)
  if getmetatable(self) ~= Run then
    error("has is a method: call it with a colon, w:has(…)", 2)
  end
  local replay = self.replay
  local is_recorded = replay.run.records[checks.name("w:has", "the name of a step", name)] ~= nil or name == replay.assumed_record
  if replay.unvisited == 0 and not is_recorded then
    replay.new_guards, replay.unrecorded = replay.new_guards or {}, with(replay.unrecorded, name)
  end
  return is_recorded
end

---@param name string
---@return boolean
function Run:began(name)
  if getmetatable(self) ~= Run then
    error("began is a method: call it with a colon, w:began(…)", 2)
  end
  local replay = self.replay
  local run = replay.run
  if run.records[checks.name("w:began", "the name of a step", name)] or attempted.find(run, name) then
    return true
  elseif name == replay.assumed or passing.is_canceled_at(run, name) then
    return true
  end
  replay.guards = with(replay.guards, name)
  if replay.unvisited == 0 then
    replay.new_guards = with(replay.new_guards, name)
  end
  return false
end

options.count_arguments(Run, "w")

---"file:line" of the place that the function has reached.
---@return string
function Replay:line()
  if self.impurity then -- The function may have caught the error, and gone on.
    return self.impurity.line
  end
  for level = 0, math.maxinteger do
    local frame = debug.getinfo(self.thread, level, "Sl")
    if not frame then
      break
    elseif frame.currentline > 0 and frame.source:sub(1, #OWN) ~= OWN then
      return ("%s:%d"):format(frame.short_src, frame.currentline)
    end
  end
  local info = debug.getinfo(self.f, "S")
  return ("%s:%d"):format(info.short_src, info.lastlinedefined)
end

---The local variables of the function and of what it has called, while it waits for a call.
---@return { name: string, value: any }[]
function Replay:locals()
  local list, level = {}, 0
  while coroutine.status(self.thread) == "suspended" and debug.getinfo(self.thread, level, "") do
    for i = 1, debug.getinfo(self.thread, level, "S").source:sub(1, #OWN) ~= OWN and math.maxinteger or 0 do
      local name, value = debug.getlocal(self.thread, level, i)
      if not name then
        break
      end
      if name:sub(1, 1) ~= "(" then
        list[#list + 1] = { name = name, value = value }
      end
    end
    level = level + 1
  end
  return list
end

---Words for a call: "step 'charge'".
---@param call holt.workflow.Call|holt.StepInfo|holt.workflow.Note
---@return string
function M.words(call)
  if history.WORDS[call.kind] then
    return ("%s '%s'"):format(history.WORDS[call.kind], call.name)
  elseif call.kind == "join" then
    return ("the join of '%s'"):format(call.name)
  end
  return OTHER_WORDS[call.kind] or "its end"
end

-- The oldest record that the function has passed over, and that no operator has skipped.
---@param self holt.workflow.Replay
---@param may_undo boolean The run fails or is canceled, so the records of its undos are in order.
---@return holt.workflow.Call|nil
local function first_passed(self, may_undo)
  local records, first, place = self.run.records, nil, math.maxinteger
  for name, record in pairs(records) do
    local owner = record.undo or name
    local is_reached = self.used[owner]
    if record.undo or record.kind == "undo" then
      is_reached = is_reached and may_undo
    end
    if not is_reached and not record.is_skipped and record.place < place then
      first, place = { kind = record.kind, name = name }, record.place
    end
  end
  return first
end

-- The function has come to `call`, but has passed over a record. After an error that says nothing of whether the code fits.
---@param call holt.workflow.Call
---@param passed holt.workflow.Call
---@return holt.workflow.Call
local function too_early(call, passed)
  local raised = call.kind == "raised" and call.error or call.raised
  if raised then
    local text = ("the code raises an error (%s) before the recorded %s"):format(store.text_of(raised), M.words(passed))
    return { kind = "raised", error = raised, early_error = text }
  end
  local text = ("the code reaches %s before the recorded %s"):format(M.words(call), M.words(passed))
  return { kind = "stuck", is_misfit = true, error = text }
end

---@param self holt.workflow.Replay
---@param raised any
---@return holt.Error
local function error_of(self, raised)
  local text = errors.text(raised)
  local err = raised
  if not errors.is(raised) then
    err = errors.new("script_error", text:find(":%d+: ") and text or self:line() .. ": " .. text, { raised = raised })
  end
  if err.code == "cannot_block" then
    err = errors.new("script_error", self:line() .. ": a call that waits is outside a step; put it into w:step")
  end
  err.traceback = err.traceback or debug.traceback(self.thread)
  return err
end

-- How the function has ended. With a cancel, a function that cannot end well is canceled.
---@param self holt.workflow.Replay
---@param has_returned boolean
---@param value any
---@param why any
---@return holt.workflow.Call
local function ending_of(self, has_returned, value, why)
  local canceled = self.run.head.cancel and { kind = "end", state = "canceled", error = self.run.head.cancel }
  if canceled and not has_returned and not self.is_canceled then
    return tables.merged(canceled, { raised = error_of(self, value) })
  elseif self.is_canceled or not has_returned then
    return canceled or { kind = "raised", error = error_of(self, value) }
  elseif value == nil and why ~= nil then
    return { kind = "end", state = "failed", error = store.text_of(why) }
  elseif value == false and invoke.is_reason(why) then
    local mends = "return nil and the reason to fail and run the undos, or false alone to be done"
    return canceled or { kind = "stuck", error = "its function " .. invoke.describe_ambiguity(store.text_of(why), mends) }
  end
  local bytes, err = store.pack(value)
  return bytes and { kind = "end", state = "done", value = bytes, input = value } or canceled
    or { kind = "stuck", error = "its result: " .. assert(err).message }
end

---The newest undo that has no record.
---@return holt.workflow.Call|nil
function Replay:next_undo()
  while self.undos[1] and self.run.records[self.undos[#self.undos].name] do
    self.undos[#self.undos] = nil
  end
  return self.undos[#self.undos]
end

-- What comes next in a run that has failed or is canceled: its children and jobs end, and then its undos run.
---@param self holt.workflow.Replay
---@param ending holt.workflow.Call
---@return holt.workflow.Call
local function unwind(self, ending)
  local abandon = abandonment.next(self, ending.state --[[@as any]])
  if abandon then
    return abandon
  end
  return self:next_undo() or ending
end

---Words for code that has come to `call`, and has passed over this attempted step.
---@param call holt.workflow.Call
---@param note holt.workflow.Note
---@return string
function M.passing_words(call, note)
  return ("the code reaches %s and passes over %s, which has begun and may have had its effect"):format(M.words(call), M.words(note))
end

-- A misfit, if the code may not pass over the attempts that it has passed over.
---@param self holt.workflow.Replay
---@param call holt.workflow.Call
---@param is_unwinding boolean
---@return holt.workflow.Call|nil
local function refuse_passing(self, call, is_unwinding)
  local undo, step = passing.missed_undo(self)
  if undo and is_unwinding then
    local text = "step '%s' has begun, but the code ends without its undo '%s'"
    return { kind = "stuck", is_misfit = true, passed = step, error = text:format(step, undo) }
  end
  local is_strict = self.run.workflow and self.run.workflow._is_strict
  local note = call.kind ~= "raised" and not call.raised and passing.step(self, not is_strict)
  if note then
    local text = M.passing_words(call, note)
    if not passing.step(self, true) then -- An announced step may not be passed over in any workflow.
      text = text .. "; to insert a step before it, give the workflow strict = false"
    end
    return { kind = "stuck", is_misfit = true, passed = note.undo or note.name, error = text }
  end
end

---What the run does next. The same call comes again until its record is there.
---@return holt.workflow.Call
function Replay:next()
  local call = self.ending
  if not call then
    local ok, value, why = determinism.resume(self)
    if self.impurity then
      self.ending = { kind = "stuck", is_misfit = true, error = self.impurity.error }
    elseif coroutine.status(self.thread) == "dead" or self.is_canceled then
      self.ending = ending_of(self, ok, value, why)
    elseif type(value) ~= "table" or not value.kind then
      self.ending = { kind = "raised", error = errors.new("script_error", self:line() .. ": the function of a workflow cannot yield") }
    end
    call = self.ending or value
  end
  local state = call.state
  local is_unwinding = state == "failed" or state == "canceled"
  if self.unvisited > 0 and not call.is_misfit then
    local meets_cancel = call.label ~= nil and self.run.head.cancel ~= nil
    local may_undo = is_unwinding or meets_cancel
    local expected = may_undo and self.undone or 0
    local passed = self.unvisited > expected and first_passed(self, may_undo)
    if passed then
      return too_early(call, passed)
    end
  end
  local misfit = self.run.head.attempted and call.kind ~= "stuck" and refuse_passing(self, call, is_unwinding)
  if misfit then
    return misfit
  end
  return is_unwinding and unwind(self, call) or call
end

-- The class of a `w` that notes when its version is read.
local WATCHED = { __metatable = Run }

function WATCHED.__index(w, key)
  if key ~= "version" then
    return Run[key]
  end
  w.replay.has_read_version = true
  return w.replay.run.version
end

---@param f function
---@param run holt.workflow.Run It has a version.
---@return holt.workflow.Replay
function M.new(f, run)
  local self = setmetatable({ f = f, run = run, used = core.new_table(0, store.FEW_STEPS), unvisited = run.count, undone = 0, undos = {},
    branches = {}, is_canceled = false, ending = false }, Replay)
  local w = setmetatable({ id = run.id, version = run.version, tenant = run.tenant, replay = self }, Run)
  if run.head.lost or determinism.is_older(run) then
    setmetatable(w, WATCHED).version = nil
  end
  self.thread = coroutine.create(function()
    return f(w, (store.unpack(run.head.input)))
  end)
  return self
end

return M
