--- Habits from other emitters get a pointer to what a shared emitter has.
local cluster = require("spec.helper.cluster")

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
  cluster.guard(before_each, after_each)

  it("raises in a subscription to a dotted name, which then does not exist", function()
    local house = cluster.start(1)[1]:emitter("house")
    for _, event in ipairs { "room.*", "room.>", "*.door", "room.*.door" } do
      local _, err = pcall(function() house:subscribe(event, print) end)
      assert.matches("emitter_slips_spec.lua:%d+: emitter:subscribe: an emitter has no wildcards.*node:on", err)
      assert.is_false(house:has_subscribers(event))
    end
  end)

  it("is a part of any other name", function()
    local house, heard = cluster.start(1)[1]:emitter("house"), {}
    local events = { "*", ">", "a*", "room.a*", "room.>.door", "2*3>5" }
    for _, event in ipairs(events) do
      assert(house:subscribe(event, function() table.insert(heard, event) end))
    end
    assert.same({}, (house:publish("ab")))
    for _, event in ipairs(events) do
      assert(house:publish(event))
    end
    assert.same(events, heard)
  end)
end)
