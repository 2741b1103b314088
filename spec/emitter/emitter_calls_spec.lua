-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

-- One member alone holds objects like three do: what is shown here is their meaning.
describe("a shared", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  describe("emitter", function()
    it("hands an event to those who listen, and to nobody else", function()
      local alerts, got = node:emitter("alerts"), {}
      assert.is_true(alerts:subscribe("fire", function(...)
        got[#got + 1] = { ... }
      end))
      assert.same({ { "n1" }, {} }, { alerts:publish("fire", "kitchen", { floor = 1 }) })
      assert.same({ { "kitchen", { floor = 1 } } }, got)
      assert.same({ {}, {} }, { alerts:publish("flood") })
      assert.is_true(alerts:notify("fire", "attic"))
      assert.is_false(alerts:notify("flood"))
      test.wait_until("the notice", function()
        return #got == 2
      end)
      assert.same({ subscriptions = 1, received = 2, sent = 2, dropped = 0 }, alerts:stats())
    end)

    it("takes all of several tasks that begin to listen at once", function()
      local alerts, got, tasks = node:emitter("alerts"), 0, {}
      for i = 1, 5 do
        tasks[i] = holt.go(function()
          return alerts:subscribe("fire", function()
            got = got + 1
          end)
        end)
      end
      for _, task in ipairs(tasks) do
        assert.is_true(select(2, task:join(PATIENCE)))
      end
      alerts:publish("fire")
      assert.equal(5, got)
      assert.equal(1, alerts.subscriptions:size())
    end)

    it("withdraws from one event without dropping another", function()
      local alerts = node:emitter("alerts")
      local function f() end
      alerts:subscribe("fire", f)
      alerts:subscribe("fire", print)
      alerts:subscribe("flood", f)
      assert.is_true(alerts:unsubscribe("fire", f))
      assert.is_true(alerts:has_subscribers("fire"))
      assert.is_true(alerts:unsubscribe("fire", print))
      assert.is_false(alerts:has_subscribers("fire"))
      assert.is_true(alerts:has_subscribers("flood", { own = true }))
      assert.equal("not_subscribed", select(2, alerts:unsubscribe("fire", f)).code)
      assert.same({ "flood" }, alerts.subscriptions:events())
      assert.is_true(alerts:clear())
      assert.equal(0, alerts.subscriptions:size())
    end)

    it("updates its metadata: under a wrong, a right and no condition", function()
      local alerts = node:emitter("alerts")
      assert.equal("not_subscribed", select(2, alerts:update_meta("fire", 1)).code)
      alerts:subscribe("fire", print, { meta = { floor = 1 } })
      alerts:subscribe("flood", print)
      assert.same({ false, { floor = 1 } }, { alerts:update_meta("fire", { floor = 2 }, { floor = 9 }) })
      assert.same({ true }, { alerts:update_meta("fire", { floor = 2 }, { floor = 1 }) })
      assert.same({ true }, { alerts:update_meta("fire", { floor = 3 }) })
      assert.same({ true }, { alerts:update_meta("flood", 5, nil) })
      assert.same({ n1 = { floor = 3 } }, alerts.subscriptions:get("fire"))
      assert.same({ "n1" }, alerts.subscriptions:nodes("fire"))
      assert.is_true(alerts.subscriptions:has("fire", "n1"))
      assert.is_false(alerts.subscriptions:has("fire", "n2"))
    end)

    it("tells subscriptions added, updated and removed", function()
      local alerts = node:emitter("alerts")
      local told = cluster.record(alerts.subscriptions, { "added", "updated", "removed" })
      alerts:subscribe("fire", print, { meta = 1 })
      alerts:update_meta("fire", 2)
      alerts:unsubscribe("fire")
      cluster.expect({ "added fire n1 1", "updated fire n1 2 1", "removed fire n1 2" }, told)
    end)

    it("has a codec for each event that needs one", function()
      local pack = { function(a, b)
        return a .. "," .. b
      end, function(bytes)
        return bytes:match("(.*),(.*)")
      end }
      local alerts, got = node:emitter("alerts", { codecs = { photo = "raw", pair = pack } }), {}
      for _, event in ipairs({ "photo", "pair" }) do
        alerts:subscribe(event, function(...)
          got[event] = { ... }
        end)
      end
      alerts:publish("photo", "\0\255")
      alerts:publish("pair", "a", "b")
      assert.same({ photo = { "\0\255" }, pair = { "a", "b" } }, got)
      assert.equal("codec", select(2, alerts:publish("photo", 1, 2)).code)
      local other = node:emitter("alerts", { codecs = { photo = "json" } })
      assert.equal("option_conflict", select(2, other:subscribe("photo", print)).code)
    end)

    it("counts a handler that raises as one that handled it, and makes it an error event", function()
      test.expect_error("ouch")
      local alerts = node:emitter("alerts")
      local heard
      node.events:on("error", function(err)
        heard = err
      end)
      alerts:subscribe("fire", function()
        error("ouch", 0)
      end)
      assert.same({ { "n1" }, {}, nil, { n1 = "ouch" } }, { alerts:publish("fire") })
      assert.matches("ouch", test.wait_until("the error", function()
        return heard
      end).message)
    end)
  end)
end)
