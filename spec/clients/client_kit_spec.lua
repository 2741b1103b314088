-- Clients in topology files, under `holt up`, in the kit and in simulation.
local holt = require("holt")
local keys = require("spec.helper.keys")
local scenarios = require("spec.helper.scenarios")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 3, election_timeout = 0.3 } }
  stock, heard = node:map "stock", {}
  stock:on("insert", function(key) heard[#heard + 1] = key end)
  function via() return node:status().cluster.via end
]]

local function fleet(count)
  return topology.mesh { { name = "w", client = true, count = count }, { name = "m", count = 3 } }
end

describe("a topology file", function()
  local function resolve(nodes, given)
    return topology.resolve({ script = "node.lua", base_port = 7001, nodes = nodes, options = given }, "file")
  end

  it("gives clients no port, and the addresses of all members, each beginning with another one", function()
    local plan = assert(resolve { { name = "w", client = true, count = 2 }, "a", "b" })
    assert.same({ name = "w1", client = true, listen = {}, connect = { "127.0.0.1:7001", "127.0.0.1:7002" } },
      topology.settings(plan, "w1"))
    assert.same({ "127.0.0.1:7002", "127.0.0.1:7001" }, plan.by_name.w2.connect)
    assert.same({ name = "a", listen = { "127.0.0.1:7001" }, connect = {} }, topology.settings(plan, "a"))
  end)

  it("leaves clients out of a shape, and gives each node its folder and keys", function()
    local plan = assert(resolve(topology.ring { "a", { name = "w", client = true, connect = { "b2" } }, { name = "b", count = 2 } },
      { data = "data/{name}", keys = "keys/{name}.pem" }))
    assert.same({ { "127.0.0.1:7002" }, { "127.0.0.1:7001" } }, { plan.by_name.a.connect, plan.by_name.b2.connect })
    assert.same({ "127.0.0.1:7003" }, plan.by_name.w.connect)
    assert.same({ data = "data/b2", keys = "keys/b2.pem" }, plan.by_name.b2.options)
  end)

  it("may have clients alone", function()
    assert(topology.resolve({ script = "node.lua", nodes = { { name = "w", client = true, connect = { "db:7001" } } } }, "file"))
  end)

  it("names each mistake", function()
    for words, nodes in pairs {
      ["'w' is a client, which does not listen"] = { "a", { name = "w", client = true, listen = ":7100" } },
      ["connects to 'w', which is a client"] = { { name = "a", connect = { "w" } }, { name = "w", client = true } },
      ["the client 'w' has no member to dial"] = { { name = "w", client = true } },
      ["two nodes are called 'w2'"] = { "w2", { name = "w", client = true, count = 2 } },
      ["2 nodes 'a' cannot listen at one address"] = { { name = "a", count = 2, listen = ":7100" } },
      ["node 1: option 'count'"] = { { name = "a", count = 0 } },
    } do
      assert.matches(words, select(2, resolve(nodes)).message, 1, true)
    end
  end)
end)

describe("holt up", function()
  it("starts clients after the members, and lets them drain before the members stop", function()
    test.write("node.lua", SCRIPT .. [[
      assert(node:ready(600))
      if node:role() == "client" then
        holt.on_stop(function()
          holt.sleep(0.5)
          print("has written: " .. tostring(stock:set(node.name, 1)))
        end)
        print("is served")
      end]])
    local file = test.write("topology.lua", ([[return { script = "node.lua", base_port = %d,
      nodes = require("holt.topology").mesh { { name = "w", client = true }, { name = "m", count = 3 } } }]]):format(test.free_ports(3)))
    local env = { XDG_RUNTIME_DIR = test.folder() }
    local up = test.holt { env = env, "up", file }
    up:wait_output("w +| is served")
    up:wait_output("w +| ready, as a client")
    assert.equal(0, (test.holt { env = env, "down", file }:wait()))
    assert.equal(0, (up:wait()))
    assert.matches("has written: true", up:output())
  end)
end)

describe("the kit", function()
  it("waits for clients, and cuts them on the ways that they learn, too", function()
    local nodes = test.up { script = test.write("node.lua", SCRIPT), nodes = fleet(1) }
    local late = test.run(nodes.m1.script, { name = "late", client = true, connect = nodes.m1 })
    assert.same({ "client", 3, 0 }, { nodes.w1:eval "node:role(), #node:members(), #node:status().listen" })
    assert.equal("m1", late:eval "via()")

    late:cut({ nodes.m1, nodes.m2 })
    nodes.w1:eval "assert(stock:set('apple', 1))"
    test.settle()
    assert.same({ "m3", { "apple" } }, { late:eval "via(), heard" })

    late:cut()
    test.settle()
    assert.equal("no_quorum", late:eval "select(2, node:barrier(0.5)).code")
    late:heal()
    late:throttle(20000)
    nodes.m3:kill()
    nodes.w1:restart()
    test.settle()
    assert.is_true(late:eval "stock:set('pear', 1)")
    assert.error_matches(function() test.run(nodes.m1.script, { connect = late }) end, "late is a client, which does not listen")
  end)

  it("cuts one of two clients that share their keys #slow", function()
    local authority = keys.authority()
    for _, name in ipairs { "m1", "m2", "m3" } do
      authority:issue(name)
    end
    local nodes = test.up { script = test.write("node.lua", SCRIPT), options = { keys = authority.folder .. "/{name}.pem" },
      nodes = topology.mesh {
        { name = "m", count = 3 },
        { name = "w#", count = 2, client = true, options = { keys = authority:issue("w") } },
      } }
    nodes["w#1"]:cut()
    assert.is_true(nodes["w#2"]:eval "stock:set('apple', 1)")
    assert.is_nil((nodes["w#1"]:eval "stock:get('apple', { timeout = 0.5, try = true })"))
    nodes["w#1"]:heal()
    test.settle()
    nodes["w#1"]:wait_for "heard[1]" -- its listeners catch up a round trip after it is served again
    assert.same({ "apple" }, nodes["w#1"]:eval "heard")
  end)

  it("settles a client that the spec has made, and closes it", function()
    local nodes = test.up { script = test.write("node.lua", SCRIPT), nodes = topology.mesh { { name = "m", count = 3 } } }
    local client, heard = holt.node { name = "own", cluster = { name = "shop", client = true }, connect = nodes.m1:address() }, {}
    client:map("stock"):on("insert", function(key) heard[#heard + 1] = key end)
    test.settle()
    nodes.m2:delay(0.1)
    nodes.m3:eval "assert(stock:set('apple', 1))"
    test.settle()
    assert.same({ "apple" }, heard)
  end)
end)

describe("the simulation", function()
  it("has clients, which move to members that they were not given #slow", function()
    scenarios.passes(SCRIPT, { clients = 2 }, function(s)
      s:ready()
      assert.same({ "n1", "n2", "n3", "c1", "c2" }, s.nodes)
      assert.equal("c3", s:add { client = true, connect = { "n2" } })
      s:add { name = "w#1", client = true }
      s:ready()
      s:remove("c1")
      s:crash("n2")
      assert.is_true(s:eval("c3", "stock:set('apple', 1)"))
      assert.same({ "client", 3, 0 }, { s:eval("c3", "node:role(), #node:members(), #node:status().listen") })
    end)
  end)

  it("draws faults for clients and for members #slow", function()
    local is_struck = {}
    scenarios.passes(SCRIPT, { clients = 9, faults = { "crash", every = 0.5 }, seeds = seeds.count(3) }, function(s)
      for _ = 1, 200 do
        s:run(0.1)
        for _, name in ipairs(s.nodes) do
          is_struck[name:sub(1, 1)] = is_struck[name:sub(1, 1)] or s:state(name) == "down"
        end
      end
    end)
    assert.same({ c = true, n = true }, is_struck)
  end)
end)
