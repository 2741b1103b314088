--- The pages of docs/reference, made of the tables that the program uses and of the descriptions for editors. guarantees.md and
-- limits.md are written by hand.
local annotations = require("scripts.docs.annotations")
local config = require("holt.node.config")
local core = require("holt.core")
local explain = require("holt.cli.explain")
local markdown = require("scripts.docs.markdown")
local prose = require("scripts.docs.prose")
local topology = require("holt.topology")

local M = { FOLDER = "docs/reference", COMMAND = "scripts/reference" }

local TYPES = "lua/holt/types"
local NOTE = "<!-- Made by scripts/reference. Change the descriptions in lua/holt, then run it again. -->"

-- Pages of functions, in the order of the index. A file for editors that is not named here gets a page of its own.
local PAGES = {
  { "holt", "Tasks, time, errors, log, values", { "holt" }, "All that is not about a node. Nodes: [Nodes and peers](node.md)." },
  { "node", "Nodes and peers", { "node", "schedule" },
    "Events and requests between nodes, links, schedules. Options: [Settings](settings.md)." },
  { "collections", "Clusters and shared objects", { "cluster", "jobs", "held", "redis" },
    "Objects that the members of a cluster share. How to use them: [A cluster](../use/cluster.md), [Maps](../use/maps.md), "
      .. "[Jobs](../use/jobs.md), [Locks](../use/locks.md), [Transactions](../use/transactions.md)." },
  { "journal", "Journals", { "journal" },
    "Durable, signed events that every holder ends up with. How to use them: [Journals](../use/journal.md)." },
  { "http", "HTTP", { "http" }, "Client, server, WebSockets and server-sent events. How to use them: [HTTP](../use/http.md)." },
  { "net", "Sockets", { "net", "udp" }, "How to use them: [Sockets](../use/sockets.md)." },
  { "system", "Programs, files and metrics", { "system" },
    "How to use them: [Programs and files](../use/processes-and-files.md), [Operations](../run/operations.md)." },
  { "crypto", "Hashes, ids and times", { "crypto" }, "How to use them: [Hashes, ids and times](../use/hashes-and-times.md)." },
  { "mqtt", "MQTT and bridges", { "mqtt" }, "How to use them: [MQTT](../use/mqtt.md), [Bridges](../use/bridges.md)." },
  { "postgres", "PostgreSQL", { "postgres" }, "How to use it: [PostgreSQL](../use/postgres.md)." },
  { "nats", "NATS", { "nats" }, "How to use it: [NATS](../use/nats.md)." },
  { "topology", "Topology files", { "topology" }, "How to use them: [Topology files](../run/topology.md).", keeps_order = true },
  { "test", "Tests of nodes", { "test" }, "What `require \"holt.test\"` returns. How to use it: [Tests](../use/testing.md)." },
  { "simulation", "Simulation", { "sim" }, "Options and methods of a scenario. How to use them: [Simulation](../use/simulation.md)." },
}
local OPTIONS = "holt.NodeOptions" -- on the page of settings

-- Variables that are no options. What only holt itself sets, or needs for its own tests, is false.
local VARIABLES = {
  HOLT_CONTROL = "Place of the control socket: a path, or `none`. Of `holt run`, and of verbs that ask a running node.",
  HOLT_HTTP_TOKEN = "What /metrics, /status and the dashboard ask for, as a bearer token or a password.",
  HOLT_LOG_LEVEL = "Write no log lines below this level: `trace`, `debug`, `info`, `warn`, `error`, `silent`.",
  HOLT_LOG_FORMAT = "Log lines as `text`, or as `json`: an object a line.",
  HOLT_PROGRAM = "The program `holt` that specs with `holt.test` start.",
  HOLT_SIM_SEED = "The one seed that `test.sim` runs, as with `holt test --seed`.",
  HOLT_TEST_DATA = "Set by `test.up`: a data folder that the script names is replaced by one whose path begins with this.",
  HOLT_SIM_STRICT = "1: `test.sim` runs every seed twice, as with `holt test --strict`.",
  HOLT_SOCKETS = "The one folder in which nodes put their control sockets, and in which verbs look for nodes.",
  HOLT_TOPOLOGY = "Verbs find only the nodes that were started from this topology file.",
  HOLT_TEST_TIMEOUT = "Seconds that `holt.test` waits for something before the spec fails.",
  HOLT_LAUNCHED = false,
  HOLT_UP = false,
  HOLT_UP_FILE = false,
  HOLT_UP_RESTARTS = false,
  ASAN_OPTIONS = false,
  LD_PRELOAD = false,
  HOME = "The prompts keep their history in this folder.",
  NO_COLOR = "Any value: no colours.",
  NOTIFY_SOCKET = "Set by systemd: where `holt run` reports that it is ready and alive.",
  SSL_CERT_FILE = "A PEM file with the authorities that `holt.http.request` trusts, in place of those of the system.",
  SUDO_UID = "Set by sudo: root also finds the nodes of this user.",
  TERM = "`dumb`: no colours, and a plain prompt.",
  TMPDIR = "Control sockets lie in its folder `holt-UID`, if they cannot lie in that of `XDG_RUNTIME_DIR`.",
  WATCHDOG_PID = "Set by systemd: the process that has to report that it is alive.",
  WATCHDOG_USEC = "Set by systemd: how often it has to do so, in microseconds.",
  TZDIR = "The folder of the time zone database, for schedules with a named zone. Default `/usr/share/zoneinfo`.",
  XDG_RUNTIME_DIR = "Control sockets lie in its folder `holt`, if it belongs to the user. Else see `TMPDIR`, or in `/tmp/holt-UID`.",
}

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

local function in_cell(text)
  return (text:gsub("|", "\\|"):gsub("<", "&lt;"))
end

local function begin(title, lead)
  return { NOTE, "", "# " .. title, "", lead, "" }
end

--- Functions and classes --------------------------------------------------------------------------------------------------

-- The pages of functions with their files, those included that PAGES does not name.
local function plan(files)
  local by_name, list = {}, {}
  for _, file in ipairs(files) do
    by_name[file.name] = not file.is_core and file or nil
  end
  for _, page in ipairs(PAGES) do
    local found = {}
    for _, name in ipairs(page[3]) do
      found[#found + 1], by_name[name] = by_name[name], nil
    end
    list[#list + 1] = { name = page[1], title = page[2], lead = page[4], files = found, keeps_order = page.keeps_order }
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
  local index = { places = {}, aliases = {}, paths = { holt = "holt" } }
  index.places[OPTIONS] = { page = "settings.md", anchor = "options-of-holtnode" }
  for _, page in ipairs(pages) do
    for _, file in ipairs(page.files) do
      for _, item in ipairs(file.items) do
        if item.kind == "class" and not index.places[item.name] and (item.description or #item.fields > 0 or item.operator) then
          index.places[item.name] = { page = page.name .. ".md", anchor = markdown.anchor(markdown.title(item.name)), item = item }
        elseif item.kind == "alias" then
          index.aliases[item.name] = item
        elseif item.kind == "value" and item.object then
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

local function class_lines(index, page, file, class)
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
      add(lines, ("It has all that %s has, too."):format(markdown.link(index, parent, name)), "")
    end
  else
    add(lines, "## More functions of " .. markdown.link(index, class.name, name), "")
  end
  if #class.fields > 0 then
    add(lines, markdown.fields(index, class.fields, name))
  end
  for _, item in ipairs(functions) do
    add(lines, markdown.func(index, item, name))
  end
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

local function function_page(index, page)
  local lines = begin(page.title, page.lead)
  local sections, behind = {}, {}
  for _, file in ipairs(page.files) do
    for _, item in ipairs(file.items) do
      if item.kind == "class" then
        local is_table = #functions_of(file, item.name) == 0 and not page.keeps_order
        add(is_table and behind or sections, class_lines(index, page, file, item))
      elseif item.kind == "value" and not item.object and item.description then
        add(sections, ("### %s.%s"):format(index.paths[item.class] or item.receiver, item.name), "", markdown.text(item.description), "")
      end
    end
  end
  add(sections, behind) -- options and other tables follow the functions that take them
  local titles = {}
  for _, line in ipairs(sections) do
    local title = line:match("^## (%u%w*)$")
    titles[#titles + 1] = title and ("[%s](#%s)"):format(title, markdown.anchor(title))
  end
  if #titles > 3 then
    add(lines, table.concat(titles, " · "), "")
  end
  add(lines, sections)
  return lines
end

--- Settings -----------------------------------------------------------------------------------------------------------------

local function limits(rule)
  if rule.min and rule.max then
    return (" %s to %s"):format(rule.min, rule.max)
  end
  return rule.min and rule.min >= 1 and (" from %s"):format(rule.min) or ""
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
  local reads = [[grep -rhoE '(getenv|variable|from_environment)\("[A-Z_]+"' lua runtime --include=*.lua --include=*.c]]
  local found <close> = assert(io.popen(reads))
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
  local lines = begin("Settings", "Options of `holt.node`, flags of `holt run`, and environment variables.")
  add(lines, prose.settings)
  local flags = flags_of(require("holt.cli.run"))
  local class, described, named = index.options, {}, {}
  for _, field in ipairs(class.fields) do
    local rule = config.rules[field.name]
    if rule then
      described[field.name] = true
      local words, default = markdown.split_default(field.description)
      local flag = flags[field.name]
      add(lines, ("| `%s` | %s%s | %s | %s | %s |"):format(field.name, in_cell(markdown.type(index, field.type, "settings.md")),
        limits(rule), in_cell(markdown.text(default)), in_cell(markdown.text(words)), flag and "yes" or ""))
    end
  end
  for name, rule in pairs(config.rules) do
    if not described[name] then
      add(lines, ("| `%s` | `%s` | | | |"):format(name, rule[1]))
    end
    if rule[1] ~= "table" then
      named[#named + 1] = "HOLT_" .. name:upper()
    end
  end
  table.sort(named)
  add(lines, prose.variables, "Of options: `" .. table.concat(named, "`, `") .. "`.", "", "| others | |", "|---|---|")
  for _, name in ipairs(variables()) do
    add(lines, ("| `%s` | %s |"):format(name, VARIABLES[name] or ""))
  end
  return lines
end

--- Commands -------------------------------------------------------------------------------------------------------------------

-- The verbs in the order of `holt --help`, each followed by its own ones.
local function verbs()
  local list = {}
  local names = load("return " .. read("lua/holt/cli/init.lua"):match("local VERBS = (%b{})"))()
  for _, name in ipairs(names) do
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
  { title = "Flags to ask a node", verb = "get", "node", "control", "timeout" },
  { title = "Flags to dial a member", verb = "get", "connect", "keys", "secret-file", "channel", "cluster-name", "transport" },
  { title = "Flags to find fewer nodes", verb = "ps", "topology", "sockets" },
  { title = "Flags to open a journal", verb = "journal.export", "db", "name", "schema", "codec" },
  { title = "Flags to link holders", verb = "journal",
    "listen", "connect", "advertise", "node", "retry", "keys", "secret-file", "insecure" },
}

local function flag_row(flag)
  return ("| %s`--%s%s` | %s |"):format(flag[2] and ("`-%s`, "):format(flag[2]) or "", flag[1],
    flag.value and " " .. in_cell(flag.value) or "", in_cell(flag.help))
end

local function group_rows(group)
  local flags, rows = flags_of(require("holt.cli." .. group.verb)), {}
  for i, name in ipairs(group) do
    rows[i] = flag_row(flags[name:gsub("-", "_")])
  end
  return rows
end

-- The rows of a verb's own flags, and links to the shared ones. A flag is shared only if its whole row is that of the group.
local function flag_lines(verb)
  local is_own, links, rows, lines = {}, {}, {}, {}
  for _, flag in ipairs(verb.flags) do
    is_own[flag_row(flag)] = not flag.is_hidden
  end
  for _, group in ipairs(SHARED_FLAGS) do
    local names = {}
    for i, row in ipairs(group_rows(group)) do
      if is_own[row] then
        names[#names + 1], is_own[row] = "`--" .. group[i] .. "`", false
      end
    end
    if #names > 0 then
      local words = #names == #group and "the " .. group.title:lower() or table.concat(names, ", ")
      links[#links + 1] = ("[%s](#%s)"):format(words, markdown.anchor(group.title))
    end
  end
  for _, flag in ipairs(verb.flags) do
    rows[#rows + 1] = is_own[flag_row(flag)] and flag_row(flag) or nil
  end
  if #rows > 0 then
    add(lines, "| | |", "|---|---|", rows, "")
  end
  if #links > 0 then
    add(lines, (#rows > 0 and "Also takes " or "Takes ") .. table.concat(links, " and ") .. ".", "")
  end
  return lines
end

local function commands_page()
  local lines = begin("The command line", "Each verb says the same with `--help`. Standard output is data, standard error is for people.")
  add(lines, prose.commands .. " Exit codes: "
    .. read("lua/holt/cli/init.lua"):match("Exit codes: (.-)%. stdout"):gsub("\n%-%- ", " ") .. ".", "")
  for _, verb in ipairs(verbs()) do
    local usage = {}
    for line in verb.usage:gmatch("[^\n]+") do
      usage[#usage + 1] = "    " .. line:match("^%s*(.-)$")
    end
    add(lines, "## holt " .. verb.name, "", in_cell(verb.summary):gsub("\\|", "|"), "", usage, "", flag_lines(verb))
  end
  for _, group in ipairs(SHARED_FLAGS) do
    add(lines, "## " .. group.title, "", "| | |", "|---|---|", group_rows(group), "")
  end
  return lines
end

--- Errors ---------------------------------------------------------------------------------------------------------------------

local function errors_page()
  local lines = begin("Errors", prose.errors)
  lines[#lines] = nil -- the table goes on
  local list = core.error_list()
  table.sort(list, function(a, b)
    return a[1] < b[1]
  end)
  for _, item in ipairs(list) do
    add(lines, ("| `%s` | %s | %s |"):format(item[1], in_cell(item[2]), markdown.text(in_cell(explain.ways[item[1]] or ""))))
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

---The methods of the op `object`, from the table of operations, in the form of `M.requests`.
---@return table[]
function M.methods()
  local list = {}
  for method, operation in pairs(require("holt.api").by_method) do
    local fields, required = {}, " " .. table.concat(operation.request.required or {}, " ") .. " "
    for name, field in pairs(operation.request.properties) do
      local kind = field.enum and '"' .. table.concat(field.enum, '"|"') .. '"'
        or type(field.type) == "table" and table.concat(field.type, "|") or LUA_TYPES[field.type] or field.type or "any"
      if name ~= "stale" and not name:find("_exact$") then
        fields[#fields + 1] = ("%s%s: %s"):format(name, required:find(" " .. name .. " ", 1, true) and "" or "?", kind)
      end
    end
    table.sort(fields)
    list[#list + 1] = { name = method, description = operation.summary,
      params = { { name = "request", type = "{ " .. table.concat(fields, ", ") .. " }" } } }
  end
  table.sort(list, function(a, b)
    return a.name < b.name
  end)
  return list
end

-- "{ key: any, timeout?: number }" as fields.
local function request_fields(item)
  for _, param in ipairs(item.params) do
    if param.name == "request" then
      return param.type:match("^{%s*(.-)%s*}$") or ""
    end
  end
  return ""
end

local function request_rows(lines, list, key)
  add(lines, ("| `%s` | further fields | |"):format(key), "|---|---|---|")
  for _, item in ipairs(list) do
    local fields = request_fields(item)
    fields = fields ~= "" and "`" .. in_cell(fields) .. "`" or ""
    add(lines, ("| `%s` | %s | %s |"):format(item.name, fields, markdown.text(in_cell(item.description or ""))))
  end
  add(lines, "")
end

local function control_page()
  local lines = begin("The control socket", "What a running node answers to other programs of its user. `holt status` and its like use it.")
  add(lines, prose.control)
  request_rows(lines, M.requests("lua/holt/control/init.lua", "operations"), "op")
  add(lines, prose.objects)
  request_rows(lines, M.methods(), "method")
  add(lines, prose.sessions)
  local methods = load("return " .. read("lua/holt/control/session.lua"):match("local METHODS = (%b{})"))()
  local list = {}
  for _, item in ipairs(M.requests("lua/holt/control/session.lua", "Session")) do
    list[#list + 1] = methods[item.name] and item or nil
  end
  request_rows(lines, list, "method")
  return lines
end

--- All ------------------------------------------------------------------------------------------------------------------------

local function index_page(pages)
  local lines = begin("Reference",
    "Every function, option, event, command, request and error. The [manual](../README.md) is a better beginning.")
  add(lines, "| | |", "|---|---|")
  for _, page in ipairs(pages) do
    add(lines, ("| [%s](%s.md) | %s |"):format(page.title, page.name, page.about))
  end
  add(lines, prose.written, prose.editors)
  return lines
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
  local texts, listed = {}, {}
  local function put(name, title, about, lines)
    texts[name .. ".md"] = table.concat(lines, "\n"):gsub("\n+$", ""):gsub("\n\n\n+", "\n\n") .. "\n"
    listed[#listed + 1] = { name = name, title = title, about = about }
  end
  for _, page in ipairs(pages) do
    put(page.name, page.title, page.lead, function_page(index, page))
  end
  put("settings", "Settings", "Options of `holt.node`, flags of `holt run`, environment variables.", settings_page(index))
  put("command-line", "The command line", "Each verb of `holt` with its flags.", commands_page())
  put("control", "The control socket", "What a running node answers to other programs.", control_page())
  put("errors", "Errors", "Each code, what it means and what to do.", errors_page())
  texts["README.md"] = table.concat(index_page(listed), "\n") .. "\n"
  return texts, problems
end

return M
