--- holt config FILE: what `holt up` would give each node of a topology file. No script runs, and no port or data folder is opened.
-- Each node takes the way of a real one: the command of `holt up`, the flags of `holt run`, the settings of `holt.node`.
local advice = require("holt.cli.lib.launch.advice")
local args = require("holt.cli.lib.args")
local config = require("holt.node.config")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local nodes = require("holt.node")
local run = require("holt.cli.run")
local same_plan = require("holt.cli.lib.launch.same_plan")
local secret = require("holt.util.secret")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")
local tls = require("holt.link.tls")
local topology = require("holt.topology")
local up = require("holt.cli.up")
local urls = require("holt.link.urls")

local verb = {
  name = "config",
  usage = "holt config FILE [options]",
  summary = "Validate a topology file and print each node's settings. The output shows where each setting comes from. No node script is "
    .. "run. Exits with 2 if the file is invalid.",
  examples = {
    { "holt config topology.lua", "show the settings that holt up would give each node" },
    { "holt config topology.lua --only n1 --json", "show the settings of one node as JSON" },
  },
  flags = lists.joined({ { "json", help = "print JSON" } }, lists.filter(up.flags, function(flag) return flag[1] ~= "watch" end)),
  arguments = { min = 1, max = 1, names = "FILE" },
}

local WORDS = { node = "the node's row", file = "the file's defaults", environment = "environment", flags = "flag" }

---@class holt.ShownNode
---@field name string
---@field script string
---@field args string[]
---@field env string[] Only the names: the values may be secrets.
---@field restart string
---@field settings table<string, { value: any, origin: "default"|"file"|"node"|"environment"|"flags" }>

-- What the C side would refuse when the node opens.
---@param settings table
---@param shared_secret? string
---@return string|nil
local function opening_problem(settings, shared_secret)
  if shared_secret and #shared_secret < core.constants.limit.secret_min then
    return ("the secret needs at least %d bytes"):format(core.constants.limit.secret_min)
  end
  for _, name in ipairs(urls.is_tcp(settings) and { "listen", "connect", "http" } or { "http" }) do
    for _, address in ipairs(type(settings[name]) == "table" and settings[name] or { settings[name] }) do
      local problem_of = name == "connect" and urls.problem or core.address_problem
      local problem = not address:find("^unix:") and problem_of(address)
      if problem then
        return ("option '%s': %s"):format(name, problem)
      end
    end
  end
end

---@param given table The options of the script.
---@return string|nil problem
---@return table values
---@return table<string, string> origins
local function problem_with(given)
  local values, origins, problem = nodes.settle(given)
  local shared_secret = secret.take(values, origins)
  return problem or opening_problem(values, shared_secret), values, origins
end

-- The settings of a node and their origins. Raises what is wrong with them, and only warns if an option of the script can put it right.
---@param name string
---@param command table From `holt up`.
---@return { values: table, origins: table<string, string> }
local function settle(name, command)
  local flags, launcher, row = run.layers((assert(args.parse(run, table.move(command, 3, #command, 1, {})))))
  config.set_layer("flags", flags)
  config.set_layer("file", launcher)
  config.set_own_cluster(row and row.own_cluster)
  config.set_default_data(row and row.default_data)
  local problem, values, origins = problem_with({})
  local given, lacks_keys = {}, not values.keys and tls.problem(values)
  if lacks_keys then
    term.say("warning: node '%s' starts only if its script gives 'keys': %s", name, lacks_keys)
    given.keys = "script.pem"
    problem = problem_with(given)
  end
  for option, value in pairs({ transport = "memory", client = true }) do
    if problem and not problem_with(tables.merged(given, { [option] = value })) then
      term.say("warning: node '%s' starts only if its script gives '%s': %s", name, option, problem)
      problem = nil
    end
  end
  return problem and error(problem, 0) or { values = values, origins = origins }
end

---@param path string
---@return string|nil
local function script_problem(path)
  local source, err = text.read_lua(path)
  return not source and assert(err).message or select(2, load(source --[[@as string]], "@" .. path))
end

---@param node table Of the file.
---@param file string
---@param values table Flags.
---@return holt.ShownNode
local function shown_node(node, file, values)
  local command = up.command_of({ node = node, count = 0 }, file, values)
  local ok, found = (topology --[[@as table]]).call_with(command.env, function() return settle(node.name, command) end)
  if not ok and type(found) == "table" and found.exit then
    error(found, 0)
  elseif not ok then
    term.stop(2, "%s: node '%s': %s", file, node.name, errors.text(found))
  end
  found.origins.name = "file" -- `holt up` passes it as a flag
  found.values.app_data = found.values.app_data and secret.HIDDEN -- the script's own secrets may be in it
  secret.take_proxy(found.values)
  local settings = {}
  for name, rule in pairs(config.rules) do
    local value, origin = found.values[name], found.origins[name]
    if origin and not (rule[1] == "string|list" and #value == 0) then
      settings[name] = { value = value, origin = origin == "file" and (node.origins[name] or "file") or origin }
    elseif rule.default then
      settings[name] = { value = name == "transport" and found.values.keys and "tls" or rule.default, origin = "default" }
    end
  end
  return { name = node.name, script = node.script, args = json.array(lists.joined(node.args)), env = json.array(lists.keys(node.env)),
    restart = values.restart or node.restart, settings = settings }
end

---@param node holt.ShownNode
---@param name string
---@return any
local function value_of(node, name)
  return (node.settings[name] or {}).value
end

---@param node holt.ShownNode
---@param name string
---@return string[]
local function list_of(node, name)
  local value = value_of(node, name)
  if type(value) == "table" then
    return value
  end
  return { value or nil }
end

local CLAIMS = { -- what two nodes of one machine cannot both have, and what to do then
  data = 'each needs its own, such as "data/{name}"', listen = "each needs its own port", http = "both need http_reuse_port = true",
}

-- One spelling for a folder or a port.
---@param name string
---@param value string
---@return string
local function claim_of(name, value)
  if name == "data" then
    return (("/" .. value .. "/"):gsub("/%.%f[/]", ""):gsub("/+", "/")) .. (value:find("^/") or "")
  end
  return (value:gsub("^localhost:", ":"):gsub("^127%.0%.0%.1:", ":"))
end

---@param list holt.ShownNode[]
local function warn_of_clashes(list)
  local owners = {}
  for _, node in ipairs(list) do
    for _, name in ipairs(lists.keys(CLAIMS)) do
      for _, value in ipairs(list_of(node, name)) do
        local claim, is_shared = claim_of(name, value), name == "http" and value_of(node, "http_reuse_port")
        local owner = not value:find(":0$") and owners[claim]
        if not owner then
          owners[claim] = { node = node.name, name = name, is_shared = is_shared }
        elseif owner.name ~= name then
          term.say("warning: '%s' has %s = %q, which is %s of '%s'; choose another port", node.name, name, value, owner.name, owner.node)
        elseif not (is_shared and owner.is_shared) then
          term.say("warning: '%s' and '%s' both have %s = %q; on one machine %s", owner.node, node.name, name, value, CLAIMS[name])
        end
      end
    end
  end
end

---@param node holt.ShownNode
---@param not_issued? string Advice, if the file's authority has yet to issue its keys.
local function warn_of_keys(node, not_issued)
  local keys = value_of(node, "keys")
  local unreadable = keys and select(2, tls.read(keys))
  if unreadable then
    term.say("warning: node '%s': %s", node.name, not_issued or unreadable.message)
  end
  local http_keys = value_of(node, "http_keys")
  local http_error = http_keys and select(2, tls.read(http_keys))
  if http_error then
    term.say("warning: node '%s': option 'http_keys': %s", node.name, http_error.message)
  end
  for _, address in ipairs(value_of(node, "transport") == "tcp" and not value_of(node, "insecure") and list_of(node, "listen") or {}) do
    if not address:find("^unix:") and not core.address_is_local(address) then
      term.say("warning: node '%s' listens at %s, which other machines can reach; it starts only with 'keys', or with insecure = true",
        node.name, address)
    end
  end
end

-- Warn of what a script's own options, or another machine, can still put right.
---@param list holt.ShownNode[]
---@param is_whole boolean These are all nodes of the file.
---@param planned holt.PlannedNode[] The same nodes.
---@param file string
local function warn(list, is_whole, planned, file)
  local members, has_links = {}, false
  warn_of_clashes(list)
  for i, node in ipairs(list) do
    warn_of_keys(node, advice.missing_keys(planned[i], file))
    if not value_of(node, "client") then
      members[#members + 1], has_links = node.name, has_links or list_of(node, "connect")[1] ~= nil
    end
  end
  if is_whole and members[2] and #members < #list and not has_links then
    term.say("warning: the members %s dial no node, so they stay unconnected; "
      .. "write nodes = require('holt.topology').mesh { … }, or give them 'connect'",
      table.concat(members, ", "))
  end
end

---@param value any
---@return string
local function text_of(value)
  if type(value) == "table" and not value[1] then
    return (show.text(value):gsub("%s*\n%s*", " "))
  end
  return type(value) == "table" and table.concat(value, ", ") or tostring(value)
end

-- Defaults are printed once, behind the nodes.
---@param list holt.ShownNode[]
local function print_text(list)
  local defaults = {}
  for _, node in ipairs(list) do
    term.print(("%s: %s, restart %s"):format(node.name, node.script, node.restart))
    for _, field in ipairs({ "args", "env" }) do
      if node[field][1] then
        term.print(("  %-18s %s"):format(field, text_of(node[field])))
      end
    end
    for _, name in ipairs(lists.keys(node.settings)) do
      local setting = node.settings[name]
      if setting.origin ~= "default" then
        term.print(("  %-18s %-34s %s"):format(name, text_of(setting.value), WORDS[setting.origin]))
      elseif setting.value == config.rules[name].default then
        defaults[name] = setting.value
      end
    end
  end
  term.print("Defaults, for options that are set neither above nor in the script:")
  for _, name in ipairs(lists.keys(defaults)) do
    term.print(("  %-18s %-34s default"):format(name, text_of(defaults[name])))
  end
end

function verb.run(values, arguments)
  local file, list, is_checked = arguments[1], {}, {}
  local planned = up.chosen(file, values.only)
  if os.getenv(same_plan.ASKED) then
    term.print(table.concat(same_plan.fingerprint(planned), "\n"))
    return 0
  end
  for i, node in ipairs(planned) do
    local broken = not is_checked[node.script] and script_problem(node.script)
    if broken then
      term.stop(2, "%s: the script of node '%s' is broken: %s", file, node.name, broken)
    end
    list[i], is_checked[node.script] = shown_node(node, file, values), true
  end
  warn(list, not values.only, planned, file)
  local difference = same_plan.difference(file, planned, values.only)
  if difference then
    term.say("warning: %s is not deterministic: it gives another plan in a second process: %s. Nodes that load it will disagree; "
      .. "sort each list that is made with pairs, and use no clock or random number", file, difference)
  end
  if values.json then
    term.print(assert(json.encode(jsonable.value(list))))
  else
    print_text(list)
  end
  return 0
end

return verb
