-- The link of a client: its one peer, refusals and back-off; and what a member keeps of it.
-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local function address_of(node)
  return node:status().listen[1]
end

-- A client that need not become ready.
local function dialler(connect, name)
  local settings = { name = "spec", client = true, election_timeout = 1 }
  return cluster.node({ name = name, connect = connect, cluster = settings, backoff_min = 0.02, backoff_max = 0.4 })
end

-- A cluster of one member with these options.
local function lone_member(options)
  options.name, options.listen = "m", "links-m"
  options.cluster = { name = "spec", members = 1, election_timeout = 0.2, heartbeat = 0.02 }
  local member = cluster.node(options)
  assert(member:ready(PATIENCE))
  return member
end

local function clients_at(member)
  local names = {}
  for _, peer in ipairs(member:peers()) do
    names[#names + 1] = peer.is_client and peer.name or nil
  end
  return names
end

local function numbers(count)
  local list = {}
  for i = 1, count do
    list[i] = i
  end
  return list
end

describe("the link of a client", function()
  cluster.guard(before_each, after_each)

  it("has one peer, which takes the name and address of each member", function()
    local members = cluster.start(3)
    local client = cluster.client("c", 1)
    local peer, first = client:peers()[1], address_of(members[1])
    local told = cluster.record(peer.events, { "initialized", "close" })
    assert.equal(peer, client:connect("links-nobody"))
    assert.same({ "n1", first }, { peer.name, peer.address })
    members[1]:close()
    cluster.expect({ "initialized" }, told)
    local member = peer.name == "n2" and members[2] or members[3]
    assert.same({ member.name, address_of(member), 1 }, { peer.name, peer.address, #client:peers() })
  end)

  for how, stop in pairs({ ["node:disconnect"] = "node:disconnect()", ["peer:close"] = "node:peers()[1]:close()" }) do
    it("ends with " .. how .. ", and begins anew with connect", function()
      local script = test.write("node.lua", "node = require('holt').node { cluster = { members = 3 } }")
      test.sim(how, { script = script, nodes = 3, clients = 1, seeds = 1 }, function(s)
        local KNOWS_IT = "for _, peer in ipairs(node:peers()) do if peer.is_client then return true end end return false"
        s:ready()
        assert.equal("n1", s:eval("c1", "node:status().cluster.via"))
        assert.is_true(s:eval("n1", KNOWS_IT))
        s:eval("c1", stop)
        s:run(0.5) -- sooner than without a goodbye
        assert.is_false(s:eval("n1", KNOWS_IT))
        assert.matches("knows no member", s:eval("c1", "select(2, node:ready(0.1)).message"))
        s:eval("c1", "node:connect(...) assert(node:counter('n'):add(1))", s:address("n3"))
        assert.same({ "n3", 1 }, { s:eval("c1", "node:status().cluster.via, #node:peers()") })
      end)
    end)
  end

  it("tries each address once before it waits, and gives up after `attempts`", function()
    local client, tried, delays = dialler(), {}, {}
    local peer = client:connect("links-a", { attempts = 6 })
    client:connect("links-b")
    client:connect("links-c")
    peer:on("backoff", function(_, delay, err)
      tried[#tried + 1], delays[#delays + 1] = err.message:match("links%-%a"), delay
    end)
    cluster.expect({ "close" }, cluster.record(peer.events, { "close" }))
    assert.same({ "links-a", "links-b", "links-c", "links-a", "links-b", "links-c" }, { table.unpack(tried, 1, 6) })
    assert.same({ 0, 0, 0, 0 }, { delays[1], delays[2], delays[4], delays[5] })
  end)

  it("tells once for each address why it is refused, and waits long when all refuse", function()
    local plain = cluster.node({ name = "plain", listen = "links-plain" })
    local other = cluster.node({ name = "other", listen = "links-other", channel = "other" })
    plain.events:on("error", function() end)
    other.events:on("error", function() end)
    local client, told, waits = dialler({ "links-plain", "links-other" }, "c"), {}, {}
    client.events:on("error", function(err)
      told[err.code] = (told[err.code] or "") .. err.message
    end)
    client:peers()[1]:on("backoff", function(_, delay)
      waits[#waits + 1] = delay > 0 and delay or nil
    end)
    test.wait_until("two rounds", function()
      return #waits >= 2
    end)
    assert.matches("^node 'plain' takes no clients: [^;]*; connect the client 'c' to a member$", told.unsupported)
    assert.equal(1, select(2, told.wrong_channel:gsub("give both the same channel", "")))
    assert(math.min(waits[1], waits[2]) >= 0.2, "it waited less than half of backoff_max")
  end)

  it("loses and repeats no event when its member closes", function()
    local members = cluster.start(3)
    local client, far = cluster.client("c", 1), cluster.node({ name = "far", connect = address_of(members[3]) })
    local up, down, count = {}, {}, 300
    far:on("up", function(i)
      up[#up + 1] = i
    end)
    client:on("down", function(i)
      down[#down + 1] = i
    end)
    assert(far:flush())
    assert(client:flush())
    local closing
    for i = 1, count do
      assert(client:emit("up", i))
      assert(far:emit("down", i))
      closing = closing or i == 50 and holt.go(members[1].close, members[1])
      holt.sleep(0.001)
    end
    assert.same({ true, true }, { closing:join() })
    test.wait_until("all events", function()
      return #up >= count and #down >= count
    end)
    assert.same({ numbers(count), numbers(count) }, { up, down })
  end)

  it("stays up while the client only emits, and its member has nothing to say", function()
    local script = test.write("node.lua", [[
      holt = require "holt"
      node = holt.node { ack_interval = 60, cluster = { members = 1, election_timeout = 0.2, heartbeat = 0.02 } }
      if node.name == "n1" then node:on("tick", function() end) end]])
    test.sim("a client that only emits", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "for _ = 1, 200 do assert(node:emit('tick')) holt.sleep(0.02) end") -- ten times as long as it bears silence
      assert.equal(1, s:eval("c1", "node:peers()[1]:status().connects"))
    end)
  end)

  it("carries a journal on through a move", function()
    local folder = test.folder()
    local members = cluster.start(3, nil, folder)
    local client = cluster.client("c", 1, { data = folder .. "/c" })
    local logs, at_member, at_client = {}, {}, {}
    local log = client:journal("orders")
    log:on("down", function(i)
      at_client[#at_client + 1] = tonumber(i)
    end)
    for i, member in ipairs(members) do -- later than the client's greeting
      logs[i] = member:journal("orders")
    end
    logs[3]:on("up", function(i)
      at_member[#at_member + 1] = tonumber(i)
    end)
    for i = 1, 20 do
      assert(log:emit("up", tostring(i)))
      assert(logs[3]:emit("down", tostring(i)))
      if i == 10 then
        test.wait_until("the first half", function()
          return #at_member == 10 and #at_client == 10
        end)
        members[1]:close()
      end
    end
    test.wait_until("all entries", function()
      return #at_member >= 20 and #at_client >= 20
    end)
    assert.same({ numbers(20), numbers(20) }, { at_member, at_client })
  end)
end)

describe("a member", function()
  cluster.guard(before_each, after_each)

  it("counts clients for max_clients and not for max_peers, and sends one too many on", function()
    local member = lone_member({ max_peers = 1, max_clients = 2 })
    local errors = cluster.record(member.events, { "error" })
    assert(cluster.node({ connect = "links-m" }):ready(PATIENCE))
    local first = dialler("links-m")
    assert(first:ready(PATIENCE))
    assert(dialler("links-m"):ready(PATIENCE))
    local third = dialler("links-m")
    test.wait_until("the refusal", function()
      return select(2, third:ready(0.05)).message:find("member 'm' has reached its limit of 2 clients; raise its max_clients")
    end)
    local limits = member:status().limits
    assert.same({ 1, 2, 2, true }, { limits.peers.used, limits.clients.used, limits.clients.max, limits.clients.reached > 0 })
    assert.equal(1, #errors)
    first:close()
    assert(third:ready(PATIENCE))
  end)

  it("lets more in at its door than other nodes do, unless that is set", function()
    local limits = lone_member({ handshake_rate = 1000 }):status().limits
    assert.same({ 1000, 2000 }, { limits.handshake_rate.max, limits.handshake_rate_per_host.max })
    assert(limits.connections.max > limits.clients.max + limits.peers.max)
    assert.equal(500, cluster.node({}):status().limits.handshake_rate_per_host.max)
  end)

  it("neither waits for an absent client nor reports a loss", function()
    local member = lone_member({ overflow = "wait", buffer_max = 1, drain_timeout = 60 })
    local dropped = cluster.record(member.events, { "dropped" })
    local client = dialler("links-m", "c")
    client:on("news", function() end)
    assert(client:ready(PATIENCE))
    assert(client:flush())
    client:connect("links-m", { attempts = 1 })
    assert(member:emit("news", 0))
    core.node_peer_reset(client, client:peers()[1].number)
    test.wait_until("the loss of the link", function()
      return member:status().limits.clients.used == 0
    end)
    assert.same({ "c" }, clients_at(member))
    for i = 1, 10 do
      assert(member:emit("news", i))
    end
    assert.same({ true }, { member:close() })
    assert.same({}, dropped)
  end)

  it("takes a client under the name of a peer that has gone, and the other way round", function()
    local member = lone_member({})
    for i, is_client in ipairs({ false, true, false }) do
      local node = is_client and dialler("links-m", "x") or cluster.node({ name = "x", connect = "links-m" })
      local heard = cluster.record(node, { "news" })
      assert(node:ready(PATIENCE))
      assert(node:flush())
      assert(member:emit("news", i))
      cluster.expect({ "news " .. i }, heard)
      assert.same({ 1, is_client }, { #member:peers(), member:peers()[1].is_client })
      node:close()
    end
  end)

  it("refuses a client with the name of a node that it dials", function()
    local member, node = lone_member({}), cluster.node({ name = "x", listen = "links-x" })
    member.events:on("error", function() end)
    member:connect("links-x")
    assert(member:flush())
    node:close()
    local client = dialler("links-m", "x")
    client.events:on("error", function() end)
    test.wait_until("the refusal", function()
      return select(2, client:ready(0.05)).message:find("give the client a name of its own")
    end)
  end)
end)

describe("a client in a process of its own", function()
  local CLIENT = 'node = require("holt").node { cluster = { name = "spec", client = true } }'
  local MEMBER = 'node = require("holt").node { cluster = { name = "spec", members = COUNT, election_timeout = 0.3, heartbeat = 0.03 } }'

  it("does not listen, and says where the address came from", function()
    local script = test.write("client.lua", CLIENT)
    for from, command in pairs({
      ["the flag --listen"] = { "run", script, "--listen=127.0.0.1:0" },
      ["the variable HOLT_LISTEN"] = { "run", script, env = { HOLT_LISTEN = "127.0.0.1:0" } },
    }) do
      local run = test.holt(command)
      assert.not_equal(0, run:wait())
      assert.matches("a client does not listen: leave out " .. from, run:output(), 1, true)
    end
  end)

  it("logs one line for a move, with a secret, also after a reload #slow", function()
    local members, env = {}, { HOLT_SECRET = "a secret of the whole cluster" }
    for i = 1, 3 do
      members[i] = test.start({ name = "m" .. i, script = MEMBER:gsub("COUNT", 3), connect = { table.unpack(members) }, env = env })
    end
    local script = CLIENT .. ("\nnode:connect(%q)"):format(members[1]:address())
    local client = test.start({ name = "c", script = script, listen = false, env = env, flags = { "--log-level=info" } })
    client:wait_for("node:ready() and #node:members() == 3")
    assert.equal(0, client:holt("reload"):wait())
    members[1]:kill()
    client:wait_output("c: moved from m1 to m[23] at 127.0.0.1:%d+: ")
    assert.equal(1, client:eval("node:counter('n'):add(1)"))
    assert.equal(1, client:eval("#node:peers()"))
    assert.not_matches("is down", client:output())
  end)
end)
