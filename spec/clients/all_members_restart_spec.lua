--- A client outlives a stop of all members, and one of them sends events before the client is back.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  news, heard, notified, missed = node:emitter("news"), 0, 0, 0
  function send(count)
    for _ = 1, count do
      assert(node:emit("price"))
      assert(news:notify("sport"))
    end
  end
  if node.name == "c" then
    node:on("price", function() heard = heard + 1 end)
    node.events:on("gap", function(_, count) missed = missed + count end)
    assert(node:ready())
    assert(news:subscribe("sport", function() notified = notified + 1 end))
  end
]]

local MEMBERS = { "n1", "n2", "n3" }
local NODES = {
  "n1",
  { name = "n2", connect = { "n1" } },
  { name = "n3", connect = { "n1", "n2" } },
  { name = "c", connect = { "n1" }, client = true },
}

describe("a client that outlives all members", function()
  it("gets or is told of each event of a member's next process", function()
    test.sim("a restart of all", { script = test.write("node.lua", SCRIPT), nodes = NODES, seeds = 5 }, function(s)
      s:ready()
      s:run(2)
      s:eval("n2", "send(1)")
      s:run(1)
      for _, name in ipairs(MEMBERS) do
        s:stop(name)
      end
      s:cut("c")
      for _, name in ipairs(MEMBERS) do
        s:restart(name)
      end
      s:eval("n2", "assert(node:ready { peers = 2 }) send(5)")
      s:heal()
      s:run(10)
      s:eval("n2", "send(1)")
      s:run(2)
      assert.equal(7, s:eval("c", "notified"))
      assert.equal(7, s:eval("c", "heard + missed"))

      local missed = s:eval("c", "missed")
      s:stop("n2")
      s:restart("n2")
      s:eval("n2", "assert(node:ready { peers = 2 }) node:emit('unwanted') send(1)")
      s:run(5)
      assert.equal(missed, s:eval("c", "missed"))
    end)
  end)
end)
