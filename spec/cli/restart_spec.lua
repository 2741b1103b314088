--- `holt restart`: a rolling restart of the nodes of `holt up`.
-- Tags: sample=6
local core = require("holt.core")
local launcher = require("spec.helper.launcher")
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local edit, eval, holt, pid = launcher.edit, launcher.eval, launcher.holt, launcher.pid

local THREE = "'a', 'b', 'c'"
local DURABLE = "data = 'data/{name}', cluster = { members = 3 }"
local READ = "node:map('m'):get('k', { linearizable = true })"
local HELD_STOP = "holt.on_stop(function() print 'stopping' while not io.open('go') do holt.sleep(0.02) end end)"

local function pids(...)
  return lists.map({ ... }, pid)
end

local function steps_in(output)
  return lists.matches(output, "%d+%] ([^\n]+)")
end

local function restart(...)
  local code, output = holt("restart", ...)
  assert.equal(0, code, output)
  return output
end

local function up_with_value(rows, options, script)
  local up = launcher.up(script or "", rows, options)
  for name in rows:gmatch("'(%w+)'") do
    eval(name, "assert(node:ready(30))")
  end
  eval("a", "assert(node:map('m'):set('k', 'kept'))")
  return up
end

local function kill(up, name)
  launcher.signal("KILL", pid(name))
  up:wait_output(name .. " | was ended by SIGKILL")
end

describe("holt restart", function()
  it("gives the named node its edited script, arguments, variables and options, and leaves the others alone", function()
    launcher.up("", "'a', 'b'")
    local other = pid("a")
    test.write("new.lua", "node = require('holt').node {} seen = { arg[1], os.getenv 'TIDE', node:settings().buffer_max.value }")
    edit("'a', { name = 'b', script = 'new.lua', args = { 'fast' }, env = { TIDE = 'low' } }", "buffer_max = 7")
    assert.same({ "restarting b" }, steps_in(restart("b", "b")))
    assert.same({ "fast", "low", 7 }, eval("b", "seen"))
    assert.equal(other, pid("a"))
  end)

  it("takes added, down, running and removed nodes in this order", function()
    local up = launcher.up("", THREE)
    kill(up, "b")
    edit(("'a', 'b', { name = 'd', listen = ':%d' }"):format(launcher.port(4)))
    assert.same({ "starting d", "starting b", "restarting a", "removing c" }, steps_in(restart("--all")))
    assert.has_error(function() pid("c") end)
    assert.equal(0, (up:stop()))
  end)

  it("changes nothing for a bad file, script, port or name", function()
    launcher.up("", "'a', 'b'")
    local before = pids("a", "b")
    local stranger = assert(core.listen(":" .. launcher.port(5)))
    finally(function() stranger:close() end)
    test.write("broken.lua", "if then")
    test.write("user.lua", "require 'broken'")
    for rows, cause in pairs({
      ["'a' 'b'"] = "topology.lua:1",
      ["'a', { name = 'b', options = { bufer_max = 1 } }"] = "bufer_max",
      ["'a', { name = 'b', script = 'user.lua' }"] = "broken.lua:1",
      ["'a', { name = 'b', script = 'absent.lua' }"] = "absent.lua",
      ["'a', { name = 'b', listen = ':seven' }"] = "seven",
      ["'a', { name = 'b', options = { keys = 'absent.keys' } }"] = "absent.keys",
      ["'a', 'b', { name = 'c', count = 2, options = { http = ':8080' } }"] = "both have http",
      [("'a', { name = 'b', options = { http = ':%d' } }"):format(launcher.port(5))] = "is in use",
      ["'new', 'a', 'b'"] = "at which 'a' still listens",
      [("'a', { name = 'b', listen = ':%d' }"):format(launcher.port(1))] = "both listen",
      [("'a', { name = 'b', listen = ':%d' }"):format(launcher.port(5))] = "another program listens",
    }) do
      edit(rows)
      local code, output = holt("restart", "--all")
      assert.equal(2, code, output)
      assert.matches(cause, output, 1, true)
    end
    edit("'a', 'b'")
    assert.equal(2, (holt("restart", "a", "nobody")))
    assert.equal(2, (holt("restart")))
    assert.same(before, pids("a", "b"))
  end)

  it("changes nothing for a file that exits, even if it does so only in the launcher", function()
    local up = launcher.up("", "'a'")
    local before = pid("a")
    local in_launcher = ("require('holt.core').pid() == %d and os.exit(1) or nil"):format(up.process:pid())
    for _, ending in ipairs({ "os.exit(0)", "os.exit(2)", "require('holt').exit(1)", in_launcher }) do
      edit("'a'", "buffer_max = " .. ending)
      local code, output = holt("restart", "--all")
      assert.equal(2, code, output)
    end
    assert.equal(before, pid("a"))
  end)

  it("gives up at its timeout on a file that hangs, and then takes the mended one #slow", function()
    launcher.up("", "'a'")
    test.write("topology.lua", "while true do end")
    assert.equal(2, (holt("restart", "a", "--timeout=0.2")))
    edit("'a'")
    restart("a")
  end)

  it("stops at a script that raises, shows its error, and begins with that node the next time", function()
    launcher.up("assert(not io.open('fault'), 'planted')", "'a', 'b'")
    eval("a", "assert(node:ready(30))")
    local other = pid("a")
    test.write("fault", "")
    for _, words in ipairs({ { "b", "a" }, { "--all" } }) do
      local code, output = holt("restart", table.unpack(words))
      assert.equal(1, code)
      assert.matches("b | [^\n]*planted.*not restarted: a", output)
    end
    assert.equal(other, pid("a"))
    os.remove(test.folder() .. "/fault")
    assert.same({ "starting b", "restarting a" }, steps_in(restart("--all")))
  end)

  it("issues no keys for the nodes after a failed one, and does not keep the authority locked", function()
    local function allow(rule)
      local row = ("{ name = 'n', count = 2, listen = false, allow = { %q } }"):format(rule)
      test.write("topology.lua", ("return { script = 'node.lua', authority = 'keys', nodes = { %s } }"):format(row))
    end
    local function read(name)
      return assert(require("holt.file").read(test.folder() .. "/keys/" .. name))
    end
    launcher.write("assert(not io.open('fault'))", "")
    allow("emit one")
    launcher.spawn("up"):wait_output("nodes are ready")
    local keys = read("n2.keys")
    local index = read("issued.ndjson")
    allow("emit two")
    test.write("keys/issued.ndjson", "damaged\n")
    assert.matches("issued.ndjson", (select(2, holt("restart", "--all"))))
    test.write("keys/issued.ndjson", index)
    assert.equal(0, (holt("keys", "issue", "ops")))
    test.write("fault", "")
    assert.matches("issued keys/n1.keys", (select(2, holt("restart", "--all"))))
    assert.equal(keys, read("n2.keys"))
  end)

  it("reports the failure of the last node, with which holt up ends", function()
    local up = launcher.up("assert(not io.open('fault'), 'planted')", "'a'")
    test.write("fault", "")
    assert.matches("planted.*a ended with exit code 1", (select(2, holt("restart", "a"))))
    assert.equal(1, (up:wait()))
  end)

  it("gives up at its timeout on a script that does not start", function()
    launcher.up("if io.open('fault') then holt.sleep(600) end", "'a'", "start_timeout = 600")
    test.write("fault", "")
    assert.equal(4, (holt("restart", "a", "--timeout=0.3")))
    os.remove(test.folder() .. "/fault")
    restart("a")
  end)

  it("refuses a second restart meanwhile, and finishes only the present node once it is interrupted", function()
    local up = launcher.up(HELD_STOP, "'a', 'b'", "drain_timeout = 60")
    local other = pid("b")
    local first = launcher.spawn("restart", "--all")
    up:wait_output("a | stopping")
    first:wait_output("restarting a")
    assert.matches("busy with another restart", (select(2, holt("restart", "b"))))
    first:stop()
    test.write("go", "")
    up:wait_output("interrupted; not restarted: b")
    up:wait_output("a | ready again")
    assert.equal(other, pid("b"))
  end)

  it("ends when holt up stops", function()
    local up = launcher.up(HELD_STOP, "'a', 'b'", "drain_timeout = 60")
    local command = launcher.spawn("restart", "--all")
    up:wait_output("a | stopping")
    up.process:kill("TERM")
    up:wait_output("stopping 2 nodes")
    test.write("go", "")
    assert.equal(1, (command:wait()))
    assert.equal(0, (up:wait()))
    assert.not_matches("ready again", up:output())
  end)

  it("says that it has not started an added node whose name another process uses", function()
    launcher.up("print 'started'", "'a'")
    launcher.spawn("run", "node.lua", "--name=b", "--listen=:" .. launcher.port(5)):wait_output("started")
    edit("'a', 'b'")
    assert.matches("'b' runs elsewhere", restart("--all"))
  end)

  it("finds each node among several launchers of one file, and asks which of two files is meant", function()
    launcher.up("", "'a'")
    edit("'a', 'b'")
    launcher.spawn("up", "--only=b"):wait_output("nodes are ready")
    assert.same({ ["restarting a"] = true, ["restarting b"] = true }, lists.set(steps_in(restart("--all"))))
    test.write("other.lua", "return { script = 'node.lua', nodes = { { name = 'x', listen = false } } }")
    launcher.spawn("up", "other.lua"):wait_output("nodes are ready")
    assert.equal(2, (holt("restart", "--all")))
    assert.same({ "restarting x" }, steps_in(restart("x")))
  end)
end)

describe("holt restart in a cluster", function()
  it("takes the leader after the other members, and then the clients", function()
    up_with_value("{ name = 'w', client = true }, " .. THREE, DURABLE)
    local leader = eval("a", "node:status().leader")
    local steps = steps_in(restart("--all"))
    assert.same({ "restarting " .. leader, "restarting w" }, { steps[3], steps[4] })
  end)

  for fault, signal in pairs({ dead = "KILL", frozen = "STOP" }) do
    it("stops no second voter of three beside a " .. fault .. " one #slow", function()
      up_with_value(THREE, DURABLE)
      local before = pids("a", "c")
      launcher.signal(signal, before[2])
      local code, output = holt("restart", "a", "--timeout=0.2")
      os.execute("kill -KILL 2>/dev/null " .. before[2])
      assert.equal(3, code, output)
      assert.equal(before[1], pid("a"))
      assert.matches("starting c$", steps_in(restart("--all"))[1])
    end)
  end

  for members, rows in ipairs({ "'a'", "'a', 'b'" }) do
    it(("restarts %d members with their data, but not without it"):format(members), function()
      local options = ("cluster = { members = %d }, data = "):format(members)
      up_with_value(rows, options .. "'data/{name}'")
      restart("--all")
      assert(os.execute(("cd %s && mkdir -p elsewhere/a elsewhere/b"):format(test.folder())))
      edit(rows, options .. "'elsewhere/{name}'")
      assert.equal(2, (holt("restart", "--all")))
      assert.equal("kept", eval("a", READ))
    end)
  end

  for members, rows in ipairs({ "'a'", "'a', 'b'" }) do
    it(("does not replace a cluster of %d by an empty one when a restart is repeated, and takes it back #slow"):format(members), function()
      local function use_data(directory)
        local script = "node = require('holt').node { data = '%s/' .. os.getenv 'OWN', cluster = { members = %d } }"
        test.write("node.lua", script:format(directory, members))
      end
      launcher.write("", (rows:gsub("'%w'", "{ name = %0, env = { OWN = %0 } }")))
      use_data("data")
      launcher.spawn("up"):wait_output("nodes are ready")
      for name in rows:gmatch("%w") do
        eval(name, "assert(node:ready(30))")
      end
      eval("a", "assert(node:map('m'):set('k', 'kept'))")
      use_data("typo")
      assert.equal(4, (holt("restart", "--all", "--timeout=2")))
      local code, output = holt("restart", "--all", "--timeout=2")
      assert.not_equal(0, code, output)
      use_data("data")
      restart("--all")
      assert.equal("kept", eval("a", READ))
    end)
  end

  it("stops no voter of two while the other is down, and names a way forward", function()
    local up = up_with_value("'a', 'b'", "data = 'data/{name}', cluster = { members = 2 }")
    kill(up, "b")
    local code, output = holt("restart", "a", "--timeout=0.2")
    assert.equal(3, code, output)
    assert.matches("bring back b, or ", output)
    restart("--all")
  end)

  it("restarts a frozen voter of two first, although the other has no quorum #slow", function()
    up_with_value("'a', 'b'", "data = 'data/{name}', drain_timeout = 0.1, cluster = { members = 2 }")
    local frozen = pid("b")
    launcher.signal("STOP", frozen)
    test.wait_until("a has no quorum", function() return eval("a", "node:status().cluster.quorum or 'lost'") == "lost" end)
    local code, output = holt("restart", "--all")
    os.execute("kill -KILL 2>/dev/null " .. frozen)
    assert.equal(0, code, output)
    assert.same({ "restarting b", "restarting a" }, steps_in(output))
    assert.equal("kept", eval("b", READ))
  end)

  it("refuses to lose the state of the only member without data", function()
    up_with_value("'a'", "cluster = { members = 1 }")
    assert.equal(2, (holt("restart", "a")))
    assert.equal("kept", eval("a", READ))
  end)

  for members, rows in pairs({ [2] = "'a', 'b'", [3] = THREE }) do
    it(("keeps the state of %d members without data, and moves it into new directories #slow"):format(members), function()
      local options = ("cluster = { members = %d }"):format(members)
      local up = up_with_value(rows, options)
      restart("--all")
      edit(rows, options .. ", data = 'data/{name}'")
      restart("--all")
      up:stop()
      launcher.spawn("up"):wait_output("nodes are ready")
      eval("a", "assert(node:ready(30))")
      assert.equal("kept", eval("a", READ))
    end)
  end

  it("keeps the state when a cluster without data shrinks to one member #slow", function()
    up_with_value(THREE, "cluster = { members = 3 }")
    edit("'a'", "cluster = { members = 1 }")
    restart("--all")
    assert.equal("kept", eval("a", READ))
  end)

  it("warns of a member that no longer has a data directory #slow", function()
    up_with_value(THREE, DURABLE)
    assert.not_matches("warning", restart("b"))
    edit(THREE, "cluster = { members = 3 }")
    assert.matches("warning: b no longer uses [^\n]*data/b[^\n]*only in memory", restart("b"))
  end)

  it("lets an added member join, although the last node of a mesh dials nobody", function()
    local options = "data = 'data/{name}', cluster = { members = 1 }"
    up_with_value("'a'", options)
    edit("'a', 'b'", options)
    restart("b")
    assert.equal("kept", eval("b", READ))
  end)

  it("starts a member that has lost its disk only after one with data", function()
    local options = "data = 'data/{name}', cluster = { members = 1 }"
    local up = up_with_value("{ name = 'w', client = true }, 'a'", options)
    edit("{ name = 'w', client = true }, 'a', 'b'", options)
    restart("b")
    kill(up, "a")
    kill(up, "b")
    assert(os.execute(("rm -r %s/data/b"):format(test.folder())))
    local code, output = holt("restart", "b")
    assert.equal(2, code, output)
    assert.matches("first run: holt restart a", output)
  end)

  it("does not replace all voters at once", function()
    local options = "data = 'data/{name}', cluster = { members = 1 }"
    up_with_value("'a'", options)
    edit(("{ name = 'b', listen = ':%d' }"):format(launcher.port(2)), options)
    assert.equal(2, (holt("restart", "--all")))
  end)

  it("leaves a node alone that it cannot ask", function()
    launcher.write("print 'started'", "{ name = 'a', env = { HOLT_CONTROL = 'none' } }", "cluster = { members = 1 }")
    launcher.spawn("up"):wait_output("started")
    assert.equal(2, (holt("restart", "a")))
  end)

  it("takes no second member down when a failed restart is repeated #slow", function()
    up_with_value(THREE, "cluster = { members = 3 }")
    local before = pids("b", "c")
    edit(THREE, "cluster = { members = 3, name = 'typo' }")
    assert.equal(4, (holt("restart", "a", "--timeout=1")))
    assert.equal(4, (holt("restart", "--all", "--timeout=1")))
    assert.same(before, pids("b", "c"))
    edit(THREE, "cluster = { members = 3 }")
    restart("--all")
    assert.equal("kept", eval("a", READ))
  end)

  it("says that a removed member stays a voter, and keeps one that the majority needs", function()
    up_with_value(THREE, DURABLE)
    edit("'a'", DURABLE)
    assert.matches("holt member remove c", restart("c"))
    assert.equal(3, (holt("restart", "b", "--timeout=0.2")))
    assert.equal("kept", eval("a", READ))
  end)

  for storage, options in pairs({ ["on disk"] = DURABLE, ["in memory"] = "cluster = { members = 3 }" }) do
    it("loses and fails no write, call or job of members " .. storage .. " #slow", function()
      up_with_value(THREE .. ", { name = 'w', client = true }", options, [[
        node:serve("double", function(n) return 2 * n end)
        node:queue("jobs"):work(function(n) assert(node:map("done"):set(n, true)) end)
      ]])
      test.write("load.lua", [[
        holt = require "holt"
        node = holt.node {}
        assert(node:ready(30))
        failures, counts, tasks = {}, {}, {}
        for kind, act in pairs({
          writes = function(n) return node:map("written"):set(n, true) end,
          calls = function(n) return node:call("double", n) end,
          jobs = function(n) return node:queue("jobs"):put(n) end,
        }) do
          table.insert(tasks, holt.go(function()
            repeat
              counts[kind] = (counts[kind] or 0) + 1
              local ok, err = act(counts[kind])
              if not ok then table.insert(failures, kind .. ": " .. tostring(err)) end
              holt.sleep(0.005)
            until is_over
          end))
        end
        print "loading"
      ]])
      launcher.spawn("run", "load.lua", "--name=load", "--client", "--connect=:" .. launcher.port(1)):wait_output("loading")
      for _ = 1, seeds.sample_of(20, 2) do
        restart("--all")
      end
      local counts = eval("load", "is_over = true for _, task in ipairs(tasks) do task:join() end return counts")
      assert.same({}, eval("load", "failures"))
      assert.equal(counts.writes, eval("load", "node:map('written'):size()"))
      test.wait_until(function() return eval("load", "node:map('done'):size()") == counts.jobs end)
    end)
  end
end)
