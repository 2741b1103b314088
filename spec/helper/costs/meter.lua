--- Within a simulated node: counts the instructions and the allocated bytes of Lua in all tasks. Work and memory of C are not counted.
local M = {}

local STEP = 10 -- Instructions between two counts. To count each one would take ten times as long.
local PERIOD = STEP + 17 -- Lua also counts the instructions of the hook, so `count` has no branch.
local MAIN = debug.getregistry()[1]

-- A simulation replaces `collectgarbage` by a function that hides the size of the heap.
local function unsimulated_collectgarbage()
  for i = 1, math.huge do
    local _, value = assert(debug.getupvalue(collectgarbage, i))
    if type(value) == "function" then
      return value
    end
  end
end

local collect, max = unsimulated_collectgarbage(), math.max
local coroutines = setmetatable({}, { __mode = "k" })
local hook, period -- The hook is nil while the meter is stopped.
local instructions, kib, heap, lines

local function count()
  local now = collect("count")
  instructions, kib, heap = instructions + STEP, kib + max(0, now - heap), now
end

local function count_by_line()
  local place = debug.getinfo(2, "Sl")
  local line = place.short_src .. ":" .. place.currentline
  lines[line] = (lines[line] or 0) + 1
end

local function busiest_line()
  local busiest
  for line, times in pairs(lines) do
    if not busiest or times > lines[busiest] then
      busiest = line
    end
  end
  return busiest
end

local function adopt(co)
  coroutines[co] = true
  debug.sethook(co, hook, "", period)
  return co
end

-- All tasks share the hook of the main thread, but there it skips holt's own Lua. So it gives each task a hook of its own.
local function shared_hook(event)
  local co = coroutine.running()
  if co ~= MAIN then
    adopt(co)
  elseif event == "count" then
    return hook()
  end
end

local create = coroutine.create
function coroutine.create(f) -- luacheck: ignore 122
  return adopt(create(f))
end

---@param is_by_line? boolean Find the line that runs most, in place of the counts.
function M.start(is_by_line)
  instructions, kib, heap, lines = 0, 0, math.huge, {}
  hook, period = count, PERIOD
  if is_by_line then
    hook, period = count_by_line, 101
  end
  for co in pairs(coroutines) do
    if co ~= coroutine.running() then
      adopt(co)
    end
  end
  debug.sethook(MAIN, shared_hook, "cr", period + 10)
  adopt(coroutine.running())
  heap = collect("count")
end

---@return { instructions: integer, bytes: integer, line?: string }
function M.stop()
  debug.sethook()
  count()
  debug.sethook(MAIN)
  hook = nil
  for co in pairs(coroutines) do
    debug.sethook(co)
  end
  return { instructions = instructions, bytes = math.floor(kib * 1024), line = busiest_line() }
end

return M
