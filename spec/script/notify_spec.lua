-- Tags: sample=3
local nodes = require("holt.test")

-- Stands for the service manager: prints each datagram as a line.
local LISTENER = [[
socket(S, AF_UNIX, SOCK_DGRAM, 0) and bind(S, $ARGV[0] =~ /^@(.*)/ ? pack("S a*", AF_UNIX, "\0$1") : sockaddr_un($ARGV[0])) or die $!;
$| = 1;
print "open\n";
while (defined recv(S, $text, 4096, 0)) { print join("; ", split(/\n/, $text)), "\n" }
]]

local function listen(path)
  local executable = nodes.executable
  nodes.executable = "perl"
  local ok, manager = pcall(nodes.holt, "-MSocket", "-e", LISTENER, path)
  nodes.executable = executable
  assert(ok, manager)
  manager:wait_output("open")
  return manager
end

describe("a service manager", function()
  local place, manager

  before_each(function()
    place = nodes.folder() .. "/notify"
    manager = listen(place)
  end)

  local function run(script, env)
    env = env or {}
    env.NOTIFY_SOCKET = env.NOTIFY_SOCKET or place
    return nodes.holt({ env = env, "run", nodes.write("service.lua", script), "--name", "n1", "--control", "none" })
  end

  it("hears when the node listens, and when it closes", function()
    local node = run("require('holt').node { listen = '127.0.0.1:0' }; require('holt').sleep(3600)")
    manager:wait_output("READY=1; STATUS=node n1 listens at 127.0.0.1:%d+")
    assert.is_nil(manager:output():find("WATCHDOG"))
    assert.equal(0, (node:stop()))
    manager:wait_output("STOPPING=1")
  end)

  it("is asked to wait for a long drain", function()
    local node = run("require('holt').node { listen = '127.0.0.1:0', drain_timeout = 120 }")
    manager:wait_output("READY=1")
    assert.equal(0, (node:stop()))
    manager:wait_output("EXTEND_TIMEOUT_USEC=130000000")
  end)

  it("hears that a script without a node has begun", function()
    local node = run("require('holt').every(60, print)")
    manager:wait_output("READY=1")
    node:kill()
  end)

  it("does not hear of a script that raised an error before it had a node", function()
    assert.equal(1, (run("error('no')"):wait()))
    assert.equal(0, (run("require('holt').node { name = 'x' }:close()"):wait()))
    manager:wait_output("READY=1")
    assert.equal(1, select(2, manager:output():gsub("READY=1", "")))
  end)

  local MARK = "local function mark(text) repeat until require('holt.core').datagram(os.getenv('NOTIFY_SOCKET'), text) end\n"
  local SIGNS = ("WATCHDOG=1\n"):rep(3)

  it("gets signs of life while the loop turns, and none from a script that holds it", function()
    local node = run(MARK .. [[
      local holt = require("holt")
      holt.node {}
      repeat holt.sleep(0.005) until holt.file.stat(os.getenv("GO"))
      mark("begins to compute")
      local last = os.clock() + 0.2 -- ten times as long as it may be silent
      repeat until os.clock() > last
      mark("has computed")
      holt.sleep(3600)
    ]], { WATCHDOG_USEC = "20000", GO = nodes.folder() .. "/go" })
    manager:wait_output(SIGNS)
    nodes.write("go", "")
    manager:wait_output("begins to compute\nhas computed\n.*WATCHDOG=1")
    node:stop()
  end)

  for name, script in pairs {
    ["has no node"] = "mark('now') holt.every(3600, print)",
    ["has closed its node"] = "holt.node {}:close() mark('now') holt.sleep(3600)",
    ["drains"] = "holt.node { drain_timeout = 60 } holt.on_stop(function() mark('now') holt.sleep(60) end) os.execute('kill $PPID')",
  } do
    it("gets signs of life from a script that " .. name, function()
      run(MARK .. "local holt = require('holt') " .. script, { WATCHDOG_USEC = "20000" })
      manager:wait_output("now\n.*" .. SIGNS)
    end)
  end

  it("does not keep a script alive that has nothing left to do", function()
    assert.equal(0, (run("require('holt').after(0.05, print)", { WATCHDOG_USEC = "20000" }):wait()))
  end)

  it("gets signs of life while the store of a journal is rebuilt", function()
    local opening = ("local node = require('holt').node { data = %q }\n"):format(nodes.folder() .. "/data")
    local filling = [[
      local log = assert(node:journal("j", { codec = "raw" }))
      for _ = 1, 40 do assert(log:emit("A", ("x"):rep(500000))) end
      node:close()]]
    assert.equal(0, (run(opening .. filling):wait()))
    nodes.write("data/journal/damaged", "")
    local node = run(MARK .. opening .. "mark('opens') assert(node:journal('j', { codec = 'raw' })) mark('is open')",
      { WATCHDOG_USEC = "2000" })
    manager:wait_output("READY=1.*READY=1.*opens\n" .. SIGNS .. ".*is open")
    node:wait_output("rebuilt")
  end)

  it("expects no signs of life of another process", function()
    local other = run("require('holt').node {}; require('holt').after(0.05, print, 'open'); require('holt').sleep(3600)",
      { WATCHDOG_USEC = "20000", WATCHDOG_PID = "1" })
    manager:wait_output("READY=1")
    other:wait_output("open") -- a sign of life would be due before that timer
    other:stop()
    manager:wait_output("STOPPING=1")
    assert.is_nil(manager:output():find("WATCHDOG"))
  end)

  it("may listen at an abstract socket", function()
    local abstract = "@" .. place
    local other = listen(abstract)
    local node = run("require('holt').node {}", { NOTIFY_SOCKET = abstract })
    other:wait_output("READY=1")
    node:kill()
  end)

  it("that is not there is told of once, and the node runs", function()
    local script = "require('holt').node { listen = '127.0.0.1:0' }; print('runs')"
    local node = run(script, { NOTIFY_SOCKET = place .. "-gone", WATCHDOG_USEC = "20000" })
    node:wait_output("runs")
    node:wait_output("the service manager does not hear that this process is alive: cannot send to unix:.*%-gone: No such file")
    assert.equal(0, (node:stop()))
    assert.equal(1, select(2, node:output():gsub("service manager", "")))
  end)
end)
