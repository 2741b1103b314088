-- Clients in real networks, simulated: other clusters at the same addresses, balancers, NAT, and crowded members.
-- Several specs come from reports about the clients of etcd, NATS, Kafka and gRPC; a comment names the client.
-- Tags: sample=3
local test = require("holt.test")

-- The argument of a member is "SIZE FOLDER": another folder at the same address is a node of another cluster.
local MEMBER = [[
  holt = require "holt"
  local size, folder = ...
  node = holt.node { data = folder, cluster = { members = tonumber(size), client_timeout = 10, begin_alone = folder == "foreign" or nil } }
  heard = 0
  node:on("tick", function() heard = heard + 1 end)]]

local CLIENT = [[
  holt = require "holt"
  node = holt.node {}
  moves, failed, longest = 0, 0, 0
  node.events:on("error", function() end)
  node.events:on("peer_disconnected", function() moves = moves + 1 end)
  function write()
    while true do
      local began = holt.now()
      failed = failed + (node:map("orders"):set(node.name, true) and 0 or 1)
      longest = math.max(longest, holt.now() - began)
      holt.sleep(0.1)
    end
  end]]

-- Passes each connection on to the next of `targets`, and closes it if that refuses. Without targets it keeps silent.
local BALANCER = [[
  holt = require "holt"
  node = holt.node {}
  targets = {}
  local turn = 0
  local function pass(from, to)
    repeat
      local bytes = from:read()
    until not (bytes and to:write(bytes))
    to:close()
  end
  assert(holt.net.listen("lb:9000", { insecure = true }, function(near)
    turn = turn + 1
    local far = #targets == 0 and holt.sleep(1000) or holt.net.connect(targets[turn % #targets + 1])
    if far then
      holt.go(pass, far, near)
      pass(near, far)
    end
  end))]]

-- Members n1, n2, … with data folders unless `in_memory`, and a balancer. `add` starts clients.
local function simulate(name, plan, scenario)
  local nodes, members = { ("{ name = 'lb', script = %q }"):format(test.write("lb.lua", BALANCER)) }, {}
  for i = 1, plan.size do
    members[i] = "n" .. i
    nodes[i + 1] = ("{ name = 'n%d', connect = { %s }, args = { '%d', %s } }"):format(i, i > 1 and "'n1'" or "", plan.size,
      plan.in_memory and "" or "'own'")
  end
  local client = test.write("client.lua", CLIENT)
  local topology = test.write("topology.lua", ("return { base_port = 7000, script = %q, nodes = { %s } }"):format(
    test.write("member.lua", MEMBER), table.concat(nodes, ", ")))
  test.sim(name, { topology = topology, data = false, seeds = 3 }, function(s)
    local fleet = { members = members, clients = {} }
    function fleet.add(count, connect)
      for _ = 1, count do
        table.insert(fleet.clients, s:add({ name = "c" .. #fleet.clients + 1, client = true, script = client, connect = connect }))
      end
    end
    function fleet.each(code)
      local values = {}
      for i, name_of_client in ipairs(fleet.clients) do
        values[i] = s:eval(name_of_client, code)
      end
      return values
    end
    function fleet.ready()
      fleet.each("assert(node:ready(20))")
    end
    function fleet.most(code)
      return math.max(table.unpack(fleet.each(code)))
    end
    function fleet.at(member)
      return s:eval(member, "node:status().cluster.clients")
    end
    function fleet.balance(names)
      s:eval("lb", "targets = {}")
      for _, member in ipairs(names) do
        s:eval("lb", "table.insert(targets, (...))", s:address(member))
      end
    end
    function fleet.restart(member, ...)
      s:restart(member, ... and { args = { ... } })
      s:eval(member, "assert(node:ready(20))")
    end
    for _, member in ipairs(members) do
      s:eval(member, "assert(node:ready(20))")
    end
    scenario(s, fleet)
  end)
end

local function it_simulates(name, plan, scenario)
  it(name, function()
    simulate(name, plan, scenario)
  end)
end

local ID, VIA = "node:status().cluster.id", "node:status().cluster.via"

-- The member makes way for a cluster of one at its address, which does not meet the others.
local function estrange(s, fleet, member)
  local others = {}
  for _, name in ipairs(fleet.members) do
    others[#others + 1] = name ~= member and name or nil
  end
  s:stop(member)
  s:cut(member, others)
  fleet.restart(member, "1", "foreign")
end

describe("a client and another cluster of the same name: #slow", function()
  it_simulates("sends neither a write nor an event to a stranger at a member's address", { size = 5 }, function(s, fleet)
    fleet.add(6, { "n1", "n5" })
    fleet.ready()
    estrange(s, fleet, "n5")
    s:eval("n2", "assert(node:flush())")
    s:crash("n1")
    fleet.each("holt.go(write) assert(node:emit('tick'))")
    s:run(5)
    assert.same({ 0, 0 }, { s:eval("n5", "node:map('orders'):size(), heard") })
    assert.same({ 6, 6 }, { s:eval("n2", "node:map('orders'):size(), heard") })
  end)

  it_simulates("never takes a cluster at an address that it has only learnt", { size = 3 }, function(s, fleet)
    fleet.add(1, { "n1" })
    fleet.ready()
    estrange(s, fleet, "n3")
    s:cut("c1", { "n1", "n2" })
    s:run(40)
    assert.equal("connecting", s:eval("c1", "node:status().cluster.state"))
  end)

  -- librdkafka: a client never finds the new cluster behind the address that it was given.
  it_simulates("takes one at a given address after client_timeout, and returns to its own", { size = 3 }, function(s, fleet)
    fleet.add(1, { "n1", "n3" })
    fleet.ready()
    local own = s:eval("c1", ID)
    estrange(s, fleet, "n3")
    s:cut("c1", { "n1", "n2" })
    s:run(9)
    assert.equal(own, s:eval("c1", ID))
    s:run(8)
    assert.equal(s:eval("n3", ID), s:eval("c1", ID))
    local moves = s:eval("c1", "moves")
    s:run(10)
    assert.equal(moves, s:eval("c1", "moves"))
    s:heal("c1", { "n1", "n2" })
    s:run(5)
    assert.equal(own, s:eval("c1", ID))
  end)

  it_simulates("keeps to its own cluster while a member answers, even without a leader", { size = 3 }, function(s, fleet)
    fleet.add(1, { "n1", "n3" })
    fleet.ready()
    local own = s:eval("c1", ID)
    estrange(s, fleet, "n3")
    s:crash("n1")
    s:run(60)
    assert.equal(own, s:eval("c1", ID))
  end)

  it_simulates("goes on at once with a cluster in memory that has started over", { size = 1, in_memory = true }, function(s, fleet)
    fleet.add(1, { "n1" })
    fleet.ready()
    fleet.restart("n1")
    assert.is_true(s:eval("c1", "node:ready(5)"))
    assert.equal(s:eval("n1", ID), s:eval("c1", ID))
  end)
end)

describe("a client that looks for a member:", function()
  -- nats.ws, etcd: the client dials the members' own addresses, which it cannot reach, in place of the balancer.
  -- nats.py: the balancer takes the connection and closes it, since its target is down.
  it_simulates("is served behind a balancer and NAT throughout a rolling restart, and then stays", { size = 5 }, function(s, fleet)
    fleet.balance(fleet.members)
    fleet.add(15, { "lb:9000" })
    s:cut(fleet.clients, fleet.members)
    fleet.ready()
    fleet.each("holt.go(write)")
    for _, member in ipairs(fleet.members) do
      s:run(2)
      fleet.restart(member)
    end
    s:run(2)
    assert.equal(0, fleet.most("failed"))
    assert.is_true(fleet.most("longest") < 1, fleet.most("longest"))
    local moves = fleet.each("moves")
    s:run(20)
    assert.same(moves, fleet.each("moves"))
  end)

  -- Kafka: the client forgets its first address, and all the addresses that it has learnt are gone.
  it_simulates("comes back to the given address after the whole cluster was down", { size = 3 }, function(s, fleet)
    fleet.balance(fleet.members)
    fleet.add(1, { "lb:9000" })
    s:cut("c1", fleet.members)
    fleet.ready()
    for _, step in ipairs({ s.crash, s.restart }) do
      s:run(30)
      for _, member in ipairs(fleet.members) do
        step(s, member)
      end
    end
    assert.is_true(s:eval("c1", "node:ready(5)"))
  end)

  -- kafka-python: one of several hosts behind a name cannot serve.
  it_simulates("leaves a node without a cluster, though it has only one address", { size = 2 }, function(s, fleet)
    s:add({ name = "empty", connect = {}, script = test.write("empty.lua", MEMBER), args = { "3" } })
    fleet.balance({ "n1", "empty" })
    fleet.add(1, { "lb:9000" })
    s:run(0.5)
    assert.matches("'empty' cannot serve", s:eval("c1", "node:status().cluster.problem"))
    assert.is_true(s:eval("c1", "node:ready(3)"))
  end)

  -- grpc-go: an address that drops all packets holds up the others. Kafka: one name is not known.
  it_simulates("does not wait for addresses that give no answer", { size = 3 }, function(s, fleet)
    fleet.add(1, {})
    s:cut("c1", { "n1", "n2" })
    s:eval("c1", "node:disconnect() for _, address in ipairs { ... } do node:connect(address) end", "gone.invalid:7000", s:address("n1"),
      s:address("n2"), s:address("n3"))
    assert.is_true(s:eval("c1", "node:ready(0.5)"))
  end)

  -- nats.py: the balancer takes the connection and says nothing.
  it_simulates("gives up a connection without a greeting, and then tries that address last", { size = 3 }, function(s, fleet)
    fleet.add(1, { "lb:9000", "n1" })
    assert.is_true(s:eval("c1", "node:ready(2)"))
    s:run(2)
    s:crash("n1")
    s:wait_until("another member", function()
      return (s:eval("c1", VIA) or "n1"):match("n[23]")
    end, 1.8)
  end)

  it_simulates("prefers a given address to those that it has learnt", { size = 5 }, function(s, fleet)
    fleet.add(4, { "n1", "n4" })
    fleet.ready()
    s:stop("n1")
    s:run(1)
    fleet.ready()
    assert.same({ "n4", "n4", "n4", "n4" }, fleet.each(VIA))
  end)
end)

describe("a member with far more than its share of clients #slow", function()
  -- nats-server: after a rolling restart one server has two thirds of the clients, and one has none.
  it_simulates("asks a few at a time to move, at no cost to them, until the others have enough", { size = 3 }, function(s, fleet)
    fleet.add(24, { "n1" })
    fleet.ready()
    fleet.each("holt.go(write) got = 0 node:on('news', function() got = got + 1 end) assert(node:flush())")
    s:go("n2", "for _ = 1, 1000 do node:emit('news') holt.sleep(0.02) end")
    local before = fleet.at("n1")
    for _ = 1, 25 do
      s:run(0.9)
      assert.is_true(before - fleet.at("n1") <= 2)
      before = fleet.at("n1")
    end
    assert.is_true(math.min(fleet.at("n2"), fleet.at("n3")) >= 4)
    assert.same({ 0, 1, 1000, -1000 }, { fleet.most("failed"), fleet.most("moves"), fleet.most("got"), fleet.most("-got") })
  end)

  it_simulates("sends no client to a member that the clients cannot reach", { size = 3 }, function(s, fleet)
    fleet.add(16, { "n1" })
    s:cut(fleet.clients, "n3")
    fleet.ready()
    s:run(40)
    local moved = 0
    for _, moves in ipairs(fleet.each("moves")) do
      moved = moved + moves
    end
    assert.is_true(moved >= 4)
    assert.equal(moved, fleet.at("n2"))
  end)

  -- Each client serves 'work', which keeps it busy all the time, and is the only one to serve a subject of its own.
  for _, delay in ipairs({ 0, 0.04 }) do
    it_simulates(("moves clients that serve, and each call runs once (delay %g s)"):format(delay), { size = 3 }, function(s, fleet)
      fleet.add(16, { "n1" })
      fleet.ready()
      fleet.each([[
        ran = 0
        node:serve("work", function() ran = ran + 1 holt.sleep(0.2) return node:call("inner") end)
        node:serve("only." .. node.name, function() ran = ran + 1 return true end)]])
      s:eval("n3", "node:serve('inner', function() return true end)")
      fleet.add(1, { "n2" })
      fleet.ready()
      s:delay(delay)
      s:run(1)
      local callers, sent, ran = { "n1", "n2", "c17" }, 0, 0
      for _, caller in ipairs(callers) do
        s:go(caller, [[
          sent, answered, errors = 0, 0, {}
          local function call(subject)
            sent = sent + 1
            local ok, err = node:call(subject)
            answered, errors[#errors + 1] = answered + (ok and 1 or 0), err and tostring(err)
          end
          for i = 1, 600 do
            holt.go(call, "work")
            holt.go(call, "only.c" .. i % 16 + 1)
            holt.sleep(0.015)
          end]])
      end
      s:run(12)
      for _, caller in ipairs(callers) do
        assert.same({ {}, 1200 }, { s:eval(caller, "errors"), s:eval(caller, "answered") })
        sent = sent + s:eval(caller, "sent")
      end
      for _, count in ipairs(fleet.each("ran or 0")) do
        ran = ran + count
      end
      assert.equal(sent, ran)
      assert.is_true(fleet.at("n1") <= 12)
    end)
  end

  it_simulates("keeps clients whose handlers are at work, and goes on calling them", { size = 2 }, function(s, fleet)
    fleet.add(9, { "n1" })
    fleet.ready()
    fleet.each("node:serve('work', function(seconds) holt.sleep(seconds) return node.name end)")
    s:run(0.5)
    s:eval("n1", "done = 0 for _ = 1, 9 do holt.go(function() assert(node:call('work', 12, { timeout = 20 })) done = done + 1 end) end")
    s:go("n2", "for _ = 1, 90 do assert(node:call('work', 0, { timeout = 0.1 })) holt.sleep(0.1) end done = true")
    s:run(11)
    assert.same({ 0, true }, { fleet.most("moves"), s:eval("n2", "done") })
    s:run(5)
    assert.same({ 9, 1 }, { s:eval("n1", "done"), fleet.most("moves") })
  end)

  for what, code in pairs({
    ["wait for a reply"] = "holt.go(function() node:call('slow', 1, { timeout = 100 }) end)",
    ["are in a loop"] = "holt.go(function() for _ in node:map('large'):pairs() do holt.sleep(100) end end)",
    ["listen to a queue"] = "node:queue('mail'):on('add', function() end)",
  }) do
    it_simulates("keeps the clients that " .. what, { size = 2 }, function(s, fleet)
      s:eval("n1", [[
        node:serve("slow", function() holt.sleep(100) end)
        assert(node:queue("mail"):put(1))
        for i = 1, 10 do assert(node:map("large"):set(i, ("x"):rep(10000))) end]])
      fleet.add(9, { "n1" })
      fleet.ready()
      fleet.each(code)
      s:run(15)
      assert.equal(0, fleet.most("moves"))
    end)
  end
end)
