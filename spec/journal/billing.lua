-- The script of journal_group_spec.lua.
-- luacheck: globals holt node log busy billed open emit written
holt = require("holt")
node = holt.node({})
busy, billed = busy or 0, billed or 0
local where, seconds, keep = arg[1], tonumber(arg[2]), tonumber(arg[3])

local function bill(order)
  busy = busy + 1
  local ending <close> = setmetatable({}, { __close = function() busy = busy - 1 end }) -- luacheck: ignore 211
  if seconds > 0 then
    holt.sleep(seconds)
  end
  billed = billed + 1
  print("billed " .. order.n)
end

function open()
  log = assert(node:journal("shop", { codec = "json", keep = keep and { entries = keep } }))
  if where == "top" then
    assert(log:on("Order", bill, { group = "billing" }))
  end
end

function emit(from, to)
  for first = from, to, 100 do
    local batch = {}
    for n = first, math.min(first + 99, to) do
      batch[#batch + 1] = function() log:emit("Order", { n = n }) end
    end
    holt.all(batch)
  end
  return true
end

function written()
  local list = {}
  for entry in log:read({ filter = "Order" }) do
    list[#list + 1] = entry.payload.n
  end
  return list
end

open()
if where == "leader" then
  node:on_leader(function()
    assert(log:on("Order", bill, { group = "billing" }))
  end)
end
