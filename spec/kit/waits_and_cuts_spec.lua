-- Tags: timers
local shape = require("holt.topology")
local test = require("holt.test")

local function up(text, names)
  return test.up { script = test.write("node.lua", 'local holt = require "holt" node = holt.node {} ' .. text), nodes = shape.mesh(names) }
end

describe("the start of a script", function()
  it("is awaited by test.up and restart in pedantic mode", function()
    test.pedantic()
    local nodes = up("holt.sleep(0.4) is_set_up = true", { "a" })
    assert.is_true(nodes.a:eval "is_set_up")
    nodes.a:restart()
    assert.is_true(nodes.a:eval "is_set_up")
  end)

  it("is not awaited otherwise", function()
    test.pedantic(false)
    assert.is_nil(up("holt.sleep(5) is_set_up = true", { "a" }).a:eval "is_set_up")
  end)

  it("may end in a crash that the spec expects", function()
    test.pedantic()
    test.expect_error("wrong settings")
    assert.is_false(up("holt.sleep(0.4) error('wrong settings')", { "a" }).a:is_running())
  end)
end)

describe("wait_output", function()
  local EARLIER = "since_restart = false"

  it("skips what earlier processes have printed, unless since_restart is false", function()
    local nodes = up("print('pid ' .. require('holt.core').pid() .. ';')", { "a" })
    local a = nodes.a
    local first = a:wait_output("pid (%d+)")
    a:restart()
    assert.equal(tostring(a.process:pid()), a:wait_output("pid (%d+)"))
    assert.same({ a = tostring(a.process:pid()) }, nodes:wait_output("pid (%d+)"))
    assert.same({ a = first }, nodes:wait_output("pid (%d+)", { since_restart = false }))
    assert.matches(first, a:output())
    assert.error_matches(function() a:wait_output(("pid %d;"):format(first), 0.01) end, EARLIER)
    assert.error_matches(function() a:wait_output("never", 0.01) end, '"never"$')
    a:stop()
    assert.error_matches(function() a:wait_output(("pid %d;"):format(first)) end, "never printed.*" .. EARLIER)
  end)

  local function simulate(scenario, faults)
    local script = test.write("node.lua", 'node = require("holt").node {} print("start " .. ...)')
    test.sim("one node", { script = script, nodes = 1, seeds = 1, args = { "1" }, faults = faults }, scenario)
  end

  it("reads from the scenario's last restart on, in a simulation", function()
    simulate(function(s)
      assert.equal("1", s:wait_output("n1", "start (%d)"))
      s:restart("n1", { args = { "2" } })
      assert.equal("2", s:wait_output("n1", "start (%d)"))
      assert.equal("1", s:wait_output("n1", "start (%d)", { since_restart = false }))
      s:eval("n1", "print('start 3')")
      s:replace("n1")
      assert.equal("start 2\n", s:wait_output("n1", "start.*"))
      assert.equal("start 1\nstart 2\nstart 3\nstart 2\n", s:output("n1"))
    end)
  end)

  it("names since_restart if only an earlier process of a simulated node has printed a match", function()
    assert.error_matches(function()
      simulate(function(s)
        s:wait_output("n1", "start 1")
        s:restart("n1", { args = { "2" } })
        s:wait_output("n1", "start 1", 1)
      end)
    end, EARLIER)
  end)

  it("also reads what was printed before a random fault", function()
    simulate(function(s)
      s:eval("n1", "print('once')")
      s:wait_until("a restart", function() return s:output("n1"):find("once.*start") end, 3600)
      assert.equal("once", s:wait_output("n1", "once", 1))
    end, { "crash" })
  end)
end)

describe("wait_links", function()
  it("counts one link between two nodes that have dialled each other", function()
    local script = 'node = require("holt").node {}'
    local a = test.start { name = "a", script = script }
    local b = test.start { name = "b", script = script, connect = { a } }
    a:wait_links(1)
    a:eval(("node:connect(%q) return true"):format(b:address()))
    a:wait_for("local peers = node:status().peers return #peers == 2 and peers[1].up and peers[2].up")
    a:wait_links(1)
    assert.error_matches(function() a:wait_links(2, 0.1) end, "for 2 links; it has 1")
  end)
end)

describe("cut", function()
  it("refuses an unknown name in pedantic mode only", function()
    local nodes = up("", { "ada", "bob" })
    test.pedantic()
    assert.error_matches(function() nodes.ada:cut("Bob") end, "did you mean 'bob'")
    test.pedantic(false)
    assert.has_no_error(function() nodes.ada:cut("Bob") end)
  end)

  it("leaves the links inside a group as they are", function()
    local nodes = up("", { "a", "b", "c", "d" })
    nodes.a:cut(nodes.b)
    test.group { nodes.a, nodes.b, nodes.c }:cut()
    for name, count in pairs({ d = 0, a = 1, b = 1, c = 2 }) do
      nodes[name]:wait_links(count)
    end
    nodes:heal()
    nodes.d:wait_links(3)
  end)

  it("isolates each node of the group of all", function()
    local nodes = up("", { "a", "b" })
    nodes:cut()
    nodes.a:wait_links(0)
  end)
end)

describe("the wait of test.up for the log", function()
  -- How often the wait reads the status of a single member, which goes through these states.
  local function count_reads(states)
    local count = 0
    local member = { name = "n1" }
    function member.status()
      count = count + 1
      local cluster = assert(states[count], "it waits for too long")
      cluster.name = "shop"
      cluster.leader = "n1"
      return { cluster = cluster, members = { member }, peers = {}, stats = { emitted = 0, received = 0 } }
    end
    require("holt.test.settle").wait(function() return { member } end, nil, "start")
    return count
  end

  it("ends at the entry that the leader had first", function()
    local states = { { term = 1, applied = 1, last = 5 }, { term = 1, applied = 4, last = 7 }, { term = 1, applied = 5, last = 9 } }
    assert.equal(3, count_reads(states))
  end)

  it("does not await an entry that a later term has discarded", function()
    assert.equal(2, count_reads { { term = 1, applied = 1, last = 9 }, { term = 2, applied = 3, last = 3 } })
  end)

  it("continues until the log is applied and has stopped growing", function()
    local states = { { 5, 5 }, { 6, 6 }, { 6, 7 }, { 6, 7 }, { 7, 7 } }
    local member = {}
    function member.status()
      local applied, last = table.unpack(table.remove(states, 1))
      return { cluster = { leader = "n1", applied = applied, last = last } }
    end
    require("holt.test.settle").wait_quiet_log(function() return { member } end, function() return false end)
    assert.same({}, states)
  end)

  it("gives each request only the time that remains", function()
    local timeouts = {}
    local member = {}
    function member.status(_, opts)
      table.insert(timeouts, opts.timeout)
      return nil, "it does not answer"
    end
    local function is_starting(time_left)
      table.insert(timeouts, time_left())
      return false
    end
    require("holt.test.settle").wait_quiet_log(function() return { member, member } end, is_starting, 0.5)
    assert.is_true(#timeouts >= 3)
    for i, timeout in ipairs(timeouts) do
      assert.is_true(timeout > 0 and timeout <= (timeouts[i - 1] or 0.501))
    end
  end)

  it("ends although the scripts write without a pause #slow", function()
    local script = test.write("writer.lua", [[
      local holt = require "holt"
      local node = holt.node { cluster = { members = 3 } }
      local positions = node:map "positions"
      holt.go(function()
        while node:is_open() do
          if not positions:set(node.name, holt.now()) then holt.sleep(0.1) end
        end
      end)
    ]])
    assert.equal(3, #test.up { script = script, nodes = require("holt.topology").mesh { "n1", "n2", "n3" } })
  end)
end)
