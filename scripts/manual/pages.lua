--- The pages of docs/reference, made of the tables that the program uses and of the descriptions for editors. Pages without
-- NOTE in their first line are not generated.
local annotations = require("scripts.manual.annotations")
local config = require("holt.node.config")
local core = require("holt.core")
local explain = require("holt.cli.explain")
local lists = require("holt.util.lists")
local markdown = require("scripts.manual.markdown")
local monitoring = require("scripts.manual.monitoring")
local prose = require("scripts.manual.prose")
local topology = require("holt.topology")

local M = { FOLDER = "docs/reference", COMMAND = "scripts/reference" }

local TYPES = "lua/holt/types"
local NOTE = "<!-- Made by scripts/reference from lua/holt. -->"

-- Pages of functions, in the order of the index. A page names files for editors, and classes that it takes out of another page's file.
-- A file that is not named here gets a page of its own.
local PAGES = {
  { "holt", "Tasks, time, errors, log, values", { "holt" }, "Manual: [Tasks](../use/tasks.md), [Codecs](../use/codecs.md)." },
  { "node", "Nodes and peers", { "node", "schedule" }, "Manual: [Events](../use/events.md), [Schedules](../use/schedules.md)." },
  { "cluster", "Clusters, emitters, transactions and locks", { "cluster", "txn", "held", "fleet" },
    "Manual: [Shared objects](../use/objects.md), [Emitters](../use/emitters.md), [Transactions](../use/transactions.md), "
      .. "[Locks](../use/locks.md). [Maps](maps.md) and [queues](queues.md) have their own pages.", has_shared_errors = true },
  { "maps", "Maps, records and counters",
    { "holt.Map", "holt.Watch", "holt.Owners", "holt.Owner", "holt.Record", "holt.Counter", "holt.MapOptions", "map_options",
      "holt.OverwriteOptions", "holt.RangeOptions", "holt.PageOptions", "holt.Page", "holt.MapEntry", "holt.Change", "holt.CopyStatus",
      "holt.OwnOptions", "holt.RecordOptions" },
    "Manual: [Maps](../use/maps.md), [Owners](../use/owners.md). [`node:map`](cluster.md) opens a map." },
  { "queues", "Queues and jobs",
    { "job_fields", "jobs", "holt.Job", "holt.Workers", "holt.Attempt", "holt.JobResult", "holt.JobCounts" },
    "Manual: [Jobs](../use/jobs.md). [`node:queue`](cluster.md) opens a queue." },
  { "journal", "Journals", { "journal" }, "Manual: [Journals](../use/journal.md)." },
  { "http", "HTTP", { "http" }, "Manual: [HTTP](../use/http.md).", has_statuses = true },
  { "net", "Sockets", { "net", "udp" }, "Manual: [Sockets](../use/sockets.md)." },
  { "system", "Programs, files and metrics", { "system" },
    "Manual: [Libraries](../use/libraries.md#subprocesses), [Operations](../run/operations.md)." },
  { "crypto", "Hashes, ids and times", { "crypto" }, "Manual: [Libraries](../use/libraries.md#digests-and-signatures)." },
  { "mqtt", "MQTT and bridges", { "mqtt" }, "Manual: [MQTT](../use/mqtt.md), [Bridges](../use/bridges.md)." },
  { "postgres", "PostgreSQL", { "postgres" }, "Manual: [PostgreSQL](../use/postgres.md)." },
  { "redis", "Redis and remote maps", { "redis" }, "Manual: [Redis](../use/redis.md), [Remote maps](../use/remote-map.md)." },
  { "workflows", "Workflows", { "workflow", "outbox" }, "Manual: [Workflows](../use/workflows.md), [The outbox](../use/outbox.md)." },
  { "nats", "NATS", { "nats" }, "Manual: [NATS](../use/nats.md)." },
  { "topology", "Topology files", { "topology" }, "Manual: [Topology files](../run/topology.md).", keeps_order = true },
  { "test", "Tests of nodes", { "test" }, "Manual: [Tests](../use/testing.md)." },
  { "simulation", "Simulation", { "sim" }, "Manual: [Simulation](../use/simulation.md)." },
}
local OPTIONS = "holt.NodeOptions" -- on the page of settings

-- Variables that are no options. What only holt itself sets, or needs for its own tests, is false.
local VARIABLES = {
  HOLT_AUDIT = "`on`: audit lines are written at the log level `error` too. `off`: they are never written, as at the test kit's nodes.",
  HOLT_CONTROL = "The path of the control socket, or `none`, for `holt run` and for commands that ask a node.",
  HOLT_HTTP_TOKEN = "The bearer token or password for /metrics, /status and the dashboard.",
  HOLT_LOG_FORMAT = "`text`, or `json` for one object a line.",
  HOLT_COVERAGE = "Set by `holt test --coverage`: the directory in which each process counts the lines that it runs.",
  HOLT_PROGRAM = "The program `holt` that the test kit starts.",
  HOLT_SEEDS = "The number of seeds that each `test.sim` runs. A scenario with one seed ignores it. If it lowers a scenario's number of "
    .. "seeds, `marks` are not checked.",
  HOLT_SIM_REPEAT = "With `off`, a simulation does not run its first seed twice. A seed that fails is still repeated, and so is every seed "
    .. "with `--strict`.",
  HOLT_SIM_SEED = "The same as `holt test --seed`.",
  HOLT_TEST_DATA = "Set by the test kit: a data directory that a script or a topology names is replaced by a directory with this prefix.",
  HOLT_TEST_MEMORY = "The test kit sets it to 1, unless you set it to 0: a node without `data` then keeps its state in memory.",
  HOLT_SIM_STRICT = "The value 1 is the same as `holt test --strict`.",
  HOLT_SOCKETS = "The only directory in which nodes put their control sockets and commands look for nodes. It must be writable only by its "
    .. "owner. A missing directory is created.",
  HOLT_TOPOLOGY = "Commands find only the nodes that were started from this topology file. They ask every node for its file.",
  HOLT_TEST_TIMEOUT = "Seconds that the test kit waits before a spec fails.",
  HOLT_LAUNCHED = false,
  HOLT_TEST_PEDANTIC = "1: specs run in pedantic mode, as with `holt test --pedantic`.",
  HOLT_PLAN = false,
  HOLT_TEST_ADDRESSES = false,
  HOLT_TEST_SPANS = false,
  OTEL_EXPORTER_OTLP_ENDPOINT = "The collector of traces. See [the other `OTEL_*` variables](../run/tracing.md#variables).",
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT = "The same, as a whole URL with its path.",
  HOLT_TEST_ERRORS = false,
  HOLT_TEST_CPATH = false,
  HOLT_TEST_LPATH = false,
  HOLT_TEST_KEEP = false,
  HOLT_TEST_LISTEN = false,
  HOLT_UP = false,
  HOLT_UP_FILE = false,
  HOLT_UP_MODULES = false,
  HOLT_UP_RESTARTS = false,
  HOLT_UP_STOPPING = false,
  ASAN_OPTIONS = false,
  LD_PRELOAD = false,
  HOME = "Prompts keep their history there, in `.holt_history`.",
  PGSERVICE = "The connection service of `holt.postgres`, unless the URL names one.",
  NO_COLOR = "Any value turns colours off.",
  JOURNAL_STREAM = "Set by systemd: if it names the standard error, each line there begins with its priority, such as `<4>`.",
  NOTIFY_SOCKET = "Set by systemd: where `holt run` reports that it is ready and alive.",
  SSL_CERT_FILE = "A PEM file with the authorities that `holt.http.request` and the connectors trust, instead of the system's.",
  SUDO_UID = "Set by sudo: root also finds the nodes of this user.",
  TERM = "`dumb` gives a plain prompt without colours.",
  TMPDIR = "See `XDG_RUNTIME_DIR`. Default `/tmp`.",
  WATCHDOG_PID = "Set by systemd: the process that must report that it is alive.",
  WATCHDOG_USEC = "Set by systemd: the microseconds between its reports.",
  TZDIR = "The time zone database, for schedules. Default `/usr/share/zoneinfo`.",
  XDG_RUNTIME_DIR = "If the user owns this directory, control sockets are in its subdirectory `holt`; otherwise in `$TMPDIR/holt-UID`.",
}

---Where a page of `M.all` lies.
---@param name string
---@return string
function M.path(name)
  return M.FOLDER .. "/" .. name
end

local function read(path)
  local file <close> = assert(io.open(path))
  return file:read("a")
end

local function add(lines, ...)
  for _, more in ipairs({ ... }) do
    if type(more) == "table" then
      table.move(more, 1, #more, #lines + 1, lines)
    else
      lines[#lines + 1] = more
    end
  end
end

local function escape(text)
  return (text:gsub("<", "&lt;"))
end

local function begin(title, lead)
  return { NOTE, "", "# " .. title, "", lead, "" }
end

--- Functions and classes --------------------------------------------------------------------------------------------------

-- Remove a class and its functions from the files, and return them as a file of their own.
local function take_class(files, class)
  local function belongs(item)
    return item.class == class or item.name == class
  end
  local taken = {}
  for _, file in ipairs(files) do
    add(taken, lists.filter(file.items, belongs))
    file.items = lists.filter(file.items, function(item)
      return not belongs(item)
    end)
  end
  assert(#taken > 0, class .. " does not exist")
  return { items = taken }
end

-- The pages of functions with their files, those included that PAGES does not name.
local function plan(files)
  local by_name, list = {}, {}
  for _, file in ipairs(files) do
    by_name[file.name] = not file.is_core and file or nil
  end
  for _, page in ipairs(PAGES) do
    local found = {}
    for _, name in ipairs(page[3]) do
      found[#found + 1] = name:find("^holt%.") and take_class(files, name) or by_name[name]
      by_name[name] = nil
    end
    list[#list + 1] = { name = page[1], title = page[2], lead = page[4], files = found, keeps_order = page.keeps_order,
      has_shared_errors = page.has_shared_errors, has_statuses = page.has_statuses }
  end
  for _, file in ipairs(files) do
    if by_name[file.name] then
      list[#list + 1] = { name = file.name, title = "holt." .. file.name, lead = "", files = { file } }
    end
  end
  return list
end

-- Where each class is: on the page that has its fields or its description.
local function index_of(pages)
  local index = { places = {}, aliases = {}, paths = { holt = "holt", ["holt.Udp"] = "holt.net.udp" } }
  index.places[OPTIONS] = { page = "settings.md", anchor = "options-of-holtnode" }
  for _, page in ipairs(pages) do
    for _, file in ipairs(page.files) do
      for _, item in ipairs(file.items) do
        if item.kind == "class" and not index.places[item.name] and (item.description or #item.fields > 0 or item.operator) then
          index.places[item.name] = { page = page.name .. ".md", anchor = markdown.anchor(markdown.title(item.name)), item = item }
        elseif item.kind == "alias" then
          index.aliases[item.name] = item
        elseif item.kind == "value" and item.object and not index.paths[item.object] then
          index.paths[item.object] = item.receiver .. "." .. item.name
        end
      end
    end
  end
  return index
end

local function functions_of(file, class)
  local list = {}
  for _, item in ipairs(file.items) do
    local is_ours = item.is_internal or (item.description or ""):find("for the runtime%.$")
    if item.kind == "function" and item.class == class and not is_ours then
      list[#list + 1] = item
    end
  end
  return list
end

-- Methods that an earlier class of the page has word for word are only named. `seen` has the first class of each text.
local function function_lines(index, page, class, functions, seen)
  local lines, own, sources, repeated = {}, {}, {}, {}
  for _, item in ipairs(functions) do
    local text = table.concat(markdown.func(index, item, page, {}), "\n"):gsub("^### [%w_.]+:", "")
    local source = seen[text]
    if not source then
      own[#own + 1], seen[text] = item, class.name
    elseif repeated[source] then
      table.insert(repeated[source], item.name)
    else
      sources[#sources + 1], repeated[source] = source, { item.name }
    end
  end
  for _, source in ipairs(sources) do
    add(lines, ("Has %s as in %s."):format(markdown.codes(repeated[source]), markdown.link(index, source, page)), "")
  end
  local common = markdown.common_arguments(index, own, page)
  if #common > 0 then
    add(lines, "Unless a function says otherwise:", "", "- " .. table.concat(common, "\n- "), "")
  end
  for _, item in ipairs(own) do
    add(lines, markdown.func(index, item, page, common))
  end
  return lines
end

local function class_lines(index, page, file, class, seen)
  local name = page.name .. ".md"
  local place = index.places[class.name]
  local functions = functions_of(file, class.name)
  local lines = {}
  if class.name == OPTIONS or (#functions == 0 and #class.fields == 0 and not class.description) then
    return lines
  elseif place and place.item == class then
    add(lines, "## " .. markdown.title(class.name), "")
    if class.description then
      add(lines, markdown.text(class.description), "")
    end
    for _, parent in ipairs(class.parents) do
      add(lines, ("Extends %s."):format(markdown.link(index, parent, name)), "")
    end
  else
    add(lines, "## More functions of " .. markdown.link(index, class.name, name), "")
  end
  add(lines, markdown.fields(index, class.fields, name), function_lines(index, name, class, functions, seen))
  return lines
end

-- Fields that the program does not take are left out; those without a description are there with their name.
local function keep_known(class, known)
  local fields, described = {}, {}
  for _, field in ipairs(class.fields) do
    described[field.name] = true
    if known[field.name] then
      fields[#fields + 1] = field
    end
  end
  for name in pairs(known) do
    if not described[name] then
      fields[#fields + 1] = { name = name, type = "any" }
    end
  end
  class.fields = fields
end

---The fields that a topology file may have, by the message that refuses another one.
---@return table<string, table<string, true>> known By class.
function M.topology_fields()
  local known = {}
  for class, file in pairs({
    ["holt.TopologyFile"] = { nodes = { "a" }, ["?"] = 1 },
    ["holt.TopologyNode"] = { nodes = { { name = "a", ["?"] = 1 } } },
  }) do
    local _, err = topology.resolve(file, "reference")
    known[class] = {}
    for name in err.message:match("there are: (.+)"):gmatch("%w[%w_]*") do
      known[class][name] = true
    end
  end
  return known
end

-- The HTTP status of each error code, from the table of the server.
local function status_lines()
  local codes_of, rows = {}, {}
  for code, status in pairs(require("holt.http.connection").STATUSES) do
    codes_of[status] = codes_of[status] or {}
    table.insert(codes_of[status], code)
  end
  for status, codes in pairs(codes_of) do
    table.sort(codes)
    rows[#rows + 1] = ("| %d | %s |"):format(status, markdown.codes(codes))
  end
  table.sort(rows)
  return lists.joined({ prose.statuses }, rows)
end

local function function_page(index, page)
  local lines = begin(page.title, page.lead)
  local sections, behind, seen = {}, {}, {}
  for _, file in ipairs(page.files) do
    for _, item in ipairs(file.items) do
      if item.kind == "class" then
        local is_table = #functions_of(file, item.name) == 0 and not page.keeps_order
        add(is_table and behind or sections, class_lines(index, page, file, item, seen))
      elseif item.kind == "value" and not item.object and item.description then
        add(sections, ("### %s.%s"):format(index.paths[item.class] or item.receiver, item.name), "", markdown.text(item.description), "")
      end
    end
  end
  if page.has_shared_errors then
    add(lines, "## Errors", "")
    for _, shared in ipairs(markdown.SHARED_ERRORS) do
      add(lines, ("- The *%s* are %s."):format(shared.title, markdown.codes(shared)))
    end
    add(lines, prose.shared_errors)
  end
  add(lines, sections, behind) -- options and other tables follow the functions that take them
  if page.has_statuses then
    add(lines, status_lines())
  end
  return lines
end

--- Settings -----------------------------------------------------------------------------------------------------------------

local function range_of(rule)
  if rule.min and rule.max then
    return ("%s to %s"):format(rule.min, rule.max)
  end
  return rule.min and rule.min > 1 and ("at least %s"):format(rule.min) or nil
end

local function flags_of(verb)
  local flags = {}
  for _, flag in ipairs(verb.flags) do
    flags[flag[1]:gsub("-", "_")] = flag
  end
  return flags
end

-- Variables that some source file reads.
local function variables()
  local names, list = {}, {}
  local reads = [[(getenv|variable|from_environment)\("[A-Z_]*[A-Z]"|\{ env = "HOLT_[A-Z_]+"]]
  local found <close> = assert(io.popen(("grep -rhoE '%s' lua runtime --include=*.lua --include=*.c"):format(reads)))
  for line in found:lines() do
    names[line:match('"([%u_]+)"')] = true
  end
  for name in pairs(names) do
    local option = name:match("^HOLT_(.+)")
    if VARIABLES[name] ~= false and not (option and config.rules[option:lower()]) then
      list[#list + 1] = name
    end
  end
  table.sort(list)
  return list
end

local function settings_page(index)
  local lines, described, named = begin("Settings", prose.settings), {}, {}
  for _, field in ipairs(index.options.fields) do
    local rule = config.rules[field.name]
    if rule then
      described[field.name] = true
      local notes = markdown.notes(index, field, "settings.md")
      notes[#notes + 1] = range_of(rule)
      add(lines, markdown.field(field, notes))
    end
  end
  for name, rule in pairs(config.rules) do
    local has_effect = rule.only == nil
    if has_effect and not described[name] then
      add(lines, ("- `%s` (`%s`)"):format(name, rule[1]))
    end
    if has_effect and rule[1] ~= "table" then
      named[#named + 1] = "HOLT_" .. name:upper()
    end
  end
  table.sort(named)
  add(lines, prose.variables:format(markdown.codes(named)))
  for _, name in ipairs(variables()) do
    add(lines, ("- `%s`: %s"):format(name, VARIABLES[name] or ""))
  end
  return lines
end

--- Commands -------------------------------------------------------------------------------------------------------------------

-- The verbs in the order of `holt --help`, each followed by its own ones.
local function verbs()
  local list = {}
  for _, name in ipairs(require("holt.cli").VERBS) do
    local outer = require("holt.cli." .. name)
    list[#list + 1] = outer
    for _, word in ipairs(outer.inner and outer.verbs or {}) do
      list[#list + 1] = outer.inner(word)
    end
    local inner <close> = assert(io.popen(("ls lua/holt/cli/%s 2>/dev/null"):format(name)))
    for file in inner:lines() do
      local module = file:match("^(.+)%.lua$")
      local verb = module and require(("holt.cli.%s.%s"):format(name, module))
      if type(verb) == "table" and verb.usage and verb.flags then
        list[#list + 1] = verb
      end
    end
  end
  return list
end

-- Flags that several verbs take, with a verb that takes them all. The page describes each group once.
local SHARED_FLAGS = {
  { title = "Flags to select a node", short = "node flags", verb = "get", "node", "control", "timeout", "cluster" },
  { title = "Flags to connect to a member", short = "connection flags", verb = "get",
    "connect", "keys", "secret-file", "channel", "transport", "proxy", "https-authority" },
  { title = "Flags to reach a remote node", short = "remote flags", verb = "status",
    "connect", "frame-max", "keys", "secret-file", "channel", "proxy", "https-authority" },
  { title = "Flags to filter nodes", short = "filter flags", verb = "ps", "topology", "sockets" },
  { title = "Flags for a topology", short = "topology flags", verb = "up",
    "restart", "only", "log-level", "log-format", "secret-file", "insecure", "accept-plain", "hold-version", "begin-alone" },
  { title = "Flags to open a journal", short = "journal flags", verb = "journal export", "data", "name", "schema", "codec", "folder" },
  { title = "Flags to link replicas", short = "link flags", verb = "journal",
    "listen", "connect", "advertise", "node", "retry", "keys", "secret-file", "insecure", "proxy", "https-authority" },
  { title = "Flags for values", verb = "get", "json-key", "json", "local" },
  { title = "Flags for entries", short = "entry flags", verb = "journal export", "meta", "only", "key" },
  { title = "Flags for attempts", verb = "queue options", "job-timeout", "backoff-min", "backoff-max" },
  { title = "Flags for certificates", short = "certificate flags", verb = "keys issue",
    "dir", "days", "host", "allow", "deny", "no-rules" },
}

-- Flags that set the option of the same name, by verb, with the place that describes these options.
local OPTION_FLAGS = {
  fleet = { place = "cluster.md#fleetoptions", "prefix", "state", "digest", "release" },
  ["queue put"] = { place = "queues.md#putoptions",
    "id", "delay", "at", "expires", "expires-at", "key", "priority", "tenant", "remember" },
  ["queue options"] = { place = "queues.md#queueoptions",
    "visibility", "attempts", "dead", "rate", "concurrency", "max-jobs", "remember", "keep" },
  ["workflow start"] = { place = "workflows.md#startoptions", "delay", "at", "key", "key-seed", "priority", "tenant" },
  sim = { place = "simulation.md#simoptions", "clients", "seeds", "seed", "setup" },
  ["workflow options"] = { place = "workflows.md#workflowoptions", "visibility", "attempts", "rate" },
}

local function flag_row(flag)
  return ("- %s`--%s%s`: %s"):format(flag[2] and ("`-%s`, "):format(flag[2]) or "", flag[1], flag.value and " " .. flag.value or "",
    escape(flag.help))
end

local function group_rows(group, list)
  local flags, rows = flags_of(lists.find_by(list, "name", group.verb)), {}
  for i, name in ipairs(group) do
    rows[i] = flag_row(flags[name:gsub("-", "_")])
  end
  return rows
end

-- The sentence that names the flags which are options of a Lua call. Those of `holt run` are the options of the node.
local function option_flags(verb, is_own)
  local names, listed = {}, OPTION_FLAGS[verb.name] or {}
  for _, flag in ipairs(verb.flags) do
    if verb.name == "run" and not (flag.key or flag.is_hidden) and config.rules[flag[1]:gsub("-", "_")] then
      names[#names + 1] = (flag[2] and "-" .. flag[2] .. "`/`" or "") .. "--" .. flag[1]
      is_own[flag_row(flag)] = false
    elseif lists.find(listed, flag[1]) then
      names[#names + 1] = "--" .. flag[1] .. " " .. flag.value
      is_own[flag_row(flag)] = false
    end
  end
  local sentence = "These flags set [the option](%s) of the same name: %s."
  return #names > 0 and { sentence:format(listed.place or "settings.md", markdown.codes(names)), "" } or {}
end

-- Flags that the head of the page describes, each with the patterns of a help that says no more than that.
local PLAIN_FLAGS = {
  json = { "^print JSON$", "^print .* as a JSON object$", "^print one JSON object per %l+$", "^print the result as JSON$" },
  limit = { "^maximum number of %l+ to print %(default: all%)$" },
  tenant = { "^apply only to this tenant's %l+$" },
  text = { "even if %l+ %l+ valid JSON$" },
}

local function is_plain(flag)
  return #lists.filter(PLAIN_FLAGS[flag[1]] or {}, function(pattern)
    return flag.help:find(pattern) ~= nil
  end) > 0
end

-- The rows of a verb's own flags, and links to the shared ones. A flag is shared only if its whole row is that of the group.
local function flag_rows(verb, list)
  local is_own, links = {}, {}
  for _, flag in ipairs(verb.flags) do
    is_own[flag_row(flag)] = not flag.is_hidden and not is_plain(flag)
    links[#links + 1] = is_plain(flag) and "`--" .. flag[1] .. "`" or nil
  end
  local lines = option_flags(verb, is_own)
  for _, needs_all in ipairs({ true, false }) do -- A flag that is in two groups belongs to the one that the verb has in full.
    for _, group in ipairs(SHARED_FLAGS) do
      local rows, names = group_rows(group, list), {}
      for i, row in ipairs(rows) do
        names[#names + 1] = is_own[row] and "--" .. group[i] or nil
      end
      if #names >= (needs_all and #group or 1) then
        links[#links + 1] = ("[%s](#%s)"):format(needs_all and group.short or markdown.codes(names), markdown.anchor(group.title))
        for _, row in ipairs(rows) do
          is_own[row] = false
        end
      end
    end
  end
  for _, flag in ipairs(verb.flags) do
    lines[#lines + 1] = is_own[flag_row(flag)] and flag_row(flag) or nil
  end
  return lines, links
end

---The links to shared flags that all verbs below a word have, as those of `holt queue` do.
---@param word string
---@param list table[] All verbs.
---@return string[]
local function common_links(word, list)
  local common
  for _, verb in ipairs(lists.find_by(list, "name", word).inner and list or {}) do
    if verb.name:match("^(%S+) ") == word then
      local _, links = flag_rows(verb, list)
      common = lists.filter(common or links, function(link)
        return lists.find(links, link) ~= nil
      end)
    end
  end
  return common or {}
end

---The flags of a verb. Flags that all verbs below a word take stand once, at that word.
---@param verb table
---@param list table[] All verbs.
---@return string[] lines
local function flag_lines(verb, list)
  local word = verb.name:match("^%S+")
  local common, lines, links = common_links(word, list), flag_rows(verb, list)
  local own = lists.filter(links, function(link)
    return word == verb.name or not lists.find(common, link)
  end)
  add(lines, "", #own > 0 and "Takes " .. table.concat(own, ", ") .. "." or "", "")
  if word == verb.name and #common > 0 then
    add(lines, ("Every `%s` command below takes %s."):format(word, table.concat(common, ", ")), "")
  end
  return lines
end

-- A verb that has one form, with nothing but arguments and flags, has that form as its heading.
local function usage_lines(verb)
  local usage = verb.usage:gsub(" %[options%]", ""):gsub(" %[%-%-%l[^%]]*%]", "") -- optional flags are listed below
  if usage:gsub("%-%-%l+", ""):find("^holt " .. verb.name .. "[%u .|%[%]]*$") then
    return { "## " .. usage }
  end
  return { "## holt " .. verb.name, "", (usage:gsub("[ ]*([^\n]+)", "    %1")) }
end

local function commands_page()
  local lines, list = begin("The command line", prose.commands), verbs()
  add(lines, "Exit codes: " .. read("lua/holt/cli/init.lua"):match("Exit codes: (.-)%. stdout"):gsub("\n%-%- ", " ") .. ".", "")
  for _, verb in ipairs(list) do
    add(lines, usage_lines(verb))
    local summary = verb.summary:gsub(" An? %u+ that is not valid JSON is %l+ as a string%.", "") -- The head of the page says so.
    add(lines, "", escape(summary), "", flag_lines(verb, list))
  end
  for _, group in ipairs(SHARED_FLAGS) do
    add(lines, "## " .. group.title, "", group_rows(group, list), "")
  end
  return lines
end

--- Errors ---------------------------------------------------------------------------------------------------------------------

local function errors_page()
  local lines = begin("Errors", prose.errors)
  local list = core.error_list()
  table.sort(list, function(a, b)
    return a[1] < b[1]
  end)
  for _, item in ipairs(list) do
    add(lines, ("- `%s` (%s): %s"):format(item[1], item[2], markdown.text(escape(explain.ways[item[1]] or ""))))
  end
  return lines
end

--- The control socket -----------------------------------------------------------------------------------------------------------

---Requests that a source file answers: functions of a table, with their annotations.
---@param path string
---@param table_name string
---@return table[]
function M.requests(path, table_name)
  local list = {}
  for _, item in ipairs((annotations.read(read(path), path))) do
    if item.kind == "function" and item.receiver == table_name then
      list[#list + 1] = item
    end
  end
  return list
end

local LUA_TYPES = { array = "any[]" }

local function is_only_method(operation)
  return operation.method ~= nil and not operation.route
end

---The methods of the op `object` that the API lacks, from the table of operations, in the form of `M.requests`.
---@return table[]
function M.methods()
  local list = {}
  for _, operation in ipairs(lists.filter(require("holt.api").list, is_only_method)) do
    local fields, required = {}, " " .. table.concat(operation.request.required or {}, " ") .. " "
    for name, field in pairs(operation.request.properties) do
      local kind = field.enum and '"' .. table.concat(field.enum, '"|"') .. '"'
        or type(field.type) == "table" and table.concat(field.type, "|") or LUA_TYPES[field.type] or field.type or "any"
      if name ~= "stale" and not name:find("_exact$") then
        fields[#fields + 1] = ("%s%s: %s"):format(name, required:find(" " .. name .. " ", 1, true) and "" or "?", kind)
      end
    end
    table.sort(fields)
    list[#list + 1] = { name = operation.method, description = operation.summary,
      params = { { name = "request", type = "{ " .. table.concat(fields, ", ") .. " }" } } }
  end
  table.sort(list, function(a, b)
    return a.name < b.name
  end)
  return list
end

local function request_rows(lines, list)
  for _, item in ipairs(list) do
    local request = lists.find_by(item.params, "name", "request")
    local fields = request and request.type:match("^{%s*(%S.-)%s*}$")
    add(lines, ("- `%s`%s: %s"):format(item.name, fields and " (" .. markdown.inline_fields(fields) .. ")" or "",
      markdown.text(escape(item.description or ""))))
  end
  add(lines, "")
end

-- The methods of the op `object` that the page of the API describes.
local function api_method_lines()
  local same, rows = {}, {}
  for _, operation in ipairs(require("holt.api").list) do
    if operation.method and operation.route then
      local aliases = operation.aliases and (" (or %s)"):format(markdown.codes(operation.aliases)) or ""
      local method = "`" .. operation.method .. "`" .. aliases
      if operation.method == operation.name and not operation.result then
        same[#same + 1] = method
      else
        local result = operation.result and (", and gives only its `%s`"):format(operation.result) or ""
        rows[#rows + 1] = ("- %s runs `%s`%s."):format(method, operation.name, result)
      end
    end
  end
  table.sort(rows)
  return lists.joined({ prose.api_methods:format(table.concat(same, ", ")) }, rows, { "" })
end

local function control_page()
  local lines = begin("The control socket", prose.control)
  request_rows(lines, M.requests("lua/holt/control/init.lua", "operations"))
  add(lines, prose.objects)
  request_rows(lines, M.methods())
  add(lines, api_method_lines(), prose.sessions)
  local methods = load("return " .. read("lua/holt/control/session.lua"):match("local METHODS = (%b{})"))()
  local list = {}
  for _, item in ipairs(M.requests("lua/holt/control/session.lua", "Session")) do
    list[#list + 1] = methods[item.name] and item or nil
  end
  request_rows(lines, list)
  return lines
end

--- The API --------------------------------------------------------------------------------------------------------------------

-- Objects that occur in several places. The page lists their fields once, and links to them elsewhere. `path` leads to one occurrence,
-- from the table of operations. An object comes after those that it contains.
local API_TYPES = {
  { name = "Job", path = "job_get.answer" },
  { name = "QueueCounts", path = "queue_counts.answer" },
  { name = "QueueOptions", path = "queue_options.answer.properties.options" },
  { name = "QueueSettings", path = "queue_options.answer" },
  { name = "FleetClient", path = "fleet_list.answer.properties.clients.items" },
  { name = "SubscriberError", path = "emitter_publish.answer.properties.failed.items" },
}

---The fields of a request or an answer, without those of the path and the exact twins.
---@param object holt.api.Schema
---@param route string
---@param links table<string, string> The link to each named type, by the text of its fields.
---@return string
local function api_fields(object, route, links)
  local headers, is_required, words = require("holt.api.places").HEADERS, lists.set(object.required or {}), {}
  for _, name in ipairs(lists.keys(object.properties or {})) do
    if not name:find("_exact$") and not route:find("{" .. name .. "}", 1, true) then
      local field = object.properties[name]
      local word = ("`%s%s`"):format(headers[name] or name, is_required[name] and "" or "?")
      local inner = api_fields(field.items or field, "", links)
      if field.enum and route ~= "" then
        word = ('%s (`"%s"`)'):format(word, table.concat(field.enum, '"|"'))
      elseif links[inner] then
        word = (field.items and "%s (a list of %s)" or "%s (%s)"):format(word, links[inner])
      elseif inner ~= "" then
        word = (field.items and "%s (each with %s)" or "%s (with %s)"):format(word, inner)
      end
      words[#words + 1] = word
    end
  end
  return table.concat(words, ", ")
end

---@return string[] lines The section that lists the named types.
---@return table<string, string> links The link to each type, by the text of its fields.
local function api_types()
  local lines = { "## Types", "" }
  local links = {}
  for _, named in ipairs(API_TYPES) do
    local object = require("holt.api").by_name
    for key in named.path:gmatch("[^.]+") do
      object = assert(object[key], named.path)
    end
    local fields = api_fields(object, "", links)
    links[fields] = ("[%s](#%s)"):format(named.name, markdown.anchor(named.name))
    add(lines, "### " .. named.name, "", fields, "")
  end
  return lines, links
end

-- The names that audit lines can have, from the table of operations.
local function audit_name_lines()
  local always, manual = { "eval", "stop" }, {} -- The control socket has these two beside the table.
  for name, operation in pairs(require("holt.api").by_name) do
    if operation.audit == "manual" then
      add(manual, name)
    elseif operation.audit ~= "never" then
      add(always, operation.audit_names or name)
    end
  end
  return { prose.audit_names:format(markdown.codes(lists.keys(lists.set(always))), markdown.codes(lists.keys(lists.set(manual)))) }
end

---@param operation holt.api.Operation
---@param links table<string, string> The link to each named type, by the text of its fields.
---@return string[] lines
local function operation_lines(operation, links)
  local head = ("- `%s` (`%s`): "):format(operation.route, operation.name)
  if operation.route == operation.query_route then
    return { head .. ("The same as `%s`, for a key of any bytes."):format((operation.name:gsub("_any$", ""))) }
  end
  local summary = operation.summary:gsub(" Gives [%l_`, ]+`%.$", function(sentence)
    local has_only_fields = sentence:gsub("%b``", ""):gsub("and", ""):find("^ Gives[ ,]+%.$")
    return has_only_fields and "" or nil -- The answer below names them.
  end)
  local lines = { head .. markdown.text(escape(summary)) }
  local request = api_fields(operation.request, operation.route, links)
  local answer = api_fields(operation.answer, "", links)
  if request ~= "" then
    add(lines, "  - Fields: " .. request)
  end
  if answer ~= "" then
    add(lines, (operation.feed and "  - A stream of: " or "  - Answer: ") .. (links[answer] or answer))
  end
  return lines
end

local function api_page()
  local lines, by_route, heading = begin("The operations of the API", prose.api), {}, nil
  local type_lines, links = api_types()
  for _, operation in ipairs(require("holt.api").routes) do
    by_route[operation.route:gsub("^(%u+) (.*)", "%2 %1")] = operation
  end
  for _, route in ipairs(lists.keys(by_route)) do
    local operation, subject = by_route[route], route:match("^/v1/(%a+)"):gsub("^%l", string.upper)
    if subject ~= heading then
      heading = subject
      add(lines, "\n## " .. heading .. "\n")
    end
    add(lines, operation_lines(operation, links))
  end
  add(lines, "", type_lines, audit_name_lines())
  return lines
end

--- All ------------------------------------------------------------------------------------------------------------------------

local function index_page()
  local usual = {}
  for i, names in ipairs(markdown.USUAL) do
    usual[i] = ("  - %s: %s"):format(names.words, markdown.codes(names))
  end
  return begin("Reference", prose.index:format(table.concat(usual, "\n")))
end

---All pages.
---@return table<string, string> pages Texts by file name.
---@return string[] problems What has no description, or cannot be read.
function M.all()
  local files, problems = annotations.read_folder(TYPES)
  local pages = plan(files)
  local index = index_of(pages)
  local known = M.topology_fields()
  for _, file in ipairs(files) do
    for _, item in ipairs(file.items) do
      if item.name == OPTIONS and #item.fields > 0 then
        index.options = item
      elseif known[item.name] and item.kind == "class" then
        keep_known(item, known[item.name])
      end
    end
  end
  local texts = {}
  local function put(name, lines)
    texts[name .. ".md"] = table.concat(lines, "\n"):gsub("\n+$", ""):gsub("\n\n\n+", "\n\n") .. "\n"
  end
  for _, page in ipairs(pages) do
    put(page.name, function_page(index, page))
  end
  put("settings", settings_page(index))
  put("command-line", commands_page())
  put("errors", errors_page())
  put("control-socket", control_page())
  put("api-operations", api_page())
  put("metrics", lists.joined(begin("Metrics", monitoring.METRICS_LEAD), monitoring.metric_lines()))
  put("alerts", lists.joined(begin("Alerts", monitoring.ALERTS_LEAD), monitoring.alert_lines()))
  put("README", index_page())
  return texts, lists.joined(problems, monitoring.problems())
end

return M
