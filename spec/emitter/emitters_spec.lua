-- Shared emitters: who listens, who answers, and listeners that are slow.
-- Tags: tsan
local three = require("spec.helper.three")
local virtual = require("spec.helper.virtual")

local start, start_with = three.start, three.start_with

describe("three processes", function()
  it("share an emitter: who listens with which metadata, publish, notify, withdrawing, a member that is gone", function()
    local n1, n2, n3 = start_with("e = node:emitter('e') got = {} function hear(...) got[#got + 1] = table.concat({ ... }, ' ') end")
    n1:eval("e.subscriptions:on('added', function(event, member) told[#told + 1] = 'added ' .. event .. ' ' .. tostring(member) end)")
    n1:eval("e.subscriptions:on('removed', function(event, member) told[#told + 1] = 'removed ' .. event .. ' ' .. tostring(member) end)")
    assert.is_false(n1:eval("return e:notify('fire', 'nobody hears')"))
    assert.is_true(n2:eval("return e:subscribe('fire', hear, { meta = { floor = 1 } })"))
    assert.is_true(n3:eval("return e:subscribe('fire', hear)"))
    assert.is_true(n3:eval("return e:subscribe('flood', hear)"))
    n1:eval("assert(node:barrier(600))")
    assert.is_true(n1:eval("return e:has_subscribers('fire')"))
    assert.is_false(n1:eval("return e:has_subscribers('fire', { own = true })"))
    assert.same({ { "n2", "n3" }, {} }, { n1:eval("local a, b = e:publish('fire', 'kitchen', 3) table.sort(a) return a, b") })
    assert.is_true(n1:eval("return e:notify('flood', 'cellar')"))
    n3:wait_for("#got == 2")
    assert.same({ "kitchen 3" }, n2:eval("return got"))
    assert.same({ false, { floor = 1 } }, { n2:eval("return e:update_meta('fire', { floor = 9 }, { floor = 2 })") })
    assert.is_true((n2:eval("return e:update_meta('fire', { floor = 2 }, { floor = 1 })")))
    assert.equal("not_subscribed", n1:eval("return select(2, e:update_meta('fire', 1)).code"))
    assert.equal(2, n1:eval("assert(node:barrier(600)) return e.subscriptions:get('fire').n2.floor"))
    assert.is_true(n3:eval("return e:unsubscribe('fire', hear)")) -- this event only
    n1:eval("assert(node:barrier(600))")
    assert.same({ { "n3" }, {} }, { n1:eval("return e:publish('flood', 'again')") })
    assert.same({ { "n2" }, {} }, { n1:eval("return e:publish('fire', 'again')") })
    assert.equal(1, n2:eval("return e:stats().subscriptions")) -- its own
    assert.is_true(n1:eval("return e:stats().sent >= 4"))
    n2:eval("assert(node:leave(600))") -- who is gone listens no more
    n1:wait_for("not e:has_subscribers('fire')")
    n1:wait_for("#told >= 5")
    assert.same({ "added fire n2", "added fire n3", "added flood n3", "removed fire n3", "removed fire n2" }, n1:eval("return told"))
  end)

  it("lose no event of a burst: it waits for room, and what cannot be sent is told #slow", function()
    local n1, n2, n3 = start()
    n2:eval([[
      got, last, order = 0, 0, true
      function hear(place)
        got = got + 1
        order, last = order and place > last, place
      end]])
    assert.is_true(n2:eval("return node:emitter('e'):subscribe('x', hear)"))
    n1:eval("e = node:emitter('e', { request_timeout = 600 }) assert(node:barrier(600))")
    for _, burst in ipairs { { 100, 200 << 10 }, { 20000, 1000 }, { 3, 5 << 20 } } do
      local count, size = table.unpack(burst)
      n2:eval("got, last = 0, 0")
      local taken = n1:eval(([[
        local taken, text = 0, ("x"):rep(%d)
        for i = 1, %d do if e:notify("x", i, text) then taken = taken + 1 end end
        return taken]]):format(size, count), 60)
      assert.equal(count, taken)
      n2:wait_for(("got == %d"):format(count))
      assert.is_true(n2:eval("return order"))
    end
    n2:eval("got, last, order = 0, 0, nil")
    local handled, other = n1:eval([[
      local holt = require "holt"
      local handled, other, tasks = 0, {}, {}
      for i = 1, 2000 do
        tasks[i] = holt.go(function()
          local names, silent, why = e:publish("x", i, ("x"):rep(10 << 10))
          if names and names[1] == "n2" then handled = handled + 1 else other[#other + 1] = tostring(why and why.n2 or silent) end
        end)
      end
      for _, task in ipairs(tasks) do task:join(60) end
      return handled, other]], 90)
    assert.same({ 2000, {} }, { handled, other })
    assert.equal(2000, n2:eval("return got"))
    n1:wait_for("e:stats().sent == 100 + 20000 + 3 + 2000")
    assert.equal(0, n1:eval("return e:stats().dropped"))
    for _, method in ipairs { "notify", "publish" } do -- larger than a frame
      local code, said = n1:eval(([[
        local ok, err = e:%s("x", 1, ("x"):rep(8 << 20))
        return not ok and err.code, not ok and err.message]]):format(method))
      assert.equal("too_large", code)
      assert.matches("bytes, at most 8388608 fit into a frame; send it in pieces, or send where it can be fetched", said)
    end
    assert.is_true(n3:eval("return node:emitter('e'):subscribe('y', print)"))
    n1:eval("assert(node:barrier(600)) f = node:emitter('e', { request_timeout = 2 }) f:on('dropped', function(event, name, err) "
      .. "lost = { event, name, err.code } end)")
    n3:pause()
    assert.is_true(n1:eval("return f:notify('y', 1)"))
    n1:wait_for("lost ~= nil")
    assert.same({ "y", "n3", "timeout" }, n1:eval("return lost"))
    assert.equal(1, n1:eval("return f:stats().dropped"))
    assert.same({ {}, { "n3" }, "timeout" }, { n1:eval("local a, b, why = f:publish('y', 1) return a, b, why.n3.code") })
    local full = n1:eval([[
      for i = 1, 40 do
        local ok, err = e:notify("y", ("x"):rep(1 << 20))
        if not ok then return { err.code, err.node } end
      end]])
    assert.same({ "stalled", "n3" }, full)
    n3:resume()
  end)

  it("hear once and no more, show who listens in every view, and name who does not answer #slow", function()
    local n1, n2, n3 = start_with([[
      m, e, s, heard = node:map("m"), node:emitter("e"), node:emitter("e").subscriptions, {}]])
    n3:eval([[
      function hear(key) heard[#heard + 1] = key end
      m:once("insert", function(key) hear("once " .. key) end)
      m:on("insert", hear)]])
    assert.is_true(n1:eval("return m:insert('a', 1)"))
    n3:wait_for("#heard == 2")
    assert.is_true(n2:eval("return m:insert('b', 1)"))
    n3:wait_for("#heard == 3")
    assert.is_true(n3:eval("return m:off('insert', hear)"))
    assert.is_true(n2:eval("return m:insert('c', 1)"))
    assert.same({ "a", "b", "once a" }, n3:eval("assert(node:barrier(600)) table.sort(heard) return heard"))

    n1:eval("s:on('updated', function(event, name, new, old) told[#told + 1] = table.concat({ event, name, new, old }, ' ') end)")
    assert.is_true(n2:eval("return e:subscribe('fire', print, { meta = 1 }) and e:subscribe('flood', print, { meta = 2 })"))
    assert.is_true(n3:eval("return e:subscribe('fire', print, { meta = 3 })"))
    assert.is_true(n2:eval("return e:update_meta('fire', 4)"))
    three.told(n1, { "fire n2 4 1" })
    n1:eval("assert(node:barrier(600))")
    assert.equal(3, n1:eval("return s:size()"))
    assert.same({ "fire", "flood" }, n1:eval("local l = s:events() table.sort(l) return l"))
    assert.same({ "n2", "n3" }, n1:eval("local l = s:nodes('fire') table.sort(l) return l"))
    assert.same({ "n2", "n3" }, n1:eval("local l = s:nodes() table.sort(l) return l"))
    assert.same({ true, false }, { n1:eval("return s:has('flood', 'n2'), s:has('flood', 'n3')") })
    assert.same({ n2 = 4, n3 = 3 }, n1:eval("return s:get('fire')"))
    assert.same({ "fire n2 4", "fire n3 3", "flood n2 2" }, n1:eval([[
      local l = {}
      for event, name, meta in s:pairs() do l[#l + 1] = event .. " " .. name .. " " .. meta end
      table.sort(l)
      return l]]))
    n3:pause()
    assert.same({ { "n2" }, { "n3" } }, { n1:eval("local a, b = node:emitter('e', { request_timeout = 2 }):publish('fire') return a, b") })
    n3:resume()
    assert.is_true(n2:eval("return e:clear { timeout = 600 }")) -- of all events, and this node only
    n1:eval("assert(node:barrier(600))")
    assert.same({ "n3" }, n1:eval("return s:nodes()"))
    assert.same({ 0, 0 }, { n2:eval("local t = e:stats() return t.subscriptions, t.sent") })
  end)
end)

describe("odd use of emitters", function()
  local HANGING = [[
    alerts, hang, begun, dropped = node:emitter("slow", { request_timeout = 2 }), require("holt.core").gate(), 0, 0
    alerts:on("dropped", function() dropped = dropped + 1 end)
    MANY = { concurrency = 2000 }
    function hear(value)
      begun, last = begun + 1, value
      hang:wait()
    end
  ]]

  it("listeners that hang hold back notify at 1,000, and a later one is told", function()
    virtual(1, function(s, name)
      s:eval(name, HANGING)
      assert.same({ "busy", 1000 }, { s:eval(name, [[
        assert(alerts:subscribe("x", hear, MANY))
        for _ = 1, 1000 do assert(alerts:notify("x")) end
        return select(2, alerts:notify("x")).code, begun]]) })
      assert.is_true(s:eval(name, "hang:open() return alerts:notify('x')"))
      s:run(3)
      assert.equal(1, s:eval(name, "dropped"))
    end)
  end)

  it("a batch beyond that is told event by event #slow", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, HANGING .. "assert(alerts:subscribe('x', hear, MANY) and alerts:subscribe('y', os.time))")
      s:eval(sender, HANGING .. "assert(node:barrier()) alerts:publish('y') for i = 1, 1010 do assert(alerts:notify('x', i)) end")
      s:run(5)
      assert.same({ 10, 1000 }, { s:eval(sender, "dropped"), s:eval(listener, "last") })
      s:eval(listener, "hang:open()")
    end)
  end)

  it("a publish goes ahead of those events, unless they are from its own node #slow", function()
    virtual(3, function(s, sender, listener, other)
      s:eval(listener, HANGING .. "assert(alerts:subscribe('x', hear, MANY) and alerts:subscribe('y', function() hang:open() end))")
      s:eval(listener, "assert(alerts:subscribe('z', os.time))")
      s:eval(other, HANGING .. "assert(node:barrier())")
      s:eval(sender, HANGING .. "assert(node:barrier()) alerts:publish('z') for i = 1, 1010 do assert(alerts:notify('x', i)) end")
      s:run(0.5)
      assert.same({ listener }, (s:eval(other, "alerts:publish('z')")))
      s:eval(sender, "require('holt').go(alerts.publish, alerts, 'x', 'published')")
      s:run(0.5)
      assert.equal(1000, s:eval(listener, "last"))
      assert.same({ listener }, (s:eval(other, "alerts:publish('y')")))
      s:run(0.1)
      assert.same({ 1011, "published" }, { s:eval(listener, "begun, last") })
    end)
  end)

  it("a publish follows a burst for quick subscribers", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, HANGING .. "hang:open() assert(alerts:subscribe('x', hear, MANY))")
      s:eval(sender, HANGING .. "assert(node:barrier()) alerts:publish('x')")
      s:eval(sender, "for i = 1, 1010 do assert(alerts:notify('x', i)) end alerts:publish('x', 0)")
      assert.same({ 1012, 0 }, { s:eval(listener, "begun, last") })
    end)
  end)

  it("so they do at another member", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, HANGING .. "assert(alerts:subscribe('x', hear, MANY))")
      s:eval(sender, HANGING .. "assert(node:barrier()) for i = 1, 1010 do assert(alerts:notify('x', i)) end")
      s:run(5)
      assert.same({ 10, 1000 }, { s:eval(sender, "dropped"), s:eval(listener, "begun") })
      s:eval(listener, "hang:open()")
      assert.is_true(s:eval(sender, "alerts:notify('x', 'later')"))
      s:run(1)
      assert.equal("later", s:eval(listener, "last"))
    end, "ignore") -- the listener's node reports each of the ten
  end)
end)
