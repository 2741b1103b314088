--- Plans a rolling restart: which nodes it touches, in which order, and whether it can succeed. It stops no node.
-- @module holt.cli.lib.launch.rolling.steps
local core = require("holt.core")
local edits = require("holt.cli.lib.launch.edits")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local preflight = require("holt.cli.lib.launch.preflight")
local probe = require("holt.cli.lib.launch.probe")
local process = require("holt.process")
local quorum = require("holt.cli.lib.launch.rolling.quorum")
local urls = require("holt.link.urls")

local M = {}

local CONFIG_TIMEOUT = 60 -- seconds
local LOAD_TIMEOUT_MIN = 10 -- The topology file has this many seconds to return, even with a shorter --timeout.

-- Stopped and unready nodes go before ready ones. The leader follows the other members, so that there is only one election.
local ORDER = { "added", "down", "not back", "silent", "unready", "running", "leader", "client", "removed client", "removed" }

---@param step holt.RestartStep
---@param status? holt.ProbedStatus
---@return string kind An item of ORDER.
local function kind_of(step, status)
  if not step.keeper then
    return "added"
  elseif not step.node then
    return step.keeper.node.is_client and "removed client" or "removed"
  elseif not step.keeper:is_running() then
    return "down"
  elseif step.keeper.node.is_client then
    return "client"
  elseif step.keeper.expected_cluster_id then -- Its last restart has failed, and the other voters may not stop until it is back.
    return "not back"
  elseif not status then -- The other voters may be unready because of it.
    return "silent"
  elseif status.unready then
    return "unready"
  end
  if status.cluster and status.cluster.role == "leader" then
    return "leader"
  end
  return "running"
end

-- The names of all nodes that this launcher runs or should run. The caller is told of the new nodes that are left out.
---@param host holt.KeeperHost
---@param plan holt.Plan
---@param caller holt.RestartCaller
---@return string[]
local function all_names(host, plan, caller)
  local added, notes = preflight.added_nodes(host, plan)
  for _, note in ipairs(notes) do
    caller.tell(note)
  end
  return lists.pluck(lists.joined(host.keepers, added), "name")
end

---@param step holt.RestartStep
---@param plan holt.Plan
---@return string|nil
local function name_problem(step, plan)
  if step.keeper then
    return nil
  elseif step.node and probe.runs_elsewhere(step.node) then
    return ("a node '%s' runs already, but not under this holt up"):format(step.name)
  elseif step.node then
    return nil
  end
  local known = lists.pluck(plan.nodes, "name")
  local near = options.nearest(step.name, known)
  local hint = near and (", did you mean '%s'?"):format(near) or "; there are: " .. table.concat(known, ", ")
  return ("%s has no node '%s'%s"):format(plan.path, step.name, hint)
end

-- `holt config` only warns of an address that TCP cannot use, since the script may choose another transport.
---@param node holt.PlannedNode
---@return string|nil
local function address_problem(node)
  for _, address in ipairs(urls.is_tcp(node.options) and lists.joined(node.listen, node.connect) or {}) do
    local problem = not address:find("^unix:") and urls.problem(address)
    if problem then
      return ("node '%s': %s"):format(node.name, problem)
    end
  end
  return nil
end

---@param step holt.RestartStep
---@param keepers holt.Keeper[]
---@return string|nil
local function keys_problem(step, keepers)
  local node = assert(step.node)
  local before = step.keeper and step.keeper.node.options or {}
  if node.grant and not paths.exists(node.options.keys) then
    local uses_old_authority = lists.any(keepers, function(keeper) return keeper:is_running() and keeper.node.grant end)
    if uses_old_authority and not paths.exists(node.grant.folder .. "/authority.pem") then
      return ("%s has no certificate authority, and the running nodes would not trust a new one; put it back"):format(node.grant.folder)
    end
  end
  for _, option in ipairs(node.grant and { "http_keys" } or { "keys", "http_keys" }) do
    local path = node.options[option]
    if type(path) == "string" and path ~= before[option] and not paths.exists(path) then
      return ("'%s' lacks its key file %s; holt keys issue --topology issues it"):format(node.name, path)
    end
  end
  return nil
end

---@param step holt.RestartStep
---@param nodes holt.PlannedNode[]
---@return string|nil
local function http_problem(step, nodes)
  local node = assert(step.node)
  local http = node.options.http or ":0"
  local before = step.keeper and step.keeper.node.options.http or ""
  local keeps_port = http:match("%d*$") == before:match("%d*$")
  if keeps_port or http:find(":0$") or node.options.http_reuse_port then
    return nil
  end
  local other = lists.first(nodes, function(each) return each ~= node and each.options.http == http end)
  if other then
    return ("'%s' and '%s' both have http = %q; give each its own port, or set http_reuse_port"):format(node.name, other.name, http)
  elseif preflight.is_in_use(http) then
    return ("%s is in use; give '%s' another `http`"):format(http, node.name)
  end
  return nil
end

-- `holt config` finds the settings with which a node would not open, but it opens no file and no port.
---@param host holt.KeeperHost
---@param steps holt.RestartStep[]
---@return string|nil
local function settings_problem(host, steps)
  local nodes = lists.pluck(steps, "node")
  if not nodes[1] then
    return nil
  end
  local has_only_tcp = not lists.any(lists.pluck(host.keepers, "node"), address_problem)
  for _, step in ipairs(lists.filter(steps, function(step) return step.node end)) do
    local problem = has_only_tcp and address_problem(step.node)
    problem = problem or keys_problem(step, host.keepers) or http_problem(step, nodes)
    if problem then
      return problem
    end
  end
  local only = lists.map(nodes, function(node) return "--only=" .. node.name end)
  local command = lists.joined({ core.command_target(), "config" }, host.setting_flags, only, { "--", host.file })
  local exit, err = process.run(command, { timeout = CONFIG_TIMEOUT, env = { HOLT_LOG_FORMAT = false } })
  if not exit then
    return tostring(err)
  elseif not exit.ok then
    return exit.stderr:match(".*holt: ([^\n]*)") or ("holt config %s fails"):format(host.file)
  end
  return nil
end

---@alias holt.StatusByName table<string, holt.ProbedStatus>

---@param steps holt.RestartStep[]
---@param statuses holt.StatusByName
---@return holt.RestartStep[]
local function order(steps, statuses)
  local ordered = {}
  for _, kind in ipairs(ORDER) do
    ordered = lists.joined(ordered, lists.filter(steps, function(step) return kind_of(step, statuses[step.name]) == kind end))
  end
  return ordered
end

-- Why these steps, in their order, could lose or split the state of a cluster. Each stop is checked again when its turn comes.
---@param steps holt.RestartStep[]
---@param statuses holt.StatusByName
---@param keepers holt.Keeper[]
---@return string|nil
local function state_problem(steps, statuses, keepers)
  local is_removed = lists.set(lists.pluck(lists.filter(steps, function(step) return not step.node end), "name"))
  local may_gain_voters = false
  for _, step in ipairs(steps) do
    local status = statuses[step.name]
    local keeper = step.keeper
    local problem
    if not keeper or not keeper:is_running() then
      problem = quorum.split_risk(step, keepers)
    elseif keeper.child.control == "none" and not keeper.node.is_client then
      problem = ("%s has no control socket, so holt cannot tell whether it may stop; use holt down and holt up instead"):format(step.name)
    elseif status and not step.node then
      problem = quorum.removal_problem(status, is_removed)
    elseif status and not may_gain_voters then
      problem = quorum.state_loss(step, status)
    end
    if problem then
      return problem
    elseif step.node and not step.node.is_client then
      may_gain_voters = may_gain_voters or not status or status.unready ~= false
    end
  end
  return nil
end

---@class holt.RestartPlan
---@field steps holt.RestartStep[]
---@field topology holt.Plan
---@field version integer Of the topology file.

---@param host holt.KeeperHost
---@param caller holt.RestartCaller
---@return holt.RestartPlan|nil
---@return string? problem
function M.plan(host, caller)
  local version = edits.version(host.file)
  if not version then
    return nil, ("%s is not a file that can be read again"):format(host.file)
  end
  local plan, err = preflight.load_edited(host, math.max(caller.timeout, LOAD_TIMEOUT_MIN), caller.is_there)
  if not plan then
    return nil, err
  end
  local steps = {}
  for i, name in ipairs(caller.names or all_names(host, plan, caller)) do
    steps[i] = { name = name, keeper = lists.find_by(host.keepers, "name", name), node = plan.by_name[name] }
    local problem = name_problem(steps[i], plan)
    if problem then
      return nil, problem
    end
  end
  local statuses = {}
  for _, keeper in ipairs(lists.pluck(steps, "keeper")) do
    statuses[keeper.name] = keeper:status()
  end
  local ordered = order(steps, statuses)
  local problem = preflight.problem(ordered, host.keepers) or settings_problem(host, ordered)
  problem = problem or state_problem(ordered, statuses, host.keepers)
  if problem then
    return nil, problem
  end
  return { steps = ordered, topology = plan, version = version }
end

return M
