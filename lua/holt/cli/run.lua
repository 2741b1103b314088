--- holt run SCRIPT: one node.
local args = require("holt.cli.lib.args")
local compiled_modules = require("holt.cli.lib.launch.compiled_modules")
local config = require("holt.node.config")
local control = require("holt.control")
local core = require("holt.core")
local defer = require("holt.util.defer")
local digest = require("holt.script.digest")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local fields = require("holt.node.fields")
local hints = require("holt.script.hints")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local loader = require("holt.script.loader")
local notify = require("holt.script.notify")
local options = require("holt.util.options")
local otlp = require("holt.otlp")
local paths = require("holt.util.paths")
local reload = require("holt.script.reload")
local secret = require("holt.util.secret")
local signals = require("holt.cli.lib.launch.signals")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")
local trace = require("holt.trace")
local under_test = require("holt.node.under_test")

local verb = {
  name = "run",
  usage = "holt run SCRIPT|TOPOLOGY [options] [-- arguments of the script]",
  summary = "Run a Lua script as a node. Flags override HOLT_* environment variables, which override the topology file, which overrides "
    .. "the script.",
  examples = {
    { "holt run node.lua --name n1 --listen :7001 --connect :7002",
      "run a node that listens on port 7001, and keeps reconnecting to a peer on port 7002" },
    { "holt run topology.lua --name n2", "run the node n2 with its script and settings from a topology file" },
    { "holt run worker.lua --client --connect :7001", "run a client, which uses the cluster's shared objects without replicating them" },
    { "HOLT_LOG_LEVEL=debug holt run node.lua -- fast",
      'set an option through the environment, and pass the argument "fast" to the script' },
  },
  flags = {
    { "name", "n", value = "NAME", help = "node name (default: a random name)" },
    { "listen", "l", value = "ADDRESS", help = "listen on host:port or :port; may be repeated", is_repeatable = true },
    { "connect", "c", value = "ADDRESS", is_repeatable = true,
      help = "connect to host:port, :port or wss://host/holt, or to several with commas between them; may be repeated" },
    { "defaults", value = "RELEASE", is_hidden = true, help = "no effect; holt up of 0.9.0 passes it on" },
    { "proxy", value = "URL", help = "HTTP proxy for wss:// addresses (default: from https_proxy and no_proxy)" },
    { "https-authority", value = "FILE", help = "CA certificates to trust for wss:// servers (default: the system's)" },
    { "client", help = "run as a client of the members given by --connect, regardless of the script's settings" },
    { "join-only", help = "never bootstrap a cluster, regardless of the script's settings; wait for a member and join its cluster" },
    { "begin-alone", help = "with members = 1 and an empty data directory: bootstrap a cluster even if no node answers at a seed" },
    { "hold-version", help = "keep the cluster at its version until holt member lift-hold; no effect in this release" },
    { "cluster", key = "cluster_name", value = "NAME",
      help = "the cluster's name (default: the name in the script; a client without one uses the cluster that it connects to)" },
    { "advertise", value = "ADDRESS", is_repeatable = true,
      help = "address at which other nodes can reach this one (default: the listen address)" },
    { "transport", value = "NAME",
      help = "tcp, tls (requires --keys), or unix, whose addresses are socket paths (default: tcp; tls with --keys)",
      values = { "tcp", "tls", "unix" } },
    { "keys", value = "FILE",
      help = "use TLS: a PEM file with the certificate, key and CA, or a directory with tls.crt, tls.key and ca.crt" },
    { "admin", value = "NAME", is_repeatable = true,
      help = "with --keys: allow the certificate with this name to run remote commands; may be repeated" },
    { "accept-plain", help = "with --keys: also allow links without TLS, while you migrate nodes to TLS" },
    { "channel", value = "NAME", help = "network name; nodes link only if their channels match (default: holt)" },
    { "timeout", value = "SECONDS", help = "close a link after this long without a message (default: 60)", kind = "seconds" },
    { "ack-interval", value = "SECONDS", help = "acknowledge received events at least this often (default: 1)", kind = "seconds" },
    { "buffer-timeout", value = "SECONDS", help = "how long to buffer events for a disconnected peer (default: 900)", kind = "seconds" },
    { "buffer-max", value = "COUNT", help = "maximum events buffered for a disconnected peer (default: no limit)", kind = "integer" },
    { "buffer-bytes", value = "BYTES", help = "memory of the buffer for a disconnected peer (default: 16 MiB)", kind = "integer" },
    { "overflow", value = "POLICY", values = { "drop_oldest", "wait", "error" },
      help = "what emit does when that buffer is full: drop_oldest, wait or error (default: drop_oldest)" },
    { "routing", value = "WAY", values = { "tree", "flood" },
      help = "event routing: tree sends an event along one path, and flood along all paths (default: tree)" },
    { "max-peers", value = "COUNT", help = "maximum links to peers (default: 1000)", kind = "integer" },
    { "max-connections", value = "COUNT", kind = "integer",
      help = "maximum open incoming connections (default: max-peers + max-handshakes, plus max-clients on a member)" },
    { "max-connections-per-host", value = "COUNT", kind = "integer",
      help = "maximum open connections from one address (default: max-connections)" },
    { "max-handshakes", value = "COUNT", help = "maximum handshakes in progress (default: 800; 1600 on a member)", kind = "integer" },
    { "max-handshakes-per-host", value = "COUNT", kind = "integer",
      help = "maximum handshakes in progress from one address (default: 500; 1000 on a member)" },
    { "handshake-rate", value = "COUNT", help = "maximum new connections per second (default: 1000; 4000 on a member)", kind = "integer" },
    { "handshake-rate-per-host", value = "COUNT", kind = "integer",
      help = "maximum new connections per second from one address (default: 500; 2000 on a member)" },
    { "handshake-timeout", value = "SECONDS", help = "abort a handshake after this long (default: 10)", kind = "seconds" },
    { "max-link-memory", value = "BYTES", help = "maximum total size of all link buffers (default: 256 MiB)", kind = "integer" },
    { "frame-max", value = "BYTES", help = "maximum size of an incoming event or message (default: 8 MiB)", kind = "integer" },
    { "max-clients", value = "COUNT", help = "maximum clients connected to a member (default: 10000)", kind = "integer" },
    { "max-away", value = "COUNT", help = "maximum disconnected nodes for which events are buffered (default: 1000)", kind = "integer" },
    { "backoff-min", value = "SECONDS", help = "initial reconnect delay, which doubles each time (default: 0.1)", kind = "seconds" },
    { "backoff-max", value = "SECONDS", help = "maximum reconnect delay (default: 30)", kind = "seconds" },
    { "request-timeout", value = "SECONDS", help = "timeout for calls that do not set their own (default: 5)", kind = "seconds" },
    { "handler-warning", value = "SECONDS", kind = "seconds",
      help = "warn when a handler blocks the event loop for this long; 0 disables the warning (default: 0.1)" },
    { "drain-timeout", value = "SECONDS", kind = "seconds",
      help = "how long a graceful shutdown waits for jobs, handlers and peers (default: 5)" },
    { "data", value = "FOLDER",
      help = "data directory, or false to keep the state in memory (default for a member of the topology FILE.lua: data/FILE/NAME)" },
    { "http", value = "ADDRESS",
      help = "serve the dashboard, /metrics, /health, /live, /ready and /status on this address; implies --trace" },
    { "http-keys", value = "FILE", help = "serve HTTPS on the --http port with this certificate and key, instead of those of --keys" },
    { "http-reuse-port", help = "share the --http port with other nodes on this machine" },
    { "http-links", help = "with --keys: accept links at /holt on the --http port, for nodes that connect with wss://" },
    { "trusted-proxies", value = "NETWORK", is_repeatable = true,
      help = "trust X-Forwarded-For on links from this address or network, in addition to this machine; may be repeated" },
    { "api", help = "serve the HTTP API for other languages under /v1 on the --http address" },
    { "api-tokens", value = "FILE", help = "like --api, but require a bearer token from this file and enforce its permissions" },
    { "dashboard-actions", help = "with --api-tokens: let the dashboard retry, cancel, signal, pause and resume" },
    { "trace", help = "record how recent events were routed and handled, for holt why" },
    { "secret-file", value = "FILE", help = "file with the cluster's shared secret (env: HOLT_SECRET)" },
    { "insecure", help = "allow unencrypted listening on addresses that other machines can reach" },
    { "topology", "t", value = "FILE", help = "read this node's settings, args and env from a topology file" },
    { "control", value = "PATH", help = 'path of the control socket, or "none" to disable it' },
    { "log-level", value = "LEVEL", values = config.rules.log_level.values,
      help = "trace, debug, info, warn, error or silent (default: warn)" },
    { "log-format", value = "FORMAT", values = { "text", "json" },
      help = "text, or json for one object per line (default: text; env: HOLT_LOG_FORMAT)" },
  },
  arguments = { min = 1, max = 1, names = "SCRIPT" },
  takes_rest = true,
}

local NOT_SETTINGS = { secret_file = true, topology = true, control = true, log_format = true, help = true }

-- `value`; without it, stop with a usage error.
local function must(value, why)
  return value or term.stop(2, "%s", tostring(why))
end

-- A node that has handlers for events, and no way on which one could come. A bridge is such a way, and so is the option `own`.
local function warn_alone(nodes)
  for _, node in ipairs(nodes) do
    local status = node:status()
    local is_alone = status.open and #status.listen + #status.peers == 0 and not node.cluster_settings.has_cluster
      and not next(node[fields.LINK_PORTS])
    if is_alone and not node.has_bridge and not node.hears_own and status.limits.subscriptions.used > 0 then
      core.log("warn", ("%s neither listens nor connects, so its handlers get no events (a node does not receive its own); "
        .. "start it with --listen :7001, or --connect ADDRESS"):format(node.name))
    end
  end
end

---@param variable string
---@param rule holt.OptionRule
---@return string|nil
local function variable_problem(variable, rule)
  local value = os.getenv(variable)
  if value == nil or value == "" then
    return nil
  end
  return options.problem(variable, value, rule)
end

---The settings that the command line and the topology file give. It stops the verb if they are wrong.
---@param values table Flags.
---@return table flags
---@return table launcher
---@return holt.OwnRow? row
function verb.layers(values)
  local flags = {}
  for key, value in pairs(values) do
    if not NOT_SETTINGS[key] then
      flags[key] = value
    end
  end
  if values.secret_file then
    flags.secret = must(secret.read("secret", { file = values.secret_file }))
  end
  local problem = options.problems(flags, config.rules)
  if problem then
    term.stop(2, "run: %s", (problem:gsub("_", "-"):gsub("^option '", "'--")))
  end
  problem = variable_problem("HOLT_LOG_LEVEL", config.rules.log_level) or variable_problem("HOLT_DEFAULTS", config.rules.defaults)
  if problem then
    term.stop(2, "run: %s", (problem:gsub("^option '(%S+)'", "%1")))
  elseif not values.topology and not os.getenv("HOLT_PLAN") then
    return flags, {}
  end
  local row = require("holt.cli.lib.launch.own_row").read(values.topology, values.name)
  return flags, row.settings, row
end

-- The script's own lines of a traceback; nothing when the message says as much by itself.
local function script_lines(traceback, message)
  local lines = {}
  for line in traceback:gmatch("\n%s+([^\n]+)") do
    if not line:find("^%[C%]") and not line:find("^lua/holt/") and not line:find("^%(%.%.%.tail") then
      lines[#lines + 1] = "  " .. line
    end
  end
  local place = lines[1] and lines[1]:match("^%s*([^:]+:%d+:)")
  if #lines == 0 or (#lines == 1 and place and message:find(place, 1, true)) then
    return ""
  end
  return "\n" .. table.concat(lines, "\n")
end

-- SIGTERM and SIGINT: close the nodes and end; a second signal ends the process at once. Code that holds the loop for a second more,
-- or work for `drain_timeout`, is ended by an error, and the process with 1. See drain.grace.
local function watch_signals(context)
  signals.on_end(function(name)
    core.log("info", name .. ": closing")
    context.stop()
  end, function()
    core.exit(1)
  end, true)
  if os.getenv("HOLT_LAUNCHED") then -- a terminal sends SIGINT to us as well as to `holt up`, which tells us to end
    core.on_signal("SIGINT", function() end)
  end
end

local SHELL_END_MAX = 0.5 -- seconds between the SIGHUP of a shell that ends and the end of its terminal

local function has_terminal()
  return paths.exists("/dev/tty")
end

local function reload_by_signal(context)
  local audit = require("holt.audit")
  local origin, entry = { via = "signal" }, { operation = "node_reload", outcome = "done" }
  audit.start(context.nodes[#context.nodes], origin, entry)
  local err = reload.log()
  if err then
    audit.set_error(entry, err)
  end
  audit.write(context.nodes[#context.nodes], origin, entry)
end

-- SIGHUP reloads the script; it ends the process if the terminal was closed, and does nothing under nohup.
local function watch_hangup(context)
  local had_terminal = has_terminal()
  signals.on_hangup(function()
    if had_terminal and has_terminal() then
      core.sleep(SHELL_END_MAX)
    end
    if not had_terminal or has_terminal() then
      reload_by_signal(context)
    elseif os.getenv("HOLT_LAUNCHED") then -- `holt up` decides. Under nohup the node lives on, and later signals reload it.
      core.sleep(SHELL_END_MAX)
      had_terminal = false
    else
      context.stop()
    end
  end)
end

-- The watchdog may interrupt even the report of a failed stop. The process must end all the same.
local function ensure_exit()
  if not core.exit_code() then
    core.log("error", "the stop was interrupted before its end, so the process exits with code 1")
    core.exit(1)
  end
end

local function new_context(drain_timeout)
  local context = { nodes = {} }
  local tell_launcher = signals.stop_marker()
  core.on_ending(function()
    tell_launcher()
    drain.announce(context.nodes, "draining") -- The stop itself begins only when the computing task yields.
  end)
  core.on_grace(function(waited)
    return drain.grace(context.nodes, drain_timeout, waited)
  end)
  function context.stop()
    if require("holt.node").is_ending then
      return
    end
    require("holt.node").is_ending = true
    tell_launcher()
    notify.stopping()
    core.go(function()
      local _ <close> = defer(ensure_exit)
      local nodes = { table.unpack(context.nodes) } -- each leaves the list as it closes
      local ok, problem = xpcall(drain.stop, invoke.catch, nodes, drain_timeout)
      if not ok then
        invoke.report(problem --[[@as holt.Raised]], "the stop")
      end
      local is_clean = ok and not core.was_interrupted()
      core.exit(is_clean and 0 or 1)
    end)
  end
  return context
end

local function open_control(context, values, node)
  local place = values.control or os.getenv("HOLT_CONTROL")
  if #context.nodes > 1 and place ~= "none" then
    place = nil -- the place that was asked for belongs to the first node
  end
  local socket, err = control.open(node.name, place, context)
  if err then
    term.say("%s", tostring(err))
    core.exit(1)
  end
  if socket then
    node.events:on("closed", function()
      socket:close()
    end)
  end
end

---Prepare a process that runs nodes: settings, signals, control sockets.
---@param values table Flags.
---@param flags table Settings from the command line.
---@param launcher table Settings from the launcher's file.
function verb.prepare(values, flags, launcher)
  local level = values.log_level or os.getenv("HOLT_LOG_LEVEL")
  if level and level ~= "" then
    core.log_level(level)
  end
  config.set_layer("flags", flags)
  launcher.data = under_test.data(launcher.data)
  config.set_layer("file", launcher)
  local context = new_context(flags.drain_timeout)
  under_test.report_errors(function()
    return context.nodes[1] and context.nodes[1].name or flags.name
  end)
  otlp.start()
  watch_signals(context)
  watch_hangup(context)
  require("holt.node").on_new = function(node)
    table.insert(context.nodes, node)
    node.events:on("closed", function()
      lists.remove(context.nodes, node)
    end)
    open_control(context, values, node)
    notify.follow(node)
  end
  return context
end

-- The words after `holt run`, except for the script. The value of a flag may be the same word.
---@param command_line string[]
---@param script string
---@return string[]
local function without_script(command_line, script)
  local words = { table.unpack(command_line, 2) }
  for i, word in ipairs(words) do
    if word == script and args.parse(verb, { table.unpack(words, 1, i) }) then
      table.remove(words, i)
      break
    end
  end
  return words
end

function verb.run(values, arguments, rest)
  local path = arguments[1]
  local command_line = arg
  local flags, launcher, row = verb.layers(values)
  if row then
    rest = require("holt.cli.lib.launch.own_row").apply(row, values.topology, path, rest)
    config.set_own_cluster(row.own_cluster)
    config.set_default_data(row.default_data)
  end
  local source, err = text.read_lua(path)
  if not source then
    local unreadable = err.code == "not_found" and "cannot read the script %s; give the path of a Lua file" or "%s"
    local near = text.read_lua(path .. ".lua") and (", did you mean %s.lua?"):format(path) or ""
    return term.stop(2, unreadable .. "%s", err.message, near)
  end
  local chunk, broken = load(source, "@" .. path)
  if not chunk then
    return term.stop(1, "the script is broken: %s", broken)
  end
  verb.topology_file = values.topology and core.real_path(values.topology) or false -- verbs with --topology ask for it
  local context = verb.prepare(values, flags, launcher)
  loader.look_beside(path)
  loader.on_compiled = compiled_modules.reporter()
  digest.set_script(source)
  reload.set_arg(path, rest)
  local ok, raised, second, third = reload.first(path, rest, function()
    core.mark_top_level()
    return xpcall(chunk, invoke.catch, table.unpack(rest))
  end)
  if not ok then
    local message = hints.add(errors.text(raised.value), require("holt"))
    if require("holt.node").is_end(raised.value) then
      core.log("info", "the script ends because its node has closed: " .. message)
      return nil -- the shutdown that is under way sets the exit code
    end
    term.say("the script raised an error: %s%s", message, script_lines(invoke.script_traceback(raised), message))
    trace.end_open()
    otlp.flush()
    require("holt.node.exit").await_notifications()
    return 1
  elseif type(raised) == "table" and raised.nodes and not context.nodes[1] then -- what the script returned
    local name = values.name or os.getenv("HOLT_NAME") or ""
    if name ~= "" and not values.topology then
      require("holt.cli.lib.launch.own_row").run_node(path, name, without_script(command_line, path))
    end
    term.stop(2, "%s is a topology file; add --name to run one node, or start all with: holt up %s", path, path)
  end
  invoke.conclude_top_level(raised, second, third)
  warn_alone(context.nodes)
  notify.ready()
  return nil -- the process lives while something is left that can happen
end

return verb
