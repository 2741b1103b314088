-- holt.nats against a real nats-server. A witness with the text protocol checks what crosses the server.
-- Tags: server nats asan
local core = require("holt.core")
local holt = require("holt")
local keys = require("spec.helper.keys")
local nats = require("spec.helper.nats")
local saved = require("spec.helper.saved")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local PATIENCE = waiting.timeout
local opened = {}

-- A client, with the errors that it tells.
local function connect(url, options)
  local client, told = holt.nats(url, options), {}
  client.events:on("error", function(err) told[#told + 1] = err end)
  client.events:on("disconnected", function() end)
  opened[#opened + 1] = client
  return client, told
end

local function code_of(ok, err)
  assert.is_nil(ok)
  return err.code, err.message
end

local function wait(what, check)
  return test.wait_until(what, check)
end

local function numbers(first, last)
  local list = {}
  for n = first, last do
    list[#list + 1] = tostring(n)
  end
  return list
end

after_each(function()
  for i = #opened, 1, -1 do
    table.remove(opened, i):close()
  end
  nats.stop_all()
end)

describe("a NATS client", function()
  it("counts the messages that an exit drops", function()
    local source = "local holt = require 'holt' local nats = holt.nats(%q) assert(nats:publish('a', '', { confirm = true })) "
      .. "assert(nats:publish('a', '1') and nats:publish('a', '2')) %s"
    local url = nats.start().url
    for _, exit in ipairs({ "os.exit(0)", "holt.exit(0)", "nats:close() os.exit(0)" }) do
      local program = test.holt("run", test.write("exit.lua", source:format(url, exit)))
      assert.equal(0, (program:wait()))
      assert.equal(not exit:find("close") and "2" or nil, program:output("stderr"):match("(%d+) published messages may be lost"))
    end
  end)

  it("does not count answered requests at an exit", function()
    local url = nats.start().url
    local responder = connect(url)
    assert(responder:subscribe("ask", function(_, message) message:respond("yes") end) and responder:flush())
    local source = "local nats = require('holt').nats(%q) for _ = 1, 20 do assert(nats:request('ask', '')) end os.exit(0)"
    local program = test.holt("run", test.write("exit.lua", source:format(url)))
    assert.equal(0, (program:wait()))
    assert.equal("", program:output("stderr"))
  end)

  it("publishes bytes and headers in order, and receives them", function()
    local server = nats.start()
    local witness, client, got = server:witness():subscribe("out.>"), connect(server.url), {}
    local subscription = client:subscribe("in.*", function(payload, message) got[#got + 1] = { payload, message } end)
    for n = 1, 20000 do
      assert(client:publish("out.n", tostring(n)))
    end
    assert(client:flush(PATIENCE))
    assert.same(numbers(1, 20000), witness:payloads())
    assert(client:publish("out.h", "a\0\r\nb", { headers = { Tag = { "x", "y" } }, reply = "back", confirm = true }))
    assert.same({ subject = "out.h", reply = "back", headers = "NATS/1.0\r\nTag: x\r\nTag: y\r\n\r\n", payload = "a\0\r\nb" },
      witness:sync()[20001])
    witness:publish("in.a", "")
    witness:publish("in.b", "c\0d", "out.answer", "One: 1\r\nTwo: a\r\nTwo: b\r\nTwo: c\r\n")
    wait("two messages", function() return got[2] end)
    assert.same({ "", { subject = "in.a", payload = "" } }, got[1])
    assert.same({ subject = "in.b", payload = "c\0d", reply = "out.answer", headers = { One = "1", Two = { "a", "b", "c" } } }, got[2][2])
    assert(got[2][2]:respond("thanks"))
    assert.equal("thanks", witness:await(20002)[20002].payload)
    assert.same({ true, false }, { subscription:close(), subscription:close() })
    assert(client:flush())
    assert.matches("503", witness:request("in.a", "").headers)
  end)

  it("keeps the order of a long backlog", function()
    local server, gate, got = nats.start(), core.gate(), {}
    local client = connect(server.url)
    client:subscribe("n", function(payload) got[#got + 1] = gate:wait() and payload end)
    for n = 1, 30000 do
      assert(client:publish("n", tostring(n)))
    end
    assert(client:flush(PATIENCE))
    gate:open()
    wait("all messages", function() return got[30000] end)
    assert.same(numbers(1, 30000), got)
  end)

  it("shares a queue group, and runs as many handlers at once as it is asked to", function()
    local server, got, running, most = nats.start(), {}, 0, 0
    for _ = 1, 2 do
      local client = connect(server.url)
      client:subscribe("jobs", function(payload)
        running = running + 1
        most = math.max(most, running)
        wait("six at once", function() return most >= 6 end)
        running, got[#got + 1] = running - 1, tonumber(payload)
      end, { queue = "workers", concurrency = 3 })
      assert(client:flush())
    end
    local witness = server:witness()
    for n = 1, 100 do
      witness:publish("jobs", tostring(n))
    end
    wait("all jobs", function() return got[100] end)
    table.sort(got)
    assert.same({ table.concat(numbers(1, 100), " "), 6 }, { table.concat(got, " "), most })
  end)

  it("asks and answers: a reply, an error, no responder, no reply", function()
    test.expect_error("planted")
    local server = nats.start()
    local client, told = connect(server.url)
    local witness = server:witness():subscribe("ask")
    local asking = holt.go(client.request, client, "ask", "question")
    witness:publish(witness:await(1)[1].reply, "answer", nil, "Tag: t\r\n")
    local _, payload, reply = asking:join()
    assert.same({ "question", "answer", { Tag = "t" } }, { witness.got[1].payload, payload, reply.headers })
    asking = holt.go(client.request, client, "ask")
    witness:publish(witness:await(2)[2].reply, "", nil, "Nats-Service-Error: no stock\r\nNats-Service-Error-Code: 409\r\n")
    local err = select(3, asking:join())
    assert.same({ "remote_error", 409, "no stock" }, { err.code, err.status, err.message:match("no stock") })
    assert.equal("no_responder", (code_of(client:request("nobody", ""))))
    assert.equal("unknown", (code_of(client:request("ask", "", { timeout = 2 }))))
    client:subscribe("twice", function(text, message) message:respond(assert(tonumber(text), "planted") * 2 .. "") end)
    assert(client:publish("twice", "x"))
    assert.equal("42", (client:request("twice", "21")))
    assert.matches("planted", told[1].message)
  end)

  it("refuses what would break the protocol, and what the server would not take", function()
    local server = nats.start("max_payload: 1000")
    local client, told = connect(server.url)
    for _, subject in ipairs({ "", "a b", "a\r\nPUB b 0", "a..b", ".a", "a.", "a.*", ">", "a\0", ("a"):rep(1025) }) do
      assert.error_matches(function() client:publish(subject, "") end, "nats:publish: .*subject")
    end
    assert.error_matches(function() client:subscribe("a.>.b", print) end, "last word")
    assert.error_matches(function() client:subscribe("a", print, { queue = "q 1" }) end, "queue")
    assert.error_matches(function() client:publish("a", {}) end, "holt.json.encode")
    assert.error_matches(function() client:publish("a", "", { headers = { A = "1\r\nB: 2" } }) end, "line ends")
    assert.error_matches(function() client:publish("a", "", { headers = { ["A:"] = "1" } }) end, "colons")
    assert.error_matches(function() holt.nats("http://u:hush@host") end, "nats:// or tls://, but got \"http://host\"")
    assert.error_matches(function() holt.nats({ user = "u" }) end, "needs a password")
    assert(client:publish("a", ("x"):rep(1001))) -- before the login the limit is not known
    assert.equal("too_large", (code_of(client:flush())))
    assert.equal("too_large", wait("the error is told", function() return told[1] end).code)
    assert.equal("too_large", (code_of(client:publish("a", ("x"):rep(990), { headers = { A = "1" } }))))
    assert(client:publish("a", ("x"):rep(1000), { confirm = true }))
    assert.same({ true, false }, { client:close(), client:close() })
    assert.equal("closed", (code_of(client:publish("a", ""))))
  end)

  it("takes random subjects exactly if the server delivers them unchanged, and survives random headers", function()
    local server, got = nats.start(), 0
    local client, witness, taken = connect(server.url), server:witness():subscribe("f.>"), {}
    local function random_text(alphabet, most)
      return (("x"):rep(math.random(0, most)):gsub(".", function() return alphabet[math.random(#alphabet)] end))
    end
    math.randomseed(7)
    client:subscribe("h", function() got = got + 1 end)
    for _ = 1, 2000 do
      local subject = "f." .. random_text({ "a", "b", ".", "*", ">", " ", "\n", "\xff", "$" }, 5)
      taken[#taken + 1] = pcall(client.publish, client, subject, subject) and subject or nil
    end
    assert(client:flush())
    assert.same(taken, witness:payloads())
    assert.is_true(#taken > 200 and #taken < 1800)
    for _ = 1, 500 do
      witness:publish("h", "body", nil, random_text({ "A", ":", " ", "\r\n", "\r", "\n", "\t", "\0", "b: c\r\n" }, 12))
    end
    wait("all messages", function() return got == 500 end)
  end)

  it("reads empty values, folded lines and a status in headers, with a body and without", function()
    local server, got, expected = nats.start(), {}, {}
    local client, witness = connect(server.url), server:witness()
    client:subscribe("h", function(_, message) got[#got + 1] = message.headers end)
    assert(client:flush())
    for lines, headers in pairs({
      ["Empty: \r\nTenant: acme\r\n"] = { Empty = "", Tenant = "acme" },
      ["Tenant: acme\r\nEmpty:\r\n"] = { Empty = "", Tenant = "acme" },
      ["A:\r\nA: \r\nA:  x:y \r\n"] = { A = { "", "", "x:y" } },
      ["Long: a\r\n\t b\r\nTenant: acme\r\n"] = { Long = "a b", Tenant = "acme" },
      ["no colon\r\nTenant: acme\r\n"] = { Tenant = "acme" },
    }) do
      for _, body in ipairs({ "body", "" }) do
        witness:publish("h", body, body == "" and "back" or nil, lines)
        expected[#expected + 1] = headers
      end
    end
    witness.stream:write("HPUB h 32 32\r\nNATS/1.0 408 Request Timeout\r\n\r\n\r\n")
    expected[#expected + 1] = { Status = "408", Description = "Request Timeout" }
    witness:sync()
    assert(client:publish("h", "", { headers = { Empty = "", Tenant = "acme" } }))
    expected[#expected + 1] = { Empty = "", Tenant = "acme" }
    wait("all messages", function() return got[#expected] end)
    assert.same(expected, got)
  end)

  it("fetches from pull consumers with requests, and acknowledges through the reply", function()
    local server = nats.start("jetstream { store_dir: FOLDER }")
    local client, witness, NEXT = connect(server.url, { timeout = PATIENCE }), server:witness(), "$JS.API.CONSUMER.MSG.NEXT.S."
    assert.is_nil(witness:api("STREAM.CREATE.S", { name = "S", subjects = { "s.*" } }).error)
    local pulls = {}
    for _, name in ipairs({ "a", "b" }) do
      assert.is_nil(witness:api("CONSUMER.DURABLE.CREATE.S." .. name,
        { stream_name = "S", config = { durable_name = name, ack_policy = "explicit", filter_subject = "s." .. name } }).error)
      pulls[name] = holt.go(client.request, client, NEXT .. name, "1")
    end
    for _, name in ipairs({ "b", "a" }) do
      witness:request("s." .. name, "for " .. name)
      local _, payload, reply = pulls[name]:join()
      assert.same({ "for " .. name, "s." .. name }, { payload, reply.subject })
      assert(reply:respond("+ACK"))
      wait("the acknowledgement", function() return witness:api("CONSUMER.INFO.S." .. name).ack_floor.consumer_seq == 1 end)
    end
    for request, status in pairs({ ['{"no_wait":true}'] = 404, ['{"expires":500000000,"idle_heartbeat":100000000}'] = 408 }) do
      local payload, err = client:request(NEXT .. "a", request)
      assert.same({ nil, "remote_error", status }, { payload, err.code, err.status })
    end
  end)

  describe("that pulls", function()
    local NEXT = "$JS.API.CONSUMER.MSG.NEXT.S.a"
    local server, witness

    before_each(function()
      server = nats.start("jetstream { store_dir: FOLDER }")
      witness = server:witness()
      assert.is_nil(witness:api("STREAM.CREATE.S", { name = "S", subjects = { "s" } }).error)
      assert.is_nil(witness:api("CONSUMER.DURABLE.CREATE.S.a",
        { stream_name = "S", config = { durable_name = "a", ack_policy = "explicit", ack_wait = 3600 * 1000000000 } }).error)
    end)

    local function store(count)
      for _, payload in ipairs(numbers(1, count)) do
        witness:request("s", payload)
      end
    end

    it("gets every message of its batches in order, also of a request that has timed out", function()
      local client, got = connect(server.url, { timeout = PATIENCE }), {}
      assert(client:flush())
      assert.equal("unknown", (code_of(client:request(NEXT, "3", { timeout = 0.01 }))))
      assert(client:flush())
      store(30)
      for n = 1, 30 do
        local payload, reply = assert(client:request(NEXT, '{"batch":10}'))
        got[n] = payload
        assert(reply:respond("+ACK"))
        assert.equal("a", holt.json.decode((client:request("$JS.API.CONSUMER.INFO.S.a"))).name)
      end
      assert.same(numbers(1, 30), got)
    end)

    it("gives the rest of a batch to no request for another domain", function()
      local client = connect(server.url, { timeout = PATIENCE, buffer_bytes = 100, name = "puller of two domains" })
      store(3)
      assert.equal("1", (client:request(NEXT, "3")))
      wait("the batch", function() return client:status().dropped == 1 end)
      assert.is_nil((client:request("$JS.other.API.CONSUMER.MSG.NEXT.S.a", "1")))
      assert.equal("2", (client:request(NEXT, "1")))
    end)

    it("reports a batch beyond its buffer once, and counts what no request has taken", function()
      local client, told = connect(server.url, { timeout = PATIENCE, buffer_bytes = 100, name = "small puller" })
      store(10)
      assert.equal("1", (client:request(NEXT, "10")))
      wait("the batch", function() return client:status().dropped == 8 and told[1] end)
      assert.same({ 1, "buffer_full" }, { #told, told[1].code })
      assert(client:close())
      assert.equal(9, client:status().dropped)
    end)
  end)

  it("confirms the permitted messages among forbidden ones, and no forbidden one", function()
    local server = nats.start('authorization { users = [ { user: u, password: p, permissions: { publish: { deny: "no.>" } } } ] }')
    local client, tasks = connect(("nats://u:p@127.0.0.1:%d"):format(server.port), { timeout = PATIENCE }), {}
    local subjects = { "yes", "no.a", "no", 'no."\\', "no.\xff\u{e4}", "no." .. ("long"):rep(200), "no.a.b" }
    for i = 1, 700 do
      tasks[i] = holt.go(client.publish, client, subjects[i % #subjects + 1], "", { confirm = true })
    end
    for i, task in ipairs(tasks) do
      local _, ok, err = task:join()
      assert.equal(subjects[i % #subjects + 1]:find("^no%.") and "permission" or true, ok or err.code)
    end
  end)

  it("ends only the subscriptions that the server's limits refuse, and names them", function()
    local server, got = nats.start("max_subscriptions: 12\nmax_control_line: 512"), {}
    local client, told = connect(server.url, { timeout = PATIENCE })
    for n = 1, 14 do
      client:subscribe(n == 3 and ("x"):rep(600) or "s." .. n, function() got[#got + 1] = n end)
    end
    wait("three refusals", function() return client:status().subscriptions == 11 and client:flush() end) -- the inbox is the twelfth
    local witness = server:witness()
    for n = 1, 14 do
      witness:publish("s." .. n, "")
    end
    wait("all messages", function() return got[11] end)
    table.sort(got)
    assert.same({ 1, 2, 4, 5, 6, 7, 8, 9, 10, 11, 12 }, got)
    local refused = {}
    for _, err in ipairs(told) do
      refused[err.message:match("no subscription to '(.-)'") or #refused + 1] = err.code
    end
    assert.same({ [("x"):rep(600)] = "too_large", ["s.13"] = "limit", ["s.14"] = "limit" }, refused)
    assert.equal("limit", (code_of(client:subscribe("more", print))))
  end)

  it("tells and counts what a slow handler misses, and holds up no other", function()
    local server, gate, slow, quick = nats.start(), core.gate(), {}, 0
    local client, told = connect(server.url)
    local subscription = client:subscribe("n", function(payload)
      gate:wait()
      slow[#slow + 1] = payload
    end, { buffer_bytes = 10000 })
    client:subscribe("n", function() quick = quick + 1 end)
    assert(client:flush())
    local witness = server:witness()
    for n = 1, 1000 do
      witness:publish("n", tostring(n))
    end
    wait("the quick handler", function() return quick == 1000 end)
    gate:open()
    wait("the slow handler", function() return #slow + subscription.dropped == 1000 end)
    assert.is_true(#slow < 100)
    assert.same({ 1, "buffer_full", subscription.dropped }, { #told, told[1].code, client:status().dropped })
  end)
end)

describe("a NATS client's login", function()
  it("reads the password anew for each connection, and tells a wrong one without showing it", function()
    local server = nats.start([[authorization { users = [ { user: ada, password: 'a"b\c',
      permissions: { publish: { deny: "secret" } } } ] }]])
    local client, told = connect(server.url, { user = "ada", password = { file = test.write("password", "hush") } })
    local code, text = code_of(client:request("a", "", { timeout = PATIENCE }))
    assert.same({ "permission", "Authorization Violation" }, { code, text:match("Authorization Violation") })
    assert.is_nil((text .. tostring(client)):find("hush"))
    test.write("password", 'a"b\\c\n')
    wait("the login", function() return client:flush() end)
    code, text = code_of(client:request("secret", "", { timeout = PATIENCE }))
    assert.same({ "permission", '"secret"' }, { code, text:match('"secret"') })
    assert.equal("permission", told[1].code)
    assert(connect(("nats://ada:a%%22b%%5Cc@127.0.0.1:%d"):format(server.port)):flush())
  end)

  it("sends a token", function()
    local server = nats.start("authorization { token: sesame }")
    assert(connect(server.url, { token = { file = test.write("token", "sesame") } }):flush())
    assert(connect("nats://sesame@127.0.0.1:" .. server.port):flush())
    assert.equal("permission", (code_of(connect(server.url):flush())))
  end)

  it("signs the server's challenge with a credentials file", function()
    -- The server takes the login from the file's JWT; a mock shows what arrives, since a real one needs an operator's keys.
    local function base32(bytes)
      local bits = bytes:gsub(".", function(byte)
        return (("x"):rep(8):gsub("()x", function(at) return byte:byte() >> (8 - at) & 1 end))
      end)
      return ((bits .. "00"):gsub("..?.?.?.?", function(five)
        local n = tonumber(five, 2) + 1
        return ("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"):sub(n, n)
      end))
    end
    local seed, crc = "\x95\0" .. ("k"):rep(32), 0
    for byte in seed:gmatch(".") do
      crc = crc ~ byte:byte() << 8
      for _ = 1, 8 do
        crc = (crc << 1 ~ (crc & 0x8000 ~= 0 and 0x1021 or 0)) & 0xffff
      end
    end
    local file = test.write("user.creds", ("-----BEGIN NATS USER JWT-----\nthe.jwt\n------END NATS USER JWT------\n\n" ..
      "-----BEGIN USER NKEY SEED-----\n%s\n------END USER NKEY SEED------\n"):format(base32(seed .. ("<I2"):pack(crc))))
    local listener = assert(core.listen("127.0.0.1:0"))
    local client = connect("nats://" .. listener:address(), { credentials = file })
    local flushing = holt.go(client.flush, client)
    local stream = assert(listener:accept(PATIENCE))
    stream:write('INFO {"nonce":"challenge","proto":1,"auth_required":true,"max_payload":100}\r\n')
    local login = holt.json.decode(assert(stream:read_line(PATIENCE)):match("{.*}"))
    stream:write("-ERR 'Authorization Violation'\r\n")
    assert.equal("permission", select(3, flushing:join()).code)
    stream:close()
    listener:close()
    local key = test.write("key.der", "\x30\x2e\2\1\0\x30\5\6\3\x2b\x65\x70\4\x22\4\x20" .. seed:sub(3))
    local signed = holt.process.run({ "openssl", "pkeyutl", "-sign", "-rawin", "-keyform", "DER", "-inkey", key, "-in",
      test.write("nonce", "challenge") })
    assert.same({ "the.jwt", signed.stdout }, { login.jwt, (holt.base64.decode(login.sig)) })
  end)

  describe("with a credentials file", function()
    local SEED = "SUAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAEQ" -- of 32 zero bytes
    local JWT_BLOCK = "-----BEGIN NATS USER JWT-----\nthe.jwt\n------END NATS USER JWT------\n\n*** IMPORTANT ***\n\n"
    local SEED_BLOCK = "-----BEGIN USER NKEY SEED-----\n" .. SEED .. "\n------END USER NKEY SEED------\n"

    it("sends the JWT, however an editor has saved the file", function()
      local texts = {
        ["a bare seed"] = JWT_BLOCK .. SEED,
        ["a rule before the JWT"] = "--------\nThe user of the shop.\nKeep it\n" .. JWT_BLOCK .. SEED_BLOCK,
        ["a rule before the seed"] = JWT_BLOCK .. "--------\nKeep it\nsecret\n" .. SEED_BLOCK,
      }
      for _, name in ipairs({ "CR", "blank lines" }) do
        texts[name] = saved.refused[name](JWT_BLOCK .. SEED_BLOCK)
      end
      for name, save in pairs(saved.readable) do
        texts[name] = save(JWT_BLOCK .. SEED_BLOCK)
      end
      for name, text in pairs(texts) do
        local listener = assert(core.listen("127.0.0.1:0"))
        local client = connect("nats://" .. listener:address(), { credentials = test.write(name, text) })
        holt.go(client.flush, client)
        local stream = assert(listener:accept(PATIENCE))
        stream:write('INFO {"nonce":"challenge","proto":1,"auth_required":true,"max_payload":100}\r\n')
        assert.equal("the.jwt", holt.json.decode(assert(stream:read_line(PATIENCE)):match("{.*}")).jwt, name)
        stream:close()
        listener:close()
      end
    end)

    it("logs in at a server that asks for nothing", function()
      assert(connect(nats.start().url, { credentials = test.write("user.creds", JWT_BLOCK .. SEED_BLOCK) }):flush())
    end)

    it("names a file that lacks a part, and does not quote it", function()
      local url = nats.start().url
      for _, text in ipairs({ JWT_BLOCK, SEED_BLOCK, SEED, "", "-----BEGIN NATS USER JWT-----\nthe.jwt\n" .. SEED }) do
        local code, message = code_of(connect(url, { credentials = test.write("half.creds", text) }):flush())
        assert.equal("permission", code)
        assert.matches("half.creds", message, 1, true)
        assert.not_matches(SEED, message)
      end
    end)
  end)

  it("checks the server's certificate and name, shows its own, and reconnects over TLS", function()
    local authority = keys.authority()
    local function issue(name) -- the certificate first, as TLS sends it
      authority:issue(name)
      local path = authority.folder .. "/" .. name
      return test.write(name .. ".keys", holt.file.read(path .. ".crt") .. holt.file.read(path .. ".key"))
    end
    local trusted, own, served = authority.folder .. "/ca.pem", issue("client"), issue("localhost")
    local server = nats.start(("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 20 }")
      :format(served, served, trusted))
    local function try(host, tls)
      return connect(("tls://%s:%d"):format(host, server.port), { tls = tls, timeout = PATIENCE }):flush()
    end
    assert.equal("wrong_authority", (code_of(try("localhost", { keys = own }))))
    assert.equal("wrong_name", (code_of(try("127.0.0.1", { authority = trusted, keys = own }))))
    local nameless, told = connect("tls://localhost:" .. server.port, { tls = { authority = trusted }, timeout = PATIENCE })
    nameless:subscribe("a", print)
    assert.matches("tls.keys", wait("an error", function() return told[1] end).message)
    nameless:close()
    assert(try("127.0.0.1", { authority = trusted, keys = own, name = "localhost" }))
    assert(try("127.0.0.1", { keys = own, verify = false }))
    assert.equal("no_tls", (code_of(connect(nats.start().url, { tls = true, timeout = PATIENCE }):flush())))

    local client = connect("tls://localhost:" .. server.port, { tls = { authority = trusted, keys = own }, timeout = PATIENCE })
    client:subscribe("echo", function(payload, message) message:respond(payload) end)
    local large = ("0123456789"):rep(90000)
    assert.equal(large, (client:request("echo", large)))
    server:pause()
    repeat until not client:publish("flood", large, { timeout = 0.05 }) -- the thread waits inside OpenSSL, and this loop goes on
    server:kill()
    server:restart()
    assert.equal("again", wait("a reply", function() return client:request("echo", "again") end))
  end)
end)

describe("a TLS handshake of a NATS client", function()
  -- Returns the client, and the server's end of a connection on which the server is silent after its INFO.
  local function greet(scheme, options)
    local listener <close> = holt.net.listen("127.0.0.1:0")
    local client = connect(scheme .. "://127.0.0.1:" .. listener.address:match("%d+$"), options)
    local subscription <close> = client:subscribe("a", print) -- luacheck: ignore 211
    local peer = assert(listener:accept(PATIENCE))
    assert(peer:write('INFO {"proto":1,"headers":true,"max_payload":65536,"tls_required":true}\r\n'))
    opened[#opened + 1] = peer
    return client, peer
  end

  -- The same, once the client's first TLS record has arrived. That record is the third result.
  local function stall(scheme, options)
    local client, peer = greet(scheme, options)
    local length = (">xxxI2"):unpack(assert(peer:read_exactly(5, { timeout = PATIENCE })))
    local hello = assert(peer:read_exactly(length, { timeout = PATIENCE }))
    return client, peer, hello
  end

  it("has the server's name, and never an address", function()
    assert.matches("broker.example", select(3, stall("tls", { tls = { name = "broker.example" }, timeout = PATIENCE })), 1, true)
    assert.not_matches("127.0.0.1", select(3, stall("tls", { timeout = PATIENCE })), 1, true)
  end)

  for _, scheme in ipairs({ "tls", "nats" }) do
    it("ends when the client closes, with " .. scheme .. "://", function()
      local client, peer = stall(scheme, { timeout = 3600 })
      client:close()
      assert(peer:read_all({ timeout = PATIENCE }))
    end)
  end

  it("ends after the time-out, though no task waits for it", function()
    local _, peer = greet("tls", { timeout = 3 }) -- On a slow machine the time can be up before the first record.
    assert(peer:read_all({ timeout = PATIENCE }))
  end)
end)

describe("a NATS client whose server fails", function()
  it("keeps a bounded buffer while no server is there, and sends it in order to the one that comes", function()
    local server = nats.start()
    server:kill()
    local client, told = connect(server.url, { buffer_bytes = 2000 })
    wait("a request is refused", function() return code_of(client:request("a", "never", { timeout = 0.1 })) == "connection_refused" end)
    local count, got = 0, {}
    while client:publish("a", tostring(count + 1)) do
      count = count + 1
    end
    assert.equal("buffer_full", (code_of(client:publish("a", ""))))
    assert.same({ count, false, 1 }, { client:status().waiting, client:status().connected, #told })
    client:subscribe("a", function(payload) got[#got + 1] = payload end)
    server:restart()
    assert(client:flush(PATIENCE))
    wait("all messages", function() return got[count] end)
    assert.same(numbers(1, count), got)
  end)

  it("leaves a silent server for the next, with its subscriptions; what is in doubt is told and not sent again", function()
    local first, second, got = nats.start(), nats.start(), nil
    local client, told = connect(first.url .. ", " .. second.url, { keepalive = 2, timeout = PATIENCE })
    local witness = second:witness():subscribe("out")
    client:subscribe("in", function(payload) got = payload end)
    assert(client:flush())
    first:pause()
    assert(client:publish("out", "in doubt"))
    assert.equal("unknown", (code_of(client:request("out", "in doubt, too"))))
    assert.same({ "unknown", 2 }, { code_of(client:flush()), told[1].count })
    assert(client:publish("out", "new"))
    assert(client:flush())
    assert.same({ "new" }, witness:payloads())
    witness:publish("in", "heard")
    assert.equal("heard", wait("a message", function() return got end))
    assert.equal("127.0.0.1:" .. second.port, client:status().server)
  end)

  it("causes no election under load, and each confirmed message has reached a server once", function()
    local server = nats.start("jetstream { store_dir: FOLDER }")
    assert.is_nil(server:witness():api("STREAM.CREATE.S", { name = "S", subjects = { "n" } }).error)
    local plans = require("holt.topology").mesh { "a", "b", "c" }
    local nodes = test.up { nodes = plans, args = { server.url }, script = test.write("load.lua", [[
      local holt = require "holt"
      node, nats, acknowledged = holt.node { cluster = { members = 3, election_timeout = 2 } }, holt.nats(..., { timeout = 0.3 }), {}
      function begin()
        for task = 1, 4 do
          holt.go(function()
            for n = task, math.huge, 4 do
              if is_over then return end
              acknowledged[#acknowledged + 1] = nats:request("n", tostring(n)) and n or nil
              nats:publish("flood", ("x"):rep(is_paused and 900000 or 1))
              holt.sleep(0.02)
            end
          end)
        end
      end]]) }
    local leader = nodes[nodes.a:wait_for("node:leader()")]
    local function progress()
      leader:wait_for("#acknowledged > " .. leader:eval("#acknowledged") + 8)
    end
    local term = leader:eval("begin() return node:status().cluster.term")
    progress()
    server:pause()
    leader:eval("is_paused = true")
    leader:wait_for("not nats:publish('flood', ('x'):rep(900000))")
    leader:eval("is_paused = false")
    server:resume()
    progress()
    server:kill()
    server:restart()
    progress()
    local acknowledged = leader:eval("is_over = true return acknowledged")
    assert.same({ term, true }, { leader:eval("node:status().cluster.term, node:is_leader()") })
    local witness, stored = server:witness(), {}
    for sequence = 1, witness:api("STREAM.INFO.S").state.last_seq do
      local n = tonumber((holt.base64.decode(witness:api("STREAM.MSG.GET.S", { seq = sequence }).message.data)))
      assert.is_nil(stored[n])
      stored[n] = true
    end
    for _, n in ipairs(acknowledged) do
      assert.is_true(stored[n])
    end
  end)
end)

describe("a script with a NATS client", function()
  it("ends by itself once its messages are out, and takes signals on its own thread", function()
    local server = nats.start()
    local witness = server:witness():subscribe("last")
    local script = test.holt("run", test.write("once.lua", [[
      local holt = require "holt"
      local nats = holt.nats((...))
      assert(nats:flush())
      for _, thread in ipairs(holt.file.list("/proc/self/task")) do
        local status = io.open(("/proc/self/task/%s/status"):format(thread.name or thread)):read("a")
        print(status:match("Name:%s*(%S+)"), tonumber(status:match("SigBlk:%s*(%x+)"):sub(-4), 16) & 1 << 14 == 0 and "takes" or "blocks")
      end
      nats:publish("last", "words")]]), "--", server.url)
    assert.equal(0, (script:wait()))
    assert.same({ "words" }, witness:payloads())
    assert.same({ "blocks" }, { script:output():match("holt%-nats%s+(blocks)"), script:output():match("holt%-nats%s+(takes)") })
  end)

  it("ends without waiting for a login that no call needs, and takes that login up for the next call", function()
    local server = nats.start("max_connections: 1")
    server:pause()
    local env = { ASAN_OPTIONS = "intercept_tls_get_addr=0" } -- else the search for leaks crashes on the thread of the login
    local script = test.holt({ env = env, "run", test.write("hasty.lua", [[
      print(select(2, require("holt").nats(..., { timeout = 3600 }):request("a", "", { timeout = 0.1 })).code)]]), "--", server.url })
    assert.same({ 0, "timeout" }, { script:wait(), (script:output():match("%a+")) })
    server:kill()
    server:restart()
    server:pause()
    local client, told = connect(server.url, { timeout = PATIENCE })
    for _ = 1, 10 do
      assert.equal("timeout", (code_of(client:flush(0.05))))
    end
    server:resume()
    assert(client:flush())
    assert.same({}, told)
  end)

  it("names the messages that a stop could not deliver", function()
    local server = nats.start()
    local node = test.start { name = "a", script = ("local holt = require 'holt' node = holt.node { drain_timeout = 0.1 } " ..
      "nats = holt.nats(%q) assert(nats:flush())"):format(server.url) }
    node:wait_for("nats:status().connected")
    server:pause()
    node:eval("nats:publish('a', '1') nats:publish('a', '2')")
    assert.equal(0, (node:stop()))
    assert.matches("closed with 2 messages that the server has not confirmed", node:output())
  end)
end)
