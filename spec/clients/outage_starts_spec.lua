-- Subscribers and watches that start, or are reloaded, while the cluster is away.
-- Tags: sample=3
local test = require("holt.test")

-- A scenario sets the global `top_level` to the code that the next reload runs.
local SCRIPT = test.write("node.lua", [[
  holt = require "holt"
  node = holt.node { cluster = { members = 2 } }
  news = node:emitter "news"
  prices = node:map "prices"
  heard = {}
  function hear(value) table.insert(heard, value) end
  assert(load(top_level or os.getenv "TOP_LEVEL"))()
]])

local function simulate(title, top_level, scenario)
  test.sim(title, { script = SCRIPT, nodes = 2, clients = 1, seeds = 1, env = { TOP_LEVEL = top_level } }, scenario)
end

local function reload(s, name, top_level)
  s:eval(name, "top_level = ...", top_level)
  assert(s:reload(name))
end

local function end_outage(s)
  s:heal()
  s:ready()
  s:run(8)
end

for _, name in ipairs { "n1", "c1" } do
  describe("a script that is reloaded during an outage at " .. name, function()
    simulate("subscribes afterwards, except where it has unsubscribed or was replaced", "", function(s)
      s:ready()
      s:cut(name)
      reload(s, name, "news:subscribe('replaced', hear) news:subscribe('kept', hear)")
      reload(s, name, [[
        for _, event in ipairs { "kept", "first", "second", "third" } do assert(news:subscribe(event, hear)) end
        other = node:emitter("news", { request_timeout = 1 })
        other:subscribe("closed", hear)
      ]])
      s:run(20)
      for _, event in ipairs { "first", "second", "third" } do
        assert.is_true(s:eval(name, "news:unsubscribe(...)", event))
      end
      s:eval(name, "other:close()")
      end_outage(s)
      assert.same({ "kept" }, s:eval("n2", "news.subscriptions:events()"))
      s:eval("n2", "news:publish('kept', 1)")
      assert.same({ 1 }, s:eval(name, "heard"))
      assert.not_matches("emitter 'news'", s:output(name))
    end)

    simulate("writes its metadata afterwards, unless it has updated that since", "", function(s)
      s:ready()
      local code = "news:subscribe('a', hear, { meta = # }) news:subscribe('b', hear, { meta = # })"
      reload(s, name, (code:gsub("#", "1")))
      s:run(1)
      s:cut(name)
      s:run(10)
      reload(s, name, (code:gsub("#", "2")))
      s:go(name, "news.timeout = 60 news:update_meta('b', 3)")
      s:run(12)
      end_outage(s)
      assert.same({ [name] = 2 }, s:eval("n2", "news.subscriptions:get 'a'"))
      assert.same({ [name] = 3 }, s:eval("n2", "news.subscriptions:get 'b'"))
    end)
  end)

  describe("a subscribe at " .. name, function()
    simulate("has failed for good after unknown", "", function(s)
      s:ready()
      s:eval(name, "news:subscribe('warm', hear)")
      s:pause("n2")
      assert.equal("unknown", s:eval(name, "_, err = news:subscribe('a', hear, { timeout = 0.2 }) return err.code"))
      s:resume("n2")
      assert.equal("timeout", s:eval(name, "select(2, err:outcome { timeout = 10 }).code"))
      s:run(3)
      assert.is_false(s:eval("n2", "news:has_subscribers 'a'"))
    end)
  end)

  describe("a first start of " .. name .. " during an outage", function()
    simulate("can wait in subscribe without a limit, and be stopped there", "assert(news:subscribe('a', hear, { timeout = math.huge }))",
      function(s)
        s:crash("n2")
        s:run(10)
        s:stop(name)
        assert.is_true(s:now() < 12)
        s:restart(name)
        s:run(100)
        s:restart("n2")
        s:run(10)
        s:eval("n2", "news:publish('a', 1)")
        assert.same({ 1 }, s:eval(name, "heard"))
      end)

    simulate("has a watch with resync wait in its first read, which a close or reload ends", [[
      holt.go(function()
        for change in prices:watch { resync = true } do hear(change.type) end
      end)
      holt.go(function()
        second = prices:watch { resync = true }
        has_ended = second() == nil
      end)
    ]], function(s)
      s:crash("n2")
      s:run(12)
      assert(s:reload(name))
      s:run(12)
      s:eval(name, "second:close()")
      s:run(0.01)
      assert.is_true(s:eval(name, "has_ended"))
      assert.is_false((s:eval(name, "(pcall(prices.watch, prices, { resync = true, timeout = 1 }))")))
      s:restart("n2")
      s:ready()
      s:eval("n2", "prices:set('tea', 1)")
      s:run(3)
      s:eval("n2", "prices:set('tea', 2)")
      s:run(1)
      assert.same({ "insert", "update" }, s:eval(name, "heard"))
      assert.not_matches("watch of map", s:output(name))
    end)
  end)
end

describe("a client's watch with resync", function()
  simulate("is reloaded during a short outage without a warning", [[
    holt.go(function()
      for change in prices:watch { resync = true } do hear(change.key) end
    end)
  ]], function(s)
    s:ready()
    s:eval("n2", "prices:set('tea', 1)")
    s:run(1)
    s:cut("c1")
    assert(s:reload("c1"))
    s:run(6)
    end_outage(s)
    assert.same({ "tea" }, s:eval("c1", "heard"))
    assert.not_matches("watch of map", s:output("c1"))
  end)
end)
