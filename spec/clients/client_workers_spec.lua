-- Workers, holders and subscribers that are clients in processes of their own: stop, reload, kill, pause, rights, the HTTP API.
-- Tags: timers
local holt = require("holt")
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 1, client_timeout = tonumber(arg[1] or 600) } }
]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true }, drain_timeout = 0.2 }
  assert(node:ready(600))
]]

describe("a client in a process", function()
  local hub

  local function start_hub(flags)
    hub = test.start { name = "hub", script = MEMBER, flags = flags }
    hub:wait_for("node:is_leader()")
  end

  local function start(name, script, flags)
    local client = test.start { name = name, script = CLIENT .. script .. "\nis_up = true", connect = { hub },
      listen = false, flags = flags }
    client:wait_for("is_up")
    return client
  end

  it("works on through a reload, and gives back its job and its lock at a stop", function()
    start_hub()
    local script = [[
      lock = assert(node:lock("door", { wait = 600, ttl = 60 }))
      node:queue("mail"):work(function(body) print("took " .. body) holt.sleep(body == "long" and 60 or 0) end)
    ]]
    local worker = start("worker", script)
    local fence = worker:eval("lock.fence")
    local reload = worker:holt("reload")
    assert.equal(0, reload:wait(), reload:output())
    assert.same({ fence, true }, worker:eval("return { lock.fence, lock:is_held() }"))
    local waiter = start("waiter", [[holt.go(function() lock = node:lock("door", { wait = 60, try = true }) end)]])
    local quitter = start("quitter", [[holt.go(function() lock = node:lock("door", { wait = 60, try = true }) end)]])
    quitter:stop()
    hub:eval([[assert(node:queue("mail"):put("long"))]])
    worker:wait_output("took long")
    worker:stop()
    assert.is_true(waiter:wait_for("lock and lock.fence") > fence)
    assert.equal(1, hub:eval([[node:queue("mail"):reserve().attempts]]))
  end)

  it("takes no job while it is frozen, loses its lock, and subscribes anew after its session has ended #slow", function()
    hub = test.run(test.write("hub.lua", MEMBER), { name = "hub", args = { "0.5" } })
    local script = [[
      node:queue("mail"):work({ workers = 20 }, function(body) print("took " .. body) end)
      assert(node:emitter("news"):subscribe("sport", function() end))
    ]]
    local function run(name, more)
      local client = test.run(test.write(name .. ".lua", CLIENT .. script .. more), { name = name, client = true, connect = hub })
      client:wait_for("is_up")
      return client
    end
    local frozen = run("frozen", [[assert(node:lock("door", { ttl = 0.5 })):on("lost", function() print "lost" end) is_up = true]])
    local awake = run("awake", "is_up = true")
    frozen:pause()
    hub:eval([[assert(node:queue("mail"):put("first"))]])
    awake:wait_output("took first")
    awake:eval([[assert(node:lock("door", { wait = 600 }))]])
    frozen:cut()
    hub:wait_for([[not node:emitter("news").subscriptions:has("sport", "frozen")]])
    frozen:resume()
    frozen:heal()
    frozen:wait_output("lost")
    hub:wait_for([[node:emitter("news").subscriptions:has("sport", "frozen")]])
    hub:wait_for([[table.concat((node:emitter("news"):publish("sport")), " ") == "awake frozen"]])
  end)

  it("takes the place of its killed predecessor among the subscribers", function()
    start_hub()
    local client = start("c", [[assert(node:emitter("news"):subscribe("sport", function() end, { meta = node.boot }))]])
    client:kill()
    client:restart()
    local boot = client:wait_for("is_up and node.boot")
    hub:wait_for([[node:emitter("news").subscriptions:size() == 1]])
    assert.same({ c = boot }, hub:eval([[node:emitter("news").subscriptions:get("sport")]]))
    assert.same({ { "c" }, {} }, hub:eval([[{ node:emitter("news"):publish("sport") }]]))
  end)

  it("works with a certificate that may write only its queue and its emitter #slow", function()
    local function keys(verb, ...)
      local program = test.holt("keys", verb, "--dir", test.folder() .. "/keys", ...)
      assert.equal(0, program:wait(), program:output())
      return { "--keys=" .. program:output("stdout") }
    end
    keys("init")
    start_hub(keys("issue", "hub"))
    local clerk = start("clerk", [[node:queue("mail"):work(function(body) print("took " .. body) end)]],
      keys("issue", "clerk", "--allow", "use shop", "--allow", "write mail", "--allow", "write alarms",
        "--allow", "serve _holt.emitter.*", "--allow", "call _holt.emitter.*"))
    hub:eval([[assert(node:queue("mail"):put("letter")) assert(node:queue("secrets"):push("word"))]])
    clerk:wait_output("took letter")
    test.group({ hub, clerk }):eval([[assert(node:emitter("alarms"):subscribe("fire", function() end))]])
    for _, node in ipairs({ hub, clerk }) do
      assert.same({ "clerk", "hub" }, node:eval([[node:barrier() and node:emitter("alarms"):publish("fire")]]))
    end
    for _, call in ipairs({ "queue('secrets'):pop { wait = 600 }", "lock('door', { wait = 600, try = true })",
      "holders('door', { try = true })", "emitter('news'):has_subscribers('sport', { try = true })" }) do
      assert.equal("denied", clerk:eval(("select(2, node:%s).code"):format(call)))
    end
  end)

  it("takes none of its member's max_tasks while it waits", function()
    local member = test.start({ name = "m", script = [[
      holt = require "holt"
      node = holt.node { max_tasks = 20, cluster = { name = "shop", members = 1 } }
      asked = 0
      local serving = require "holt.backend.server"
      local question = serving.question
      function serving.question(...)
        asked = asked + 1
        question(...)
      end
    ]] })
    test.start({ name = "c", listen = false, args = { member:address() }, script = [[
      local holt = require "holt"
      node = holt.node { connect = arg[1], cluster = { name = "shop", client = true } }
      for i = 1, 40 do
        holt.go(function() node:queue("q" .. i):pop({ wait = 600 }) end)
      end
    ]] })
    member:wait_for("asked >= 40")
    assert.equal(3, member:eval("return select(2, holt.go(function() return 3 end):join())"))
  end)

  it("serves jobs and locks over HTTP #slow", function()
    start_hub()
    local token = "all-0123456789abcdef"
    local tokens = test.write("tokens", "admin " .. token)
    local url = start("gate", ("web = node:http { listen = '127.0.0.1:0', api_tokens = %q }"):format(tokens)):eval("web.url")
    local function post(path, body)
      local response = assert(holt.http.request(url .. "/v1" .. path, { method = "POST", body = body,
        headers = { Authorization = "Bearer " .. token } }))
      return response:json(), response.status
    end
    local poll = holt.go(post, "/queues/mail/reserve", { wait = 20, count = 5 }) -- the most that the API takes
    hub:wait_for("node:status().cluster.client_sessions == 1")
    post("/queues/mail/jobs", { jobs = { { body = "x" }, { body = "y" } } })
    local jobs = select(2, assert(poll:join())).jobs
    assert.same({ "x", "y" }, { jobs[1].body, jobs[2].body })
    assert.same({ lost = {} }, (post("/queues/mail/ack", { leases = { jobs[1].lease, jobs[2].lease } })))
    local lock = post("/locks/door/acquire", { wait = 20 })
    assert.same({ "gate" }, hub:eval("node:holders('door')"))
    assert.equal(409, select(2, post("/locks/door/acquire", { wait = 0.05 })))
    assert.equal(200, select(2, post("/locks/door/extend", { lease = lock.lease, ttl = 5 })))
    assert.equal(200, select(2, post("/locks/door/release", { lease = lock.lease })))
  end)

  it("takes its turn in a group of journal handlers", function()
    start_hub()
    local script = [[
      log = assert(node:journal("shop", { codec = "json" }))
      assert(log:on("Order", function(order) print("billed " .. order.n) end, { group = "billing" }))
    ]]
    hub:eval([[log = assert(node:journal("shop", { codec = "json" }))]])
    local first = start("first", script)
    hub:eval([[assert(log:emit("Order", { n = 1 }))]])
    first:wait_output("billed 1")
    local second = start("second", script)
    first:stop()
    hub:eval([[assert(log:emit("Order", { n = 2 }))]])
    second:wait_output("billed 2")
    assert.is_nil(second:output():find("billed 1"))
  end)
end)
