-- The exit code of a script that ends by itself tells whether it has an unhandled failure.
local test = require("holt.test")

local HEAD = [[
local holt = require "holt"
local function fail() error "it is damaged" end
local function member()
  local node = holt.node { cluster = { members = 1 }, data = false }
  assert(node:ready())
  return node
end
local function await(condition)
  repeat holt.sleep(0.005) until condition()
end
-- A function that raises at its first call only.
local calls = 0
local function fail_once()
  calls = calls + 1
  if calls == 1 then fail() end
end
local function await_calls(count) await(function() return calls >= count end) end
]]

local FAILING = {
  ["a task raises"] = "holt.go(fail)",
  ["a task raises whose handle is collected"] = "holt.go(fail) holt.sleep(0) collectgarbage()",
  ["a task raises after its join has timed out"] = "holt.go(function() holt.sleep(0.05) fail() end):join(0)",
  ["one of two failed tasks is joined, even twice"] = "local task = holt.go(fail) holt.go(fail) holt.sleep(0) task:join() task:join()",
  ["a timer raises"] = "holt.after(0, fail)",
  ["a hook of on_stop raises"] = "holt.on_stop(fail)",
  ["a timer raises that such a hook has set"] = "holt.on_stop(function() holt.after(0.01, fail) end)",
  ["an event's handler raises"] = [[local node = holt.node {}
    node:on("a", fail_once, { own = true }) node:emit("a") await_calls(1) node:close()]],
  ["a subscriber of notify raises"] = [[local node = member() local news = node:emitter("news")
    news:subscribe("a", fail_once) news:notify("a") await_calls(1) node:close()]],
  ["its top level returns nil and an error"] = 'return nil, "it is damaged"',
  ["its top level returns pcall of a function that raises"] = 'return pcall(error, "it is damaged")',
  ["its top level returns pcall of a function that fails"] = 'return pcall(function() return nil, "it is damaged" end)',
}

local PASSING = {
  ["joins a failed task late"] = "local task = holt.go(fail) holt.sleep(0.01) assert(not task:join())",
  ["joins a failed task in a hook"] = "local task = holt.go(fail) holt.on_stop(function() task:join() end)",
  ["has a listener for the error"] = [[local node = holt.node {}
    node.events:on("error", function() node:close() end) holt.go(fail)]],
  ["ends with holt.exit(0)"] = "holt.go(fail) holt.sleep(0.01) holt.exit(0)",
  ["returns false or nil"] = "holt.go(function() return false end) return nil",
  ["returns the answer of an insert"] = [[local node = member() local map = node:map("m")
    assert(map:set("k", "first")) holt.after(0.3, function() node:close() end) return map:insert("k", "second")]],
  ["cancels a task"] = "local task = holt.go(holt.sleep, 60) holt.sleep(0) task:cancel()",
  ["has a service whose caller gets the error"] = [[local node = holt.node {}
    node:serve("a", fail) assert(not node:call("a")) node:close()]],
  ["has a subscriber whose publisher gets the error"] = [[local node = member() local news = node:emitter("news")
    news:subscribe("a", fail) news:publish("a") node:close()]],
  ["has a job that is tried again"] = [[local node = member() local jobs = node:queue("jobs", { backoff = { min = 0.01 } })
    jobs:work(fail_once) jobs:put(1) await_calls(2) node:close()]],
  ["has a function of on_leader that starts again"] = "local node = member() node:on_leader(fail_once) await_calls(2) node:close()",
  ["has an owner that starts again"] = [[local node = member() local rooms = node:map("rooms")
    rooms:set(1, 1) rooms:own(fail_once) await_calls(1) node:close()]],
}

describe("a script that ends by itself", function()
  local function run(source)
    test.expect_error("it is damaged", { optional = true })
    return test.holt("run", test.write("once.lua", HEAD .. source))
  end

  for name, source in pairs(FAILING) do
    it("exits with 1 if " .. name, function()
      local program = run(source)
      assert.equal(1, (program:wait()))
      assert.matches("it is damaged.*holt%.exit%(0%)", program:output("stderr"))
    end)
  end

  for name, source in pairs(PASSING) do
    it("exits with 0 if it " .. name, function()
      assert.equal(0, (run(source):wait()))
    end)
  end

  it("exits with 0 at a signal, whatever has failed before", function()
    local program = run("holt.go(fail) holt.sleep(3600)")
    program:wait_output("it is damaged")
    assert.equal(0, (program:stop()))
  end)
end)

describe("a script whose certificate forbids its event", function()
  it("exits with 1, unless it gives the event up or hears it itself", function()
    local dir = test.folder() .. "/keys"
    assert.equal(0, (test.holt("keys", "init", "--dir", dir):wait()))
    assert.equal(0, (test.holt("keys", "issue", "hub", "--dir", dir):wait()))
    assert.equal(0, (test.holt("keys", "issue", "gauge", "--dir", dir, "--allow=emit readings.>"):wait()))
    local hub = test.start { name = "hub", flags = { "--keys", dir .. "/hub.keys" }, script = [[
      node = require("holt").node {}
      node:on(">", function() end)
    ]] }
    local function run(subject, ending)
      local source = 'local holt = require "holt" local node = holt.node {} assert(node:ready { peers = 1 }) assert(node:emit(%q)) %s'
      local script = test.write("once.lua", source:format(subject, ending))
      local program = test.holt("run", script, "--connect", hub:address(), "--keys", dir .. "/gauge.keys")
      return program:wait(), program:output()
    end
    for _, ending in ipairs({ "node:close()", "holt.exit()", "os.exit(0)" }) do
      local code, said = run("order.new", ending)
      assert.equal(1, code, ending)
      assert.matches("1 events were lost, because its certificate does not allow", said)
    end
    assert.same({ 0, "" }, { run("readings.heat", "node:close()") })
    assert.equal(0, (run("order.new", "node:close() holt.exit(0)")))
    assert.equal(0, (run("order.new", 'node:on("order.new", print, { own = true }) node:close()')))
  end)
end)
