-- Lost update: two nodes read the same count, and both write one more.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local visits = node:map("visits", { initial = { count = 0 } })

assert(visits:ready { timeout = 60 })
holt.every(1, function()
  holt.sleep(math.random())
  local count = assert(visits:get("count", { linearizable = true }))
  if is_fixed then
    visits:update_if("count", count + 1, count)
  else
    visits:set("count", count + 1)
  end
end)

visits:on("update", function(_, old, new)
  assert(new == old + 1, "a visit was not counted")
end)
