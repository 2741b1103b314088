--- Starts nodes for a spec: one, or those of a topology.
-- @module holt.test.start
local addresses = require("holt.util.addresses")
local arguments = require("holt.util.arguments")
local config = require("holt.node.config")
local data = require("holt.test.data")
local folder = require("holt.test.folder")
local group = require("holt.test.group")
local handover = require("holt.topology.handover")
local links = require("holt.test.links")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local node = require("holt.test.node")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local planned = require("holt.topology.addresses")
local ports = require("holt.test.ports")
local program = require("holt.test.program")
local records = require("holt.script.records")
local settle = require("holt.test.settle")
local topology = require("holt.topology")
local under_test = require("holt.node.under_test")
local waiting = require("holt.test.waiting")

local M = {}

---Options of holt.node that make tests quick. A topology, or the call that starts nodes, may set them otherwise.
---@type table<string, number>
M.quick_options = { ack_interval = 0.02, backoff_min = 0.02, backoff_max = 0.2 }

local RUN_RULES = {
  name = { "string" },
  connect = { "string|list|table" },
  listen = { "boolean" },
  client = { "boolean" },
  args = { "list" },
  env = { "table" },
  input = { "boolean" },
  options = { "table" },
  timeout = { "seconds" },
}
local START_RULES = { options = { "table" }, timeout = { "seconds" } }
for name in ("name script file listen env input program control"):gmatch("%S+") do
  START_RULES[name] = { "any" }
end
for _, name in ipairs({ "connect", "flags", "args", "prefix" }) do
  START_RULES[name] = { "any", is_list = true }
end
local UP_RULES = { args = { "list" }, env = { "table" }, options = { "table" }, timeout = { "seconds" } }

---@class holt.test.RunOptions
---@field name? string Default n1, n2 and so on.
---@field connect? holt.test.Node|holt.test.Node[]|string|string[] Nodes or addresses that it connects to.
---@field listen? boolean false: the script alone says where the node listens. Its links cannot be cut then.
---@field client? boolean It is a client of the cluster whose members `connect` names.
---@field args? string[] Arguments of the script.
---@field env? table<string, string> Variables for its environment.
---@field input? boolean Whether the spec writes to its standard input, with `write`.
---@field options? table Options of holt.node, which win over those of the script. Tables such as `cluster` belong into the script.

local serial = 0 -- of the files that are written for topologies

-- The nodes that run, in the order of their start.
local function started()
  return lists.filter(node.all(), node.Node.is_running)
end

local function free_name()
  local number = 1
  while lists.find_by(started(), "name", "n" .. number) do
    number = number + 1
  end
  return "n" .. number
end

-- What makes a node quick, except for what its topology sets.
local function quick(own_options)
  local result = merged(M.quick_options)
  for name in pairs(own_options or {}) do
    result[name] = nil
  end
  return result
end

-- Options of holt.node as variables of the environment, which win over a topology and a script.
local function variables(given)
  local env, name = config.as_variables(given)
  return env or waiting.fail(("option '%s' is a table: write it into the script, or into the options of a topology"):format(name))
end

local function check_unused(name)
  if lists.find_by(started(), "name", name) then
    waiting.fail(("a node called '%s' runs already; give the new node another name"):format(name))
  end
end

-- Start the process of a node. The door of one that does not listen leads nowhere, and only tells the network which process it is.
---@param command holt.test.Command
---@param door? holt.test.Door
---@param role "listens"|"dials"|"client"
local function launch(command, door, role)
  command.env, command.control = folder.environment(command.env), folder.control_path(command.name)
  if role == "client" then
    table.insert(command.flags, "--client")
  elseif role == "listens" and door then
    table.insert(command.flags, "--advertise=" .. door.address)
    command.listen = { links.free_address(door.address:find("^unix:") ~= nil) }
  end
  local one = node.launch(command, door)
  one.is_client = role == "client"
  return one
end

-- --- One node ---------------------------------------------------------------------------------------------------

-- What `connect` says: the addresses, and the names of those nodes among them that have a door.
local function targets(connect)
  local list, wants = {}, {}
  if type(connect) == "string" or getmetatable(connect) == node.Node then
    connect = { connect }
  end
  for i, target in ipairs(connect or {}) do
    if getmetatable(target) ~= node.Node then
      list[i] = target
    elseif target.is_client then
      waiting.fail(("node %s is a client, which does not listen; connect to a member"):format(target.name))
    else
      list[i] = (lists.find_by(started(), "name", target.name) or target):address()
      wants[#wants + 1] = target.door and target.name
    end
  end
  return list, wants
end

---Start one node, and wait until it answers and has a link to each running node in `connect`; a client, until a member serves it.
---@param script string Path of a Lua file.
---@param given? holt.test.RunOptions
---@return holt.test.Node
function M.run(script, given)
  given = options.check("test.run", given, RUN_RULES)
  local file <close> = type(script) == "string" and io.open(script) or nil
  if given.name and given.name:find("[%s/]") then
    waiting.fail(("the node name '%s' has a space or a slash; use letters, digits, - and _"):format(given.name))
  elseif type(script) ~= "string" then
    waiting.fail(("test.run: expected the path of a script, got %s"):format(type(script)))
  elseif not file then
    waiting.fail(("there is no script %s; test.write(\"name.lua\", text) makes one from a text"):format(script))
  end
  local connect, wants = targets(given.connect)
  if given.client and #connect == 0 then
    waiting.fail("test.run: a client needs a member to connect to, as in { client = true, connect = nodes.n1 }")
  end
  local name = given.name or free_name()
  check_unused(name)
  local env = merged(variables(merged(M.quick_options, given.options)), given.env, { HOLT_TEST_LISTEN = "1" })
  local has_door = given.listen ~= false or given.client
  local door = has_door and links.door(name, env.HOLT_TRANSPORT == "unix") or nil
  local command = { name = name, script = script, connect = connect, flags = {}, args = given.args, env = env, input = given.input }
  local one = launch(command, door, given.client and "client" or "listens")
  one.wants = wants
  one:wait_start(given.timeout)
  if #wants > 0 then
    settle.wait(M.running, given.timeout, "links")
  end
  return one
end

local BARE_SCRIPT = 'node = require("holt").node {}\n'
local IS_ANY_PORT = { [true] = true, [":0"] = true, ["127.0.0.1:0"] = true }

-- The substitute for the data folder of a node whose flags name a topology file. `holt run` reports a file that is wrong.
local function substitute_for_flags(given, env)
  local words = "\0" .. table.concat(given.flags or {}, "\0")
  local path = words:match("\0%-%-topology[=\0]([^\0]+)") or words:match("\0%-t\0([^\0]+)")
  local plan = path and not env.HOLT_DATA and topology.load(path, merged(program.environment, env))
  local own = plan and plan.by_name[given.name]
  return own and data.substitute(own, env) or nil
end

---Start one node as `holt run` does, without the network and the quick options of the kit, and wait until it answers.
---@param given holt.TestStartOptions
---@return holt.test.Node
function M.direct(given)
  if type(given) ~= "table" or type(given.name) ~= "string" then
    waiting.fail('test.start: expected a table with a name, such as { name = "a", script = text }')
  end
  if given.connect ~= nil and (type(given.connect) ~= "table" or getmetatable(given.connect) == node.Node) then
    waiting.fail("test.start: connect is a list of nodes or addresses, such as connect = { b }")
  end
  local listen = IS_ANY_PORT[given.listen == nil or given.listen] and ports.address() or given.listen
  local checked = options.check("test.start", given, START_RULES)
  local added = variables(checked.options or {})
  added.HOLT_DATA = added.HOLT_DATA or substitute_for_flags(given, merged(added, given.env))
  local command = setmetatable({ -- a spec may change `given` before a restart
    script = given.file or folder.write(given.name .. ".lua", given.script or BARE_SCRIPT),
    listen = listen and { listen } or {},
    control = given.control and folder.sockets() .. "/" .. given.control .. ".sock",
    env = next(added) and merged(given.env, added),
  }, { __index = given, __newindex = given })
  local one = node.launch(command)
  one._is_direct = true
  one:wait_start(checked.timeout)
  return one
end

-- --- A topology -------------------------------------------------------------------------------------------------

local NO_PORTS = { host = "spec.invalid", base_port = 1 } -- No script dials these addresses by chance.

-- A topology as holt.topology gives it, from a path or a table, and the path of a file with the options of its nodes. In a table the
-- ports may be left out.
local function resolve(what, env)
  local plan, err
  if type(what) == "string" then
    plan, err = topology.load(what, merged(program.environment, env))
  elseif type(what) == "table" then
    plan, err = topology.resolve(merged(not what.base_port and NO_PORTS or {}, what), "the topology")
  else
    waiting.fail(("test.up: expected the path of a topology file or a table, got %s"):format(type(what)))
  end
  if not plan then
    waiting.fail(err.message)
  elseif type(what) == "string" then
    return plan, what
  end
  local ok, text = pcall(handover.file_text, plan)
  serial = serial + 1
  return plan, folder.write((".topology%d.lua"):format(serial), ok and text or waiting.fail(text))
end

-- Another address for a node whose `http` port is taken, or nil. Nodes that share a port find the same one in `chosen`.
local function free_http_address(one, chosen)
  local host, digits = tostring(one.env.HOLT_HTTP or one.options.http):match("^(.*):(%d+)$")
  local port = host and tonumber(digits) or 0
  if port < 1 or port > 65535 then
    return nil
  end
  chosen[port] = chosen[port] or ports.prefer(port --[[@as integer]])
  return chosen[port] ~= port and ("%s:%d"):format(host, chosen[port]) or nil
end

-- A door for each node by its name; and the address of that door by the key of each address that the topology has for the node.
local function open_doors(plan)
  local doors, by_key = {}, {}
  for _, one in ipairs(plan.nodes) do
    check_unused(one.name)
    doors[one.name] = links.door(one.name, (one.env.HOLT_TRANSPORT or one.options.transport) == "unix")
    for _, address in ipairs(planned.all(one)) do
      by_key[addresses.key(address)] = doors[one.name].address
      ports.avoid(address)
    end
  end
  return doors, by_key
end

-- What a node dials in the spec. The exact spelling comes first, because two nodes may share a key, as those at 127.0.0.1:7001 and
-- [::1]:7001 do.
local function doors_dialled(one, plan, doors, by_key)
  local list = {}
  for i, address in ipairs(planned.of(one, "connect")) do
    list[i] = addresses.find(by_key, address) or address
    for _, other in ipairs(plan.nodes) do
      if other.listen[1] == address then
        list[i] = doors[other.name].address
      end
    end
  end
  return list
end

-- The names of the nodes that one dials: by its topology, or by its script so far.
local function dialled(one, list)
  local is_dialled, status = lists.set(one.given.connect), one:status()
  for _, peer in ipairs(status and status.peers or {}) do
    is_dialled[peer.address or ""] = true
  end
  return lists.pluck(lists.filter(list, function(other)
    return other ~= one and is_dialled[other:address()]
  end), "name")
end

---Start the nodes of a topology, as `holt up` does but on free ports, and wait until all have their links; those of a cluster, until it
---has a leader and serves its clients.
---@param what string|table Path of a topology file, or what such a file returns.
---@param given? { args?: string[], env?: table<string, string>, options?: table, timeout?: number } For all nodes.
---@return holt.test.Group
function M.up(what, given)
  given = options.check("test.up", given, UP_RULES)
  local env = merged(variables(given.options or {}), given.env)
  local plan, path = resolve(what, env)
  local text, list, http_ports = paths.read(path), {}, {}
  for _, one in ipairs(plan.nodes) do
    one.options.http_keys = nil -- That file belongs to the real machine.
    one.env = merged(variables(merged(quick(one.options), given.options)), one.env, given.env, data.variables(given.args, given.env), {
      HOLT_DATA = env.HOLT_DATA or data.substitute(one, given.env or {}, type(what) == "table"),
      HOLT_HTTP = env.HOLT_HTTP or free_http_address(one, http_ports),
      HOLT_KEYS = one.grant and data.keys(one.grant),
    })
  end
  local doors, by_key = open_doors(plan)
  for i, one in ipairs(plan.nodes) do
    local command = { name = one.name, script = one.script, flags = { "--topology=" .. path }, args = given.args or one.args,
      env = one.env, addresses = by_key, connect = doors_dialled(one, plan, doors, by_key) }
    function command.handover() -- After the spec has rewritten the file, a restarted node reads its options there.
      return paths.read(path) == text and handover.variables(one) or nil
    end
    local role = one.listen[1] and "listens" or "dials"
    list[i] = launch(command, doors[one.name], one.is_client and "client" or role)
  end
  for _, one in ipairs(list) do
    one:wait_start(given.timeout)
  end
  for _, one in ipairs(list) do
    node.wait_script(one)
    one.wants = dialled(one, list)
  end
  local has_log = settle.wait(M.running, given.timeout, "start")
  if has_log then
    local function is_starting(time_left)
      return lists.any(list, function(one) return node.is_starting(one, time_left()) end)
    end
    settle.wait_quiet_log(M.running, is_starting, given.timeout)
  end
  return group.new(list)
end

-- --- All nodes --------------------------------------------------------------------------------------------------

-- The source of the function that has called the caller, directly or through pcall.
local function caller_source()
  local caller = debug.getinfo(3, "Sf")
  if caller and (caller.func == pcall or caller.func == xpcall) then
    caller = debug.getinfo(4, "S")
  end
  return caller and caller.source or ""
end

---Nodes that the spec makes with holt.node get the same quick options, and keep away from real data folders and nodes too.
function M.quicken()
  local holt = require("holt")
  local new = holt.node
  under_test.is_in_spec = true
  under_test.inherited_data = os.getenv("HOLT_DATA")
  under_test.addresses = program.addresses
  function holt.node(given)
    if given == nil or type(given) == "table" then
      given = merged(M.quick_options, given)
      given.data = data.in_process(given.data, caller_source(), debug.getinfo(1, "t").istailcall)
    end
    return new(given)
  end
end

-- A node of this process, made by holt.node, as one to look at.
local function here(own)
  return {
    name = own.name,
    status = function()
      local is_ready, err = own:ready(0)
      if not is_ready then
        return nil, ("%s: %s"):format(own.name, err.message)
      end
      return own:status()
    end,
    handler_records = function()
      return records.list(own)
    end,
    ask_member = function()
      own.backend.further_subjects(own, "holt.")
    end,
  }
end

---The nodes that can be asked: those of the kit that run, and those that the spec made with holt.node.
---@return holt.test.Place[]
function M.running()
  local list = lists.filter(started(), function(one) return one.client and not one.is_paused end)
  for _, own in ipairs(require("holt.node").all()) do
    list[#list + 1] = here(own)
  end
  return list
end

---Wait until everything that was emitted has been handled everywhere, and each cluster is of one mind.
---@param timeout? number
function M.settle(timeout)
  settle.wait(M.running, arguments.unwrap_timeout("settle", timeout))
end

for _, class in ipairs({ node.Node, group.Group }) do
  function class:settle(timeout) -- luacheck: ignore 212
    M.settle(timeout)
  end
end

return M
