--- Replay: call a workflow's function from the top, answer its calls from the run's records, and tell what is to be done next.
-- Pure: it neither waits nor writes.
--
-- The function runs in a coroutine of its own, in which nothing may wait. A call without a finished record yields. The worker does what
-- the call asks for, adds the record and resumes; or it drops the coroutine, which no `pcall` of the function can prevent.
-- @module holt.workflow.replay
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")
local store = require("holt.workflow.store")

local M = {}

local WAIT_RULES = { timeout = { "seconds" } }
local WORDS = { step = "step", txn = "transaction", sleep = "sleep", wait = "wait", child = "child", job = "job", undo = "undo" }
local OWN = debug.getinfo(1, "S").source:match("^(.*)workflow")

---What a run does next. Beside the kinds of steps: `join`, `again`; `abandon` its open children and jobs; `end`; `raised`; `stuck`.
---@class holt.workflow.Call
---@field kind string
---@field name? string
---@field label? string Names the place at which a cancel can be raised.
---@field f? function
---@field seconds? number
---@field signals? string[]
---@field target? any A workflow or a queue.
---@field input? any
---@field options? holt.StartOptions
---@field branches? holt.workflow.Call[] The calls that began children and jobs which have not ended.
---@field state? "done"|"failed"|"canceled"
---@field value? string
---@field error? any
---@field is_misfit? boolean The code does not fit the records.

---@class holt.workflow.Replay
---@field f function
---@field run holt.workflow.Run
---@field thread thread
---@field used table<string, true> The names of its calls so far.
---@field unvisited integer Records that no call has named yet; those of undos count until the function has ended.
---@field undone integer Records of the undos so far.
---@field undos holt.workflow.Call[]
---@field branches holt.workflow.Call[]
---@field is_canceled? boolean
---@field ending? holt.workflow.Call
local Replay = {}
Replay.__index = Replay

local Run, Branch = {}, {}
Run.__index = Run

--- Inside the function ------------------------------------------------------------------------------------------------

---@param w table
---@param method string
---@return holt.workflow.Replay
local function enter(w, method)
  if getmetatable(w) ~= Run then
    error(("%s is a method: call it with a colon, w:%s(…)"):format(method, method), 3)
  elseif coroutine.running() ~= w.replay.thread then
    arguments.refuse("w:" .. method, "only the workflow's function itself can call this; a step, a task or another coroutine cannot")
  end
  return w.replay
end

-- Claim the name of a call, and give its record.
---@param self holt.workflow.Replay
---@param method string
---@param call holt.workflow.Call
---@return holt.workflow.Record|nil
local function visit(self, method, call)
  local name = checks.name("w:" .. method, "the name of a step", call.name)
  if self.used[name] then
    arguments.refuse("w:" .. method, "this run has used the name '%s' already; in a loop, add the number of the round to the name", name)
  end
  local record = self.run.records[name]
  self.used[name], call.label = true, name
  if record and record.kind ~= call.kind then
    coroutine.yield({ kind = "stuck", is_misfit = true,
      error = ("'%s' is recorded as a %s, but the code has it as a %s"):format(name, WORDS[record.kind], WORDS[call.kind]) })
  end
  return record
end

---@param self holt.workflow.Replay
---@param label string
local function heed_cancel(self, label)
  if self.is_canceled then -- the function has caught the error
    coroutine.yield(false)
  elseif self.run.head.canceled_at == label then
    self.is_canceled = true
    error(errors.new("canceled", self.run.head.cancel), 0)
  end
end

-- The record of a call, once the call has finished. The call of a child or job has finished when that has begun.
---@param w table
---@param method string
---@param call holt.workflow.Call
---@return holt.workflow.Record
local function recorded(w, method, call)
  local self = enter(w, method)
  local record = visit(self, method, call)
  self.unvisited = self.unvisited - (record and 1 or 0)
  while not (record and (record.ended or record.id)) or self.is_canceled do
    heed_cancel(self, call.label)
    coroutine.yield(call)
    record = self.run.records[call.name]
  end
  return record
end

---@param record holt.workflow.Record
---@return any ...
local function results_of(record)
  if record.error then
    return nil, record.error
  end
  return store.unpack(record.value)
end

for _, kind in ipairs({ "step", "txn" }) do
  Run[kind] = function(self, name, f)
    enter(self, kind)
    arguments.expect("w:" .. kind, f, "function", "a name and a function")
    return results_of(recorded(self, kind, { kind = kind, name = name, f = f }))
  end
end

---@param name string
---@param f function
function Run:undo(name, f)
  local replay, call = enter(self, "undo"), { kind = "undo", name = name, f = f }
  arguments.expect("w:undo", f, "function", "a name and a function")
  replay.undone = replay.undone + (visit(replay, "undo", call) and 1 or 0)
  replay.undos[#replay.undos + 1], call.label = call, nil
end

---@param name string
---@param seconds number
function Run:sleep(name, seconds)
  enter(self, "sleep")
  if type(seconds) ~= "number" or seconds ~= seconds then
    arguments.refuse("w:sleep", "expected a name and a number of seconds, got %s", tostring(seconds))
  end
  recorded(self, "sleep", { kind = "sleep", name = name, seconds = seconds })
end

---@param name string
---@param signals? string|table A name, a list of names, or the options.
---@param opts? { timeout?: number }
---@return string|nil signal
---@return any value
function Run:wait(name, signals, opts)
  enter(self, "wait")
  if type(signals) == "table" and signals.timeout and not signals[1] and opts == nil then
    signals, opts = nil, signals --[[@as any]]
  end
  local list = type(signals) == "table" and signals or { signals == nil and name or signals }
  for i = 1, math.max(1, #list) do
    checks.name("w:wait", "the name of a signal", list[i])
  end
  local timeout = options.check("w:wait", opts, WAIT_RULES).timeout
  local record = recorded(self, "wait", { kind = "wait", name = name, signals = list, seconds = timeout })
  return record.signal, store.unpack(record.value)
end

---@param w table
---@param method string
---@param call holt.workflow.Call
---@return holt.Branch
local function branch(w, method, call)
  call.options = checks.start_options("w:" .. method, call.options, false)
  local record = recorded(w, method, call)
  table.insert(w.replay.branches, call)
  return setmetatable({ id = record.id, call = call, replay = w.replay }, Branch)
end

---@param name string
---@param workflow holt.Workflow
---@param input? any
---@param opts? holt.StartOptions
---@return holt.Branch
function Run:start(name, workflow, input, opts)
  checks.handle("w:start", workflow, "workflow", enter(self, "start").run.store.node)
  return branch(self, "start", { kind = "child", name = name, target = workflow, input = input, options = opts })
end

for _, method in ipairs({ "put", "job" }) do
  Run[method] = function(self, name, queue, body, opts)
    checks.handle("w:" .. method, queue, "queue", enter(self, method).run.store.node)
    arguments.refuse_if("w:" .. method, body == nil and "the body of the job is nil; for an empty body, pass holt.null")
    local begun = branch(self, method, { kind = "job", name = name, target = queue, input = body, options = opts })
    if method == "put" then
      return begun
    end
    return self:join(begun)
  end
end

-- Those of these children and jobs that have not ended.
---@param self holt.workflow.Replay
---@param calls holt.workflow.Call[]
---@return holt.workflow.Call[]
local function still_open(self, calls)
  local open = {}
  for _, call in ipairs(calls) do
    open[#open + 1] = not self.run.records[call.name].ended and call or nil
  end
  return open
end

---@param given table
---@return any result
---@return string? why
function Run:join(given)
  local replay, is_list, calls = enter(self, "join"), type(given) == "table" and getmetatable(given) == nil, {}
  for i, each in ipairs(is_list and given or { given or false }) do
    if getmetatable(each) ~= Branch or each.replay ~= replay then
      arguments.refuse("w:join", "expected what w:start or w:put of this run has returned, or a list of that; got %s", type(each))
    end
    calls[i] = each.call
  end
  repeat
    for _, call in ipairs(replay.run.head.canceled_at and calls or {}) do -- the cancel has ended them meanwhile
      heed_cancel(replay, "\0" .. call.name)
    end
    local open = still_open(replay, calls)
    if open[1] then
      coroutine.yield({ kind = "join", name = open[1].name, label = "\0" .. open[1].name, branches = open })
    end
  until not open[1]
  local results = {}
  for i, call in ipairs(calls) do
    local record = replay.run.records[call.name]
    if record.error then
      return nil, is_list and ("%s: %s"):format(call.name, record.error) or record.error
    end
    local result = store.unpack(record.value)
    results[i] = result == nil or result
  end
  if is_list then
    return results
  end
  return results[1]
end

---@param input? any
function Run:again(input)
  local replay = enter(self, "again")
  while true do
    heed_cancel(replay, "\0")
    coroutine.yield({ kind = "again", label = "\0", input = input })
  end
end

options.count_arguments(Run, "w")

--- Outside ------------------------------------------------------------------------------------------------------------

---"file:line" of the place that the function has reached.
---@return string
function Replay:line()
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
      list[#list + 1] = name:sub(1, 1) ~= "(" and { name = name, value = value } or nil
    end
    level = level + 1
  end
  return list
end

---Words for a call: "step 'charge'".
---@param call holt.workflow.Call|holt.StepInfo
---@return string
function M.words(call)
  return WORDS[call.kind] and ("%s '%s'"):format(WORDS[call.kind], call.name) or call.kind == "again" and "w:again"
    or call.kind == "join" and ("the join of '%s'"):format(call.name) or call.kind == "raised" and "an error" or "its end"
end

-- The function has come to `call`, but has passed over records.
---@param self holt.workflow.Replay
---@param call holt.workflow.Call
---@return holt.workflow.Call
local function misfit(self, call)
  local first
  for _, step in ipairs(store.steps(self.run, 0)) do
    if not first and (not self.used[step.name] or step.kind == "undo" and call.state ~= "failed" and call.state ~= "canceled") then
      first = step
    end
  end
  local reached = call.kind == "raised" and ("raises an error (%s)"):format(store.text_of(call.error)) or "reaches " .. M.words(call)
  return { kind = "stuck", is_misfit = true, error = ("the code %s before the recorded %s"):format(reached, M.words(first)) }
end

---@param self holt.workflow.Replay
---@param raised any
---@return holt.Error
local function error_of(self, raised)
  local text = errors.text(raised)
  local err = errors.is(raised) and raised or errors.new("script_error", text:find(":%d+: ") and text or self:line() .. ": " .. text)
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
  if self.is_canceled or not has_returned then
    return canceled or { kind = "raised", error = error_of(self, value) }
  elseif value == nil and why ~= nil then
    return { kind = "end", state = "failed", error = store.text_of(why) }
  end
  local bytes, err = store.pack(value)
  return bytes and { kind = "end", state = "done", value = bytes, input = value } or canceled
    or { kind = "stuck", error = "its result: " .. assert(err).message }
end

-- What comes next in a run that has failed or is canceled: its children and jobs end, and then its undos run.
---@param self holt.workflow.Replay
---@param ending holt.workflow.Call
---@return holt.workflow.Call
local function unwind(self, ending)
  self.branches = still_open(self, self.branches)
  if self.branches[1] then
    return { kind = "abandon", branches = self.branches, state = ending.state }
  end
  while self.undos[1] and self.run.records[self.undos[#self.undos].name] do
    self.undos[#self.undos] = nil
  end
  return self.undos[#self.undos] or ending
end

---What the run does next. The same call comes again until its record is there.
---@return holt.workflow.Call
function Replay:next()
  local call = self.ending
  if not call then
    local ok, value, why = core.unblockable(coroutine.resume, self.thread)
    if coroutine.status(self.thread) == "dead" or self.is_canceled then
      self.ending = ending_of(self, ok, value, why)
    elseif type(value) ~= "table" or not value.kind then
      self.ending = { kind = "raised", error = errors.new("script_error", self:line() .. ": the function of a workflow cannot yield") }
    end
    call = self.ending or value
  end
  local is_unwinding = call.state == "failed" or call.state == "canceled"
  if not call.is_misfit and self.unvisited > ((is_unwinding or call.label and self.run.head.cancel) and self.undone or 0) then
    return misfit(self, call)
  end
  return is_unwinding and unwind(self, call) or call
end

---@param f function
---@param run holt.workflow.Run It has a version.
---@return holt.workflow.Replay
function M.new(f, run)
  local self = setmetatable({ f = f, run = run, used = {}, unvisited = run.count, undone = 0, undos = {}, branches = {} }, Replay)
  local w = setmetatable({ id = run.id, version = run.version, replay = self }, Run)
  self.thread = coroutine.create(function()
    return f(w, (store.unpack(run.head.input)))
  end)
  return self
end

return M
