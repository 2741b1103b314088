-- A cut holds for an encrypted link only if the kit's network finds out which node has dialed it.
local core = require("holt.core")
local keys = require("spec.helper.keys")
local networks = require("holt.test.network")
local shape = require("holt.topology")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node {}
  function linked()
    local names = {}
    for _, peer in ipairs(node:peers()) do
      if peer:status().up then names[#names + 1] = peer.name end
    end
    table.sort(names)
    return table.concat(names, " ")
  end
]]

-- Connects to a door from a given port, begins as TLS does, and stays. If the port is not 0, it sends nothing before SIGUSR1.
local DIALER = [[
import signal, socket, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
link = socket.socket()
link.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
link.bind(("127.0.0.1", int(sys.argv[1])))
link.connect(("127.0.0.1", int(sys.argv[2])))
if sys.argv[1] != "0":
    signal.sigwait([signal.SIGUSR1])
link.sendall(b"\x16\x03\x01")
signal.pause()
]]

describe("the dialer of an encrypted link", function()
  local network, dialers

  local function dial(from_port, door)
    local process = assert(core.spawn { "python3", "-c", DIALER, tostring(from_port), door:match("%d+$") })
    dialers[#dialers + 1] = process
    return process:pid()
  end

  before_each(function()
    network, dialers = networks.new(), {}
  end)

  after_each(function()
    for _, process in ipairs(dialers) do
      process:kill("KILL")
      process:wait()
    end
    network:close()
    test.stop_all()
  end)

  it("is told from another process that dials from the same port #slow", function()
    local port = test.free_port()
    for _, name in ipairs({ "a", "b" }) do
      network:know(name, dial(port, network:door("door of " .. name)))
    end
    test.wait_until("both connections", function() return network.connections == 2 end)
    for _, process in ipairs(dialers) do
      process:kill("USR1")
    end
    test.wait_until("both names", function() return network:knows("a") and network:knows("b") end)
    assert.same({ a = true, b = true }, network.dialers)
  end)

  it("is named although it dials before its process is known #slow", function()
    network:door("starter")
    network:expect("starter")
    local pid = dial(0, network:door("hub"))
    test.wait_until("the network to wait for its name", function() return network.named.count == 1 end)
    network:know("starter", pid)
    test.wait_until("a name", function() return next(network.dialers) end)
    assert.same({ starter = true }, network.dialers)
  end)

  -- All links stand still while the network looks for a dialer, and on a busy machine a program takes long to start.
  it("is found without starting a program", function()
    local script = "network = require('holt.test.network').new() node = require('holt').node {}"
    local wires = test.start { name = "wires", script = script, env = { PATH = test.folder() } }
    wires:eval("network:door('starter') network:expect('starter')")
    wires:eval(("network:know('starter', %d)"):format(dial(0, wires:eval("network:door('hub')"))))
    wires:wait_for("next(network.dialers)")
    assert.same({ starter = true }, wires:eval("network.dialers"))
  end)

  it("is not looked for at the door of a node that has ended, unless a cut may hold it up", function()
    local door = network:door("gone")
    network:aim("gone")
    network:know("refused", dial(0, door))
    test.wait_until("the refusal", function() return next(network.dialers) end)
    assert.is_nil(network.dialers.refused)
    network:cut({ "held" }, { "gone" })
    network:know("held", dial(0, door))
    test.wait_until("the name behind the cut", function() return network.dialers.held end)
  end)

  it("is known on a Unix socket, so that it can be cut", function()
    local authority, rows = keys.authority(), {}
    for i, name in ipairs({ "a", "b", "c" }) do
      rows[i] = { name = name, listen = ("%s/%s.sock"):format(test.folder(), name), options = { keys = authority:issue(name) } }
    end
    local nodes = test.up { script = test.write("node.lua", SCRIPT), options = { transport = "unix" }, nodes = shape.mesh(rows) }
    nodes.a:cut(nodes.b)
    nodes.a:wait_for "linked() == 'c'"
    nodes.b:wait_for "linked() == 'c'"
    assert.equal("a b", nodes.c:eval "linked()")
  end)
end)
