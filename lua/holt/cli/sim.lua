--- holt sim SCRIPT: nodes under simulated faults, from the shell.
local json = require("holt.json")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")

local verb = {
  name = "sim",
  usage = "holt sim SCRIPT [options] [-- arguments of the script]",
  summary = "Test a script in a deterministic simulation with fault injection. The nodes run on a virtual clock, network and disk. A run "
    .. "fails if the script raises an error.",
  examples = {
    { "holt sim node.lua --nodes 5 --seconds 600 --seeds 1000 --faults all", "run 1000 seeds in CI; exits with 1 if any seed fails" },
    { "holt sim node.lua --seed 4711 --verbose", "reproduce one seed, and print everything that happens" },
    { "holt sim v1/node.lua --changes all --next-script v2/node.lua",
      "also simulate deploys, membership changes, wrong clocks and faulty disks" },
    { "holt sim --topology shop.lua --history stock", "simulate a topology, and check the history of operations on the object stock" },
  },
  flags = {
    { "nodes", value = "COUNT", help = "number of nodes, named n1, n2, … and fully connected (default: 3)", kind = "integer", min = 1 },
    { "clients", value = "COUNT", help = "number of additional clients, named c1, c2, … (default: 0)", kind = "integer", min = 0 },
    { "topology", "t", value = "FILE", help = "simulate the nodes of this topology file, instead of SCRIPT and --nodes" },
    { "seconds", "s", value = "N", help = "simulated seconds per seed (default: 60)", kind = "seconds" },
    { "seeds", value = "COUNT", help = "number of seeds to run (default: 20; 1 with --seed)", kind = "integer", min = 1 },
    { "seed", value = "NUMBER", help = "first seed (default: 1)", kind = "integer", min = 0 },
    { "faults", value = "LIST",
      help = "faults to inject: none, network, deploy, all, or a comma-separated list of cut, delay, drop, crash, pause, skew, stop, "
        .. "reload, bad_reload, throttle (default: all)" },
    { "changes", value = "LIST",
      help = "changes to simulate: none, members, disk, all, or a comma-separated list of add, remove, replace, deploy, rollback, away, "
        .. "clock, slow_disk, hung_disk, stranger, one_off (default: none)" },
    { "next-script", value = "FILE", is_repeatable = true,
      help = "script that a deploy installs; for a topology, give OLD=NEW for each script" },
    { "history", value = "OBJECT", is_repeatable = true,
      help = "check that this map or record is linearizable, or that this queue meets its guarantees; may be repeated" },
    { "mark", value = "NAME", help = "fail unless at least one seed reaches this holt.mark; may be repeated", is_repeatable = true },
    { "setup", value = "FILE", help = "Lua file to run in each node before the script" },
    { "allow", value = "WHAT", is_repeatable = true,
      help = "let the script use files, the shell or a C module: files, shell, or the module's name; may be repeated" },
    { "env", value = "NAME=VALUE", help = "set a variable for os.getenv; may be repeated", is_repeatable = true },
    { "no-data", help = "run the nodes without data directories" },
    { "strict", help = "run every seed twice, and fail if the runs differ" },
    { "verbose", "v", help = "print everything that happens to standard error" },
    { "json", help = "print the summary as JSON" },
  },
  arguments = { min = 0, max = 1, names = "SCRIPT" },
  takes_rest = true,
}

local function next_script_of(words)
  if not words[2] and not words[1]:find("=", 1, true) then
    return words[1]
  end
  local paths = {}
  for _, pair in ipairs(words) do
    local old, new = pair:match("^([^=]+)=(.+)$")
    paths[old or error(("--next-script takes one FILE, or OLD=NEW for each script, got '%s'"):format(pair), 0)] = new
  end
  return paths
end

local function settings_of(values, script, rest)
  local given = { script = script, topology = values.topology, nodes = values.nodes, seeds = values.seeds, seed = values.seed,
    marks = values.mark, allow = values.allow, strict = values.strict, data = not values.no_data, args = rest[1] and rest,
    clients = values.clients, faults = lists.matches(values.faults or "all", "[^,%s]+"), env = {} }
  given.changes = lists.matches(values.changes or "none", "[^,%s]+")
  given.next_script = values.next_script and next_script_of(values.next_script)
  if not (script or values.topology) then
    error("name the script to simulate, as in: holt sim node.lua", 0)
  end
  for _, pair in ipairs(values.env or {}) do
    local name, value = pair:match("^([^=]+)=(.*)$")
    given.env[name or error(("--env takes NAME=VALUE, got '%s'"):format(pair), 0)] = value
  end
  if values.setup then
    local source, err = text.read_lua(values.setup)
    given.setup = assert(load(source or error("cannot read --setup " .. err.message, 0), "@" .. values.setup))
  end
  return require("holt.test.sim.settings").new(given)
end

local function counted(counts)
  local words = {}
  for i, kind in ipairs(lists.keys(counts)) do
    words[i] = kind .. " " .. counts[kind]
  end
  return words[1] and table.concat(words, ", ") or "none"
end

local function show(report, has_changes)
  local failure = report.failure
  local failed = failure and failure.seed and 1 or 0
  local function row(name, format, ...)
    term.print(term.safe(1, ("%-10s " .. format):format(name, ...)))
  end
  row("seeds", "%d passed, %d failed", report.seeds - failed, failed)
  row("simulated", "%.0f s in %.2f s: %.0f times faster than real time", report.simulated, report.took, report.simulated / report.took)
  row("events", "%d: %.0f a second", report.events, report.events / report.took)
  row("faults", "%s", counted(report.faults))
  if has_changes then
    row("changes", "%s", counted(report.changes))
  end
  if report.errors > 0 then
    row("errors", "%d failures of outside services, or errors caused by faults; --verbose shows them", report.errors)
  end
  for _, name in ipairs(lists.keys(report.marks)) do
    row("mark", "%s: %d times, in %d of %d seeds", name, report.marks[name].count, report.marks[name].seeds, report.seeds)
  end
  row("hash", "%s", report.hash)
  for line in (failure and "\n" .. failure.text .. "\n" or ""):gmatch("(.-)\n") do
    term.print(term.safe(1, line))
  end
  if failed > 0 then
    term.print(("To repeat it, run the same command with --seed %d in place of --seeds; --verbose shows more."):format(failure.seed))
  end
end

function verb.run(values, arguments, rest)
  local ok, settings = pcall(settings_of, values, arguments[1], rest)
  if not ok then
    term.stop(2, "%s", (settings:gsub("^lua/holt/%S+ ", "")))
  end
  local search = require("holt.test.sim.search")
  settings.on_story = values.verbose and function(time, what) io.stderr:write(term.safe(2, search.line(time, what)), "\n") end
  local report = search.run(settings, function(s)
    for _, name in ipairs(values.history or {}) do
      s:history(name)
    end
    s:run(values.seconds or 60)
  end)
  if values.json then
    term.print(assert(json.encode(report)))
  else
    show(report, settings.changes[1] ~= nil)
  end
  return report.failure and 1 or 0
end

return verb
