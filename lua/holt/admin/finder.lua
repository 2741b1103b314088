--- Finds the target of a remote verb by its name: in the graph, or among the clients of the members.
-- @module holt.admin.finder
local core = require("holt.core")
local errors = require("holt.errors")
local inspect = require("holt.monitor.inspect")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local session = require("holt.admin.session")

local M = {}

-- Seconds between two looks at the graph, which computes its routes on demand. A notice would add work to each announcement of a node.
local GRAPH_POLL = 0.01
local GOSSIP = 2 -- seconds in which a node that has just linked becomes known

---@param name string
---@param vertex? { boot: integer, is_reachable: boolean }
---@return holt.admin.Target|false
local function target_of(name, vertex)
  if vertex and vertex.is_reachable then
    return { name = name, boot = ("%016x"):format(vertex.boot) }
  end
  return false
end

---Wait briefly for nodes that the graph lacks.
---@param node holt.Node
---@param names string[]
---@param timeout number
---@return holt.admin.Target[] targets Those that have appeared.
function M.await(node, names, timeout)
  local deadline = core.now() + math.min(GOSSIP, timeout)
  while true do
    local graph, targets = inspect.graph(node), {}
    for _, name in ipairs(names) do
      targets[#targets + 1] = target_of(name, graph[name]) or nil
    end
    if #targets == #names or core.now() >= deadline then
      return targets
    end
    core.sleep(GRAPH_POLL)
  end
end

---The nodes of the graph by name; false for one that no link leads to. It waits until the graph has arrived over the node's link.
---@param node holt.Node
---@param timeout number
---@return table<string, holt.admin.Target|false>
function M.graph(node, timeout)
  local deadline, neighbour = core.now() + timeout, core.node_peers(node)[1]
  local function is_complete()
    local by_boot = core.probe_graph(node)
    local first = by_boot[tonumber(neighbour.boot or "0", 16)]
    return first and first.is_reachable and lists.find(first, tonumber(node.boot, 16))
  end
  while not is_complete() and core.now() < deadline do
    core.sleep(GRAPH_POLL)
  end
  node:flush(math.min(1, timeout / 4)) -- A silent node far away must not stop the verb.
  local targets = {}
  for name, vertex in pairs(inspect.graph(node)) do
    targets[name] = target_of(name, vertex)
  end
  return targets
end

---@class holt.admin.Search
---@field name string
---@field silent string[] Why nodes could not be asked.
---@field found? holt.admin.OperatorSession
---@field err? holt.Error Of a client that was found.

---Ask nodes in parallel whether they serve the client. The first that leads to its certificate wins.
---@param node holt.Node
---@param search holt.admin.Search
---@param members holt.admin.Target[]
---@param timeout number
local function ask_members(node, search, members, timeout)
  local done, left = core.gate(), #members
  local function ask(member)
    local reply, err = session.call(node, member, { find = search.name }, timeout)
    if not reply then
      table.insert(search.silent, assert(err).message)
    elseif reply.boot then
      local found, problem = session.open(node, { name = search.name, boot = member.boot, client = reply.boot }, timeout)
      search.found, search.err = search.found or found, problem
    end
    left = left - 1
    if left == 0 or search.found then
      done:open()
    end
  end
  for _, member in ipairs(members) do
    core.go(ask, member)
  end
  if left > 0 then
    done:wait()
  end
end

---Open a session with a node.
---@param node holt.Node The operator's, with one link.
---@param name? string Default: the node at the other end of that link.
---@param timeout number
---@return holt.admin.OperatorSession|nil
---@return holt.Error? err
function M.open(node, name, timeout)
  local neighbour = core.node_peers(node)[1].name
  local graph = M.graph(node, timeout)
  name = name or neighbour
  local target = graph[name]
  if target then
    return session.open(node, target, timeout)
  end
  local search, near, far = { name = name, silent = {} }, {}, {}
  for other, member in pairs(graph) do
    if member then
      table.insert(other == neighbour and near or far, member)
    end
  end
  ask_members(node, search, near, timeout)
  if not search.found then
    ask_members(node, search, far, timeout)
  end
  if search.found then
    return search.found
  elseif search.err then
    return nil, search.err
  end
  local newcomer = M.await(node, { name }, timeout)[1]
  if newcomer then
    return session.open(node, newcomer, timeout)
  end
  local message = ("no node '%s' can be reached from %s"):format(name, neighbour)
  local similar = target == nil and options.nearest(name, lists.keys(graph))
  message = message .. (similar and ("; did you mean '%s'?"):format(similar) or "; is it running and linked?")
  if search.silent[1] then
    message = message .. " It may be a client of a node that could not be asked: " .. search.silent[1]
  end
  return errors.fail("not_found", message)
end

return M
