-- Listeners, subscribers and holders whose node is away while their object is destroyed.
-- Tags: sample=3
local scenarios = require("spec.helper.scenarios")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d, snapshot_threshold = 50 } }
  heard = {}
  function listen(object, ...)
    for _, event in ipairs { "destroy", "resync", ... } do
      object:on(event, function() table.insert(heard, event) end)
    end
  end
  function destroy_others() -- More than a member remembers.
    for i = 1, 300 do assert(node:counter("c" .. i):add() and node:counter("c" .. i):destroy()) end
  end
  function pad() -- More than the log keeps behind a snapshot.
    for i = 1, 1200 do assert(node:map("other"):set("n", i)) end
  end
]]
local ENDED = "it was destroyed, which ended this node's subscriptions"

-- Run `before` at the node, and `meanwhile` at n1 while the node is cut off. A member then catches up by a snapshot.
local function away(name, before, meanwhile, check)
  local is_client = name == "c1"
  local count = is_client and 1 or 3
  scenarios.passes(SCRIPT:format(count), { nodes = count, clients = is_client and 1 or nil, seeds = 1 }, function(s)
    s:ready()
    s:eval(name, before .. " assert(node:barrier())")
    s:run(1)
    s:eval(name, "heard = {}")
    s:cut(name)
    s:drop(name, "n1")
    s:run(3)
    s:eval("n1", meanwhile .. (is_client and "" or " pad()"))
    s:heal()
    s:run(10)
    check(s)
  end)
end

local function expect_heard(expected, before, meanwhile)
  away("c1", before, meanwhile, function(s) assert.same(expected, s:eval("c1", "return heard")) end)
end

describe("the listener of a client that was away", function()
  local FILLED = "stock = node:map 'stock' assert(stock:set('apple', 1)) listen(stock, 'clear', 'insert')"

  it("gets resync for a destroy, also if no member had confirmed the listener", function()
    local script = SCRIPT:format(1) .. "listen(node:map 'stock') is_served = node:ready(60) and node.name == 'late'"
    scenarios.passes(script, { nodes = 1, seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("n1", "return node:map('stock'):set('apple', 1)"))
      s:delay(0.1)
      s:add({ name = "late", client = true, connect = { "n1" } })
      s:wait_until("the client is served", function() return s:count("return is_served") == 1 end)
      s:cut("late")
      s:drop("late", "n1")
      assert(s:eval("n1", "return node:map('stock'):destroy()"))
      s:heal()
      s:run(10)
      assert.same({ "resync" }, s:eval("late", "return heard"))
    end)
  end)

  it("gets resync for an object that was made and destroyed", function()
    expect_heard({ "resync" }, "listen(node:queue 'mail')", "assert(node:queue('mail'):put(1) and node:queue('mail'):destroy())")
  end)

  it("gets nothing for an object that has never existed", function()
    expect_heard({}, "listen(node:queue 'mail')", "assert(node:queue('other'):put(1) and node:queue('other'):destroy())")
  end)

  it("gets the events of a map that was destroyed and made again", function()
    expect_heard({ "clear", "destroy", "insert" }, FILLED, "assert(node:map('stock'):destroy() and node:map('stock'):set('fig', 2))")
  end)

  it("gets resync for a map that was made again with another codec", function()
    expect_heard({ "resync" }, FILLED, "assert(node:map('stock'):destroy() and node:map('stock', { codec = 'raw' }):set('fig', 'x'))")
  end)

  it("gets the events of an offline map that was destroyed", function()
    local offline = FILLED:gsub("node:map 'stock'", "node:map('stock', { offline = true })")
    expect_heard({ "clear", "destroy" }, offline, "assert(node:map('stock'):destroy())")
  end)

  it("gets the events of an offline map that was destroyed and made again, and its watch gets no destroy", function()
    local offline = FILLED:gsub("node:map 'stock'", "node:map('stock', { offline = true })")
    local watch = " seen = {} holt.go(function() for change in stock:watch() do table.insert(seen, change.type) end end)"
    away("c1", offline .. watch, "assert(node:map('stock'):destroy() and node:map('stock'):set('fig', 2))", function(s)
      assert.same({ "clear", "destroy", "insert" }, s:eval("c1", "return heard"))
      assert.same({ "clear", "insert" }, s:eval("c1", "return seen"))
    end)
  end)

  for name, case in pairs({
    ["gets destroy"] = { "assert(stock:destroy())", { "remove", "destroy" }, false },
    ["is warned of a possible destroy"] = { "assert(stock:destroy() and node:map('stock'):set('apple', 1))", { "update" }, true },
    ["gets only the difference"] = { "assert(stock:set('fig', 2))", { "insert" }, false },
  }) do
    it(name .. " of an offline map whose changes are discarded", function()
      local before = "stock = node:map('stock', { offline = true }) assert(stock:set('apple', 1)) "
        .. "listen(stock, 'insert', 'update', 'remove')"
      local flood = " for _ = 1, 40 do assert(node:map('other'):set('n', ('x'):rep(500000))) end"
      away("c1", before, "local stock = node:map 'stock' " .. case[1] .. flood, function(s)
        assert.same(case[2], s:eval("c1", "return heard"))
        assert.equal(case[3], s:output("c1"):find("may have missed a 'destroy'", 1, true) ~= nil)
      end)
    end)
  end

  it("gets one destroy for an offline map that is cleared shortly before, on a slow link", function()
    scenarios.passes(SCRIPT:format(1), { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(node:map('stock'):set('apple', 1))")
      s:eval("c1", "stock = node:map('stock', { offline = true }) assert(stock:get 'apple') listen(stock, 'clear')")
      s:delay(0.05)
      s:run(1)
      s:eval("n1", "assert(node:map('stock'):clear()) holt.sleep(0.05) assert(node:map('stock'):destroy())")
      s:run(10)
      assert.same({ "clear", "clear", "destroy" }, s:eval("c1", "return heard"))
    end)
  end)

  it("gets no destroy for an offline map that was cleared and filled again", function()
    local offline = FILLED:gsub("node:map 'stock'", "node:map('stock', { offline = true })")
    expect_heard({ "clear", "insert" }, offline, "assert(node:map('stock'):clear() and node:map('stock'):set('fig', 2))")
  end)

  it("gets the events of a map, however many other objects were destroyed", function()
    expect_heard({ "insert" }, FILLED, "assert(node:map('stock'):set('fig', 2)) destroy_others()")
  end)

  it("gets resync for a map with another codec, however many other objects were destroyed", function()
    local remake = "assert(node:map('stock'):destroy() and node:map('stock', { codec = 'raw' }):set('fig', 'x'))"
    expect_heard({ "resync" }, FILLED, remake .. " destroy_others()")
  end)

  it("gets resync for a destroy that many others have followed", function()
    local destroy = "assert(node:counter('c0'):add() and node:counter('c0'):destroy())"
    expect_heard({ "resync" }, "listen(node:counter 'c0')", destroy .. " destroy_others()")
  end)
end)

for name, kind in pairs({ c1 = "client", n3 = "member" }) do
  describe(("a %s that was away"):format(kind), function()
    local SUBSCRIBE = "alarms = node:emitter 'alarms' assert(alarms:subscribe('fire', os.time))"
    local DESTROY = "assert(node:emitter('alarms'):destroy())"

    local function is_unsubscribed(s)
      assert.matches(ENDED, s:output(name))
      assert.equal(0, s:eval(name, "return alarms:stats().subscriptions"))
    end

    it("warns that its emitter was destroyed", function()
      away(name, SUBSCRIBE, DESTROY, is_unsubscribed)
    end)

    it("warns that its emitter was destroyed and made again", function()
      away(name, SUBSCRIBE, DESTROY .. " assert(node:emitter('alarms'):subscribe('fire', os.time))", is_unsubscribed)
    end)

    it("keeps its subscribers if the emitter was not destroyed", function()
      away(name, SUBSCRIBE, "assert(node:emitter('alarms'):subscribe('flood', os.time))", function(s)
        assert.not_matches(ENDED, s:output(name))
        assert.same({ name }, (s:eval("n1", "return node:emitter('alarms'):publish('fire')")))
      end)
    end)

    it("loses a lock that was destroyed, long before its next renewal", function()
      local lock = "lock = assert(node:lock('ledger', { ttl = 3600 }))"
      local destroy = "assert(require('holt.objects.destroy')(node, { name = 'lock:ledger', is_forced = true }))"
      away(name, lock, destroy .. " next_lock = assert(node:lock('ledger'))", function(s)
        assert.is_false(s:eval(name, "return lock:is_held()"))
      end)
    end)

    it("has a watch that sees the entries of a destroyed map go", function()
      local watch = [[
        assert(node:map("stock"):set("apple", 1))
        holt.go(function()
          for change in node:map("stock"):watch { resync = true } do table.insert(heard, change.type) end
        end)]]
      away(name, watch, "assert(node:map('stock'):destroy())", function(s)
        assert.same({ kind == "client" and "clear" or "remove" }, s:eval(name, "return heard"))
      end)
    end)
  end)
end

describe("a client that is connected", function()
  it("subscribes again if its member learns from a snapshot that its session has ended", function()
    scenarios.passes(SCRIPT:format(3), { nodes = 3, seeds = 1 }, function(s)
      s:ready()
      s:add({ name = "c1", client = true, connect = { "n3" } })
      s:eval("n1", "assert(node:emitter('alarms'):subscribe('flood', os.time))")
      s:eval("c1", "assert(node:ready(30) and node:emitter('alarms'):subscribe('fire', os.time))")
      s:run(1)
      for _, far in ipairs { "n1", "n2" } do
        s:cut("c1", far)
        s:cut("n3", far)
        s:drop("n3", far)
      end
      s:run(60)
      s:eval("n1", "pad()")
      s:heal("n3", "n1")
      s:heal("n3", "n2")
      s:run(30)
      assert.not_matches(ENDED, s:output("c1"))
      assert.matches("resubscribing", s:output("c1"))
      assert.same({ "c1" }, (s:eval("n1", "return node:emitter('alarms'):publish('fire')")))
    end)
  end)

  it("keeps its subscribers if a member of 0.5 reports a snapshot before the end of its session", function()
    scenarios.passes(SCRIPT:format(1), { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(node:emitter('alarms'):subscribe('flood', os.time))")
      s:eval("c1", "alarms = node:emitter 'alarms' assert(alarms:subscribe('fire', os.time))")
      s:run(1)
      s:eval("c1", [[
        local core, ops = require "holt.core", require("holt.objects.object").ops("emitter")
        local key = core.subscription_key(core.cluster_self(node), "fire")
        assert(core.command(node, 5, false, { alarms[1] }, {}, { 1, ops.remove, key, false, false })) -- The snapshot lacks it.
        alarms.internal.changed(alarms, "resync")]])
      s:run(5)
      assert.not_matches(ENDED, s:output("c1"))
      assert.equal(1, s:eval("c1", "return alarms:stats().subscriptions"))
    end)
  end)

  it("warns that its emitter was destroyed and at once made again", function()
    scenarios.passes(SCRIPT:format(1), { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "assert(node:emitter('alarms'):subscribe('fire', os.time))")
      s:run(1)
      s:eval("n1", [[
        local core, ops = require "holt.core", require("holt.objects.object").ops("emitter")
        local box, key = node:emitter("alarms")[1], core.subscription_key(core.cluster_self(node), "flood")
        local function write(...) assert(core.command(node, 5, false, { box }, {}, { 1, ... })) end
        holt.go(write, ops.destroy, false, false, false) -- Both writes are applied in one turn of the loop.
        holt.go(write, ops.set, key, core.object_encode(box, true), false)]])
      s:run(5)
      assert.matches(ENDED, s:output("c1"))
    end)
  end)
end)
