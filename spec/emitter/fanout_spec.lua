-- One sender and many subscribed nodes: what they share, and what silent ones cost the others.
-- Tags: sample=6
local test = require("holt.test")

describe("the sender of an emitter", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 }, request_timeout = 30 }
    news, heard, lost = node:emitter("news"), {}, {}
    news:on("dropped", function(_, name, err) lost[name] = err.code end)
    function hear(number) heard[#heard + 1] = number end
    function link_memory() return node:status().limits.link_memory.used end
  ]]
  local MEGABYTE = 1 << 20

  -- The clients c1 to c`count` subscribe to "all", and each to its own name. One more client subscribes to nothing.
  local function simulate(count, f, errors)
    local options = { script = test.write("node.lua", SCRIPT), nodes = 1, clients = count + 1, seeds = 1, errors = errors }
    test.sim("a member and its clients", options, function(s)
      local names = {}
      s:ready()
      for i = 1, count do
        names[i] = "c" .. i
        s:eval(names[i], "assert(news:subscribe('all', hear) and news:subscribe(node.name, hear))")
      end
      s:run(1)
      f(s, names, "c" .. count + 1)
    end)
  end

  local function numbers(last)
    local list = {}
    for i = 1, last do
      list[i] = i
    end
    return list
  end

  for _, method in ipairs({ "notify", "publish" }) do
    for _, role in ipairs({ "member", "client" }) do
      it(("has one payload in the member's links, for %s at a %s"):format(method, role), function()
        simulate(4, function(s, names, client)
          local sender = role == "member" and "n1" or client
          s:eval(sender, "news:publish('all', 1)")
          for _, name in ipairs(names) do
            s:pause(name)
          end
          s:eval(sender, "holt.go(news[...], news, 'all', 2, ('x'):rep(1 << 20)) return", method)
          s:run(2)
          assert.equal(1, s:eval("n1", "link_memory()") // MEGABYTE)
          for _, name in ipairs(names) do
            s:resume(name)
          end
          s:run(2)
          for _, name in ipairs(names) do
            assert.same({ 1, 2 }, s:eval(name, "heard"))
          end
        end)
      end)
    end
  end

  it("sends its first burst in batches, and a later publish behind it", function()
    simulate(2, function(s)
      local before = s:bytes("n1", "c1")
      assert.same({ "c1", "c2" }, (s:eval("n1", "for i = 1, 499 do assert(news:notify('all', i)) end return news:publish('all', 500)")))
      assert.same({ numbers(500), numbers(500) }, { s:eval("c1", "heard"), s:eval("c2", "heard") })
      assert.is_true(s:bytes("n1", "c1") - before < 500 * #"_holt.emitter.") -- Each call has that in its subject.
      assert.not_matches("emitter", s:output("n1"))
    end)
  end)

  it("sends its first burst without waiting for a reply", function()
    simulate(1, function(s)
      s:delay(0.2, "n1", "c1")
      s:eval("n1", "for i = 1, 3 do assert(news:notify('all', i)) end")
      s:run(0.3)
      assert.same({ 1, 2, 3 }, s:eval("c1", "heard"))
    end)
  end)

  it("has sent its first burst when a flush returns", function()
    simulate(1, function(s)
      s:delay(0.1, "n1", "c1")
      s:eval("n1", "for i = 1, 3 do assert(news:notify('all', i)) end assert(node:flush())")
      s:crash("n1")
      s:run(1)
      assert.same({ 1, 2, 3 }, s:eval("c1", "heard"))
    end)
  end)

  it("leaves a flush the time to give up on a silent node that has its first burst", function()
    simulate(1, function(s)
      s:pause("c1")
      assert.is_true(s:eval("n1", "for i = 1, 3 do assert(news:notify('all', i)) end return node:flush(3)"))
    end)
  end)

  it("ends a flush at its timeout while a silent node has its first burst", function()
    simulate(1, function(s)
      s:pause("c1")
      local code, is_late = s:eval("n1", [[
        for i = 1, 3 do assert(news:notify("all", i)) end
        local is_late = false
        holt.go(function() holt.sleep(1.05) is_late = true end)
        return select(2, node:flush(1)).code, is_late]])
      assert.same({ "timeout", false }, { code, is_late })
    end)
  end)

  it("reports each event that a silent node has not answered, also those of batches", function()
    simulate(1, function(s)
      s:pause("c1")
      s:eval("n1", "hasty = node:emitter('news', { request_timeout = 2 }) hasty:on('dropped', function() end) return")
      s:eval("n1", "for i = 1, 10 do assert(hasty:notify('all', i)) holt.sleep(i % 2 / 10) end")
      s:run(3)
      assert.equal(10, s:eval("n1", "hasty:stats().dropped"))
    end)
  end)

  it("keeps the order of events that go to different nodes in turn", function()
    simulate(3, function(s, names)
      local expected = s:eval("n1", [[
        local events, expected = { "all", "all", "c1", "all", "c2", "c2", "all" }, { c1 = {}, c2 = {}, c3 = {} }
        for i = 1, 1500 do
          local event = events[i % #events + 1]
          assert(news:notify(event, i, ("x"):rep(i % 400 == 0 and 5000 or 1)))
          for name, list in pairs(expected) do
            if event == "all" or event == name then table.insert(list, i) end
          end
        end
        return expected]])
      s:run(2)
      for _, name in ipairs(names) do
        assert.same(expected[name], s:eval(name, "heard"))
      end
    end)
  end)

  it("waits once for all silent nodes, and the others get every event", function()
    simulate(4, function(s)
      s:eval("n1", "news:publish('all', 1)")
      for i = 1, 3 do
        s:pause("c" .. i)
      end
      local seconds = s:eval("n1", [[
        local waited = 0
        for i = 2, 20 do
          local began = holt.now()
          local is_sent = news:notify("all", i, ("x"):rep(1 << 20))
          if not is_sent or holt.now() > began + 0.1 then waited = waited + holt.now() - began end
        end
        return waited]])
      s:run(2)
      assert.equal(1, math.floor(seconds + 0.5))
      assert.same({ c1 = "stalled", c2 = "stalled", c3 = "stalled" }, s:eval("n1", "lost"))
      assert.same(numbers(20), s:eval("c4", "heard"))
    end)
  end)

  it("leaves out the silent node that holds most when all together are at their limit, until it answers", function()
    simulate(6, function(s)
      s:eval("n1", "news:publish('all', 1)")
      for i = 1, 5 do
        s:pause("c" .. i)
      end
      local second_in_flight = s:eval("n1", [[
        local text = ("x"):rep(1 << 20)
        for i, megabytes in ipairs { 12, 15, 12, 12, 12 } do
          for _ = 1, megabytes do assert(news:notify("c" .. i, 0, text)) end
        end
        holt.sleep(0.1)
        assert(news:notify("c1", 0, text))
        for i = 2, 5 do assert(news:notify("c6", i, text)) end
        assert(news:notify("c2", 0))
        return select(2, news:notify("c2", 0)).code]])
      s:run(1)
      assert.same({ c2 = "stalled" }, s:eval("n1", "lost"))
      assert.same(numbers(5), s:eval("c6", "heard"))
      assert.equal("stalled", second_in_flight)
      s:resume("c2")
      s:run(3)
      s:eval("n1", "for i = 1, 3 do assert(news:notify('c2', i)) end")
    end)
  end)

  it("loses nothing to slow subscribers that hold more than the limit for all together", function()
    simulate(6, function(s, names)
      for _, name in ipairs(names) do
        s:eval(name, "assert(news:subscribe('slow ' .. node.name, function() holt.sleep(28) end))")
      end
      s:eval("n1", [[
        local text = ("x"):rep(3 << 20)
        assert(node:barrier())
        handled = 0
        for i = 0, 29 do
          holt.go(function()
            local count = #news:publish("slow c" .. i % 6 + 1, text)
            handled = handled + count
          end)
        end
        holt.sleep(0.1)
        assert(news:notify("c1", 1))]])
      s:run(31)
      assert.same({ 30, {} }, { s:eval("n1", "return handled, lost") })
      assert.same({ 1 }, s:eval("c1", "heard"))
    end)
  end)

  for how, code in pairs({ ["an exit"] = "holt.exit(0)", ["a close"] = "node:close()" }) do
    it(("sends all its events to a silent node before %s"):format(how), function()
      simulate(1, function(s)
        s:pause("c1")
        s:eval("n1", "holt.go(function() for i = 1, 3 do assert(news:notify('all', i)) end " .. code .. " end) return")
        s:run(3)
        s:resume("c1")
        s:run(1)
        assert.same({ 1, 2, 3 }, s:eval("c1", "heard"))
        if how == "an exit" then -- The silent node had acknowledged nothing by then.
          assert.same({ "down", 1 }, { s:state("n1") })
        end
      end, how == "an exit" and "ignore" or "fail")
    end)
  end

  it("frees the links of the calls that it has given up, when nodes fall silent in turn", function()
    simulate(40, function(s, names)
      s:eval("n1", "news:publish('all', 1) text = ('x'):rep(3 << 20)")
      for _, name in ipairs(names) do
        s:pause(name)
        s:eval("n1", "news:notify(..., 2, text)", name)
      end
      s:run(0.1)
      assert.is_true(s:eval("n1", "link_memory()") <= 96 * MEGABYTE) -- From there on, node:emit waits for an absent peer.
    end)
  end)

  it("leaves the memory of the links to events, when silent nodes hold much of it", function()
    simulate(12, function(s, names)
      s:eval("n1", "news:publish('all', 1) text = ('x'):rep(3 << 20)")
      for _, name in ipairs(names) do
        s:pause(name)
      end
      s:eval("n1", "assert(news:notify('all', 2)) for i = 1, 11 do assert(news:notify('c' .. i, 3, text)) end")
      s:run(3)
      s:eval("n1", "assert(news:notify('c12', 3, text))")
      s:run(1)
      assert.equal(11 * 3, s:eval("n1", "link_memory()") // MEGABYTE)
      s:resume("c12")
      s:run(2)
      assert.same({ 1, 2, 3 }, s:eval("c12", "heard"))
    end)
  end)

  it("keeps pace with many nodes behind a slow link, and loses nothing", function()
    simulate(12, function(s, names, client)
      s:eval(client, "hasty = node:emitter('news', { request_timeout = 5 }) hasty:publish('all', 1)")
      s:throttle(4 * MEGABYTE, client, "n1")
      s:eval(client, "for i = 2, 9 do assert(hasty:notify('all', i, ('x'):rep(1 << 19))) end")
      assert.same({ 12, 0 }, { s:eval(client, "return #hasty:publish('all', 10), hasty:stats().dropped") })
      for _, name in ipairs(names) do
        assert.same(numbers(10), s:eval(name, "heard"))
      end
    end)
  end)

  it("does not keep pace with a few nodes that are silent or slow", function()
    simulate(6, function(s, names)
      s:eval("n1", "news:publish('all', 1)")
      s:pause(names[1])
      s:throttle(MEGABYTE, "n1", names[2])
      local waited = s:eval("n1", [[
        local began = holt.now()
        for i = 2, 9 do assert(news:notify("all", i, ("x"):rep(1 << 19))) end
        return holt.now() - began]])
      assert.is_true(waited < 0.5)
      s:resume(names[1])
      s:run(6)
      for _, name in ipairs(names) do
        assert.same(numbers(9), s:eval(name, "heard"))
      end
    end)
  end)

  it("is woken by the nodes that answer, though the last subscriber is silent #slow", function()
    simulate(6, function(s)
      local last = s:eval("n1", "news:publish('all', 1) local list = news.index.receivers.all return list[#list].name")
      local burst = [[
        local began, text = holt.now(), ("x"):rep(3 << 18)
        for i = 1, 12 do assert(news:notify("all", i, text)) end
        return holt.now() - began]]
      local usual = s:eval("n1", burst)
      s:run(1)
      s:pause(last)
      assert.is_true(s:eval("n1", burst) < usual + 0.2) -- A poll for each event would take 0.6 s of the simulation.
    end)
  end)

  it("does not keep pace with two other nodes beside its own subscriber", function()
    simulate(2, function(s, names)
      s:eval("n1", "assert(news:subscribe('all', hear)) news:publish('all', 1)")
      s:pause(names[1])
      s:pause(names[2])
      assert.is_false(s:eval("n1", [[
        local has_waited = false
        holt.go(function() holt.sleep(0.1) has_waited = true end)
        assert(news:notify("all", 2, ("x"):rep(2 << 20)))
        return has_waited]]))
    end)
  end)

  it("gives each node a part of a link that they share", function()
    simulate(2, function(s, _, client)
      s:eval(client, "news:publish('all', 1)")
      s:throttle(4 * MEGABYTE, client, "n1")
      s:eval(client, "for i = 2, 13 do assert(news:notify('all', i, ('x'):rep(1 << 20))) end")
      s:wait_until("the last event at one node", function() return s:eval("c1", "#heard") == 13 or s:eval("c2", "#heard") == 13 end)
      assert.is_true(math.min(s:eval("c1", "#heard"), s:eval("c2", "#heard")) >= 11)
    end)
  end)
end)
