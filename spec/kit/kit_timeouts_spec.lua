-- What the option `timeout` does in the calls of the kit, of a simulation, and of plain Lua.
-- Tags: sample=3
local lists = require("holt.util.lists")
local program = require("holt.test.program")
local test = require("holt.test")

describe("a time-out in the kit", function()
  it("fails a write to a program that does not read", function()
    local deaf = test.program { "sleep", "600", input = true }
    deaf:write("short", { timeout = 600 })
    assert.error_matches(function() deaf:write(("x"):rep(8 << 20), { timeout = 0.01 }) end, "sleep takes no input")
  end)

  it("fails test.stop_all if a program outlasts its signal", function()
    local hung = test.program { "sleep", "600" }
    local process = hung.process
    finally(function()
      hung.process = process
      hung:stop("KILL")
    end)
    hung.process = { -- No signal ends it, as with a process that waits for a hanging disk.
      kill = function() end,
      is_running = function() return process:is_running() end,
      wait = function(_, seconds) return process:wait(seconds) end,
    }
    assert.error_matches(function() test.stop_all { timeout = 0.01 } end, "waited 0.01 s for its end")
  end)

  it("fails a link fault that is not confirmed, and may stand in the place of the other nodes #slow", function()
    local script = test.write("node.lua", "node = require('holt').node {}")
    local a = test.run(script, { name = "a" })
    local b = test.run(script, { name = "b", connect = { a } })
    b:wait_links(1)
    a:cut { timeout = 600 }
    b:wait_output("no link to")
    a:throttle(0, { b }, { timeout = 600 })
    a:heal(b, { timeout = 600 })
    b:wait_links(1)

    local network = lists.find_by(program.all(), "name", "network")
    network:pause()
    local has_returned, problem = pcall(a.delay, a, 0, { timeout = 0.01 })
    network:resume()
    assert.is_false(has_returned)
    assert.matches("network is paused", problem)
    test.stop_all { timeout = 600 }
    assert.is_false(a:is_running())
  end)
end)

describe("a time-out in a simulation", function()
  local NODE = "holt = require 'holt' node = holt.node {} "
  local LONELY = "node = require('holt').node { cluster = { members = 3 } }"

  local function passes(script, f, given)
    given = given or { nodes = 1 }
    given.script, given.seeds = test.write("node.lua", script), 1
    local failure = test.sim.run(given, f).failure
    assert(not failure, failure and failure.text)
  end

  for _, method in ipairs { "stop", "restart", "remove" } do
    it(("ends a node that is slow to %s"):format(method), function()
      passes(NODE .. "holt.on_stop(function() holt.sleep(60) end)", function(s)
        s:run(1)
        s[method](s, "n1", { timeout = 2 })
        assert.near(3, s:now(), 0.1)
      end)
    end)
  end

  it("ends s:ready, before or after its default", function()
    for _, seconds in ipairs { 2, 150 } do
      passes(LONELY, function(s)
        assert.is_false((pcall(s.ready, s, { timeout = seconds })))
        assert.near(seconds, s:now(), 0.5)
      end)
    end
  end)

  it("ends the wait for a reload, which continues and lasts", function()
    local slow = test.write("slow.lua", NODE .. "is_new = true holt.sleep(3) print('loaded')")
    for _, change in ipairs {
      function(s) return s:reload("n1", { script = slow, timeout = 1 }) end,
      function(s) return s:deploy(slow, { timeout = 1 }) end,
    } do
      passes(NODE, function(s)
        s:run(1)
        assert.equal("timeout", select(2, change(s)).code)
        assert.near(2, s:now(), 0.1)
        s:wait_output("n1", "loaded")
        s:restart("n1")
        s:run(1)
        assert.is_true(s:eval("n1", "is_new"))
      end)
    end
  end)

  it("stops a deploy and a rollback at a node that does not become ready", function()
    passes(LONELY, function(s)
      local given = { by = "restart", timeout = 5 }
      assert.equal("timeout", select(2, s:deploy(test.write("next.lua", LONELY), given)).code)
      assert.equal("timeout", select(2, s:rollback(given)).code)
      assert.is_true(s:now() < 30)
    end)
  end)

  it("ends s:calm while a drawn stop is under way", function()
    passes(NODE .. "holt.on_stop(function() print('stopping') holt.sleep(3) end)", function(s)
      s:wait_output("n1", "stopping")
      assert.matches("not ended within 1 s", select(2, pcall(s.calm, s, { timeout = 1 })))
      s:calm { timeout = 60 }
    end, { nodes = 3, faults = { "stop" } })
  end)
end)

describe("a time-out in plain Lua", function()
  local function outcome(code)
    local lua = test.lua("local holt = require 'holt' " .. code)
    return { (lua:wait()), lua:output() }
  end

  it("ends holt.run, and the next one continues until nothing is left", function()
    assert.same({ 0, "timeout\nlater\nhook\ntrue" }, outcome [[
      holt.on_stop(function() print("hook") end)
      local timer = holt.after(600, print)
      print(select(2, holt.run { timeout = 0.01 }).code)
      holt.after(0.01, function() print("later") timer:cancel() end)
      print(holt.run { timeout = 600 })
    ]])
  end)

  it("does not hold up holt.exit", function()
    assert.same({ 7, "" }, outcome("holt.after(600, print) holt.after(0.01, holt.exit, 7) holt.run { timeout = 600 }"))
  end)

  it("is refused by holt.require", function()
    assert.matches("takes no option 'timeout'; call require within holt.timeout", outcome("holt.require('string', { timeout = 1 })")[2])
  end)
end)
