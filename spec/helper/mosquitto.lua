--- A mosquitto of a spec's own, on loopback, in a temporary folder: start, kill, pause, resume, restart, stop; and its own clients.
local assert = require("luassert")
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local M = {}

local running = {}

---@class spec.Mosquitto
---@field port integer
---@field url string
---@field folder string
local Broker = {}
Broker.__index = Broker

---Start it again on the same port, after kill().
function Broker:restart()
  local script = 'PATH="$PATH:/usr/sbin" exec mosquitto -c "$0/conf" 2>>"$0/log"'
  self.process = assert(core.spawn({ "sh", "-c", script, self.folder, die_with_parent = true }))
  running[self] = true
  test.wait_until("mosquitto listens", function()
    local socket = core.connect("127.0.0.1:" .. self.port)
    return socket and (socket:close() or true)
  end)
end

---@param more? string Lines of its configuration, for the listener.
---@return spec.Mosquitto
function M.start(more)
  local self = setmetatable({ port = test.free_port() }, Broker)
  self.url = "mqtt://127.0.0.1:" .. self.port
  self.folder = assert(holt.process.run({ "mktemp", "-d" })).stdout:match("%S+")
  local user = assert(holt.process.run({ "id", "-un" })).stdout:match("%S+")
  local lines = "user %s\npersistence_location %s/\nmax_queued_messages 0\nset_tcp_nodelay true\nlistener %d 127.0.0.1\n%s\n"
  assert(holt.file.write(self.folder .. "/conf", lines:format(user, self.folder, self.port, more or "allow_anonymous true")))
  self:restart()
  return self
end

---Run mosquitto_pub or mosquitto_sub against it, and return what that printed.
---@param program "pub"|"sub"
---@param ... string
---@return string
function Broker:run(program, ...)
  local command = { "mosquitto_" .. program, "-h", "127.0.0.1", "-p", tostring(self.port), ... }
  return assert(holt.process.run(command, { timeout = waiting.scaled(20) })).stdout
end

---Make a session that collects the messages of a filter. The function returns so many of them, as "topic payload".
---@param filter string
---@return fun(count: integer): string[]
function Broker:collect(filter)
  local id = "collector " .. filter
  self:run("sub", "-c", "-i", id, "-q", "1", "-t", filter, "-E")
  return function(count)
    local lines, patience = {}, tostring(math.ceil(waiting.scaled(15)))
    for line in self:run("sub", "-c", "-i", id, "-q", "1", "-t", filter, "-v", "-C", tostring(count), "-W", patience):gmatch("[^\n]+") do
      lines[#lines + 1] = line
    end
    return lines
  end
end

---@param signal? string Default "KILL". With "TERM" it saves its sessions, if it has `persistence true`.
function Broker:kill(signal)
  self.process:kill(signal or "KILL")
  assert(self.process:wait(waiting.timeout))
  running[self] = false
end

function Broker:pause()
  assert(self.process:kill("STOP"))
end

function Broker:resume()
  assert(self.process:kill("CONT"))
end

---End all that were started; for after_each or teardown.
function M.stop_all()
  for broker, is_running in pairs(running) do
    if is_running then
      broker:kill()
    end
    assert(holt.process.run({ "rm", "-r", broker.folder }))
  end
  running = {}
end

return M
