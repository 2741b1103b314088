-- A client that puts photos into the queue of the fleet, and ends, as a cron job would.
--
--   holt run examples/fleet/producer.lua --connect :7901 -- 500
local holt = require("holt")

local count = tonumber((...)) or 100
local node = holt.node { cluster = { name = "fleet", client = true } }
local photos = node:queue("photos", { visibility = 3 })

assert(node:ready { timeout = 60 })
for i = 1, count do
  assert(photos:put(("photo-%d.jpg"):format(i)))
end
print(("has put %d photos"):format(count))
node:close()
