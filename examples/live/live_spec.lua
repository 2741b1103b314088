-- Tags: http
local holt = require "holt"
local test = require "holt.test"

test.pedantic()

describe("the live page example", function()
  it("serves the page, and the readings of a sensor", function()
    local address = "127.0.0.1:" .. test.free_port()
    test.up { nodes = {
      { name = "north", script = "examples/sensors/sensors.lua", args = { "0.05" } },
      { name = "page", script = "examples/live/live.lua", args = { address }, connect = { "north" } },
    } }
    assert.matches("<h1>Sensors", assert(holt.http.request("http://" .. address)).body)
    local readings <close> = assert(holt.http.request("http://" .. address .. "/readings", { stream = true }))
    assert.matches("^data: .*sensor%.north", readings:read())
  end)
end)
