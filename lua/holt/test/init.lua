--- holt.test: specs for busted that run nodes. See docs/use/testing.md.
-- Requiring it guards every spec of the file: what a spec started is ended, and a spec that leaves something behind fails.
-- @module holt.test
if _VERSION ~= "Lua 5.4" then
  require("holt") -- it says which Lua is needed
end

local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local core = require("holt.core")
local data = require("holt.test.data")
local folder = require("holt.test.folder")
local group = require("holt.test.group")
local guard = require("holt.test.guard")
local incidents = require("holt.test.incidents")
local leftovers = require("holt.test.leftovers")
local merged = require("holt.util.tables").merged
local options = require("holt.util.options")
local ports = require("holt.test.ports")
local program = require("holt.test.program")
local sim = require("holt.test.sim")
local start = require("holt.test.start")
local traces = require("holt.test.traces")
local waiting = require("holt.test.waiting")

if os.getenv("HOLT_AUDIT") ~= "on" then -- Nodes in the spec's own process are as quiet as those that it starts.
  require("holt.audit").setting = "off"
end

---@class holt.test
local M = {
  up = start.up,
  run = start.run,
  start = start.direct,
  sim = sim,
  real = sim.real,
  settle = start.settle,
  group = group.new,
  folder = folder.path,
  write = folder.write,
  free_ports = ports.reserve,
  pedantic = incidents.pedantic,
  expect_error = incidents.expect,
  trace = traces.record,
}

---A port of 127.0.0.1 that stays the spec's own.
---@return integer
function M.free_port()
  return ports.reserve(1)
end

---Start a program, such as a server that the nodes need, and go on at once.
---@param command holt.test.Words
---@return holt.test.Program
function M.program(command)
  local own = data.variables(command, command.env, command.directory)
  command.env = folder.environment(merged(own, { HOLT_TEST_ERRORS = incidents.path() }, command.env))
  return program.start(command.terminal and program.on_terminal(command) or command)
end

---Run a verb of the program `holt`, and go on at once: `test.holt("run", "chat.lua")`. In a table there is room for more:
---`test.holt { "run", "chat.lua", input = true }`.
---@param ... string|holt.test.Words
---@return holt.test.Program
function M.holt(...)
  local command = type((...)) == "table" and merged((...)) or { ... }
  table.insert(command, 1, program.holt)
  command.name = command.name or "holt " .. tostring(command[2])
  return M.program(command)
end

---Run Lua code in plain lua5.4, which finds the modules that the spec finds, and go on at once.
---@param code string
---@return holt.test.Program
function M.lua(code)
  -- LD_PRELOAD is the sanitizer that the module was built with. holt.core brings the other modules of holt.
  local env = { LUA_PATH = package.path, LUA_CPATH = package.cpath, LD_PRELOAD = os.getenv("LD_PRELOAD") }
  local own_lua = (core.executable() or ""):match("^.*/lua[%d.]*$") -- The Lua that runs the specs need not be in PATH.
  return M.program({ own_lua or "lua5.4", "-e", "pcall(require, 'holt.core')", "-e", code, env = env })
end

---End all programs and nodes that the kit has started, and remove the directory.
---@param opts? { timeout?: number }
function M.stop_all(opts)
  guard.stop_all(arguments.trailing_timeout("test.stop_all", opts))
end

local function wait_unnamed(check, timeout, describe)
  return waiting.until_true(check, timeout, describe or function()
    return ("waited %s in vain for the condition to become true"):format(waiting.seconds(timeout))
  end)
end

---Wait until `check()` gives something true, and return that.
---@param what string What is waited for, for the failure.
---@param check fun(): any
---@param opts? holt.Timeout
---@return any
---@overload fun(check: function, timeout?: number, describe?: fun(): string): any
function M.wait_until(what, check, opts)
  local timeout = arguments.unwrap_timeout("test.wait_until", opts)
  if callable.is(what) then
    return wait_unnamed(what, arguments.unwrap_timeout("test.wait_until", check), opts)
  end
  check = arguments.callable("test.wait_until", check, "a description and a function")
  return waiting.until_true(check, timeout, function()
    return ("waited %s until %s"):format(waiting.seconds(timeout), what)
  end)
end

options.take_none(M, "test.", "pedantic trace group folder write free_port free_ports program lua real")

-- `test.executable` is the program that nodes and verbs run.
setmetatable(M, {
  __index = function(_, key)
    return key == "executable" and program.holt or nil
  end,
  __newindex = function(_, key, value)
    if key == "executable" then
      program.holt = value
    else
      rawset(M, key, value)
    end
  end,
})

require("holt.otlp").stop() -- A collector that the environment names is not for specs.
start.quicken()
leftovers.watch_tasks()
incidents.watch()
guard.watch(function()
  return package.loaded["holt.test"] == M
end)

return M
