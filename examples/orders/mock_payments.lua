-- A payment API to try the service with. It honours Idempotency-Key, declines more than 1,000.00, and prints what it does.
--
--   holt run examples/orders/mock_payments.lua [ADDRESS]
local holt = require "holt"

local web = holt.node { name = "payments" }:http { listen = ... or "127.0.0.1:8090" }
local charges = {} -- by key

is_holding = false -- luacheck: ignore 111 (while it is true, the API charges and does not answer)

web:post("/charges", function(request)
  local key, body = request.headers["idempotency-key"] or holt.uuid.v4(), request:json()
  if request.headers.authorization ~= "Bearer " .. (os.getenv("PAYMENTS_KEY") or "") then
    return 401, { error = "wrong key" }
  elseif body.amount > 100000 then
    return 402, { error = "declined" }
  end
  local verb = charges[key] and "repeated" or "charged"
  charges[key] = charges[key] or holt.uuid.v7()
  print(("%s %s|%d|%s"):format(verb, body.order, body.amount, charges[key]))
  while is_holding do -- luacheck: ignore 113
    holt.sleep(0.05)
  end
  return 201, { id = charges[key] }
end)

print("takes charges at " .. web.url)
