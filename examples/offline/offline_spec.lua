local test = require "holt.test"

test.pedantic()

describe("the chain of shops", function()
  it("sells while the whole office is down, and counts each sale once #slow", function()
    local nodes = test.up("examples/offline/topology.lua", { env = { SHOPS = "2" } })
    local offices = { nodes.office1, nodes.office2, nodes.office3 }
    nodes.office1:wait_for "node:map('prices'):set('tea', 250)"
    assert.equal(250, nodes.shop1:wait_for "node:map('prices', { offline = true }):get('tea') and sell('tea', 1)")
    assert.equal("denied", nodes.shop1:eval "select(2, node:map('prices'):set('tea', 1)).code")
    nodes.office1:wait_for "node:map('shops'):size() == 2"
    assert.equal("shown at shop2", nodes.office1:eval "select(2, tell('shop2', 'Closing at six'))")

    for _, office in ipairs(offices) do
      office:kill()
    end
    nodes.shop2:kill()
    nodes.shop1:restart()
    assert.equal(500, nodes.shop1:wait_for "sell and sell('tea', 2)")

    for _, office in ipairs(offices) do
      office:restart()
    end
    nodes.office2:wait_for "node:barrier(1)"
    nodes.office2:wait_for("node:map('totals'):get('shop1') == 750", 10) -- The lock of the group has a lease of 5 s.
    nodes.office2:wait_for "node:map('shops'):get('shop2').online == false"
  end)
end)

describe("the example of a writer that comes home", function()
  local function start_harbour()
    return test.run("examples/offline/harbour.lua", { name = "harbour", options = { data = test.folder() .. "/harbour" } })
  end

  -- A trip of the boat: its exit code, and what it printed.
  local function trip(...)
    local boat = test.holt("run", "examples/offline/writer.lua", "--name", "boat", "--data", test.folder() .. "/boat", "--", ...)
    return boat:wait(), boat:output()
  end

  it("brings all it wrote while it was alone, in two trips, through a harbour that was away too", function()
    local harbour = start_harbour()
    local code, text = trip(harbour:address(), "20")
    assert.equal(0, code)
    assert.matches("the harbour has everything", text)
    harbour:wait_output("boat is home with 20 positions")
    harbour:restart()
    assert.equal(0, (trip(harbour:address(), "5")))
    harbour:wait_output("boat is home with 5 positions") -- the others were dealt with before
  end)

  it("keeps what it wrote where no harbour is to be seen, and brings it with the next trip", function()
    local code, text = trip()
    assert.equal(2, code)
    assert.matches("^usage: ", text)
    code, text = trip("127.0.0.1:" .. test.free_port(), "3", "0.5")
    assert.equal(1, code)
    assert.matches("on the disk here", text)
    local harbour = start_harbour()
    assert.equal(0, (trip(harbour:address(), "2")))
    harbour:wait_output("boat is home with 5 positions")
  end)
end)
