local shape = require("holt.topology")
local test = require("holt.test")

describe("a node with listen = false in a topology", function()
  after_each(test.stop_all)

  local function file()
    local script = test.write("node.lua", 'node = require("holt").node { listen = ":0" }')
    return { script = script, base_port = 7001, nodes = shape.chain { "a", { name = "shop", listen = false }, "b" } }
  end

  it("takes no port, and dials its neighbours in a shape", function()
    local shop = assert(shape.resolve(file(), "t")).by_name.shop
    assert.same({}, shop.listen)
    assert.same({ "127.0.0.1:7001", "127.0.0.1:7002" }, shop.connect)
  end)

  it("cannot be dialled", function()
    local given = file()
    given.nodes[1].connect = { "shop" }
    assert.equal("invalid", select(2, shape.resolve(given, "t")).code)
  end)

  it("only dials under test.up", function()
    local shop = test.up(file()).shop
    shop:wait_links(2)
    assert.same({}, shop:status().listen)
  end)

  it("only dials in a simulation", function()
    local given = file()
    test.sim("a chain", { script = given.script, nodes = given.nodes, seeds = 1 }, function(s)
      s:run(5)
      assert.same({ 0, 2 }, { s:eval("shop", "#node:status().listen, #node:peers()") })
    end)
  end)
end)
