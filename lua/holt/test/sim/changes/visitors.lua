--- Drawn visits of processes that are no nodes of the scenario: a stranger at a member's address, and a one-off script that crashes.
--
-- A visitor runs a script of the simulation, so it adds nothing to marks and histories. Faults do not choose it, and the steps of a
-- scenario do not see it. Each function returns whether it has begun its change. Times are microseconds.
-- @module holt.test.sim.changes.visitors
local lists = require("holt.util.lists")
local operator = require("holt.test.sim.changes.operator")

local M = {}

local SCRIPT = "node = require('holt').node {}"
local ONE_OFF = "one-off" -- the name of its machine
local STAY = 3000000 -- the shortest visit of a stranger, in which the members dial it several times
local JOIN_TIMEOUT = 10000000
local CLIENT_TIMEOUT_MAX = 60 -- seconds; the operator does not wait for a later removal

local function running_members(run)
  return lists.filter(run.nodes, function(node)
    local is_free = node.state == "running" and not node.is_stopping and not node.fault
    return is_free and not node.is_client and node.listen[1]
  end)
end

-- What a visitor needs to reach the cluster of a member, or nil if it cannot come.
local function access_at(run, node)
  if not node or run.settings.is_real then
    return nil
  end
  local access = operator.ask(run, node, "access")
  return not access.problem and access or nil
end

local function plan_of(machine, access, options)
  options.channel, options.secret = access.channel, access.secret
  options.cluster.name = access.cluster.name
  return { name = machine, script = "visitor", source = SCRIPT, options = options }
end

-- An address in `connect` is an invitation to any node that is there.
local function is_dialled_by_name(run, node)
  return lists.any(run.nodes, function(other)
    return lists.find(other.connect, node.name) or lists.find(other.join or {}, node.name)
  end)
end

---Stop a member, and run an empty node of another name at its address. That node must stay out of the cluster.
---@param run holt.test.sim.Run
---@param change holt.test.sim.Change
---@return boolean
function M.stranger(run, change)
  local node = change:choose(lists.filter(running_members(run), function(one) return not is_dialled_by_name(run, one) end))
  local access = access_at(run, node)
  if not (node and access) or not lists.find(running_members(run), node) then
    return false
  end
  run:tell(node.name .. " is stopped, and an unrelated node (the stranger) gets its address")
  operator.restart(run, { node }, function()
    if node.state ~= "down" then
      return
    end
    local options = { name = "stranger", listen = ":7000", cluster = { members = change.is_variant and 1 or 2 } }
    local stranger = run:visit(plan_of(node.name, access, options))
    run:wait(run.machines.now + STAY + change.duration)
    local place = operator.ask(run, stranger, "place")
    if place.cluster and place.cluster.id == access.cluster.id then
      run:fail(("the stranger at the address of %s has joined the cluster"):format(node.name), "stranger")
    end
    run:end_visit(node.name)
  end)
  return true
end

local function await_removal(run, name)
  local turn = 0
  local answer = operator.insist(run, "the one-off script is out of the cluster", function()
    local members = lists.filter(run.nodes, function(node) return not node.is_client end)
    turn = turn % #members + 1
    return operator.ask(run, members[turn], "lacks", name)
  end)
  if not answer.problem then
    run:tell("the one-off script is out of the cluster")
  end
end

---Let a script without a name, an address and a data folder join, and crash it. It must have no vote, and must not stay a member.
---@param run holt.test.sim.Run
---@param change holt.test.sim.Change
---@return boolean
function M.one_off(run, change)
  local member = change:choose(running_members(run))
  local access = access_at(run, member)
  if not (member and access) or run.nodes[ONE_OFF] then
    return false
  elseif (access.client_timeout or 0) > CLIENT_TIMEOUT_MAX then
    return false
  end
  run.is_disturbed = true
  run:tell("a one-off script connects to " .. member.name)
  local script = run:visit(plan_of(ONE_OFF, access, { cluster = { join = { run.machines:address(member.name) } } }))
  local deadline = run.machines.now + JOIN_TIMEOUT
  local place = operator.retry(run, function() return operator.ask(run, script, "place") end, function()
    return run.machines.now >= deadline
  end)
  if not place.problem and place.role ~= "learner" then
    run:fail("the one-off script has become a voter", "one-off script")
  end
  change:last(run)
  run:tell("the one-off script crashes")
  run:end_visit(ONE_OFF)
  await_removal(run, place.name)
  return true
end

return M
