-- What an event to many subscribers costs the client that sends it.
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

describe("a client that sends to many nodes", function()
  local SUBSCRIBERS = 8
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 }, request_timeout = 5 }
    news = node:emitter("news")
    heard = {}
    function hear(number) table.insert(heard, number) end
    lost = {}
    function note_losses() news:on("dropped", function(event, name) table.insert(lost, event .. " " .. name) end) end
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

  it("uploads as much for many subscribers as for one", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('chess', hear))")
      local function upload(method, event)
        local before = s:bytes("c1", "n1")
        s:eval("c1", "local method, event = ... for n = 1, 10 do assert(news[method](news, event, n)) node:flush() end", method, event)
        return (s:bytes("c1", "n1") - before) / 10
      end
      for _, method in ipairs({ "notify", "publish" }) do
        local for_one, for_all = upload(method, "chess"), upload(method, "sport")
        assert.is_true(for_all < 1000 and for_all < for_one + 50, for_all .. " bytes, and for one " .. for_one)
      end
    end)
  end)

  it("gives each node its events of a mixed burst in order, and reports only its events for a silent node", function()
    simulate(function(s)
      s:eval("c2", "assert(news:subscribe('chess', hear))")
      s:eval("c3", "assert(news:subscribe('chess', hear) and news:unsubscribe('sport'))")
      s:eval("c1", "note_losses() assert(news:notify('chess', 2))")
      s:pause("c3")
      s:eval("c1", "for n = 3, 6 do assert(news:notify(n % 2 == 0 and 'chess' or 'sport', n)) end")
      s:run(6)
      assert.same({ { 1, 2, 3, 4, 5, 6 }, { 1, 3, 5 } }, { s:eval("c2", "heard"), s:eval("c4", "heard") })
      assert.same({ "chess c3", "chess c3" }, s:eval("c1", "lost"))
    end)
  end)

  it("delivers a batch with values of each length that MessagePack tells apart", function()
    simulate(function(s)
      s:eval("c2", "lengths = {} assert(news:subscribe('text', function(text) table.insert(lengths, #text) end))")
      local lengths = { 0, 0, 30, 31, 253, 254, 65532, 65533 } -- The first event goes alone. Each is encoded before it enters the batch.
      s:eval("c1", "for _, length in ipairs(...) do assert(news:notify('text', ('x'):rep(length))) end assert(node:flush())", lengths)
      assert.same(lengths, s:eval("c2", "lengths"))
    end)
  end)

  it("waits once for all that are silent", function()
    simulate(function(s)
      for i = 3, SUBSCRIBERS + 1 do
        s:pause("c" .. i)
      end
      s:eval("c1", "news:notify('sport', 2) holt.go(function() is_written = node:map('runs'):set('last', 2) end) return")
      s:run(0.45)
      assert.is_true(s:eval("c1", "is_written"))
    end)
  end)

  it("stalls no other client by a flood, not even at the same subscriber", function()
    simulate(function(s)
      s:throttle(2000000, "n1", "c2")
      s:eval("c2", "assert(news:subscribe('flood', function() end))")
      s:eval("c1", "holt.go(function() for _ = 1, 400 do assert(news:notify('flood', ('x'):rep(100000))) end end) return")
      s:run(1)
      local handled, seconds = s:eval("c3", "local began = holt.now() return #news:publish('sport', 2), holt.now() - began")
      assert.equal(SUBSCRIBERS, handled)
      assert.is_true(seconds < 3, seconds) -- The client's whole queue would take 8 s on that link.
      assert.equal(0, s:eval("c1", "news:stats().dropped"))
    end)
  end)

  it("is the only node whose events its member sends", function()
    simulate(function(s)
      local send = "require('holt.core').node_call_patiently(node, '_holt.emitter.send', 5, ...).code"
      local request = { kind = "notify", name = "news", agreement = "", events = { "sport", "\2" }, timeout = 4 }
      request.member = tonumber(s:eval("n1", "node.boot"), 16)
      assert.equal("denied", s:eval("n1", send, request))
      request.events = 7
      assert.equal("invalid", s:eval("c1", send, request))
      assert.same({ 1 }, s:eval("c2", "heard"))
    end)
  end)

  -- The member is a real process, because a simulation does not measure memory.
  it("leaves no values at its member if it never asks for an outcome", function()
    local hub = test.start({ name = "hub", script = 'node = require("holt").node { cluster = { members = 1 } }' })
    local address = hub:address()
    local seller <close> = holt.node({ name = "seller", connect = address, cluster = { client = true } })
    local buyer <close> = holt.node({ name = "buyer", connect = address, cluster = { client = true } })
    local gate = core.gate()
    assert(buyer:emitter("news"):subscribe("slow", function() gate:wait() end))
    assert(seller:emitter("news"):notify("slow"))
    local memory = "collectgarbage() collectgarbage() return collectgarbage('count') * 1024"
    local before = hub:eval(memory)
    local request = { kind = "notify", member = core.client_member(seller), name = "news", agreement = "", timeout = 999,
      events = { "slow", core.msgpack_encode(("x"):rep(200000)) } }
    for number = 101, 110 do
      request.number = number
      assert(core.node_call_patiently(seller, "_holt.emitter.send", 1000, request).audiences)
    end
    test.wait_until("the release of the values", function() return hub:eval(memory) - before < 500000 end)
    gate:open()
  end)

  it("warns that an unconfirmed event may still arrive", function()
    simulate(function(s)
      s:pause("c2")
      s:eval("c1", "news:notify('sport', 2)")
      s:wait_output("c1", "was not confirmed; .*may still arrive")
    end)
  end)
end)

describe("a client at 64 kbit/s", function()
  it("gets the answers of 500 subscribers to its publish #slow", function()
    local hub = test.write("hub.lua", 'node = require("holt").node { cluster = { members = 1 } } news = node:emitter "news"')
    local crowd = test.write("crowd.lua", [[
      local holt = require "holt"
      node = holt.node {}
      require("holt.node").on_new = nil
      function join(address)
        clients = {}
        for i = 1, 500 do
          clients[i] = holt.node { name = "s" .. i, connect = address, cluster = { client = true } }
          assert(clients[i]:emitter("news"):subscribe("sport", function() end))
        end
      end
    ]])
    test.sim("a narrow link", { script = hub, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:add({ name = "crowd", script = crowd })
      s:eval("crowd", "join(...)", s:eval("c1", "node:peers()[1].address"))
      s:throttle(8000, "c1", "n1")
      s:throttle(8000, "n1", "c1")
      local handled, silent, seconds = s:eval("c1", [[
        local began = require("holt").now()
        local handled, silent = news:publish("sport", ("x"):rep(64))
        return #handled, silent, require("holt").now() - began]])
      assert.same({ 500, {} }, { handled, silent })
      assert.is_true(seconds < 1, seconds)
    end)
  end)
end)
