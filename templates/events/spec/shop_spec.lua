-- spec/shop_spec.lua
local test = require "holt.test"

describe("the shop", function()
  it("loses no order when a node is killed", function()
    local nodes = test.up "topology.lua"
    assert.equal("99 left", nodes.n1:eval(function() return node:call("buy", "apple") end))
    nodes.n2:kill()
    assert.equal("98 left", nodes.n1:eval(function() return node:call("buy", "apple") end))
    nodes.n2:restart()
    nodes:settle()
    assert.same({ n1 = 98, n2 = 98, n3 = 98 }, nodes:eval(function() return node:map("stock"):get("apple") end))
  end)
end)
