local test = require "holt.test"

test.pedantic()

describe("the ring of sensors", function()
  it("tells every sensor each temperature, and the readings of the north with their distance", function()
    local nodes = test.up("examples/sensors/topology.lua", { args = { "0.1" } })
    for _, node in ipairs(nodes) do
      for _, other in ipairs(nodes) do
        if other ~= node then
          node:wait_for(("latest[%q]"):format(other.name))
        end
      end
    end
    nodes.south:wait_output("north says temperature = %d+%.%d %(2 links away%)")
    nodes.east:wait_output("north says humidity = %d+ %(1 links away%)")
  end)

  it("goes on when the ring is broken", function()
    local nodes = test.up("examples/sensors/topology.lua", { args = { "0.1" } })
    nodes.north:cut(nodes.east)
    nodes.east:wait_output("north says humidity = %d+ %(3 links away%)") -- the long way round
  end)
end)
