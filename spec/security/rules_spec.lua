-- Rules in certificates: real nodes over TLS, with keys that `holt keys` makes.
-- Tags: sample=3
local nodes = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { request_timeout = 60, CLUSTER }
  heard, gaps = {}, 0
  node:on(">", function() heard[#heard + 1] = holt.event().subject end)
  node:on("gap", function() gaps = gaps + 1 end)
  function fails(ok, err) return not ok and err.code, err and err.message end
]]

describe("a node whose certificate has rules", function()
  local folder, count = nil, 0

  local function keys(...)
    local program = nodes.holt("keys", ...)
    assert.equal(0, program:wait(), program:output())
    return program:output("stdout")
  end

  before_each(function()
    count = count + 1
    folder = nodes.folder() .. "/keys" .. count
    keys("init", "--dir", folder)
  end)

  local function start(name, given)
    local words = { "issue", name, "--dir", folder }
    for _, rule in ipairs(given.rules or {}) do
      words[#words + 1] = rule
    end
    return nodes.start {
      name = name,
      script = (SCRIPT:gsub("CLUSTER", given.cluster or "")),
      connect = given.connect,
      listen = given.listen,
      flags = { "--keys=" .. keys(table.unpack(words)) },
    }
  end

  it("emits what it may and nothing else, and both sides say so", function()
    local hub = start("hub", {})
    local sensor = start("sensor", { connect = { hub }, rules = { "--allow", "emit sensors.>" } })
    sensor:wait_links(1)
    hub:eval([[node:emit("news")]])
    sensor:eval([[for _, subject in ipairs { "sensors.a", "orders.b", "sensors.c" } do node:emit(subject) end]])
    hub:wait_for("#heard == 2")
    assert.same({ "sensors.a", "sensors.c" }, hub:eval("return heard"))
    hub:wait_output("node 'sensor' may not emit 'orders.b' %(rules of its certificate%)")
    sensor:wait_output("node 'sensor' may not emit 'orders.b' %(rules of its certificate%), says node hub")
    assert.equal(1, hub:eval("return node:stats().denied"))
    assert.equal(0, sensor:eval("return #heard"))
  end)

  it("is a member of a group only for what it may hear", function()
    local hub = start("hub", {})
    local clerk = start("clerk", { connect = { hub }, rules = { "--allow", "hear order.>" } })
    local guest = start("guest", { connect = { hub }, rules = { "--allow", "hear news" } })
    local members = nodes.group { clerk, guest }
    members:eval([[billed = 0 node:on("order.*", function() billed = billed + 1 end, { group = "billing" }) assert(node:flush())]])
    hub:wait_output("node 'guest' may not hear 'order.%*'")
    guest:wait_output("this handler will get no events[^\n]*'hear order.%*'")
    assert.not_matches("'hear order", clerk:output(), 1, true)
    hub:eval([[for _ = 1, 40 do node:emit("order.new") end]])
    clerk:wait_for("billed == 40")
    assert.equal(0, guest:eval("billed"))
  end)

  it("owns and calls keys with the permissions that the manual names", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local function client(name, ...)
      local rules = {}
      for i, rule in ipairs { "use shop", "read rooms", ... } do
        rules[i] = "--allow=" .. rule
      end
      return start(name, { cluster = "cluster = { name = 'shop', client = true }", connect = { hub }, listen = false, rules = rules })
    end
    local own = "node:map('rooms'):own(function(_, owner) owner:serve(function() return node.name end) end) return true"
    local call = "node:map('rooms'):call('lobby')"
    hub:eval("assert(node:map('rooms'):set('lobby', true))")
    local guest = client("guest", "read holt.owners.rooms", "serve _holt.owners.rooms.*")
    guest:eval(own)
    guest:wait_output("cannot own keys[^\n]*denied")
    local mute = client("mute", "write holt.owners.rooms")
    assert.equal("denied", (mute:eval("fails(node:map('rooms'):own(print))")))
    mute:wait_output("may not serve '_holt.owners.rooms")
    client("host", "write holt.owners.rooms", "serve _holt.owners.rooms.*"):eval(own)
    assert.equal("host", client("caller", "read holt.owners.rooms", "call _holt.owners.rooms.*"):eval(call))
    assert.equal("denied", (guest:eval("fails(" .. call .. ")")))
  end)

  it("calls and serves only what it may", function()
    local hub = start("hub", {})
    hub:eval([[node:serve("price", function() return 3 end) node:serve("stock", function() return 4 end)]])
    local shop = start("shop", { connect = { hub }, rules = { "--allow", "call price" } })
    shop:wait_for([[node:call("price") == 3]])
    local code, message = shop:eval([[return fails(node:call("stock"))]])
    assert.equal("denied", code)
    assert.matches("node 'shop' may not call 'stock' (rules of its certificate)", message, 1, true)
    shop:eval([[node:serve("secret", function() return 5 end)]])
    hub:wait_output("node 'shop' may not serve 'secret'")
    assert.equal("no_responder", hub:eval([[return (fails(node:call("secret")))]]))
  end)

  it("changes only the shared objects that it may, and has no vote", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = ("cluster = { name = 'shop', join = { %q } }"):format(hub:address()),
      rules = { "--allow", "join shop", "--allow", "write stock" },
    })
    clerk:eval("assert(node:ready(20))", 30)
    assert.is_true(clerk:eval([[return (node:map("stock"):set("apples", 1))]]))
    assert.equal("denied", clerk:eval([[return (fails(node:map("prices"):set("apples", 1)))]]))
    assert.equal("learner", clerk:eval("return node:status().cluster.role"))
    assert.is_number((clerk:eval("return node:time(20)", 30)))
    assert.equal(1, hub:eval([[return node:map("stock"):get("apples")]]))
    hub:eval([[assert(node:map("prices"):set("apples", 2))]])
    assert.equal("denied", clerk:eval([[return (fails(node:map("prices"):destroy()))]]))
    assert.is_true(clerk:eval([[return (node:map("stock"):destroy())]]))
  end)

  it("is denied only the forbidden puts among those of one turn", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = ("cluster = { name = 'shop', join = { %q } }"):format(hub:address()),
      rules = { "--allow", "join shop", "--allow", "write mail" },
    })
    clerk:eval([[
      assert(node:ready(20))
      function put_all(names)
        local calls = {}
        for i, name in ipairs(names) do
          calls[i] = function()
            local done, err = node:queue(name):put(i)
            return done and "done" or err.code
          end
        end
        return { table.unpack(assert(holt.all(calls))) }
      end
    ]], 30)
    assert.same({ "done", "done" }, clerk:eval([[put_all { "mail", "mail" }]]))
    assert.same({ "done", "denied", "done" }, clerk:eval([[put_all { "mail", "wages", "mail" }]], 30))
    assert.same({ 4, 0 }, { hub:eval([[node:queue("mail"):size(), node:queue("wages"):size()]]) })
  end)

  it("is told that it may not set the quota, remove a member or move the lead #slow", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local viewer = start("viewer", {
      cluster = ("cluster = { name = 'shop', join = { %q } }"):format(hub:address()),
      rules = { "--allow", "join shop" },
    })
    viewer:eval("assert(node:ready(20))", 30)
    for _, call in ipairs { "remove_member('hub', { timeout = 3 })", "transfer(nil, { timeout = 3 })",
      "scrub({ timeout = 3 })", "set_quota(1 << 24, { timeout = 3 })" } do
      local code, message = viewer:eval("return fails(node:" .. call .. ")")
      assert.equal("denied", code, call)
      assert.matches("node 'viewer' does not allow 'write >'", message, 1, true)
    end
    assert.is_true(viewer:eval("node:leave()"))
  end)

  it("warns if only its certificate keeps it from being a one-off script without a vote #slow", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local source = [[
      local node = require("holt").node { cluster = { name = "shop", join = { %q }, voter = %s } }
      assert(node:ready(20))
      print("role " .. node:role())
      node:close()
    ]]
    local function run(name, voter, ...)
      local script = nodes.write(name .. ".lua", source:format(hub:address(), voter))
      local program = nodes.holt("run", script, "--keys=" .. keys("issue", name, "--dir", folder, ...))
      assert.equal(0, program:wait(), program:output())
      return program:output():match("role (%a+)"), program:output():find("as a voter under the name of its certificate") ~= nil
    end
    assert.same({ "follower", true }, { run("once", nil) })
    assert.same({ "follower", false }, { run("lasting", true) })
    assert.same({ "learner", false }, { run("viewer", nil, "--allow", "join shop") })
  end)

  it("waits for items only of the queues that it may write", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = ("cluster = { name = 'shop', join = { %q } }"):format(hub:address()),
      rules = { "--allow", "join shop", "--allow", "write mail" },
    })
    clerk:eval("assert(node:ready(20)) assert(node:queue('mail'):push('letter'))", 30)
    hub:eval("assert(node:queue('secrets'):push('word'))")
    assert.equal("letter", clerk:eval("return node:queue('mail'):pop { wait = 60 }"))
    assert.equal("denied", clerk:eval("return (fails(node:queue('secrets'):pop { wait = 60 }))"))
    assert.equal(1, hub:eval("return node:queue('secrets'):size()"))
  end)

  it("is a client that writes and hears only of the objects that it may", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = "cluster = { name = 'shop', client = true }",
      listen = false,
      connect = { hub:address() },
      rules = { "--allow", "use shop", "--allow", "write stock", "--allow", "read prices" },
    })
    clerk:eval([[
      assert(node:ready(20))
      for _, name in ipairs { "wages", "prices" } do
        node:map(name):on("insert", function() heard[#heard + 1] = name end)
      end
      assert(node:map("stock"):set("apples", 1))
    ]], 30)
    local code, message = clerk:eval([[return fails(node:map("prices"):set("apples", 1))]])
    assert.same({ "denied", "map 'prices': node 'clerk' may not write 'prices' (rules of its certificate)" }, { code, message })
    hub:eval([[assert(node:map("wages"):set("ada", 1)) assert(node:map("prices"):insert("apples", 2))]])
    clerk:wait_for("#heard > 0")
    assert.same({ "prices" }, clerk:eval("return heard"))
    clerk:wait_output("node 'clerk' may not read 'wages'")
  end)

  it("reads, as a client, only the objects that it may read, in whatever way", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    hub:eval([[assert(node:ready(20) and node:map("wages"):set("ada", 1) and node:map("prices"):set("fig", 2))]])
    local clerk = start("clerk", {
      cluster = "cluster = { name = 'shop', client = true }",
      listen = false,
      connect = { hub:address() },
      rules = { "--allow", "use shop", "--allow", "read prices" },
    })
    clerk:eval([[assert(node:ready(20)) wages, mail = node:map "wages", node:queue "mail"]], 30)
    local reads = [[wages:get("ada") wages:get_all({"ada"}) wages:size() wages:ttl_of("ada") wages:pairs() wages:export() wages:watch()
      wages:watch({since=0})() mail:peek() mail:get(0) mail:jobs() mail:counts() node:txn(function(t)t:get(wages,"ada")end)]]
    for read in reads:gmatch("%S+") do
      local code = clerk:eval(("return select(2, pcall(function() error(select(2, %s)) end)).code"):format(read))
      assert.equal("denied", code, read)
    end
    assert.same({ 2, 1, "prices" }, clerk:eval([[return { node:map("prices"):get("fig"), #node:objects(), node:objects()[1].name }]]))
  end)

  it("fills a queue with `initial` once if it may write it, and else says why not", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local function client(name, right)
      local started = start(name, { connect = { hub }, listen = false, cluster = "cluster = { name = 'shop', client = true }",
        rules = { "--allow", "use shop", "--allow", right } })
      started:eval([[assert(node:ready(60))]])
      return started
    end
    local OPEN = [[if q then q:close() end q = node:queue("mail", { initial = { "a", "b" }, attempts = 3 }) return fails(q:ready(60))]]
    local reader, stranger, writer = client("reader", "read mail"), client("stranger", "write other"), client("writer", "write mail")
    for _, refused in ipairs({ reader, stranger }) do
      local code, message = refused:eval(OPEN)
      assert.equal("denied", code)
      assert.matches("may not %a+ 'mail'", message)
      refused:wait_output("queue 'mail': its option 'initial' has no effect: [^\n]*may not")
      assert.equal("denied", (refused:eval([[return fails(q:push("c"))]])))
    end
    assert.equal(0, reader:eval("q:size()"))
    for _ = 1, 2 do
      assert.is_false((writer:eval(OPEN)))
    end
    assert.is_false((reader:eval((OPEN:gsub("q:close%(%)", ""))))) -- the handle that was refused finds nothing left to do
    assert.is_false((reader:eval(OPEN)))
    assert.same({ "a", "b" }, writer:eval([[return { (q:pop()), (q:pop()) }]]))
    assert.is_false((writer:eval(OPEN)))
    assert.equal(0, writer:eval("q:size()"))
  end)

  it("is a client that emits and hears only what it may", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = "cluster = { name = 'shop', client = true }",
      listen = false,
      connect = { hub:address() },
      rules = { "--allow", "use shop", "--allow", "emit sales.>", "--allow", "hear news" },
    })
    clerk:eval([[node:on("wages", print, { group = "payroll" }) assert(node:flush()) node:emit("wages") node:emit("sales.a")]])
    hub:wait_output("node 'clerk' may not hear 'wages'")
    hub:wait_for("#heard > 0")
    hub:eval([[node:emit("wages") node:emit("news")]])
    clerk:wait_for("#heard > 0")
    assert.same({ { "sales.a" }, { "news" } }, { hub:eval("return heard"), clerk:eval("return heard") })
  end)

  it("is a client that calls and serves only what it may", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local clerk = start("clerk", {
      cluster = "cluster = { name = 'shop', client = true }",
      listen = false,
      connect = { hub:address() },
      rules = { "--allow", "use shop", "--allow", "call price", "--allow", "serve stock" },
    })
    local serve = "for _, subject in ipairs { %s } do node:serve(subject, function() return node.name end) end"
    hub:eval(serve:format("'price', 'wage'"))
    clerk:eval(serve:format("'till', 'stock'"))
    hub:wait_for("node:call('stock') == 'clerk'")
    assert.equal("no_responder", (hub:eval("return fails(node:call('till'))")))
    assert.equal("hub", clerk:eval("return node:call('price')"))
    assert.same({ "denied", "call of 'wage' at hub: node 'clerk' may not call 'wage' (rules of its certificate)" },
      { clerk:eval("return fails(node:call('wage'))") })
  end)

  it("is no client of a cluster that it may not use, and says why", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local guest = start("guest", {
      cluster = "cluster = { name = 'shop', client = true }",
      listen = false,
      connect = { hub:address() },
      rules = { "--allow", "write >" },
    })
    guest:wait_output("node 'hub' does not serve this client: node 'guest' may not use 'shop'")
    local code, message = guest:eval([[return fails(node:map("stock"):set("apples", 1, { timeout = 0.1 }))]])
    assert.equal("no_quorum", code)
    assert.matches("may not use 'shop'", message, 1, true)
  end)

  it("stays out of a cluster that it may not join, and its status says why", function()
    local hub = start("hub", { cluster = "cluster = { name = 'shop', members = 1 }" })
    local guest = start("guest", {
      cluster = ("cluster = { name = 'shop', join = { %q } }"):format(hub:address()),
      rules = { "--deny", "join shop" },
    })
    guest:wait_for([[tostring(node:status().cluster.problem):find("may not join 'shop'", 1, true)]])
    assert.equal(1, hub:eval("return #node:members()"))
  end)
end)
