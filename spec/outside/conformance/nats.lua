--- The column of NATS. The server is the nats-server of PATH; a witness with the text protocol checks what arrives.
local assert = require("luassert")
local core = require("holt.core")
local holt = require("holt")
local nats = require("spec.helper.nats")
local rows = require("spec.outside.conformance.rows")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local column = { stop = nats.stop_all }

function column.start(situation)
  local tls = situation.tls
  return nats.start(tls and ("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: %s, timeout: 20 }\nallow_non_tls: %s")
    :format(tls.certificate, tls.key, tls.authority, situation.wants_certificate == true, situation.is_tls_optional == true)
    or situation.password and ("authorization { user: ada, password: %q }"):format(situation.password))
end

function column.client(wish)
  local client = holt.nats(("nats://%s:%d"):format(wish.host, wish.port),
    { timeout = wish.timeout, tls = wish.tls, user = wish.password and "ada", password = wish.password })
  client.events:on("error", function() end)
  client.events:on("disconnected", function() end)
  return client
end

function column.use(client)
  return client:publish("used", "once", { confirm = true })
end

-- A server with this configuration refuses what `call` does with a client.
local function refusal(code, says, config, call)
  return { code = code, says = says, provoke = function()
    local server = nats.start(config)
    return call(rows.client(column, server), server)
  end }
end

local function denying(action, subject)
  return ("no_auth_user: u\nauthorization { users = [ { user: u, password: p, permissions: { %s: { deny: %q } } } ] }")
    :format(action, subject)
end

local function subscribing(subject, queue)
  return function(client)
    assert(client:subscribe(subject, print, { queue = queue }))
    return client:flush()
  end
end

-- A real server sends these errors only to a client that is broken, slow or out of date. So a mock answers a message with the error.
local function mocked(code, words)
  return { code = code, says = words, provoke = function()
    local listener = rows.keep(assert(core.listen("127.0.0.1:0")))
    local client, cause = rows.client(column, { port = tonumber(listener:address():match("%d+$")) }), nil
    client.events:on("disconnected", function(err) cause = err end)
    local using = holt.go(column.use, client)
    local stream = rows.keep(assert(listener:accept(waiting.timeout)))
    stream:write('INFO {"proto":1,"max_payload":100}\r\n')
    for _, step in ipairs({ { "^PING", "PONG" }, { "^PUB", ("-ERR '%s'"):format(words) } }) do
      repeat until assert(stream:read_line(waiting.timeout)):find(step[1])
      stream:write(step[2] .. "\r\n")
    end
    stream:close()
    local _, ok, err = using:join()
    assert.equal("unknown", err.code)
    return ok, test.wait_until("the event", function() return cause end)
  end }
end

column.refusals = {
  ["a message to a forbidden subject"] = refusal("permission", '"used"', denying("publish", "used"), column.use),
  ["a request to a forbidden subject"] = refusal("permission", '"ask"', denying("publish", "ask"), function(client)
    return client:request("ask")
  end),
  ["a reserved reply subject"] = refusal("permission", "Reply", "", function(client)
    return client:publish("a", "", { reply = "$JS.ACK.a", confirm = true })
  end),
  ["a forbidden subscription"] = refusal("permission", '"a"', denying("subscribe", "a"), subscribing("a")),
  ["a forbidden queue group"] = refusal("permission", '"q"', denying("subscribe", "a q"), subscribing("a", "q")),
  ["a request with a forbidden inbox"] = refusal("permission", "_INBOX", denying("subscribe", "_INBOX.>"), function(client)
    assert(column.use(client) and client:flush())
    return client:request("ask")
  end),
  ["a request that nobody serves"] = refusal("no_responder", "'ask'", "", function(client) return client:request("ask") end),
  ["a client above max_connections"] = refusal("limit", "maximum connections", "max_connections: 1", function(_, server)
    server:witness()
    local client = rows.client(column, server, { timeout = waiting.scaled(0.3) })
    return nil, test.wait_until("the refusal", function()
      local ok, err = column.use(client)
      assert.is_nil(ok)
      return err.code == "limit" and err
    end)
  end),
  ["a subscription above max_subscriptions"] = refusal("limit", "'a'", "max_subscriptions: 1", subscribing("a")),
  ["a subscription above max_control_line"] = refusal("too_large", "max_control_line", "max_control_line: 512",
    subscribing(("a"):rep(600))),
  ["a message above max_control_line"] = refusal("unknown", "max_control_line", "max_control_line: 512", function(client)
    return client:publish(("a"):rep(600), "", { confirm = true })
  end),
}

for words, code in pairs({
  ["Unknown Protocol Operation"] = "protocol", ["Parser Error"] = "protocol", ["Invalid Client Protocol"] = "protocol",
  ["Attempted To Connect To Route Port"] = "protocol", ["Secure Connection - TLS Required"] = "needs_tls",
  ["Authorization Violation"] = "permission", ["User Authentication Expired"] = "permission",
  ["User Authentication Revoked"] = "permission", ["Account Authentication Expired"] = "permission",
  ["Authentication Timeout"] = "timeout", ["Slow Consumer"] = "buffer_full", ["Maximum Payload Violation"] = "too_large",
  ["Invalid Subject"] = "invalid", ["maximum account active connections exceeded"] = "limit", ["Stale Connection"] = "connection_reset",
}) do
  column.refusals[("-ERR '%s'"):format(words)] = mocked(code, words)
end

local function payload_limit(headers, header_bytes)
  return { code = "too_large", prepare = function()
    local server = nats.start("max_payload: 1000")
    local client, witness = rows.client(column, server), server:witness():subscribe("a")
    return 1000 - header_bytes, function(bytes)
      local ok, err = client:publish("a", ("x"):rep(bytes), { headers = headers, confirm = true })
      assert.same({ ok and ("x"):rep(bytes) }, witness:payloads())
      witness.got = {}
      return ok, err
    end
  end }
end

column.limits = {
  ["max_payload"] = payload_limit(nil, 0),
  ["max_payload, with headers"] = payload_limit({ A = "1" }, #"NATS/1.0\r\nA: 1\r\n\r\n"),
}

column.capabilities = {
  ["headers, for a message"] = refusal("unsupported", "headers", "no_header_support: true", function(client)
    local plain = holt.go(column.use, client)
    local ok, err = client:publish("used", "", { headers = { A = "1" }, confirm = true })
    assert.same({ true, true }, { plain:join() })
    return ok, err
  end),
  ["headers, for a request"] = refusal("unsupported", "headers", "no_header_support: true", function(client)
    return client:request("ask", "", { headers = { A = "1" } })
  end),
  ["TLS"] = refusal("no_tls", "TLS", "", function(_, server) return column.use(rows.client(column, server, { tls = true })) end),
}

function column.primaries()
  local old, new = nats.start(), nats.start()
  local witness = new:witness():subscribe("used")
  return holt.nats({ url = { old.url, new.url }, timeout = waiting.timeout }), function() old:kill() end, function()
    return witness:payloads()[1] == "once"
  end
end

function column.slow_handler()
  local server, got = nats.start(("ping_interval: '%dms'\nping_max: 2"):format(waiting.scaled(0.4) * 1000 // 1)), {}
  local client = holt.nats(server.url, { keepalive = waiting.scaled(0.5), timeout = waiting.timeout })
  return client, function()
    client:subscribe("slow", function(payload)
      holt.sleep(payload == "1" and waiting.scaled(2) or 0)
      got[#got + 1] = payload
    end)
    assert(client:publish("slow", "1") and client:publish("slow", "2"))
    test.wait_until("both are handled", function() return got[2] end)
    assert.same({ "1", "2" }, got)
  end
end

return column
