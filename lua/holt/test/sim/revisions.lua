--- Decides whether the code of `s:eval` and `s:go` needs a barrier to see all acknowledged writes.
--
-- A barrier takes time, and two election timeouts at a member that has just been cut off. That would move the code away from the moment
-- of a fault, for which a scenario has chosen it. A simulation can look into all members at one instant, so only a member that really
-- lacks a write waits.
-- @module holt.test.sim.revisions
local parcel = require("holt.test.sim.parcel")

local M = {}

---Ask a running member, and remember the answer. Call it before the member crashes or pauses.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@return table<integer, integer>|nil applied Revisions by the ids of their clusters; nil if it cannot be asked.
function M.look(run, node)
  if node.state ~= "running" or node.member_start ~= node.starts or run.settings.is_real then
    return nil
  end
  local machines = run.machines ---@type any Its methods are made in a loop.
  local applied = parcel.open(machines:ask(node.name, parcel.to_node("revisions")))
  for cluster, revision in pairs(applied) do
    run.revisions[cluster] = math.max(run.revisions[cluster] or 0, revision)
  end
  return applied
end

---The kind of request that runs code at this node.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@return "eval"|"eval_after_barrier"
function M.eval_kind(run, node)
  local applied = M.look(run, node)
  if not applied or not next(applied) then
    return "eval_after_barrier"
  end
  for _, other in ipairs(run.nodes) do
    M.look(run, other)
  end
  for cluster, revision in pairs(applied) do
    if revision < run.revisions[cluster] then
      return "eval_after_barrier"
    end
  end
  return "eval"
end

return M
