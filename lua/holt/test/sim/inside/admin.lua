--- Within a node: the commands of the simulated operator. Each returns a table, which has `problem` if the command has failed.
-- @module holt.test.sim.inside.admin
local core = require("holt.core")
local first = require("holt.test.sim.inside.first_node")
local lists = require("holt.util.lists")
local monitor = require("holt.monitor")
local nodes = require("holt.node")

local TIMEOUT = 2 -- seconds

---@class holt.test.sim.Answer
---@field problem? string
---@field cluster? { name: string, id: string } Only from a member.
---@field voters? string[]
---@field is_closed? boolean The script has no open node.
---@field name? string
---@field role? string
---@field channel? string
---@field secret? string
---@field client_timeout? number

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

-- What another process needs to link to this member.
function commands.access(node)
  local status, settings = commands.status(node), first.settings
  if not status.cluster then
    return { problem = status.problem or "it is no member" }
  elseif core.node_certificate(node) or (settings.transport or "tcp") ~= "tcp" then
    return { problem = "its links need keys or another transport" }
  end
  return { cluster = status.cluster, channel = settings.channel, secret = settings.secret or settings.cluster.secret,
    client_timeout = settings.cluster.client_timeout }
end

-- The cluster and the role of a node, also before it is ready.
function commands.place(node)
  local status = assert(core.cluster_status(node))
  local _, err = node:ready(0)
  return { name = node.name, cluster = { name = status.name, id = status.id }, role = status.role, problem = err and err.message }
end

function commands.lacks(node, name)
  local status = commands.status(node)
  if not status.cluster then
    return { problem = status.problem or "it is no member" }
  elseif lists.find_by(node:members(), "name", name) then
    return { problem = "it is still a member" }
  end
  return {}
end

---@param command "status"|"leave"|"remove"|"access"|"place"|"lacks"
---@param ... any
---@return holt.test.sim.Answer
return function(command, ...)
  local node = nodes.all()[1]
  if not node then
    return { problem = "its script has no open node", is_closed = true }
  end
  return commands[command](node, ...)
end
