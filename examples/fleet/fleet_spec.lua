local shape = require "holt.topology"
local test = require "holt.test"

test.pedantic()

describe("the fleet example", function()
  it("resizes the photos of a producer, on all workers, while a member dies", function()
    local nodes = test.up { nodes = shape.mesh {
      { name = "m", count = 3, script = "examples/fleet/member.lua" },
      { name = "worker", count = 4, script = "examples/fleet/worker.lua", client = true },
    } }
    local producer = test.holt("run", "examples/fleet/producer.lua", "--connect", nodes.m2:address(), "--", "20")
    assert.equal(0, (producer:wait()))
    nodes.m1:kill()
    nodes.worker1:wait_for "node:map('thumbnails'):size() == 20"
    assert.equal("small/photo-20.jpg", nodes.m3:wait_for "node:map('thumbnails'):get('photo-20.jpg')".file)
    test.group { nodes.worker1, nodes.worker2, nodes.worker3, nodes.worker4 }:wait_output "has resized"
  end)
end)
