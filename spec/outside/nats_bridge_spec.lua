-- node:bridge to a real nats-server: events and requests. A witness with the text protocol stands on the other side.
-- Tags: server nats
local nats = require("spec.helper.nats")
local test = require("holt.test")

local function start(server, name, code, peers)
  local node = test.start { name = name, connect = peers, script = ([[
    holt = require "holt"
    node, nats, got = holt.node {}, holt.nats(%q), {}
    %s
    assert(nats:flush())
    is_ready = true]]):format(server.url, code) }
  node:wait_for("is_ready")
  return node
end

after_each(nats.stop_all)

describe("a bridge to NATS", function()
  it("carries events both ways, once, though two linked nodes import what one of them exports", function()
    local server = nats.start()
    local witness = server:witness():subscribe("t.>")
    local a = start(server, "a", 'bridge = node:bridge(nats, { import = "t.>", export = "t.>", group = "g" })')
    local b = start(server, "b", [[bridge = node:bridge(nats, { import = "t.>", group = "g" })
      node:on("t.>", function(value) got[#got + 1] = value.n end)]], { a })
    b:wait_links(1)
    b:eval("node:flush()")
    a:eval("node:flush()")
    a:eval("for n = 1, 20 do node:emit('t.out', { n = n }) end")
    for n = 21, 40 do
      witness:publish("t.in", ('{"n":%d}'):format(n))
    end
    test.wait_until("all have come back or in", function()
      local first, second = a:eval("bridge:status()"), b:eval("bridge:status()")
      return first.echoes + second.echoes == 20 and first.imported + second.imported == 20
    end)
    b:wait_for("#got >= 40")
    test.settle()
    a:eval("assert(nats:flush())")
    local expected, payloads, heard = {}, witness:payloads(), b:eval("got")
    table.sort(heard)
    table.sort(payloads, function(x, y) return tonumber(x:match("%d+")) < tonumber(y:match("%d+")) end)
    for n = 1, 40 do
      expected[n] = ('{"n":%d}'):format(n)
      assert.equal(n, heard[n])
    end
    assert.same({ expected, 40 }, { payloads, #heard })
  end)

  it("carries requests both ways, with their errors", function()
    test.expect_error("'tax' answered with an error")
    test.expect_error("no subscriber serves 'void'")
    local server = nats.start()
    local a = start(server, "a", [[node:bridge(nats, { import_requests = { ["shop.*"] = "*" }, export_requests = { "tax", "void" } })]])
    local b = start(server, "b", [[
      node:serve("price", function(request) return { cents = 3 * request.count } end)
      node:serve("buy", function() return nil, "sold out" end)
      node:serve("book", function() return false, { left = 0 } end)
      node:serve("count", function() return ("a"):gsub("a", "b") end)
      node:serve("broken", function() error("out of\nstock", 0) end)]], { a })
    a:wait_for("node:call('price', { count = 1 })")
    local witness = server:witness()
    assert.equal('{"cents":6}', witness:request("shop.price", '{"count":2}').payload)
    assert.matches("Error: [^\r]*out of stock", witness:request("shop.broken", "").headers)
    assert.matches("Error: sold out\r", witness:request("shop.buy", "").headers)
    assert.matches("Error: [^\r]*left", witness:request("shop.book", "").headers)
    assert.equal('"b"', witness:request("shop.count", "").payload)
    assert.matches("Code: 400", witness:request("shop.price", "{").headers)
    assert.matches("Status: 503", witness:request("shop.absent", "").headers)
    assert.equal("no_responder", b:eval("select(2, nats:request('shop.absent')).code"))

    local responder = server:witness():subscribe("tax")
    b:eval("holt.go(function() got = { node:call('tax', { 'DE' }), select(2, node:call('tax')) } end)")
    assert.equal('["DE"]', responder:await(1)[1].payload)
    responder:publish(responder.got[1].reply, "19")
    responder:publish(responder:await(2)[2].reply, "", nil, "Nats-Service-Error: which country\r\n")
    assert.same({ 19, "remote_error" }, { b:wait_for("got[1]"), b:eval("got[2].code") })
    assert.matches("which country", b:eval("got[2].remote.message"))
    assert.same({ "no_responder", false }, { b:eval("local _, err = node:call('void') return err.code, err.may_have_run") })
    assert.matches("has a wildcard", a:eval("select(2, pcall(node.bridge, node, nats, { export_requests = 'a.*' }))"))
  end)

  it("skips the heartbeats of a push consumer, and counts each message that it cannot import", function()
    local server = nats.start('jetstream { store_dir: "FOLDER" }')
    local a = start(server, "a", [[
      node:on("pushed.*", function(value) got[#got + 1] = value or "empty" end)
      events = node:bridge(nats, { import = "pushed.events" })
      requests = node:bridge(nats, { import_requests = "pushed.requests" })]])
    local witness, beats = server:witness(), server:witness():subscribe("pushed.*")
    witness:api("STREAM.CREATE.ORDERS", { name = "ORDERS", subjects = { "orders.>" } })
    for name, group in pairs { events = "", requests = "holt" } do
      witness:api("CONSUMER.DURABLE.CREATE.ORDERS." .. name, { stream_name = "ORDERS",
        config = { durable_name = name, deliver_subject = "pushed." .. name, deliver_group = group, ack_policy = "explicit",
          ack_wait = 3600 * 1000000000, idle_heartbeat = group == "" and 100000000 or nil } })
    end
    beats:await(2)
    witness:request("orders.new", "7")
    a:wait_for("events:status().dropped == 1 and requests:status().dropped == 1")
    assert.matches("push consumers", a:eval("events:status().last_error.message"))
    assert.equal(1, witness:api("CONSUMER.INFO.ORDERS.requests").num_ack_pending)
    witness:publish("pushed.requests", "8")
    witness:publish("pushed.events", "", nil, "Status: 200\r\n")
    witness:publish("pushed.events", "9")
    a:wait_for("got[#got] == 9 and requests:status().dropped == 2")
    assert.same({ "empty", 9 }, (a:eval("got")))
  end)

  it("lets no request circle", function()
    local server = nats.start()
    local a = start(server, "a", 'bridge = node:bridge(nats, { import_requests = "x", export_requests = "x", group = "a" })')
    local b = start(server, "b", 'bridge = node:bridge(nats, { import_requests = "x", group = "b" })', { a })
    b:wait_links(1)
    local responder = server:witness():subscribe("x")
    b:eval("holt.go(function() got[1] = node:call('x', 1, { timeout = 3600 }) end)")
    responder:await(1)
    a:wait_for("bridge:status().echoes == 1")
    b:wait_for("bridge:status().echoes == 1")
    responder:publish(responder.got[1].reply, "2")
    assert.same({ 2, { "1" } }, { b:wait_for("got[1]"), responder:payloads() })
  end)
end)
