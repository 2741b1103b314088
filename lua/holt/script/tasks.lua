--- Time and tasks: after and every, on top of the scheduler's go and gate.
-- @module holt.script.tasks
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local spawn = require("holt.script.spawn")
local terms = require("holt.script.terms")
local trace = require("holt.trace")

local M = {}

local go, sleep, now = core.go, core.sleep, core.now

local function check_seconds(what, seconds, is_zero_allowed)
  if seconds == options.api then
    error(("%s: call it with a dot, not with a colon: %s(seconds, f)"):format(what, what), 3)
  end
  arguments.expect(what, seconds, "number", "a number of seconds")
  if seconds ~= seconds or seconds < 0 or (seconds == 0 and not is_zero_allowed) then
    local bound = is_zero_allowed and "not be negative" or "be more than 0"
    error(("%s: seconds must %s, got %s"):format(what, bound, seconds), 3)
  end
end

M.check_seconds = check_seconds

---@class holt.Timer
---@field private task holt.Task
---@field private is_waiting boolean
---@field private is_over boolean
---@field private spawner holt.Spawner
---@field private series? table Of `holt.every`.
local Timer = {}
Timer.__index = Timer
Timer.__name = "holt.timer"

---Run no more. A body that runs now runs to its end. False when the timer was over already.
---@return boolean
function Timer:cancel()
  if self.is_over then
    return false
  end
  self.is_over = true
  if self.is_waiting then
    self.task:cancel()
  end
  if self.is_waiting and self.series then
    scope.remove(self.series)
  end
  return true
end

---Whether it will still run.
---@return boolean
function Timer:is_active()
  return not self.is_over
end

Timer.__close = Timer.cancel

local TIMER = scope.kind({
  name = "timer",
  is_weak = true,
  drain = function(group)
    for timer in pairs(group.members) do
      timer:cancel()
    end
  end,
  dismiss = Timer.cancel,
})

-- The timers of the top level, of its tasks and of their timers end with their run. Work under way may need the others.
local function new_timer(what, record, f, body)
  core.task_room(what, 1)
  local run = scope.current()
  local timer = setmetatable({ is_waiting = true, is_over = false }, Timer)
  timer.spawner = { what = "timer", owner = run or scope.process, scope = run, record = record }
  timer.task = core.name_task(go(body, timer), "timer", f)
  timer.spawner.term = terms.adopt(TIMER, timer)
  if run and (run.state == "preparing" or run.state == "active") then
    scope.group(run, TIMER).members[timer] = true
  elseif run then
    timer:cancel() -- set by a timer that was in the middle of its work
  end
  return timer
end

-- Wait until a timer is due, and its run active. False: it was canceled when it was due already.
local function await(timer, seconds)
  sleep(seconds)
  if timer.spawner.owner.state == "preparing" then
    timer.spawner.owner.decided:wait()
  end
  return not timer.is_over
end

---Run `f(...)` once, `seconds` from now, in a task of its own.
---@param seconds number
---@param f function
---@param ... any
---@return holt.Timer
function M.after(seconds, f, ...)
  check_seconds("holt.after", seconds, true)
  f = arguments.callable("holt.after", f)
  local count, values = select("#", ...), { ... }
  local record = records.of_script(nil, "timer", "holt.after", f, scope.current() or scope.latest)
  local run = trace.is_on and trace.bind(spawn.run) or spawn.run
  return new_timer("holt.after", record, f, function(timer)
    if await(timer, seconds) then
      timer.is_waiting, timer.is_over = false, true
      timer.spawner.task = timer.task
      run(timer.spawner, f, table.unpack(values, 1, count))
    end
  end)
end

-- The runs of a `holt.every` of the top level: after a reload its successor waits for the one under way.
local SERIES = scope.kind({
  name = "timer",
  start = function(series)
    series.formers = scope.formers(series)
  end,
  work = function(series, visit)
    return series.current and visit(series.current, "a run of holt.every(%g)", series.seconds)
  end,
})

---Run `f()` every `seconds`, in a task of its own. It never overlaps with itself: a run that takes longer than
---the interval makes the runs it covers fall away. A run that raises is reported; the next one comes all the same.
---@param seconds number
---@param f function
---@return holt.Timer
function M.every(seconds, f)
  check_seconds("holt.every", seconds, false)
  f = arguments.callable("holt.every", f)
  local series = { seconds = seconds, formers = {} }
  if (scope.context() or {}).role == "top" then
    scope.add(SERIES, series, nil, tostring(seconds))
  end
  local record = records.of_script(nil, "timer", ("every %g s"):format(seconds), f)
  local made = new_timer("holt.every", record, f, function(timer)
    local _ <close> = defer(scope.remove, series)
    local due = now() + seconds
    while not timer.is_over do
      timer.is_waiting = true
      if not await(timer, math.max(0, due - now())) then
        return
      end
      scope.await_formers(series.formers, 0)
      timer.is_waiting, series.formers = false, {}
      local gate = core.gate()
      local run = go(function() -- of its own, so that what it raises is reported, and this timer goes on
        local _ <close> = defer(function()
          series.current = nil
          scope.changed:wake_all()
          gate:open()
        end)
        if not timer.is_over then
          series.current = core.current()
          spawn.run(timer.spawner, f)
        end
      end)
      timer.spawner.task = core.name_task(run, "timer", f)
      gate:wait()
      local late = now() - due
      due = due + seconds * math.max(1, math.floor(late / seconds) + 1)
    end
  end)
  made.series = series
  return records.tie(record, made, Timer.is_active)
end

options.check_self(Timer, "timer", "cancel is_active")

return M
