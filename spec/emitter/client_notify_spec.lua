-- `notify` at a client, which sends without a round trip while it knows subscribers.
-- Tags: sample=4
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

describe("notify at a client", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 }, request_timeout = 5 }
    news, heard, lost = node:emitter("news"), {}, {}
    news:on("dropped", function(event, name) lost[#lost + 1] = event .. " " .. name end)
    function hear(value) heard[#heard + 1] = value end
    function waits(f, ...) -- Whether the call lets another task run.
      local has_waited = false
      holt.go(function() has_waited = true end)
      assert(f(...))
      return has_waited
    end
  ]]

  local function simulate(f)
    test.sim("a member and two clients", { script = test.write("node.lua", SCRIPT), nodes = 1, clients = 2, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(news:subscribe('sport', hear))")
      assert.is_true(s:eval("c1", "waits(news.notify, news, 'sport', 1)"))
      s:run(1)
      f(s)
    end)
  end

  it("does not wait while it knows subscribers, and reaches a new one too, in order with publish", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('sport', hear))")
      assert.is_false(s:eval("c1", "local has_waited = waits(news.notify, news, 'sport', 2) news:publish('sport', 3) return has_waited"))
      assert.same({ { 1, 2, 3 }, { 2, 3 } }, { s:eval("n1", "heard"), s:eval("c2", "heard") })
    end)
  end)

  it("returns false one round trip after the last unsubscribe", function()
    simulate(function(s)
      s:delay(0.05, "c1", "n1")
      s:eval("n1", "assert(news:unsubscribe('sport'))")
      assert.is_false(s:eval("c1", "news:notify('sport', 2) holt.sleep(0.15) return news:notify('sport', 3)"))
    end)
  end)

  it("does not rely on an old reply, so it learns that a subscriber has gone", function()
    simulate(function(s)
      s:eval("n1", "news:close()")
      s:run(1.1)
      assert.is_false(s:eval("c1", "news:notify('sport', 2)"))
    end)
  end)

  it("sends the event of a handle that is closed at once", function()
    simulate(function(s)
      s:eval("c1", "assert(news:notify('sport', 2)) news:close()")
      s:run(1)
      assert.same({ 1, 2 }, s:eval("n1", "heard"))
    end)
  end)

  for change, code in pairs({
    ["unsubscribes"] = "assert(news:unsubscribe('sport'))",
    ["closes the handle"] = "news:close()",
    ["adds a subscriber"] = "assert(news:subscribe('sport', hear))",
  }) do
    it("reaches the own subscribers of that moment, if the client then " .. change, function()
      simulate(function(s)
        s:eval("c1", "assert(news:subscribe('sport', hear))")
        s:eval("c1", "assert(news:notify('sport', 2)) " .. code)
        s:run(1)
        assert.same({ { 1, 2 }, { 2 } }, { s:eval("n1", "heard"), s:eval("c1", "heard") })
      end)
    end)
  end

  it("has sent its event when a flush returns", function()
    local address = "127.0.0.1:" .. test.free_port()
    local member <close> = holt.node({ name = "member", listen = address, cluster = { members = 1 } })
    local client <close> = holt.node({ name = "client", connect = address, cluster = { client = true } })
    local news, last = client:emitter("news"), nil
    assert(client:ready(10))
    assert(member:emitter("news"):subscribe("sport", function(number) last = number end))
    test.wait_until("the subscription", function() return news:has_subscribers("sport") end)
    for number = 1, 3 do
      assert(news:notify("sport", number))
      assert(client:flush())
      assert.equal(number, last)
    end
  end)

  it("has its events acknowledged before its node closes", function()
    simulate(function(s)
      s:delay(0.05, "c1", "n1")
      local code = "for n = 2, 4 do assert(news:notify('sport', n)) end node:close() holt.sleep(0) return news:stats()"
      local stats = s:eval("c1", code)
      assert.same({ 4, 0 }, { stats.sent, stats.dropped })
    end)
  end)

  for _, event in ipairs({ "sport", "weather" }) do -- The client knows subscribers only of the first.
    it(("delivers the events of '%s' before a later write, also to a distant node"):format(event), function()
      simulate(function(s)
        s:eval("c2", "assert(news:subscribe(..., hear))", event)
        s:eval("c1", "assert(node:map('session'):set('is', 'open'))")
        s:eval("n1", "node:map('runs'):on('insert', function() at_write = #heard end) return")
        s:delay(0.05, "c2", "n1")
        local count = event == "sport" and 500 or 1
        s:eval("c1", ("for n = 1, %d do assert(news:notify(%q, n)) end assert(node:map('runs'):set('last', 1))"):format(count, event))
        assert.equal(count, s:eval("c2", "#heard"))
        assert.equal(event == "sport" and 501 or 1, s:eval("n1", "at_write"))
      end)
    end)
  end

  it("does not let each write wait for a frozen subscriber", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('sport', hear))")
      s:pause("c2")
      s:eval("c1", "assert(news:notify('sport', 2)) assert(node:map('runs'):set('last', 2))")
      assert.is_true(s:eval("c1", "assert(news:notify('sport', 3)) return (node:map('runs'):set('last', 3, { timeout = 0.1 }))"))
    end)
  end)

  it("does not make a write fail when a subscriber has just frozen", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('sport', hear))")
      s:eval("c1", "assert(node:map('runs'):set('last', 1))")
      s:pause("c2")
      s:eval("c1", "assert(news:notify('sport', 2)) assert(node:map('runs'):set('last', 2, { timeout = 0.1 }))")
    end)
  end)

  it("keeps the order of writes, and their success, beside a subscriber on a slow link", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('sport', function() end))")
      s:eval("n1", "order = {} node:map('runs'):on('insert', function(key) table.insert(order, key) end) return")
      s:throttle(200000, "n1", "c2")
      s:eval("c1", [[
        for _ = 1, 60 do assert(news:notify('sport', ('x'):rep(10000))) holt.sleep(0.001) end
        holt.go(function() assert(node:map('runs'):set('patient', 1)) end)
        holt.sleep(0.01)
        assert(node:map('runs'):set('hasty', 1, { timeout = 1 }))
      ]])
      assert.same({ "patient", "hasty" }, s:eval("n1", "order"))
    end)
  end)

  it("lets a write pass the events that follow it", function()
    simulate(function(s)
      s:delay(0.05, "c1", "n1")
      s:eval("c1", "holt.go(function() while true do assert(news:notify('sport', 2)) holt.sleep(0.01) end end) return")
      assert.is_true(s:eval("c1", "holt.sleep(0.2) return (node:map('runs'):set('last', 1))"))
    end)
  end)

  it("does not hold up the renewal of a lock while the script computes", function()
    local address = "127.0.0.1:" .. test.free_port()
    local member <close> = holt.node({ name = "member", listen = address, cluster = { members = 1 } })
    local client <close> = holt.node({ name = "client", connect = address, cluster = { client = true } })
    assert(member:ready(10) and client:ready(10))
    local lock <close> = assert(client:lock("door", { ttl = 0.6 }))
    core.client_hold_writes(client, core.client_next_write(client)) -- A batch that cannot be sent holds them like this.
    assert(client:map("runs"):set("last", 1, { timeout = 2.5 }))
    core.client_hold_writes(client, nil)
    assert.is_true(lock:is_held())
  end)

  it("fails at its timeout while the client has no member", function()
    simulate(function(s)
      s:stop("n1")
      s:run(0.1)
      assert.equal("no_quorum", s:eval("c1", "select(2, news:notify('sport', 2)).code"))
      assert.same({}, s:eval("c1", "lost"))
    end)
  end)

  it("waits for a member that comes back in time", function()
    simulate(function(s)
      s:eval("c1", "assert(news:subscribe('sport', hear))")
      s:stop("n1")
      s:run(0.1)
      s:at(s:now() + 1, function() s:restart("n1") end)
      assert.is_true(s:eval("c1", "waits(news.notify, news, 'sport', 2)"))
      s:wait_until("the event", function() return s:eval("c1", "heard[1]") == 2 end)
    end)
  end)

  it("fails once its member has left a batch unanswered", function()
    simulate(function(s)
      s:pause("n1")
      local code = "assert(news:notify('sport', 2)) holt.sleep(1.1) return (news:notify('sport', 3)) or false"
      assert.is_false(s:eval("c1", code))
    end)
  end)

  it("holds up a publish of the API only within its time limit", function()
    simulate(function(s)
      s:pause("n1")
      local code, may_have_run, seconds = s:eval("c1", [[
        assert(news:notify("sport", 2))
        local hasty <close> = require("holt.emitter").with_time_limit(news, 0.5)
        local began = holt.now()
        local _, err = hasty:publish("sport", 3)
        return err.code, err.may_have_run, holt.now() - began
      ]])
      assert.same({ "timeout", true }, { code, may_have_run })
      assert.is_true(seconds >= 0.5 and seconds < 1, seconds)
    end)
  end)

  it("has resync fired after an outage that no member could report", function()
    simulate(function(s)
      s:eval("n1", "news:on('resync', function() has_resync = true end) return")
      s:cut("c1", "n1")
      assert.is_true(s:eval("c1", "news:notify('sport', 2)"))
      s:run(12)
      assert.same({ "sport *" }, s:eval("c1", "lost"))
      s:heal()
      s:run(20)
      assert.is_true(s:eval("n1", "has_resync"))
    end)
  end)

  it("reports an event whose subscribers no member can name", function()
    simulate(function(s)
      s:cut("c1", "n1")
      assert.is_true(s:eval("c1", "news:notify('sport', 2)"))
      s:run(6)
      assert.same({ "sport *" }, s:eval("c1", "lost"))
    end)
  end)
end)
