-- Schedules that have claimed due times. The map `notes` has the last one of each.
local writer = require "writer"

local node = writer.member("keeper", {})
local notes = node:map("notes")
for _, id in ipairs({ "skips", "catches up" }) do
  local count = 0
  local schedule = node:every({ id = id, interval = 1 }, function(due)
    assert(notes:set(id, due))
    count = count + 1
  end)
  writer.await("the schedule has run twice", function() return count >= 2 end)
  schedule:close()
end
node:close()
