--- Warns if the nodes of `holt up` have started, but their cluster has no quorum, or has voters that the topology file lacks.
-- @module holt.cli.lib.launch.readiness
local core = require("holt.core")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local plans = require("holt.topology.plan")
local term = require("holt.cli.lib.term")

local M = {}

-- Seconds for the members to meet and to elect a leader. An empty node waits three for an absent seed.
local FORMATION_WAIT = 5

---@class holt.Readiness
---@field private host holt.KeeperHost
---@field private names string[] Of the nodes that the file had at the start.
---@field private task? holt.Task
local Readiness = {}
Readiness.__index = Readiness

---@param host holt.KeeperHost
---@param names string[] Of all nodes in the file.
---@return holt.Readiness
function M.new(host, names)
  return setmetatable({ host = host, names = names }, Readiness)
end

---@class holt.LaunchedCluster
---@field statuses holt.ProbedStatus[] Of its members that answer.
---@field directories string[] Their data directories.

---@param keepers holt.Keeper[]
---@return table<string, holt.LaunchedCluster> clusters By name.
local function clusters_of(keepers)
  local clusters = {}
  for _, keeper in ipairs(keepers) do
    local status = keeper.cluster and keeper:status()
    if status and status.cluster then
      local cluster = clusters[keeper.cluster] or { statuses = {}, directories = {} }
      clusters[keeper.cluster] = cluster
      table.insert(cluster.statuses, status)
      if status.data then
        table.insert(cluster.directories, status.data)
      end
    end
  end
  return clusters
end

-- The voters that are neither in the file nor linked. A linked one runs elsewhere, which is no mistake.
---@param cluster holt.LaunchedCluster
---@param is_in_file table<string, true>
---@return string[] names
local function lacking_voters(cluster, is_in_file)
  local is_lacking, is_linked = {}, {}
  for _, status in ipairs(cluster.statuses) do
    for _, member in ipairs(status.members or {}) do
      if member.linked then
        is_linked[member.name] = true
      elseif member.role == "voter" and not is_in_file[member.name] then
        is_lacking[member.name] = true
      end
    end
  end
  return lists.filter(lists.keys(is_lacking), function(name) return not is_linked[name] end)
end

---@param cluster holt.LaunchedCluster
---@param file string
---@return string
local function folders_of(cluster, file)
  local default = plans.data_folder(file)
  if lists.any(cluster.directories, function(directory) return not paths.is_within(directory, default) end) then
    return table.concat(cluster.directories, ", ")
  end
  return default
end

---@param name string
---@param cluster holt.LaunchedCluster
---@param file string
---@param is_in_file table<string, true>
local function warn_of(name, cluster, file, is_in_file)
  local has_quorum = lists.any(cluster.statuses, function(status) return status.cluster.quorum end)
  local lacking = cluster.directories[1] and lacking_voters(cluster, is_in_file) or {}
  if lacking[1] then
    local mend = has_quorum and "remove each with `holt member remove NAME`" or "it has no quorum: put them back into the file"
    term.say("warning: the cluster '%s' has voters that %s lacks: %s; %s, or for a fresh start stop all nodes and delete %s", name, file,
      table.concat(lacking, ", "), mend, folders_of(cluster, file))
  elseif not has_quorum then
    local status = cluster.statuses[1]
    term.say("warning: the cluster '%s' has no quorum yet; %s: %s", name, status.name, status.cluster.problem or "it has no leader")
  end
end

---@private
function Readiness:check()
  core.sleep(FORMATION_WAIT)
  local host = self.host
  local names = host.takes_new and lists.pluck(host.keepers, "name") or self.names
  local clusters = clusters_of(host.keepers)
  for _, name in ipairs(host.group.is_stopping and {} or lists.keys(clusters)) do
    warn_of(name, clusters[name], host.file, lists.set(names))
  end
end

---A node has been announced as ready, or was removed. The clusters are checked once no other node has followed for a while.
function Readiness:check_later()
  if self.task then
    self.task:cancel()
  end
  self.task = core.go_quiet(self.check, self)
end

return M
