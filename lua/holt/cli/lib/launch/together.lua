--- Stops several nodes together, so that none exits while another needs it for a call or for a majority.
--
-- - Each node is asked on its control socket to pause between the steps of its stop (holt.script.lockstep). Then it gets the signal,
--   unless it is stopping already: a service manager may have signalled all processes, and a second signal would end the node at once.
-- - When all have finished their work, they run their hooks and give back their jobs and locks.
-- - When all have done that, they may exit.
-- - A node that cannot be asked to pause stops at its own pace. The others wait for its exit.
-- - A node that does not answer is waited for until its `drain_timeout` is over.
-- @module holt.cli.lib.launch.together
local control = require("holt.control")
local core = require("holt.core")

local M = {}

local DRAIN_TIMEOUT = 5 -- seconds, for a node that has not told its own
local ANSWER_MAX = 1 -- seconds for an answer that needs no work
local HOOKS_MAX = 3 -- seconds beyond drain_timeout: the hooks, canceled work and giving back have one each
local PAUSE_MARGIN = 10 -- seconds for which a paused node outwaits the slowest one

---@class holt.StoppingNode
---@field child table
---@field drain_timeout number
---@field pause_max number Seconds after which it continues without the launcher.
---@field client? holt.ControlClient Nil if it cannot pause.
---@field asked? number When it was asked to stop.
---@field has_finished? boolean It has finished the latest step in time.

-- Run `f(node)` for all nodes at once, and wait for all.
local function for_all(nodes, f)
  local tasks = {}
  for i, node in ipairs(nodes) do
    tasks[i] = core.go(f, node)
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
end

---@param child table
---@return holt.ControlClient|nil client Nil if the child has no control socket. Another process may have one of its name.
local function connect(child)
  if child.control and core.control_pid(child.control) == child.process:pid() then
    return (control.connect(child.control, ANSWER_MAX))
  end
  return nil
end

---@param node holt.StoppingNode
---@param step holt.StopStep
---@param deadline number
local function take_step(node, step, deadline)
  local client = node.client
  if client then
    local request = { op = "stop_step", step = step, timeout = node.pause_max }
    local answer, _, is_refused = client:request(request, math.max(0.01, deadline - core.now()))
    node.has_finished = answer == true
    if answer == "stopping" then
      node.child.is_asked = true
    end
    if is_refused then
      client:close()
      node.client = nil
    end
  elseif step == "work" or step == "hooks" then
    node.child.ended:wait(math.max(0, deadline - core.now()))
  end
end

---@param children table[]
---@return holt.StoppingNode[]
local function describe(children)
  local nodes, longest = {}, 0
  for i, child in ipairs(children) do
    nodes[i] = { child = child, drain_timeout = child.drain_timeout or DRAIN_TIMEOUT }
    longest = math.max(longest, nodes[i].drain_timeout)
  end
  for _, node in ipairs(nodes) do
    node.pause_max = longest + PAUSE_MARGIN
  end
  return nodes
end

---Take the nodes through their stop, up to their exit.
---@param children table[] Of holt.cli.lib.launch.children; `control` is the path of a child's control socket.
---@param signal fun(child: table) Asks one to stop, unless it `is_asked`.
---@return table<table, true> paused The children that have waited for the others until now.
function M.stop(children, signal)
  local nodes, paused = describe(children), {}
  for_all(nodes, function(node)
    node.client = connect(node.child)
    take_step(node, "prepare", core.now() + ANSWER_MAX)
    node.asked = core.now()
    signal(node.child)
    take_step(node, "work", node.asked + node.drain_timeout + ANSWER_MAX)
  end)
  for_all(nodes, function(node)
    local from = node.has_finished and core.now() or node.asked -- A pause does not count against a node's drain_timeout.
    take_step(node, "hooks", from + node.drain_timeout + HOOKS_MAX)
  end)
  for_all(nodes, function(node)
    paused[node.child] = node.has_finished or nil
    take_step(node, "exit", core.now() + ANSWER_MAX)
    if node.client then
      node.client:close()
    end
  end)
  return paused
end

return M
