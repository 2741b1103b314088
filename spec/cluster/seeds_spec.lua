-- An empty node tries its seeds before it begins a cluster.
-- Tags: sample=3
local test = require("holt.test")
local topology = require("holt.topology")

local WARNING = "begins a new cluster"

local function member(count)
  return test.write(("member%d.lua"):format(count), ('node = require("holt").node { cluster = { members = %d } }'):format(count))
end

local function simulate(count, nodes, f)
  test.sim("seeds", { script = member(count), nodes = nodes, seeds = 2 }, f)
end

-- Each node gets the next number of one counter.
local function assert_one_cluster(s)
  for i, name in ipairs(s.nodes) do
    assert.equal(i, s:eval(name, "assert(node:ready(60)) return (assert(node:counter('invoices'):add(1)))"))
    assert.not_matches(WARNING, s:output(name))
  end
end

local function problem(s, name)
  return s:eval(name, "node:status().cluster.problem")
end

describe("an empty node", function()
  for _, count in ipairs({ 1, 3 }) do
    it(("joins with three others that could begin by themselves, with members = %d, though their seed is frozen"):format(count), function()
      simulate(count, count, function(s)
        s:ready()
        s:pause("n1", 20)
        s:add({ name = "a", connect = { "n1" } })
        s:add({ name = "b", connect = { "a" } })
        s:add({ name = "c", connect = { "b" } })
        s:add({ name = "d", connect = { "c" } })
        s:run(15)
        assert.matches(s:address("n1") .. " has not answered", problem(s, "a"), 1, true)
        assert.matches("node 'a' still tries", problem(s, "d"))
        assert.matches("begins no cluster yet", s:output("a"))
        s:run(5)
        assert_one_cluster(s)
      end)
    end)

    for _, shape in ipairs({ "chain", "ring", "star", "mesh" }) do
      it(("makes one cluster with the others of a %s of six, with members = %d"):format(shape, count), function()
        simulate(count, topology[shape]({ "a", "b", "c", "d", "e", "f" }), assert_one_cluster)
      end)
    end
  end

  it("joins with two others that have pledged with it, once its frozen seed wakes", function()
    simulate(3, 3, function(s)
      s:ready()
      s:pause("n1", 10)
      s:add({ name = "a", connect = { "n1" } })
      s:add({ name = "b", connect = { "a" } })
      s:add({ name = "c", connect = { "a" } })
      s:run(9)
      assert.matches("node 'a' still tries", problem(s, "c"))
      s:run(1)
      assert_one_cluster(s)
    end)
  end)

  it("joins though its script computes before it names the seed", function()
    local first = test.start({ name = "n1", file = member(1) })
    first:eval("assert(node:ready(30)) assert(node:counter('invoices'):add(1))")
    local second = test.start({ name = "n2", args = { first:address() }, script = [[
      node = require("holt").node { cluster = { members = 1 } }
      local began = os.clock()
      repeat until os.clock() > began + 0.2
      node:connect(...)]] })
    assert.equal(2, second:eval("assert(node:ready(30)) return (node:counter('invoices'):add(1))"))
  end)

  it("joins a seed that restarts", function()
    simulate(1, 1, function(s)
      s:ready()
      s:stop("n1")
      s:add({ name = "a", connect = { "n1" } })
      s:run(2)
      assert.matches("no node answers at " .. s:address("n1"), problem(s, "a"), 1, true)
      s:restart("n1")
      assert_one_cluster(s)
    end)
  end)

  it("begins in time for its first write with begin_alone if its seed stays down, warns, and reports the other cluster later", function()
    simulate(1, 1, function(s)
      s:ready()
      s:stop("n1")
      s:add({ name = "a", connect = { "n1" }, options = { begin_alone = true } })
      assert.equal(1, s:eval("a", "(assert(node:counter('invoices'):add(1)))"))
      assert.matches(WARNING .. " 'default', although no node answers at " .. s:address("n1"), s:output("a"), 1, true)
      s:restart("n1")
      s:wait_output("a", "belongs to another cluster", 60)
      s:wait_output("n1", "belongs to another cluster", 60)
    end)
  end)

  it("waits for a seed that stays down, with join_only", function()
    simulate(1, 1, function(s)
      s:ready()
      s:stop("n1")
      s:add({ name = "a", connect = { "n1" }, options = { join_only = true } })
      s:run(30)
      assert.matches("it can only join", problem(s, "a"))
      s:restart("n1")
      assert_one_cluster(s)
    end)
  end)

  it("waits while its seed refuses it, until the script closes that peer", function()
    simulate(1, 1, function(s)
      local script = test.write("secret.lua", 'node = require("holt").node { cluster = { members = 1, secret = ("s"):rep(32) } }')
      s:add({ name = "a", script = script, connect = { "n1" } })
      s:run(30)
      assert.matches("is refused (wrong_secret)", problem(s, "a"), 1, true)
      assert.is_true(s:eval("a", "node:peers()[1]:close() return node:ready(2)"))
    end)
  end)

  it("begins at once beside a node without a cluster, and says so", function()
    local hub = { name = "hub", script = test.write("hub.lua", 'require("holt").node {}') }
    simulate(1, { hub, { name = "a", connect = { "hub" } } }, function(s)
      assert.is_true(s:eval("a", "node:ready(2)"))
      assert.matches(WARNING .. " 'default', because no node that it dials is a member", s:output("a"))
    end)
  end)

  it("begins at once if it dials only itself", function()
    simulate(1, { { name = "a", connect = { "a" } } }, function(s)
      assert.is_true(s:eval("a", "node:ready(2)"))
      assert.not_matches("warning", s:output("a"))
    end)
  end)
end)
