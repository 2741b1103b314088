-- Verbs that look for nodes can be limited to a folder of sockets or to a topology, and the test kit limits them.
-- Tags: sample=2
local bystander = require("spec.helper.bystander")
local files = require("holt.file")
local json = require("holt.json")
local nodes = require("holt.test")

describe("verbs that look for nodes", function()
  local function up(file, name, env)
    nodes.write("node.lua", "require('holt').node {} print('begun')")
    local text = ("return { script = 'node.lua', base_port = %d, nodes = { %q, 'late' } }"):format(nodes.free_ports(2), name)
    local path = nodes.write(file, text)
    local program = nodes.holt({ env = env or {}, "up", path, "--only", name })
    program:wait_output("begun")
    return program, path
  end

  local function listed(env, ...)
    local program, names = nodes.holt({ env = env, ... }), {}
    program:wait()
    for i, node in ipairs(assert(json.decode(program:output("stdout")))) do
      names[i] = node.name
    end
    return names
  end

  it("do not connect to a node outside the spec", function()
    local other = bystander.start("outside")
    local own = up("own.lua", "own")
    assert.same({ "own" }, listed({}, "status", "--json"))
    assert.same({ "own" }, listed({}, "ps", "--json"))
    assert.equal(0, (nodes.holt("eval", "1"):wait()))
    assert.equal(1, (nodes.holt("reload", "outside"):wait()))
    assert.equal(0, (nodes.holt("down"):wait()))
    assert.equal(0, (own:wait()))
    assert.equal(0, other:callers())
  end)

  it("do not call a frozen node absent", function()
    local frozen = nodes.start({ name = "frozen" })
    frozen:pause()
    local ps = nodes.holt("ps", "--timeout", "0.1", "--sockets", frozen.control:match("^(.*)/"))
    assert.equal(1, (ps:wait()))
    frozen:resume()
    assert.matches("no answer", ps:output())
    assert.not_matches("none of your nodes", ps:output())
  end)

  it("give the process of a frozen node, within its topology only", function()
    local program, file = up("a.lua", "a")
    local function ps(...)
      local verb = nodes.holt("ps", ...)
      verb:wait()
      return verb:output("stdout")
    end
    local pid = assert(json.decode(ps("--json")))[1].pid
    assert(os.execute("kill -STOP " .. pid))
    finally(function() os.execute("kill -CONT " .. pid) end)
    assert.matches("\na +" .. pid .. " .*a.lua  %(no answer%)", ps("--timeout", "0.1"))
    local found = assert(json.decode(ps("--timeout", "0.1", "--json", "--topology", file)))[1]
    assert.same({ pid, true, program.process:pid() }, { found.pid, found.silent, found.up })
    assert.equal("", ps("--timeout", "0.1", "--topology", nodes.write("b.lua", "return {}")))
  end)

  it("find that node when its folder is named", function()
    local other = bystander.start("outside")
    nodes.holt("ps", "--sockets", other.path:match("^(.*)/")):wait()
    assert.equal(1, other:callers())
  end)

  it("keep to the folder in which HOLT_SOCKETS has put the sockets", function()
    local apart = nodes.folder() .. "/apart"
    local a, b = up("a.lua", "a", { HOLT_SOCKETS = apart }), up("b.lua", "b")
    assert.same({ "a" }, listed({ HOLT_SOCKETS = apart }, "status", "--json"))
    assert.same({}, listed({ HOLT_SOCKETS = apart .. ("/long"):rep(30) }, "status", "--json"))
    assert.equal(0, (nodes.holt("down", "--sockets", apart):wait()))
    assert.equal(0, (a:wait()))
    assert.is_true(b:is_running())
  end)

  describe("without a file", function()
    local FOR_ALL = { { "down" }, { "reload", "--all" }, { "restart", "--all" } }

    local function holt_in(directory, ...)
      local program = nodes.holt({ directory = directory, ... })
      return program:wait(), program:output("stderr")
    end

    it("refuse to choose among several topologies, and holt down --all stops them all", function()
      local a, b = up("a.lua", "a"), up("b.lua", "b")
      for _, words in ipairs(FOR_ALL) do
        local code, said = holt_in(nodes.folder(), table.unpack(words))
        assert.equal(2, code, said)
        assert.matches("several topologies are running.*/a%.lua, .*/b%.lua", said)
      end
      assert.equal(1, select(2, a:output():gsub("begun", "")))
      assert.equal(2, (holt_in(nodes.folder(), "down", "--all", "a.lua")))
      assert.equal(0, (holt_in(nodes.folder(), "down", "--all")))
      assert.same({ 0, 0 }, { (a:wait()), (b:wait()) })
    end)

    it("leave another project alone when that of this directory has ended", function()
      local other = up("shop.lua", "shop")
      local ended = nodes.write("trial/topology.lua", "return {}"):match("^(.*)/")
      for _, words in ipairs(FOR_ALL) do
        local code, said = holt_in(ended, table.unpack(words))
        assert.equal(2, code, said)
        assert.matches("topology.lua of this directory is not running, but .*/shop%.lua is", said)
      end
      assert.equal(1, select(2, other:output():gsub("begun", "")))
      nodes.write("topology.lua", "return {}")
      assert.equal(0, (holt_in(nodes.folder(), "reload", "--all")))
      assert.equal(0, (holt_in(nodes.folder(), "down")))
      assert.equal(0, (other:wait()))
    end)
  end)

  describe("while all nodes of holt up are down", function()
    local function up_without_nodes(file, env)
      nodes.write("broken.lua", "error('broken at once')")
      local path = nodes.write(file, ("return { script = 'broken.lua', base_port = %d, nodes = { 'a' } }"):format(nodes.free_ports(1)))
      local program = nodes.holt({ env = env or {}, "up", path, "--watch" })
      program:wait_output("a |[^\n]*code 1")
      return program, path
    end

    it("end it, within the same limits", function()
      local apart = nodes.folder() .. "/apart"
      local a, file = up_without_nodes("a.lua")
      local b = up_without_nodes("b.lua")
      local c = up_without_nodes("c.lua", { HOLT_SOCKETS = apart })
      assert.equal(0, (nodes.holt("down", file):wait()))
      a:wait()
      assert.is_true(b:is_running())
      assert.equal(0, (nodes.holt("down"):wait()))
      b:wait()
      assert.is_true(c:is_running())
      assert.equal(0, (nodes.holt("down", "--sockets", apart):wait()))
      c:wait()
      assert.same({}, files.list(apart))
    end)

    it("remove what a killed holt up has left", function()
      local apart = nodes.folder() .. "/apart"
      local killed = up_without_nodes("a.lua", { HOLT_SOCKETS = apart })
      killed.process:kill("KILL")
      killed:wait()
      assert.equal(2, #files.list(apart)) -- These are its pid file and its socket.
      assert.equal(1, (nodes.holt("down", "--sockets", apart):wait()))
      assert.same({}, files.list(apart))
    end)
  end)

  it("keep to a topology, whether holt up or holt run has started its nodes", function()
    local a, file = up("a.lua", "a")
    local b = up("b.lua", "b")
    nodes.holt("run", nodes.folder() .. "/node.lua", "--topology", file, "--name", "late"):wait_output("begun")
    assert.same({ "a", "late" }, listed({}, "ps", "--json", "--topology", file))
    assert.same({ "a", "late" }, listed({ HOLT_TOPOLOGY = file }, "status", "--json"))
    assert.equal(1, (nodes.holt({ env = { HOLT_TOPOLOGY = file }, "eval", "1", "--node", "b" }):wait()))
    assert.equal(0, (nodes.holt({ env = { HOLT_TOPOLOGY = file }, "down" }):wait()))
    assert.equal(0, (a:wait()))
    assert.is_true(b:is_running())
  end)
end)
