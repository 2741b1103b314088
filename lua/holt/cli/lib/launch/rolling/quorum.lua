--- Decides whether a member may stop in a rolling restart, and whether it is back.
-- @module holt.cli.lib.launch.rolling.quorum
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local plans = require("holt.topology.plan")
local probe = require("holt.cli.lib.launch.probe")

local M = {}

local COLD_START = "use holt down and holt up instead"

---@param status? holt.ProbedStatus
---@return holt.ProbedStatus|nil status Nil unless it is that of a member.
local function as_member(status)
  if status and status.cluster and status.cluster.state == "member" then
    return status
  end
  return nil
end

---@param status holt.ProbedStatus
---@return table[]
local function voters_of(status)
  return lists.filter(status.members or {}, function(member) return member.role == "voter" end)
end

---Whether a member's status lists the node with this name as a voter.
---@param status? holt.ProbedStatus
---@param name string
---@return boolean
function M.is_voter(status, name)
  local member = as_member(status)
  return member ~= nil and lists.find_by(voters_of(member), "name", name) ~= nil
end

---The id of the cluster, if the status is that of a member.
---@param status? holt.ProbedStatus
---@return string|nil
function M.cluster_id(status)
  local member = as_member(status)
  return member and member.cluster.id
end

-- Whether a restart has left this node in another cluster than before.
---@param keeper holt.Keeper
---@param status? holt.ProbedStatus
---@return boolean
local function is_in_wrong_cluster(keeper, status)
  local id = M.cluster_id(status)
  return id ~= nil and id ~= (keeper.expected_cluster_id or id)
end

---@param node holt.PlannedNode
---@param file string
---@return string|false
local function data_of(node, file)
  local data = node.env.HOLT_DATA or node.options.data
  if data == nil then
    return plans.default_data(file, node.name)
  end
  return data
end

---@param directory? string|false
---@return boolean
local function has_identity(directory)
  return type(directory) == "string" and paths.exists(directory .. "/identity")
end

-- Whether a member's next process finds no data, because its directory was emptied or the edited topology names another.
---@param step holt.RestartStep
---@return boolean
local function leaves_its_data(step)
  local keeper = step.keeper
  if not (keeper and keeper.cluster and step.node) then
    return false
  end
  local planned = data_of(step.node, keeper.host.file)
  if planned ~= data_of(keeper.node, keeper.host.file) then
    return not has_identity(planned)
  end
  return keeper.data ~= nil and not has_identity(keeper.data)
end

---Whether a node may start without the state of its cluster.
---@param step holt.RestartStep
---@return boolean
function M.starts_empty(step)
  return not step.keeper or step.keeper.is_volatile or leaves_its_data(step)
end

-- The status from which to count the voters of this node's cluster. That is the node's own status, unless the node does not answer or is
-- an unready member. Then a member that lists the node as a voter is asked, preferably a ready one.
---@param keeper holt.Keeper
---@param own? holt.ProbedStatus
---@param keepers holt.Keeper[]
---@return holt.ProbedStatus|nil
local function view_of(keeper, own, keepers)
  local knows_best = own and not (as_member(own) and own.unready)
  if knows_best or keeper.node.is_client then
    return own
  end
  local view = own
  for _, other in ipairs(keepers) do
    if other ~= keeper and not other.node.is_client then
      local status = other:status()
      if M.is_voter(status, keeper.name) then ---@cast status -nil
        if not status.unready then
          return status
        end
        view = view or status
      end
    end
  end
  return view
end

-- A link stays up for a while after its peer has frozen, so a voter on this machine is also asked itself.
---@param voter table A row of `status.members`.
---@param view holt.ProbedStatus
---@param keepers holt.Keeper[]
---@return boolean
local function is_available(voter, view, keepers)
  local socket = probe.socket_of(voter.name)
  if not voter.linked or not socket then
    return voter.linked
  end
  local status = probe.status(socket)
  local keeper = lists.find_by(keepers, "name", voter.name)
  if not status or (keeper and is_in_wrong_cluster(keeper, status)) then
    return false
  end
  local is_namesake = not status.cluster or status.cluster.name ~= view.cluster.name
  return is_namesake or not status.unready
end

---Why a restart would lose the state of a cluster, however long it waits; otherwise nil.
---@param step holt.RestartStep Of a running node that stays in the topology.
---@param view? holt.ProbedStatus
---@return string|nil
function M.state_loss(step, view)
  local keeper = assert(step.keeper)
  if view and not M.is_voter(view, step.name) then
    return nil
  end
  local voter_count = view and #voters_of(view) or 1
  if keeper.is_volatile and voter_count == 1 then
    return ("%s has no data directory and no other voter, so a restart would lose the cluster's state; if you accept that, %s")
      :format(step.name, COLD_START)
  end
  local is_needed = view and not keeper.is_volatile and voter_count < 3
  if is_needed and leaves_its_data(step) then
    local advice = "put its directory back, or move it between holt down and holt up"
    return ("%s would start without its data, which its cluster needs; %s"):format(step.name, advice)
  end
  return nil
end

---Why a node that is not running could bootstrap a second cluster if it started now; otherwise nil.
---@param step holt.RestartStep
---@param keepers holt.Keeper[]
---@return string|nil
function M.split_risk(step, keepers)
  if not step.node or step.node.is_client or not M.starts_empty(step) then
    return nil
  end
  local cluster = step.keeper and step.keeper.cluster -- That of an added node is not known yet.
  local members = lists.filter(keepers, function(keeper)
    return keeper.cluster and keeper.cluster == (cluster or keeper.cluster)
  end)
  local holders = lists.filter(members, function(keeper) return keeper ~= step.keeper and has_identity(keeper.data) end)
  if holders[1] and not lists.any(members, function(keeper) return keeper:is_running() end) then
    local names = table.concat(lists.pluck(holders, "name"), " ")
    return ("%s has no data, and could bootstrap a second cluster; first run: holt restart %s"):format(step.name, names)
  end
  return nil
end

---Why these nodes cannot all be removed: they are the voters of one cluster. Otherwise nil.
---@param status holt.ProbedStatus Of one of them.
---@param is_removed table<string, true>
---@return string|nil
function M.removal_problem(status, is_removed)
  if not M.is_voter(status, status.name) or lists.any(voters_of(status), function(voter) return not is_removed[voter.name] end) then
    return nil
  end
  return ("the cluster '%s' would lose all its voters; let new members join first, or %s"):format(status.cluster.name, COLD_START)
end

---@param step holt.RestartStep
---@return boolean
local function returns_with_state(step)
  return step.node ~= nil and not step.node.is_client and not M.starts_empty(step)
end

-- How many of the other voters must be available while this one is stopped.
---@param step holt.RestartStep
---@param voter_count integer
---@param can_leave boolean It leaves the cluster as it stops, which a member without a data directory does.
---@return integer
local function voters_needed(step, voter_count, can_leave)
  if voter_count < 3 and returns_with_state(step) then
    return voter_count - 1 -- So few voters cannot keep a majority, but the other one may hold the only copy of the state.
  elseif voter_count < 3 and can_leave then
    return 1
  end
  return voter_count // 2 + 1
end

---Why a running node may not stop now; nil if it may.
---@param step holt.RestartStep
---@param keepers holt.Keeper[] All nodes of the launcher.
---@return string|nil
function M.stop_problem(step, keepers)
  local keeper = assert(step.keeper)
  local own = keeper:status()
  local view = view_of(keeper, own, keepers)
  local loss = step.node and M.state_loss(step, view)
  if loss or not M.is_voter(view, step.name) then
    return loss
  end ---@cast view -nil
  -- Silence alone does not show that it is frozen: a node whose script computes may not answer, yet its vote may keep the quorum.
  local is_frozen = not own and not view.cluster.quorum
  if is_frozen and returns_with_state(step) then
    return nil -- The cluster has no quorum to lose, and may need this restart to regain it.
  end
  local voters = voters_of(view)
  local absent = lists.filter(voters, function(voter) return voter.name ~= step.name and not is_available(voter, view, keepers) end)
  local remaining = #voters - #absent - 1
  if remaining >= voters_needed(step, #voters, own ~= nil and keeper.is_volatile) then
    return nil
  end
  local advice = "bring back " .. table.concat(lists.pluck(absent, "name"), ", ")
  if not absent[1] then
    advice = ("first run: holt eval 'assert(node:leave())' --node %s"):format(step.name)
  elseif view.cluster.quorum then
    advice = advice .. ", or drop it with holt member remove"
  elseif #voters < 3 then
    advice = advice .. ", or " .. COLD_START
  end
  return ("without %s, only %d of %d voters would be left; %s"):format(step.name, remaining, #voters, advice)
end

---Why a member or client is not back yet; nil if it is.
---@param keeper holt.Keeper
---@param status holt.ProbedStatus
---@param before? holt.ProbedStatus Of its previous process.
---@return string|nil
function M.return_problem(keeper, status, before)
  before = as_member(before)
  if status.unready then
    local peer = lists.first(status.peers, function(peer) return not peer.up and peer.problem end)
    if peer then
      return ("%s; its link to %s: %s"):format(status.unready, peer.name or peer.address, peer.problem)
    end
    return status.unready --[[@as string]]
  elseif is_in_wrong_cluster(keeper, status) then
    return "it belongs to another cluster than before; check its data directory and `connect`, or if you mean it, " .. COLD_START
  elseif not before or M.cluster_id(before) ~= M.cluster_id(status) then
    return nil
  end
  local node = keeper.node
  local may_vote = (node.options.cluster or {}).voter ~= false
  if status.cluster.applied < before.cluster.commit then
    return "this member is catching up"
  elseif may_vote and M.is_voter(before, node.name) and not M.is_voter(status, node.name) then
    return "it does not vote yet"
  end
  return nil
end

return M
