-- A stale read: a member that lags hears of a write, and `stale = true` lets it answer from a copy without it.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local orders = node:map("orders")

holt.every(1, function()
  local id = math.random(1 << 40)
  assert(orders:set(id, "apple"))
  holt.sleep(0.2) -- "that is surely enough"
  node:emit("ordered", id)
end)

node:on("ordered", function(id)
  local order, err = orders:get(id, { stale = not is_fixed, try = true })
  assert(order or err, "the order is not there")
end)
