--- Three real members and many clients, of which many share a process. For spec/clients/client_fleet_spec.lua and
-- `scripts/bench fleet`. The processes end with `test.stop_all`.
local core = require("holt.core")
local keys = require("spec.helper.keys")
local test = require("holt.test")

local M = {}

local HOSTS_MAX, PER_HOST = 20, 100 -- processes for clients, and the clients of each while that suffices
local PATIENCE = 60

local MEMBER = [[
  local cluster = { name = "fleet", members = 3, client_timeout = CLIENT_TIMEOUT, snapshot_threshold = SNAPSHOT_THRESHOLD }
  node = require("holt").node { cluster = cluster, buffer_timeout = BUFFER_TIMEOUT }
  visits = 0
  node:on("visit", function() visits = visits + 1 end)
]]

local HOST = [[
  local holt = require("holt")
  node = holt.node {} -- takes the flags
  require("holt.node").on_new = nil -- the clients get no control sockets
  local addresses, keys, clients, made = { ADDRESSES }, KEYS, {}, 0

  -- It knows one member, and learns the others.
  local function client(name)
    made = made + 1
    local made_now = holt.node { cluster = { name = "fleet", client = true }, connect = addresses[made % #addresses + 1], keys = keys,
      name = keys and "#" or name, request_timeout = 30 }
    assert(made_now:ready(60))
    return made_now
  end

  local function in_tasks(count, f)
    local tasks = {}
    for i = 1, count do tasks[i] = holt.go(f, i) end
    for _, task in ipairs(tasks) do assert(task:join()) end
  end

  -- For each client, its dials since `count_connections` that were not refused.
  local connections = {}

  function count_connections()
    for i, worker in ipairs(clients) do
      local peer = worker:peers()[1]
      connections[i] = 0
      peer:on("reconnect", function() connections[i] = connections[i] + 1 end)
      peer:on("backoff", function(_, _, err)
        if err and err.code == "connection_refused" then connections[i] = connections[i] - 1 end
      end)
    end
  end

  function counted_connections()
    return connections
  end

  -- Each has a session, listens to events, and waits for a job.
  function open(count)
    in_tasks(30, function()
      while count > 0 do
        count = count - 1
        local worker = client(("%s-%d"):format(node.name, count))
        clients[#clients + 1] = worker
        worker:on("news", function() end)
        worker:queue("jobs"):work(function() end)
        assert(worker:counter("opened"):add(1))
        assert(worker:emit("hello"))
      end
    end)
  end

  function write()
    in_tasks(#clients, function(i) assert(clients[i]:counter("writes"):add(1)) end)
  end

  -- Every second one has a name.
  function visit(count)
    in_tasks(30, function()
      while count > 0 do
        count = count - 1
        local visitor <close> = client(count % 2 == 0 and ("%s-visitor-%d"):format(node.name, made) or nil)
        assert(visitor:counter("visits"):add(1))
        assert(visitor:emit("visit"))
      end
    end)
  end
]]

---@class spec.Fleet
---@field members holt.test.Node[]
---@field hosts holt.test.Node[] The processes of the clients that stay.
---@field private keys? string
---@field private host_count integer
local Fleet = {}
Fleet.__index = Fleet

---Start the members.
---@param given? { tls?: boolean, client_timeout?: number, buffer_timeout?: number, snapshot_threshold?: integer }
---@return spec.Fleet
function M.start(given)
  given = given or {}
  local authority = given.tls and keys.authority() or nil
  local self = setmetatable({ members = {}, hosts = {}, host_count = 0, keys = authority and authority:issue("client") }, Fleet)
  local script = MEMBER:gsub("%u+_%u+", function(word)
    return tostring(given[word:lower()])
  end)
  for i = 1, 3 do
    local name = "m" .. i
    self.members[i] = test.start({
      name = name,
      script = script,
      connect = { table.unpack(self.members) },
      flags = { "--log-level=info", ("--data=%s/%s"):format(test.folder(), name), authority and "--keys=" .. authority:issue(name) },
    })
  end
  self:settle()
  return self
end

---Wait until each member has the others and a leader.
function Fleet:settle()
  for _, member in ipairs(self.members) do
    member:wait_for("node:barrier() and #node:members() == 3 and node:status().limits.peers.used == 2", PATIENCE)
  end
end

---One more process for clients.
---@return holt.test.Node
function Fleet:host()
  local addresses = {}
  for i, member in ipairs(self.members) do
    addresses[i] = ("%q"):format(member:address())
  end
  self.host_count = self.host_count + 1
  local script = HOST:gsub("%u+", { ADDRESSES = table.concat(addresses, ", "), KEYS = ("%q"):format(self.keys) })
  return test.start({ name = "h" .. self.host_count, script = script, listen = false, flags = { "--log-level=error" } })
end

local function at_all(hosts, code_of)
  local tasks = {}
  for i, host in ipairs(hosts) do
    tasks[i] = core.go(host.eval, host, code_of(i), PATIENCE)
  end
  for _, task in ipairs(tasks) do
    assert(task:join())
  end
end

---Start clients that stay, a third at each member.
---@param count integer
function Fleet:open(count)
  local host_count = math.min(HOSTS_MAX, math.ceil(count / PER_HOST))
  for i = 1, host_count do
    self.hosts[i] = self:host()
  end
  at_all(self.hosts, function(i)
    return ("open(%d)"):format((count + i - 1) // host_count)
  end)
end

---Kill the processes of the clients.
function Fleet:kill_clients()
  for _, host in ipairs(self.hosts) do
    host:kill()
  end
  self.hosts = {}
end

---Each client adds 1 to the counter "writes".
---@return number seconds Until the last one has its answer.
function Fleet:write()
  local began = core.now()
  at_all(self.hosts, function()
    return "write()"
  end)
  return core.now() - began
end

---@class spec.Loss
---@field seconds number From the signal until every client has the answer to a write.
---@field elections integer By how much the term has grown.
---@field moved integer Clients that have made a connection.
---@field connections_max integer The most connections that one client has made.

---Lose a member, and let each client write. Call it once after `open`.
---@param victim holt.test.Node
---@param signal "kill"|"pause"
---@return spec.Loss
function Fleet:lose(victim, signal)
  local witness = self.members[victim == self.members[1] and 2 or 1]
  at_all(self.hosts, function()
    return "count_connections()"
  end)
  local term, began = witness:eval("node:status().term"), core.now()
  victim[signal](victim)
  self:write()
  local loss = { seconds = core.now() - began, elections = witness:eval("node:status().term") - term, moved = 0, connections_max = 0 }
  for _, host in ipairs(self.hosts) do
    for _, count in ipairs(host:eval("counted_connections()")) do
      loss.moved = loss.moved + math.min(count, 1)
      loss.connections_max = math.max(loss.connections_max, count)
    end
  end
  return loss
end

---The member that leads, or one that does not.
---@param role "leader"|"follower"
---@return holt.test.Node
function Fleet:member(role)
  return test.wait_until("a " .. role, function()
    for _, member in ipairs(self.members) do
      if member:eval("node:role()") == role then
        return member
      end
    end
  end)
end

---The sum of a Lua expression over the members.
---@param code string
---@return number
function Fleet:sum(code)
  local sum = 0
  for _, member in ipairs(self.members) do
    sum = sum + member:eval(code)
  end
  return sum
end

---Wait until the members have no link, peer or session of a client.
function Fleet:wait_empty()
  for _, member in ipairs(self.members) do
    member:wait_for([[(function()
      for _, peer in ipairs(node:peers()) do if peer.is_client then return false end end
      local status = node:status()
      return status.cluster.clients + status.cluster.client_sessions + status.limits.clients.used == 0
    end)()]], PATIENCE)
  end
end

local function sum_of_proc(self, file_name, read)
  local sum = 0
  for _, member in ipairs(self.members) do
    local file <close> = assert(io.open(("/proc/%d/%s"):format(member.process:pid(), file_name)))
    sum = sum + read(file:read("a"))
  end
  return sum
end

---Resident memory of the members together, without mapped files, in kB.
---@return integer
function Fleet:memory()
  return sum_of_proc(self, "status", function(text)
    return tonumber(text:match("RssAnon:%s+(%d+) kB"))
  end)
end

---Processor time of the members together, in seconds.
---@return number
function Fleet:processor()
  return sum_of_proc(self, "stat", function(text)
    local user, system = text:match("%) %S+ " .. ("%S+ "):rep(10) .. "(%d+) (%d+)")
    return (user + system) / 100
  end)
end

return M
