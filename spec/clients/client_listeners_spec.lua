-- The listeners of a client whose link breaks before its member has confirmed them.
local scenarios = require("spec.helper.scenarios")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  stock, mail, heard = node:map "stock", node:queue "mail", { stock = {}, mail = {} }
  stock:on("insert", function(key) table.insert(heard.stock, key) end)
  mail:on("resync", function() table.insert(heard.mail, "resync") end):on("add", function() end)
  is_served = node:ready(60) and node.name == "c1"
]]

describe("a client that loses its member as soon as it is ready", function()
  local function heard_after(write)
    local heard
    scenarios.passes(SCRIPT, { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:delay(0.1)
      s:wait_until("the client is served", function() return s:count("return is_served") == 1 end)
      s:cut("c1")
      s:drop("c1", "n1")
      assert(s:eval("n1", write))
      s:heal()
      s:run(10)
      heard = s:eval("c1", "return heard")
    end)
    return heard
  end

  it("gets the changes of a map that were made meanwhile", function()
    assert.same({ stock = { "apple" }, mail = {} }, heard_after("return stock:set('apple', 1)"))
  end)

  it("gets resync for a queue that has changed meanwhile", function()
    assert.same({ stock = {}, mail = { "resync" } }, heard_after("return mail:put('letter')"))
  end)
end)
