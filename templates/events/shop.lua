-- shop.lua
local holt = require "holt"

local node = holt.node {}

node:on("order.*", function(sku)
  print(holt.event().origin .. " sold: " .. sku)
end)

-- shop.lua: selling
local stock = node:map("stock", { initial = { apple = 100, pear = 2 } })
local parcels = node:queue("parcels", { attempts = 10 })

node:serve("buy", function(sku)
  assert(stock:ready { timeout = 4 }) -- Wait for the cluster, but less than the caller's 5 s.
  local ok, answer = node:txn(function(t)
    local count = t:get(stock, sku) or 0
    if count == 0 then
      return "sold out"
    end
    t:set(stock, sku, count - 1)
    t:put(parcels, { sku = sku })
    return count - 1 .. " left"
  end)
  assert(ok, answer) -- Without a majority, the caller gets the error.
  if answer ~= "sold out" then
    node:emit("order.sold", sku)
  end
  return answer
end)

-- shop.lua: packing
local audit = assert(node:journal("audit", { schema = "shop.proto", keep = { time = 365 * 86400 } }))

parcels:work(function(parcel, job)
  assert(audit:emit("Packed", { sku = parcel.sku, parcel = job.number }))
  print("packed: " .. parcel.sku)
end)

-- shop.lua: notices
local notices = node:emitter("notices")

node:serve("recall", function(sku)
  local handled, silent, _, failed = assert(notices:publish("recall", sku))
  assert(not failed, "a subscriber has failed")
  return ("%d confirmed, %d did not answer"):format(#handled, #silent)
end)

assert(notices:subscribe("recall", function(sku)
  print("taken off the shelf: " .. sku)
end, { timeout = math.huge })) -- Subscribing is a write, so it waits for a majority.
