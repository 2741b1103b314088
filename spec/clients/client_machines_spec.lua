-- Clients in real networks, on real processes: what a simulation does not have. Each network is a namespace of the spec's own.
local process = require("holt.process")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { insecure = true, cluster = { members = COUNT, client_timeout = 1000 } }'

local CLIENTS = [[
  holt = require "holt"
  nodes, writes, failures = {}, {}, {}
  holt.node {} -- the kit waits for a node with the name of the process
  function open(count, address)
    for i = 1, count do
      nodes[i], writes[i] = holt.node { name = "client" .. i, insecure = true, cluster = { client = true }, connect = address }, 0
      nodes[i].events:on("error", function() end)
      assert(nodes[i]:ready(60))
    end
    client = nodes[1]
  end
  function write(i)
    while not is_over do
      local ok, err = nodes[i]:counter("writes"):add(1, { timeout = 30 })
      writes[i], failures[#failures + 1] = writes[i] + 1, not ok and tostring(err) or nil
      holt.sleep(0.05)
    end
  end]]

local function start_clients(count, address, given)
  given.name, given.listen, given.script = "clients", false, CLIENTS
  local clients = test.start(given)
  clients:eval(("open(%d, %q)"):format(count, address), 90)
  return clients
end

local function words(list, ...)
  return table.move({ ... }, 1, select("#", ...), #list + 1, { table.unpack(list) })
end

-- The words that run a command in a new network, which lasts as long as the spec, and the id of a process there.
local function network(prefix, flags)
  local holder = test.program(words(prefix, "unshare", flags, "sh", "-c", 'ip link set lo up && echo "holds $$" && exec sleep 1000'))
  holder:wait_output("holds %d+")
  local pid = holder:output():match("holds (%d+)")
  return { "nsenter", "--preserve-credentials", "-U", "-n", "-t", pid }, pid
end

local function run(prefix, script)
  local command = test.program(words(prefix, "sh", "-ec", script))
  assert(command:wait() == 0, command:output())
end

local function succeeds(command)
  local result = process.run(command)
  return result and result.code == 0
end

describe("clients on real processes", function()
  it("lose no write behind HAProxy while five members restart, which they cannot reach themselves #tool", function()
    if not succeeds({ "haproxy", "-v" }) or not succeeds({ "unshare", "-rn", "ip", "link", "add", "type", "veth" }) then
      return pending("it needs haproxy, ip and network namespaces")
    end
    local inside = network({}, "-rn")
    local outside, pid = network(inside, "-n")
    run(inside, ("ip link add name near type veth peer name far netns %s"):format(pid))
    run(inside, "ip addr add 192.0.2.1/24 dev near; ip link set near up")
    run(outside, [[ip addr add 192.0.2.2/24 dev far; ip link set far up
      ip route add 198.51.100.0/24 via 192.0.2.9; ip neigh add 192.0.2.9 lladdr 02:00:00:00:00:09 dev far]]) -- packets to members vanish
    local members, addresses, servers = {}, {}, {}
    for i = 1, 5 do
      run(inside, ("ip addr add 198.51.100.%d/32 dev lo"):format(i))
      local address = ("198.51.100.%d:7001"):format(i)
      members[i] = test.start({ name = "m" .. i, prefix = inside, script = MEMBER:gsub("COUNT", 5), listen = address,
        connect = { table.unpack(addresses) }, flags = { "--insecure", "--data=" .. test.folder() .. "/m" .. i } })
      addresses[i] = address
      servers[i] = ("  server m%d %s check inter 500 rise 1"):format(i, addresses[i])
    end
    test.program(words(inside, "haproxy", "-db", "-f", test.write("haproxy.cfg", ([[
global
  maxconn 200
listen holt
  bind 192.0.2.1:7001
  mode tcp
  balance leastconn
  option redispatch 1
  timeout connect 1s
  timeout client 1m
  timeout server 1m
%s
]]):format(table.concat(servers, "\n")))))
    local clients = start_clients(20, "192.0.2.1:7001", { prefix = outside })
    clients:eval("tasks = {} for i in ipairs(nodes) do tasks[i] = holt.go(write, i) end")
    for _, member in ipairs(members) do
      assert.equal(0, member:stop())
      member:restart()
      member:wait_for("node:ready()")
      clients:wait_for(("math.min(table.unpack(writes)) >= %d"):format(clients:eval("math.max(table.unpack(writes))") + 20))
    end
    local total = clients:eval([[is_over = true
      local sum = 0 for i, task in ipairs(tasks) do task:join() sum = sum + writes[i] end return sum]])
    assert.same({}, clients:eval("failures"))
    assert.equal(total, members[1]:eval("node:barrier() and node:counter('writes'):get()"))
  end)

  -- kafka-python: a client tries only the first address of a name.
  it("try each address of a name, if the first is a node without a cluster", function()
    if not succeeds({ "unshare", "-rnm", "ip", "link", "set", "lo", "up" }) then
      return pending("it needs ip and namespaces")
    end
    local inside = network({}, "-rn")
    local hosts = test.write("hosts", "127.0.0.11 db.test\n127.0.0.12 db.test\n")
    for i, count in ipairs({ 2, 1 }) do
      test.start({ name = "m" .. i, prefix = inside, script = MEMBER:gsub("COUNT", count), listen = ("127.0.0.1%d:7001"):format(i) })
    end
    local prefix = words(inside, "unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts)
    assert.equal("m2", start_clients(1, "db.test:7001", { prefix = prefix }):eval("client:status().cluster.via"))
  end)

  it("go on with their recovered cluster, without waiting for client_timeout", function()
    local data = test.folder() .. "/m"
    local member = test.start({ name = "m", script = MEMBER:gsub("COUNT", 1), flags = { "--data=" .. data } })
    local clients = start_clients(1, member:address(), {})
    local old = clients:eval("assert(client:counter('n'):add(1)) return client:status().cluster.id")
    member:stop()
    assert.equal(0, test.holt("recover", data, "--yes"):wait())
    member:restart()
    clients:wait_for(("client:status().cluster.id ~= %q"):format(old))
    assert.equal(2, clients:eval("client:counter('n'):add(1)"))
  end)
end)
