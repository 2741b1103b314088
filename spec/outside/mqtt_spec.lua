-- holt.mqtt against a real mosquitto; mosquitto_pub and mosquitto_sub are the other side.
-- Tags: server mqtt http asan
local holt = require("holt")
local mock = require("spec.helper.mqtt_mock")
local mosquitto = require("spec.helper.mosquitto")
local names = require("spec.helper.names")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local CHILD = { timeout = PATIENCE, env = { LD_PRELOAD = false } } -- a program has its own sanitizer, or none

local function code_of(ok, err)
  return ok or err.code
end

local function await(list, count)
  test.wait_until(count .. " messages have come", function() return #list >= count end)
  return list
end

describe("an MQTT client", function()
  local broker, level
  before_each(function()
    broker, level = mosquitto.start("allow_anonymous true\npersistence true"), require("holt.core").log_level("error")
  end)
  after_each(function()
    mock.stop_all()
    mosquitto.stop_all()
    require("holt.core").log_level(level)
  end)

  for _, version in ipairs { "5", "3.1.1" } do
    it("publishes with each QoS, and retains: " .. version, function()
      local collected = broker:collect("out" .. version .. "/#")
      local client <close> = holt.mqtt(broker.url, { version = version })
      assert(client:publish("kept" .. version, "last", { retain = true, qos = 0 }))
      assert(client:publish("out" .. version .. "/1", "one"))
      assert(client:publish("out" .. version .. "/2", "two", { qos = 2 }))
      assert.same({ "out" .. version .. "/1 one", "out" .. version .. "/2 two" }, collected(2))
      assert.equal("last\n", broker:run("sub", "-t", "kept" .. version, "-C", "1"))
    end)

    it("gives a message once to each subscription that covers it: " .. version, function()
      local client <close>, got = holt.mqtt(broker.url, { version = version }), {}
      assert(client:subscribe("in/#", function(payload, message) got[#got + 1] = "all " .. message.topic .. payload end))
      local one = assert(client:subscribe("in/+", function(payload) got[#got + 1] = "one " .. payload end))
      broker:run("pub", "-q", "1", "-t", "in/a", "-m", "1")
      await(got, 2)
      assert.is_true(one:close())
      assert(client:publish("in/b", "\0\255"))
      table.sort(await(got, 3))
      assert.same({ "all in/a1", "all in/b\0\255", "one 1" }, got)
    end)

    it("gets again what a killed handler had, and what came meanwhile: " .. version, function()
      local node = test.start { name = "a", script = ([[
        local holt = require "holt"
        node, got = holt.node {}, {}
        local client = holt.mqtt(%q, { client_id = "keeper", persistent = true, version = %q })
        assert(client:subscribe("first", function(payload)
          got[#got + 1] = payload
          while not holt.file.stat(%q) do holt.sleep(0.05) end
        end))
        holt.sleep(0.1)
        assert(client:subscribe("second", function(payload) got[#got + 1] = payload end))
        is_ready = true]]):format(broker.url, version, test.folder() .. "/go" .. version) }
      node:wait_for("is_ready")
      broker:run("pub", "-q", "1", "-t", "first", "-m", "a")
      node:wait_for("#got == 1")
      node:kill()
      broker:run("pub", "-q", "1", "-t", "second", "-m", "b")
      test.write("go" .. version, "")
      node:restart()
      node:wait_for("#got == 2")
      assert.same({ "a", "b" }, node:eval("got"))
      assert.equal(0, (node:stop()))
    end)
  end

  it("leaves its will when it is killed, and not at a reload or a stop; a stop sends what is in the buffer", function()
    local collected = broker:collect("will/#")
    local node = test.start { name = "a", script = ([[
      local holt = require "holt"
      node = holt.node {}
      client = holt.mqtt(%q, { client_id = "mortal", will = { topic = "will/a", payload = "dead" } })
      assert(client:publish("will/a", "up"))
      holt.on_stop(function(reason) client:publish("will/a", reason, { wait = false }) end)
      is_ready = true]]):format(broker.url) }
    node:wait_for("is_ready")
    assert.equal(0, (node:holt("reload"):wait()))
    assert.equal(0, (node:stop()))
    node:restart()
    node:wait_for("is_ready")
    node:kill()
    assert.same({ "will/a up", "will/a up", "will/a reload", "will/a stop", "will/a up", "will/a dead" }, collected(6))
  end)

  it("keeps the subscription of a kept module on the script's client through reloads", function()
    local node = test.start { name = "a", script = ([[
      local holt = require "holt"
      node, client = holt.node {}, holt.mqtt(%q)
      function package.preload.meter() assert(client:subscribe("meter", function(payload) table.insert(holt.stash, payload) end)) end
      require "meter"]]):format(broker.url) }
    node:wait_for("package.loaded.meter")
    for i = 1, 3 do
      assert.equal(0, (node:holt("reload"):wait()))
      broker:run("pub", "-t", "meter", "-q", "1", "-m", tostring(i))
      node:wait_for("#holt.stash >= " .. i)
    end
    assert.same({ "1", "2", "3" }, node:eval("holt.stash"))
  end)

  it("renews a retained state after its will has fired, as docs/use/mqtt.md says", function()
    local got = {}
    local text = assert(holt.file.read("docs/use/mqtt.md")):match("```lua\n(local device.-)```"):gsub("1883", tostring(broker.port))
    local device <close> = assert(load(text .. "return device", "=mqtt", "t", { holt = holt }))()
    assert(device:subscribe("gateway/state", function(payload) got[#got + 1] = payload end))
    await(got, 1)
    local rival <close> = assert(holt.net.connect("127.0.0.1:" .. broker.port)) -- its login with the same id ends the connection
    assert(rival:write(mock.packet(0x10, string.pack(">s2BBI2s2", "MQTT", 4, 2, 60, device:status().client_id .. "-out"))))
    assert.same({ "up", "down", "up" }, await(got, 3))
    assert.equal("up\n", broker:run("sub", "-t", "gateway/state", "-C", "1"))
  end)

  it("gives the messages of a session's former filter to a new filter that covers them, and later messages once", function()
    local options, got = { client_id = "shop", persistent = true, timeout = PATIENCE }, {}
    local former = holt.mqtt(broker.url, options)
    assert(former:subscribe("orders/new", print))
    former:close()
    local till <close>, sent = holt.mqtt(broker.url), {}
    for i = 1, 300 do -- more than the broker sends at once
      sent[i] = tostring(i)
      assert(till:publish("orders/new", sent[i]))
    end
    options.timeout = PATIENCE / 10
    local shop <close> = holt.mqtt(broker.url, options)
    assert(shop:subscribe("orders/#", function(payload) got[#got + 1] = payload end))
    await(got, 300)
    assert(shop:subscribe("barrier", print))
    for _, topic in ipairs { "orders/paid", "orders/new", "orders/end" } do
      sent[#sent + 1] = topic
      assert(till:publish(topic, topic))
    end
    assert.same(sent, await(got, 303))
  end)

  it("pings as often as the broker says, acknowledges nothing with a ping, and reads a PINGRESP behind a backlog", function()
    local sizes, got
    local strict = mock.start {
      connect = function() return mock.connack(0, string.pack(">BI2", 0x13, 1)) end,
      subscribe = function(rest)
        return mock.suback(1, rest) .. mock.packet(0x32, string.pack(">s2I2B", "a", 1, 0)) .. mock.packet(0x30, "\0\1a\0"):rep(3)
      end,
    }
    local client <close> = holt.mqtt(strict.url)
    sizes, got = strict.sizes, {}
    assert(client:subscribe("a", function()
      while #sizes.ping <= #got do
        holt.sleep(0.01)
      end
      got[#got + 1] = #got == 0 and #sizes.puback or #sizes.connect
    end))
    assert.same({ 0, 1, 1, 1 }, await(got, 4))
  end)

  it("names a busy broker as the cause, and not an address before it where nothing listens", function()
    local busy = mock.start { connect = function() return mock.connack(0x89) end }
    names.set("localhost", "127.0.0.2", "127.0.0.1")
    finally(names.forget)
    local client <close> = holt.mqtt("mqtt://localhost:" .. busy.port)
    assert(client:subscribe("a", print))
    assert.matches("Server busy", client:status().error.message)
  end)

  it("leaves a broker that answers no ping", function()
    local deaf = mock.start { connect = function() return mock.connack(0, string.pack(">BI2", 0x13, 1)) end, ping = function() end }
    local client <close>, got = holt.mqtt(deaf.url), {}
    client.events:on("disconnected", function(err) got[#got + 1] = err.code end)
    assert(client:subscribe("a", print))
    assert.equal("timeout", await(got, 1)[1])
  end)

  it("raises `error` if the broker refuses a subscription after a reconnect", function()
    local count, got = 0, {}
    local fickle = mock.start { subscribe = function(rest)
      count = count + 1
      return count == 1 and mock.suback(1, rest) .. mock.disconnect(0x8B) or mock.suback(0x87, rest)
    end }
    local client <close> = holt.mqtt(fickle.url)
    client.events:on("error", function(err) got[#got + 1] = err.code end)
    assert(client:subscribe("a", print))
    assert.same({ "permission" }, await(got, 1))
  end)

  it("shares messages within a group", function()
    local first <close> = holt.mqtt(broker.url)
    local second <close>, got = holt.mqtt(broker.url), {}
    assert(first:subscribe("work/+", function() got[#got + 1] = "first" end, { group = "g" }))
    assert(second:subscribe("work/+", function() got[#got + 1] = "second" end, { group = "g" }))
    for _ = 1, 4 do
      assert(first:publish("work/a", ""))
    end
    table.sort(await(got, 4))
    assert.same({ "first", "first", "second", "second" }, got)
  end)

  it("names at a stop what it could not send, and leaves a canceled handler's message with the broker", function()
    local node = test.start { name = "a", script = ([[
      local holt = require "holt"
      node = holt.node { drain_timeout = 0.1 }
      local client = holt.mqtt(%q, { client_id = "cut", persistent = true })
      is_ready = client:subscribe("slow", function(payload) got = payload holt.sleep(60) end) ~= nil
      holt.mqtt("mqtt://127.0.0.1:%d"):publish("a", "", { wait = false })]]):format(broker.url, test.free_port()) }
    node:wait_for("is_ready")
    broker:run("pub", "-q", "1", "-t", "slow", "-m", "kept")
    node:wait_for("got")
    assert.equal(0, (node:stop()))
    assert.matches("the handler of the MQTT topic 'slow'", node:output())
    assert.matches("1 messages were not sent", node:output())
    assert.equal("kept\n", broker:run("sub", "-V", "5", "-c", "-i", "cut", "-q", "1", "-t", "slow", "-C", "1"))
  end)

  it("keeps no process alive when it is idle", function()
    local collected = broker:collect("idle")
    local path = test.write("idle.lua", ("assert(require('holt').mqtt(%q):publish('idle', 'x', { wait = false }))"):format(broker.url))
    assert.equal(0, assert(holt.process.run({ test.executable, "run", path }, CHILD)).code)
    assert.same({ "idle x" }, collected(1))
  end)

  it("lets a slow handler publish, while the rest waits at the broker", function()
    local client <close>, got, sent = holt.mqtt(broker.url), {}, {}
    assert(client:subscribe("flood", function(payload) got[#got + 1] = client:publish("answer", payload) and payload end))
    for i = 1, 1000 do
      sent[i] = tostring(i)
      assert(client:publish("flood", sent[i], { wait = false }))
    end
    assert.same(sent, await(got, 1000))
  end)

  it("reports a handler that raises, and goes on", function()
    test.expect_error("planted")
    local node <close> = holt.node {}
    local client <close>, got = holt.mqtt(broker.url), {}
    node.events:on("error", function(err) got[#got + 1] = err.message:match("planted") end)
    assert(client:subscribe("raise", function(payload) got[#got + 1] = payload == "1" and error("planted") or payload end))
    assert(client:publish("raise", "1") and client:publish("raise", "2"))
    table.sort(await(got, 2))
    assert.same({ "2", "planted" }, got)
  end)

  it("runs a handler again whose failure will pass, and names the topic of any other", function()
    test.expect_error("raised")
    local node <close> = holt.node {}
    local client <close>, got = holt.mqtt(broker.url), {}
    local failures = { "no_quorum", "unknown", false, "invalid" }
    node.events:on("error", function(err) got[#got + 1] = err.handler:match('"again"') end)
    assert(client:subscribe("again", function(payload)
      got[#got + 1] = payload
      local code = table.remove(failures, 1)
      if code == "unknown" then
        return holt.errors.fail(code, "returned")
      end
      return code and error(holt.errors.new(code, "raised"))
    end))
    assert(client:publish("again", "1") and client:publish("again", "2"))
    assert.same({ "1", "1", "1", "2", '"again"' }, await(got, 5))
  end)

  it("runs a handler again after an outage of a database, but not after its refusal of the message", function()
    test.expect_error("raised")
    local client <close>, runs = holt.mqtt(broker.url), {}
    local failures = {
      { 2, "io" }, { 2, "stalled" }, { 2, "no_memory" },
      { 2, "remote_error", "25006" }, { 2, "remote_error", "08006" }, { 2, "remote_error", "53100" },
      { 2, "remote_error", "57P01" }, { 2, "remote_error", "58030" }, { 1, "remote_error", "23505" }, { 1, "remote_error", "22008" },
      { 2, "remote_error", text = "ERR Error running script: -READONLY You can't write against a read only replica." },
      { 1, "remote_error", text = "ERR no such ROOM here" },
      { 1 },
    }
    assert(client:subscribe("db", function(payload)
      local i = tonumber(payload)
      runs[i] = (runs[i] or 0) + 1
      if runs[i] == 1 and failures[i][2] then
        error(holt.errors.new(failures[i][2], "raised " .. (failures[i].text or ""), { sqlstate = failures[i][3] }))
      end
    end))
    for i in ipairs(failures) do
      assert(client:publish("db", tostring(i)))
    end
    assert.same(require("holt.util.lists").pluck(failures, 1), await(runs, #failures))
  end)

  it("runs a handler again that fails after an HTTP server has asked for a later attempt", function()
    test.expect_error("raised")
    local node <close> = holt.node {}
    local web = node:http { listen = "127.0.0.1:0" }
    web:get("/:status", function(request)
      holt.sleep(request.params.status == "200" and 0.05 or 0)
      return tonumber(request.params.status), "words"
    end)
    local function get(status)
      return assert(holt.http.request(("http://%s/%d"):format(web.address, status)))
    end
    local handlers = {
      { 2, function() assert(get(503).ok, "raised") end },
      { 2, function() return nil, get(429).body end },
      { 2, function() return get(502) end },
      { 2, function() holt.all { function() get(504) end, function() get(200) end } error("raised") end },
      { 2, function() assert(holt.timeout(PATIENCE, get, 408).ok, "raised") end },
      { 1, function() assert(get(500).ok, "raised") end },
      { 1, function() get(503) get(200) error("raised") end },
      { 1, function() get(503) end },
      { 1, function() error("raised") end },
      { 1, function() end },
    }
    local client <close>, runs = holt.mqtt(broker.url), {}
    assert(client:subscribe("http", function(payload)
      local i = tonumber(payload)
      runs[i] = (runs[i] or 0) + 1
      if runs[i] == 1 then
        return handlers[i][2]()
      end
    end))
    for i in ipairs(handlers) do
      assert(client:publish("http", tostring(i)))
    end
    assert.same(require("holt.util.lists").pluck(handlers, 1), await(runs, #handlers))
  end)

  it("gets no retained message again in a session that the broker has kept, but in a new one", function()
    broker:run("pub", "-q", "1", "-r", "-t", "valve", "-m", "open")
    local kept <close> = holt.mqtt(broker.url, { client_id = "kept", persistent = true })
    local clean <close> = holt.mqtt(broker.url)
    local got = { [kept] = {}, [clean] = {} }
    for client, list in pairs(got) do
      assert(client:subscribe("valve", function(payload) list[#list + 1] = payload end))
      await(list, 1)
    end
    assert(kept:subscribe("marker", print)) -- Its answer follows the acknowledgement.
    broker:kill("TERM")
    broker:restart()
    assert.same({ "open", "open" }, await(got[clean], 2))
    broker:run("pub", "-q", "1", "-r", "-t", "end", "-m", "end")
    assert(kept:subscribe("end", function(payload) table.insert(got[kept], payload) end))
    assert.same({ "open", "end" }, await(got[kept], 2))
  end)

  it("subscribes on the next connection if one ends directly after the login", function()
    local logins = 0
    local server = mock.start { connect = function(_, _, connection)
      logins = logins + 1
      if logins > 1 then
        return mock.connack(0)
      end
      connection:write(mock.connack(0))
      connection:close()
    end }
    local client <close> = holt.mqtt(server.url)
    assert(client:subscribe("door", print))
    await(server.sizes.subscribe, 1)
  end)

  it("says unknown while the broker is paused, and bounds its buffer while it is away", function()
    local collected = broker:collect("away")
    local client <close> = holt.mqtt(broker.url, { buffer_max = 2, buffer_bytes = 100 })
    assert(client:publish("away", "1"))
    assert.equal("too_large", code_of(client:publish("away", ("x"):rep(100))))
    broker:pause()
    assert.equal("unknown", code_of(client:publish("away", "2", { timeout = 2 })))
    broker:resume()
    assert(client:flush())
    broker:kill("TERM")
    test.wait_until("the client misses the broker", function() return not client:status().connected end)
    test.wait_until("a publish is refused", function()
      return code_of(client:publish("away", "never", { timeout = 0.05 })) == "connection_refused"
    end)
    assert(client:publish("away", "3", { wait = false }) and client:publish("away", "4", { wait = false }))
    assert.equal("buffer_full", code_of(client:publish("away", "never", { wait = false })))
    broker:restart()
    assert(client:flush(PATIENCE))
    assert.same({ "away 1", "away 2", "away 3", "away 4" }, collected(4))
  end)

  it("under load, through a pause, a restart and a kill: no election, nothing twice, nothing acknowledged is lost", function()
    local collected = broker:collect("load")
    local nodes = test.up { nodes = require("holt.topology").mesh { "a", "b", "c" }, script = test.write("load.lua", ([[
      holt = require "holt"
      node, client = holt.node { cluster = { members = 3, election_timeout = 2 } }, holt.mqtt(%q)
      outcomes, acknowledged, heard = {}, 0, 0
      function begin()
        assert(client:subscribe("load", function() heard = heard + 1 end))
        for _ = 1, 4 do
          holt.go(function()
            while not is_over do
              local n = #outcomes + 1
              outcomes[n] = "unknown"
              local ok, err = client:publish("load", tostring(n), { timeout = 0.3 })
              outcomes[n], acknowledged = ok and "ok" or err.code, acknowledged + (ok and 1 or 0)
              holt.sleep(0.005)
            end
          end)
        end
      end]]):format(broker.url)) }
    local leader = nodes[nodes.a:wait_for("node:leader()")]
    leader:eval("elections = 0 node.events:on('leader', function() elections = elections + 1 end) begin()")
    local function goes_on()
      leader:wait_for(("acknowledged > %d and heard > %d"):format(leader:eval("acknowledged") + 20, leader:eval("heard") + 20))
    end
    goes_on()
    broker:pause()
    leader:wait_for(("#outcomes > %d"):format(leader:eval("#outcomes") + 56)) -- longer than an election takes to begin
    broker:resume()
    goes_on()
    broker:kill("TERM")
    broker:restart()
    goes_on()
    local outcomes, seen, count = leader:eval("outcomes"), {}, 0
    for _, outcome in ipairs(outcomes) do
      count = count + ((outcome == "ok" or outcome == "unknown") and 1 or 0)
    end
    leader:wait_for(("acknowledged > %d"):format(count + 10))
    for _, line in ipairs(collected(count + 10)) do
      local n = tonumber(line:match("%d+"))
      assert.is_nil(seen[n], "sent twice")
      seen[n] = true
    end
    for n, outcome in ipairs(outcomes) do
      assert(outcome == "unknown" or (outcome == "ok") == (seen[n] == true), n .. " was " .. outcome)
    end
    broker:kill()
    broker:restart()
    goes_on()
    assert.equal(0, leader:eval("elections"))
  end)

  it("checks the broker's certificate and name, and tells a wrong password", function()
    local keys, passwords = test.folder() .. "/broker.pem", test.folder() .. "/passwords"
    assert(holt.process.run({ "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
      "/CN=broker", "-addext", "subjectAltName=DNS:localhost", "-keyout", keys, "-out", keys }, CHILD))
    assert(holt.process.run({ "mosquitto_passwd", "-c", "-b", passwords, "ada", "s3cret" }, CHILD))
    local secure = mosquitto.start(("certfile %s\nkeyfile %s\npassword_file %s"):format(keys, keys, passwords))
    local function try(host, password, tls)
      local client <close> = holt.mqtt(("mqtts://ada:%s@%s:%d"):format(password, host, secure.port), { tls = tls, timeout = 1 })
      return test.wait_until("the broker has answered", function()
        local ok, err = client:subscribe("a", print)
        assert.not_matches(password, tostring(client) .. tostring(err))
        local outcome = ok and code_of(client:publish("b", ("x"):rep(100000))) or err.code
        return outcome ~= "timeout" and outcome ~= "unknown" and outcome
      end)
    end
    assert.is_true(try("localhost", "s3cret", { authority = keys }))
    assert.is_true(try("127.0.0.1", "s3cret", { authority = keys, name = "localhost" }))
    assert.is_true(try("127.0.0.1", "s3cret", { verify = false }))
    assert.equal("wrong_name", try("127.0.0.1", "s3cret", { authority = keys }))
    assert.equal("wrong_authority", try("localhost", "s3cret"))
    assert.equal("permission", try("localhost", "guessed", { authority = keys }))
    secure:kill()
    assert.equal("connection_refused", try("127.0.0.1", "s3cret", { verify = false }))

    secure = mosquitto.start(("certfile %s\nkeyfile %s\ncafile %s\nrequire_certificate true\npassword_file %s"):format(
      keys, keys, keys, passwords))
    assert.is_true(try("localhost", "s3cret", { authority = keys, keys = keys }))
    local shy <close> = holt.mqtt("mqtts://ada:s3cret@localhost:" .. secure.port, { tls = { authority = keys }, timeout = 0.5 })
    assert.is_nil(shy:publish("a", "without a certificate"))
  end)

  it("does what docs/use/mqtt.md and docs/use/bridges.md say", function()
    local collected = broker:collect("plant/#")
    local node <close> = holt.node {}
    for _, page in ipairs { "mqtt", "bridges" } do
      local text = assert(holt.file.read("docs/use/" .. page .. ".md")):match("```lua\n(.-)```"):gsub("1883", tostring(broker.port))
      assert(load(text, "=" .. page, "t", setmetatable({ node = node, holt = holt, print = function() end }, { __index = _G })))()
    end
    assert.equal("eco\n", broker:run("sub", "-t", "gateway/mode", "-C", "1"))
    assert.same({ 'plant/7/alarms/fire {"floor":2}' }, collected(1))
  end)

  it("refuses misuse, and says what to do", function()
    local client <close> = holt.mqtt(broker.url)
    assert.error_matches(function() client:publish("a/#", "") end, "mqtt:publish: only a filter")
    assert.error_matches(function() client:publish("a", {}) end, "holt.json.encode")
    assert.error_matches(function() client:publish("a", 21.5) end, "must be a string, got number")
    assert.error_matches(function() client:subscribe("a/#/b", print) end, "whole last level")
    assert.error_matches(function() client:subscribe("a", print, { qos = 2 }) end, "take qos = 1")
    assert.error_matches(function() holt.mqtt(broker.url, { persistent = true }) end, "client_id")
    client:close()
    assert.equal("closed", code_of(client:publish("a", "")))
  end)
end)
