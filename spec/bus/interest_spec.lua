-- Tags: timers
local holt = require("holt")
local networks = require("holt.test.network")
local test = require("holt.test")

local function address(node)
  return node:status().listen[1]
end

local function new(name, connect, options)
  options = options or {}
  options.name, options.listen, options.connect = name, "127.0.0.1:0", connect
  local node = holt.node(options)
  assert(node:ready())
  return node
end

local function collect(node, pattern)
  local got = {}
  node:on(pattern, function(value) got[#got + 1] = value end)
  return got
end

describe("an event", function()
  it("goes only over links that lead to a listener, and leaves no gap elsewhere", function()
    local hub = new("hub")
    local source, odd, even = new("source", address(hub)), new("odd", address(hub)), new("even", address(hub))
    local odds, evens = collect(odd, "*.1"), collect(even, "number.0")
    assert(source:flush())
    for i = 1, 6000 do
      source:emit("number." .. i % 2, i)
      source:emit("noise", i)
    end
    test.settle()
    assert.same({ 3000, 5999, 3000, 6000 }, { #odds, odds[3000], #evens, evens[3000] })
    assert.same({ 6000, 3000, 3000 }, { hub:stats().received, odd:stats().received, even:stats().received })
    assert.same({ 0, 0, 0 }, { hub:stats().lost, odd:stats().lost, even:stats().lost })
  end)

  it("stays at home once the subscription has ended", function()
    local a = new("a")
    local b = new("b", address(a))
    collect(b, "news")
    b:off("news")
    assert(b:flush())
    a:emit("news")
    test.settle()
    assert.equal(0, b:stats().received)
  end)

  it("reaches a subscription of the same process at once", function()
    local a = new("a")
    local c = new("c", address(new("b", address(a))))
    assert(a:flush())
    local got = collect(c, "news")
    a:emit("news", 1)
    test.settle()
    assert.same({ 1 }, got)
  end)

  it("that answers another reaches a subscription made just before that one", function()
    local script = test.write("echo.lua", [[
      node = require("holt").node {}
      if node.name == "far" then node:on("ask", function(inbox) node:emit(inbox, inbox) end) end
    ]])
    local near = test.run(script, { name = "near", connect = test.run(script, { name = "far" }) })
    local me, answers = new("me", near:address()), 0
    assert(me:flush())
    for i = 1, 500 do
      me:once("inbox." .. i, function() answers = answers + 1 end)
      me:emit("ask", "inbox." .. i)
    end
    test.wait_until("all are answered", function() return answers == 500 end)
  end)

  it("reaches each of more patterns than are told, which are widened #slow", function()
    local a = new("a", nil, { frame_max = 4096 })
    local b, count = new("b", address(a)), 0
    for i = 1, 20000 do
      assert(b:on("user." .. i, function() count = count + 1 end))
    end
    assert(b:flush())
    for i = 1, 20001 do
      a:emit("user." .. i)
      a:emit("other." .. i)
    end
    test.settle()
    assert.same({ 20000, 20001 }, { count, b:stats().received })
  end)

  it("is kept for nodes that are away by the interest they had, and each gap counts what its node wanted", function()
    local source = new("source", nil, { buffer_max = 10 })
    local network <close> = networks.new()
    local hub = new("hub", network:door("source", nil, address(source)))
    local often, seldom = new("often", address(hub)), new("seldom", address(hub))
    local oftens, seldoms = collect(often, "often"), collect(seldom, "seldom")
    assert(source:flush())
    network:cut({ "hub" }, { "source" }, { is_hard = true })
    test.wait_until("the hub is away", function() return not source:status().peers[1].up end)
    for i = 1, 10000 do
      source:emit(i % 10 == 0 and "seldom" or "often", i)
      source:emit("noise")
    end
    network:heal()
    test.wait_until("the last ten have come", function() return #oftens == 9 and #seldoms == 1 end)
    assert.same({ 0, 8991, 999 }, { hub:stats().lost, often:stats().lost, seldom:stats().lost })
  end)
end)

describe("a listener", function()
  local function simulate(f)
    test.sim("a graph", { seeds = 5, script = test.write("node.lua", [[
      node = require("holt").node {}
      if node.name == "ear" then node:on("x", print) end]]),
      nodes = { "source", { name = "left", connect = { "source" } }, { name = "right", connect = { "source" } },
        { name = "ear", connect = { "left" } } } }, function(s)
      s:run(10)
      f(s)
    end)
  end

  it("that moves behind a broken link gets what it missed", function()
    simulate(function(s)
      s:cut("source", "right")
      s:eval("ear", "node:disconnect() node:connect(...)", s:address("right"))
      s:run(5)
      s:eval("source", "for i = 1, 7 do node:emit('x', i) end")
      s:heal()
      s:run(60)
      assert.same({ "1\n2\n3\n4\n5\n6\n7\n", 0 }, { s:output("ear"), s:eval("ear", "node:stats().lost") })
    end)
  end)

  it("has no gap for what a hub passed over just before its clean restart", function()
    simulate(function(s)
      s:eval("left", "node:on('noise', print):flush()")
      s:eval("source", "node:emit('x', 'first') holt.sleep(0.5) node:emit('noise') holt.sleep(0.1)")
      s:restart("left")
      s:run(10)
      s:eval("source", "node:emit('x', 'last') holt.sleep(10)")
      assert.same({ "first\nlast\n", 0 }, { s:output("ear"), s:eval("ear", "node:stats().lost") })
    end)
  end)

  it("gets through a flush while clients come and go", function()
    simulate(function(s)
      s:delay(0.05)
      s:go("right", [[local hub = ... holt.every(0.05, function()
        holt.go(function() local client <close> = holt.node { connect = hub } client:ready() end)
      end)]], s:address("left"))
      s:run(1)
      assert(s:eval("ear", "node:flush(2)"))
    end)
  end)
end)

describe("node:flush", function()
  it("names the peer behind which a node does not answer, and ends with its node", function()
    local script = test.write("idle.lua", 'require("holt").node {}')
    local far = test.run(script, { name = "far" })
    local me = holt.node({ connect = test.run(script, { name = "near", connect = far }):address() })
    assert(me:flush())
    assert.is_true(me:status().peers[1].up)
    far:pause()
    local _, err = me:flush(0.2)
    assert.equal("timeout", err.code)
    assert.matches("peer 'near', or a node behind it", err.message)
    local waiting = holt.go(me.flush, me)
    test.wait_until("the flush waits", function() return waiting:status() == "waiting" end)
    me:close()
    assert.equal("closed", select(3, waiting:join()).code)
    assert.equal("closed", select(2, me:flush()).code)
  end)

  it("returns at a node without links, and refuses a wrong timeout", function()
    local node = holt.node({})
    assert.is_true(node:flush())
    assert.error_matches(function() node:flush("1") end, "node:flush: the timeout must be a number")
  end)
end)
