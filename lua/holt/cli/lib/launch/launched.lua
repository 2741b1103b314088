--- The processes of this user's nodes on this machine, and the `holt up` behind each.
-- @module holt.cli.lib.launch.launched
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local files = require("holt.file")
local questions = require("holt.control.questions")
local read = require("holt.util.paths").read
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")

local M = {}

-- The fields of /proc/PID/stat behind the program's name: state, parent, ...
local function stat(pid)
  return lists.matches((read(("/proc/%d/stat"):format(pid)) or ""):match("^.*%)(.*)$") or "", "%S+")
end

---Whether a process runs: one that has ended and that its parent has not looked at does not.
---@param pid integer
---@return boolean
function M.is_running(pid)
  local state = stat(pid)[1]
  return state ~= nil and state ~= "Z" and state ~= "X"
end

---Whether a process was stopped by a signal, as by Ctrl-Z.
---@param pid integer
---@return boolean
function M.is_suspended(pid)
  return stat(pid)[1] == "T"
end

---A process, its children, their children, and so on.
---@param pid integer
---@return integer[]
function M.family(pid)
  local children_of = {}
  for _, name in ipairs(files.list("/proc") or {}) do
    local parent = name:find("^%d+$") and tonumber(stat(tonumber(name))[2])
    if parent then
      children_of[parent] = lists.joined(children_of[parent], { tonumber(name) })
    end
  end
  local family = { pid }
  for _, member in ipairs(family) do
    for _, child in ipairs(children_of[member] or {}) do
      table.insert(family, child)
    end
  end
  return family
end

local TICKS = 100 -- of /proc, a second

-- When a process began, in seconds since 1970.
local function since(pid)
  local ticks = tonumber(stat(pid)[20])
  local uptime = tonumber((read("/proc/uptime") or ""):match("^%S+"))
  return ticks and uptime and math.floor(core.wall() - uptime + ticks / TICKS + 0.5) or nil
end

-- The command line or the environment of a process, with a zero byte before each item.
local function items_of(pid, name)
  local file <close> = io.open(("/proc/%d/%s"):format(pid, name))
  return "\0" .. (file and file:read("a") or "")
end

---What the system knows of a node that does not answer, in the form of an answer.
---@param node holt.Running
---@param wanted? string The topology file that it must have been started from.
---@return table|nil
local function inspect(node, wanted)
  local pid = core.control_pid(node.path)
  if not pid then
    return nil
  end
  local environment = items_of(pid, "environ")
  local function variable(name)
    return environment:match("\0" .. name .. "=([^\0]+)")
  end
  if wanted then
    local command = items_of(pid, "cmdline"):gsub("\0%-t\0", "\0--topology\0")
    local file = command:match("\0%-%-topology[=\0]([^\0]+)") or variable("HOLT_TOPOLOGY")
    if file and file:sub(1, 1) ~= "/" then
      file = ("/proc/%d/cwd/%s"):format(pid, file)
    end
    if not file or core.real_path(file) ~= (core.real_path(wanted) or wanted) then
      return nil
    end
  end
  return { name = node.name, pid = pid, silent = true, up = variable("HOLT_UP"), topology = variable("HOLT_UP_FILE"),
    restarts = variable("HOLT_UP_RESTARTS") }
end

---@class holt.Launched
---@field name string
---@field pid integer
---@field silent? boolean It gave no answer.
---@field kind? "member"|"client" In its cluster.
---@field since? integer Seconds since 1970.
---@field memory? integer Bytes of the process in memory.
---@field topology? string The file from which `holt up` started it.
---@field restarts? integer
---@field drain_timeout? number Unless it is the default.
---@field up? integer The process id of that `holt up`.

---The nodes that run here, by name.
---@param values table Flags: sockets, topology, timeout. With `keeps_silent`, the nodes that give no answer are listed too.
---@return holt.Launched[] nodes
---@return integer running Also counts the nodes that gave no answer.
function M.list(values)
  local list = {}
  local answers, running, silent = asking.ask_all(values, { op = "eval", code = questions.LAUNCH })
  local _, topology = asking.limits(values)
  for _, node in ipairs(values.keeps_silent and silent or {}) do
    local found = inspect(node, topology)
    answers[#answers + 1] = found and { found }
  end
  for _, answer in ipairs(answers) do
    local found = answer[1]
    local up = math.tointeger(tonumber(found.up))
    local is_child = up and tonumber(stat(found.pid)[2]) == up -- else it was started by a node of `holt up`
    local kilobytes = (read(("/proc/%d/status"):format(found.pid)) or ""):match("VmRSS:%s*(%d+)")
    list[#list + 1] = {
      name = found.name or "?",
      pid = found.pid,
      kind = found.kind,
      silent = found.silent,
      since = since(found.pid),
      memory = kilobytes and math.tointeger(tonumber(kilobytes)) * 1024,
      topology = is_child and found.topology or nil,
      restarts = is_child and math.tointeger(tonumber(found.restarts)) or nil,
      up = is_child and up or nil,
      drain_timeout = tonumber(found.drain_timeout),
    }
  end
  table.sort(list, function(a, b)
    return a.name < b.name or (a.name == b.name and a.pid < b.pid)
  end)
  return list, running
end

--- Pid files ----------------------------------------------------------------------------------------------------------

-- Each `holt up` keeps a file beside the control sockets, so that it can be found while none of its nodes answers. The file holds the
-- path of the topology. Its name has the start time of the process as well as the id, because ids are used again.
-- Its socket and the stop markers of its nodes have the same name with other endings.

local function stem_of(pid)
  return ("up-%d-%s."):format(pid, stat(pid)[20])
end

local function socket_folder()
  local path = core.control_path("up")
  return path and path:match("^(.*)/")
end

local function is_launcher(pid)
  return items_of(pid, "cmdline"):find("\0up\0", 1, true) ~= nil
end

---The path of a file of this `holt up`; nil if there is no folder for it.
---@param ending string
---@return string|nil
function M.own_path(ending)
  local folder = socket_folder()
  return folder and folder .. "/" .. stem_of(core.pid()) .. ending
end

---Write the pid file of this `holt up`.
---@param topology string The path of its topology file.
---@return holt.Guard|nil guard Removes the file. Nil if it cannot be written: the process is then found only through its nodes.
function M.write_pid_file(topology)
  local path = M.own_path("pid")
  local file <close> = path and io.open(path, "w")
  if not file then
    return nil
  end
  file:write(core.real_path(topology) or topology)
  return defer(os.remove, path)
end

---The processes of `holt up` that have a pid file. The files of killed processes are removed.
---@param values table Flags: sockets, topology.
---@return { pid: integer, topology: string, socket: string }[]
function M.read_pid_files(values)
  local folder, wanted = asking.limits(values)
  folder = folder or socket_folder()
  wanted = wanted and core.real_path(wanted) or wanted
  local list = {}
  for _, name in ipairs(folder and files.list(folder) or {}) do
    local path = folder .. "/" .. name
    local stem, digits, ending = name:match("^(up%-(%d+)%-%d+%.)(%w+)$")
    local pid = ending ~= "sock" and math.tointeger(tonumber(digits))
    if pid and stem ~= stem_of(pid) then
      os.remove(path)
    elseif pid and ending == "pid" and is_launcher(pid) then
      local topology = read(path)
      if topology and topology == (wanted or topology) then
        list[#list + 1] = { pid = pid, topology = topology, socket = folder .. "/" .. stem .. "ctl" }
      end
    end
  end
  return list
end

--- Several projects ---------------------------------------------------------------------------------------------------

-- Whether the working directory has a topology.lua, and this topology file lies in another directory.
---@param topology string A real path.
---@return boolean
local function is_of_other_project(topology)
  local own = core.real_path("topology.lua")
  if not own or own == topology then
    return false
  end
  return topology:match("^(.*/)") ~= core.real_path("."):gsub("/?$", "/", 1)
end

---Stop a command for all nodes if it could reach another project, unless a flag or a file says which nodes it is for.
---HOLT_SOCKETS does not say that, because all projects of a user may share it.
---@param values table Flags: sockets, topology, cluster.
---@param topologies string[] The files of the running `holt up`.
---@param advice string Ends the message.
function M.require_one_project(values, topologies, advice)
  local _, wanted = asking.limits(values)
  if wanted or values.sockets or values.cluster_name then
    return
  end
  local running = lists.keys(lists.set(topologies))
  if running[2] then
    term.stop(2, "several topologies are running: %s; %s", table.concat(running, ", "), advice)
  elseif running[1] and is_of_other_project(running[1]) then
    term.stop(2, "topology.lua of this directory is not running, but %s is; %s", running[1], advice)
  end
end

return M
