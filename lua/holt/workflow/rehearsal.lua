--- Replays that do no step, and only find out whether code fits: before a reload, and at each step of a simulated run.
-- @module holt.workflow.rehearsal
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local replays = require("holt.workflow.replay")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

local SAMPLE, SAMPLE_SECONDS = 1000, 3
local LATER = 400 * 86400 + 3723 -- seconds by which the clock of a simulated replay is ahead

--- Before a reload ----------------------------------------------------------------------------------------------------

-- Raises the error of a read.
---@param workflow holt.workflow.Handle
---@return string|nil problem
---@return string? note
local function first_misfit(workflow)
  local note
  local deadline, counts, place = core.now() + SAMPLE_SECONDS, assert(workflow.store.jobs:counts({ timeout = SAMPLE_SECONDS })), 0
  local stride = (counts.ready + counts.leased + counts.delayed + counts.waiting) // SAMPLE + 1
  for job in workflow.store.jobs:jobs() do
    place = place + 1
    local run = place % stride == 0 and store.load(workflow.store, job.id)
    if run and (run.version or 0) > workflow.version then
      note = ("workflow '%s': run '%s' has version %d; this node, with version %d, leaves such runs to newer code")
        :format(workflow.name, run.id, run.version, workflow.version)
    elseif run and run.count > 0 then
      local replay = replays.new(workflow.f, run)
      local call = replay:next()
      if call.is_misfit then
        return ("%s: run '%s' of workflow '%s' would be stuck: %s. Keep the old steps for such runs, with `if w.version <= %d`, and raise "
          .. "the option 'version'"):format(replay:line(), run.id, workflow.name, call.error, run.version)
      end
    end
    if core.now() > deadline then
      break
    end
  end
  return nil, note
end

---Replay a sample of the open runs with new code. Raises an error if the code does not fit one of them.
---@param workflow holt.workflow.Handle
---@return string|nil note Of runs that could not be read, or need newer code.
function M.check_fit(workflow)
  local has_returned, found, note = pcall(first_misfit, workflow) ---@type boolean, any, string?
  if has_returned and found then
    error(errors.new("stuck", found), 0)
  elseif not has_returned and errors.is(found) and found.code == "canceled" then
    error(found, 0)
  end
  return not has_returned and ("workflow '%s': the new code was not checked against the open runs: %s")
    :format(workflow.name, errors.text(found)) or note
end

--- In a simulation ----------------------------------------------------------------------------------------------------

local is_alike ---@type fun(a: any, b: any, seen: table): boolean

-- The name of a local variable that two closures of one function see with different values.
---@param a function
---@param b function
---@param seen table
---@return string|nil
local function differing_local(a, b, seen)
  for i = 1, debug.getinfo(a, "u").nups do
    local name, value = debug.getupvalue(a, i)
    if not is_alike(value, select(2, debug.getupvalue(b, i)), seen) then
      return name
    end
  end
end

-- Objects, which have a metatable, count as alike.
function is_alike(a, b, seen)
  if rawequal(a, b) or a ~= a and b ~= b or seen[a] then
    return true
  elseif type(a) ~= type(b) or type(a) == "string" or type(a) == "number" or type(a) == "boolean" then
    return false
  end
  seen[a] = true
  if type(a) == "function" then
    return not differing_local(a, b, seen)
  end
  return type(a) ~= "table" or getmetatable(a) ~= nil or tables.equal(a, b, function(x, y) return is_alike(x, y, seen) end)
end

-- What a replay of the same run comes to, on another day.
---@param live holt.workflow.Replay
---@return holt.workflow.Call call
---@return { name: string, value: any }[] locals
local function replay_later(live)
  local time = os.time
  local _ <close> = defer(function() rawset(os, "time", time) end)
  rawset(os, "time", function(date) return date and time(date) or time() + LATER end)
  local replay = replays.new(live.f, live.run)
  return replay:next(), replay:locals()
end

---Raise an error unless a replay from the top comes to the same call as the function that has run on.
---@param live holt.workflow.Replay
---@param call holt.workflow.Call
function M.check_repeatable(live, call)
  if call.kind == "stuck" or call.kind == "raised" then
    return
  end
  local again, locals = replay_later(live)
  local variable, problem = call.f and again.f and differing_local(call.f, again.f, {}), nil
  for i, own in ipairs(live:locals()) do
    variable = variable or locals[i] and not is_alike(own.value, locals[i].value, {}) and own.name or nil
  end
  if again.is_misfit then
    problem = again.error
  elseif again.kind ~= call.kind or again.name ~= call.name or again.state ~= call.state then
    problem = ("the code reaches %s in place of %s"):format(replays.words(again), replays.words(call))
  elseif variable then
    problem = ("%s sees another value in the variable '%s'"):format(replays.words(call), variable)
  elseif not is_alike(call.input, again.input, {}) then
    problem = call.kind == "end" and "its result differs" or ("%s gets another input"):format(replays.words(call))
  end
  if problem then
    error(("%s: workflow '%s' is not repeatable: in a replay of run '%s' %s. Read clocks, random numbers and shared objects inside steps, "
      .. "and use only what steps return"):format(live:line(), live.run.store.name, live.run.id, problem), 0)
  end
end

return M
