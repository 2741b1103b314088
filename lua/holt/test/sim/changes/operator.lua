--- The simulated operator, who asks nodes and waits for them between the steps of a change. Times are microseconds.
-- @module holt.test.sim.changes.operator
local faults = require("holt.test.sim.faults")
local parcel = require("holt.test.sim.parcel")

local M = {}

local POLL, ANSWER_TIMEOUT, STEP_TIMEOUT = 250000, 3000000, 120000000
local ADMIN = "require('holt.test.sim.inside.admin')(...)"

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param command "status"|"leave"|"remove"|"access"|"place"|"lacks"
---@param argument? string
---@return holt.test.sim.Answer
function M.ask(run, node, command, argument)
  if node.state ~= "running" then
    return { problem = "it is " .. node.state }
  elseif node.is_stopping then
    return { problem = "it is stopping" }
  end
  local result = run:ask(node, ANSWER_TIMEOUT, function(id) return parcel.to_node("eval", id, ADMIN, command, argument) end)
  if not result then
    return { problem = "it does not answer" }
  end
  return result[1] and result[2] or { problem = result[2] }
end

---Whether a node is down, and no drawn fault will start it again.
---@param node holt.test.sim.Node
---@return boolean
function M.is_gone(node)
  return node.state == "down" and not node.fault
end

---Repeat a step until its answer has no problem, or until `is_over()`.
---@param run holt.test.sim.Run
---@param step fun(): holt.test.sim.Answer
---@param is_over fun(): boolean
---@return holt.test.sim.Answer last
function M.retry(run, step, is_over)
  local answer = step()
  while answer.problem and not is_over() do
    run:wait(run.machines.now + POLL)
    answer = step()
  end
  return answer
end

---Repeat a step of the scenario until it succeeds, or the time is over.
---@param run holt.test.sim.Run
---@param goal string
---@param step fun(): holt.test.sim.Answer
---@param timeout? integer Default: two minutes.
---@return holt.test.sim.Answer last
function M.await(run, goal, step, timeout)
  timeout = timeout or STEP_TIMEOUT
  local deadline = run.machines.now + timeout
  local answer = M.retry(run, step, function() return run.machines.now >= deadline end)
  if answer.problem then
    answer.problem = ("'%s' has not come true within %g s: %s"):format(goal, timeout / 1e6, answer.problem)
  end
  return answer
end

local function has_lasting_fault(run)
  for _, node in ipairs(run.nodes) do
    local is_impaired = node.state ~= "running" or node.disk_delay > 0
    if is_impaired and not node.is_client then
      return true
    end
  end
  for _, way in pairs(run.ways) do
    if way.is_cut or way.delay > 0 then
      return true
    end
  end
  return false
end

---Repeat a step of a drawn change while faults are drawn, and for two minutes more. If it still fails then, so does the run, unless
---the scenario has left a fault of its own in place.
---@param run holt.test.sim.Run
---@param goal string
---@param step fun(): holt.test.sim.Answer
---@return holt.test.sim.Answer last
function M.insist(run, goal, step)
  local answer = M.retry(run, step, function() return run.is_calm end)
  if answer.problem then
    answer = M.await(run, goal, step)
  end
  if answer.problem and has_lasting_fault(run) then
    run:tell("a simulated change was abandoned: " .. answer.problem)
  elseif answer.problem then
    run:fail("a change is stuck after the last fault: " .. answer.problem, "stuck change")
  end
  return answer
end

---Wait until a node is ready, or its script has ended.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param wait function `await` or `insist`.
---@param timeout? integer For `await`.
---@return holt.test.sim.Answer status
function M.ready(run, node, wait, timeout)
  return wait(run, node.name .. " is ready", function()
    local status = M.ask(run, node, "status")
    local has_ended = M.is_gone(node) or status.is_closed and node.made == node.starts
    return has_ended and {} or status
  end, timeout)
end

---Stop nodes at the same time, and start them when `last()` has returned. A node that the scenario has taken over is left alone.
---@param run holt.test.sim.Run
---@param nodes holt.test.sim.Node[]
---@param last? function
---@param timeout? integer For the stop.
function M.restart(run, nodes, last, timeout)
  local owner, stopping = {}, #nodes
  for _, node in ipairs(nodes) do
    node.fault = owner
    run:spawn(run.machines.now, function()
      faults.stop(run, node, false, timeout)
      stopping = stopping - 1
    end)
  end
  run:wait(math.maxinteger, function() return stopping == 0 end)
  if last then
    last()
  end
  for _, node in ipairs(nodes) do
    if node.fault == owner and node.state == "down" then
      node.fault = nil
      faults.restart(run, node)
    end
  end
end

return M
