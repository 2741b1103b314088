-- Where a node keeps its state, outside a spec: the nodes of this file have HOLT_TEST_MEMORY=0.
-- Tags: sample=2
local holt = require("holt")
local test = require("holt.test")

local COUNT_STARTS = [[
  local node = require("holt").node { cluster = { members = 1, election_timeout = 0.15 } }
  assert(node:ready(30))
  print("start " .. assert(node:counter("starts"):add(1)))
  node:close()
]]
local BOTH_MENDS = "data directory.*data = false"

local function spawn(command)
  command.directory = command.directory or test.folder()
  command.env = command.env or {}
  command.env.HOLT_TEST_MEMORY = command.env.HOLT_TEST_MEMORY or "0"
  command.env.HOLT_SOCKETS = test.folder() .. "/s"
  return test.holt(command)
end

local function finish(command)
  local program = spawn(command)
  return program:wait(), program:output()
end

local function output_of(command)
  local code, output = finish(command)
  assert.equal(0, code, output)
  return output
end

local function exists(path)
  return holt.file.stat(test.folder() .. "/" .. path) ~= nil
end

local function make_folder(path)
  assert(holt.process.run({ "mkdir", "-p", test.folder() .. "/" .. path }).ok)
end

-- The folder shop/ gets the topology file of one node, n1, which does not listen.
local function write_shop(fields, script)
  make_folder("shop")
  test.write("shop/node.lua", script or COUNT_STARTS)
  test.write("shop/till.lua", ('return { script = "node.lua", nodes = { { name = "n1", listen = false } }, %s }'):format(fields or ""))
end

describe("a member of a topology file", function()
  it("remembers its state beside the file, under each launcher and from each folder", function()
    write_shop()
    local first = output_of { "up", "shop/till.lua", "--log-level", "info" }
    assert.matches("start 1", first)
    assert.matches("n1: data directory shop/data/till/n1 (new)", first, 1, true)
    local second = output_of { "run", "till.lua", "--name", "n1", "--log-level", "info", directory = test.folder() .. "/shop" }
    assert.matches("start 2", second)
    assert.matches("n1: data directory data/till/n1\n", second, 1, true)
    assert.is_false(exists("data"))
  end)

  it("takes the `data` of its script, and gives its default to no second node", function()
    write_shop("", [[
      local holt = require "holt"
      holt.node { data = "own", cluster = { members = 1 } }:close()
      print(pcall(holt.node, { name = "second", cluster = { members = 1 } }))
    ]])
    assert.matches("false.*" .. BOTH_MENDS, output_of { "up", "shop/till.lua" })
    assert.is_true(exists("own/identity"))
    assert.is_false(exists("shop/data"))
  end)

  it("stays in memory with data = false, and in a spec", function()
    write_shop("options = { data = false }")
    assert.matches("its state is only in memory", output_of { "up", "shop/till.lua", "--log-level", "info" })
    assert.matches("data +false", output_of { "config", "shop/till.lua" })
    write_shop()
    assert.matches("start 1", output_of { "up", "shop/till.lua", env = { HOLT_DATA = "false" } })
    assert.matches("start 1", output_of { "up", "shop/till.lua", env = { HOLT_TEST_MEMORY = "1" } })
    assert.same({ false, false }, { exists("shop/data"), exists("false") })
  end)

  it("gets no directory as a client, or outside a cluster", function()
    write_shop("", 'print(pcall(function() return require("holt").node({}):journal("sales") end)) os.exit(0)')
    assert.matches("false.*a journal needs.*" .. BOTH_MENDS, output_of { "up", "shop/till.lua" })
    assert.is_false(exists("shop/data"))
  end)
end)

describe("a path in a topology file", function()
  it("is relative to the file, and a flag to the working directory", function()
    write_shop('options = { data = "state/{name}" }')
    output_of { "up", "shop/till.lua" }
    output_of { "run", "shop/till.lua", "--name", "n1", "--data", "other" }
    assert.same({ true, false, true }, { exists("shop/state/n1/identity"), exists("state"), exists("other/identity") })
  end)

  it("is resolved in each option that names a file", function()
    local options = { keys = "{name}.keys", http_keys = "web.pem", https_authority = "/ca.pem", api_tokens = "tokens", schema = "a.proto" }
    local nodes = { "n1", { name = "n2", options = { schema = "message A {}", data = "false" } } }
    local plan = assert(require("holt.topology").resolve({ script = "a.lua", base_port = 1, nodes = nodes, options = options }, "x/t.lua"))
    assert.same({ keys = "x/n1.keys", http_keys = "x/web.pem", https_authority = "/ca.pem", api_tokens = "x/tokens", schema = "x/a.proto" },
      plan.by_name.n1.options)
    assert.same({ "message A {}", "false" }, { plan.by_name.n2.options.schema, plan.by_name.n2.options.data })
  end)

  for _, store in ipairs({ "identity", "journal" }) do
    it(("is refused if it leads to the %s of a node from the working directory"):format(store), function()
      write_shop('options = { data = "state/{name}" }')
      make_folder("state/n1/" .. store)
      for _, command in ipairs({ { "up", "shop/till.lua" }, { "run", "shop/till.lua", "--name", "n1" } }) do
        local code, output = finish(command)
        assert.equal(2, code)
        assert.matches("is shop/state/n1, .* but state/n1 in the working directory", output)
      end
      assert.is_false(exists("shop/state"))
    end)
  end

  it("makes no second certificate authority", function()
    write_shop('authority = "keys"')
    make_folder("keys")
    test.write("keys/authority.pem", "")
    for _, command in ipairs({ { "up", "shop/till.lua" }, { "keys", "issue", "--topology", "shop/till.lua" } }) do
      local code, output = finish(command)
      assert.equal(2, code)
      assert.matches("is shop/keys, .* but keys in the working directory", output)
    end
    assert.is_false(exists("shop/keys"))
  end)
end)

describe("a node without `data`", function()
  local function run(options, statement, ...)
    test.write("node.lua", ('local node = require("holt").node { %s } %s os.exit(0)'):format(options, statement))
    return finish { "run", "node.lua", "--control", "none", ... }
  end

  local STATEFUL = {
    { "a member", "cluster = { members = 1 }", "" },
    { "a member that joins", "name = 'n4', connect = SEED, cluster = { members = 3 }", "" },
    { "a journal", "", "assert(node:journal('sales', { codec = 'json' }))" },
    { "an offline map", "name = 'till', client = true, connect = SEED", "node:map('prices', { offline = true })" },
  }
  for _, case in ipairs(STATEFUL) do
    it("raises an error that names both mends for " .. case[1], function()
      local options = case[2]:gsub("SEED", ("':%d'"):format(test.free_port()))
      local code, output = run(options, case[3])
      assert.equal(1, code)
      assert.matches("node.lua:1: .*" .. BOTH_MENDS, output)
      assert.equal(0, (run(options, case[3], "--data", "false")))
      assert.equal(0, (run("data = false, " .. options, case[3])))
      assert.is_false(exists("false"))
    end)
  end

  it("stays in memory as a one-off script, and with the transport memory", function()
    local journal = "assert(node:journal('sales', { codec = 'json' }))"
    assert.equal(0, (run(("cluster = { join = ':%d' }"):format(test.free_port()), journal)))
    assert.equal(0, (run("name = 'n1', transport = 'memory', cluster = { members = 1 }", journal)))
  end)

  it("takes its certificate for a name, unless it has given up its vote", function()
    output_of { "keys", "init" }
    output_of { "keys", "issue", "till" }
    local options = ("keys = 'keys/till.keys', cluster = { join = ':%d', voter = %%s }"):format(test.free_port())
    assert.matches(BOTH_MENDS, select(2, run(options:format(nil), "")))
    assert.equal(0, (run(options:format(false), "")))
  end)

  it("learns of both mends if its directory cannot be written", function()
    test.write("file", "")
    for _, case in ipairs({ STATEFUL[1], STATEFUL[3] }) do
      local code, output = run(case[2], case[3], "--data", "file/data")
      assert.equal(1, code)
      assert.matches("file/data.*a directory that the node can write, or data = false", output)
    end
  end)

  it("runs for holt's own commands", function()
    local program = spawn { "journal", "--codec", "json", "--no-repl", "--data", "false", input = true }
    program.process.stdin:close()
    assert.equal(0, (program:wait()), program:output())
    assert.is_false(exists("false"))
  end)
end)

describe("holt up", function()
  local base_port

  local function write_mesh(rows, options)
    base_port = base_port or test.free_ports(3)
    test.write("node.lua", 'node = require("holt").node { cluster = { members = 3 } } assert(node:ready(600)) print("has joined")')
    local text = 'return { script = "node.lua", base_port = %d, nodes = require("holt.topology").mesh { %s }, options = { %s } }'
    test.write("topology.lua", text:format(base_port, rows, options or ""))
  end

  after_each(function()
    base_port = nil
  end)

  it("shows where each node keeps its state, as holt status does #slow", function()
    write_mesh('"n1", "n2", { name = "n3", options = { data = false } }')
    local up = spawn { "up" }
    up:wait_output("nodes are ready")
    assert.matches("n1 | ready at %S+; data: data/topology/n1 %(new%)\n", up:output())
    assert.matches("n3 | ready at %S+; data: only in memory\n", up:output())
    assert.matches("\ndata +data/topology/n1 %(new%)\n", output_of { "status", "n1" })
    assert.matches("\ndata +only in memory\n", output_of { "status", "n3" })
    up:stop()
  end)

  it("names the voters that the file lacks, and the folder to delete #slow", function()
    write_mesh('"n1", "n2", "n3"')
    local up = spawn { "up", "--watch" }
    up:wait_output("has joined.*has joined.*has joined")
    up:wait_output("nodes are ready")
    write_mesh('"n1", "n2"')
    up:wait_output("voters that topology.lua lacks: n3; remove each with .* delete data/topology%f[^%w/]")
    up:stop()

    write_mesh('"n1"')
    up = spawn { "up" }
    up:wait_output("voters that topology.lua lacks: n2, n3; it has no quorum.* delete data/topology%f[^%w/]")
    assert.matches("n1 | ready at %S+; data: data/topology/n1\n", up:output())
    up:stop()
  end)

  it("says why a cluster has no quorum #slow", function()
    write_mesh('"n1", "n2"')
    local up = spawn { "up" }
    up:wait_output("warning: the cluster 'default' has no quorum yet; n1: 2 of the 3 nodes")
    up:stop()
  end)
end)

describe("an empty node with members = 1", function()
  local function simulate(options, f)
    local script = test.write("member.lua", ('node = require("holt").node { %s }'):format(options))
    test.sim("a second cluster", { script = script, nodes = 1, seeds = 2 }, f)
  end

  local NEXT_INVOICE = "assert(node:ready(60)) return (assert(node:counter('invoices'):add(1)))"

  -- n1 has given the first number, and is down when n2 starts.
  local function start_joiner(s, options)
    assert.equal(1, s:eval("n1", NEXT_INVOICE))
    s:stop("n1")
    s:add({ name = "n2", connect = { "n1" }, options = options })
  end

  it("waits for its seed, says so, and joins when that is back", function()
    simulate("cluster = { members = 1 }", function(s)
      start_joiner(s)
      s:run(120)
      local reason = ("no node answers at %s .*begin_alone"):format(s:address("n1"):gsub("%p", "%%%0"))
      assert.matches(reason, s:eval("n2", "select(2, node:ready(1)).message"))
      assert.matches(reason, s:eval("n2", "node:status().cluster.problem"))
      assert.matches(reason, s:output("n2"))
      s:restart("n1")
      assert.equal(2, s:eval("n2", NEXT_INVOICE))
    end)
  end)

  local ALONE = {
    ["cluster.begin_alone"] = { cluster = { members = 1, begin_alone = true } },
    ["the setting of --begin-alone"] = { begin_alone = true },
    ["data = false"] = { data = false },
  }
  for name, options in pairs(ALONE) do
    it("begins without its seed with " .. name, function()
      simulate("cluster = { members = 1 }", function(s)
        start_joiner(s, options)
        assert.equal(1, s:eval("n2", NEXT_INVOICE))
      end)
    end)
  end

  it("begins if its seeds are itself and a node that is no member", function()
    simulate("", function(s)
      s:add({ name = "n2", connect = { "n1", "n2" }, options = { cluster = { members = 1 } } })
      assert.equal(1, s:eval("n2", NEXT_INVOICE))
    end)
  end)
end)
