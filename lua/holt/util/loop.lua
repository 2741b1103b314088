--- Iterators that hold something (a view, a cursor, a subscription), and release it when their loop is left.
--
-- Lua has the closing value of a generic `for` for this, but Lua 5.4.4 miscompiles it. If a `break` leaves a block with a captured
-- or a to-be-closed variable, the loop ends without closing that value, and the VM later closes whatever lies in its stack slot, or
-- crashes. holt cannot repair the main script of plain `lua5.4`, so no iterator of holt returns a closing value. Instead:
--
-- - The iterator comes with FIRST as its initial control value. A call with FIRST from a `for` statement registers the loop.
-- - A loop has ended once its iterator is on the stack of its coroutine no more. A sweep finds such loops and closes what they held.
-- - A sweep runs a second after a loop began, after every few new loops, and when a caller needs what a loop may hold.
-- - The collector releases an iterator that the script keeps in a variable or calls by hand.
-- @module holt.util.loop
local arguments = require("holt.util.arguments")
local core = require("holt.core")

local M = {}

local PERIOD = 1 -- seconds between two sweeps while loops are registered
local SPARE = 8 -- new loops between two sweeps, beyond the number of loops that are running
local TURN_ITEMS = 1000 -- A long loop lets other tasks run after this many items.

local getinfo, getlocal, running, status = debug.getinfo, debug.getlocal, coroutine.running, coroutine.status

---The initial control value of an iterator that holds something.
M.FIRST = {}
local FIRST = M.FIRST

---@type table<function|table, { thread: thread, held: any }>
local loops = setmetatable({}, { __mode = "k" })
local credit = SPARE -- loops that may begin before the next sweep
local is_planned = false

-- Add the values in the frames of a coroutine to `found`, if they are iterators of registered loops.
local function scan(thread, found)
  local level = thread == running() and 3 or 0 -- not the frames of this sweep
  while status(thread) ~= "dead" and getinfo(thread, level, "") do
    for i = 1, math.maxinteger do
      local name, value = getlocal(thread, level, i)
      if not name then
        break
      elseif loops[value] then
        found[value] = true
      end
    end
    level = level + 1
  end
end

---Whether a `for` statement of this coroutine is looping over this iterator.
---@param thread thread
---@param iterator function|table
---@return boolean
function M.is_in_for(thread, iterator)
  local level = 0
  while status(thread) ~= "dead" and getinfo(thread, level, "") do
    for i = 1, math.maxinteger do
      local name, value = getlocal(thread, level, i)
      if not name then
        break
      elseif name == "(for state)" and rawequal(value, iterator) then
        return true
      end
    end
    level = level + 1
  end
  return false
end

---Close what the loops that have ended still hold.
function M.sweep()
  local scanned, found, count = {}, {}, 0
  for _, loop in next, loops do
    if not scanned[loop.thread] then
      scanned[loop.thread] = true
      scan(loop.thread, found)
    end
  end
  for iterator, loop in next, loops do
    if found[iterator] then
      count = count + 1
    else
      loops[iterator] = nil
      local _ <close> = loop.held
    end
  end
  credit = count + SPARE
end

local function sweep_as_planned()
  M.sweep()
  is_planned = next(loops) ~= nil
  if is_planned then
    core.chore(PERIOD, sweep_as_planned)
  end
end

local function register(iterator, loop)
  loops[iterator] = loop
  if not is_planned then
    is_planned = true
    core.chore(PERIOD, sweep_as_planned)
  end
end

---An iterator calls this, directly, when it gets FIRST as its control value.
---@param iterator function|table The value that the `for` statement calls.
---@param held any A value with `__close`, which must not wait, and with `__gc`.
function M.enter(iterator, held)
  if getinfo(2, "n").name ~= "for iterator" then
    return
  end
  credit = credit - 1
  if credit < 0 then
    M.sweep()
  end
  register(iterator, { thread = running(), held = held })
end

---An iterator begins to wait, so its loop cannot end: sweeps skip it until `resume`.
---@param iterator function|table
---@return table|nil loop For `resume`; nil if the running coroutine has no loop over it.
function M.suspend(iterator)
  local loop = loops[iterator]
  if loop and loop.thread == running() then
    loops[iterator] = nil
    return loop
  end
end

---The wait has ended, in whatever way.
---@param iterator function|table
---@param loop table|nil What `suspend` has returned.
function M.resume(iterator, loop)
  if loop then
    register(iterator, loop)
  end
end

---The values for a generic `for` that calls `step()` for each round, and closes `held` after the loop.
---@param step function
---@param held any A value with `__close`, which must not wait, and with `__gc`.
---@return function iterator
---@return nil state
---@return table control
function M.over(step, held)
  local function iterator(_, control)
    if control == FIRST then
      M.enter(iterator, held)
    end
    return step()
  end
  return iterator, nil, FIRST
end

---A function that a long loop calls for each item, or for `count` items. Now and then it lets other tasks run, if the caller can wait.
---It never waits in a script's own coroutine, because another task may resume that coroutine meanwhile.
---@return fun(count?: integer)
function M.pacer()
  local left = TURN_ITEMS
  return function(count)
    left = left - (count or 1)
    if left > 0 then
      return
    end
    left = TURN_ITEMS
    if core.can_wait() and not core.is_in_coroutine() then
      core.sleep(0)
    end
  end
end

---An iterator over the lines of a file, a pipe or a connection. It raises the error of a read.
---@param reader table It has the method `read_line`.
---@param opts? { timeout?: number } For each line.
---@return fun(): string|nil
function M.lines(reader, opts)
  local timeout = arguments.trailing_timeout("lines", opts)
  local each = timeout and { timeout = timeout }
  return function()
    local line, err = reader:read_line(each)
    return err and error(err, 0) or line
  end
end

return M
