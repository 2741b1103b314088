--- The usual shapes. A shape is a list of { name =, connect = { names … } }: who dials whom.
-- @module holt.topology.shapes
local defaults = require("holt.util.defaults")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local rows = require("holt.topology.rows")

local M = {}

-- The nodes that a shape links, and the clients, which have no place in it.
local function names_of(what, names)
  if type(names) ~= "table" or #names == 0 then
    error(("%s: a list of node names was expected, as in: %s { \"n1\", \"n2\", \"n3\" }"):format(what, what), 3)
  end
  options.warn_of_hole(what, names)
  local nodes, clients, seen = {}, {}, {}
  for i, item in ipairs(names) do
    local node = type(item) == "table" and item or { name = item }
    if type(node.name) ~= "string" then
      error(("%s: item %d must be a name, or a table with a 'name' field"):format(what, i), 3)
    end
    local problem = node.count ~= nil and options.problem("count", node.count, rows.COUNT)
    if problem then
      error(("%s: item %d: %s"):format(what, i, problem), 3)
    end
    local linked = {}
    if rows.is_client(node) then
      clients[#clients + 1] = node
    else
      options.warn_of_hole("connect", node.connect)
      linked = rows.copies(node)
    end
    for _, copy in ipairs(linked) do
      if seen[copy.name] then
        error(("%s: two nodes are called '%s'; each needs a name of its own"):format(what, copy.name), 3)
      end
      seen[copy.name] = true
      copy.connect = {}
      for k, entry in ipairs(rows.listed(node.connect)) do
        copy.connect[k] = tostring(entry)
      end
      rows.added[copy.connect] = lists.set(copy.connect)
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
  local connect, name = nodes[from].connect, nodes[to].name
  if not rows.added[connect][name] then
    connect[#connect + 1] = name
  end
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

---All others connect to the first.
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

options.take_none(M, "shape.", "chain ring star mesh")

return M
