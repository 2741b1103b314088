-- The centre: three members add the batches of all gateways to the totals, each batch once. gateway.lua says how to run it.
local holt = require("holt")
local summary = require("summary")

local LIMIT = 90 -- a reading above this raises an alarm
local WEEK = 7 * 24 * 3600 -- a gateway must not repeat a batch for longer

local node = holt.node { cluster = { name = "centre", members = 3 } }
local totals, stored = node:map("totals"), node:map("stored", { ttl = WEEK })

node:serve("batch.store", function(batch)
  local ok, result = node:txn(function(t)
    if t:get(stored, batch.id) then
      return "repeated"
    end
    t:set(stored, batch.id, true)
    for sensor, sum in pairs(batch.sums) do
      t:set(totals, sensor, summary.merge(t:get(totals, sensor), sum))
    end
    return "stored"
  end)
  if not ok then
    return nil, result
  end
  holt.mark(result)
  for sensor, sum in pairs(result == "stored" and batch.sums or {}) do
    print(("stored a batch of %s; try: holt get totals %s --node %s"):format(sensor, sensor, node.name))
    if sum.max > LIMIT then
      node:emit("alarm." .. sensor, { max = sum.max })
    end
  end
  return true
end)
