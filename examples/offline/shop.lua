-- A shop: its till sells with or without a network. Prices and commands come down, and sales go up.
local holt = require("holt")

local node = holt.node { cluster = { name = "chain", client = true, slow_heartbeat = true } }
local prices = node:map("prices", { offline = true })
local sales = assert(node:journal("sales", {
  schema = require("sales"),
  fetch = false,
  keep = { confirmed_by = { majority = true }, time = 2 * 86400 },
}))

-- Returns what the customer pays, once the sale is on the shop's disk.
function sell(sku, quantity) -- luacheck: ignore 111
  local cents = quantity * assert(prices:get(sku), "this article has no price")
  assert(sales:emit("Sale", { sku = sku, quantity = quantity, cents = cents }))
  return cents
end

-- A command from the office: the till shows a notice. What the function returns is the command's result.
node:queue("commands." .. node.name):work(function(notice)
  print(notice)
  return "shown at " .. node.name
end)

print(([[try: holt set prices tea 250 --node office1; holt eval 'sell("tea", 2)' --node %s]]):format(node.name))
