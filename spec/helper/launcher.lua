--- Runs `holt up` in the folder of a spec, and the commands that talk to it and to its nodes.
local control = require("holt.control")
local test = require("holt.test")

local M = {}

local base_port

function M.spawn(...)
  return test.holt({ directory = test.folder(), env = { HOLT_SOCKETS = test.folder() .. "/s" }, ... })
end

---Returns the exit code and the standard error of a command.
function M.holt(...)
  local command = M.spawn(...)
  return command:wait(120), command:output("stderr")
end

function M.port(number)
  return base_port + number - 1
end

---Write the topology: a mesh of these rows.
function M.edit(rows, options)
  local text = 'return { script = "node.lua", base_port = %d, nodes = require("holt.topology").mesh { %s }, options = { %s } }'
  test.write("topology.lua", text:format(base_port, rows, options or ""))
end

function M.write(script, rows, options)
  base_port = test.free_ports(6)
  test.write("node.lua", 'holt = require "holt"\nnode = holt.node {}\n' .. script)
  M.edit(rows, options)
end

function M.up(script, rows, options, ...)
  M.write(script, rows, options)
  local up = M.spawn("up", ...)
  up:wait_output("nodes are ready")
  return up
end

function M.eval(name, code)
  local client = assert(control.connect(("%s/s/%s.sock"):format(test.folder(), name)))
  local values, err = client:request({ op = "eval", code = code }, 60)
  client:close()
  return assert(values, err)[1]
end

function M.pid(name)
  return M.eval(name, "require('holt.core').pid()")
end

function M.signal(name, pid)
  assert(os.execute(("kill -%s %d"):format(name, pid)))
end

return M
