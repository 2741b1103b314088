--- Topologies: the usual shapes, and the file from which `holt up` starts the nodes of one.
-- A shape is a list of { name =, connect = { names … } }: who dials whom.
-- @module holt.topology
local config = require("holt.node.config")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local grants = require("holt.link.grants")
local merged = require("holt.util.tables").merged
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local text = require("holt.util.text")

local M = {}

local COUNT = { "integer", min = 1, max = 1000 }

-- A shape that does not exist: say which do.
setmetatable(M, {
  __index = function(_, name)
    local near = options.nearest(tostring(name), { "chain", "ring", "star", "mesh", "tree" })
    error(("holt.topology has no shape '%s'%s there are: chain, ring, star, mesh, tree"):format(tostring(name),
      near and (", did you mean '" .. near .. "'?") or ";"), 2)
  end,
})

local function is_client(node)
  local given = type(node.options) == "table" and node.options or {}
  return node.client or given.client or type(given.cluster) == "table" and given.cluster.client or false
end

-- The nodes that one item stands for: copies, numbered where it has a `count`.
local function copies(node)
  local list = {}
  for i = 1, node.count or 1 do
    list[i] = merged(node, { name = node.count and node.name .. i })
    list[i].count = nil
  end
  return list
end

-- The nodes that a shape links, and the clients, which have no place in it.
local function names_of(what, names)
  if type(names) ~= "table" or #names == 0 then
    error(("%s: a list of node names was expected, as in: %s { \"n1\", \"n2\", \"n3\" }"):format(what, what), 3)
  end
  local nodes, clients, seen = {}, {}, {}
  for i, item in ipairs(names) do
    local node = type(item) == "table" and item or { name = item }
    if type(node.name) ~= "string" then
      error(("%s: item %d must be a name, or a table with one"):format(what, i), 3)
    end
    local problem = node.count ~= nil and options.problem("count", node.count, COUNT)
    if problem then
      error(("%s: item %d: %s"):format(what, i, problem), 3)
    end
    clients[#clients + 1] = is_client(node) and node or nil
    for _, copy in ipairs(is_client(node) and {} or copies(node)) do
      if seen[copy.name] then
        error(("%s: two nodes are called '%s'; each needs a name of its own"):format(what, copy.name), 3)
      end
      seen[copy.name], copy.connect = true, {}
      nodes[#nodes + 1] = copy
    end
  end
  return nodes, clients
end

-- A node that does not listen dials its neighbour instead.
local function join(nodes, from, to)
  if nodes[to].listen == false then
    from, to = to, from
  end
  table.insert(nodes[from].connect, nodes[to].name)
end

---Each node dials the next: a - b - c.
---@param names string[]
---@return holt.TopologyNode[]
function M.chain(names)
  local nodes, clients = names_of("chain", names)
  for i = 1, #nodes - 1 do
    join(nodes, i, i + 1)
  end
  return lists.joined(nodes, clients)
end

---A chain whose last node dials the first.
---@param names string[]
---@return holt.TopologyNode[]
function M.ring(names)
  local nodes, clients = names_of("ring", names)
  for i = 1, #nodes > 2 and #nodes or #nodes - 1 do -- two nodes have one link
    join(nodes, i, i % #nodes + 1)
  end
  return lists.joined(nodes, clients)
end

---All others dial the first.
---@param names string[]
---@return holt.TopologyNode[]
function M.star(names)
  local nodes, clients = names_of("star", names)
  for i = 2, #nodes do
    join(nodes, i, 1)
  end
  return lists.joined(nodes, clients)
end

---Every two nodes have a link.
---@param names string[]
---@return holt.TopologyNode[]
function M.mesh(names)
  local nodes, clients = names_of("mesh", names)
  for i = 1, #nodes do
    for j = i + 1, #nodes do
      join(nodes, i, j)
    end
  end
  return lists.joined(nodes, clients)
end

---The first is the root; each node dials its parent.
---@param names string[]
---@param opts? { branches?: integer } How many children a node has: 2.
---@return holt.TopologyNode[]
function M.tree(names, opts)
  options.check("tree", opts, { branches = { "integer", min = 1 } })
  local branches = opts and opts.branches or defaults.tree.branches
  local nodes, clients = names_of("tree", names)
  for i = 2, #nodes do
    join(nodes, i, (i - 2) // branches + 1)
  end
  return lists.joined(nodes, clients)
end

local RESTART = { "string", values = { "always", "on-failure", "never" } }
local FILE_RULES = {
  script = { "string" },
  base_port = { "integer", min = 1, max = 65535 },
  host = { "string" },
  authority = { "string" },
  nodes = { "table" },
  env = { "table" },
  args = { "list" },
  options = { "table" },
  restart = RESTART,
}
local NODE_RULES = {
  name = { "string" },
  connect = { "list" },
  client = { "boolean" },
  count = COUNT,
  allow = { "list" },
  deny = { "list" },
  script = { "string" },
  listen = { "string|list" },
  env = { "table" },
  args = { "list" },
  options = { "table" },
  restart = RESTART,
}

-- Options of holt.node belong in `options`.
local function problems(given, rules)
  for name in pairs(given) do
    if not rules[name] and config.rules[name] then
      return ("'%s' is an option of holt.node: write options = { %s = … }"):format(name, name)
    end
  end
  if rules.listen and given.listen == false then
    given = merged(given, { listen = {} })
  end
  return options.problems(given, rules)
end

local function beside(folder, path)
  if path:sub(1, 1) == "/" or folder == "" then
    return path
  end
  return folder .. path
end

-- Each node has a folder and a certificate of its own.
local function options_of(file, node)
  local given = merged(file.options, node.options)
  for _, name in ipairs({ "data", "keys" }) do
    if type(given[name]) == "string" then
      given[name] = given[name]:gsub("{name}", function() return node.name end)
    end
  end
  return given
end

-- Whether each setting stands in the node's row, or follows from what the file says for all nodes.
local function origins_of(file, node)
  local origins = { name = "node" }
  for name in pairs(merged(file.options, node.options)) do
    origins[name] = origins[name] or (node.options or {})[name] ~= nil and "node" or "file"
  end
  origins.keys = file.authority and "file" or origins.keys
  origins.listen = node.listen ~= nil and "node" or "file"
  origins.connect = node.connect and "node" or "file"
  origins.client = node.client and "node" or origins.client or origins.cluster
  return origins
end

-- A list that begins `steps` items later, so that clients spread over the members.
local function rotated(list, steps)
  local result = {}
  for i = 1, #list do
    result[i] = list[(i - 1 + steps) % #list + 1]
  end
  return result
end

-- The nodes of a file, one table each; or nil and what is wrong. `turn` says with which address a client begins.
local function expanded(items)
  local nodes = {}
  for i, item in ipairs(items) do
    local node = type(item) == "string" and { name = item } or item
    local problem = type(node) ~= "table" and "a node is a name or a table" or problems(node, NODE_RULES)
    if problem or not node.name then
      return nil, ("node %d: %s"):format(i, problem or "it has no name; add name = \"n" .. i .. "\"")
    elseif node.name == "" or node.name:find("[%s%c]") then
      return nil, ("the node name '%s' is empty, or has a space or a control character; use letters, digits, - and _"):format(node.name)
    elseif node.listen and (node.count or 1) > 1 then
      return nil, ("%d nodes '%s' cannot listen at one address; leave out `listen`, and base_port gives each a port"):format(node.count,
        node.name)
    end
    for number, copy in ipairs(copies(node)) do
      copy.turn = number - 1 + (node.connect and node.connect[1] and 0 or i - 1)
      nodes[#nodes + 1] = copy
    end
  end
  return nodes
end

---Check what a topology file returned and fill in what it leaves open.
---@param file table
---@param path string For messages; scripts are looked for beside it.
---@return { nodes: table[], by_name: table<string, table> }|nil
---@return holt.Error?
function M.resolve(file, path)
  local function fail(...)
    return errors.fail("invalid", path .. ": " .. string.format(...))
  end
  if type(file) ~= "table" then
    return fail("a topology file returns a table, as in: return { script = … }; if this is a script, start it with: holt run %s", path)
  end
  local problem = problems(file, FILE_RULES)
  if problem then
    return fail("%s", problem)
  elseif file.nodes and #file.nodes == 0 and next(file.nodes) ~= nil then
    local name = tostring(next(file.nodes))
    return fail("nodes must be a list, and '%s' is a key in it; write nodes = { { name = \"%s\", … }, … }", name, name)
  elseif type(file.nodes) ~= "table" or #file.nodes == 0 then
    return fail("nodes is missing; say for example: nodes = shape.ring { \"n1\", \"n2\", \"n3\" }")
  end
  local folder, by_name, nodes = path:match("^(.*/)[^/]*$") or "", {}, {}
  local listeners, items, wrong = {}, expanded(file.nodes)
  if not items then
    return fail("%s", wrong)
  end
  local rules_of = {} -- by the name of the certificate
  for i, node in ipairs(items) do
    if by_name[node.name] then
      return fail("two nodes are called '%s'; each needs a name of its own", node.name)
    end
    local script, given = node.script or file.script, options_of(file, node)
    local is_leaf = is_client({ client = node.client, options = given })
    local only_dials = is_leaf or node.listen == false
    local needs_port = not (node.listen or only_dials)
    if not script then
      return fail("node '%s' has no script; add script = \"node.lua\" to the file", node.name)
    elseif is_leaf and node.listen then
      return fail("'%s' is a client, which does not listen; leave out its `listen`", node.name)
    elseif needs_port and not file.base_port then
      return fail("base_port is missing; say for example: base_port = 7001")
    elseif needs_port and file.base_port + #listeners > 65535 then
      return fail("base_port = %d leaves no port for node %d, '%s': ports end at 65535", file.base_port, i, node.name)
    end
    problem = options.problems(given, config.rules)
    if problem then
      return fail("options of node '%s': %s", node.name, problem)
    end
    local grant, refusal = grants.of(file.authority, node, given)
    if refusal then
      return fail("node '%s': %s", node.name, refusal)
    elseif grant then
      if (rules_of[grant.name] or grant.rules) ~= grant.rules then
        return fail("the instances of '%s' share a certificate; give them the same rules", grant.name)
      end
      given.keys, rules_of[grant.name] = grant.folder .. "/" .. grant.file, grant.rules
    end
    local listen = {}
    if not only_dials then
      listen = node.listen or ("%s:%d"):format(file.host or "127.0.0.1", file.base_port + #listeners)
      listeners[#listeners + 1] = node.name
    end
    local resolved = {
      name = node.name,
      script = beside(folder, script),
      listen = type(listen) == "table" and listen or { listen },
      is_client = is_leaf,
      connect = {},
      env = merged(file.env, node.env),
      args = node.args or file.args or {},
      options = given,
      grant = grant,
      origins = origins_of(file, node),
      restart = node.restart or file.restart or "never",
    }
    nodes[i], by_name[node.name] = resolved, resolved
  end
  for i, node in ipairs(nodes) do
    local wants = items[i].connect or {}
    if node.is_client then
      wants = rotated(wants[1] and wants or listeners, items[i].turn)
    end
    if node.is_client and not wants[1] then
      return fail("the client '%s' has no member to dial; add members to the file, or connect = { \"host:port\" } to it", node.name)
    end
    for _, wanted in ipairs(wants) do
      local other = by_name[wanted]
      if other and other.is_client then
        return fail("node '%s' connects to '%s', which is a client and does not listen; name a member", node.name, wanted)
      elseif other and not other.listen[1] then
        return fail("node '%s' connects to '%s', which does not listen; one of the two must listen, and the other dial", node.name, wanted)
      elseif not other and not wanted:find(":", 1, true) then
        local near = options.nearest(wanted, lists.keys(by_name))
        return fail("node '%s' connects to '%s', which is neither a node of this file%s nor an address", node.name,
          wanted, near and (" (did you mean '" .. near .. "'?)") or "")
      end
      table.insert(node.connect, other and other.listen[1] or wanted)
    end
  end
  return { nodes = nodes, by_name = by_name, path = path }
end

-- Host and port; nothing for a port that the system chooses, and for a path.
local function split(address)
  local host, port = address:match("^([^/]*):(%d+)$")
  if port and tonumber(port) ~= 0 then
    return host == "" and "127.0.0.1" or host, tonumber(port)
  end
end

-- Whether one means all addresses of IPv4, and the other is one of them.
local function covers(one, other)
  return one == "0.0.0.0" and not other:find("[", 1, true)
end

-- What the file says about where a node listens with TCP: its environment wins over that.
local function tcp_addresses(node)
  local kind = node.options.transport or "tcp"
  return (kind == "tcp" or kind == "tls") and not node.env.HOLT_LISTEN and node.listen or {}
end

---Two nodes that cannot both listen on one machine: what to tell, or nil. A file whose nodes run on several machines may have them.
---@param nodes table[] From M.resolve, those that are to run here.
---@return string|nil
function M.clash(nodes)
  local taken = {} -- by port
  for _, node in ipairs(nodes) do
    for _, address in ipairs(tcp_addresses(node)) do
      local host, port = split(address)
      for _, other in ipairs(port and taken[port] or {}) do
        if other.node ~= node and (other.host == host or covers(other.host, host) or covers(host, other.host)) then
          return ("the nodes '%s' and '%s' both listen at port %d; give one of them another `listen`"):format(other.node.name, node.name,
            port)
        end
      end
      if port then
        taken[port] = taken[port] or {}
        table.insert(taken[port], { node = node, host = host })
      end
    end
  end
end

---pcall(chunk), during which os.getenv finds `env` in front of the environment.
---@param env table<string, string|false>
---@param chunk function
---@return boolean ok
---@return any result
function M.call_with(env, chunk)
  local getenv = os.getenv
  function os.getenv(name) -- luacheck: ignore 122
    if env[name] == nil then
      return getenv(name)
    end
    return env[name] and tostring(env[name]) or nil
  end
  local ok, result = pcall(chunk)
  os.getenv = getenv -- luacheck: ignore 122
  return ok, result
end

---Read a topology file.
---@param path string
---@param env? table<string, string|false> Variables that the file sees besides those of the process; false hides one.
---@return table|nil topology
---@return holt.Error?
function M.load(path, env)
  local source, err = text.read_lua(path)
  if not source and err.code == "not_found" then
    return errors.fail("not_found", ("cannot read the topology file %s; give the path of a Lua file that returns one"):format(err.message))
  elseif not source then
    return nil, err
  end
  local chunk, broken = load(source, "@" .. path, "t")
  if not chunk then
    return errors.fail("script_error", broken:find(path, 1, true) and broken or (path .. ": " .. broken))
  end
  local nodes = require("holt.node") -- a script is no topology file, and must not begin its work here
  local refusal = nodes.refusal
  nodes.refusal = ("this is a script, not a topology file; start it with: holt run %s"):format(path)
  local ok, result = M.call_with(env or {}, chunk)
  nodes.refusal = refusal
  if not ok then
    local message = errors.text(result)
    return errors.fail("script_error", message:find(path, 1, true) and message or (path .. ": " .. message))
  end
  return M.resolve(result, path)
end

---What the launcher's file says about one node: options of holt.node.
---@param topology table From M.load.
---@param name string
---@return table|nil
---@return holt.Error?
function M.settings(topology, name)
  local node = topology.by_name[name]
  if not node then
    local known = table.concat(lists.pluck(topology.nodes, "name"), ", ")
    return errors.fail("not_found", ("%s has no node '%s'; there are: %s"):format(topology.path, name, known))
  end
  return merged(node.options, { name = node.name, listen = node.listen, connect = node.connect, client = node.is_client or nil })
end

return M
