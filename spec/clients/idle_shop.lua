-- The script of client_idle_spec.lua. Members are the office, and clients are shops.
-- luacheck: globals holt node sales prices totals price
holt = require("holt")
node = holt.node({ cluster = { members = 3 } })
prices, totals = node:map("prices"), node:map("totals")

local is_shop = node:status().cluster.role == "client"
sales = assert(node:journal("sales", { codec = "json", fetch = not is_shop, keep = { time = 30 * 86400 } }))

if is_shop then
  holt.go(function()
    assert(node:ready(60))
    for change in prices:watch() do
      price = change.value
    end
  end)
else
  sales:on("Sold", function() assert(totals:set("sold", (totals:get("sold") or 0) + 1)) end, { group = "totals" })
end
