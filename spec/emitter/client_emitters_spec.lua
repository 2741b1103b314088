-- Emitters at clients.
-- Tags: asan
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local test = require("holt.test")

describe("an emitter at a client", function()
  cluster.guard(before_each, after_each)

  it("publishes to members and clients, and knows their names and metadata", function()
    local members, heard = cluster.start(3), {}
    local sender = cluster.client("sender", 1):emitter("news")
    assert.is_false(sender:notify("sport", 0))
    for _, node in ipairs({ cluster.client("a", 1), cluster.client("b", 2), members[3] }) do
      assert(node:emitter("news"):subscribe("sport", function(goals)
        heard[node.name] = (heard[node.name] or 0) + goals
      end, { meta = { at = node.name } }))
    end
    assert.is_true(sender:has_subscribers("sport", { linearizable = true }))
    assert.is_false(sender:has_subscribers("sport", { own = true }))
    assert.same({ { "a", "b", "n3" }, {} }, { sender:publish("sport", 1) })
    assert.same({ { "a", "b", "n3" }, {} }, { members[3]:emitter("news"):publish("sport", 2) })
    assert.is_true(sender:notify("sport", 4))
    test.wait_until("the notice", function() return heard.a + heard.b + heard.n3 == 21 end)
    assert.same({ a = { at = "a" }, b = { at = "b" }, n3 = { at = "n3" } }, sender.subscriptions:get("sport"))
  end)

  it("names clients that come and go, at members and at clients, and keeps none of their names", function()
    local members, early = cluster.start(3), cluster.client("early")
    assert(early:emitter("news"):subscribe("sport", print, { meta = 0 }))
    local told, watchers = {}, { members[1], cluster.client("watcher") }
    for i, node in ipairs(watchers) do
      told[i] = cluster.record(node:emitter("news").subscriptions, { "added", "updated", "removed" })
      assert(node:barrier())
    end
    local late = cluster.client("late", 2)
    assert(late:emitter("news"):subscribe("sport", print, { meta = 1 }))
    assert(late:emitter("news"):update_meta("sport", 2))
    test.wait_until("the update", function() return #told[1] + #told[2] == 4 end)
    late:emitter("news"):close()
    test.wait_until("the removal", function() return #told[1] == 3 end)
    early:close()
    for i, node in ipairs(watchers) do
      cluster.expect({ "added sport late 1", "updated sport late 2 1", "removed sport late 2", "removed sport early 0" }, told[i])
      assert.same({}, node:emitter("news").subscriptions.names)
      for _, name in pairs(node.member_names) do
        assert.matches("^n%d$", name)
      end
    end
  end)

  it("keeps its subscription across a move, and drops its listeners with the emitter", function()
    local members, client, heard = cluster.start(3), cluster.client("c"), 0
    local news = client:emitter("news")
    assert(news:subscribe("sport", function() heard = heard + 1 end))
    members[1]:close()
    test.wait_until("a move", function()
      local via = core.cluster_status(client).via
      return via and via ~= "n1" and members[2]:barrier()
    end)
    assert.same({ { "c" }, {} }, { members[2]:emitter("news"):publish("sport") })
    assert.equal(1, heard)
    assert(members[2]:emitter("news"):destroy())
    test.wait_until("the end of its listeners", function() return news:stats().subscriptions == 0 end)
  end)
end)

describe("a subscribed client that is frozen", function()
  local script = test.write("frozen.lua", [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 } }
    news, heard = node:emitter("news"), 0
  ]])

  test.sim("warns that it has missed events, which are dropped until its session ends", { script = script, nodes = 1, clients = 1,
    seeds = 1 }, function(s)
    s:ready()
    s:eval("c1", "assert(news:subscribe('sport', function() heard = heard + 1 end))")
    assert.not_matches("missed", s:output("c1"))
    s:pause("c1")
    s:go("n1", "sent = 0 for _ = 1, 110 do sent = sent + (news:notify('sport') and 1 or 0) holt.sleep(1) end")
    s:run(120)
    local sent, dropped = s:eval("n1", "return sent, news:stats().dropped")
    assert.is_true(sent > 0 and sent < 110, sent)
    assert.equal(sent, dropped)
    s:resume("c1")
    s:wait_output("c1", "emitter 'news': .*missed")
    s:run(5)
    assert.same({ { "c1" }, {} }, { s:eval("n1", "return news:publish('sport')") })
  end)
end)

describe("a node whose subscriptions end", function()
  local function simulate(f)
    local script = test.write("ending.lua", [[
      node = require("holt").node { cluster = { members = 1, client_timeout = 3 }, timeout = 3 }
      news = node:emitter("news")
      function subscribe() assert(news:subscribe("sport", print) and news:subscribe("art", print)) end
    ]])
    test.sim("one member", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      f(s, function(name, text) return (select(2, s:output(name):gsub(text, ""))) end)
    end)
  end

  it("warns once of each destroy by another node", function()
    simulate(function(s, count)
      local expected = { n1 = 0, c1 = 0 }
      for _, destroy in ipairs({ "assert(news:destroy())", "assert(node:destroy('news'))" }) do
        for _, pair in ipairs({ { "n1", "c1" }, { "c1", "n1" } }) do
          s:eval("n1", "subscribe()")
          s:eval("c1", "subscribe()")
          s:eval(pair[1], destroy)
          s:run(3)
          expected[pair[2]] = expected[pair[2]] + 1
          assert.same(expected, { n1 = count("n1", "was destroyed"), c1 = count("c1", "was destroyed") })
        end
      end
    end)
  end)

  it("warns of missed events after each end of its session", function()
    simulate(function(s, count)
      s:eval("c1", "subscribe()")
      for round = 1, 2 do
        s:pause("c1")
        s:run(15)
        s:resume("c1")
        s:run(5)
        assert.equal(round, count("c1", "has missed any events"))
      end
    end)
  end)
end)
