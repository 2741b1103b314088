--- What a spec has left behind in its own process: child processes, files, sockets, timers and tasks, by name.
-- @module holt.test.leftovers
local core = require("holt.core")
local lists = require("holt.util.lists")
local program = require("holt.test.program")
local waiting = require("holt.test.waiting")

local M = {}

local LOOK = 0.01 -- seconds between two counts of what is left

local PATIENCE = waiting.scaled(2) -- seconds; closing takes a few turns of the loop

local WEAK_VALUES = { __mode = "v" }

-- --- Tasks and timers -------------------------------------------------------------------------------------------

---@class holt.test.Origin
---@field name string The kind, and the line that began it.
---@field callback? any It is held weakly, so that the data of an ended task or timer can be collected.
---@field is_from_task boolean A task or a callback began it, and not the body of a spec or hook.

-- Those that specs began and that have not ended.
---@type table<table, holt.test.Origin>
local begun = {}

local function caller()
  local level = 3
  while true do
    local info = debug.getinfo(level, "Sl")
    if not info then
      return "an unknown location"
    elseif info.what ~= "C" and not info.source:find("lua/holt/", 1, true) then
      return ("%s:%d"):format(info.short_src, info.currentline)
    end
    level = level + 1
  end
end

-- Note where tasks and timers begin.
local function watch(module, name, what, callback_index)
  local begin = module[name]
  module[name] = function(...)
    local made = begin(...)
    local _, is_main = coroutine.running()
    local origin = { name = ("%s of %s"):format(what, caller()), callback = (select(callback_index, ...)), is_from_task = not is_main }
    begun[made] = setmetatable(origin, WEAK_VALUES)
    return made
  end
end

---Take notes of what `holt.go`, `holt.after` and `holt.every` begin.
function M.watch_tasks()
  local holt = require("holt")
  watch(holt, "go", "the task", 1)
  watch(holt, "after", "the timer", 2)
  watch(holt, "every", "the timer", 2)
end

local function is_over(made)
  if made.is_active then
    return not made:is_active()
  end
  local status = made:status()
  return status == "done" or status == "failed" or status == "canceled"
end

local function tasks()
  local list = {}
  for made, origin in pairs(begun) do
    if is_over(made) then
      begun[made] = nil
    else
      list[made] = origin
    end
  end
  return list
end

-- Whether `new` continues the work of `old`, as the next timer of a poller does.
---@param new holt.test.Origin
---@param old holt.test.Origin
---@return boolean
local function renews(new, old)
  local has_same_callback = old.callback ~= nil and new.callback == old.callback
  return new.is_from_task and (new.name == old.name or has_same_callback)
end

-- The names of the tasks and timers that run now and did not run before. One that only renews an earlier task or timer, which has
-- ended since, is not listed. Each ended one excuses at most one new one.
---@param before table<table, holt.test.Origin>
---@param now table<table, holt.test.Origin>
---@return table<string, boolean>
local function new_tasks(before, now)
  local ended = {}
  for made, origin in pairs(before) do
    if not now[made] then
      ended[#ended + 1] = origin
    end
  end
  local names = {}
  for made, origin in pairs(now) do
    if not before[made] then
      local predecessor = lists.filter(ended, function(old) return renews(origin, old) end)[1]
      if predecessor then
        lists.remove(ended, predecessor)
      else
        names[origin.name] = true
      end
    end
  end
  return names
end

-- --- Processes and files ----------------------------------------------------------------------------------------

local function read(path)
  local file <close> = io.open(path)
  return file and file:read("a") or ""
end

-- By number, since a process changes its command when it calls exec.
local function processes(pid)
  local list = {}
  for child in read(("/proc/%d/task/%d/children"):format(pid, pid)):gmatch("%d+") do
    local command = read(("/proc/%s/cmdline"):format(child)):gsub("\0", " ")
    list[child] = ("the process %s: %s"):format(child, command)
  end
  return list
end

-- "0100007F:1F90" as "127.0.0.1:8080".
local function address(text)
  local host, port = text:match("^(%x+):(%x+)$")
  if #host ~= 8 then
    return "port " .. tonumber(port, 16)
  end
  local a, b, c, d = host:match("(%x%x)(%x%x)(%x%x)(%x%x)")
  return ("%d.%d.%d.%d:%d"):format(tonumber(d, 16), tonumber(c, 16), tonumber(b, 16), tonumber(a, 16), tonumber(port, 16))
end

-- A socket by its number in the system, with its addresses.
local function socket_name(inode)
  for _, file in ipairs({ "tcp", "tcp6", "udp", "udp6", "unix" }) do
    for line in read("/proc/net/" .. file):gmatch("[^\n]+") do
      if line:find("%f[%d]" .. inode .. "%f[%D]") then
        local from, to = line:match(": (%x+:%x+) (%x+:%x+)")
        if not from then
          return "the socket " .. (line:match("%S+$") or file)
        end
        return ("the socket %s%s"):format(address(from), to:find(":0000$") and "" or " to " .. address(to))
      end
    end
  end
  return "a socket"
end

-- Open files by number and name.
local function files(pid)
  local list = {}
  local size = tonumber(read(("/proc/%d/status"):format(pid)):match("FDSize:%s*(%d+)")) or 0
  for number = 0, size - 1 do
    local target = core.read_link(("/proc/%d/fd/%d"):format(pid, number))
    if target then
      list[number .. " " .. target] = target
    end
  end
  return list
end

local function file_name(target)
  local inode = target:match("^socket:%[(%d+)%]$")
  return inode and socket_name(inode) or target:find("^pipe:") and "a pipe" or "the file " .. target
end

-- --- Comparing --------------------------------------------------------------------------------------------------

---@class holt.test.Snapshot
---@field counts table<string, integer>
---@field files table<string, string>
---@field processes table<string, string>
---@field tasks table<table, holt.test.Origin>

---@return holt.test.Snapshot
function M.snapshot()
  collectgarbage()
  collectgarbage()
  local pid = core.pid()
  return { counts = core.handles(), files = files(pid), processes = processes(pid), tasks = tasks() }
end

-- A node from `setup` that the spec has restarted has a new process and a new control socket. Neither is left behind.
local function excuse_restarts(before, now)
  local count = 0
  for _, one in ipairs(program.all()) do
    local pid = one:is_running() and tostring(one.process:pid())
    if pid and not before.processes[pid] then
      now.processes[pid], count = nil, count + 1
    end
  end
  for key, target in pairs(now.files) do
    if count > 0 and not before.files[key] and target:find("^socket:") then
      now.files[key], count = nil, count - 1
    end
  end
end

-- An earlier task or timer that was awake or due had no timer in the loop. It may have one now, which is not left behind.
---@param before holt.test.Snapshot
---@param now holt.test.Snapshot
local function excuse_sleepers(before, now)
  for _ in pairs(before.tasks) do
    now.counts.timers = now.counts.timers - 1
  end
end

---What there is now and was not there before, as lines for people.
---@param before holt.test.Snapshot
---@return string[]
local function compare(before)
  local now, lines, is_named = M.snapshot(), {}, {}
  excuse_restarts(before, now)
  excuse_sleepers(before, now)
  for pid, name in pairs(now.processes) do
    if not before.processes[pid] then
      lines[#lines + 1], is_named.processes = name, true
    end
  end
  for name in pairs(new_tasks(before.tasks, now.tasks)) do
    lines[#lines + 1] = name
    is_named.tasks = true
  end
  for key, target in pairs(now.files) do
    if not before.files[key] and not target:find("^pipe:") then
      lines[#lines + 1], is_named.streams = file_name(target), true
    end
  end
  is_named.listeners, is_named.timers = is_named.streams, is_named.tasks
  for what, count in pairs(now.counts) do
    if count > before.counts[what] and not is_named[what] then
      lines[#lines + 1] = ("%d %s more than before"):format(count - before.counts[what], what)
    end
  end
  table.sort(lines)
  return lines
end

---What the spec has left behind, once what is closing has closed.
---@param before holt.test.Snapshot
---@return string[]
function M.since(before)
  local deadline = core.now() + PATIENCE
  while true do
    local lines = compare(before)
    if #lines == 0 or core.now() > deadline then
      return lines
    end
    core.sleep(LOOK)
  end
end

-- libuv opens a few files with the first child and the first connection; let that be before any count.
do
  local child = assert(core.spawn({ "true", stdout = "pipe" }))
  child:wait()
  child.stdout:close()
  local listener = assert(core.listen("127.0.0.1:0"))
  assert(core.connect(listener:address(), waiting.timeout)):close(true)
  listener:close()
end

return M
