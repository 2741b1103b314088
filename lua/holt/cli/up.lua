--- holt up FILE: the nodes of a topology file as processes.
local advice = require("holt.cli.lib.launch.advice")
local children = require("holt.cli.lib.launch.children")
local config = require("holt.node.config")
local core = require("holt.core")
local data = require("holt.node.data")
local edits = require("holt.cli.lib.launch.edits")
local follow = require("holt.cli.lib.launch.follow")
local handover = require("holt.topology.handover")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local keeper = require("holt.cli.lib.launch.keeper")
local launched = require("holt.cli.lib.launch.launched")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local options = require("holt.util.options")
local provide = require("holt.cli.keys.provide")
local readiness = require("holt.cli.lib.launch.readiness")
local restart_server = require("holt.cli.lib.launch.rolling.server")
local signals = require("holt.cli.lib.launch.signals")
local term = require("holt.cli.lib.term")
local topology = require("holt.topology")
local unlinked = require("holt.cli.lib.launch.unlinked")

local verb = {
  name = "up",
  usage = "holt up [FILE] [options]",
  summary = "Start the nodes of a topology file. Each node runs as its own process, until you press Ctrl-C or run holt down. "
    .. "FILE is topology.lua by default.",
  examples = {
    { "holt up topology.lua", "start all nodes and show their output; Ctrl-C stops them all" },
    { "holt up topology.lua --restart on-failure --watch", "restart nodes that crash, and nodes whose files change" },
    { "holt up topology.lua --only n1 --only n2", "start only two of the nodes" },
  },
  flags = {
    { "restart", value = "POLICY", help = "override the file's restart policy: always, on-failure or never",
      values = { "always", "on-failure", "never" } },
    { "only", value = "NAME", help = "select only this node of the file; may be repeated", is_repeatable = true },
    { "watch", help = "restart nodes one at a time when their script, its modules or the topology file change" },
    { "log-level", value = "LEVEL", help = "log level for all nodes: trace, debug, info, warn, error or silent",
      values = config.rules.log_level.values },
    { "log-format", value = "FORMAT", values = { "text", "json" },
      help = "log format for all nodes: text, or json for one object per line" },
    { "secret-file", value = "FILE", help = "file with the nodes' shared secret (env: HOLT_SECRET)" },
    { "insecure", help = "allow unencrypted listening on addresses that other machines can reach" },
    { "accept-plain", help = "let nodes with keys also link without TLS, while you migrate nodes to TLS" },
    { "begin-alone", help = "with members = 1 and an empty data directory: bootstrap a cluster even if no node answers at a seed" },
    { "hold-version", help = "keep the cluster at its version until holt member lift-hold; no effect in this release" },
    { "defaults", value = "RELEASE", is_hidden = true, help = "passed on to all nodes, for those that run holt 0.9.0" },
  },
  arguments = { min = 0, max = 1, names = "FILE" },
}

-- The flags that each node gets.
local PASSED = { "log-level", "log-format", "secret-file", "insecure", "accept-plain", "begin-alone", "hold-version", "defaults" }

local function passed_flags(values)
  local flags = {}
  for _, flag in ipairs(PASSED) do
    local value = values[flag:gsub("-", "_")]
    if value then
      table.insert(flags, "--" .. flag .. (value ~= true and "=" .. value or ""))
    end
  end
  return flags
end

---The command that starts a node, with its `env`. What `holt ps` and `holt down` read from a node's environment is set here.
---@param kept { node: table, count: integer, version?: integer, seeds?: string[], program?: string }
---@param file string
---@param values table Flags.
---@return table
function verb.command_of(kept, file, values)
  local node = kept.node
  local command = { kept.program or core.executable(), "run", node.script, "--topology", file, "--name", node.name }
  command = lists.joined(command, passed_flags(values), node.args[1] and { "--" }, node.args)
  local baseline = edits.baseline(kept.version, node)
  local seeded = merged(node, { connect = lists.joined(node.connect, kept.seeds) })
  command.env = merged(node.env, handover.variables(seeded, baseline))
  command.env.HOLT_UP = tostring(core.pid())
  command.env.HOLT_UP_FILE = core.real_path(file) or file
  command.env.HOLT_UP_RESTARTS = tostring(kept.count)
  return command
end

-- A line of a node as a JSON object: an object gets the field `node`, any other text becomes the `message` of a new one.
local function as_object(name, line)
  local node = json.encode(name)
  local fields = line:match("^{(%s*\".*)$")
  local object = fields and json_reader.decode(line)
  if not object then
    return ('{"node":%s,"message":%s}'):format(node, json.encode(line))
  end
  return object.node == nil and ('{"node":%s,%s'):format(node, fields) or line
end

-- The log levels, by their words in text and in JSON.
local LEVELS = { trace = "trace", debug = "debug", info = "info", warning = "warn", warn = "warn", error = "error", audit = "audit" }

---The log level of a line on a node's stderr. That is a pipe, so the line has no priority of its own.
---@param line string
---@param previous? string The level of the line before.
---@return string
local function level_of(line, previous)
  local word = line:match("^%d%S+Z holt: (%l+): ") or line:match('^{"time":"[^"]*","level":"(%l+)"')
  local message = line:match("^holt: (.*)")
  if LEVELS[word] then
    return LEVELS[word]
  elseif message then
    return term.is_warning(message) and "warn" or "error"
  elseif line:find("^%s") or line == "stack traceback:" then
    return previous or "info"
  end
  return "info"
end

---The nodes of the file to start. It stops the verb if the file is wrong.
---@param file string
---@param only? string[]
---@return table[] nodes
---@return string[] names Of all nodes in the file.
function verb.chosen(file, only)
  local plan, err = topology.load(file)
  if not plan then
    return term.stop(2, "%s", tostring(err))
  end
  local list, known = {}, lists.pluck(plan.nodes, "name")
  for _, name in ipairs(only or {}) do
    if not plan.by_name[name] then
      local near = options.nearest(name, known)
      term.stop(2, "%s has no node '%s'%s", file, name, near and (", did you mean '" .. near .. "'?")
        or ("; there are: " .. table.concat(known, ", ")))
    end
  end
  for _, node in ipairs(plan.nodes) do
    if lists.find(only or known, node.name) then
      local script <close>, why = io.open(node.script)
      if not script then
        term.stop(2, "%s: the script of node '%s' cannot be read: %s; script paths are relative to the topology file", file, node.name, why)
      end
      local misplaced = advice.misplaced_data(node) or advice.misplaced_authority(node)
      if misplaced then
        term.stop(2, "%s: %s", file, misplaced)
      end
      list[#list + 1] = node
    end
  end
  local clash = topology.clash(list)
  if clash then
    term.stop(2, "%s: %s", file, clash)
  end
  return list, known
end

-- How nodes are shown: a label in the node's colour and the text; or a JSON object a line.
local function new_display(list)
  local display, width, number = { is_json = core.log_format() == "json" }, 0, 0
  for _, node in ipairs(list) do
    width = math.max(width, #node.name)
  end
  local function label(stream, name, index)
    return term.paint(stream, term.colour(index), ("%-" .. width .. "s |"):format(name))
  end
  function display.talk(kept, level, text)
    if not display.is_json then
      term.put_stderr(level, ("%s %s\n"):format(label(2, kept.name, kept.place), text))
    elseif level == "error" then
      term.say("%s: %s", kept.name, text)
    else
      term.note("%s: %s", kept.name, text)
    end
  end
  function display.paint(colour, text)
    return display.is_json and text or term.paint(2, colour, text)
  end
  function display.on_line(child, line, which)
    local stream = which == "stdout" and 1 or 2
    local shown = display.is_json and as_object(child.name, line) or (label(stream, child.name, child.index) .. " " .. line)
    if stream == 1 then
      io.stdout:write(term.safe(1, shown .. "\n"))
      io.stdout:flush()
    else
      child.log_level = level_of(line, child.log_level)
      term.put_stderr(child.log_level, shown .. "\n")
    end
    number = number + 1
    return number
  end
  -- Lines that still stand together at the end of the output are not repeated.
  function display.last_lines(kept, lines)
    if display.is_json or #lines == 0 or number - lines[1].number < #lines then
      return
    end
    display.talk(kept, "error", "its last lines were:")
    for _, line in ipairs(lines) do
      display.talk(kept, "error", "  " .. line.text)
    end
  end
  return display
end

-- Tell how many nodes failed, and of those that were stopped how. The exit code.
local function conclude(display, keepers, is_stopping)
  local failed = 0
  for _, kept in ipairs(keepers) do
    local child = kept.child
    local is_bad_end = is_stopping and child.is_stopped and (child.signal or child.code ~= 0)
    if is_bad_end then
      display.talk(kept, "error", children.describe_end(child))
    end
    failed = failed + ((is_bad_end or kept.has_failed) and 1 or 0)
  end
  if failed > 0 then
    term.say("%d of %d nodes failed", failed, #keepers)
    return 1
  end
  return 0
end

local function clients_last(list)
  local others, clients = {}, {}
  for _, node in ipairs(list) do
    table.insert(node.is_client and clients or others, node)
  end
  return table.move(clients, 1, #clients, #others + 1, others)
end

-- Until each node that is no client is ready, or has ended.
local function wait_for_members(keepers)
  for _, kept in ipairs(keepers) do
    if not kept.node.is_client then
      kept.child.settled:wait()
    end
  end
end

local function provide_keys(list)
  local grants = lists.pluck(list, "grant")
  for _, note in ipairs(grants[1] and provide(grants[1].folder, grants) or {}) do
    term.note("%s", note)
  end
end

function verb.run(values, arguments)
  local wrong = values.defaults and options.problem("--defaults", values.defaults, config.rules.defaults)
  if wrong then
    term.stop(2, "up: %s", wrong)
  end
  local file = arguments[1] or "topology.lua"
  local version = edits.version(file)
  local list, names = verb.chosen(file, values.only)
  provide_keys(list)
  local group, display, keepers, tasks = children.new(), new_display(list), {}, {}
  local is_told = false
  local host = {
    file = file,
    group = group,
    keepers = keepers,
    takes_new = not values.only,
    setting_flags = passed_flags(merged(values, { log_format = false })),
    busy_with = "its start",
    on_line = display.on_line,
    last_lines = display.last_lines,
    unawaited_files = {},
    is_watching = values.watch,
  }
  function host.go(f, ...)
    table.insert(tasks, core.go(f, ...))
  end
  function host.provide_keys(node)
    return node.grant and provide(node.grant.folder, { node.grant }) or {}
  end
  function host.command(kept)
    if values.watch then -- The file may have new nodes or rules.
      provide_keys({ kept.node })
    end
    local command = verb.command_of(kept, file, values)
    command.env.HOLT_UP_STOPPING = launched.own_path("stop" .. kept.place)
    command.env.HOLT_UP_MODULES = kept.modules.report_path
    return command
  end
  function host.tell(kept, kind, text)
    display.talk(kept, kind == "bad" and "error" or "info", display.paint("red", text))
  end
  host.readiness = readiness.new(host, names)
  function host.on_ready(kept, status)
    local state = data.describe(status)
    local place = kept.node.listen[1] and " at " .. table.concat(kept.node.listen, ", ") or ", does not listen"
    if kept.node.is_client then
      place = ", as a client"
    end
    local word = display.paint("green", kept.count > 0 and "ready again" or "ready")
    display.talk(kept, "info", word .. place .. (state and "; data: " .. state or ""))
    host.readiness:check_later()
    local ready = 0
    for _, other in ipairs(keepers) do
      ready = ready + ((other == kept or other.has_been_ready) and 1 or 0)
    end
    if ready == #list and not is_told then
      is_told = true
      term.note("all %d nodes are ready; Ctrl-C stops them", ready)
      if not values.only then
        core.go_quiet(unlinked.warn, keepers, file)
      end
    end
  end
  function host.add(node, its_version, seeds)
    local kept = keeper.new(host, node, values.restart)
    kept.version = its_version
    kept.seeds = seeds
    local ok, why = kept:start()
    if not ok then
      term.say("%s", tostring(why))
      return nil
    end
    keepers[#keepers + 1] = kept
    host.go(kept.run, kept)
    return kept
  end

  local stopped = core.gate()
  local function stop(grace)
    group.is_stopping = true
    for _, kept in ipairs(keepers) do
      kept.child.is_stopped = kept.child.is_running
      kept.wake:open()
    end
    stopped:open()
    group:stop(grace)
  end
  local on_hangup = signals.on_end(function()
    term.note("stopping %d nodes", #keepers)
    core.go(stop, 10)
  end, function()
    group:kill()
  end)
  signals.on_hangup(on_hangup)
  local _ <close> = launched.write_pid_file(file)
  local _ <close> = restart_server.open(host)

  for _, node in ipairs(clients_last(list)) do
    if node.is_client then
      wait_for_members(keepers)
    end
    if not group.is_stopping and not host.add(node, version) then
      stop(5)
      return 1
    end
  end
  host.busy_with = nil
  if values.watch then
    local follower = follow.new(host)
    core.go(follower.run, follower)
    stopped:wait()
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
  return conclude(display, keepers, group.is_stopping)
end

return verb
