--- The column of MQTT. The server is the mosquitto of PATH; a mock gives the reason codes and announcements that mosquitto lacks.
local assert = require("luassert")
local certificates = require("spec.helper.certificates")
local holt = require("holt")
local mock = require("spec.helper.mqtt_mock")
local mosquitto = require("spec.helper.mosquitto")
local rows = require("spec.outside.conformance.rows")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local column = { refusals = {} }

local OPEN = "allow_anonymous true\n"

function column.start(situation)
  local tls = situation.tls
  if situation.password then
    local path = test.folder() .. "/passwords"
    assert(holt.process.run({ "mosquitto_passwd", "-c", "-b", path, "ada", situation.password }, { env = { LD_PRELOAD = false } }))
    return mosquitto.start("password_file " .. path)
  end
  return mosquitto.start(OPEN .. (tls and ("certfile %s\nkeyfile %s\ncafile %s\nrequire_certificate %s"):format(tls.certificate, tls.key,
    tls.authority, situation.wants_certificate == true) or ""))
end

function column.client(wish)
  return holt.mqtt(("mqtt://%s:%d"):format(wish.host, wish.port), { timeout = wish.timeout, tls = wish.tls, password = wish.password,
    user = wish.password and "ada", keepalive = 5, version = wish.version, will = wish.will })
end

function column.use(client)
  return client:publish("used", "1")
end

function column.stop()
  mock.stop_all()
  mosquitto.stop_all()
end

local function publish(options)
  return function(client) return client:publish("a", "1", options) end
end

local function subscribe(filter, options)
  return function(client) return client:subscribe(filter, print, options) end
end

-- A mosquitto with these lines, or a mock with these answers, refuses this call.
local function refusal(code, says, server, call, wish)
  return { code = code, says = says, provoke = function()
    return call(rows.client(column, type(server) == "string" and mosquitto.start(OPEN .. server) or mock.start(server), wish))
  end }
end

local function announcing(properties)
  return { connect = function() return mock.connack(0, properties) end }
end

-- The reasons of each packet in the standard, by the code that a script gets.
local function add_reasons(name, by_code, answers_of, call, wish)
  for code, reasons in pairs(by_code) do
    for _, reason in ipairs(reasons) do
      column.refusals[("%s with reason 0x%02X"):format(name, reason)] =
        refusal(code, ("(reason %d)"):format(reason), answers_of(reason), call, wish)
    end
  end
end

-- `subscribe` returns at once for a reason that may pass, and the status has the error.
local function subscribe_or_status(client)
  local _, err = client:subscribe("a", print)
  return nil, err or client:status().error
end

add_reasons("a login", { permission = { 0x86, 0x87, 0x8A, 0x8C }, wrong_version = { 0x84 },
  invalid = { 0x85, 0x90, 0x95, 0x99, 0x9A, 0x9B }, connection_refused = { 0x80, 0x81, 0x82, 0x83, 0x88, 0x89, 0x97, 0x9C, 0x9D, 0x9F },
}, function(reason)
  return { connect = function() return mock.connack(reason) end }
end, subscribe_or_status)

add_reasons("a login of 3.1.1", { wrong_version = { 1 }, invalid = { 2 }, connection_refused = { 3 }, permission = { 4, 5 },
}, function(reason)
  return { connect = function() return mock.packet(0x20, string.char(0, reason)) end }
end, subscribe_or_status, { version = "3.1.1" })

for qos = 1, 2 do
  add_reasons("a message of QoS " .. qos, { permission = { 0x87 }, remote_error = { 0x80, 0x83, 0x90, 0x91, 0x97, 0x99 } }, function(reason)
    return { publish = function(...) return mock.puback(reason, ...) end }
  end, publish({ qos = qos }))
end

add_reasons("a subscription", { permission = { 0x87 }, remote_error = { 0x80, 0x83, 0x8F, 0x91, 0x97, 0x9E, 0xA1, 0xA2 } }, function(reason)
  return { subscribe = function(rest) return mock.suback(reason, rest) end }
end, subscribe("a"))

add_reasons("a subscription by a DISCONNECT", { permission = { 0x87 }, invalid = { 0x8F, 0x90, 0x95, 0x99, 0x9A, 0x9B, 0x9E, 0xA1, 0xA2 },
  connection_reset = { 0x80, 0x81, 0x82, 0x83, 0x89, 0x8B, 0x8D, 0x8E, 0x93, 0x94, 0x96, 0x97, 0x98, 0x9C, 0x9D, 0x9F, 0xA0 },
}, function(reason)
  return { subscribe = function() return mock.disconnect(reason) end }
end, subscribe_or_status)

add_reasons("a message by a DISCONNECT", { unknown = { 0x87, 0x8B } }, function(reason)
  return { publish = function() return mock.disconnect(reason) end }
end, publish())

column.refusals["a message that mosquitto's rules forbid"] = { code = "permission", provoke = function()
  return column.use(rows.client(column, mosquitto.start(OPEN .. "acl_file " .. test.write("acl", "topic read #\n"))))
end }

column.capabilities = {
  ["retained messages"] = refusal("invalid", "without 'retain'", "retain_available false", publish({ retain = true })),
  ["retained wills"] = refusal("invalid", "(reason 154)", "retain_available false", publish(), { will = { topic = "w", retain = true } }),
  ["QoS 1"] = refusal("invalid", "at most qos = 0", "max_qos 0", publish()),
  ["the wildcard +"] = refusal("invalid", "no wildcards", announcing("\x28\0"), subscribe("a/+")),
  ["the wildcard #"] = refusal("invalid", "no wildcards", announcing("\x28\0"), subscribe("#")),
  ["shared subscriptions"] = refusal("invalid", "without 'group'", announcing("\x2A\0"), subscribe("a", { group = "g" })),
}

column.limits = {
  ["the highest QoS"] = { code = "invalid", prepare = function()
    local client = rows.client(column, mosquitto.start(OPEN .. "max_qos 1"))
    return 1, function(qos) return client:publish("a", "1", { qos = qos }) end
  end },
  ["the size of a message at mosquitto"] = { code = "too_large", prepare = function()
    local broker = mosquitto.start(OPEN .. "max_packet_size 1000")
    local client = rows.client(column, broker)
    return 1000 - 9, function(size) -- type 1, length 2, topic 3, number 2, properties 1
      local ok, err = client:publish("a", ("x"):rep(size), { retain = true })
      assert(not ok or broker:run("sub", "-t", "a", "-C", "1", "-N") == ("x"):rep(size))
      return ok, err
    end
  end },
}

-- The mock measures the packets: `call` adds a text of some length to a packet of that name.
local function packet_limit(name, call)
  return { code = "too_large", prepare = function()
    local broker = mock.start(announcing(string.pack(">BI4", 0x27, 300)))
    local client, sizes = rows.client(column, broker), broker.sizes[name]
    local function send(length)
      local count = #sizes
      local ok, err = call(client, ("x"):rep(length))
      return ok and test.wait_until("the packet has come", function() return sizes[count + 1] end), err
    end
    local overhead = assert(send(200)) - 200
    return 300, function(size) return send(size - overhead) end
  end }
end

column.limits["the size of a packet with QoS 0"] = packet_limit("publish", function(client, text)
  return client:publish("a", text, { qos = 0 })
end)
column.limits["the size of a packet with a filter"] = packet_limit("subscribe", function(client, text)
  return client:subscribe(text, print)
end)
column.limits["the size of a packet of a bridge"] = packet_limit("publish", function(client, text)
  local problem
  client.events:once("error", function(err) problem = err end)
  assert(client:broker().publish("a", text, "origin", {}))
  assert(client:flush())
  holt.sleep(0) -- the listener runs
  return not problem or nil, problem
end)

column.limits["the receive maximum"] = { code = "timeout", prepare = function()
  local held = {}
  local answers = announcing(string.pack(">BI2", 0x21, 3))
  function answers.publish(rest, first, connection)
    held[#held + 1] = function() connection:write(mock.puback(0, rest, first)) end
  end
  local client = rows.client(column, mock.start(answers))
  return 3, function(count) -- the last of so many messages is sent without an acknowledgement of the others
    for _ = 1, count - 1 do
      assert(client:publish("a", "", { wait = false }))
    end
    test.wait_until("the others have come", function() return #held == count - 1 end)
    local _, err = client:publish("a", "", { timeout = waiting.scaled(0.2) })
    test.wait_until("all that was sent has come", function() return #held == math.min(count, 3) end)
    while held[1] do
      table.remove(held, 1)()
    end
    assert(client:flush())
    return err.code == "unknown" or nil, err.code ~= "unknown" and err or nil
  end
end }

function column.slow_handler()
  local files = certificates.get()
  local client = column.client({ host = rows.NAME, port = column.start({ tls = files }).port, tls = { authority = files.authority } })
  return client, function()
    local got = {}
    assert(client:subscribe("slow", function(payload)
      holt.sleep(payload == "1" and 14 or 0) -- mosquitto allows 7.5 s, and looks every 6 s
      got[#got + 1] = payload
    end))
    assert(client:publish("slow", "1") and client:publish("slow", "2"))
    test.wait_until("both are handled", function() return got[2] end, 14 + waiting.timeout)
    assert.same({ "1", "2" }, got)
  end
end

column.cannot = {
  optional_tls = "a listener of a broker has TLS or has none",
  primary = "MQTT has no primary",
}

return column
