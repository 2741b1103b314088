--- Rolling deploys: one node after the other gets another script, so that old and new run side by side. A rollback is such a deploy.
-- @module holt.test.sim.changes.deploys
local errors = require("holt.errors")
local faults = require("holt.test.sim.faults")
local operator = require("holt.test.sim.changes.operator")

local M = {}

---@class holt.test.sim.Version
---@field script string
---@field source string
---@field previous holt.test.sim.Version|false What a rollback returns to.

---@class holt.test.sim.Rollout
---@field nodes holt.test.sim.Node[]
---@field by "reload"|"restart"
---@field pause integer Microseconds between two nodes.
---@field timeout? integer Microseconds for the reload or stop of a node, and again until it is ready.
---@field wait function `await` or `insist` of the operator.

---@param node holt.test.sim.Node
---@return holt.test.sim.Version
local function version_of(node)
  return { script = node.script, source = node.source, previous = node.previous or false }
end

local function install(node, version)
  node.script, node.source, node.previous = version.script, version.source, version.previous
end

-- The files change first, so a node that crashes during the reload starts with the new script.
local function reload(run, node, version, timeout)
  local before = version_of(node)
  install(node, version)
  local _, err, is_under_way = faults.reload(run, node, node.source, nil, nil, timeout)
  if err and err.code ~= "closed" then
    if not is_under_way then
      install(node, before)
    end
    return err
  end
end

local function update(run, rollout, node, version)
  run:wait(math.maxinteger, function() return not node.is_starting end)
  if node.state == "down" or node.is_stopping then
    install(node, version)
  elseif rollout.by == "reload" then
    local err = reload(run, node, version, rollout.timeout)
    if err then
      return err
    end
  else
    install(node, version)
    operator.restart(run, { node }, nil, rollout.timeout)
  end
  if node.state == "down" then
    return nil
  end
  local problem = operator.ready(run, node, rollout.wait, rollout.timeout).problem
  if problem then
    return errors.new("timeout", problem)
  elseif operator.is_gone(node) and (node.code or 0) ~= 0 then
    return errors.new("unreachable", ("%s has exited with %d"):format(node.name, node.code))
  end
end

local function roll(run, rollout, what, version_for)
  for i, node in ipairs(rollout.nodes) do
    if i > 1 then
      run:wait(run.machines.now + rollout.pause)
    end
    local version = version_for(node)
    if version then
      run:tell(("%s by %s: %s gets %s"):format(what, rollout.by, node.name, version.script))
      local err = update(run, rollout, node, version)
      if err then
        run:tell(("the %s stops at %s"):format(what, node.name))
        err.node = node.name
        return nil, err
      end
    end
  end
  return true
end

---Stops at the first node that refuses the script, or does not become ready.
---@param run holt.test.sim.Run
---@param rollout holt.test.sim.Rollout
---@param file_for fun(node: holt.test.sim.Node): { script: string, source: string }
---@return true|nil ok
---@return holt.Error? err
function M.deploy(run, rollout, file_for)
  return roll(run, rollout, "deploy", function(node)
    local file = file_for(node)
    return { script = file.script, source = file.source, previous = version_of(node) }
  end)
end

---Give each node the script that it had before its latest deploy.
---@param run holt.test.sim.Run
---@param rollout holt.test.sim.Rollout
---@return true|nil ok
---@return holt.Error? err
function M.rollback(run, rollout)
  return roll(run, rollout, "rollback", function(node) return node.previous end)
end

return M
