-- Nodes that dial a host name with several addresses, each on a machine of its own.
local lan = require("spec.helper.lan")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { %s }
  heard, connected = {}, 0
  node:on("hello", function(from) heard[#heard + 1] = from table.sort(heard) end)
  node.events:on("peer_connected", function() connected = connected + 1 end)]]
local DIALS = "connect = 'nodes.test:7001', backoff_min = 600, backoff_max = 600" -- Only a new look-up leads to another attempt.

describe("behind one host name,", function()
  if not lan.is_possible() then
    return pending(lan.LACK)
  end
  local network, machines

  local function make_machines(count)
    network, machines = lan.new(), {}
    for i = 1, count do
      machines[i] = network:machine()
    end
  end

  local function publish(list)
    network:set_names({ ["nodes.test"] = list })
  end

  local function start(i, options, name)
    return test.start({ name = name or "n" .. i, prefix = machines[i].prefix, script = SCRIPT:format(options),
      listen = not name and "0.0.0.0:7001", flags = { "--insecure" } })
  end

  local function start_all(options)
    local nodes = {}
    for i in ipairs(machines) do
      nodes[i] = start(i, options)
    end
    return nodes
  end

  local function wait_neighbours(node, count)
    node:wait_for(([[local names, count = {}, 0
      for _, peer in ipairs(node:status().peers) do
        if peer.up and not names[peer.name] then names[peer.name], count = true, count + 1 end
      end
      return count == %d]]):format(count))
  end

  it("nodes form one graph, though the name appears late and has only some of them at first #slow", function()
    make_machines(4)
    local nodes = start_all(DIALS)
    nodes[1]:wait_for("node:status().peers[1].problem")
    publish({ machines[1] })
    nodes[1]:wait_for("node:ready(0)")
    publish(machines)
    for _, node in ipairs(nodes) do
      wait_neighbours(node, 3)
    end
    nodes[1]:kill()
    nodes[2]:eval("node:emit('hello', 'n2')")
    assert.same({ "n2" }, nodes[4]:wait_for("heard[1] and heard"))
  end)

  it("an event from before the first link arrives, though the name leads to the node itself first", function()
    make_machines(2)
    publish(machines)
    local first = start(1, DIALS)
    first:wait_for("node:ready(0)")
    first:eval("node:emit('hello', 'early')")
    assert.same({ "early" }, start(2, ""):wait_for("heard[1] and heard"))
  end)

  it("a full buffer for a node that is away is reported, though the name also leads to the node itself", function()
    local EMIT = "for _ = 1, 9 do node:emit('hello', 'x') end local _, err = node:emit('hello', 'x') return err and err.code or 'sent'"
    make_machines(2)
    publish({ machines[1], { ip = "::1" } })
    local alone = start(1, DIALS .. ", buffer_max = 5, overflow = 'error'")
    alone:wait_for("node:ready(0)")
    assert.equal("sent", alone:eval(EMIT))
    alone:stop()
    publish(machines)
    local first = start(1, DIALS .. ", buffer_max = 5, overflow = 'error'")
    first:wait_for("node:ready(0)")
    assert.equal("buffer_full", first:eval(EMIT))
  end)

  it("a node with several addresses is one peer, and an address without a node is none", function()
    make_machines(2)
    local hub = start(1, "")
    publish({ machines[1], { ip = "127.0.0.2" }, { ip = "::1" }, machines[2] })
    local node = test.start({ name = "node", prefix = machines[1].prefix, listen = "127.0.0.1:7002", script = SCRIPT:format(DIALS) })
    node:wait_for("node:ready(0) and connected > 0")
    assert.same({ 1, 1 }, node:eval("{ #node:peers(), connected }"))
    assert.equal(1, hub:eval("#node:peers()"))
    assert.not_matches("warning: node:", node:output())
    assert.not_matches("warning: n1:", hub:output())
  end)

  it("a node that does not listen keeps one link; closing the peer of the name ends all its links", function()
    make_machines(3)
    publish({ machines[1], machines[2] })
    start(1, "")
    start(2, "")
    local leaf, relay = start(3, DIALS, "leaf"), start(3, DIALS)
    wait_neighbours(relay, 2)
    leaf:wait_for("node:ready(0)")
    assert.equal(1, leaf:eval("#node:peers()"))
    relay:eval("node:connect('nodes.test:7001'):close()")
    relay:wait_for("#node:peers() == 0")
  end)

  for _, members in ipairs({ 1, 3, 5 }) do
    it(("five empty nodes with members = %d make one cluster, which a client finds #slow"):format(members), function()
      make_machines(5)
      local client = start(1, "connect = 'nodes.test:7001', cluster = { client = true }", "client")
      publish(machines)
      local nodes = start_all(("%s, cluster = { members = %d }"):format(DIALS, members))
      table.insert(nodes, client)
      for i, node in ipairs(nodes) do
        node:wait_for("node:ready(0)")
        assert.equal(i, node:eval("assert(node:counter('invoices'):add(1, { timeout = 30 }))"))
      end
    end)
  end

  -- goakt 1265: each pod finds only itself, and never asks again.
  it("two clusters that began while the name had only one of them report each other", function()
    make_machines(2)
    local nodes = {}
    publish({ { ip = "127.0.0.1" } })
    for i = 1, 2 do
      nodes[i] = start(i, DIALS .. ", cluster = { members = 1 }")
      nodes[i]:wait_for("node:ready(0)")
    end
    publish(machines)
    nodes[1]:wait_output("node 'n2' belongs to another cluster")
    nodes[2]:wait_output("node 'n1' belongs to another cluster")
  end)
end)
