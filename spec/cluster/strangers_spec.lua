-- Nodes that must not become voters by accident: a stranger at a member's address, and a one-off script.
-- Tags: sample=4
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local MEMBER = "node = require('holt').node { cluster = { members = 3 } }"
local STAYS_OUT = "stays out of the cluster 'default'"

local function script_of(cluster)
  return ("node = require('holt').node { cluster = { %s } }"):format(cluster)
end

local function cluster_of(node)
  return (node:eval("assert(node:ready(20)) return node:status().cluster.id", 30))
end

describe("an empty node at the address of a stopped member", function()
  -- Returns two members, and the address of the third, which neither has in `connect`.
  local function lose_third()
    local n1 = test.start { name = "n1", script = MEMBER }
    local n2 = test.start { name = "n2", script = MEMBER, connect = { n1 } }
    local n3 = test.start { name = "n3", script = MEMBER, connect = { n1 } }
    cluster_of(n3)
    n1:wait_for("#node:members() == 3 and node:barrier() and node:members()[3].address ~= nil")
    local address = n3:address()
    n3:kill()
    return n1, n2, address
  end

  local function start_at(address, name, cluster, connect)
    return test.start { name = name, script = script_of(cluster), listen = address, connect = connect, flags = { "--log-level", "info" } }
  end

  local function await_dial(node)
    node:wait_for(("(node:status().cluster.problem or ''):find(%q) ~= nil"):format(STAYS_OUT))
  end

  it("stays out, and begins a cluster of its own with a node that dials it", function()
    local n1, _, address = lose_third()
    local a = start_at(address, "a", "members = 2")
    await_dial(a)
    local b = test.start { name = "b", script = script_of("members = 2"), connect = { a } }
    assert.equal(cluster_of(a), cluster_of(b))
    assert.not_equal(cluster_of(n1), cluster_of(a))
    assert.equal(3, (n1:eval("return #node:members()")))
    assert.matches(STAYS_OUT, a:output(), 1, true)
  end)

  it("joins once it dials a member, and logs why", function()
    local n1, _, address = lose_third()
    local a = start_at(address, "a", "join = {}")
    await_dial(a)
    a:eval(("assert(node:connect(%q))"):format(n1:address()))
    local id = cluster_of(n1)
    assert.equal(id, cluster_of(a))
    assert.matches(id .. ", because its `connect` leads to the member 'n1'", a:output(), 1, true)
  end)

  it("joins once a member connects to it", function()
    local n1, n2, address = lose_third()
    local a = start_at(address, "a", "join = {}")
    await_dial(a)
    n2:eval(("assert(node:connect(%q))"):format(address))
    assert.equal(cluster_of(n1), cluster_of(a))
    assert.matches("because the `connect` of the member 'n2' leads to this node", a:output(), 1, true)
  end)

  it("joins if it has the member's name, also after a stranger", function()
    local n1, _, address = lose_third()
    local a = start_at(address, "a", "join = {}")
    await_dial(a)
    a:kill()
    local n3 = test.start { name = "n3", script = MEMBER, listen = address }
    assert.equal(cluster_of(n1), cluster_of(n3))
  end)
end)

describe("a one-off script", function()
  local function scenario(f)
    test.sim("one-off", { script = test.write("node.lua", script_of("members = 1")), nodes = 1, seeds = 1 }, f)
  end

  -- The machine "box" runs a node of its own, and beside it the node `script`, which gets no name from the simulation.
  local function join(s, options, cluster)
    s:ready()
    s:add { name = "box", script = test.write("box.lua", "require('holt').node {}"), connect = {} }
    return s:eval("box", function(given, of_cluster)
      require("holt.node.config").set_layer("flags", {})
      given.cluster = of_cluster
      local script = require("holt").node(given)
      assert(script:ready(10))
      return script:role()
    end, options, { join = s:address("n1"), voter = cluster.voter, can_lead = cluster.can_lead })
  end

  local function member_count(s)
    return s:eval("n1", "#node:members()")
  end

  it("has no vote, says so, and is removed after its crash", function()
    scenario(function(s)
      assert.equal("learner", join(s, {}, {}))
      assert.matches("without a vote", s:output("box"))
      s:run(100)
      assert.equal(2, member_count(s))
      s:crash("box")
      assert.is_true(s:eval("n1", "node:map('stock'):set('fig', 1) ~= nil"))
      s:restart("n1")
      s:run(35)
      assert.equal(1, member_count(s))
    end)
  end)

  for what, case in pairs {
    ["voter = true"] = { {}, { voter = true } },
    ["a name"] = { { name = "report" }, {} },
    ["an address"] = { { listen = ":7001" }, {} },
    ["a data folder"] = { { data = "other" }, {} },
  } do
    it("is a voter with " .. what, function()
      scenario(function(s) assert.equal("follower", join(s, table.unpack(case))) end)
    end)
  end

  for what, options in pairs { ["a name"] = { name = "report" }, ["a data folder"] = { data = "other" } } do
    it(("is not mistaken for a learner with %s, which stays a member"):format(what), function()
      scenario(function(s)
        assert.equal("learner", join(s, options, { voter = false, can_lead = false }))
        s:crash("box")
        s:run(100)
        assert.equal(2, member_count(s))
      end)
    end)
  end

  it("is a voter with the transport memory", function()
    local program = test.holt("run", test.write("both.lua", [[
      local holt = require "holt"
      local first = holt.node { transport = "memory", listen = "first", cluster = { members = 1 } }
      assert(first:ready(10))
      local second = holt.node { transport = "memory", cluster = { join = "first" } }
      assert(second:ready(10))
      print(second:role())
      os.exit(0)
    ]]))
    assert.equal(0, (program:wait()))
    assert.equal("follower", program:output("stdout"))
  end)
end)

describe("drawn strangers and one-off scripts", function()
  for _, kind in ipairs { "stranger", "one_off" } do
    it(("leave a cluster unharmed under faults, and repeat exactly (%s)"):format(kind), function()
      local given = { script = test.write("node.lua", MEMBER), changes = { "add", kind }, faults = "all", strict = true,
        seeds = seeds.count(2) }
      local report = test.sim.run(given, function(s) s:run(40) end)
      assert(not report.failure, report.failure and report.failure.text)
      assert.is_true(report.changes[kind] > 0)
    end)
  end

  it("reach a cluster with a name, a channel and a secret", function()
    local source = "require('holt').node { channel = 'c', secret = ('s'):rep(32), cluster = { name = 'shop', members = 3 } }"
    test.sim("visits", { script = test.write("node.lua", source), changes = { "one_off", every = 1 }, seeds = 1 }, function(s)
      s:wait_until("the script has joined", function() return s:eval("n1", "#node:members()") == 4 end, 10)
    end)
  end)
end)
