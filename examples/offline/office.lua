-- The head office: it has the prices, counts each sale once, and knows which shops are online.
local holt = require("holt")

local node = holt.node { cluster = { name = "chain", members = 3 } }
local sales = assert(node:journal("sales", { schema = require("sales") }))
local totals = node:map("totals")
node:presence("shops", { prefix = "shop" })

sales:on("Sale", function(sale, entry)
  assert(node:txn(function(t)
    t:set(totals, entry.node, (t:get(totals, entry.node) or 0) + sale.cents)
    t:ack(entry)
  end))
end, { group = "totals" })
