--- Chooses a member for a command about shared objects, if several nodes run here and the user has named none.
-- @module holt.cli.lib.ask.any_member
local core = require("holt.core")

-- The greater the rank, the better a member can answer. A node that is no working member has the rank 0.
---@param cluster table From the node's status.
---@return integer
local function rank_of(cluster)
  if cluster.role == "client" or cluster.state ~= "member" then
    return 0
  elseif not cluster.quorum then
    return 1
  end
  return cluster.role == "leader" and 3 or 2
end

---Nil unless every node answers with the same cluster id, and one of them is a member.
---@param list holt.Running[]
---@param timeout number
---@return holt.Running|nil
---@return string[] silent The names of the nodes that did not answer.
return function(list, timeout)
  local tasks, clusters, silent = {}, {}, {}
  for i, found in ipairs(list) do
    tasks[i] = core.go(found.client.request, found.client, { op = "status" }, timeout)
  end
  for i, task in ipairs(tasks) do
    local _, status = task:join()
    clusters[i] = status and status.cluster or {}
    if not status then
      table.insert(silent, list[i].name)
    end
  end
  local best, best_rank = nil, 0
  for i, cluster in ipairs(clusters) do
    if not cluster.id or cluster.id ~= clusters[1].id then
      return nil, silent
    elseif rank_of(cluster) > best_rank then
      best, best_rank = list[i], rank_of(cluster)
    end
  end
  return best, silent
end
