-- A topology with `authority` gives each node keys with its rules: under `holt up`, in `test.up` and in simulations.
local json = require("holt.json")
local paths = require("holt.util.paths")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local topology = require("holt.topology")

local function write_topology(rule)
  test.write("node.lua", 'node = require("holt").node { cluster = { name = "c", members = 1 } }')
  return test.write("topology.lua", ([[return { script = "node.lua", base_port = %d, authority = %q, nodes = {
    "m", { name = "c", count = 2, client = true, allow = { "use c", %q } } } }]]):format(test.free_port(), test.folder() .. "/own",
    rule or "write of.{name}"))
end

local function write_to(name)
  return ("local ok, err = node:map(%q):set(1, 1) return ok or err.code"):format(name)
end

describe("the keys of a topology", function()
  local function check_rules(s)
    s:add { name = "c3", client = true }
    s:ready()
    assert.is_true(s:eval("c1", write_to("of.c1")))
    assert.is_true(s:eval("c3", write_to("of.c3")))
    assert.equal("denied", s:eval("c2", write_to("of.c1")))
    assert.equal("denied", s:eval("c3", write_to("of.c1")))
  end

  it("hold in a simulation, also for a node that is added", function()
    test.sim("rules", { topology = write_topology(), seeds = 1 }, check_rules)
  end)

  it("hold in the same scenario on real processes #slow", function()
    test.real("rules", { topology = write_topology() }, check_rules)
  end)

  it("give the same run in two processes #slow", function()
    local path = write_topology()
    local function hash()
      local sim = test.holt("sim", "--topology", path, "--seeds=1", "--seconds=" .. seeds.sample_of(60, 12), "--faults=all",
        "--changes=members", "--strict", "--json")
      assert.equal(0, (sim:wait(120)), sim:output())
      assert.is_number(json.decode(sim:output("stdout")).changes.add)
      return assert(sim:output():match('"hash":%s*"(%w+)"'))
    end
    assert.equal(hash(), hash())
  end)

  it("let a simulation skip quiet time", function()
    local report = test.sim.run({ topology = write_topology(), seeds = 1 }, function(s) s:run(86400) end)
    assert.is_nil(report.failure)
    assert.is_true(report.events < 50000)
  end)

  it("hold in test.up, which leaves the topology's folder alone #slow", function()
    local nodes = test.up(write_topology())
    assert.is_true(nodes.c1:eval(write_to("of.c1")))
    assert.equal("denied", nodes.c2:eval(write_to("of.c1")))
    assert.is_nil((paths.read(test.folder() .. "/own/authority.pem")))
  end)

  it("are made by holt up, again only for other rules, and never for a revoked node #slow", function()
    local own = test.folder() .. "/own"
    local function up(rule, awaited)
      local program = test.holt("up", write_topology(rule))
      program:wait_output(awaited or "all 3 nodes are ready")
      program:stop()
      return (paths.read(own .. "/c1.keys"))
    end
    local first = assert(up())
    assert.equal(first, up())
    local changed = up("read x", "previous certificate keeps its rules.*all 3 nodes are ready")
    assert.equal("allow use c;allow read x", require("holt.core").keys_read(changed).certificates[1].rules)
    assert.equal(0, (test.holt("keys", "revoke", "c1", "--dir", own):wait()))
    assert.is_nil(up("read x", "c1 were revoked"))
  end)

  it("are refused with a reason if they cannot be made", function()
    local function problem(authority, ...)
      return select(2, topology.resolve({ script = "s", base_port = 1, authority = authority, nodes = { ... } }, "t")).message
    end
    assert.matches("add authority", problem(nil, { name = "a", deny = { "read x" } }))
    assert.matches("`allow` is empty", problem("k", { name = "a", allow = {} }))
    assert.matches("raed", problem("k", { name = "a", allow = { "raed x" } }))
    assert.matches("one rule", problem("k", { name = "a", allow = { "read x;allow write >" } }))
    assert.matches("leave out the option", problem("k", { name = "a", options = { keys = "a.keys" } }))
    assert.matches("same rules", problem("k", "a#1", { name = "a#2", deny = { "read x" } }))
  end)
end)
