-- A bank and a mail service to try the booking with. They print what they do, once for each key. The card 0000 is declined.
local holt = require "holt"

local web = holt.node {}:http { listen = os.getenv("SERVICES") or "127.0.0.1:8090" }
local balances, is_refunded = {}, {} -- by booking
local is_charged, is_sent = {}, {} -- by key

web:post("/charges", function(request)
  local key, charge = request.headers["idempotency-key"], request:json()
  if charge.card == "0000" then
    return 402
  elseif not is_charged[key] and not is_refunded[charge.booking] then
    is_charged[key] = true
    balances[charge.booking] = (balances[charge.booking] or 0) + charge.amount
    print(("charged %d for %s"):format(charge.amount, charge.booking))
  end
  return 201
end)

web:post("/refunds", function(request)
  local booking = request:json().booking
  if balances[booking] then
    print(("refunded %d for %s"):format(balances[booking], booking))
  end
  balances[booking], is_refunded[booking] = nil, true -- a charge that comes late does nothing
  return 201
end)

web:post("/letters", function(request)
  local key, letter = request.headers["idempotency-key"], request:json()
  if not is_sent[key] then
    is_sent[key] = true
    print(("mailed to %s: %s"):format(letter.to, letter.text))
  end
  return 201
end)

print([[try:
  holt workflow start booking b-17 '{"card":"4242","passengers":[{"email":"ada@example.com","seat":"12A"}]}' --node b1
  holt workflow signal booking b-17 approved --node b2]])
