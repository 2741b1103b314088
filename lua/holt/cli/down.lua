--- holt down: ends what `holt up` runs.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local launched = require("holt.cli.lib.launch.launched")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")

local GRACE = 10 -- seconds beyond the longest drain_timeout; holt up gives its nodes 5
local DRAIN_TIMEOUT = 5
local LOOK = 0.05 -- seconds between two checks whether a process has ended

local verb = {
  name = "down",
  usage = "holt down [FILE] [options]",
  summary = "Stop the nodes that were started by holt up. FILE is required if several topologies are running, or if this directory "
    .. "has a topology.lua and the running one is in another directory. Nodes started by holt run keep running.",
  examples = {
    { "holt down", "stop the only running topology" },
    { "holt down topology.lua", "select only the nodes of this topology file" },
    { "holt down --all", "stop everything that holt up is running on this machine" },
  },
  flags = {
    { "all", help = "stop all topologies of your user" },
    asking.TOPOLOGY,
    asking.SOCKETS,
    { "cluster", key = "cluster_name", value = "NAME", help = "stop only the topologies that run this cluster" },
    { "timeout", value = "SECONDS", help = "how long to wait for a node to report what started it (default: 5)", kind = "seconds" },
  },
  arguments = { min = 0, max = 1, names = "FILE" },
}

local function send_signal(name, pids)
  local process = core.spawn({ "sh", "-c", ("kill -%s %s"):format(name, table.concat(pids, " ")) })
  if not process then
    return false
  end
  local code, signal = process:wait()
  return code == 0 and not signal
end

-- Ctrl-Z suspends a launcher with all its nodes, and a suspended process handles no signal.
local function resume(pid)
  if launched.is_suspended(pid) then
    send_signal("CONT", lists.filter(launched.family(pid), launched.is_suspended))
  end
end

-- The processes of `holt up` that run here, each with its topology file and the number of its nodes.
local function launchers(values, nodes)
  local list = {}
  for i, up in ipairs(launched.read_pid_files(values)) do
    list[i] = { pid = up.pid, topology = up.topology, count = 0, drain_timeout = DRAIN_TIMEOUT }
  end
  for _, node in ipairs(nodes or launched.list(tables.merged(values, { keeps_silent = true }))) do
    if node.up then
      local found = lists.find_by(list, "pid", node.up)
      if not found then
        found = { pid = node.up, topology = node.topology, count = 0, drain_timeout = DRAIN_TIMEOUT }
        list[#list + 1] = found
      end
      found.count, found.drain_timeout = found.count + 1, math.max(found.drain_timeout, node.drain_timeout or 0)
    end
  end
  return list
end

-- Those of them that run the cluster of --cluster. A `holt up` ends all its nodes, so none of these may be in another cluster.
local function launchers_of_cluster(values)
  local own, anywhere = launched.list(values), tables.merged(values, { cluster_name = false, keeps_silent = true })
  local nodes = launched.list(anywhere)
  for _, node in ipairs(nodes) do
    local would_end = node.up and lists.find_by(own, "up", node.up)
    local may_have_cluster = node.kind or node.silent
    local may_be_foreign = may_have_cluster and not lists.find_by(own, "pid", node.pid)
    if would_end and may_be_foreign then
      local why = node.silent and "does not tell its cluster's name" or ("is not in the cluster '%s'"):format(values.cluster_name)
      term.stop(1, "nothing was stopped: %s %s, but would be stopped too; to stop all nodes of its topology, run: holt down %s",
        node.name, why, node.topology)
    end
  end
  return lists.filter(launchers(anywhere, nodes), function(up) return lists.find_by(own, "up", up.pid) ~= nil end)
end

---@param values table
---@param list { topology: string }[] Launchers.
local function require_one_project(values, list)
  if not values.all then
    launched.require_one_project(values, lists.pluck(list, "topology"), "nothing was stopped. Run holt down FILE, or holt down --all")
  end
end

function verb.run(values, arguments)
  no_effect.override_file(values, "topology", arguments[1])
  if values.all and values.topology then
    term.stop(2, "down: give either --all or a topology file")
  end
  values.timeout = values.timeout or asking.TIMEOUT
  local with_pid_file = launched.read_pid_files(values)
  require_one_project(values, with_pid_file) -- This comes first, so that a suspended launcher of another project stays suspended.
  for _, up in ipairs(with_pid_file) do
    if not values.cluster_name then
      resume(up.pid)
    elseif launched.is_suspended(up.pid) then
      term.say("`holt up %s` is suspended, so its nodes cannot tell their cluster; to stop it, run: holt down %s", up.topology, up.topology)
    end
  end
  local list = values.cluster_name and launchers_of_cluster(values) or launchers(values)
  if #list == 0 then
    term.stop(1, "no running node started by `holt up` was found %s; holt ps lists running nodes", asking.where(values))
  end
  require_one_project(values, list)
  local code = 0
  for _, up in ipairs(list) do
    resume(up.pid)
    up.is_asked = send_signal("TERM", { up.pid })
  end
  local asked = core.now()
  for _, up in ipairs(list) do
    local deadline = asked + 4 * up.drain_timeout + 2 * GRACE -- The work and the hooks of the clients, then those of the others.
    while up.is_asked and launched.is_running(up.pid) and core.now() < deadline do
      core.sleep(LOOK)
    end
    if launched.is_running(up.pid) then
      term.say("`holt up %s` (process %d) is still running; to kill it and its nodes, run: kill -KILL %d", up.topology, up.pid, up.pid)
      code = 1
    elseif up.count == 0 then
      term.note("stopped `holt up %s`; none of its nodes answered", up.topology)
    else
      term.note("stopped %d node%s of %s", up.count, up.count == 1 and "" or "s", up.topology)
    end
  end
  return code
end

return verb
