-- What an event to many subscribers costs the client that sends it.
local test = require("holt.test")

describe("a client that sends to many nodes", function()
  local SUBSCRIBERS = 8
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 }, request_timeout = 5 }
    news = node:emitter("news")
    heard = {}
    function hear(number) table.insert(heard, number) end
    function count_calls(module, name, f) -- How often `f` makes holt call this function.
      local original = module[name]
      local count = 0
      module[name] = function(...)
        count = count + 1
        return original(...)
      end
      f()
      module[name] = original
      return count
    end
  ]]

  local function simulate(f)
    local options = { script = test.write("node.lua", SCRIPT), nodes = 1, clients = SUBSCRIBERS + 1, seeds = 1 }
    test.sim("c1 sends to the other clients", options, function(s)
      s:ready()
      for i = 2, SUBSCRIBERS + 1 do
        s:eval("c" .. i, "assert(news:subscribe('sport', hear))")
      end
      s:eval("c1", "assert(news:notify('sport', 1))")
      s:run(1)
      f(s)
    end)
  end

  it("uploads each payload once, also if its copies exceed the window", function()
    simulate(function(s)
      local before = s:bytes("c1", "n1")
      s:eval("c1", "local text = ('x'):rep(600000) news:notify('sport', 2, text) news:publish('sport', 3, text)")
      assert.equal(2, (s:bytes("c1", "n1") - before) // 600000)
      assert.same({ 1, 2, 3 }, s:eval("c9", "heard"))
    end)
  end)

  it("fetches the subscribers again only when they have changed", function()
    simulate(function(s)
      local code = [[count_calls(require("holt.emitter.send_queue"), "of", function()
        news:notify("sport", 2)
        news:publish("sport", 3)
      end)]]
      s:eval("n1", "assert(news:subscribe('weather', hear))")
      assert.equal(0, s:eval("c1", code))
      s:eval("c2", "assert(news:unsubscribe('sport'))")
      s:eval("n1", "assert(news:subscribe('sport', hear))")
      assert.equal(SUBSCRIBERS, s:eval("c1", code))
      assert.same({ 2, 3 }, s:eval("n1", "heard"))
      assert.same({ "n1" }, (s:eval("c1", "news:publish('weather', 4)")))
    end)
  end)

  it("measures the room at each node once for a burst, and waits once for all that are silent", function()
    simulate(function(s)
      for i = 3, SUBSCRIBERS + 1 do
        s:pause("c" .. i)
      end
      s:eval("c1", "news:notify('sport', 2) holt.go(function() is_written = node:map('runs'):set('last', 2) end) return")
      s:run(0.45)
      assert.is_true(s:eval("c1", "is_written"))
      assert.equal(SUBSCRIBERS, s:eval("c1", [[count_calls(getmetatable(select(2, next(node._send_queues))), "room", function()
        for number = 3, 50 do news:notify("sport", number) end
      end)]]))
    end)
  end)

  it("warns that an unconfirmed event may still arrive", function()
    simulate(function(s)
      s:pause("c2")
      s:eval("c1", "news:notify('sport', 2)")
      s:wait_output("c1", "was not confirmed; .*may still arrive, also out of order")
    end)
  end)
end)
