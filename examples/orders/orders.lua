-- An order service on three members. A signed webhook becomes a job; its worker stores the order in PostgreSQL and charges it
-- through a payment API. Members, database and API may fail at any moment: each accepted order is stored once and charged once.
-- README.md says how to run it.
local config = require "config"
local database = require "database"
local holt = require "holt"
local payments = require "payments"
local webhook = require "webhook"

local node = holt.node { cluster = { name = "orders", members = 3 } }

-- The job of a dead member goes to another one after 5 s. Twelve attempts take about 20 minutes; then the job is a dead letter.
local orders = node:queue("orders", { visibility = 5, timeout = 60, attempts = 12, backoff = { min = 1, max = 300 } })

local webhooks = holt.metric("orders_webhooks", "counter", { help = "Webhooks, by what became of them." })
local settled = holt.metric("orders_settled", "counter", { help = "Orders that were paid or declined." })

-- --- The worker ---------------------------------------------------------------------------------------------------

-- A job may run again from its start after any line, so each step does no harm when it is repeated.
orders:work({ workers = 4 }, function(order)
  local row, store_error = database.store(order)
  if not row then
    return nil, store_error
  elseif row.state ~= "open" then
    return -- an earlier attempt has done it all
  end

  local payment, payment_error = payments.charge(row)
  if not payment then
    return nil, payment_error
  end

  local count, settle_error = database.settle(row.id, payment.state, payment.charge)
  if not count then
    return nil, settle_error
  end
  settled:add(count, { state = payment.state })
end)

-- --- The routes ---------------------------------------------------------------------------------------------------

local web = node:http { listen = config.listen, max_body_bytes = 64 * 1024, monitor = true, token = config.admin_token }

-- The answer is 2xx only when a majority of the members has the job. After 503 the sender repeats the webhook.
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

  -- The queue remembers an id for a day. Later, the primary key of the table stops a repetition.
  local is_new, err = orders:put(order, { id = order.id })
  if is_new == nil then
    webhooks:add(1, { outcome = "failed" })
    return 503, { error = err.message }
  end
  webhooks:add(1, { outcome = is_new and "accepted" or "repeated" })
  return is_new and 202 or 200, { id = order.id }
end)

web:get("/orders/:id", function(request)
  local id = request.params.id
  if not holt.crypto.equal(request.headers.authorization, "Bearer " .. config.admin_token) then
    return 401, { error = "send the header Authorization: Bearer TOKEN" }, { ["WWW-Authenticate"] = "Bearer" }
  elseif not webhook.is_id(id) then
    return 404, { error = "no such order" }
  end

  -- The queue comes first: a job ends only after its row is settled, so an accepted order is always in one of the two.
  local job, queue_error = orders:get(id, { linearizable = true })
  if job then
    return { id = id, state = job.state == "dead" and "failed" or "pending", attempts = job.attempts, error = job.error }
  elseif queue_error then
    return 503, { error = queue_error.message }
  end

  local row, database_error = database.find(id)
  if database_error then
    return 503, { error = database_error.message }
  end
  return row and 200 or 404, row or { error = "no such order" }
end)

print(("%s takes orders at %s/webhooks/orders"):format(node.name, web.url))
