-- Tags: sample=2
local addresses = require("holt.util.addresses")
local holt = require("holt")
local shape = require("holt.topology")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { connect = arg[1] }
  function linked()
    local names = {}
    for _, peer in ipairs(node:status().peers) do
      names[#names + 1] = peer.up and peer.name or nil
    end
    table.sort(names)
    return table.concat(names, " ")
  end
]]

describe("the spellings of an address", function()
  it("lead to the listener that a dial reaches", function()
    local by_key = {}
    for _, address in ipairs({ ":1", "0.0.0.0:2", "Shop.example:3", "127.0.0.2:1", "unix:a.sock" }) do
      by_key[addresses.key(address)] = address
    end
    for dialled, listener in pairs({
      ["localhost:1"] = ":1", ["127.0.0.1:1"] = ":1", ["0.0.0.0:1"] = ":1", ["[::1]:01"] = ":1", ["127.0.0.2:1"] = "127.0.0.2:1",
      [":2"] = "0.0.0.0:2", ["127.0.0.9:2"] = "0.0.0.0:2", ["hub.example:2"] = false, ["shop.example:3"] = "Shop.example:3",
      [":3"] = false, ["./a.sock"] = "unix:a.sock", ["unix:spec/../a.sock"] = "unix:a.sock", ["b.sock"] = false,
    }) do
      assert.equal(listener, addresses.find(by_key, dialled) or false, dialled)
    end
  end)
end)

describe("a spec beside the running nodes of its topology", function()
  local script, port, running

  before_each(function()
    script, port = test.write("node.lua", SCRIPT), test.free_ports(20)
    running = test.start { name = "running", listen = ":" .. port }
  end)

  local function assert_untouched()
    assert.same({}, running:status().peers)
  end

  it("dials its own node, wherever the address stands", function()
    local hub = { name = "hub", listen = { ":" .. port, ":" .. port + 18 }, options = { advertise = "localhost:" .. port + 19 } }
    local nodes = test.up { script = script, base_port = port + 1, nodes = {
      hub,
      { name = "a", connect = { "127.0.0.1:" .. port } },
      { name = "b", options = { connect = "localhost:" .. port } },
      { name = "c", env = { HOLT_CONNECT = "0.0.0.0:" .. port } },
      { name = "d", connect = { ":" .. port + 18 } },
      { name = "e", connect = { ":" .. port + 19 } },
      { name = "f" },
    } }
    assert.equal("a b c d e", nodes.hub:eval "linked()")
    nodes.f:eval(("node:connect(':%d') and true"):format(port))
    nodes.f:wait_for "linked() == 'hub'"
    nodes.f:cut("hub")
    nodes.f:wait_for "linked() == ''"
    assert_untouched()
  end)

  it("dials the node that the row names, if two have spellings of one address", function()
    local nodes = test.up { script = script, nodes = {
      { name = "a", listen = "127.0.0.1:" .. port },
      { name = "b", listen = "[::1]:" .. port },
      { name = "c", listen = false, connect = { "a" } },
    } }
    assert.equal("a", nodes.c:eval "linked()")
  end)

  it("joins its own cluster", function()
    local nodes = test.up { script = script, base_port = port + 1, nodes = {
      { name = "a", env = { HOLT_LISTEN = ":" .. port }, options = { cluster = { members = 1 } } },
      { name = "b", options = { cluster = { join = { ":" .. port } } } },
    } }
    assert.equal(2, nodes.a:eval "#node:members()")
    assert_untouched()
  end)

  it("leads the nodes and programs that it starts later to its own node", function()
    local address = ":" .. port
    local nodes = test.up { script = script, base_port = port, nodes = { "hub" } }
    holt.node { name = "me", connect = address }
    test.run(script, { name = "run", args = { address } })
    test.holt("run", script, "--name=verb", "--connect=" .. address)
    nodes.hub:wait_for "linked() == 'me run verb'"
    assert_untouched()
  end)
end)

describe("the plan of test.up", function()
  local FILE = "return { script = 'node.lua', base_port = 1, nodes = { 'a' }, options = { app_data = { value = %s } } }"

  it("stays at a restart, until the spec rewrites the file", function()
    test.write("node.lua", SCRIPT)
    local a = test.up(test.write("topology.lua", FILE:format("require('holt.core').pid()"))).a
    a:restart()
    assert.equal(require("holt.core").pid(), a:eval "node.app_data.value")
    test.write("topology.lua", FILE:format(7))
    a:restart()
    assert.equal(7, a:eval "node.app_data.value")
  end)
end)

describe("a topology on Unix sockets", function()
  it("runs at paths of the kit, which can be cut and outlast a crash", function()
    local path = test.folder() .. "/a.sock"
    local nodes = test.up { script = test.write("node.lua", SCRIPT), options = { transport = "unix" }, nodes = shape.chain {
      { name = "a", listen = path },
      { name = "b", listen = test.folder() .. "/b.sock" },
    } }
    assert.equal("b", nodes.a:eval "linked()")
    assert.is_false(os.execute("test -e " .. path) or false)
    nodes.a:cut()
    nodes.b:wait_for "linked() == ''"
    nodes.a:heal()
    nodes.b:kill()
    nodes.b:restart()
    test.run(nodes.a.script, { name = "c", args = { "unix:" .. path }, options = { transport = "unix" } })
    nodes.a:wait_for "linked() == 'b c'"
  end)
end)

describe("the folder of a spec", function()
  for _, length in ipairs({ 1, 100 }) do
    it(("lies in a TMPDIR whose name has %d bytes"):format(length), function()
      local parent = test.write(("x"):rep(length) .. "/keep", ""):match("^(.*)/")
      local spec = test.write("inner_spec.lua", [[
        local test = require "holt.test"
        it("starts a node", function()
          assert.equal(1, test.folder():find(os.getenv("TMPDIR") .. "/", 1, true))
          test.run(test.write("node.lua", "require('holt').node {}"), { options = { transport = "unix" } })
          assert.equal(0, test.holt("status", "--node", "n1"):wait())
        end)
      ]])
      local run = test.holt { "test", spec, env = { TMPDIR = parent, HOLT_PROGRAM = test.executable } }
      assert.equal(0, run:wait(), run:output())
    end)
  end
end)
