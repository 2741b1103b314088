-- A subscribed node that may have missed an event gets `resync`. All times are simulated.
local departures = require("spec.helper.departures")
local test = require("holt.test")

local at, sim = departures.at, departures.sim

local SHAPE = { members = 3, clients = { c1 = "n1", c2 = "n2" } }
local LISTEN = "resyncs = 0 node:emitter('news'):on('resync', function() resyncs = resyncs + 1 end) subscribe()"

local function assert_told(s, name)
  local count = s:eval(name, "resyncs")
  assert(count == 1 or count == 2, ("%s has got resync %d times"):format(name, count))
end

describe("an event that a node has not confirmed", function()
  local SENDS = {
    notify = "for _ = 1, 100 do node:emitter('news'):notify('sold') end",
    publish = "for _ = 1, 20 do publish() holt.sleep(0.3) end",
    ["publish of a handle that closes"] = "local news <close> = node:emitter('news', { request_timeout = 1 }) news:publish('sold')",
    ["canceled publish"] = "local task = holt.go(publish) holt.sleep(0.5) task:cancel()",
  }
  for how, code in pairs(SENDS) do
    for _, absent in ipairs { "n3", "c2" } do
      sim(("of %s gives one resync or two to %s after a cut, and none to the others"):format(how, absent), SHAPE, function(s)
        at(s, { "n1", "n2", "c1", absent }, LISTEN)
        s:cut(absent)
        s:eval("n1", code)
        s:run(8)
        s:heal()
        s:run(30)
        assert_told(s, absent)
        assert.same({ 0, 0, 0 }, { s:eval("n1", "resyncs"), s:eval("n2", "resyncs"), s:eval("c1", "resyncs") })
      end)
    end
  end

  sim("gives resync to a frozen node, which has not noticed its own absence", SHAPE, function(s)
    at(s, { "n3" }, LISTEN)
    s:pause("n3")
    s:eval("n1", "publish() holt.sleep(3) publish()")
    s:run(20)
    s:resume("n3")
    s:run(20)
    assert.is_true(s:eval("n3", "handled") < 2)
    assert_told(s, "n3")
  end)

  for _, sender in ipairs { { "n1", "notify" }, { "n2", "publish" } } do
    local publisher, method = table.unpack(sender)
    sim("gives resync when the subscriber cannot decode what " .. publisher .. " has sent", { members = 3, errors = "ignore" }, function(s)
      at(s, { "n1", "n2" }, [[
        local codec = { name = "torn", encode = function() return "x" end, decode = function() error("a torn photo") end }
        pictures = node:emitter("pictures", { codecs = { photo = codec } })
        resyncs = 0
        pictures:on("resync", function() resyncs = resyncs + 1 end)]])
      at(s, { "n2" }, "assert(pictures:subscribe('photo', print))")
      s:eval(publisher, "for _ = 1, 10 do pictures[...](pictures, 'photo') end", method)
      s:run(10)
      assert_told(s, "n2")
    end)
  end

  sim("is not one whose subscriber has raised an error or was slow", SHAPE, function(s)
    at(s, { "n2" }, LISTEN .. " node:emitter('news'):subscribe('fail', function() return nil, 'no pump' end)")
    s:eval("n1", "node:emitter('news'):publish('fail') publish(3)")
    s:run(10)
    assert.equal(0, s:eval("n2", "resyncs"))
  end)

  sim("costs no further request once the subscription has ended", SHAPE, function(s)
    at(s, { "c2" }, LISTEN)
    s:crash("c2")
    s:eval("n1", "publish()")
    assert.is_not_nil(s:eval("n1", "next(node._resync_debts)"))
    s:run(60)
    assert.is_nil((s:eval("n1", "next(node._resync_debts)")))
  end)
end)

describe("a subscribed node that was away", function()
  for _, absent in ipairs { "n3", "c2" } do
    sim("fires resync itself, since the publisher has stopped before the return of " .. absent, SHAPE, function(s)
      at(s, { absent }, LISTEN .. " node.events:off('quorum_regained') node.events:off('peer_connected')")
      s:cut(absent)
      s:eval("n1", "node:emitter('news'):notify('sold')")
      s:run(8)
      s:crash("n1")
      s:restart("n1")
      s:run(2)
      s:heal()
      s:run(30)
      assert.equal(0, s:eval(absent, "handled"))
      assert_told(s, absent)
    end)
  end

  sim("fires resync when it is a client that has left a silent member for another", { members = 3, clients = { c1 = "n1 n2" } }, function(s)
    at(s, { "c1" }, LISTEN)
    local member = s:eval("c1", "node:peers()[1].name")
    s:pause(member)
    s:run(30)
    assert.are_not.equal(member, s:eval("c1", "node:peers()[1].name"))
    assert_told(s, "c1")
  end)

  sim("is not one that has only seen a change of the leader", SHAPE, function(s)
    at(s, { "n1", "n2", "n3", "c1", "c2" }, LISTEN)
    for _, name in ipairs { "n1", "n2", "n3" } do
      s:eval(name, "assert(node:transfer(node.name))")
      s:run(3)
    end
    assert.equal(0, s:count("resyncs > 0"))
  end)

  local script = test.write("reloaded.lua", [[
    node = require("holt").node { cluster = { members = 1 } }
    resyncs = 0
    node:emitter("news"):on("resync", function() resyncs = resyncs + 1 end)
    node:emitter("news"):subscribe("sold", print)
    node:emitter("unused"):on("resync", function() error("it has no subscriber") end)
  ]])
  test.sim("fires resync also after a reload, and not at its start", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:run(5)
    assert.equal(0, s:count("resyncs > 0"))
    s:reload("c1")
    s:cut("c1")
    s:drop("c1", "n1")
    s:run(3)
    s:heal()
    s:run(20)
    assert.equal(1, s:eval("c1", "resyncs"))
  end)
end)
