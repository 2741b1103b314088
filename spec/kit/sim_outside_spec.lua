-- Tags: twice sample=4
local scenarios = require("spec.helper.scenarios")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local passes, fails = scenarios.passes, scenarios.fails

local PLAIN = "holt = require 'holt' node = holt.node {} "

local function code_of(_, err)
  return err and err.code
end

for _, kind in ipairs { "sim", "real" } do
  local function scenario(name, script, f)
    it(("test.%s: %s"):format(kind, name), function()
      test[kind](name, { script = test.write("node.lua", PLAIN .. script), nodes = 1, seeds = 2 }, f)
    end)
  end

  scenario("a request with tls.name goes to the host of its URL", "", function(s)
    s:stand_in("https://pay.example", function(request) return 200, request.headers.host end)
    assert.equal("pay.example", s:eval("n1", "assert(holt.http.request('https://pay.example/', { tls = { name = 'inner' } })).body"))
  end)

  scenario("a webhook reaches a node, which calls an API that loses requests and answers", [[
    node:http { listen = "127.0.0.1:0" }:post("/hook", function(request)
      local order = request:json()
      local response, err = holt.http.request("https://pay.example/charge", { body = order, query = { v = 2 }, timeout = order.timeout })
      return 200, response and response:json() or { code = err.code }
    end)]], function(s)
    local sum = 0
    local api = s:stand_in("https://pay.example", function(request)
      assert.same({ "POST", "/charge", "2" }, { request.method, request.path, request.query.v })
      sum = sum + request:json().amount
      return 201, { sum = sum }
    end)
    local short = kind == "real" and require("holt.test.waiting").scaled(0.5) or 0.5
    local function pay(amount, timeout)
      return assert(s:request("n1", "/hook", { body = { amount = amount, timeout = timeout } })):json()
    end
    assert.same({ sum = 1 }, pay(1))
    api:lose("request")
    assert.same({ code = "unknown" }, pay(10, short))
    api:lose("answer", "^POST /charge")
    assert.same({ code = "unknown" }, pay(100, short))
    api:stop()
    assert.same({ code = "connection_refused" }, pay(1000, short))
    api:start()
    s:cut("n1", api)
    assert.same({ code = "timeout" }, pay(10000, short))
    s:heal()
    assert.same({ sum = 103 }, pay(2))
    s:crash("n1")
    assert.equal("connection_refused", code_of(s:request("n1", "/hook")))
  end)

  -- On real processes libcurl gives the expected values.
  scenario("requests to a server of a node have the results of libcurl", [[
    web = node:http { listen = "127.0.0.1:0" }
    web:any("/a/echo", function(r) return 200, ("%s %s %s"):format(r.method, r.body, r.headers.authorization) end)
    web:any("/a/b/:status", function(r) return tonumber(r.params.status), "", { Location = "../echo" } end)
    web:get("/loop", function() return 302, "", { Location = "/loop" } end)
    web:get("/long", function() return 200, ("x"):rep(600000):gmatch(("."):rep(100)) end)
    function ask(path, options)
      local response, err = holt.http.request(web.url .. path, options)
      return response and response.status .. " " .. (#response.body > 99 and #response.body or response.body) or err.code
    end]], function(s)
    for call, expected in pairs {
      ["'/a/echo', { body = ('a b'):gmatch('%a') }"] = "200 POST ab nil",
      ["'/a/echo', { method = 'HEAD' }"] = "200 ",
      ["'/a/b/303', { body = 'x', headers = { Authorization = 'me' } }"] = "200 GET  me",
      ["'/a/b/307', { body = 'x' }"] = "200 POST x nil",
      ["'/a/b/308', { method = 'PUT', body = 'x' }"] = "200 PUT x nil",
      ["'/a/b/302', { redirects = 0 }"] = "302 ",
      ["'/a/b/302', { body = 'x' }"] = "protocol",
      ["'/loop'"] = "limit",
      ["'/long'"] = "200 600000",
      ["'/long', { max_bytes = 9 }"] = "too_large",
    } do
      assert.equal(expected, s:eval(1, "ask(" .. call .. ")"), call)
    end
  end)

  scenario("a stand-in answers for Redis", "redis = holt.redis 'rediss://cache/2'", function(s)
    local count = 0
    local redis = s:stand_in("redis://cache", function(command, key)
      if command ~= "INCR" then
        return nil, "ERR unknown command"
      end
      count = count + 1
      return { key, count }
    end)
    assert.same({ "k", 1 }, s:eval(1, "redis:call('incr', 'k')"))
    assert.equal("remote_error", code_of(s:eval(1, "redis:call('GET', 'k')")))
    redis:lose("answer")
    assert.is_nil(s:eval(1, "redis:call('INCR', 'k')"))
    assert.same({ "k", 3 }, s:eval(1, "redis:call('INCR', 'k')"))
  end)

  scenario("a fake for Redis is a cluster of one server", "redis = holt.redis('redis://cache:7000', { cluster = true })", function(s)
    local seen = {}
    s:stand_in("redis://cache", function(command, key)
      table.insert(seen, command .. " " .. key)
      return #seen
    end)
    assert.equal(1, s:eval(1, "redis:call('INCR', 'a')"))
    assert.same({ 2 }, s:eval(1, "redis:call('MULTI') and redis:call('INCR', 'b') and redis:call('EXEC')"))
    assert.same({ "INCR a", "INCR b" }, seen)
    assert.same({ { 0, 16383, { "", 7000 } } }, s:eval(1, "redis:call('cluster', 'slots')"))
    assert.equal(3, s:eval(1, "holt.redis('redis://cache:7000'):call('CLUSTER', 'SLOTS')"))
  end)

  scenario("a stand-in for Redis aborts a transaction after a write to a watched key", [[
    redis, same, apart = holt.redis "redis://cache", holt.redis "redis://cache", holt.redis "redis://cache/1"
    function commits_after(client, ...)
      assert(redis:call("WATCH", "k"))
      client:call(...)
      assert(redis:call("MULTI"))
      assert(redis:call("INCR", "k"))
      local replies, err = redis:call("EXEC")
      return err or replies ~= nil
    end]], function(s)
    local count = 0
    s:stand_in("redis://cache", function(command)
      if command == "LPUSH" then
        return nil, "WRONGTYPE"
      elseif command == "INCR" then
        count = count + 1
      end
      return true
    end)
    for _, write in ipairs { "same, 'SET', 'k', 1", "redis, 'DEL', 'a', 'k'", "same, 'EVAL', '', 1, 'k'", "apart, 'FLUSHALL'" } do
      assert.is_false(s:eval(1, "commits_after(" .. write .. ")"), write)
    end
    for _, other in ipairs { "same, 'GET', 'k'", "same, 'MSET', 'a', 'k'", "apart, 'SET', 'k', 1", "same, 'LPUSH', 'k', 1" } do
      assert.is_true(s:eval(1, "commits_after(" .. other .. ")"), other)
    end
    assert.equal(4, count)
  end)

  scenario("a stand-in for PostgreSQL commits, rolls back, refuses and notifies", [[
    db = holt.postgres "postgres://shop@db/shop"
    function add(id, is_regretted)
      return db:transaction(function(tx)
        assert(tx:execute("insert into orders values ($1, $2)", id, { items = { "tea" } }))
        if is_regretted then return nil, "regretted" end
        return true
      end)
    end
    function ids()
      return db:transaction(function(tx)
        local text = ""
        for row in tx:rows { "select * from orders", batch = 2 } do text = text .. row.id end
        return text
      end)
    end
    assert(db:listen("news", function(payload) print("heard " .. payload) end))]], function(s)
    local orders = {}
    local db = s:stand_in("postgres://db", function(sql, values, on_commit)
      if sql:find("^select") then
        return orders
      elseif values[1] == 0 then
        return nil, { sqlstate = "23505", message = "duplicate key" }
      end
      on_commit(function() table.insert(orders, { id = values[1], body = values[2], raw = "\0\255" }) end)
      return 1
    end)
    assert.is_true(s:eval(1, "add(1)"))
    assert.is_nil(s:eval(1, "add(2, true)"))
    db:lose("request", "^COMMIT")
    assert.equal("unknown", code_of(s:eval(1, "add(3)")))
    db:lose("answer", "^COMMIT")
    assert.equal("unknown", code_of(s:eval(1, "add(4)")))
    assert.equal("exists", code_of(s:eval(1, "db:execute('insert into orders values ($1)', 0)")))
    assert.equal(1, s:eval(1, "db:execute('insert into orders values ($1, $2)', 5, nil)"))
    assert.same({ id = 1, body = { items = { "tea" } }, raw = "\0\255" }, s:eval(1, "db:query('select * from orders')[1]"))
    assert.equal(require("holt").null, orders[3].body)
    assert.equal("145", s:eval(1, "select(-1, ids())"))
    db:notify("news", "hello")
    s:wait_output(1, "heard hello")
  end)

  scenario("a stand-in for PostgreSQL serves db:session and reset = false", [[
    db, unreset = holt.postgres "postgres://db/shop", holt.postgres("postgres://db/shop", { reset = false })
    function migrate()
      return db:session(function(session)
        assert(session:execute "set lock_timeout = 0")
        session:execute "select pg_advisory_lock(1)"
        return session:transaction(function(tx) return tx:execute "drop table orders" end)
      end)
    end]], function(s)
    local seen = {}
    local db = s:stand_in("postgres://db", function(sql)
      table.insert(seen, sql)
      return 1
    end)
    assert.equal(1, s:eval(1, "migrate()"))
    db:lose("request", "advisory")
    assert.equal("connection_reset", code_of(s:eval(1, "migrate()")))
    assert.equal("invalid", code_of(s:eval(1, "db:execute 'select pg_advisory_lock(2)'")))
    assert.equal(1, s:eval(1, "unreset:execute 'select pg_advisory_lock(3)'"))
    assert.same({ "select pg_advisory_lock(1)", "drop table orders", "select pg_advisory_lock(3)" }, seen)
  end)

  scenario("a stand-in for NATS carries messages and requests both ways", [[
    nats = holt.nats "nats://broker"
    nats:subscribe("ask.*", function(payload, message) message:respond(payload .. "!") end)
    nats:flush()
    print("subscribed")]], function(s)
    local broker = s:stand_in("nats://broker", function(message) return message.topic == "time" and "noon" or nil end)
    s:wait_output(1, "subscribed")
    assert.equal("hi!", broker:request("ask.me", "hi").payload)
    assert.equal("no_responder", code_of(broker:request("ask.me.too", "hi")))
    assert.equal("noon", s:eval(1, "nats:request('time', '')"))
    assert.equal("no_responder", code_of(s:eval(1, "nats:request('date', '')")))
    broker:lose("answer")
    assert.equal("unknown", code_of(s:eval(1, "nats:publish('log', 'one') return nats:flush()")))
    assert.same({ node = "n1", topic = "log", payload = "one" }, broker.messages[#broker.messages])
  end)

  scenario("a stand-in for MQTT is bridged, and keeps a session across a crash", [[
    local mqtt = holt.mqtt("mqtt://broker", { client_id = "gate", persistent = true, will = { topic = "gone", payload = "gate" } })
    node:on("sensors.*", function(value) print("got " .. value.n) node:emit("sums.all", value.n) end)
    assert(node:bridge(mqtt, { import = "sensors/+", export = "sums.*" }))
    print("bridged")]], function(s)
    local last = {}
    local broker = s:stand_in("mqtt://broker", function(message) last[message.topic] = message.payload end)
    broker:publish("sensors/a", { n = 1 }, { retain = true })
    s:wait_until("the retained message is summed", function() return last["sums/all"] == "1" end)
    assert.is_false(broker:publish("sensors/a/b", { n = 0 }))
    s:crash("n1")
    assert.is_true(broker:publish("sensors/b", { n = 2 }))
    s:wait_until("the will is published", function() return last.gone == "gate" end)
    s:restart("n1")
    s:wait_output("n1", "got 2")
    s:run(0.2)
    broker:lose("request", "^PUBACK")
    broker:publish("sensors/b", { n = 3 })
    s:wait_output("n1", "got 3.*got 3")
  end)

  scenario("a stand-in for MQTT repeats a retained message after a reconnect, except in a kept session of version 5", [[
    counts = { kept = 0, clean = 0, old = 0 }
    clients = {}
    for id in pairs(counts) do
      local mqtt = holt.mqtt("mqtt://broker", { client_id = id, persistent = id ~= "clean", version = id == "old" and "3.1.1" or nil })
      assert(mqtt:subscribe("valve", function(payload)
        counts[id] = counts[id] + (payload == "open" and 1 or 0)
      end))
      clients[id] = mqtt
    end]], function(s)
    local broker = s:stand_in("mqtt://broker", function() end)
    broker:publish("valve", "open", { retain = true })
    s:wait_until("each has the message", function() return s:eval(1, "counts.kept + counts.clean + counts.old") == 3 end)
    s:run(0.1) -- The acknowledgements arrive.
    broker:stop()
    broker:start()
    s:wait_until("two have it again", function() return s:eval(1, "counts.clean + counts.old") == 4 end)
    assert(s:eval(1, "clients.kept:subscribe('marker', print) ~= nil")) -- Its answer follows that of the renewal.
    s:run(0.1)
    assert.same({ kept = 1, clean = 2, old = 2 }, s:eval(1, "counts"))
  end)
end

describe("the outside of a simulation", function()
  it("carries HTTP between nodes over the network, with its faults", function()
    passes(PLAIN .. [[node:http { listen = ":80", insecure = true }:any("/", function() holt.sleep(1) return 200, node.name end)]], {},
      function(s)
        local function ask(method, fault)
          s:at(s:now() + 0.5, fault or function() end)
          local response, err = s:eval("n1", "holt.http.request('http://n2/', { method = ..., timeout = 3 })", method)
          return response and response.body or err.code
        end
        assert.equal("n2", ask("POST"))
        assert.equal("unknown", ask("POST", function() s:drop("n1", "n2") end))
        assert.equal("connection_reset", ask("GET", function() s:drop("n1", "n2") end))
        assert.equal("timeout", ask("GET", function() s:cut("n2") end))
        assert.equal("timeout", code_of(s:request("n2", "/", { timeout = 2 })))
        s:heal()
        assert.equal("n2", s:request("n2", ":80/").body)
      end)
  end)

  it("runs other clients on the machine of the spec", function()
    passes(PLAIN .. "assert(holt.net.udp.listen('0.0.0.0:7650', { insecure = true }, print))", { nodes = 1 }, function(s)
      s:run(1)
      s:eval("outside", "local socket = holt.net.udp.connect('n1:7650') for _ = 1, 9 do socket:send('door open') end")
      s:wait_output("n1", "door open", 1)
    end)
  end)

  it("finds with the faults of a seed that a script pays twice, and passes with a key #slow", function()
    local script = PLAIN .. [[
      for order = 1, 40 do
        while not holt.http.request("https://pay.example/", { body = { order = order } }) do holt.sleep(1) end
        holt.sleep(0.3)
      end
      print("done")]]
    local function pay(has_keys)
      return function(s)
        local is_paid = {}
        s:stand_in("https://pay.example", function(request)
          assert(has_keys or not is_paid[request:json().order], "paid twice")
          is_paid[request:json().order] = true
          return 200
        end)
        s:run(20)
        s:eventually("all are paid", function() return #is_paid == 40 end)
      end
    end
    fails("to 1:.*loses the answer to a request of n1: POST /\n.*paid twice", script, { nodes = 1, faults = "outside", seeds = 10 }, pay())
    local drawn = passes(script, { nodes = 1, faults = "outside", seeds = 5, strict = true }, pay(true)).faults
    assert(drawn.slow and drawn.unreachable and drawn.lost_request and drawn.lost_answer)
  end)

  it("takes readings from MQTT to PostgreSQL and NATS under all faults, alike in two runs of a seed #slow", function()
    passes(PLAIN .. [[
      local db, nats = holt.postgres "postgres://db/plant", holt.nats()
      local mqtt = holt.mqtt { client_id = node.name, persistent = true }
      local function store(reading)
        return db:transaction(function(tx) return tx:execute("insert into readings values ($1)", reading) end)
      end
      local function take(reading)
        while not (store(reading) and nats:request("stored", reading)) do holt.sleep(1) end
      end
      holt.go(function() while not mqtt:subscribe("readings/#", take) do holt.sleep(1) end end)]],
      { nodes = 1, seeds = seeds.count(8), strict = true, faults = "all" }, function(s)
        local is_stored, is_told, count = {}, {}, 0
        local broker = s:stand_in("mqtt")
        s:stand_in("postgres", function(_, values, on_commit) on_commit(function() is_stored[tonumber(values[1])] = true end) end)
        s:stand_in("nats", function(message)
          is_told[tonumber(message.payload)] = assert(is_stored[tonumber(message.payload)])
          return "thanks"
        end)
        for _ = 1, 40 do
          count = count + (broker:publish("readings/a", count + 1) and 1 or 0)
          s:run(1)
        end
        s:eventually("all have arrived", function() return count > 0 and #is_told == count end, 300)
      end)
  end)

  it("fails the run when a handler of a subscription raises", function()
    fails("cannot read this", PLAIN .. "holt.nats():subscribe('a', function() error('cannot read this') end)", {}, function(s)
      local broker = s:stand_in("nats")
      s:run(1)
      broker:publish("a", "")
      s:run(1)
    end)
  end)

  it("shows the bug of docs/use/stand-ins.md, and passes with the fix of that page #slow", function()
    local script, spec = table.unpack(require("spec.helper.pages").blocks("docs/use/stand-ins.md"))
    local path = test.write(spec.file, (spec.text:gsub('"shop.lua"', ("%q"):format(test.write(script.file, script.text)))))
    local command = { "test", path, env = { HOLT_SEEDS = false } }
    local program = test.holt(command)
    assert.equal(1, (program:wait(60)))
    assert.matches("loses the answer.*is paid twice", program:output())
    test.write(script.file, (script.text:gsub("body = order", '%0, headers = { ["Idempotency-Key"] = order.id }')))
    assert.equal(0, (test.holt(command):wait(60)))
  end)

  it("is refused without a stand-in, with advice", function()
    fails('node.lua:1: .*s:stand_in%("https://pay.example"', PLAIN .. "holt.http.request('https://me:secret@pay.example/x')", {})
    fails('node.lua:1: .*s:stand_in%("redis"', PLAIN .. "holt.redis {}", {})
    fails('s:stand_in%("redis://other:6379"', PLAIN .. "holt.redis { host = 'other' }:call('PING')", {}, function(s)
      s:stand_in("redis://cache", print)
      s:run(1)
    end)
    fails("takes a server such as", PLAIN, {}, function(s) s:stand_in("ftp://a", print) end)
    fails("before they run", PLAIN, {}, function(s) s:run(1) s:stand_in("redis", print) end)
  end)
end)
