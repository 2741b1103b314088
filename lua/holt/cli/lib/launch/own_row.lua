--- What `holt run` takes from a topology: the node's settings, and its `args` and `env`.
--
-- - Under a launcher the node has been handed its settings, and was started with its arguments and variables.
-- - Alone it evaluates the file. If the row has variables that the process lacks, the process replaces itself by one that is started as
--   a launcher would, because the dynamic linker, Lua and the log read their variables at the start.
-- - `holt run TOPOLOGY` replaces itself by `holt run SCRIPT --topology TOPOLOGY`.
-- @module holt.cli.lib.launch.own_row
local advice = require("holt.cli.lib.launch.advice")
local core = require("holt.core")
local edits = require("holt.cli.lib.launch.edits")
local file = require("holt.topology.file")
local handover = require("holt.topology.handover")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local paths = require("holt.util.paths")
local plans = require("holt.topology.plan")
local reload = require("holt.script.reload")
local term = require("holt.cli.lib.term")
local topology = require("holt.topology") --[[@as table]]
local under_test = require("holt.node.under_test")

local M = {}

---@class holt.OwnRow
---@field settings table Options of holt.node.
---@field own_cluster? table As in the plan.
---@field node? holt.PlannedNode Only if the node has no launcher.
---@field missing? table<string, string> The variables of its `env` that the process lacks.
---@field baseline? holt.PlanBaseline
---@field default_data? string Its data directory, if it is a member and has no `data`.

---@param value any
---@param why any
---@return any value Without it, the command stops with a usage error.
local function must(value, why)
  return value or term.stop(2, "%s", tostring(why))
end

---@param flag string
---@param variable string
---@return boolean
local function is_overridden(flag, variable)
  local has_flag = lists.filter(arg, function(word) return word:find(flag, 1, true) == 1 end)[1]
  return (has_flag or os.getenv(variable)) ~= nil
end

-- The file runs in any case, because a script may count on what it does, such as setting package.path.
---@param handed holt.Handover
---@param path string
local function add_unsent(handed, path)
  local node
  local plan, err = file.evaluate(path)
  if plan then
    node, err = plans.node(plan, handed.settings.name)
  end
  if node then
    local settings = plans.settings(node)
    for _, option in ipairs(handed.unsent) do
      handed.settings[option] = settings[option]
    end
  elseif handed.unsent[1] then
    term.stop(2, "%s; the node needs the topology file to read its option '%s'", tostring(err), handed.unsent[1])
  else
    core.log("warn", ("%s; the node keeps the settings that it was launched with"):format(tostring(err)))
  end
end

---@param path string
---@param name? string
---@return holt.OwnRow
local function evaluate(path, name)
  local read, missing, is_read = {}, {}, false
  local plan = must(file.evaluate(path, {}, read))
  local node = must(plans.node(plan, must(name, "--topology needs --name too: which node of the file is to run?")))
  for variable, value in pairs(node.env) do
    if not os.getenv(variable) then
      missing[variable] = value
      is_read = is_read or read[variable] ~= nil
    end
  end
  if is_read then -- The node's options follow from its own variables.
    plan = must(file.evaluate(path, missing))
    node = merged(must(plans.node(plan, node.name)), { script = node.script, args = node.args })
  end
  local has_own_links = is_overridden("--connect", "HOLT_CONNECT") or lists.find(arg, "-c")
  if has_own_links then
    plan.warnings = lists.filter(plan.warnings, function(warning) return not warning:find(plans.REACHES_ITSELF, 1, true) end)
  end
  topology.warn(plan)
  local baseline = edits.baseline(edits.version(path), node)
  return { settings = plans.settings(node), own_cluster = node.own_cluster, node = node, missing = missing, baseline = baseline }
end

---Stops the command if the file is wrong.
---@param path? string Of the topology file.
---@param name? string
---@return holt.OwnRow
function M.read(path, name)
  local handed = handover.received(name)
  local row = handed and { settings = handed.settings, own_cluster = handed.own_cluster, baseline = handed.baseline }
  if not path then
    return row or { settings = {} }
  elseif handed then
    add_unsent(handed, path)
  end
  row = row or evaluate(path, name)
  row.default_data = plans.default_data(path, row.settings.name)
  return row
end

---@param node holt.PlannedNode
---@param path string
---@param script string
local function check_files(node, path, script)
  local misplaced = not is_overridden("--data", "HOLT_DATA") and advice.misplaced_data(node)
  if misplaced then
    term.stop(2, "%s: %s", path, misplaced)
  end
  local missing = not is_overridden("--keys", "HOLT_KEYS") and advice.missing_keys(node, path)
  if missing then
    core.log("warn", missing)
  end
  local planned = core.real_path(node.script)
  if planned and planned ~= core.real_path(script) then
    core.log("warn", ("the topology gives node '%s' the script %s; it runs %s instead, as the command line says"):format(node.name,
      node.script, script))
  end
end

---@param node holt.PlannedNode
---@param missing table<string, string>
---@param args? string[] Those that the command lacks.
---@param baseline? holt.PlanBaseline
local function replace_process(node, missing, args, baseline)
  local command = lists.joined({ core.executable() }, arg, args and { "--" }, args) --[[@as table]]
  command.env = merged(missing, handover.variables(node, baseline), { HOLT_DATA = under_test.data(missing.HOLT_DATA) })
  local _, why = core.exec(command)
  term.stop(1, "cannot start with the `env` of node '%s': %s", node.name, why)
end

---Make this process that of the row. It may start anew.
---@param row holt.OwnRow
---@param path? string Of the topology file.
---@param script string
---@param rest string[] What followed `--`.
---@return string[] args Of the script.
function M.apply(row, path, script, rest)
  local node, args = row.node, nil
  if node then
    check_files(node, assert(path), script)
    if not lists.find(arg, "--") then
      args = node.args
    end
    if next(row.missing) then
      replace_process(node, row.missing, args, row.baseline)
    end
  end
  core.unsetenv(handover.VARIABLE) -- It may hold a secret, and is not for the programs that the script starts.
  if path then
    file.make_way_for(script)
    table.insert(package.searchers, file.searcher(path)) -- The functions among the options may require modules later.
  end
  if path and row.baseline then
    reload.topology_note = edits.reporter(path, row.settings.name, row.baseline)
  end
  return args or rest
end

-- Links to directories stay in the path, so that a reload follows a link such as `current` to the next release.
---@param path string Of a file that exists.
---@return string
local function link_target(path)
  local target = core.read_link(path)
  if not target then
    return path
  end
  return link_target(paths.resolve(target, path:match("^(.*)/") or "."))
end

---Replace this process by one that runs the script of a node. It never returns.
---@param path string Of the topology file, or of a symbolic link to it.
---@param name string
---@param words string[] The flags of `holt run`, and the arguments of the script.
function M.run_node(path, name, words)
  path = link_target(path)
  local node = must(plans.node(must(file.evaluate(path)), name))
  local command = lists.joined({ core.executable(), "run", node.script, "--topology", path, "--name", name }, words) --[[@as table]]
  command.env = {}
  local _, why = core.exec(command)
  term.stop(1, "cannot start the script of node '%s': %s", name, why)
end

return M
