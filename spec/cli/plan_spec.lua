-- One plan for a topology file: what it has, who evaluates the file, and what a node takes from it.
-- Tags: sample=2
local json = require("holt.json")
local test = require("holt.test")
local topology = require("holt.topology")

local function plan_of(nodes, options)
  return assert(require("holt.topology.plan").of({ script = "n.lua", base_port = 7001, nodes = nodes, options = options }, "file"))
end

local function write_topology(fields, script, before)
  test.write("node.lua", script or 'node = require("holt").node {}')
  local text = "%s return { script = 'node.lua', base_port = %d, %s }"
  return test.write("topology.lua", text:format(before or "", test.free_ports(6), fields))
end

-- Runs the node `a` of a file to its end.
local function run(file, env, ...)
  local program = test.holt({ env = env, "run", test.folder() .. "/node.lua", "--topology", file, "--name", "a", ... })
  assert.equal(0, (program:wait()), program:output())
  return program:output("stdout"), program:output("stderr")
end

local function eval(name, code)
  local program = test.holt("eval", code, "--json", "--node", name)
  assert.equal(0, (program:wait()), program:output())
  return json.decode(program:output("stdout"))
end

describe("the links of a plan", function()
  it("add those of the shape, of the row and of the option, each once", function()
    local plan = plan_of(topology.chain({ { name = "a", connect = { "b", "office:7100" } }, "b", "c" }), { connect = "c" })
    assert.same({ "127.0.0.1:7002", "office:7100", "127.0.0.1:7003" }, plan.by_name.a.connect)
    assert.same({ "127.0.0.1:7003" }, plan.by_name.b.connect)
    assert.same({}, plan.by_name.c.connect)
    assert.same({}, plan.warnings)
  end)

  it("leave out an added entry that cannot be dialled, with a warning", function()
    for _, entry in ipairs({ "gone", "till", "office:port", 7 }) do
      local plan = plan_of(topology.mesh({ { name = "a", connect = { entry } }, "b", { name = "till", client = true } }))
      assert.same({ "127.0.0.1:7002" }, plan.by_name.a.connect)
      assert.matches(("node 'a' leaves out its link to '%s'"):format(entry), plan.warnings[1], 1, true)
    end
  end)

  it("quote no password of an entry that they leave out", function()
    local plan = plan_of(topology.mesh({ { name = "a", connect = { "wss://me:secret@office/holt", "me:secret@office:1" } }, "b" }))
    assert.not_matches("secret", plan.warnings[2])
    assert.matches("its link to 'wss://office/holt'", plan.warnings[1], 1, true)
  end)

  it("warn of the options that a row's fields replace", function()
    local plan = plan_of({ "a" }, { listen = ":9000" })
    assert.same({ "127.0.0.1:7001" }, topology.settings(plan, "a").listen)
    assert.matches("leaves out the option 'listen'", plan.warnings[1])
  end)
end)

describe("the cluster of a row", function()
  local SHARED = { name = "shop", members = 3 }

  it("is merged over the file's", function()
    local plan = plan_of({ { name = "a", options = { cluster = { priority = 5 } } } }, { cluster = SHARED })
    assert.same({ name = "shop", members = 3, priority = 5 }, plan.by_name.a.options.cluster)
  end)

  it("replaces the file's if it is whole, or if the node begins no cluster", function()
    for _, row in ipairs({
      { options = { cluster = { members = 1 } } },
      { options = { cluster = { join = ":1" } } },
      { options = { cluster = { client = true } } },
      { options = { cluster = { heartbeat = 1 }, join_only = true } },
      { options = { cluster = { heartbeat = 1 } }, client = true },
    }) do
      row.name = "b"
      assert.same(row.options.cluster, plan_of({ "a", row }, { cluster = SHARED }).by_name.b.options.cluster)
    end
  end)

  it("replaces the file's if a flag makes the node join_only", function()
    local file = write_topology([[options = { cluster = { name = "shop", members = 1 } },
      nodes = { { name = "a", options = { cluster = { priority = 5 } } } }]],
      'local holt = require "holt"; print(holt.node {}:settings().cluster.value.name); holt.exit(0)')
    assert.equal("shop", (run(file)))
    assert.equal("nil", (run(file, {}, "--join-only")))
  end)
end)

describe("holt run --topology", function()
  local ECHO = 'print(os.getenv "CURRENCY", os.getenv "HOLT_PLAN", ...)'

  it("lets the process's variables and arguments win over the row's", function()
    local file = write_topology('nodes = { "a" }, args = { "demo" }, env = { CURRENCY = "XTS", OTHER = "1" }', ECHO)
    assert.equal("XTS\tnil\tdemo", (run(file)))
    assert.equal("EUR\tnil\tlive", (run(file, { CURRENCY = "EUR" }, "--", "live")))
    assert.equal("XTS\tnil", (run(file, {}, "--")))
  end)

  it("applies variables that a process reads at its start, and passes them on to its programs", function()
    local file = write_topology('nodes = { "a" }, env = { HOLT_LOG_FORMAT = "json", LUA_PATH_5_4 = "/opt/?.lua", CURRENCY = "XTS" }',
      'local holt = require "holt"; holt.log.warn(package.path); io.write(holt.process.run { "printenv", "CURRENCY" }.stdout)')
    local out, log = run(file, { LUA_PATH_5_4 = false })
    assert.equal("XTS", out)
    assert.matches("/opt/?.lua", json.decode(log).message, 1, true)
  end)

  it("warns of another script than the row's", function()
    test.write("planned.lua", "")
    local file = write_topology('nodes = { { name = "a", script = "planned.lua" } }', "")
    assert.matches("gives node 'a' the script .*planned.lua; it runs .*node.lua", (select(2, run(file))))
  end)
end)

describe("a topology file", function()
  it("finds the modules beside it from another folder, and leaves the script its own", function()
    test.write("roles.lua", 'return { "a" }')
    local script = test.write("sub/node.lua", 'print(require "roles")')
    test.write("sub/roles.lua", 'return "of the script"')
    local file = write_topology('nodes = require "roles"')
    assert.equal("a", assert(topology.load(file)).nodes[1].name)
    local program = test.holt("run", script, "--topology", file, "--name", "a")
    program:wait_output("of the script")

    test.write("roles.lua", 'return { "b" }')
    assert.equal("b", assert(topology.load(file)).nodes[1].name)
  end)

  it("gives each node the options that follow from the node's own variables", function()
    local file = write_topology([[options = { channel = os.getenv "REGION" or "none" },
      nodes = { { name = "a", env = { REGION = "north" } }, { name = "b", env = { REGION = "south" } }, "c" }]],
      'local holt = require "holt"; print(holt.node {}:settings().channel.value); holt.exit(0)')
    local plan = assert(topology.load(file))
    for name, channel in pairs({ a = "north", b = "south", c = "none" }) do
      assert.equal(channel, plan.by_name[name].options.channel)
    end
    assert.equal("north", (run(file)))
  end)

  it("gets a warning from holt config if it gives another plan in each process", function()
    local function warnings(list)
      local program = test.holt("config", write_topology("nodes = list", nil, "local list = {} " .. list))
      assert.equal(0, (program:wait()))
      return program:output("stderr")
    end
    local UNSORTED = "for name in pairs { a = 1, b = 1, c = 1, d = 1, e = 1, f = 1 } do list[#list + 1] = name end "
    assert.matches("another plan in a second process: 'listen' of node", warnings(UNSORTED))
    assert.equal("", warnings(UNSORTED .. "table.sort(list)"))
  end)

  it("has its addresses replaced in a simulation, however they are spelled", function()
    test.write("node.lua", 'node = require("holt").node {}')
    local file = test.write("topology.lua", [[return { script = "node.lua", base_port = 7001, nodes = {
      { name = "a", options = { cluster = { members = 1 }, advertise = "shop.example:7001" } },
      { name = "b", options = { cluster = { join = "localhost:7001" } } },
      { name = "c", client = true, connect = { ":7001" } },
      { name = "d", env = { HOLT_CONNECT = "shop.example:7001" }, options = { cluster = { join = {} } } } } }]])
    local values = {}
    local report = test.sim.run({ topology = file, seeds = 1 }, function(s)
      s:eval("a", "assert(node:map('stock'):set('apple', 3))")
      for _, name in ipairs({ "b", "c", "d" }) do
        values[name] = s:eval(name, "assert(node:ready(20)) return node:map('stock'):get('apple', { linearizable = true })")
      end
    end)
    assert.is_nil(report.failure)
    assert.same({ b = 3, c = 3, d = 3 }, values)
  end)
end)

describe("holt config and holt run", function()
  local function both(file)
    local config = test.holt({ directory = test.folder(), "config", file })
    local node = test.holt({ directory = test.folder(), "run", "shop/node.lua", "--topology", file, "--name", "a" })
    config:wait()
    node:wait()
    return config, node
  end

  it("name the command that issues missing keys", function()
    test.write("shop/node.lua", "")
    test.write("shop/t.lua", 'return { script = "node.lua", base_port = 1, authority = "keys", nodes = { "a" }, args = { "fast" }, '
      .. 'env = { TOKEN = "a secret" }, options = { data = "data/{name}" } }')
    local config, node = both("shop/t.lua")
    for _, program in ipairs({ config, node }) do
      assert.matches("`holt up shop/t.lua --only a` issues it", program:output(), 1, true)
    end
    assert.matches("data +shop/data/a ", config:output("stdout"))
    assert.matches("args +fast\n +env +TOKEN\n", config:output("stdout"))
  end)
end)

describe("holt up", function()
  it("restarts a node with the first plan, even if the file has changed or is broken", function()
    local file = write_topology('nodes = { "a" }, restart = "always", options = { buffer_max = 7, app_data = { rate = 0.1, "\\0\\n" } }')
    local up = test.holt("up", file)
    up:wait_output("all 1 nodes are ready")
    local before = eval("a", "node:settings()")
    assert.same({ 0.1, 2 }, eval("a", "{ node.app_data.rate, #node.app_data[1] }"))
    for count, fields in ipairs({ 'nodes = { "b", "a" }, options = { buffer_max = 8 }', "nodes = {" }) do
      write_topology(fields)
      test.holt("eval", "require('holt').exit(0)", "--node", "a"):wait()
      up:wait_output(("ready again.*"):rep(count))
      assert.same(before, eval("a", "node:settings()"))
    end
  end)

  it("leaves options with functions, and very large ones, to the file", function()
    local file = write_topology('nodes = { "a" }, options = { app_data = { text = ("x"):rep(200000) }, '
      .. "codecs = { twice = { encode = function(v) return v .. v end, decode = function(v) return v end } } }")
    test.holt("up", file):wait_output("all 1 nodes are ready")
    assert.same({ 200000, "abab" }, eval("a", "{ #node.app_data.text, node:settings().codecs.value.twice.encode('ab') }"))
  end)
end)
