-- Tags: postgres
local test = require "holt.test"

local function options(more)
  more.topology = "examples/orders/topology.lua"
  more.env = { DATABASE_URL = "postgres://orders@db/orders", PAYMENTS_URL = "https://pay.example",
    WEBHOOK_SECRET = "secret", PAYMENTS_KEY = "key", ADMIN_TOKEN = "admin" }
  return more
end

-- The statements of database.lua; the stand-in itself has the outbox. A write takes effect when its transaction commits.
local function stand_in_for_database(s, rows)
  return s:stand_in("postgres://db", function(sql, values, on_commit)
    local id = values[1]
    if sql:find("^insert into orders .* on conflict %(id%) do nothing") then
      local row = { id = id, customer = values[2], total = values[3], state = "open" }
      on_commit(function() rows[id] = rows[id] or row end)
      return rows[id] and 0 or 1
    elseif sql:find("^insert into order_items") then
      on_commit(function() rows[id].sku = values[3] end)
      return 1
    elseif sql:find("^update orders") then
      if rows[id].state ~= "open" then
        return 0
      end
      on_commit(function() rows[id].state, rows[id].charge = values[2], values[3] end)
      return 1
    elseif sql:find("^insert into payment_runs") then
      on_commit(function() rows[id].archived = values[3].result end)
      return 1
    end
    assert(sql:find("^select .* from orders where id"), "the stand-in does not know: " .. sql)
    return { rows[id] }
  end)
end

-- A request with a known key gets the first result; any other one is a charge.
local function stand_in_for_payments(s, rows, charged)
  local by_key = {}
  return s:stand_in("https://pay.example", function(request)
    local key, body = request.headers["idempotency-key"] or {}, request:json()
    assert(rows[body.order], body.order .. " is charged before it is stored")
    if not by_key[key] then
      assert(not charged[body.order], body.order .. " is charged twice")
      by_key[key], charged[body.order] = { id = "charge-" .. body.order }, body.amount
    end
    return 201, by_key[key]
  end)
end

-- The shop signs by its own clock, and tries the members until one accepts the order.
local function send(s, id, price)
  local body = ('{"id":"%s","customer":"ada","items":[{"sku":"pear","quantity":2,"price":%d}]}'):format(id, price)
  repeat
    s:run(0.5)
    local headers = s:eval("outside", function()
      local stamp = tostring(os.time())
      return { ["Webhook-Timestamp"] = stamp,
        ["Webhook-Signature"] = require("holt").crypto.hmac("sha256", "secret", stamp .. "." .. body, "hex") }
    end)
    local response = s:request(s:random(3), "/webhooks/orders", { body = body, headers = headers, timeout = 2 })
  until response and response.ok
end

local function status(s, id)
  local response = s:request(s:random(3), "/orders/" .. id, { headers = { Authorization = "Bearer admin" }, timeout = 2 })
  assert(not response or response.status ~= 404, id .. " was accepted, and is not found")
  return response and response:json() or {}
end

local function each_order_once(s)
  local rows, charged = {}, {}
  stand_in_for_database(s, rows)
  stand_in_for_payments(s, rows, charged)
  s:at(40, s.calm)
  for i = 1, 15 do
    send(s, "o" .. i, i)
    local earlier = s:random(i)
    send(s, "o" .. earlier, earlier) -- a webhook comes again
    status(s, "o" .. earlier)
  end
  s:calm()
  for i = 1, 15 do
    local id = "o" .. i
    s:wait_until(id .. " is archived", function() return rows[id].archived end, { timeout = 600 })
    assert.same({ id = id, customer = "ada", sku = "pear", total = 2 * i, state = "paid", charge = "charge-" .. id, archived = "paid" },
      rows[id])
    assert.equal(2 * i, charged[id])
  end
end

test.sim("an order that fails twelve times is stuck, and is paid after a retry #slow", options { seeds = 1 }, function(s)
  local rows, charged = {}, {}
  stand_in_for_database(s, rows)
  local api = stand_in_for_payments(s, rows, charged)
  s:ready()
  api:stop()
  send(s, "late", 50)
  s:run(30 * 60)
  local failed = status(s, "late")
  assert.same({ "failed", 12 }, { failed.state, failed.attempts })
  assert.matches("connection refused", failed.error)

  api:start()
  assert.equal(1, s:eval("o1", "node:workflow('payment'):retry()"))
  s:run(2)
  assert.same({ "paid", 100 }, { status(s, "late").state, charged.late })
end)

test.sim("one member accepts an order while the others are away, and it is paid when they return #slow", options { seeds = 1 }, function(s)
  local rows, charged = {}, {}
  stand_in_for_database(s, rows)
  stand_in_for_payments(s, rows, charged)
  s:ready()
  s:crash("o1")
  s:crash("o2")
  send(s, "alone", 50)
  assert.same({}, charged)
  s:restart("o1")
  s:eventually("it is charged", function() return charged.alone == 100 end)
end)

test.sim("each accepted order is stored once and charged once", options { faults = "all", seeds = 5 }, each_order_once)

it("without the idempotency key, the simulation finds an order that is charged twice #slow", function()
  local function forget_the_key()
    local http = require("holt").http
    local request = http.request
    function http.request(url, given)
      given.headers["Idempotency-Key"] = nil
      return request(url, given)
    end
  end
  local report = test.sim.run(options { faults = { "lost_answer", every = 1 }, seeds = 10, setup = forget_the_key }, each_order_once)
  assert.matches("o%d+ is charged twice", report.failure and report.failure.message or "no seed fails")
end)
