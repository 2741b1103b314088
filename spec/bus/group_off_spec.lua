-- Handlers of a group that are taken away, or that share a node.
-- Tags: sample=4
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = [[
  holt = require "holt"
  node, first, second, lost = holt.node { %s }, {}, {}, 0
  node.events:on("gap", function(_, count) lost = lost + count end)
  function join(list, pace)
    assert(node:on("order", function(n)
      table.insert(list, n)
      holt.sleep(pace or 0)
    end, { group = "billing" }))
  end
  function send(from, to)
    for n = from, to do
      assert(node:emit("order", n))
      holt.sleep(0.002)
    end
  end
]]

local MESH = topology.mesh({ "shop", "w1", "w2" })
local KINDS = {
  { name = "plain nodes", options = "", nodes = MESH },
  { name = "members", options = "cluster = { name = 'c', members = 3 }", nodes = MESH },
  { name = "clients", options = "cluster = { name = 'c', members = 1 }",
    nodes = { "shop", { name = "w1", connect = { "shop" }, client = true }, { name = "w2", connect = { "shop" }, client = true } } },
}

-- The number of handled events. None is handled twice.
local function count_handled(s)
  local seen, count = {}, 0
  for _, list in ipairs({ s:eval("w1", "first"), s:eval("w1", "second"), s:eval("w2", "first") }) do
    for _, n in ipairs(list) do
      assert.is_nil(seen[n])
      seen[n], count = true, count + 1
    end
  end
  return count
end

for _, kind in ipairs(KINDS) do
  local function story(name, f)
    it(name, function()
      test.sim(name, { script = test.write("node.lua", SCRIPT:format(kind.options)), nodes = kind.nodes, seeds = 2 }, function(s)
        s:run(3)
        s:eval("w1", "join(first, 0.02) assert(node:flush())")
        s:eval("w2", "join(first) assert(node:flush())")
        s:delay(0.02, "w1")
        f(s)
      end)
    end)
  end

  describe("a group of " .. kind.name, function()
    story("loses no event when a handler with a backlog is taken away", function(s)
      s:go("shop", "send(1, 300)")
      s:run(0.3)
      assert.same({ true, false }, s:eval("w1", "{ node:off('order'), node:off('order') }"))
      s:run(5)
      assert.equal(300, count_handled(s))
      s:eval("w2", "node:off('order')")
      s:run(2)
      s:eval("shop", "send(301, 320)")
      s:run(2)
      assert.equal(300, count_handled(s))
    end)

    story("handles each event once while handlers come and go", function(s)
      s:go("shop", "send(1, 300)")
      s:eval("w1", "for _ = 1, 5 do holt.sleep(0.07) node:off('order') holt.sleep(0.01) join(second, 0.02) end")
      s:run(8)
      assert.equal(300, count_handled(s))
    end)

    story("handles or reports the events for a handler that is taken away during an outage", function(s)
      s:go("shop", "send(1, 300)")
      s:run(0.2)
      s:cut("w1")
      s:eval("w1", "node:off('order')")
      s:run(5)
      s:heal()
      s:run(60)
      assert.equal(300, count_handled(s) + s:eval("w1", "lost") + s:eval("shop", "lost"))
    end)

    story("ends a handler while the handler of another group is stuck", function(s)
      s:eval("w2", "node:on('slow', function() holt.sleep(100) end, { group = 'other' }) assert(node:flush())")
      s:eval("shop", "for _ = 1, 3 do node:emit('slow') end")
      s:run(1)
      s:eval("w1", "node:off('order')")
      s:eval("w2", "node:off('order')")
      s:run(2)
      s:eval("shop", "send(1, 20)")
      s:run(2)
      assert.equal(0, count_handled(s))
    end)

    story("has room for new handlers in place of those that were taken away", function(s)
      s:eval("w1", "for _ = 1, 300 do node:off('order') join(second) end assert(node:flush())")
      s:eval("shop", "send(1, 20)")
      s:run(2)
      assert.equal(20, count_handled(s))
    end)

    if kind.name ~= "clients" then
      story("gives its last handler no event from after `off`", function(s)
        s:eval("w1", "node:off('order')")
        s:run(2)
        s:eval("w2", "node:off('order')")
        s:eval("shop", "send(1, 20)")
        s:run(2)
        assert.equal(0, count_handled(s))
      end)
    end

    story("gives a second handler on one node its share", function(s)
      s:eval("w1", "join(second) assert(node:flush())")
      s:eval("shop", "send(1, 300)")
      s:run(5)
      assert.equal(300, count_handled(s))
      assert.is_true(s:eval("w1", "#first > 40 and #second > 40"))
    end)
  end)
end
