-- Tags: server postgres
local holt = require "holt"
local postgres = require "spec.helper.postgres"
local test = require "holt.test"

test.pedantic()

local SECRET, ADMIN = "the shop's secret", { headers = { Authorization = "Bearer admin" } }

describe("the orders example", function()
  local server, api, members, urls

  after_each(postgres.stop_all)

  before_each(function()
    server = postgres.start()
    local outbox = test.holt("outbox", "sql")
    assert.equal(0, outbox:wait())
    server:psql(assert(holt.file.read("examples/orders/schema.sql")) .. outbox:output("stdout"))
    server:psql("grant usage on schema holt to guarded; grant all on all tables in schema public, holt to guarded")
    api = test.run("examples/orders/mock_payments.lua", { name = "payments", args = { "127.0.0.1:0" }, env = { PAYMENTS_KEY = "key" } })
    local topology = dofile("examples/orders/topology.lua")
    topology.script, urls = "examples/orders/orders.lua", {}
    for i, member in ipairs(topology.nodes) do
      member.env.ORDERS_LISTEN, member.options.data = "127.0.0.1:" .. test.free_port(), test.folder() .. "/" .. member.name
      urls[i] = "http://" .. member.env.ORDERS_LISTEN
    end
    members = test.up(topology, { env = {
      DATABASE_URL = server.url:gsub("holt@", "guarded@"),
      DATABASE_PASSWORD_FILE = test.write("password", postgres.PASSWORD .. "\n"),
      WEBHOOK_SECRET_FILE = test.write("secret", SECRET .. "\n"),
      PAYMENTS_URL = api:wait_output("takes charges at (%S+)"),
      PAYMENTS_KEY = "key",
      ADMIN_TOKEN = "admin",
    } })
    members:wait_output("takes orders")
  end)

  local function order(id, price)
    return ('{"id":"%s","customer":"ada","items":[{"sku":"pear","quantity":2,"price":%s},{"sku":"bag","quantity":1,"price":5}]}')
      :format(id, price)
  end

  local function signed(body, stamp, secret)
    stamp = tostring(stamp or os.time())
    local signature = holt.crypto.hmac("sha256", secret or SECRET, stamp .. "." .. body, "hex")
    return { body = body, headers = { ["Webhook-Timestamp"] = stamp, ["Webhook-Signature"] = signature } }
  end

  local function post(member, options)
    local response = holt.http.request(urls[member] .. "/webhooks/orders", options)
    return response and response.status
  end

  local function wait_state(id, state)
    return test.wait_until(("%s is %s"):format(id, state), function()
      local found = assert(holt.http.request(urls[2] .. "/orders/" .. id, ADMIN)):json()
      return found.state == state and found
    end)
  end

  local function wait_archived(count)
    test.wait_until(count .. " runs are archived", function()
      return server:psql("select count(*) from payment_runs") == tostring(count)
    end, { timeout = 60 })
  end

  local function charges()
    local lines = {}
    for line in api:output():gmatch("charged (%S+)") do
      lines[#lines + 1] = line
    end
    table.sort(lines)
    return lines
  end

  it("takes only signed, recent and valid orders, takes each once, and tells what became of them", function()
    local changed, renewed = signed(order("bad", 1)), signed(order("bad", 1), os.time() - 400)
    changed.body, renewed.headers["Webhook-Timestamp"] = order("bad", 2), tostring(os.time())
    for _, options in ipairs { changed, renewed, { body = order("bad", 1) }, signed(order("bad", 1), nil, "guess"),
      signed(order("bad", 1), os.time() - 400), signed(order("bad", 1), os.time() + 400), signed(order("bad", 1), "soon") } do
      assert.equal(401, post(1, options))
    end
    for _, body in ipairs { "{", "null", "[]", order("a\\u0000", 1), order("bad", -1), order("bad", 1.5), order("bad", math.maxinteger),
      '{"id":"bad","customer":"ada","items":[]}', '{"id":"bad","customer":"ada","items":[null]}' } do
      assert.equal(400, post(1, signed(body)), body)
    end

    local shop = test.program { "examples/orders/send.sh", urls[1] .. "/webhooks/orders", order("A-1", 120),
      env = { WEBHOOK_SECRET = SECRET } }
    shop:wait_output('{"id":"A%-1"}%s+202')
    assert.same({ 200, 202 }, { post(3, signed(order("A-1", 999))), post(1, signed(order("A-2", 60000))) })
    local paid = wait_state("A-1", "paid")
    wait_state("A-2", "declined")
    assert.same({ "A-1|245|" .. paid.charge }, charges())
    assert.equal("A-1|245|paid\nA-2|120005|declined", server:psql("select id, total, state from orders order by id"))

    assert.equal("1|pear|2|120\n2|bag|1|5",
      server:psql("select position, sku, quantity, price from order_items where order_id = 'A-1' order by position"))
    assert.not_matches("repeated", api:output())

    wait_archived(2)
    assert.equal(("A-1|done|paid|%s\nA-2|done|declined|"):format(paid.charge),
      server:psql("select order_id, run->>'state', run->>'result', run#>>'{steps,0,value,charge}' from payment_runs order by order_id"))

    local function get(path, options) return assert(holt.http.request(urls[1] .. path, options)) end
    assert.same({ 401, 401, 404 }, { get("/orders/A-1").status, get("/metrics").status, get("/orders/bad", ADMIN).status })
    local metrics = get("/metrics", ADMIN).body
    for outcome, count in pairs { unsigned = 7, invalid = 9, accepted = 2 } do
      assert.matches(('orders_webhooks_total{[^}]*outcome="%s"[^}]*} %d\n'):format(outcome, count), metrics)
    end
  end)

  it("stores and charges each order once while the leader and the database are killed under load", function()
    local WORKERS, sent, last = 12, 0, math.huge
    local shop = holt.go(function()
      while sent < last do
        local i = sent + 1
        local member = i
        repeat -- as a shop does, until a member has accepted it
          member = member % 3 + 1
          holt.sleep(0.02)
        until (post(member, signed(order(("o%05d"):format(i), i))) or 500) < 300
        sent = i
      end
    end)

    -- The worst moment: each worker has charged an order, and has not recorded that.
    test.wait_until("the first orders are charged", function() return #charges() >= 20 end)
    api:eval("is_holding = true print('holds its answers')")
    test.wait_until("each worker waits for the API", function()
      return select(2, (api:output():match("holds its answers.*") or ""):gsub("charged", "")) >= WORKERS
    end)
    local leader = members[members.o1:wait_for("node:leader()")]
    leader:kill()
    server:kill()
    api:eval("is_holding = false")
    server:restart()
    leader:restart()
    last = sent + 30

    assert(shop:join { timeout = 60 })
    wait_archived(last)
    assert.matches("repeated", api:output())
    local expected = {}
    for i = 1, last do
      expected[i] = ("o%05d|%d|paid|2|%d"):format(i, 2 * i + 5, 2 * i + 5)
    end
    assert.equal(table.concat(expected, "\n"), server:psql [[
      select id, total, state, count(*), sum(quantity * price) from orders join order_items on order_id = id group by id order by id]])
    assert.equal(table.concat(charges(), "\n"), server:psql("select id, total, charge from orders order by id"))
  end)
end)
