--- A redis-server of a spec's own, on loopback, in a temporary folder: start, kill, pause, resume, restart, stop.
local core = require("holt.core")
local holt = require("holt")
local nodes = require("holt.test")
local waiting = require("holt.test.waiting")

local M = {}

local running = {}

---@class spec.Redis
---@field port integer
---@field client holt.Redis
local Redis = {}
Redis.__index = Redis

local function begin(self)
  local command = { "redis-server", "--port", tostring(self.port), "--bind", "127.0.0.1", "--dir", self.folder, "--save", "" }
  command[#command + 1], command[#command + 2] = "--logfile", self.folder .. "/log"
  table.move(self.flags, 1, #self.flags, #command + 1, command)
  command.die_with_parent = true
  self.process = assert(core.spawn(command))
  running[self] = true
  nodes.wait_until("redis-server answers", function() -- it refuses commands while it loads its data
    return self.client:call("PING") == "PONG"
  end)
end

---@param ... string More of its settings: "--appendonly", "yes".
---@return spec.Redis
function M.start(...)
  local self = setmetatable({ port = nodes.free_port(), flags = { ... } }, Redis)
  self.folder = ("%s/redis-%d"):format(nodes.folder(), self.port)
  os.execute("mkdir -p " .. self.folder)
  self.client = holt.redis({ port = self.port })
  begin(self)
  return self
end

---As text for the script of a node.
function Redis:store(more)
  return ("require('holt').redis { port = %d, timeout = 0.5, %s }"):format(self.port, more or "")
end

---SIGKILL, and wait.
function Redis:kill()
  self.process:kill("KILL")
  assert(self.process:wait(waiting.timeout))
  running[self] = nil
end

---Start it again on the same port, after kill().
function Redis:restart()
  begin(self)
end

function Redis:pause()
  assert(self.process:kill("STOP"))
end

function Redis:resume()
  assert(self.process:kill("CONT"))
end

---End all that were started; for after_each or teardown.
function M.stop_all()
  for server in pairs(running) do
    server:kill()
    server.client:close()
  end
end

return M
