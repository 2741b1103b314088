local test = require "holt.test"

test.pedantic()

describe("the transport example", function()
  it("lets two nodes talk through a veil", function()
    local talk = test.holt { "run", "examples/transport/talk.lua", input = true }
    local count = talk:wait_output("(%d+) bytes came through the veil")
    assert.is_true(tonumber(count) > 100)
    assert.matches("b is linked with a", talk:output())
    assert.matches("VEILED, AND UNDERSTOOD", talk:output())
    assert.equal(0, (talk:wait()))
  end)
end)
