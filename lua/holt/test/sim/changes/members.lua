--- Drawn changes of membership, made as docs/run/members.md says. A member is here any node that is not a client.
--
-- A change begins only after each member has been seen ready, and never takes the majority's data away. So whatever a run loses is
-- the fault of holt or of the script. Each function returns whether it has begun its change.
-- @module holt.test.sim.changes.members
local faults = require("holt.test.sim.faults")
local grants = require("holt.link.grants")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local operator = require("holt.test.sim.changes.operator")

local M = {}

local SURVEY_TIMEOUT = 10000000 -- microseconds
local GROWN_SIZE, GROWTH = 5, 2 -- a cluster grows to five members, or by two if that is more
local REDUNDANT_SIZE = 3 -- the fewest voters that survive the loss of one

local function members_of(nodes)
  return lists.filter(nodes, function(node) return not node.is_client end)
end

local function present(run)
  return lists.filter(members_of(run.nodes), function(node) return not operator.is_gone(node) end)
end

local function others(run, node)
  return lists.filter(present(run), function(other) return other ~= node end)
end

local function free_name(run)
  local number = 1
  while run.nodes["n" .. number] do
    number = number + 1
  end
  return "n" .. number
end

-- The status of each of these nodes, or nil if one does not become ready soon, or a voter is not among them.
local function survey(run, nodes)
  local statuses, deadline = {}, run.machines.now + SURVEY_TIMEOUT
  local function is_over()
    return run.is_calm or run.machines.now >= deadline
  end
  for _, node in ipairs(nodes) do
    statuses[node] = operator.retry(run, function() return operator.ask(run, node, "status") end, is_over)
    if statuses[node].problem or run.is_calm then
      return nil
    end
  end
  for _, node in ipairs(nodes) do
    for _, name in ipairs(statuses[node].voters or {}) do
      if not statuses[run.nodes[name]] then
        return nil
      end
    end
  end
  return statuses
end

-- This is --join-only. Without data folders a cluster must be able to begin anew, after all its members have restarted.
local function forbid_bootstrap(run, node, cluster)
  if cluster and run.settings.data ~= false then
    node.options = merged(node.options, { join_only = true })
  end
end

-- From their next start on, the clients of a member also dial its copy.
local function introduce(run, copy, model)
  for _, node in ipairs(run.nodes) do
    if node.is_client and lists.find(node.connect, model.name) then
      node.connect = lists.joined(node.connect, { copy.name })
    end
  end
end

local function await_join(run, node, cluster)
  local joined = operator.ready(run, node, operator.insist).cluster
  if not (cluster and joined) then
    return
  elseif joined.id == cluster.id then
    run:tell(node.name .. " has joined the cluster")
  elseif joined.name == cluster.name and run.settings.data ~= false then
    run:fail(("%s is in a second cluster"):format(node.name), "second cluster")
  end
end

---Start a copy of the first member, which dials that member or all voters.
---@param run holt.test.sim.Run
---@param change holt.test.sim.Change
---@return boolean
function M.add(run, change)
  local members = present(run)
  local size_max = math.max(GROWN_SIZE, #members_of(run.settings.plans) + GROWTH)
  if #members == 0 or #members >= size_max then
    return false
  end
  local model, statuses = members[1], survey(run, members)
  change.target = change.target or free_name(run)
  if not statuses or run.nodes[change.target] then
    return false
  end
  local connect = change.is_variant and statuses[model].voters or { model.name }
  run.is_disturbed = true
  run:tell(("%s is added, and connects to %s"):format(change.target, table.concat(connect, ", ")))
  local node = run:add { name = change.target, connect = connect, script = model.script, source = model.source, previous = model.previous,
    args = model.args, env = model.env, options = model.options, is_client = false, is_copy = true,
    listen = model.listen, grant = model.grant and grants.like(model.grant, change.target) }
  table.insert(run.scenario.nodes, node.name)
  forbid_bootstrap(run, node, statuses[model].cluster)
  introduce(run, node, model)
  run:start(node)
  await_join(run, node, statuses[model].cluster)
  return true
end

-- A node of the start may have a role of its own, unless all are members of a cluster with one script.
local function removable(run, statuses)
  local members, plans = present(run), members_of(run.settings.plans)
  local are_alike = true
  for _, plan in ipairs(plans) do
    are_alike = are_alike and plan.script == plans[1].script
  end
  for _, node in ipairs(members) do
    local voters = statuses[node] and statuses[node].voters
    are_alike = are_alike and #(voters or {}) == #members
  end
  return lists.filter(members, function(node) return are_alike or node.is_copy end)
end

-- From their next start on, the nodes that dialled the removed member dial all remaining members.
local function redirect(run, removed)
  for _, node in ipairs(run.nodes) do
    if lists.find(node.connect, removed.name) then
      local names = lists.set(lists.joined(node.connect, lists.pluck(others(run, node), "name")))
      names[removed.name] = nil
      node.connect = lists.keys(names)
    end
  end
end

local function expel(run, node, voters)
  local remaining, turn = lists.filter(run.nodes, function(other) return lists.find(voters, other.name) end), 0
  local answer = operator.insist(run, node.name .. " is out of the cluster", function()
    turn = turn % #remaining + 1
    return operator.ask(run, remaining[turn], "remove", node.name)
  end)
  if not answer.problem then
    run:tell(node.name .. " is out of the cluster")
  end
end

---Stop a member and remove it at another, or let it leave first. One of two voters must leave first, since the other has no majority.
---@param run holt.test.sim.Run
---@param change holt.test.sim.Change
---@return boolean
function M.remove(run, change)
  if #present(run) <= math.min(REDUNDANT_SIZE, #members_of(run.settings.plans)) then
    return false
  end
  -- A running client learns of new members only while it is served.
  local statuses = survey(run, lists.filter(run.nodes, function(node)
    if node.is_client then
      return node.state ~= "down"
    end
    return not operator.is_gone(node)
  end))
  local node = statuses and change:choose(removable(run, statuses))
  if not statuses or not node then
    return false
  end
  local voters = statuses[node].voters
  run.is_disturbed = true
  redirect(run, node)
  if voters and (change.is_variant or #voters < REDUNDANT_SIZE) then
    run:tell(node.name .. " is told to leave the cluster")
    if operator.insist(run, node.name .. " has left", function() return operator.ask(run, node, "leave") end).problem then
      return true
    end
  end
  run:tell(node.name .. " is stopped for good")
  node.fault = nil
  faults.stop(run, node)
  lists.remove(run.nodes, node)
  lists.remove(run.scenario.nodes, node.name)
  if voters then
    expel(run, node, voters)
  end
  return true
end

---Crash a member, and start it with an empty disk.
---@param run holt.test.sim.Run
---@param change holt.test.sim.Change
---@return boolean
function M.replace(run, change)
  local members = present(run)
  local statuses = #members > 1 and survey(run, members)
  if not statuses then
    return false
  end
  local node = change:choose(lists.filter(members, function(member)
    local voters = statuses[member].voters
    return not voters or #voters >= REDUNDANT_SIZE
  end))
  if not node or operator.is_gone(node) then
    return false
  end
  local cluster = statuses[node].cluster
  node.fault = change
  faults.wipe(run, node)
  forbid_bootstrap(run, node, cluster)
  change:last(run)
  if node.fault == change then
    node.fault = nil
    faults.restart(run, node)
  end
  await_join(run, node, cluster)
  return true
end

return M
