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
local topology = require("holt.topology") --[[@as table]]
local urls = require("holt.link.urls")

local M = {}

local CONFIG_TIMEOUT = 60 -- seconds

-- Nodes that do no work go before those that do. The leader follows the other members, so that there is only one election.
local ORDER = { "added", "down", "unready", "running", "leader", "client", "removed client", "removed" }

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
  elseif not status or status.unready then
    return "unready"
  end
  return status.cluster and status.cluster.role == "leader" and "leader" or "running"
end

-- The names of all nodes that this launcher runs or should run. A new node that another process runs already is left alone.
---@param host holt.KeeperHost
---@param plan holt.Plan
---@return string[]
local function all_names(host, plan)
  local names = lists.pluck(host.keepers, "name")
  local is_kept = lists.set(names)
  for _, node in ipairs(host.takes_new and plan.nodes or {}) do
    if not is_kept[node.name] and not probe.socket_of(node.name) then
      table.insert(names, node.name)
    end
  end
  return names
end

---@param step holt.RestartStep
---@param plan holt.Plan
---@return string|nil
local function name_problem(step, plan)
  if step.keeper then
    return nil
  elseif step.node then
    return probe.socket_of(step.name) and ("a node '%s' runs already, but not under this holt up"):format(step.name)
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

-- `holt config` opens no file and no port, so it finds neither missing keys nor two nodes at one new HTTP port.
---@param step holt.RestartStep
---@param nodes holt.PlannedNode[]
---@return string|nil
local function edit_problem(step, nodes)
  local node = assert(step.node)
  local before = step.keeper and step.keeper.node.options or {}
  local keys = node.options.keys
  local has_new_keys = type(keys) == "string" and keys ~= before.keys
  if has_new_keys and not node.grant and not paths.exists(keys) then
    return ("the keys of '%s' are missing: there is no %s"):format(node.name, keys)
  end
  local http = node.options.http or ":0"
  if http == before.http or http:find(":0$") or node.options.http_reuse_port then
    return nil
  end
  local other = lists.first(nodes, function(each) return each ~= node and each.options.http == http end)
  return other and ("'%s' and '%s' both have http = %q; give each its own port, or set http_reuse_port"):format(node.name, other.name, http)
end

-- `holt config` finds the settings with which a node would not open.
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
    local problem = has_only_tcp and address_problem(step.node) or edit_problem(step, nodes)
    if problem then
      return problem
    end
  end
  local only = lists.map(nodes, function(node) return "--only=" .. node.name end)
  local command = lists.joined({ core.executable(), "config" }, host.setting_flags, only, { "--", host.file })
  local exit, err = process.run(command, { timeout = CONFIG_TIMEOUT, env = { HOLT_LOG_FORMAT = false } })
  if not exit then
    return tostring(err)
  elseif not exit.ok then
    return exit.stderr:match(".*holt: ([^\n]*)") or ("holt config %s fails"):format(host.file)
  end
  return nil
end

---@param steps holt.RestartStep[]
---@return holt.RestartStep[] ordered
---@return string|nil loss Why they would lose a cluster's state.
local function order(steps)
  local by_kind = {}
  local loss
  for _, step in ipairs(steps) do
    local status = step.keeper and step.keeper:status()
    local kind = kind_of(step, status)
    by_kind[kind] = by_kind[kind] or {}
    table.insert(by_kind[kind], step)
    if status and step.node then
      loss = loss or quorum.state_loss(step, status)
    end
  end
  local ordered = {}
  for _, kind in ipairs(ORDER) do
    ordered = lists.joined(ordered, by_kind[kind])
  end
  local may_gain_voters = lists.any(by_kind.added or {}, function(step) return not step.node.is_client end)
  if may_gain_voters then
    return ordered, nil -- Each stop is checked again when its turn comes.
  end
  return ordered, loss
end

---@class holt.RestartPlan
---@field steps holt.RestartStep[]
---@field topology holt.Plan
---@field version integer Of the topology file.

---@param host holt.KeeperHost
---@param names? string[] The default is all nodes.
---@return holt.RestartPlan|nil
---@return string? problem
function M.plan(host, names)
  local version = edits.version(host.file)
  local plan, err = topology.load(host.file)
  if not plan then
    return nil, tostring(err)
  end
  local steps = {}
  for i, name in ipairs(names or all_names(host, plan)) do
    steps[i] = { name = name, keeper = lists.find_by(host.keepers, "name", name), node = plan.by_name[name] }
    local problem = name_problem(steps[i], plan)
    if problem then
      return nil, problem
    end
  end
  local ordered, loss = order(steps)
  local problem = preflight.problem(ordered, host.keepers) or settings_problem(host, ordered) or loss
  if problem then
    return nil, problem
  end
  return { steps = ordered, topology = plan, version = version }
end

return M
