--- holt reload: a running node takes its script anew, without dropping links; with --all one node after the other.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local launched = require("holt.cli.lib.launch.launched")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local questions = require("holt.control.questions")
local term = require("holt.cli.lib.term")

local node_flag, control_flag = table.unpack(asking.flags())

local verb = {
  name = "reload",
  usage = "holt reload [NODE] [options]",
  summary = "Hot reload a node's script. The script runs again in the same process, and the node stays connected to its peers. If the new "
    .. "script has an error, nothing changes.",
  examples = {
    { "holt reload n1", "reload the script of n1" },
    { "holt reload --all --topology shop.lua", "reload the nodes of this topology one at a time, and stop at the first failure" },
    { "holt reload shop7 --connect office:7001 --keys ops.keys", "reload a remote node, which reads the script from its own disk" },
    { "kill -HUP PID", "reload one node with a signal; any error goes to the node's log" },
  },
  flags = {
    node_flag,
    control_flag,
    asking.CLUSTER,
    { "timeout", value = "SECONDS", help = "how long to wait for a node to reload (default: 35)", kind = "seconds" },
    { "all", help = "reload all nodes on this machine, each after the previous one is ready again; needs --topology whenever holt down "
      .. "would need FILE" },
    { "force", help = "reload even if open workflow runs have a replay mismatch; those runs wait for compatible code" },
    asking.TOPOLOGY,
    asking.SOCKETS,
    table.unpack(asking.OPERATOR),
  },
  arguments = { min = 0, max = 1, names = "NODE" },
}

local TIMEOUT = 35 -- the script's top level has 30 seconds
local LOOK = 0.1 -- seconds between two questions whether a node is ready
local SILENCE_MAX = 1 -- seconds after which the command says what it waits for

---@param answer any[]
local function tell_notes(answer)
  for _, note in ipairs(type(answer[1]) == "table" and answer[1] or {}) do
    term.note("%s", note)
  end
end

-- By name, with w2 before w10.
---@param found holt.Running
---@return string
local function order_of(found)
  return found.name:gsub("%d+", function(digits) return ("0"):rep(20 - #digits) .. digits end) .. "\0" .. found.path
end

-- The node's answer to a question. A node that does not answer stops the verb before any reload.
---@param found holt.Running
---@param question string
---@param values table
---@return any[]
local function must_answer(found, question, values)
  local answer, err = found.client:request({ op = "eval", code = question }, values.timeout or asking.TIMEOUT)
  return answer or term.stop(1, "%s does not answer: %s; no node was reloaded", found.name, tostring(err))
end

-- One node of each process that runs a script.
---@param values table
---@return holt.Running[]
local function processes(values)
  asking.warn_of_link_flags(values)
  local running, problem, has_doubt = asking.running(nil, values)
  if problem or has_doubt then
    term.stop(1, "%s; no node was reloaded", problem or "not all nodes answer")
  end
  table.sort(running, function(a, b) return order_of(a) < order_of(b) end)
  local topologies = lists.pluck(launched.read_pid_files(values), "topology")
  for _, found in ipairs(running) do
    topologies[#topologies + 1] = must_answer(found, questions.LAUNCH, values)[1].topology
  end
  launched.require_one_project(values, topologies, "no node was reloaded. Run holt reload --all --topology FILE")
  local list, by_pid = {}, {}
  for _, found in ipairs(running) do
    local answer = must_answer(found, questions.PROCESS, values)
    if not answer[2] then
      term.note("%s is not reloaded, because it runs no script", found.name)
    elseif by_pid[answer[1]] then
      by_pid[answer[1]].name = by_pid[answer[1]].name .. "+" .. found.name
    else
      list[#list + 1], by_pid[answer[1]] = found, found
    end
  end
  return list[1] and list or term.stop(1, "no node with a script was found running %s; holt ps lists running nodes", asking.where(values))
end

-- Why the node is not ready within this time, and the exit code; nothing if it is.
---@param found holt.Running
---@param timeout number
---@return string|nil reason
---@return integer? exit
local function await_ready(found, timeout)
  local deadline, tell_at = core.now() + timeout, core.now() + SILENCE_MAX
  while true do
    local answer, err = found.client:request({ op = "eval", code = questions.UNREADY }, timeout)
    if not answer then
      return asking.silence(assert(err)), 1
    elseif not answer[1] then
      return nil
    elseif core.now() >= deadline then
      return answer[1], asking.EXIT.timeout
    elseif core.now() >= tell_at then
      tell_at = math.huge
      term.note("%s has reloaded; waiting up to %g s until it is ready: %s", found.name, timeout, answer[1])
    end
    core.sleep(LOOK)
  end
end

-- Reload one process. Returns the script that it has then, and after a failure the exit code.
---@param found holt.Running
---@param timeout number
---@param is_forced? boolean
---@return "new"|"old"|"unknown" script
---@return integer? exit
local function step(found, timeout, is_forced)
  local request = { op = "eval", code = questions.RELOAD:format(is_forced) }
  local answer, err, has_answered, was_asked = asking.request(found.client, { timeout = timeout }, request)
  if has_answered and err then
    term.say("%s refuses the reload: %s", found.name, tostring(err))
    return "old", 1
  elseif err then
    term.say("%s does not answer: %s", found.name, asking.silence(err))
    return was_asked and "unknown" or "old", was_asked and asking.EXIT.unknown or 1
  end
  tell_notes(answer)
  local reason, exit = await_ready(found, timeout)
  if reason then
    term.say("%s has reloaded, but is not ready: %s", found.name, reason)
  else
    term.note("%s has reloaded, and is ready", found.name)
  end
  return "new", exit
end

---@param values table
---@return integer exit
local function reload_all(values)
  local names, exit = { new = {}, old = {}, unknown = {} }, nil
  for _, found in ipairs(processes(values)) do
    local script = "old"
    if not exit then
      script, exit = step(found, values.timeout or TIMEOUT, values.force)
    end
    table.insert(names[script], found.name)
  end
  for _, script in ipairs(lists.filter({ "new", "unknown", "old" }, function(script) return names[script][1] end)) do
    term.print(("%s script: %s"):format(script, table.concat(names[script], ", ")))
  end
  return exit or 0
end

---@param values table
---@return integer|nil exit
local function reload_remote(values)
  if values.all then
    term.stop(2, "reload: --all is for the nodes of this machine; with --connect name one node at a time")
  elseif not values.node then
    term.stop(2, "reload: which node? holt reload NODE --connect ADDRESS")
  end
  local answer = asking.must_ask(values, { op = "node_reload", force = values.force, timeout = TIMEOUT }, true)
  tell_notes({ answer.notes })
  term.note("reloaded: %s runs %s", values.node, answer.script.digest)
  return 0
end

function verb.run(values, arguments)
  no_effect.override(values, "node", arguments[1])
  asking.check_operator(values)
  if values.via then
    return reload_remote(values)
  elseif values.all and (values.node or values.control) then
    term.stop(2, "reload: give either --all or one node; for the nodes of a file: holt reload --all --topology FILE")
  elseif values.all then
    return reload_all(values)
  end
  values.timeout = values.timeout or TIMEOUT
  local answer = asking.must_ask(values, { op = "eval", code = questions.RELOAD:format(values.force) }, true)
  tell_notes(answer)
  term.note("reloaded")
  return 0
end

return verb
