-- An order service on three members. A signed webhook stores an order in PostgreSQL, and the same transaction starts the workflow that
-- charges it through a payment API. Members, database and API may fail at any moment: each accepted order is charged once.
-- README.md says how to run it.
local config = require "config"
local database = require "database"
local holt = require "holt"
local payments = require "payments"
local webhook = require "webhook"

local node = holt.node { cluster = { name = "orders", members = 3 } }

local webhooks = holt.metric("orders_webhooks", "counter", { help = "Webhooks, by what became of them." })
local settled = holt.metric("orders_settled", "counter", { help = "Orders that were paid or declined." })

-- --- The payments -------------------------------------------------------------------------------------------------

-- One member at a time relays what transactions have committed with holt.start.
node:outbox(database.client)

-- The run of a dead member goes to another one after 5 s. Twelve attempts of a step take about 20 minutes; then the run is stuck.
local PAYMENT = { visibility = 5, timeout = 60, attempts = 12, backoff = { min = 1, max = 300 }, workers = 4, archive = "payment-runs" }

local payment = node:workflow("payment", PAYMENT, function(w, order)
  local outcome = w:step("charge", function(step)
    return payments.charge(order, step.key)
  end)
  w:step("settle", function()
    local count, err = database.settle(order.id, outcome.state, outcome.charge)
    settled:add(count or 0, { state = outcome.state })
    return count, err
  end)
  return outcome.state
end)

-- The cluster forgets an ended run after a day. The database keeps it.
node:queue("payment-runs"):work(database.archive)

-- --- The routes ---------------------------------------------------------------------------------------------------

local web = node:http { listen = config.listen, max_body_bytes = 64 * 1024, monitor = true, token = config.admin_token }

-- The text of an error names the database's address and constraints, so only the log gets it.
local function unavailable(err)
  holt.log.warn("the database has failed: " .. tostring(err))
  return 503, { error = "try again later" }
end

-- The answer is 2xx only when the database has committed the order. After 503 the sender repeats the webhook.
web:post("/webhooks/orders", function(request)
  local is_signed, why = webhook.verify(request, config.webhook_secret)
  if not is_signed then
    webhooks:add(1, { outcome = "unsigned" })
    return 401, { error = why }
  end

  local order, problem = webhook.order(request.body)
  if not order then
    webhooks:add(1, { outcome = "invalid" })
    return 400, { error = problem }
  end

  local outcome, err = database.place(order)
  webhooks:add(1, { outcome = outcome or "failed" })
  if not outcome then
    return unavailable(err)
  end
  return outcome == "accepted" and 202 or 200, { id = order.id }
end)

web:get("/orders/:id", function(request)
  local id = request.params.id
  if not holt.crypto.equal(request.headers.authorization, "Bearer " .. config.admin_token) then
    return 401, { error = "send the header Authorization: Bearer TOKEN" }, { ["WWW-Authenticate"] = "Bearer" }
  elseif not webhook.is_id(id) then
    return 404, { error = "no such order" }
  end

  local row, database_error = database.find(id)
  if database_error then
    return unavailable(database_error)
  elseif not row then
    return 404, { error = "no such order" }
  elseif row.state ~= "open" then
    return row
  end

  local run = payment:get(id) or {} -- The relay has not started it yet.
  return { id = id, state = run.state == "stuck" and "failed" or "pending", attempts = run.attempts, error = run.error }
end)

print(("%s takes orders at %s/webhooks/orders"):format(node.name, web.url))
local SAMPLE = '{"id":"A-1","customer":"ada","items":[{"sku":"pear","quantity":3,"price":120}]}'
print(("try: examples/orders/send.sh %s/webhooks/orders '%s'"):format(web.url, SAMPLE))
