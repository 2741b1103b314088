--- The options of a simulation: checked, and turned into a plan for each node.
-- @module holt.test.sim.settings
local addresses = require("holt.topology.addresses")
local changes = require("holt.test.sim.changes")
local config = require("holt.node.config")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local faults = require("holt.test.sim.faults")
local grants = require("holt.link.grants")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local options = require("holt.util.options")
local rows = require("holt.topology.rows")
local text = require("holt.util.text")
local topology = require("holt.topology")
local waiting = require("holt.test.waiting")

local M = {}

local NODES_MAX = 100

local RULES = {
  script = { "string" },
  nodes = { "any", is_list = true },
  clients = { "integer", min = 0, max = NODES_MAX },
  topology = { "string" },
  args = { "list" },
  env = { "table" },
  options = { "table" },
  data = { "boolean" },
  listen = { "boolean" },
  seeds = { "integer", min = 1 },
  seed = { "integer", min = 0 },
  faults = { "string|table", is_list = true },
  changes = { "string|table", is_list = true },
  next_script = { "string|table" },
  marks = { "list" },
  setup = { "any" },
  allow = { "list" },
  errors = { "string", values = { "fail", "ignore" } },
  strict = { "boolean" },
}

---@class holt.test.sim.Plan
---@field name string
---@field script string
---@field source string
---@field connect string[] Names of nodes, or addresses.
---@field join? string[] The same for `join` of its option `cluster`.
---@field own_cluster? table As in the plan of a topology.
---@field is_client? boolean
---@field listen string[] Empty for a node that only dials.
---@field is_copy? boolean A drawn change has added it.
---@field grant? holt.TopologyGrant
---@field args string[]
---@field env table<string, string>
---@field options table

---@class holt.test.sim.Settings: holt.SimOptions
---@field plans holt.test.sim.Plan[]
---@field next_files? table<string, { script: string, source: string }> By the path of the script that each replaces.
---@field allowed table<string, true>
---@field is_real? boolean The nodes are real processes.
---@field on_story? fun(time: number, text: string)
---@field on_busy fun(text: string) A long wait cannot skip time.

local refuse = waiting.fail

---The text of a script.
---@param path string
---@return string
function M.read(path)
  local source, why = text.read_lua(path)
  return source or refuse("cannot read the script %s", why.message)
end

---A script that compiles.
---@param path string
---@return { script: string, source: string }
function M.file(path)
  local source = M.read(path)
  local _, broken = load(source, "@" .. path)
  if broken then
    refuse("the script is broken: %s", broken)
  end
  return { script = path, source = source }
end

-- The machines have addresses of their own. So each address of a node of the plan becomes its name, however it is spelled.
local function names_for(list, owners)
  local names = {}
  for i, address in ipairs(list) do
    names[i] = owners[addresses.canonical(address)] or address
  end
  return names
end

-- A simulated node gets its options as flags. As at a real node, a variable wins over the file's option, though not over the spec's.
local function leave_to_variables(node, given)
  for name, value in pairs(node.options) do
    local variable = node.env["HOLT_" .. name:upper()] or ""
    if variable ~= "" and config.rules[name][1] ~= "table" and value ~= given[name] then
      node.options[name] = nil
    end
  end
end

local function plans_of(given, resolved, err)
  local owners = addresses.owners((resolved or refuse("%s", err.message)).nodes)
  for _, node in ipairs(resolved.nodes) do
    if not node.name:find(node.is_client and "^[%w_][%w_.#-]*$" or "^[%w_][%w_.-]*$") or #node.name > 63 or node.name == "localhost" then
      refuse("'%s' cannot name a simulated machine; use up to 63 letters, digits, - and _", node.name)
    end
    if node.grant then
      node.options.keys = nil -- The machines provide them.
    end
    node.source = M.file(node.script).source
    if resolved.path == given.topology then
      node.args, node.env = given.args or node.args, merged(node.env, given.env)
      node.options.advertise = nil
      node.options = merged(node.options, given.options)
      if (given.options or {}).cluster then
        node.own_cluster = nil
      end
      leave_to_variables(node, given.options or {})
      node.connect = addresses.of(node, "connect")
    end
    node.connect = names_for(node.connect, owners)
    if node.options.cluster and node.options.cluster.join then
      node.join = names_for(rows.listed(node.options.cluster.join), owners)
    end
  end
  return resolved.nodes
end

local function resolve(given, nodes, script)
  return plans_of(given, topology.resolve({ script = script, nodes = nodes, args = given.args, env = given.env, options = given.options,
    authority = given.grant and given.grant.folder, base_port = 1 }, "the simulation"))
end

-- Nodes that are only counted or named all dial each other.
local function nodes_of(given)
  local count = type(given) == "table" and #given or math.tointeger(given)
  if not count or count < 1 or count > NODES_MAX then
    refuse("option 'nodes' must be a number from 1 to %d, a list of names, or a shape of holt.topology", NODES_MAX)
  end
  local nodes = {}
  for i = 1, count do
    nodes[i] = { name = type(given) == "table" and given[i] or "n" .. i, connect = {} }
    if type(nodes[i].name) ~= "string" then
      return given
    end
    for k = 1, i - 1 do
      table.insert(nodes[i].connect, nodes[k].name)
      table.insert(nodes[k].connect, nodes[i].name)
    end
  end
  return nodes
end

local function with_clients(nodes, count)
  return lists.joined(nodes, (count or 0) > 0 and { { name = "c", count = count, client = true } } or nil)
end

local FAULTS = { name = "faults", profiles = faults.PROFILES, example = '"cut", "crash"',
  words = "none, network, deploy, outside, all, %s, throttle" }
local CHANGES = { name = "changes", profiles = changes.PROFILES, example = '"add", "clock"',
  words = "none, members, disk, all, %s, stranger, one_off" }

local function listed(given)
  return type(given) == "table" and given or { given }
end

local function profile_of(option, given)
  local profile, all = { every = defaults.sim.every }, option.profiles.all
  for key, value in pairs(listed(given)) do
    if key == "every" and type(value) == "number" and value >= 0.001 and value <= 1e9 then
      profile.every = value
    elseif math.type(key) ~= "integer" then
      refuse("option '%s' takes names and a mean interval in seconds, as in { %s, every = 5 }; '%s' is wrong", option.name, option.example,
        key)
    end
  end
  for _, word in ipairs(listed(given)) do
    if not option.profiles[word] and not lists.find(all, word) then
      refuse("there are no %s called '%s'; there are: " .. option.words, option.name, word, table.concat(all, ", "))
    end
    local kinds = option.profiles[word] or { word }
    table.move(kinds, 1, #kinds, #profile + 1, profile)
  end
  return profile
end

local function next_files_of(self)
  local scripts, given, files = lists.keys(lists.set(lists.pluck(self.plans, "script"))), self.next_script, {}
  if type(given) == "string" and scripts[2] then
    refuse("the nodes run several scripts; say which is replaced: next_script = { [%q] = %q }, or --next-script OLD=NEW", scripts[1], given)
  end
  for old, new in pairs(type(given) == "table" and given or { [scripts[1]] = given }) do
    if type(old) ~= "string" or type(new) ~= "string" then
      refuse("option 'next_script' must be a path, or map paths to paths: { [\"v1/node.lua\"] = \"v2/node.lua\" }")
    end
    local replaced = lists.filter(scripts, function(script) return core.real_path(script) == core.real_path(old) end)
    if not replaced[1] then
      refuse("option 'next_script': no node runs '%s'; the nodes run: %s", old, table.concat(scripts, ", "))
    end
    for _, script in ipairs(replaced) do
      files[script] = M.file(new)
    end
  end
  return files
end

-- Refuse changes that could never happen. "all" means those that can.
local function check_changes(self, words)
  local named, drawn = lists.set(words), lists.set(self.changes)
  local function has_any(set, group)
    return set[group] or lists.filter(changes.PROFILES[group], function(kind) return set[kind] end)[1]
  end
  if (self.next_script or named.rollback) and not drawn.deploy then
    refuse("%s needs the change 'deploy'; add it to 'changes' (--changes)", named.rollback and "a rollback" or "the next script")
  elseif named.away and not lists.find_by(self.plans, "is_client", true) then
    refuse("the change 'away' stops the clients, and there are none; add 'clients' (--clients)")
  elseif self.data == false and has_any(named, "disk") then
    refuse("nodes without a data directory have no disk that could be slow or hang; leave out `data = false` (--no-data)")
  elseif self.listen == false and has_any(drawn, "members") then
    refuse("with `listen = false` the simulation cannot link new members; list changes other than add, remove and replace")
  elseif self.listen == false and (drawn.stranger or drawn.one_off) then
    refuse("with `listen = false` the simulation cannot connect extra nodes; leave out the changes 'stranger' and 'one_off'")
  end
end

---@param given holt.SimOptions
---@return holt.test.sim.Settings
function M.new(given)
  local problem = type(given) ~= "table" and "expected a table of options, got " .. type(given) or options.problems(given, RULES)
  if problem then
    refuse("%s", problem)
  elseif given.topology and (given.script or given.nodes) then
    refuse("a topology file names the nodes and their scripts; leave out 'nodes' and 'script'")
  elseif given.topology and given.clients then
    refuse("a topology file names the clients, as in { name = \"c\", client = true, count = 3 }; leave out 'clients'")
  end
  local self = merged(given, { faults = profile_of(FAULTS, given.faults), changes = profile_of(CHANGES, given.changes),
    allowed = lists.set(given.allow or {}) })
  self.plans = given.topology and plans_of(given, topology.load(given.topology, given.env))
    or resolve(given, with_clients(nodes_of(given.nodes or defaults.sim.nodes), given.clients), given.script)
  check_changes(self, listed(given.changes))
  self.next_files = given.next_script and next_files_of(self)
  return self
end

---The plan of a node that is added during a run.
---@param self holt.test.sim.Settings
---@param what? string|table Its name, or a node as in a topology.
---@param present string[] The nodes that it dials by default, unless they are clients.
---@param used table<string, holt.test.sim.Plan> By the names that are or were in use.
---@return holt.test.sim.Plan
function M.plan_of_newcomer(self, what, present, used)
  local node, number = merged(type(what) == "table" and what or { name = what }), 1
  local letter, connect, model = node.client and "c" or "n", {}, self.plans[1]
  while used[letter .. number] do
    number = number + 1
  end
  for _, name in ipairs(node.connect or present) do
    if not used[name] or used[name].listen[1] then
      connect[#connect + 1] = name
    elseif node.connect and not used[name].is_client then
      refuse("'%s' does not listen; name a node that does", name)
    elseif node.connect then
      refuse("'%s' is a client, which does not listen; name a member", name)
    end
  end
  for i = #self.plans, 1, -1 do -- the first of its kind
    model = self.plans[i].is_client == (node.client or false) and self.plans[i] or model
  end
  node.name, node.connect = node.name or letter .. number, { "localhost:1" } -- it is resolved alone, where no other name is known
  if used[node.name] then
    refuse("the name '%s' is taken; s:restart starts that node again", node.name)
  elseif node.count then
    refuse("s:add adds one node; call it in a loop, without 'count'")
  end
  local plan = resolve(self.topology and model or self, { node }, self.script or model.script)[1]
  plan.connect = connect
  if plan.options.cluster == model.options.cluster then
    plan.join = model.join
  end
  if plan.grant and not (node.allow or node.deny) then
    plan.grant = grants.like(model.grant, plan.name)
  end
  return plan
end

return M
