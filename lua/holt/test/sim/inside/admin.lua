--- Within a node: the commands of the simulated operator. Each returns a table, which has `problem` if the command has failed.
-- @module holt.test.sim.inside.admin
local core = require("holt.core")
local lists = require("holt.util.lists")
local monitor = require("holt.monitor")
local nodes = require("holt.node")

local TIMEOUT = 2 -- seconds

---@class holt.test.sim.Answer
---@field problem? string
---@field cluster? { name: string, id: string } Only from a member.
---@field voters? string[]
---@field is_closed? boolean The script has no open node.

local commands = {}

-- A node without a cluster counts as ready, since it may dial a peer that is gone for good.
function commands.status(node)
  if not node.cluster_settings.has_cluster then
    return {}
  end
  local problem, status = monitor.unready(node), assert(core.cluster_status(node))
  if problem or status.role == "client" then
    return { problem = problem }
  elseif status.role == "learner" and not node.cluster_settings.stays_learner then
    return { problem = "it has no vote yet" }
  end
  local voters = lists.filter(node:members(), function(member) return member.role == "voter" end)
  return { cluster = { name = status.name, id = status.id }, voters = lists.pluck(voters, "name") }
end

function commands.leave(node)
  local _, err = node:leave(TIMEOUT)
  return { problem = err and err.message }
end

function commands.remove(node, name)
  local _, err = node:remove_member(name, { timeout = TIMEOUT })
  if err and err.code ~= "not_found" then
    return { problem = err.message }
  end
  return {}
end

---@param command "status"|"leave"|"remove"
---@param ... any
---@return holt.test.sim.Answer
return function(command, ...)
  local node = nodes.all()[1]
  if not node then
    return { problem = "its script has no open node", is_closed = true }
  end
  return commands[command](node, ...)
end
