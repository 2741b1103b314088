-- The head office: it has the prices, counts each sale once, knows which shops are online, and sends them commands.
local holt = require("holt")

local node = holt.node { cluster = { name = "chain", members = 3 } }
local sales = assert(node:journal("sales", { schema = require("sales") }))
local totals = node:map("totals")
node:presence("shops", { prefix = "shop" })

sales:on("Sale", function(batch, entries)
  assert(node:txn(function(t)
    for i, sale in ipairs(batch) do
      local shop = entries[i].node
      t:set(totals, shop, (t:get(totals, shop) or 0) + sale.cents)
    end
    t:ack(entries)
  end))
end, { group = "totals", batch = 500 })

-- Sends a command to one shop, and waits for its result. A shop that is away for a minute never gets the command.
function tell(shop, notice) -- luacheck: ignore 111
  local commands, id = node:queue("commands." .. shop, { keep = 3600 }), holt.uuid.v4()
  assert(commands:put(notice, { id = id, expires = 60 }))
  return commands:result(id, { wait = 120 })
end
