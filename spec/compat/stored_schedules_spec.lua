--- The claims of schedules of each release: spec/formats/schedules.
local formats = require("spec.helper.formats")
local test = require("holt.test")

formats.each("schedules", "the schedules of release %s", function(stored)
  it("go on after their last claim, and catch up only if they are told to", function()
    local node <close> = stored:member("keeper")
    local opened_at, first = math.floor(node:time()), {}
    local notes, claims = node:map("notes"), node:map("holt.schedules")
    for id, missed in pairs({ ["skips"] = "skip", ["catches up"] = "all" }) do
      assert.equal(notes:get(id), claims:get(id).due)
      node:every({ id = id, interval = 1, missed = missed }, function(due)
        first[id] = first[id] or due
      end)
    end
    test.wait_until("both schedules have run", function() return first["skips"] and first["catches up"] end)
    assert.is_true(first["skips"] >= opened_at - 1)
    assert.is_true(first["catches up"] < opened_at - 10)
    assert.is_true(first["catches up"] > notes:get("catches up"))
  end)
end)
