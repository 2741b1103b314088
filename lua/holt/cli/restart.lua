--- holt restart: asks `holt up` for a rolling restart, and shows its progress. holt.cli.lib.launch.rolling performs it.
local asking = require("holt.cli.lib.ask")
local control = require("holt.control")
local launched = require("holt.cli.lib.launch.launched")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")

local TIMEOUT = 60 -- seconds

local verb = {
  name = "restart",
  usage = "holt restart NAME... | --all [options]",
  summary = "Restart nodes of holt up, one at a time. They get the present settings of the topology file, and a cluster keeps its "
    .. "majority. If the file is invalid or a script has a syntax error, nothing changes.",
  examples = {
    { "holt restart n2", "restart the node n2, or start it if it is down" },
    { "holt restart --all", "apply an edited topology file to all nodes" },
  },
  flags = {
    { "all", help = "restart all nodes, start those that are new in the file, and stop those that were removed from it" },
    { "timeout", value = "SECONDS", kind = "seconds",
      help = "how long to wait until a node may stop, and until it is ready again (default: 60)" },
    asking.TOPOLOGY,
    asking.SOCKETS,
  },
  arguments = { min = 0, max = math.huge, names = "NAME" },
}

---A running `holt up`.
---@class holt.Launcher
---@field topology string
---@field client? holt.ControlClient
---@field problem? string
---@field names string[] Of its nodes.
---@field takes_new? boolean It runs all nodes of its file.
---@field wanted? string[] The names of the nodes that it is to restart.

---@param up { pid: integer, topology: string, socket: string }
---@return holt.Launcher One that cannot be asked has a `problem`, and no names.
local function connect(up)
  local subject = ("`holt up %s` (process %d)"):format(up.topology, up.pid)
  local function unusable(problem)
    return { topology = up.topology, names = {}, problem = subject .. " " .. problem }
  end
  if launched.is_suspended(up.pid) then
    return unusable("is suspended; resume it with fg in its terminal")
  end
  local client = control.connect(up.socket)
  if not client then
    return unusable(("takes no requests; run `holt down %s`, and start it again"):format(up.topology))
  end
  local answer, err = client:request({ op = "nodes" }, asking.TIMEOUT)
  if not answer then
    return unusable("does not answer: " .. tostring(err))
  end
  return { topology = up.topology, client = client, names = answer.names, takes_new = answer.takes_new }
end

-- Stop the command unless these launchers run the same file, and all of them answer.
---@param launchers holt.Launcher[]
local function require_one_file(launchers)
  local files = lists.keys(lists.set(lists.pluck(launchers, "topology")))
  if files[2] then
    term.stop(2, "several topologies are running; choose one with --topology: %s", table.concat(files, ", "))
  end
  local problem = lists.pluck(launchers, "problem")[1]
  if problem then
    term.stop(1, "%s", problem)
  end
end

-- The launcher that runs this node, or that should start it.
---@param launchers holt.Launcher[]
---@param name string
---@return holt.Launcher
local function launcher_of(launchers, name)
  local owners = lists.filter(launchers, function(launcher) return lists.find(launcher.names, name) ~= nil end)
  local candidates = owners[1] and owners or launchers
  require_one_file(candidates)
  return lists.find_by(candidates, "takes_new", true) or candidates[1]
end

---@param launcher holt.Launcher
---@param timeout number
local function restart(launcher, timeout)
  local has_begun, refusal = launcher.client:request({ op = "restart", names = launcher.wanted, timeout = timeout })
  if not has_begun then
    term.stop(1, "%s", assert(refusal).message)
  end
  repeat
    local progress = launcher.client:request({ op = "progress" })
    if not progress then
      term.stop(1, "holt up has ended during the restart")
    elseif progress.problem then
      term.stop(progress.exit, "%s", progress.problem)
    elseif progress.line then
      term.note("%s", progress.line)
    end
  until progress.exit
end

---@param values table
---@param names string[]
---@return integer exit
function verb.run(values, names)
  local has_names = names[1] ~= nil
  if has_names == (values.all == true) then
    term.stop(2, "restart: give either the names of nodes or --all; holt ps lists running nodes")
  end
  local launchers = lists.map(launched.read_pid_files(values), connect)
  if not launchers[1] then
    term.stop(1, "no running `holt up` was found %s; a service restarts with: systemctl restart holt@NAME", asking.where(values))
  elseif values.all then
    require_one_file(launchers)
    launched.require_one_project(values, { launchers[1].topology }, "no node was restarted. Run holt restart --all --topology FILE")
  end
  for _, name in ipairs(names) do
    local launcher = launcher_of(launchers, name)
    if not lists.find(launcher.wanted or {}, name) then
      launcher.wanted = lists.joined(launcher.wanted, { name })
    end
  end
  for _, launcher in ipairs(launchers) do
    if values.all or launcher.wanted then
      restart(launcher, values.timeout or TIMEOUT)
    end
  end
  return 0
end

return verb
