-- What `publish` does when a subscribed member or client is absent. All times are simulated.
-- Tags: sample=8
local departures = require("spec.helper.departures")

local at, sim = departures.at, departures.sim

local CLIENTS = { c1 = "n1", c2 = "n2" }
local SHAPE = { members = 3, clients = CLIENTS }

local function assert_publish(s, publisher, code, expected, least, most)
  local result, seconds = s:eval(publisher, code)
  assert.same(expected, result)
  assert(seconds >= least and seconds <= most, ("it took %g s, not %g to %g"):format(seconds, least, most))
end

local function unsent(name, handled)
  return { handled = handled or {}, silent = { name }, code = "timeout", may_have_run = false }
end

describe("the option skip_absent", function()
  sim("may only be true, which changes nothing", SHAPE, function(s)
    assert.is_true(s:eval("n1", "node:emitter('news', { skip_absent = true }) ~= nil"))
    assert.matches("'skip_absent' cannot be false; remove it", s:eval("n1", "select(2, pcall(node.emitter, node, 'news', ...))", {
      skip_absent = false,
    }))
  end)
end)

for _, publisher in ipairs { "n1", "c1" } do
  describe("publish at " .. publisher, function()
    for _, case in ipairs { { "stop", "n3" }, { "crash", "n3" }, { "pause", "n3" }, { "crash", "c2" }, { "pause", "c2" } } do
      local fault, absent = table.unpack(case)
      sim(("waits once after the %s of %s, and then skips it"):format(fault, absent), SHAPE, function(s)
        at(s, { "n2", absent }, "subscribe()")
        s[fault](s, absent)
        s:run(2)
        local first, seconds = s:eval(publisher, "publish()")
        assert.same({ absent }, first.silent)
        assert.near(2.75, seconds, 0.25)
        assert_publish(s, publisher, "publish()", unsent(absent, { "n2" }), 0, 0.1)
        s:run(15)
        assert_publish(s, publisher, "publish()", unsent(absent, { "n2" }), 0, 0.1)
      end)
    end

    sim("reaches a node with the first event after its return, and with no skipped one", SHAPE, function(s)
      at(s, { "n3" }, "subscribe()")
      s:pause("n3")
      s:run(3)
      s:eval(publisher, "publish() holt.sleep(3) publish()")
      s:resume("n3")
      s:run(3)
      assert_publish(s, publisher, "publish()", { handled = { "n3" }, silent = {} }, 0, 0.1)
      assert.equal(1, s:eval("n3", "handled"))
    end)

    sim("yields in a loop that repeats until all have responded", SHAPE, function(s)
      at(s, { "c2" }, "subscribe()")
      s:pause("c2", 3.5)
      assert.is_true(s:eval(publisher, "local rounds = 0 repeat rounds = rounds + 1 until #publish().silent == 0 return rounds") > 2)
    end)

    sim("awaits a slow subscriber", SHAPE, function(s)
      at(s, { "n3", "c2" }, "subscribe { concurrency = 1 }")
      assert_publish(s, publisher, "publish(4.5)", { handled = { "c2", "n3" }, silent = {} }, 4.5, 5)
    end)

    sim("skips no subscriber behind a link of 64 kbit/s, also if another publisher fills it", SHAPE, function(s)
      at(s, { "c2" }, "subscribe()")
      s:throttle(8000, "c2")
      s:go("n3", "publish(nil, ('x'):rep(100000))")
      for _ = 1, 4 do
        assert.not_equal(false, s:eval(publisher, "holt.sleep(0.1) return publish()").may_have_run)
      end
      assert.same({ "c2" }, s:eval(publisher, "publish()").handled)
    end)

    sim("waits again for a node that was back between two absences", SHAPE, function(s)
      at(s, { "c2" }, "subscribe()")
      s:pause("c2", 6)
      s:eval(publisher, "publish()")
      s:run(10)
      s:pause("c2", 4)
      s:run(3)
      assert.same({ "c2" }, s:eval(publisher, "publish()").handled)
    end)

    sim("does not list the former process of a client that has restarted at another member", {
      members = 3, clients = { c1 = "n1", c2 = "n2 n3" }, options = SHAPE.options,
    }, function(s)
      at(s, { "c2" }, "subscribe()")
      s:cut("c2", s:eval("c2", "node:status().cluster.via"))
      s:crash("c2")
      s:restart("c2")
      at(s, { "c2" }, "subscribe { timeout = 30 }")
      assert_publish(s, publisher, "publish() return publish()", { handled = { "c2" }, silent = {} }, 0, 0.1)
    end)

    sim("returns before the deadline of its caller a second time", SHAPE, function(s)
      at(s, { "n2" }, "subscribe()")
      at(s, { publisher }, "node:serve('sell', function() publish(2) return publish(2) end)")
      assert.same({ "n2" }, s:eval("n3", "assert(node:call('sell', nil, { timeout = 1 }))").silent)
    end)

    sim("skips no subscriber after a pause of its own", SHAPE, function(s)
      at(s, { "c2" }, "subscribe()")
      s:delay(0.15, "c2")
      s:go(publisher, "publish(1)")
      s:run(0.3)
      s:pause(publisher, 8)
      s:run(8)
      assert.not_equal(false, s:eval(publisher, "publish()").may_have_run)
    end)

    for what, earlier in pairs({
      ["a first notify"] = "news:notify('sold')",
      ["a full outbox"] = "for _ = 1, 17 do news:notify('sold', nil, ('x'):rep(1000000)) end holt.sleep(0.5)", -- A client uploads them.
    }) do
      sim("does not wait longer behind " .. what, SHAPE, function(s)
        at(s, { "n3" }, "subscribe()")
        s:stop("n3")
        s:eval(publisher, "news = node:emitter('news') " .. earlier)
        assert_publish(s, publisher, "publish(nil, ('x'):rep(1000000))", unsent("n3"), 2.5, 3)
      end)
    end

    for _, options in ipairs { "{}", "{ concurrency = 1 }" } do
      sim("returns before the deadline of its caller, while subscribers with " .. options .. " go on", SHAPE, function(s)
        at(s, { publisher, "n2" }, "subscribe " .. options)
        at(s, { publisher }, "node:serve('sell', publish)")
        local late = { handled = {}, silent = { publisher, "n2" }, code = "timeout", may_have_run = true }
        assert_publish(s, "n3", "return node:call('sell', 2, { timeout = 1 })", late, 0.8, 1)
        s:run(2)
        assert.equal(2, s:count("handled == 1"))
      end)
    end

    sim("returns before the deadline of its caller from the wait for room", SHAPE, function(s)
      at(s, { "n2" }, "subscribe()")
      at(s, { publisher }, [[
        local large = ("x"):rep(1000000)
        for _ = 1, 16 do holt.go(publish, 4, large) end
        node:serve("sell", function()
          local _, err, why = node:emitter("news"):publish("sold", nil, large)
          err = why and why.n2 or err -- A client has one queue for all nodes, so its whole call fails.
          return { err.code, err.may_have_run }
        end)]])
      assert.same({ "buffer_full", false }, s:eval("n3", "assert(node:call('sell', nil, { timeout = 0.5 }))"))
    end)

    sim("stops waiting for a client when its session ends", SHAPE, function(s)
      at(s, { "c2" }, "subscribe() holt.on_stop(function() holt.sleep(1) end)")
      s:go(publisher, "holt.sleep(0.5) result, seconds = publish()")
      s:stop("c2")
      s:run(5)
      assert_publish(s, publisher, "return result, seconds", unsent("c2"), 0.4, 1)
    end)

    sim("gives up on an absent node in the last second of a drain, but not on a slow one that stops too", SHAPE, function(s)
      at(s, { "n2", "c2" }, "subscribe()")
      s:pause("c2")
      s:eval(publisher, [[
        news = node:emitter("news", { request_timeout = 30 })
        node:queue("mail"):work(function() print("handled by " .. table.concat(publish(5).handled)) end)
        assert(node:queue("mail"):put(1))]])
      s:run(0.5)
      s:at(s:now(), function() s:stop("n2") end)
      s:stop(publisher)
      assert.matches("handled by n2\n", s:output(publisher))
    end)
  end)
end
