-- The events of one sender begin in order while their way to a subscriber changes.
local test = require("holt.test")

describe("the events of an emitter keep their order", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 }, request_timeout = 5 }
    lots, heard, dropped = node:emitter("lots"), {}, 0
    function subscribe() assert(lots:subscribe("price", function(price) heard[#heard + 1] = price end)) end
    function send(count, pause)
      lots:on("dropped", function() dropped = dropped + 1 end)
      assert(node:barrier())
      holt.go(function()
        for price = 1, count do
          assert(lots:notify("price", price))
          holt.sleep(pause)
        end
      end)
    end
    function member() return require("holt.core").cluster_status(node).via end
  ]]

  local function simulate(f)
    test.sim("three members", { script = test.write("node.lua", SCRIPT), nodes = 3, seeds = 1 }, function(s)
      s:ready()
      f(s)
    end)
  end

  local function add_client(s, name, connect)
    s:add({ name = name, client = true, script = test.write("node.lua", SCRIPT), connect = connect })
    s:eval(name, "assert(node:ready())")
  end

  -- At most `lost` of `count` events are missing.
  local function assert_in_order(s, name, count, lost)
    local heard = s:eval(name, "heard")
    for i = 2, #heard do
      assert(heard[i - 1] < heard[i], ("%s heard %d after %d"):format(name, heard[i], heard[i - 1]))
    end
    assert(#heard >= count - lost, ("%s heard %d events"):format(name, #heard))
    assert.equal(count, heard[#heard])
    for _, member in ipairs({ "n1", "n2", "n3" }) do
      assert.not_matches("out of order", s:output(member))
    end
  end

  for _, sender in ipairs({ "n1", "n2", "seller" }) do
    it(("from %s, when subscribed clients spread out%s"):format(sender, sender == "n2" and "" or " #slow"), function()
      simulate(function(s)
        local clients, moved = {}, 0
        add_client(s, "seller", { "n3" })
        for i = 1, 10 do
          clients[i] = "c" .. i
          add_client(s, clients[i], { "n1" })
          s:eval(clients[i], "subscribe()")
        end
        s:delay(0.03, "n1", { "n2", "n3" })
        s:eval(sender, "send(150, 0.04)")
        s:run(9)
        for _, name in ipairs(clients) do
          assert_in_order(s, name, 150, 0)
          moved = moved + (s:eval(name, "member()") == "n1" and 0 or 1)
        end
        assert.is_true(moved > 0)
      end)
    end)
  end

  for _, fault in ipairs({ "stop", "crash" }) do
    for _, client in ipairs({ "buyer", "seller" }) do
      it(("at a %s of the %s's member"):format(fault, client), function()
        simulate(function(s)
          add_client(s, "buyer", { "n1" })
          add_client(s, "seller", { "n2" })
          s:delay(0.02, "n1", "n2")
          s:eval("buyer", "subscribe()")
          s:eval("seller", "send(400, 0.005)")
          s:run(0.5)
          s[fault](s, s:eval(client, "member()"))
          s:run(10)
          assert_in_order(s, "buyer", 400, fault == "stop" and 0 or s:eval("seller", "dropped"))
        end)
      end)
    end
  end

  it("through a rolling restart of the members under a client's notify, and none is lost or repeated", function()
    simulate(function(s)
      local buyers = { "b1", "b2", "b3" }
      for i, name in ipairs(buyers) do
        add_client(s, name, { "n" .. i })
        s:eval(name, "subscribe()")
      end
      add_client(s, "seller", { "n1" })
      s:delay(0.02, "n1", { "n2", "n3" })
      s:eval("seller", "send(600, 0.01)")
      for _, member in ipairs({ "n1", "n2", "n3" }) do
        s:run(0.5)
        s:stop(member)
        s:restart(member)
        s:ready()
      end
      s:run(10)
      for _, name in ipairs(buyers) do
        assert_in_order(s, name, 600, 0)
      end
      assert.equal(0, s:eval("seller", "dropped"))
    end)
  end)

  it("when the seller's member stops with events for a member that is away, which the next one sends", function()
    local script = test.write("node.lua", SCRIPT:gsub("members = 3", "members = 5") .. "if node.name == 'n2' then subscribe() end")
    test.sim("five members", { script = script, nodes = 5, seeds = 1 }, function(s)
      s:ready()
      s:add({ name = "seller", client = true, script = script, connect = { "n1" } })
      s:eval("seller", "assert(node:ready()) repeat holt.sleep(0.1) until lots:has_subscribers('price')")
      s:stop("n2")
      s:eval("seller", [[
        lots:on("dropped", function() dropped = dropped + 1 end)
        for price = 1, 9 do assert(lots:notify("price", price)) end
        holt.go(function() handled = lots:publish("price", 10) end)
        holt.sleep(0.5)]])
      s:stop(s:eval("seller", "member()"))
      s:run(0.5)
      s:restart("n2")
      s:run(5)
      assert_in_order(s, "n2", 10, 0)
      assert.same({ 0, { "n2" } }, { s:eval("seller", "return dropped, handled") })
    end)
  end)

  it("and a subscriber that may have missed some with the seller's member is named, and gets resync", function()
    simulate(function(s)
      add_client(s, "seller", { "n1" })
      s:eval("n2", "subscribe() lots:on('resync', function() has_resync = true end) return")
      s:eval("seller", "assert(node:barrier() and lots:notify('price', 1)) lots:on('dropped', function(_, name) to = name end) return")
      s:delay(0.3, "seller", "n1")
      s:eval("seller", "assert(lots:notify('price', 2))")
      s:crash("n1")
      s:run(8)
      assert.same({ "n2", true }, { s:eval("seller", "to"), s:eval("n2", "has_resync") })
    end)
  end)

  it("when the seller's member freezes, which takes only two of them along", function()
    simulate(function(s)
      add_client(s, "seller", { "n1" })
      s:eval("n2", "subscribe()")
      s:eval("seller", "assert(node:barrier()) send(100, 0.02)")
      s:run(0.5)
      s:pause("n1")
      s:run(15)
      assert.equal(2, s:eval("seller", "dropped"))
      assert.equal(98, s:eval("n2", "#heard"))
    end)
  end)

  it("when a link breaks and returns", function()
    simulate(function(s)
      s:delay(0.02, "n1", "n2")
      s:eval("n2", "subscribe()")
      s:eval("n1", "send(400, 0.005)")
      s:run(0.5)
      s:drop("n1", "n2")
      s:run(10)
      assert_in_order(s, "n2", 400, 0)
    end)
  end)

  it("when the link of the subscribed client breaks and returns", function()
    simulate(function(s)
      add_client(s, "buyer", { "n1" })
      s:delay(0.02, "n1", "n2")
      s:eval("buyer", "subscribe()")
      s:eval("n2", "send(400, 0.005)")
      s:run(0.5)
      s:drop("buyer", "n1")
      s:run(10)
      assert_in_order(s, "buyer", 400, s:eval("n2", "dropped"))
    end)
  end)

  it("when the subscribed client returns within one round trip, and `dropped` reports those that were overtaken", function()
    simulate(function(s)
      add_client(s, "buyer", { "n1" })
      s:cut("buyer", { "n2", "n3" })
      s:delay(0.45, "n1", "n2")
      s:eval("buyer", "subscribe()")
      s:run(2)
      s:eval("n2", "send(700, 0.005)")
      s:run(1.5)
      s:drop("buyer", "n1")
      s:run(10)
      assert_in_order(s, "buyer", 700, s:eval("n2", "dropped"))
    end)
  end)

  it("or the sender warns, also if the replies return in order", function()
    local script = test.write("swapped.lua", [[
      local core, shifts = require("holt.core"), { 1, -1 } -- The first two requests swap their arrivals.
      local post = core.node_post
      function core.node_post(node, subjects, timeout, on_reply, ...)
        return post(node, subjects, timeout, function(i, heard, err, arrival)
          return on_reply(i, heard, err, arrival + table.remove(shifts, 1))
        end, ...)
      end
    ]] .. SCRIPT)
    test.sim("swapped", { script = script, nodes = 3, seeds = 1 }, function(s)
      s:ready()
      s:eval("n2", "subscribe()")
      s:eval("n1", "send(2, 0.1)")
      s:run(1)
      assert.matches("have reached n2 out of order", s:output("n1"))
    end)
  end)

  it("without a warning when the subscriber restarts", function()
    simulate(function(s)
      s:eval("n1", "collectgarbage('stop')") -- It keeps what it knows of n2.
      for _ = 1, 3 do
        s:restart("n2")
        s:ready()
        s:eval("n2", "subscribe()")
        s:eval("n1", "send(5, 0.1)")
        s:run(2)
        assert_in_order(s, "n2", 5, 0)
      end
    end)
  end)

  it("when a shorter route opens", function()
    simulate(function(s)
      s:cut("n1", "n2")
      s:delay(0.1, "n3", "n2")
      s:run(30)
      s:eval("n2", "subscribe()")
      s:eval("n1", "send(600, 0.02)")
      s:heal()
      s:delay(0.1, "n3", "n2")
      s:run(15)
      assert_in_order(s, "n2", 600, 0)
    end)
  end)
end)
