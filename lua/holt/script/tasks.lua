--- Time and tasks: after, every, all, race, on top of the scheduler's go and gate.
-- @module holt.script.tasks
local arguments = require("holt.util.arguments")
local branches = require("holt.script.branches")
local callable = require("holt.util.callable")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local log_context = require("holt.script.log_context")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local spawn = require("holt.script.spawn")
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
})

-- The timers of the top level, of its tasks and of their timers end with their run. Work under way may need the others.
local function new_timer(what, record, f, body)
  core.task_room(what, 1)
  local run = scope.current()
  local timer = setmetatable({ is_waiting = true, is_over = false }, Timer)
  timer.spawner = { what = "timer", owner = run or scope.process, scope = run, record = record }
  timer.task = core.name_task(go(body, timer), "timer", f)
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
      core.name_task(run, "timer", f)
      gate:wait()
      local late = now() - due
      due = due + seconds * math.max(1, math.floor(late / seconds) + 1)
    end
  end)
  made.series = series
  return records.tie(record, made, Timer.is_active)
end

local function check_functions(what, functions)
  arguments.expect(what, functions, "table", "a list of functions")
  for i, f in ipairs(functions) do
    if not callable.is(f) then
      error(("%s: item %d must be a function, but it is a %s"):format(what, i, type(f)), 3)
    end
  end
  return #functions
end

local function run_branch(branch, call, record, log_fields, f)
  local _ <close> = branches.enter(branch)
  local _ <close> = log_fields and log_context.provide(table.unpack, log_fields)
  return call(record, f)
end

-- Start each function as a branch of `group`. `on_end(branch, ok, ...)` runs after its task has ended, up to a turn later.
local function start_all(what, group, call, functions, on_end)
  core.task_room(what, 2 * #functions) -- none begins when there is no room for all
  local context = scope.context()
  local log_fields = log_context.capture()
  for _, given in ipairs(functions) do
    local f = callable.to_function(given)
    local record = records.of_script(nil, "task", what, f, scope.current() or scope.latest)
    local body = trace.is_on and trace.bind(f) or f
    local branch = branches.add(group)
    local task = core.name_task(core.go_quiet(scope.within, context, run_branch, branch, call, record, log_fields, body), "task", f)
    branch.task = task
    branch.watcher = go(function()
      on_end(branch, task:join())
    end)
  end
end

-- Call `on_end` for the branches that have returned, but whose watchers have not run yet.
local function catch_up(group, on_end)
  for _, branch in ipairs(group.list) do
    if branch.task:status() == "done" and branch.watcher:status() ~= "done" then
      on_end(branch, branch.task:join())
    end
  end
end

---Run functions side by side and wait for all of them. The first that raises makes all others be canceled.
---@param functions function[]
---@param opts? { timeout?: number }
---@return any[]|nil results The first result of each, by its place; `n` tells how many functions there were.
---@return holt.Error? err What the first failure raised.
function M.all(functions, opts)
  local timeout = arguments.timeout_option("holt.all", opts)
  local left = check_functions("holt.all", functions)
  local results, failure, gate = { n = left }, nil, core.gate()
  if left == 0 then
    return results
  end
  local function on_end(branch, ok, value)
    if branch.group.is_decided then -- A watcher that was woken runs in spite of its cancel, and the caller may own `results` by then.
      return
    end
    left = left - 1
    if ok then
      results[branch.index] = value
    elseif not failure then
      failure = value
    end
    if failure or left == 0 then
      gate:open()
    end
  end
  local group <close> = branches.group()
  start_all("holt.all", group, invoke.call, functions, on_end)
  local is_in_time = gate:wait(timeout)
  if not is_in_time then
    catch_up(group, on_end)
  end
  if not is_in_time and left > 0 then
    return errors.fail("timeout", ("holt.all: %d of %d functions have not ended within %g s"):format(left, results.n, timeout))
  elseif failure then
    return nil, failure
  end
  return results
end

local function race_results(index, ok, ...)
  if not ok then
    return nil, ...
  end
  return index, ...
end

---Run functions side by side; the first to end wins, the others are canceled.
---@param functions function[]
---@param opts? { timeout?: number }
---@return integer|nil winner The place of the function that ended first.
---@return any ... Its results, or the error when it raised.
function M.race(functions, opts)
  local timeout = arguments.timeout_option("holt.race", opts)
  if check_functions("holt.race", functions) == 0 then
    error("holt.race: needs at least one function", 2)
  end
  local gate, winner = core.gate(), nil
  local function decide(branch)
    if not branch.group.is_decided then
      winner, branch.group.is_decided = branch, true
      gate:open()
    end
  end
  local group <close> = branches.group(decide)
  start_all("holt.race", group, invoke.ask, functions, decide) -- A task that is canceled before it starts closes no branch.
  gate:wait(timeout)
  if not winner then
    return errors.fail("timeout", ("holt.race: no function has ended within %g s"):format(timeout))
  end
  return race_results(winner.index, winner.task:join())
end

options.check_self(Timer, "timer", "cancel is_active")

return M
