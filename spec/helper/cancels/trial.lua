--- Runs the rows of spec/script/cancels_spec.lua, in a simulated node or in the spec's process.
local core = require("holt.core")
local defer = require("holt.util.defer")
local holt = require("holt")

local M = {}

local WAITS_MAX = 25 -- A call that polls is canceled at its first waits only.
local OPENED = 4 -- in a round
local ROUNDS_MAX = 20
local QUIET_ROUNDS = 2 -- A leak grows the heap in every round. A table that is resized grows it in a few.
local POOLED = 256 -- coroutines
local SMALLEST_OBJECT = 32 -- bytes

---Where the rows run.
---@class spec.Place
---@field go fun(f: function): holt.Task
---@field blocked number Seconds after which a call that has not ended is given what it waits for.
---@field patience number Seconds for a call to end, and for tasks to end.
---@field tasks fun(): integer Of all nodes.
---@field heap fun(): integer Of all nodes.

-- In a simulation `collectgarbage` is a wrapper that counts a constant.
local collect = select(2, debug.getupvalue(collectgarbage, 1)) or collectgarbage
M.collect = collect

-- The stacks of pooled coroutines differ with what they have run. Use up the pool, and start as many tasks again. The latest are
-- finalised first, so their new coroutines fill the pool.
local function renew_pool()
  local tasks = {}
  for i = 1, 2 * POOLED do
    tasks[i] = core.go(core.now)
  end
  tasks[#tasks]:join()
end

-- The decoder keeps up to 128 strings of at most 16 bytes, which it has met twice in a row. Fill that cache.
for i = 1, 1000 do
  local text = ("%16d"):format(i)
  core.msgpack_decode(core.msgpack_encode(text, text))
end

---The bytes of this Lua state.
function M.heap()
  renew_pool()
  collect()
  collect() -- This frees what had a finaliser.
  return collect("count") * 1024
end

local function await_tasks(place, most, when)
  local deadline, pause = holt.now() + place.patience, place.blocked / 16
  while place.tasks() > most do
    if holt.now() > deadline then
      error(("%d tasks stay %s"):format(place.tasks() - most, when), 0)
    end
    holt.sleep(pause)
    pause = pause * 2
  end
end

-- Run `call` in a task, and cancel that at its wait number `cut.wait`: while it is "parked" there, or when it has just been "woken".
-- The wait 0 is the start. "wrapped" is "parked" within a function of coroutine.wrap, whose variables cannot wait when they are closed.
-- A hook queues a probe whenever the task runs, and the probe gets its turn when the task waits.
local function start(place, call, cut)
  local task, probe, is_over
  local waits = 0
  local function cancel_if(moment)
    if cut.moment == moment and cut.wait == waits and not is_over then
      cut.has_come = task:cancel()
    end
  end
  local function count_wait()
    probe = nil
    if task:status() == "waiting" then
      waits = waits + 1
      cancel_if("parked")
      cancel_if("wrapped")
    end
  end
  local function on_return()
    if not probe then
      probe = core.go(count_wait)
      cancel_if("woken")
    end
  end
  local function watched()
    local _ <close> = defer(debug.sethook)
    debug.sethook(on_return, "r")
    return call()
  end
  task = place.go(function()
    local has_returned, result, err = pcall(cut.moment == "wrapped" and coroutine.wrap(watched) or watched)
    is_over = true
    local is_lost = cut.has_come and has_returned and pcall(core.sleep, 0)
    assert(not is_lost, "the call swallows the cancel")
    return has_returned, result, err
  end)
  return task
end

-- The `try` of a row: see spec/helper/cancels/calls.lua.
local function try(place, cut, call, unblock)
  local before = unblock and place.tasks()
  local task = start(place, call, cut)
  if unblock and task:join(place.blocked) then
    if cut.has_come and not cut.row.continues then
      await_tasks(place, before, "while what it has waited for is still missing")
    end
  elseif unblock then
    unblock()
  end
  local has_ended, has_returned, result, err = task:join(place.patience)
  if not has_ended then
    error(has_returned.code == "timeout" and "the call does not end" or has_returned.message, 0)
  elseif has_returned and result == nil and type(err) == "table" then
    error("the call has failed: " .. tostring(err), 0)
  elseif not has_returned and not (cut.has_come and result.code == "canceled") then
    error("the call has raised: " .. tostring(result), 0)
  end
  return has_returned, result
end

local function run_row(place, row, cut, words)
  cut.row = row
  local ok, err = pcall(row.run, function(...) return try(place, cut, ...) end)
  if not ok then
    error(("%s: %s"):format(words, tostring(err)), 0)
  end
end

-- Cancel the call at each of its waits. After each cancel the same row must succeed.
local function cancel_at_each_wait(place, row)
  local cancels = 0
  for moment, first in pairs { woken = 0, parked = 1, wrapped = 1 } do
    for wait = first, WAITS_MAX do
      local cut, words = { moment = moment, wait = wait }, ("canceled at wait %d, %s"):format(wait, moment)
      run_row(place, row, cut, words)
      if not cut.has_come then
        break
      end
      run_row(place, row, {}, words .. ", and used again")
      cancels = cancels + 1
    end
  end
  assert(cancels > 0, "the row never calls `try`")
end

---Raise an error if each `round` leaves tasks or memory behind.
---@param place spec.Place
---@param round function
function M.assert_steady(place, round)
  local quiet, tasks, heap, growth = 0, nil, nil, nil
  for _ = 0, ROUNDS_MAX do
    round()
    holt.sleep(place.blocked)
    if tasks then
      await_tasks(place, tasks, "after a round")
    end
    tasks = tasks or place.tasks()
    local before = heap
    heap = place.heap()
    if before and heap - before < SMALLEST_OBJECT then
      quiet = quiet + 1
    elseif before then
      growth = math.min(growth or math.huge, heap - before)
    end
    if quiet == QUIET_ROUNDS then
      return
    end
  end
  error(("each round leaves %d bytes or more"):format(growth), 0)
end

---@param place spec.Place
---@param row function|{ run: function, continues: boolean }
function M.cancel(place, row)
  row = type(row) == "function" and { run = row } or row
  run_row(place, row, {}, "without a cancel")
  M.assert_steady(place, function() cancel_at_each_wait(place, row) end)
end

local serial = 100000

-- Open one thing after the other. Every second one is closed where nothing can wait: by an error in a function of coroutine.wrap.
local function open_and_close(open)
  for i = 1, OPENED do
    serial = serial + 1
    local name = "name_of_a_thing_" .. serial -- It is too long for the cache of decoded strings.
    if i % 2 == 1 then
      open(name):close()
    else
      local _, err = pcall(coroutine.wrap(function()
        local _ <close> = open(name)
        error(open)
      end))
      assert(err == open, "its closing replaces an error by: " .. tostring(err))
      holt.sleep(0.01)
    end
  end
end

---@param place spec.Place
---@param open fun(name: string): any
---@param where string
---@param run fun(f: function) Calls `f` there.
---@param node? holt.Node It must keep no record of a handler that has gone.
function M.close(place, open, where, run, node)
  local records
  local ok, err = pcall(M.assert_steady, place, function()
    run(function() open_and_close(open) end)
    if node then
      holt.sleep(place.blocked)
      local count = #require("holt.script.records").list(node)
      assert(count <= (records or count), "the records of its handlers stay")
      records = count
    end
  end)
  if not ok then
    error(("in %s: %s"):format(where, tostring(err)), 0)
  end
end

---Call `check(row)` for each row, in the order of their names. `HOLT_ONLY` chooses rows by a pattern.
---@return string faults One line for each.
function M.each(rows, check)
  local faults = {}
  for _, name in ipairs(require("holt.util.lists").keys(rows)) do
    if name:find(os.getenv("HOLT_ONLY") or "") then
      local ok, err = pcall(check, rows[name])
      faults[#faults + 1] = not ok and ("%s: %s"):format(name, tostring(err)) or nil
    end
  end
  return table.concat(faults, "\n")
end

return M
