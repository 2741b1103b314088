--- holt config FILE: what `holt up` would give each node of a topology file. No script runs, and no port or data folder is opened.
-- Each node takes the way of a real one: the command of `holt up`, the flags of `holt run`, the settings of `holt.node`.
local args = require("holt.cli.lib.args")
local config = require("holt.node.config")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local nodes = require("holt.node")
local run = require("holt.cli.run")
local secret = require("holt.util.secret")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")
local tls = require("holt.link.tls")
local topology = require("holt.topology")
local up = require("holt.cli.up")

local verb = {
  name = "config",
  usage = "holt config FILE [options]",
  summary = "Check a topology file, and print each node's settings and their origins. No script runs; a wrong file gives exit code 2.",
  examples = {
    { "holt config topology.lua", "what holt up would give each node" },
    { "holt config topology.lua --only n1 --json", "one node, as JSON" },
  },
  flags = lists.joined({ { "json", help = "print JSON" } }, lists.filter(up.flags, function(flag) return flag[1] ~= "watch" end)),
  arguments = { min = 1, max = 1, names = "FILE" },
}

local WORDS = { node = "the node's row", file = "the file's defaults", environment = "environment", flags = "flag" }

---@class holt.ShownNode
---@field name string
---@field script string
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
  local is_tcp = settings.transport == nil or settings.transport == "tcp" or settings.transport == "tls"
  for _, name in ipairs(is_tcp and { "listen", "connect", "http" } or { "http" }) do
    for _, address in ipairs(type(settings[name]) == "table" and settings[name] or { settings[name] }) do
      local problem = not address:find("^unix:") and core.address_problem(address)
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
  local flags, launcher = run.layers((assert(args.parse(run, table.move(command, 3, #command, 1, {})))))
  config.set_layer("flags", flags)
  config.set_layer("file", launcher)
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
  local settings = {}
  for name, rule in pairs(config.rules) do
    local value, origin = found.values[name], found.origins[name]
    if origin and not (rule[1] == "string|list" and #value == 0) then
      settings[name] = { value = value, origin = origin == "file" and (node.origins[name] or "file") or origin }
    elseif rule.default then
      settings[name] = { value = name == "transport" and found.values.keys and "tls" or rule.default, origin = "default" }
    end
  end
  return { name = node.name, script = node.script, restart = values.restart or node.restart, settings = settings }
end

-- Warn of what a script's own options, or another machine, can still put right.
---@param list holt.ShownNode[]
local function warn(list)
  local owners = { data = {}, http = {} }
  for _, node in ipairs(list) do
    local function value_of(name)
      return (node.settings[name] or {}).value
    end
    for _, name in ipairs({ "data", "http" }) do
      local value, is_shared = value_of(name), name == "http" and value_of("http_reuse_port")
      local owner = value and not value:find(":0$") and owners[name][value]
      if owner and not (is_shared and owner.is_shared) then
        term.say("warning: '%s' and '%s' both have %s = %q; on one machine %s", owner.name, node.name, name, value,
          name == "http" and "both need http_reuse_port = true" or 'each needs its own, such as "data/{name}"')
      elseif value then
        owners[name][value] = { name = node.name, is_shared = is_shared }
      end
    end
    local unreadable = value_of("keys") and select(2, tls.read(value_of("keys")))
    if unreadable then
      term.say("warning: node '%s': %s", node.name, unreadable.message)
    end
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
    for _, name in ipairs(lists.keys(node.settings)) do
      local setting = node.settings[name]
      if setting.origin ~= "default" then
        term.print(("  %-18s %-34s %s"):format(name, text_of(setting.value), WORDS[setting.origin]))
      elseif setting.value == config.rules[name].default then
        defaults[name] = setting.value
      end
    end
  end
  term.print("Where neither these nor the script set a value:")
  for _, name in ipairs(lists.keys(defaults)) do
    term.print(("  %-18s %-34s default"):format(name, text_of(defaults[name])))
  end
end

function verb.run(values, arguments)
  local file, list, is_checked = arguments[1], {}, {}
  for i, node in ipairs(up.chosen(file, values.only)) do
    local broken = not is_checked[node.script] and script_problem(node.script)
    if broken then
      term.stop(2, "%s: the script of node '%s' is broken: %s", file, node.name, broken)
    end
    list[i], is_checked[node.script] = shown_node(node, file, values), true
  end
  warn(list)
  if values.json then
    term.print(assert(json.encode(jsonable.value(list))))
  else
    print_text(list)
  end
  return 0
end

return verb
