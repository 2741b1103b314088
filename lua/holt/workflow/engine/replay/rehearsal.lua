--- At each step of a simulated run, a second replay finds out whether the function is deterministic.
-- @module holt.workflow.engine.replay.rehearsal
local core = require("holt.core")
local defer = require("holt.util.defer")
local replays = require("holt.workflow.engine.replay")
local tables = require("holt.util.tables")

local M = {}

local IS_SCALAR = { string = true, number = true, boolean = true }
local NOT_REPEATABLE = "%s: workflow '%s' is not repeatable: in a replay of run '%s' %s"
local ADVICE = ". Read clocks, random numbers and shared objects inside steps, and use only what steps return"
local LATER = 400 * 86400 + 3723 -- seconds by which the clock of a simulated replay is ahead

local is_alike ---@type fun(a: any, b: any, seen: table): boolean

-- The name of a local variable that two closures of one function see with different values.
---@param a function
---@param b function
---@param seen table
---@return string|nil
local function differing_local(a, b, seen)
  if a == os.time then -- The replay has another function in its place.
    return nil
  end
  for i = 1, debug.getinfo(a, "u").nups do
    local name, value = debug.getupvalue(a, i)
    if not is_alike(value, select(2, debug.getupvalue(b, i)), seen) then
      return name
    end
  end
end

-- Objects, which have a metatable, count as alike.
function is_alike(a, b, seen)
  local are_nan = a ~= a and b ~= b
  if rawequal(a, b) or are_nan or seen[a] then
    return true
  elseif type(a) ~= type(b) or IS_SCALAR[type(a)] then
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
  if live.impurity then -- The error of a task fails the simulation, and the run gets stuck as it does on a real node.
    core.go(error, NOT_REPEATABLE:format(live:line(), live.run.store.name, live.run.id, call.error), 0)
  end
  if call.kind == "stuck" or call.kind == "raised" then
    return
  end
  local again, locals = replay_later(live)
  local variable, problem = call.f and again.f and differing_local(call.f, again.f, {}), nil
  for i, own in ipairs(live:locals()) do
    if not variable and locals[i] and not is_alike(own.value, locals[i].value, {}) then
      variable = own.name
    end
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
    error(NOT_REPEATABLE:format(live:line(), live.run.store.name, live.run.id, problem .. ADVICE), 0)
  end
end

return M
