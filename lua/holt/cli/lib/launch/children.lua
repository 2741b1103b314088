--- Child processes of one command: started together, their lines passed on, stopped together.
-- @module holt.cli.lib.launch.children
local core = require("holt.core")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local together = require("holt.cli.lib.launch.together")
local under_test = require("holt.node.under_test")

local M = {}

-- A child's own children may hold its pipes open after its end: no longer than this do we wait for their lines.
local LAST_LINES_MAX = 1

---@class holt.Children
---@field list table[]
---@field is_stopping boolean
local Children = {}
Children.__index = Children

function M.new()
  return setmetatable({ list = {}, is_stopping = false }, Children)
end

local function pass_lines(stream, on_line, child, which)
  for line in function() return stream:read_line() end do
    on_line(child, line, which)
  end
  stream:close()
end

---Start a program. `on_line(child, line, "stdout"|"stderr")` gets its lines, `on_end(child, code, signal)` its end,
---after its last line.
---@param name string
---@param command table As for holt.core.spawn.
---@param on_line function
---@param on_end function
---@param place? integer That of a child that has ended, and that this one replaces.
---@return table|nil child
---@return holt.Error?
function Children:start(name, command, on_line, on_end, place)
  command.stdout, command.stderr, command.die_with_parent = "pipe", "pipe", true
  command.env = command.env or {}
  command.env.HOLT_LAUNCHED = "1"
  command.env.HOLT_DATA = under_test.data(command.env.HOLT_DATA)
  if command.env.HOLT_CONTROL == nil then
    command.env.HOLT_CONTROL = false -- one place cannot be that of all of them
  end
  local process, err = core.spawn(command)
  if not process then
    return nil, err
  end
  local child = { name = name, process = process, index = place or #self.list + 1, is_running = true }
  child.stop_marker = command.env.HOLT_UP_STOPPING
  self.list[child.index] = child
  local readers = {
    core.go(pass_lines, process.stdout, on_line, child, "stdout"),
    core.go(pass_lines, process.stderr, on_line, child, "stderr"),
  }
  child.ended = core.gate()
  core.go(function()
    local code, signal = process:wait()
    local deadline = core.now() + LAST_LINES_MAX
    for i, reader in ipairs(readers) do
      reader:join(math.max(0, deadline - core.now()))
      local stream = i == 1 and process.stdout or process.stderr
      stream:close() -- ends a reader that still waits
      reader:join()
    end
    child.is_running, child.code, child.signal = false, code, signal
    if child.stop_marker then
      os.remove(child.stop_marker)
    end
    child.ended:open()
    on_end(child, code, signal)
  end)
  return child
end

---How a child ended, in words.
---@param child table
---@return string
function M.describe_end(child)
  if child.signal == "SIGKILL" and child.killed_because then
    return "was ended by SIGKILL: holt killed it, because " .. child.killed_because
  elseif child.signal then
    return "was ended by " .. child.signal
  elseif child.code == 127 then
    return "could not be started"
  elseif child.code ~= 0 then
    return "ended with exit code " .. child.code
  end
  return "ended"
end

local AFTER_DRAIN = 5 -- seconds that a node has beyond its drain_timeout

local function grace_of(child, grace)
  return child.drain_timeout and math.max(grace, child.drain_timeout + AFTER_DRAIN) or grace
end

---@param child table
---@return boolean
local function has_begun_stop(child)
  return child.stop_marker ~= nil and paths.exists(child.stop_marker)
end

-- A second SIGTERM would end a node at once.
local function ask_to_end(child)
  if child.is_running and not (child.is_asked or has_begun_stop(child)) then
    child.is_asked = true
    child.process:kill("TERM")
  end
end

-- Wait for its end, and kill it if it is late. Unless it is frozen, it gets a second drain_timeout, which its owners' cleanups may need.
---@param child table
---@param grace number
---@param since number
local function await_end(child, grace, since)
  local seconds = grace_of(child, grace)
  local function ends_in_time()
    return child.process:wait(math.max(0, since + seconds - core.now()))
  end
  if not ends_in_time() and has_begun_stop(child) then
    seconds = seconds + (child.drain_timeout or 0)
  end
  if not ends_in_time() then
    child.killed_because = ("it did not stop within %g s"):format(seconds)
    child.process:kill("KILL")
  end
  child.ended:wait()
end

---Ask one to end with SIGTERM; after `grace` seconds, and after its drain, it gets SIGKILL. Returns when it has ended.
---@param child table
---@param grace number
function M.end_one(child, grace)
  ask_to_end(child)
  await_end(child, grace, core.now())
end

local function end_all(list, grace)
  local asked, paused = core.now(), {}
  if #list > 1 and next(lists.pluck(list, "control")) then
    paused = together.stop(list, ask_to_end)
  end
  local resumed = core.now()
  for _, child in ipairs(list) do
    ask_to_end(child)
  end
  for _, child in ipairs(list) do
    if child.is_running then
      await_end(child, grace, paused[child] and resumed or asked)
    end
  end
end

---Ask all to end with SIGTERM; one that outlasts `grace` seconds and its drain gets SIGKILL. Returns when all have ended.
---Clients end first: they need their members while they drain. Nodes with a known `control` socket stop together.
---@param grace number
function Children:stop(grace)
  self.is_stopping = true
  local clients, others = {}, {}
  for _, child in ipairs(self.list) do
    if child.is_running then
      table.insert(child.is_client and clients or others, child)
    end
  end
  end_all(clients, grace)
  end_all(others, grace)
end

---Kill all that run, now; what they still had to say is not waited for.
function Children:kill()
  self.is_stopping = true
  for _, child in ipairs(self.list) do
    if child.is_running then
      child.killed_because = "it had to stop at once"
      child.process:kill("KILL")
      child.process.stdout:close()
      child.process.stderr:close()
    end
  end
end

---Wait until all have ended.
function Children:wait()
  for _, child in ipairs(self.list) do
    child.ended:wait()
  end
end

return M
