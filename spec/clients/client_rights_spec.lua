-- Clients with narrow certificates, or at a member that lacks what they need.
-- Tags: sample=4
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = tonumber(arg[1] or 1) } }
]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true } }
  assert(node:ready(600))
]]

local function keys(verb, name, ...)
  local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
  for _, rule in ipairs({ ... }) do
    table.move({ "--allow", rule }, 1, 2, #words + 1, words)
  end
  local program = test.holt(words)
  assert.equal(0, program:wait(), program:output())
  return "--keys=" .. program:output("stdout")
end

local function start(name, member, script, flag)
  local client = test.start { name = name, script = CLIENT .. script .. "\nis_up = true", listen = false,
    control = name .. "-at-" .. member.name, flags = { "--connect", member:address(), flag } }
  client:wait_for("is_up")
  return client
end

local function run(...)
  local program = test.holt(...)
  return program:wait(), program:output()
end

describe("a client with rules", function()
  it("reads by key only what it may read, and does not learn whether another map exists", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local panel = start("panel", hub, "", keys("issue", "panel", "use shop", "read open"))
    hub:eval([[assert(node:map("open"):set("a", 1) and node:map("secret"):set("a", 2))]])
    assert.same({ a = 1 }, (panel:eval([[node:map("open"):get_all { "a" }]])))
    for _, name in ipairs({ "secret", "absent" }) do
      for _, read in ipairs({ "get('a', { try = true })", "entry('a', { try = true })", "get_all({ 'a' }, { try = true })" }) do
        assert.equal("denied", panel:eval(("select(2, node:map(%q):%s).code"):format(name, read)))
      end
      assert.equal("denied", panel:eval(("select(2, node:map(%q):size { try = true }).code"):format(name)))
      local in_txn = "local map = node:map(%q) return select(2, pcall(node.txn, node, function(t) t:get_all(map, { 'a' }) end)).code"
      assert.equal("denied", panel:eval(in_txn:format(name)))
    end
  end)

  it("needs only the right to write a map for its own lease, which gives it no lock or map", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local panel = start("panel", hub, "", keys("issue", "panel", "use shop", "write seats"))
    panel:eval([[assert(node:map("seats"):set("a", 1, { lease = node }))]])
    assert.equal("denied", panel:eval([[select(2, node:lock("holt.node.panel", { try = true })).code]]))
    assert.equal("denied", panel:eval([[select(2, node:map("holt.lease:panel"):set(1, 1)).code]]))
  end)

  it("keeps its lease, its keys and a waiting put when new rules reconnect it #slow", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local panel = start("panel", hub, [[
      local rooms, clips = node:map("rooms"), node:queue("clips", { max_jobs = 1 })
      assert(rooms:set("lobby", 1, { lease = node }) and clips:put(1))
      rooms:own(function(_, owner) owner:serve(function() return owner.revision end) end, { ttl = 600 })
      holt.go(function() is_put = clips:put(2, { wait = 600 }) end)]], keys("issue", "panel", "use shop", "write >", "serve >"))
    local call = "node:map('rooms'):call('lobby', nil, { timeout = 30 })"
    local revision = assert(hub:eval(call))
    keys("renew", "panel", "use shop", "write >", "serve >", "hear news")
    panel:wait_for("node:status().peers[1].connects > 1 and node:barrier()")
    assert.equal(revision, hub:eval(call))
    hub:eval("assert(node:queue('clips'):pop())")
    panel:wait_for("is_put")
  end)

  it("hands its keys over while new rules forbid it to serve #slow", function()
    keys("init")
    local own = [[node:map("rooms"):own(function(_, owner) owner:serve(function() return node.name end) end, { ttl = 3 })]]
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local panel = start("panel", hub, own, keys("issue", "panel", "use shop", "write >", "serve >"))
    hub:eval(own)
    hub:eval("for key = 1, 20 do assert(node:map('rooms'):set(key, true)) end")
    panel:wait_for("node:status().owners[1].keys > 0")
    keys("renew", "panel", "use shop", "write >")
    panel:wait_output("may not serve '_holt.owners.rooms[^\n]*hands its keys over")
    hub:wait_for("node:status().owners[1].keys == 20")
    keys("renew", "panel", "use shop", "write >", "serve >")
    hub:wait_for([[
      for key = 1, 20 do
        if node:map("rooms"):call(key) == "panel" then return true end
      end]])
  end)

  it("subscribes and publishes without a warning, and leaves the subscription of a live namesake alone", function()
    keys("init")
    local m1 = test.start { name = "m1", script = MEMBER, args = { "2" }, flags = { keys("issue", "m1") } }
    local m2 = test.start { name = "m2", script = MEMBER, args = { "2" }, connect = { m1 }, flags = { keys("issue", "m2") } }
    local ear = keys("issue", "ear", "use shop", "write alarms", "serve _holt.emitter.*")
    local script = [[
      local ask = require "holt.backend.client.ask"
      local wait = ask.wait
      function ask.wait(node, limit, name, ...)
        is_tidy = is_tidy or name == "emitters.await_end"
        return wait(node, limit, name, ...)
      end
      assert(node:emitter("alarms"):subscribe("fire", function() end))
    ]]
    local first, second = start("ear", m1, script, ear), start("ear", m2, script, ear)
    second:wait_for("is_tidy")
    local mouth = start("mouth", m1, "", keys("issue", "mouth", "use shop", "read alarms", "call _holt.emitter.*"))
    assert.same({ "ear", "ear" }, mouth:eval([[node:barrier() and node:emitter("alarms"):publish("fire")]]))
    for _, node in ipairs({ m1, m2, first, second, mouth }) do
      assert.not_matches("may not", node:output())
    end
  end)

  it("publishes by its own certificate, and not by its member's", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    hub:eval([[heard = 0 assert(node:emitter("alarms"):subscribe("fire", function() heard = heard + 1 end))]])
    for name, rules in pairs({ blind = { "read news", "call _holt.emitter.*" }, mute = { "read alarms" } }) do
      local client = start(name, hub, "", keys("issue", name, "use shop", table.unpack(rules)))
      for _, method in ipairs({ "publish", "notify" }) do
        assert.same({ "denied", false }, { client:eval(([[local _, err, why = node:emitter("alarms"):%s("fire")
          err = why and why.hub or err
          return err.code, err.may_have_run]]):format(method)) })
      end
    end
    assert.equal(0, hub:eval("heard"))
  end)

  it("subscribes with a warning that names the rule, if it may not be called", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local script = [[for _, event in ipairs { "fire", "flood" } do assert(node:emitter("alarms"):subscribe(event, os.time)) end]]
    local panel = start("panel", hub, script, keys("issue", "panel", "use shop", "write alarms"))
    assert.same({ "panel" }, hub:eval([[node:barrier() and node:emitter("alarms").subscriptions:nodes("flood")]]))
    assert.same({ "panel" }, (panel:eval([[node:emitter("alarms"):publish("fire")]])))
    test.wait_until("the warning", function() return panel:output():find("'serve _holt.emitter.*'", 1, true) end)
    assert.equal(1, select(2, panel:output():gsub("emitter:subscribe: 'panel'", "")))
  end)

  it("is denied at once to publishers anywhere, if it subscribes and may not be called", function()
    keys("init")
    local m1 = test.start { name = "m1", script = MEMBER, args = { "2" }, flags = { keys("issue", "m1") } }
    local m2 = test.start { name = "m2", script = MEMBER, args = { "2" }, connect = { m1 }, flags = { keys("issue", "m2") } }
    start("deaf", m1, 'assert(node:emitter("alarms"):subscribe("fire", print))', keys("issue", "deaf", "use shop", "write alarms"))
    local mouth = keys("issue", "mouth", "use shop", "read alarms", "call _holt.emitter.*")
    for _, publisher in ipairs({ m1, m2, start("mouth", m1, "", mouth), start("mouth", m2, "", mouth) }) do
      local code, may_have_run = publisher:eval([[
        alarms, lost = node:emitter("alarms", { request_timeout = 600 }), {}
        alarms:on("dropped", function(_, _, err) lost[#lost + 1] = err.code end)
        assert(node:barrier(600))
        for _ = 1, 3 do assert(alarms:notify("fire")) end
        local err = select(3, alarms:publish("fire")).deaf
        return err.code, err.may_have_run]])
      assert.same({ "denied", false }, { code, may_have_run })
      publisher:wait_for("#lost == 3")
      assert.same({ "denied", "denied", "denied" }, publisher:eval("lost"))
    end
  end)

  it("is denied at once, like its member, if that member may not be called, and both warn", function()
    keys("init")
    local narrow = keys("issue", "m1", "join shop", "write >", "call >")
    local m1 = test.start { name = "m1", script = MEMBER, args = { "2" }, flags = { narrow } }
    local m2 = test.start { name = "m2", script = MEMBER, args = { "2" }, connect = { m1 }, flags = { keys("issue", "m2") } }
    local subscribe, mouth = 'assert(node:emitter("alarms"):subscribe("fire", os.time))', keys("issue", "mouth")
    local ear = start("ear", m1, subscribe, keys("issue", "ear"))
    m1:eval(subscribe)
    for _, publisher in ipairs({ m2, start("mouth", m1, "", mouth), start("mouth", m2, "", mouth) }) do
      assert.same({ "denied", "denied" }, publisher:eval([[
        assert(node:barrier(600))
        local _, _, why = node:emitter("alarms", { request_timeout = 600 }):publish("fire")
        return { why.ear.code, why.m1.code }]]))
    end
    assert.same({ "ear", "m1" }, (m1:eval([[node:emitter("alarms"):publish("fire")]])))
    test.wait_until("the warning", function() return m1:output():find("such as 'ear'.*'serve _holt.emitter") end)
    test.wait_until("the client's warning", function() return ear:output():find("its member 'm1'.*'serve _holt.emitter") end)
  end)

  it("times out at a publisher without a link to it, with a hint that names the missing rule", function()
    test.write("node.lua", 'node = require("holt").node { cluster = { name = "shop", members = 3 } } alarms = node:emitter "alarms"')
    local topology = test.write("topology.lua", ([[return { script = "node.lua", base_port = 7000, authority = %q,
      nodes = require("holt.topology").mesh { "m1", "m2", { name = "m3", allow = { "join shop", "write >", "call >" } } } }
    ]]):format(test.folder() .. "/own"))
    test.sim("barred", { topology = topology, seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("m1", "node:is_leader() or node:transfer('m1')"))
      assert(s:eval("m3", "alarms:subscribe('fire', os.time)"))
      s:cut("m2", "m3")
      s:drop("m2", "m3")
      s:run(2)
      local code, hint = s:eval("m2", "local _, _, why = alarms:publish('fire') return why.m3.code, why.m3.hint")
      assert.equal("timeout", code)
      assert.matches("'serve _holt.emitter.*'", hint, 1, true)
      s:eval("m2", "alarms:notify('fire')")
      s:run(10)
      assert.matches("was not confirmed.*'serve _holt.emitter", s:output("m2"))
    end)
  end)

  it("cannot have calls to another node denied by claiming its id", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local ear = start("ear", hub, 'assert(node:emitter("alarms"):subscribe("fire", os.time))', keys("issue", "ear"))
    local subject = ear:eval('("_holt.emitter.%016x"):format(node.emitter_id)')
    local claim = ('require("holt.core").node_serve(node, %q, os.time, nil, true)'):format(subject)
    start("other", hub, claim, keys("issue", "other", "use shop"))
    test.wait_until("the claim", function() return hub:output():find(subject, 1, true) end)
    ear:kill()
    hub:wait_for("#node:peers() == 1")
    assert.equal("timeout", hub:eval([[select(3, node:emitter("alarms", { request_timeout = 0.2 }):publish("fire")).ear.code]]))
  end)

  it("tells the exports of a far node from foreign messages, with no right but to use the cluster", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    local far = test.start { name = "far", script = "node = require('holt').node {}", connect = { hub }, flags = { keys("issue", "far") } }
    hub:wait_links(1)
    local poor = start("poor", hub, "is_echo = require('holt.connector.echoes').by_origin(node)", keys("issue", "poor", "use shop"))
    poor:wait_for(("is_echo(%q)"):format(far:eval("node.boot")))
    assert.is_false(poor:eval("is_echo(('1'):rep(16))"))
    assert.not_matches("may not", hub:output())
  end)

  it("completes the names that it may read, also behind many others", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    hub:wait_for([[node:map("photos"):set("a", 1)]])
    hub:eval([[for i = 1, 250 do assert(node:map("hidden-" .. i):set("a", 1)) end]])
    local viewer = start("viewer", hub, "", keys("issue", "viewer", "use shop", "read photos"))
    assert.same({ 'photos"' }, viewer:eval([[require("holt.control.complete").words({}, {}, node, 'node:map("').words]]))
  end)

  it("is told by each verb that it may not read an object", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    hub:wait_for([[node:map("photos"):set("a", 1)]])
    local poor = keys("issue", "poor", "use shop")
    for _, verb in ipairs({ "get", "watch", "export", "destroy" }) do
      local code, said = run(verb, "photos", "--connect", hub:address(), poor)
      assert.equal(1, code)
      assert.matches("may not read 'photos'.*%[denied%]", said)
    end
  end)
end)

describe("a client that may use only some queues", function()
  -- mail and pay each have a dead letter, with the id QUEUE-1, in their common queue "failed".
  local function start_hub()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    hub:wait_for("node:ready()")
    hub:eval([[
      for _, name in ipairs { "mail", "pay" } do
        local queue = node:queue(name, { attempts = 1, dead = "failed" })
        assert(queue:put("a job", { id = name .. "-1" }) and queue:reserve():nack { error = "declined" })
      end
    ]])
    return hub
  end

  local function code_of(client, call)
    return client:eval(("local _, err = %s return err and err.code"):format(call))
  end

  it("puts no dead letter back into a queue that it may not write", function()
    local hub = start_hub()
    local mailer = start("mailer", hub, "failed = node:queue('failed')", keys("issue", "mailer", "use shop", "write mail", "write failed",
      "read pay"))
    for _, options in ipairs({ "", "from = 'pay'", "id = 'pay-1'" }) do
      assert.equal("denied", code_of(mailer, ("failed:retry { %s }"):format(options)), options)
    end
    assert.same({ 0, 0 }, hub:eval("return { node:queue('pay'):size(), node:queue('mail'):size() }"))
    assert.equal(1, hub:eval("return node:queue('failed'):retry { from = 'pay' }"))
    assert.equal(1, mailer:eval("return failed:retry()"))
  end)

  it("retries its own queue only with the right to write the dead letter queue", function()
    local hub = start_hub()
    local reader = start("reader", hub, "mail = node:queue('mail')", keys("issue", "reader", "use shop", "write mail", "read failed"))
    assert.equal("denied", code_of(reader, "mail:retry()"))
    local writer = start("writer", hub, "mail = node:queue('mail')", keys("issue", "writer", "use shop", "write mail", "write failed"))
    assert.equal(1, writer:eval("return mail:retry()"))
  end)

  it("reserves no job once it has lost the right to the dead letter queue", function()
    local hub = start_hub()
    local mailer = start("mailer", hub, "", keys("issue", "mailer", "use shop", "write mail"))
    hub:eval("assert(node:queue('mail'):put('another'))")
    mailer:eval("mail = node:queue('mail', { attempts = 1, dead = 'failed' })")
    assert.equal("denied", code_of(mailer, "mail:reserve()"))
    mailer:eval("mail.has_dead = true") -- as after a first reserve with an earlier certificate
    assert.equal("denied", code_of(mailer, "mail:reserve()"))
    assert.equal(1, hub:eval("return node:queue('mail'):size()"))
  end)

  it("warns when it stores `attempts` without the right to the default dead letter queue", function()
    local mailer = start("mailer", start_hub(), "", keys("issue", "mailer", "use shop", "write a", "write a.dead", "write b", "write c"))
    mailer:eval("assert(node:queue('a', { attempts = 3 }):ready())")
    assert.same({ attempts = 3 }, mailer:eval("node:queue('b', { attempts = 3 }):options()"))
    mailer:eval("assert(node:queue('c'):configure { attempts = 3 })")
    test.wait_until("the warning", function() return mailer:output():find("'write c.dead'") end)
    assert.matches("'write b.dead'", mailer:output())
    assert.not_matches("'write a.dead'", mailer:output())
  end)

  it("needs the right to a stored dead letter queue, and opens a queue whose options it may not store", function()
    local hub = start_hub()
    local mailer = start("mailer", hub, "mail = node:queue('mail')", keys("issue", "mailer", "use shop", "write mail", "read pay"))
    hub:eval("assert(node:queue('mail'):put('another'))")
    assert.equal("denied", code_of(mailer, "mail:reserve()"))
    assert.equal("denied", code_of(mailer, "mail:configure { dead = 'pay' }"))
    assert.same({ attempts = 1, dead = "failed" },
      mailer:eval("local pay = node:queue('pay', { rate = 1 }) assert(pay:ready()) return pay:options()"))
  end)

  it("fails no job into a queue, frees no id in one and reads no result of one, without the right", function()
    local hub = start_hub()
    local mailer = start("mailer", hub, "", keys("issue", "mailer", "use shop", "write plain", "write failed"))
    mailer:eval("plain = node:queue('plain') assert(plain:put('x')) job = assert(plain:reserve())")
    assert.equal("denied", code_of(mailer, "job:fail('no')"))
    assert.equal("mailer", hub:eval("return node:queue('plain'):get(0).holder"))
    assert.equal("denied", code_of(mailer, "node:queue('pay'):result('pay-1')"))
    assert.is_true(mailer:eval("return node:queue('failed'):cancel('pay-1')"))
    assert.is_false(hub:eval("return (node:queue('pay'):put('again', { id = 'pay-1' }))"))
  end)

  it("needs the right to the queue of a reply to put a job, and not to do it", function()
    local hub = start_hub()
    local mailer = start("mailer", hub, "plain = node:queue('plain')", keys("issue", "mailer", "use shop", "write plain"))
    for _, call in ipairs({ "plain:put('x', { reply = 'pay' })", "node:txn(function(t) t:put(plain, 'x', { reply = 'pay' }) end)",
      "plain:import { kind = 'queue', items = {}, jobs = { { body = 'x', reply = 'pay' } } }" }) do
      assert.equal("denied", code_of(mailer, call), call)
    end
    hub:eval("assert(node:queue('plain'):put('x', { reply = 'pay' }))")
    assert.is_true(mailer:eval("return plain:reserve():ack { result = 7 }"))
    assert.equal(7, hub:eval("return node:queue('pay'):pop().result"))
  end)

  it("is told how many dead letters a queue has, and that it may not read them", function()
    local hub = start_hub()
    local flag = keys("issue", "support", "use shop", "write mail")
    local support = start("support", hub, "mail = node:queue('mail')", flag)
    assert.equal(1, support:eval("return mail:counts().dead"))
    for _, call in ipairs({ "mail:get('mail-1', { try = true })", "mail:cancel('mail-1')", "mail:jobs { state = 'dead', try = true }" }) do
      assert.equal("denied", code_of(support, call), call)
    end
    support:stop()
    local code, said = run("queue", "get", "mail", "mail-1", "--connect", hub:address(), flag)
    assert.equal(1, code)
    assert.matches("may not read 'failed'", said)
    local listed = require("holt.json").decode((select(2, run("queue", "list", "--json", "--connect", hub:address(), flag))))
    assert.same({ "mail", 1 }, { listed.name, listed.dead })
  end)

  it("keeps the runs of a schedule apart by the right to the map of schedules #slow", function()
    local hub = start_hub()
    local script = [[node:every({ interval = 1, id = "report" }, function()
      has_run = true
      holt.sleep(1000)
    end)]]
    local first = start("first", hub, script, keys("issue", "first", "use shop", "write holt.schedules"))
    first:wait_for("has_run")
    local second = start("second", hub, script, keys("issue", "second", "use shop", "write holt.schedules"))
    local beat = "node:map('holt.schedules'):get('report').running[1].beat"
    local since = second:eval(beat)
    second:wait_for(("%s > %d"):format(beat, since))
    assert.is_nil(second:eval("has_run"))
  end)

  it("runs a schedule with retry by the right to the schedule's queue", function()
    local hub = start_hub()
    local cron = start("cron", hub, [[node:every({ interval = 1, id = "report", retry = true }, function() has_run = true end)]],
      keys("issue", "cron", "use shop", "write holt.schedules", "write holt.schedule.report"))
    cron:wait_for("has_run")
    assert.equal("denied", code_of(cron, "node:queue('holt.schedule.other.dead'):put(1)"))
    local function list(...)
      return run("schedules", "--connect", hub:address(), keys("issue", ...))
    end
    assert.matches("cron +report %(every 1 s%)", (select(2, list("viewer", "use shop", "read holt.schedules"))))
    assert.matches("may not read 'holt.schedules'", (select(2, list("guest", "use shop", "read mail"))))
  end)
end)

describe("a client at a member without its journal", function()
  it("warns, and leaves the group to a client that has entries", function()
    local hub = test.start { name = "hub", script = MEMBER }
    local script = [[
      log = assert(node:journal("shop", { codec = "json" }))
      assert(log:on("Order", function(n) print("billed " .. n) end, { group = "billing" }))
    ]]
    local empty, author = start("empty", hub, script), start("author", hub, script)
    author:eval([[assert(log:emit("Order", 1))]])
    author:wait_output("billed 1")
    empty:wait_output("member 'hub' does not share the journal")
  end)
end)

describe("the verbs on objects without entries", function()
  it("print and watch a counter, and name the kind of the others", function()
    local hub = test.start { name = "hub", script = MEMBER }
    hub:wait_for([[node:counter("hits"):add(7)]])
    hub:eval([[door = assert(node:lock("door", { ttl = 60 }))]])
    local function far(verb, name)
      return select(2, run(verb, name, "--connect", hub:address()))
    end
    assert.equal("7", far("get", "hits"))
    assert.matches("'hits' is a counter, not a map", far("keys", "hits"))
    assert.matches("'lock:door' is a semaphore, not a map", far("get", "lock:door"))
    local watch = test.holt("watch", "hits", "--limit", "1", "--connect", hub:address())
    watch:wait_output("watching counter")
    hub:eval([[node:counter("hits"):add(2)]])
    assert.same({ 0, "update 9" }, { watch:wait(), watch:output("stdout") })
  end)
end)

describe("a client that no member serves", function()
  it("logs which address it waits for #slow", function()
    local port = test.free_port()
    local client = test.start { name = "c", listen = false, flags = { "--connect", "127.0.0.1:" .. port },
      script = [[node = require("holt").node { cluster = { name = "shop", client = true } }]] }
    client:wait_output("is not served by the cluster 'shop' yet: cannot connect to 127.0.0.1:" .. port, { timeout = 60 })
  end)

  it("leads its errors with the cause", function()
    local client = test.start { name = "c", listen = false, flags = { "--connect", "127.0.0.1:" .. test.free_port() },
      script = [[node = require("holt").node { cluster = { name = "shop", client = true } }]] }
    assert.matches("^ready: no member serves this client: .*%[no_quorum%]", client:eval("tostring(select(2, node:ready(0.05)))"))
  end)
end)
