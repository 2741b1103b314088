-- Double processing: a job whose worker dies before the acknowledgement is delivered again.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local invoices, paid = node:queue("invoices", { visibility = 2 }), node:map("paid")

holt.every(1, function() invoices:put(math.random(1 << 40)) end)

invoices:work(function(invoice)
  local pay = is_fixed and paid.insert or paid.set
  local is_paid, before = pay(paid, invoice, true)
  assert(not (is_paid and before), "an invoice was paid twice")
  holt.sleep(0.2) -- the receipt is sent
end)
