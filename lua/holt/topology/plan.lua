--- The plan of a topology: each node's whole settings, from the table that a file returns. Every launcher starts from it.
-- Pure: it reads no file and no variable.
-- @module holt.topology.plan
local addresses = require("holt.topology.addresses")
local config = require("holt.node.config")
local errors = require("holt.errors")
local grants = require("holt.link.grants")
local merged = require("holt.util.tables").merged
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local rows = require("holt.topology.rows")
local schemas = require("holt.schema")
local secret = require("holt.util.secret")
local urls = require("holt.link.urls")

local M = {}

M.REACHES_ITSELF = "reaches itself at" -- These words mark a warning that does not hold if a flag replaces `connect`.

---@class holt.PlannedNode
---@field name string
---@field script string
---@field args string[]
---@field env table<string, string|false>
---@field listen string[] Empty for a node that only dials.
---@field connect string[] Addresses.
---@field is_client boolean
---@field options table Of holt.node.
---@field own_cluster? table The row's `cluster`, if `options` has it merged over the file's. A client or `join_only` node takes it alone.
---@field restart "always"|"on-failure"|"never"
---@field grant? holt.TopologyGrant
---@field origins table<string, "node"|"file">
---@field as_written { data?: string|false, authority?: string } These paths before they were resolved against the file's folder.

---@class holt.Plan
---@field path string
---@field nodes holt.PlannedNode[]
---@field by_name table<string, holt.PlannedNode>
---@field warnings string[] What the file says in vain.

local RESTART = { "string", values = { "always", "on-failure", "never" } }
local FILE_RULES = {
  script = { "string" },
  base_port = { "integer", min = 1, max = 65535 },
  host = { "string" },
  authority = { "string" },
  nodes = { "table", is_list = true },
  env = { "table" },
  args = { "list" },
  options = { "table" },
  restart = RESTART,
}
local NODE_RULES = {
  name = { "string" },
  connect = { "list" },
  client = { "boolean" },
  count = rows.COUNT,
  allow = { "list" },
  deny = { "list", skips_nil = true },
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
  return options.problems(given, rules, "topology")
end

local PATH_OPTIONS = { "data", "keys", "http_keys", "https_authority", "api_tokens", "schema" }

---@param path string
---@return string folder With its closing slash; "" for the working directory.
local function folder_of(path)
  return path:match("^(.*/)[^/]*$") or ""
end

-- An empty path stays as it is, so that it is refused.
local function beside(folder, path)
  if not path or path == "" or path:sub(1, 1) == "/" then
    return path
  end
  return folder .. path
end

---@param option string
---@param value any
---@return boolean
local function is_path(option, value)
  if type(value) ~= "string" then
    return false
  elseif option == "schema" then
    return not schemas.is_text(value)
  end
  return option ~= "data" or value ~= "false"
end

-- Whether a row's `cluster` says all about the node's cluster, and so takes nothing from the file's.
local function stands_alone(cluster, node, given)
  local is_whole = cluster.members ~= nil or cluster.join ~= nil or cluster.client ~= nil
  local begins_none = node.client or given.client or given.join_only
  return is_whole or begins_none
end

-- The options of a node, and its row's `cluster` if that was merged. Each node has a folder and a certificate of its own.
local function options_of(file, node)
  local given = merged(file.options, node.options)
  local names = {
    data = node.name,
    keys = node.name,
    http_keys = rows.certificate_name(node.name), -- Instances share the file that `holt keys issue --topology` writes.
  }
  for option, name in pairs(names) do
    if type(given[option]) == "string" then
      given[option] = given[option]:gsub("{name}", function() return name end)
    end
  end
  local shared, own = (file.options or {}).cluster, (node.options or {}).cluster
  local has_both = type(shared) == "table" and type(own) == "table"
  if has_both and not stands_alone(own, node, given) then
    given.cluster = merged(shared, own)
    return given, own
  end
  return given
end

-- Whether each setting stands in the node's row, or follows from what the file says for all nodes.
local function origins_of(file, node)
  local origins, own = {}, node.options or {}
  for name in pairs(merged(file.options, own)) do
    origins[name] = own[name] ~= nil and "node" or "file"
  end
  origins.name = "node"
  origins.keys = file.authority and "file" or origins.keys
  origins.listen = node.listen ~= nil and "node" or "file"
  origins.connect = origins.connect or "file"
  if node.connect then
    origins.connect = "node"
  end
  origins.client = origins.client or origins.cluster
  if node.client then
    origins.client = "node"
  end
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
    local problem = type(node) ~= "table" and "a node must be a name or a table" or problems(node, NODE_RULES)
    if problem or not node.name then
      return nil, ("node %d: %s"):format(i, problem or ('it has no name; add name = "n%d"'):format(i))
    elseif node.name == "" or node.name:find("[%s%c]") then
      return nil, ("the node name '%s' is empty, or has a space or a control character; use letters, digits, - and _"):format(node.name)
    elseif node.listen and (node.count or 1) > 1 then
      return nil, ("%d nodes '%s' cannot listen at one address; leave out `listen`, and base_port gives each a port"):format(node.count,
        node.name)
    end
    local names_members = node.connect and node.connect[1]
    for number, copy in ipairs(rows.copies(node)) do
      copy.turn = number - 1 + (names_members and 0 or i - 1)
      nodes[#nodes + 1] = copy
    end
  end
  return nodes
end

-- What is wrong with the file as a whole, or nil.
local function file_problem(file, path)
  if type(file) ~= "table" then
    return ("a topology file returns a table, as in: return { script = … }; if this is a script, start it with: holt run %s"):format(path)
  end
  local problem = problems(file, FILE_RULES)
  if problem then
    return problem
  elseif file.nodes and #file.nodes == 0 and next(file.nodes) ~= nil then
    local name = tostring(next(file.nodes))
    return ("nodes must be a list, and '%s' is a key in it; write nodes = { { name = \"%s\", … }, … }"):format(name, name)
  elseif type(file.nodes) ~= "table" or #file.nodes == 0 then
    return "nodes is missing; say for example: nodes = shape.ring { \"n1\", \"n2\", \"n3\" }"
  end
end

-- The addresses at which a node listens; or nil and what is wrong. `port_count` nodes before it listen.
local function listen_of(file, row, number, is_client, port_count)
  if is_client and row.listen then
    return nil, ("'%s' is a client, which does not listen; leave out its `listen`"):format(row.name)
  elseif is_client or row.listen == false then
    return {}
  elseif row.listen then
    return rows.listed(row.listen)
  elseif not file.base_port then
    return nil, "base_port is missing; add for example: base_port = 7001"
  elseif file.base_port + port_count > 65535 then
    return nil, ("base_port = %d leaves no port for node %d, '%s': ports end at 65535"):format(file.base_port, number, row.name)
  end
  return { ("%s:%d"):format(file.host or "127.0.0.1", file.base_port + port_count) }
end

-- The node of a row, without its links; or nil and what is wrong.
local function node_of(file, row, number, port_count, folder)
  local script = row.script or file.script
  if not script then
    return nil, ("node '%s' has no script; add script = \"node.lua\" to the file"):format(row.name)
  end
  local given, own_cluster = options_of(file, row)
  local is_client = rows.is_client({ client = row.client, options = given })
  local listen, problem = listen_of(file, row, number, is_client, port_count)
  if not listen then
    return nil, problem
  end
  problem = options.problems(given, config.rules, "topology")
  if problem then
    return nil, ("options of node '%s': %s"):format(row.name, problem)
  end
  local as_written = { data = given.data, authority = file.authority }
  for _, option in ipairs(PATH_OPTIONS) do
    if is_path(option, given[option]) then
      given[option] = beside(folder, given[option])
    end
  end
  local grant, refusal = grants.of(beside(folder, file.authority), row, given)
  if refusal then
    return nil, ("node '%s': %s"):format(row.name, refusal)
  elseif grant then
    given.keys = grant.folder .. "/" .. grant.file
  end
  return {
    name = row.name,
    script = beside(folder, script),
    listen = listen,
    is_client = is_client,
    connect = {},
    env = merged(file.env, row.env),
    args = row.args or file.args or {},
    options = given,
    own_cluster = own_cluster,
    grant = grant,
    origins = origins_of(file, row),
    as_written = as_written,
    restart = row.restart or file.restart or "never",
  }
end

-- The port of an address that stands for all interfaces; otherwise nil.
local function wildcard_port(address)
  local port = address:match("^0%.0%.0%.0:(%d+)$") or address:match("^%[::%]:(%d+)$")
  return port ~= "0" and port or nil
end

-- Two nodes with the same wildcard port cannot share a machine, so the dialler would reach itself there.
local function dialled_address(plan, node, other)
  local address = other.listen[1]
  local port = wildcard_port(address)
  local has_same_port = lists.any(addresses.of(node, "listen"), function(own) return wildcard_port(own) == port end)
  local reaches_itself = other ~= node and port and has_same_port
  if not reaches_itself then
    return address
  end
  local advertised = addresses.of(other, "advertise")[1]
  if not advertised and not node.env.HOLT_CONNECT then
    local warning = "node '%s' " .. M.REACHES_ITSELF .. " %s, the address of '%s'; give '%s' options = { advertise = \"HOST:%s\" }"
    table.insert(plan.warnings, warning:format(node.name, address, other.name, other.name, port))
  end
  return advertised or address
end

-- A wildcard address reaches a member only on the client's own machine, so a client also gets the advertised address.
local function add_advertised(plan, client, wants)
  for _, wanted in ipairs(wants) do
    local member = plan.by_name[wanted]
    if member and wildcard_port(member.listen[1] or "") then
      local advertised = addresses.of(member, "advertise")[1]
      if advertised and not urls.has_scheme(advertised) and not lists.find(client.connect, advertised) then
        table.insert(client.connect, advertised)
      end
    end
  end
end

-- The address that an entry of `connect` stands for; or nil and why there is none.
local function address_of(plan, node, wanted)
  local other = plan.by_name[wanted]
  local sign_of_address = node.options.transport == "unix" and "[:/.]" or ":"
  if other and other.is_client then
    return nil, "which is a client and does not listen; name a member"
  elseif other and not other.listen[1] then
    return nil, "which does not listen; one of the two must listen, and the other connect"
  elseif other then
    return dialled_address(plan, node, other)
  elseif type(wanted) == "string" and wanted:find(sign_of_address) then
    return wanted
  end
  local near = options.nearest(tostring(wanted), lists.keys(plan.by_name))
  return nil, ("which is neither a node of this file%s nor an address"):format(near and (" (did you mean '" .. near .. "'?)") or "")
end

-- Add an entry from `options.connect`, or from a row in a shape. One that cannot be dialled is left out with a warning.
local function add_link(plan, node, wanted)
  local address, why = address_of(plan, node, wanted)
  local kind = node.options.transport or "tcp"
  if address == wanted and (kind == "tcp" or kind == "tls") then
    local problem = urls.problem(wanted)
    why = problem and ("which is not an address: " .. problem)
  end
  if why then
    local shown = tostring(wanted)
    if urls.has_scheme(shown) or shown:find(":.*@") then
      shown = secret.hide_url(shown)
    end
    table.insert(plan.warnings, ("node '%s' leaves out its link to '%s', %s"):format(node.name, shown, why))
  elseif not lists.find(node.listen, address) and not lists.find(node.connect, address) then
    table.insert(node.connect, address)
  end
end

-- Fill in the addresses that a node dials. Returns what is wrong, or nil.
local function link(plan, node, row, listeners)
  local wants = row.connect or {}
  local is_added = rows.added[wants] or {}
  if node.is_client then
    wants = rotated(wants[1] and wants or listeners, row.turn)
  end
  for _, wanted in ipairs(wants) do
    if not is_added[wanted] then
      local address, why = address_of(plan, node, wanted)
      if not address then
        return ("node '%s' connects to '%s', %s"):format(node.name, tostring(wanted), why)
      end
      table.insert(node.connect, address)
    end
  end
  for _, wanted in ipairs(wants) do
    if is_added[wanted] then
      add_link(plan, node, wanted)
    end
  end
  for _, wanted in ipairs(rows.listed(node.options.connect)) do
    add_link(plan, node, wanted)
  end
  if node.is_client then
    add_advertised(plan, node, lists.joined(wants, rows.listed(node.options.connect)))
  end
  if node.is_client and not node.connect[1] then
    return ("the client '%s' has no member to dial; add members to the file, or connect = { \"host:port\" } to it"):format(node.name)
  end
end

-- The row's fields have taken the place of these options.
local function drop_replaced_options(plan, node)
  for _, name in ipairs({ "name", "listen" }) do
    if node.options[name] ~= nil then
      local warning = "node '%s' leaves out the option '%s'; write %s = … in the node's entry, outside `options`"
      table.insert(plan.warnings, warning:format(node.name, name, name))
    end
  end
  node.options.name, node.options.listen, node.options.connect = nil, nil, nil
end

-- Add the nodes of the file to the plan. Returns what is wrong, or nil.
local function fill(plan, file)
  local items, wrong = expanded(file.nodes)
  if not items then
    return wrong
  end
  local folder = folder_of(plan.path)
  local listeners, port_count = {}, 0
  local rules_of = {} -- by the name of the certificate
  for i, row in ipairs(items) do
    if plan.by_name[row.name] then
      return ("two nodes are called '%s'; each needs a name of its own"):format(row.name)
    end
    local node, problem = node_of(file, row, i, port_count, folder)
    if not node then
      return problem
    end
    local grant = node.grant
    if grant then
      rules_of[grant.name] = rules_of[grant.name] or grant.rules
      if rules_of[grant.name] ~= grant.rules then
        return ("the instances of '%s' share a certificate; give them the same rules"):format(grant.name)
      end
    end
    if not node.is_client and row.listen ~= false then
      port_count = port_count + 1
      listeners[port_count] = node.name
    end
    plan.nodes[i], plan.by_name[node.name] = node, node
  end
  for i, node in ipairs(plan.nodes) do
    local problem = link(plan, node, items[i], listeners)
    if problem then
      return problem
    end
    drop_replaced_options(plan, node)
    local has_port = items[i].listen == nil and node.listen[1]
    if has_port and node.options.transport == "unix" then
      local warning = "node '%s' has transport = \"unix\", so its address %s names a file; write listen = \"PATH\" in its entry"
      table.insert(plan.warnings, warning:format(node.name, node.listen[1]))
    end
  end
end

---Check what a topology file returned, and fill in what it leaves open.
---@param file any
---@param path string For messages; the paths in the file are relative to it.
---@return holt.Plan|nil
---@return holt.Error?
function M.of(file, path)
  local plan = { nodes = {}, by_name = {}, path = path, warnings = {} }
  local problem = file_problem(file, path) or fill(plan, file)
  if problem then
    return errors.fail("invalid", path .. ": " .. problem)
  end
  return plan
end

---@param plan holt.Plan
---@param name string
---@return holt.PlannedNode|nil
---@return holt.Error?
function M.node(plan, name)
  if not plan.by_name[name] then
    local known = table.concat(lists.pluck(plan.nodes, "name"), ", ")
    return errors.fail("not_found", ("%s has no node '%s'; there are: %s"):format(plan.path, name, known))
  end
  return plan.by_name[name]
end

---The folder for the data directories of those members that have no `data`.
---@param path string Of the topology file.
---@return string
function M.data_folder(path)
  local stem = path:match("[^/]*$"):gsub("%.lua$", "")
  return folder_of(path) .. "data/" .. stem
end

---The data directory of a node, if it is a member and has no `data`. Only its script may know that.
---@param path string Of the topology file.
---@param name string
---@return string
function M.default_data(path, name)
  return M.data_folder(path) .. "/" .. name
end

---All that the plan says about a node, as options of holt.node.
---@param node holt.PlannedNode
---@return table
function M.settings(node)
  return merged(node.options, { name = node.name, listen = node.listen, connect = node.connect, client = node.is_client or nil })
end

return M
