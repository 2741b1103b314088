local test = require "holt.test"

test.pedantic()

describe("the codec example", function()
  it("sends readings in a codec of its own, and the rest in msgpack", function()
    local program = test.holt("run", "examples/codec/readings.lua")
    assert.equal(0, (program:wait()))
    local text = program:output("stdout")
    assert.matches("station 7: 21.375 at 1700000000\nnote: this one is msgpack", text)
    assert.equal("", program:output("stderr"))
    assert.matches("14 bytes instead of %d+", text)
  end)

  it("says what is wrong with bytes of the wrong length", function()
    local reading = dofile("examples/codec/reading.lua")
    assert.same({ 1, -0.5, 9 }, { reading.decode(reading.encode(1, -0.5, 9)) })
    assert.has_error(function()
      reading.decode("short")
    end, "a reading has 14 bytes, not 5")
  end)
end)
