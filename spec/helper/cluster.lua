--- Clusters within one process, over the memory transport: `cluster.guard(before_each, after_each)`, then
-- `cluster.start(3)`; every node is closed after each spec.
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")
local timers = require("spec.helper.timers")
local assert = require("luassert")

local PATIENCE = require("holt.test.waiting").timeout
local ELECTION_TIMEOUT, HEARTBEAT = timers.quick(0.2), timers.quick(0.02)

local M = {}

local nodes, serial = {}, 0

---While this is true, `start` and `join` give clients n1, n2, …, each of which dials a member of its own: m1, m2, ….
M.is_through_clients = false

---The members of the last start.
---@type holt.Node[]
M.members = {}

---One node; it is closed at the spec's end.
---@param options table
---@return holt.Node
function M.node(options)
  options.transport = options.transport or "memory"
  local node = holt.node(options)
  nodes[#nodes + 1] = node
  return node
end

local function settings(cluster, extra)
  for name, value in pairs(extra or {}) do
    cluster[name] = value
  end
  return cluster
end

-- Only members run the store of a remote map: the client's member gets a handle with it, and the client one without.
local function pass_stores_on(client, member)
  local remote_map = client.remote_map
  rawset(client, "remote_map", function(_, name, given)
    local own = settings({}, given)
    if own.store then
      member:remote_map(name, given)
    end
    own.store = nil
    return remote_map(client, name, own)
  end)
end

---A cluster of `count` nodes n1, n2, … that are ready.
---@param count integer
---@param extra? table More settings of the cluster.
---@param folder? string Members with data in it: they stay members when they close.
---@return holt.Node[]
function M.start(count, extra, folder)
  serial = serial + 1
  local made = {}
  for i = 1, count do
    local address = ("cluster-%d-%d"):format(serial, i)
    made[i] = M.node({
      name = (M.is_through_clients and "m" or "n") .. i,
      listen = address,
      connect = i > 1 and { ("cluster-%d-1"):format(serial) } or nil,
      request_timeout = PATIENCE,
      data = folder and ("%s/n%d"):format(folder, i) or nil,
      cluster = settings({ name = "spec", members = count, election_timeout = ELECTION_TIMEOUT, heartbeat = HEARTBEAT }, extra),
    })
  end
  for _, node in ipairs(made) do
    assert(node:ready(PATIENCE))
  end
  M.members = made
  if not M.is_through_clients then
    return made
  end
  local clients = {}
  for i = 1, count do
    clients[i] = M.client("n" .. i, i)
    pass_stores_on(clients[i], made[i])
  end
  return clients
end

---One more node that joins the cluster of the last start.
function M.join(name, extra)
  if M.is_through_clients then
    return M.client(name)
  end
  return M.node({
    name = name,
    listen = ("cluster-%d-%s"):format(serial, name),
    request_timeout = PATIENCE,
    cluster = settings({
      name = "spec",
      join = { ("cluster-%d-1"):format(serial) },
      election_timeout = ELECTION_TIMEOUT,
      heartbeat = HEARTBEAT,
    }, extra),
  })
end

---A client of the cluster of the last start, which has only begun to dial.
---@param name string
---@param at? integer The member that it dials first; by default n1.
---@param extra? table More options of the node.
---@return holt.Node
function M.new_client(name, at, extra)
  return M.node(settings({
    name = name,
    connect = ("cluster-%d-%d"):format(serial, at or 1),
    request_timeout = PATIENCE,
    cluster = { name = "spec", client = true, election_timeout = timers.quick(1) }, -- it bears twice that much silence
  }, extra))
end

---The same, when it is ready.
function M.client(name, at, extra)
  local node = M.new_client(name, at, extra)
  assert(node:ready(PATIENCE))
  return node
end

---The node that leads; through clients, the one whose member leads.
function M.leader(list)
  return test.wait_until("a leader", function()
    for _, node in ipairs(list) do
      local status = M.is_through_clients and node:is_open() and core.cluster_status(node) or {}
      if node:is_open() and (node:is_leader() or (status.via and status.via == status.leader)) then
        return node
      end
    end
  end)
end

---Take down what is told: a list of "name a b c".
function M.record(emitter, names)
  local told = {}
  for _, name in ipairs(names) do
    emitter:on(name, function(...)
      local words = { name }
      for i = 1, select("#", ...) do
        words[#words + 1] = tostring((select(i, ...)))
      end
      told[#told + 1] = table.concat(words, " ")
    end)
  end
  return told
end

---Wait until `told` has as many lines as `expected`, and compare.
function M.expect(expected, told)
  pcall(test.wait_until, "events", function()
    return #told >= #expected
  end)
  assert.same(expected, told)
end

function M.guard(before_each, after_each)
  before_each(function()
    nodes = {}
  end)
  after_each(function()
    local closing = {}
    for _, node in ipairs(nodes) do -- clients first, while a member hears their goodbye
      closing[#closing + 1] = node.cluster_settings.is_client and holt.go(node.close, node) or nil
    end
    for _, task in ipairs(closing) do
      task:join()
    end
    for _, node in ipairs(nodes) do
      node:close()
    end
    nodes = {}
    test.wait_until("the end of all tasks", function()
      return core.task_count() == 0
    end)
  end)
end

---The number of calls of `pop` that wait at this handle.
function M.waiting_pops(queue)
  if M.is_through_clients then
    return queue.pop_waits.waiters.count
  end
  return (queue.pop_waits.dispatcher or {}).idle
end

return M
