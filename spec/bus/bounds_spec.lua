-- Each limit of a node: what was too much is told, the rest of the node goes on, and there is room again afterwards.
local json = require("holt.json")
local nodes = require("holt.test")

-- `held()` waits until `release()`; `attempt(f, ...)` gives code and message of what f raises or returns.
local TOOLS = [[
  local holt = require "holt"
  local gate = require("holt.core").gate()
  function held() gate:wait() return "done" end
  function release() gate:open() end
  function attempt(f, ...)
    local ok, value, err = pcall(f, ...)
    err = ok and value == nil and err or not ok and value or nil
    return err and { code = err.code, message = err.message, may_have_run = err.may_have_run } or "fine"
  end
]]

local function start(given)
  given.script = TOOLS .. given.script .. "\nis_up = true"
  local node = nodes.start(given)
  node:wait_for("is_up")
  return node
end

local function limit(node, name)
  return node:eval("return node:status().limits." .. name)
end

describe("a limit of a node:", function()
  it("tasks, and events, the shell and timers go on", function()
    local a = start({
      name = "a",
      script = [[
        node = holt.node { max_tasks = 100 }
        heard, ticks = 0, 0
        node:on("n", function() heard = heard + 1 end)
        holt.every(0.01, function() ticks = ticks + 1 end)
        function run_away() for _ = 1, 1000 do holt.go(held) end end
      ]],
    })
    local b = start({ name = "b", connect = { a }, script = "node = holt.node {}" })
    b:wait_links(1)
    local err = a:eval("return attempt(run_away)")
    assert.equal("limit", err.code)
    assert.matches("100 tasks and timers of this script have not ended, and there may be 100;.*max_tasks", err.message)
    assert.matches("^holt.after: 100 tasks", a:eval("return attempt(holt.after, 1, held)").message)
    assert.equal("limit", a:eval("return attempt(holt.all, { held, held })").code)
    local before = a:eval("return ticks")
    b:eval("return node:emit('n')")
    a:wait_for("heard == 1")
    a:wait_for("ticks > " .. before)
    local tasks = limit(a, "tasks")
    assert.equal(100, tasks.max)
    assert.equal(3, tasks.reached)
    a:eval("release()")
    a:wait_for("node:status().limits.tasks.used < 10")
    assert.equal("fine", a:eval("return attempt(holt.go, held)"))
  end)

  it("handlers of events at once: the next events wait, and none is lost", function()
    local a = start({
      name = "a",
      script = [[
        node = holt.node { max_tasks = 5 }
        begun, ended = 0, 0
        node:on("n", function() begun = begun + 1 held() ended = ended + 1 end, { concurrency = 100 })
        node:on("m", function() begun = begun + 1 held() ended = ended + 1 end)
      ]],
    })
    local b = start({ name = "b", connect = { a }, script = "node = holt.node {}" })
    b:wait_links(1)
    b:eval("for _ = 1, 10 do node:emit('n') node:emit('m') end")
    a:wait_for("node:status().limits.handlers.reached == 1")
    assert.equal(5, a:eval("return begun"))
    assert.same({ used = 5, max = 5, reached = 1, option = "max_tasks" }, limit(a, "handlers"))
    assert.matches("events wait: 5 of their handlers have not ended", a:wait_output("events wait[^\n]+"))
    a:eval("release()")
    a:wait_for("ended == 20")
    assert.equal(0, limit(a, "handlers").used)
  end)

  it("calls that wait for their answer", function()
    local a = start({ name = "a", script = "node = holt.node {} node:serve('slow', held) node:serve('quick', function() return 1 end)" })
    local b = start({
      name = "b",
      connect = { a },
      script = [[
        node = holt.node { max_calls = 3 }
        answers = 0
        function ask() if node:call("slow", nil, { timeout = 60 }) then answers = answers + 1 end end
      ]],
    })
    b:wait_links(1)
    b:eval("for _ = 1, 3 do holt.go(ask) end")
    b:wait_for("node:status().limits.calls.used == 3")
    local err = b:eval("return attempt(node.call, node, 'quick')")
    assert.equal("limit", err.code)
    assert.is_false(err.may_have_run)
    assert.matches("'quick': 3 calls of this node wait for their answers.*max_calls", err.message)
    assert.equal(1, a:eval("return node:call('quick')"))
    a:eval("release()")
    b:wait_for("answers == 3")
    assert.equal(1, b:eval("return node:call('quick')"))
    assert.same({ used = 0, max = 3, reached = 1 }, limit(b, "calls"))
  end)

  it("requests of others: the caller hears of it, or another node answers", function()
    local a = start({
      name = "a",
      script = "node = holt.node { max_requests = 2 } node:serve('slow', held) node:serve('quick', function() return 'a' end)",
    })
    local b = start({
      name = "b",
      connect = { a },
      script = "node = holt.node {} function ask() node:call('slow', nil, { timeout = 60 }) end",
    })
    b:wait_links(1)
    b:eval("holt.go(ask) holt.go(ask)")
    a:wait_for("node:status().limits.requests.used == 2")
    local err = b:eval("return attempt(node.call, node, 'quick')")
    assert.equal("limit", err.code)
    assert.is_false(err.may_have_run)
    assert.matches("call of 'quick' at a: it works on 2 requests of other nodes.*max_requests", err.message)
    assert.equal("a", a:eval("return node:call('quick')")) -- its own
    assert.matches("refuses requests: its handlers work on 2 of them", a:wait_output("refuses requests[^\n]+"))
    b:eval("service = node:serve('quick', function() return 'b' end)")
    local c = start({ name = "c", connect = { a, b }, script = "node = holt.node {}" })
    c:wait_links(2)
    for _ = 1, 4 do
      assert.equal("b", c:eval("return node:call('quick')"))
    end
    a:eval("release()")
    a:wait_for("node:status().limits.requests.used == 0")
    b:eval("service:close()")
    assert.equal("a", c:eval("return node:call('quick')"))
  end)

  it("subscriptions, listeners and watches of shared objects among them", function()
    local a = start({
      name = "a",
      script = [[
        node = holt.node { max_subscriptions = 5, cluster = { members = 1 } }
        assert(node:ready(20))
        map, heard = node:map("m"), 0
        function hear() heard = heard + 1 end
      ]],
    })
    assert.equal(5, a:eval([[
      assert(node:on("a", hear)) assert(node:once("b", hear))
      assert(map:on("insert", hear)) assert(node:record("r"):once("insert", hear))
      watch = map:watch {}
      return node:status().limits.subscriptions.used]]))
    for _, more in ipairs({ "node.on, node, 'c', hear", "node.once, node, 'c', hear", "map.on, map, 'update', hear", "map.watch, map" }) do
      local err = a:eval("return attempt(" .. more .. ")")
      assert.equal("limit", err.code, more)
      assert.matches("this node has 5 subscriptions.*max_subscriptions", err.message)
    end
    a:eval("assert(map:set(1, 1)) assert(node:record('r'):set('x', 1))")
    a:wait_for("heard == 2")
    assert.same({ used = 4, max = 5, reached = 4 }, limit(a, "subscriptions"))
    assert.equal(0, a:eval([[
      watch:close() watch:close()
      node:off("a") node:off("b")
      map:close()
      return node:status().limits.subscriptions.used]]))
    assert.equal("fine", a:eval("return attempt(node.on, node, 'c', hear)"))
    assert.equal(1, a:eval([[
      node:map("m"):watch {} -- nobody holds it
      collectgarbage() collectgarbage()
      return node:status().limits.subscriptions.used]]))
  end)

  it("subscriptions of a shared emitter", function()
    local a = start({
      name = "a",
      script = [[
        node = holt.node { max_subscriptions = 3, cluster = { members = 1 } }
        assert(node:ready(20))
        emitter, heard = node:emitter("e"), 0
        function hear() heard = heard + 1 end
        function used() return node:status().limits.subscriptions.used end
      ]],
    })
    assert.equal(3, a:eval("assert(emitter:subscribe('x', hear)) emitter:subscribe('x', hear) emitter:subscribe('y', hear) return used()"))
    assert.equal("limit", a:eval("return attempt(emitter.subscribe, emitter, 'z', hear)").code)
    a:eval("return assert(emitter:publish('x'))")
    assert.equal(2, a:eval("return heard"))
    assert.equal(2, a:eval("assert(emitter:unsubscribe('x', hear)) return used()"))
    assert.equal(1, a:eval("assert(emitter:unsubscribe('x')) return used()"))
    assert.equal(0, a:eval("assert(emitter:clear()) return used()"))
    assert.equal(1, a:eval("assert(emitter:subscribe('z', hear)) return used()"))
    assert.equal(0, a:eval("emitter:close() return used()"))
  end)

  it("subjects that are served", function()
    local a = start({
      name = "a",
      script = [[
        node = holt.node { max_services = 2 }
        first, second = node:serve("a", held), node:serve("b", function() return "b" end)
      ]],
    })
    local err = a:eval("return attempt(node.serve, node, 'c', held)")
    assert.equal("limit", err.code)
    assert.matches("this node serves 2 subjects.*max_services", err.message)
    assert.equal("b", a:eval("return node:call('b')"))
    a:eval("first:close()")
    assert.equal("fine", a:eval("return attempt(node.serve, node, 'c', held)"))
    assert.same({ used = 2, max = 2, reached = 1 }, limit(a, "services"))
  end)

  it("shared objects, which are there for good; HOLT_MAX_OBJECTS raises it #slow", function()
    local a = start({
      name = "a",
      script = ([[
        node = holt.node { max_objects = 3, data = %q, cluster = { members = 1 } }
        assert(node:ready(20))
      ]]):format(nodes.folder() .. "/data"),
    })
    a:eval("for i = 1, 3 do assert(node:map('m' .. i):set(1, i)) end")
    for _, more in ipairs({ "node:map('n'):set(1, 1)", "node:queue('q'):push(1)", "node:counter('c'):add(1)",
      "node:lock('l', { try = true })" }) do
      local err = a:eval(("return attempt(function() return %s end)"):format(more))
      assert.equal("limit", err.code, more)
      assert.matches("the cluster has 3 shared objects.*max_objects", err.message)
    end
    assert.is_true(a:eval("return (node:map('m3'):set(2, 2))"))
    assert.equal(3, a:eval("return node:status().cluster.objects"))
    assert.same({ used = 3, max = 3, reached = 4 }, limit(a, "objects"))
    a:stop()
    a.given.env = { HOLT_MAX_OBJECTS = "4" }
    a:restart()
    a:wait_for("is_up")
    assert.is_true(a:eval("return (node:map('n'):set(1, 1))"))
    assert.equal("limit", a:eval("return attempt(function() return node:map('o'):set(1, 1) end)").code)
  end)

  it("is in holt status: all of them in JSON, those that were reached in words #slow", function()
    local a = start({ name = "a", script = "node = holt.node { max_services = 1 } node:serve('a', held)" })
    local function status(...)
      local shell = nodes.holt("status", "--control", a.control, ...)
      assert.equal(0, (shell:wait()))
      return shell:output("stdout")
    end
    assert.is_nil(status():find("limit"))
    a:eval("node:serve('b', held)")
    assert.matches("\nlimit    services: reached once; 1 of 1 in use %(option max_services%)", status())
    local limits = json.decode(status("--json")).limits
    for _, name in ipairs({ "tasks", "handlers", "calls", "requests", "subscriptions", "services" }) do
      local is_ours = name == "services"
      assert.equal(is_ours and 1 or 0, limits[name].reached, name)
      assert.is_true(limits[name].max >= (is_ours and 1 or 4096), name)
    end
    assert.is_nil(limits.objects)
  end)
end)
