--- Habits from other emitters get a pointer to what a shared emitter has.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

describe("a shared emitter", function()
  cluster.guard(before_each, after_each)

  for method, meant in pairs({ on = "subscribe", once = "subscribe", off = "unsubscribe" }) do
    it(("names %s when %s gets the name of a published event"):format(meant, method), function()
      local room = cluster.start(1)[1]:emitter("room")
      local pointer = ('call emitter:%s("chat", f)'):format(meant)
      assert.error_matches(function() room[method](room, "chat", print) end, pointer, 1, true)
    end)
  end
end)

describe("a wildcard at a shared emitter", function()
  it("gets one warning for each line, and is a part of the name #slow", function()
    local script = test.write("node.lua", [[
      local node = require("holt").node { cluster = { members = 1 } }
      local house = node:emitter("house")
      for _, event in ipairs { "room.*", "room.>", "*", "*.door" } do
        assert(house:subscribe(event, print))
      end
      assert(house:subscribe("hall.>", print))
      assert(house:subscribe("2*3>5", print))
      house:has_subscribers("*.window")
      assert(#house:publish("room.*") == 1 and #house:publish("room.a") == 0)
      print("done")
    ]])
    local node = test.up({ script = script, nodes = { "n1" } }).n1
    node:wait_output("done")
    local warned = {}
    for event in node:output():gmatch("has no wildcards: '(.-)'") do
      table.insert(warned, event)
    end
    assert.same({ "room.*", "hall.>", "*.window" }, warned)
  end)
end)
