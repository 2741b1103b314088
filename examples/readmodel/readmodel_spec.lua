local test = require "holt.test"

test.pedantic()

describe("the example of a read model", function()
  local function run(...)
    return test.holt("run", "examples/readmodel/orders.lua", "--data", test.folder() .. "/data", "--", ...)
  end

  local function output(...)
    local program = run(...)
    assert.equal(0, (program:wait()))
    return program:output("stdout")
  end

  it("takes in each entry once, and comes out the same when it is built anew", function()
    assert.equal("1 entries taken in\napple 3", output("order", "apple", "3"))
    assert.equal("1 entries taken in\napple 3\npear 2", output("order", "pear", "2"))
    assert.equal("1 entries taken in\napple 2\npear 2", output("cancel", "apple", "1"))
    assert.equal("0 entries taken in\napple 2\npear 2", output("show"))
    assert.equal("3 entries taken in\napple 2\npear 2", output("rebuild"))
  end)

  it("writes nothing that it could not take in", function()
    for _, given in ipairs { { "order" }, { "order", "apple", "many" }, { "odrer", "apple" }, {} } do
      local program = run(table.unpack(given))
      assert.equal(2, (program:wait()))
      assert.matches("^usage: ", program:output("stderr"))
    end
    assert.equal("0 entries taken in", output("show"))
  end)
end)
