-- A month in which the nodes only wait costs few events, whatever their options, and whatever has happened before.
-- Tags: sample=6
local test = require("holt.test")

local MONTH = 30 * 86400
local EVENTS_MAX = 300000 -- Three members and a client have so many in about ten minutes that are not skipped.
local BYTES_MAX = 2000000 -- of twenty minutes; a scenario that exceeds it is ended early

local NODE = [[
  holt, MONTH, SHORT = require "holt", 30 * 86400, 5
  node = holt.node { cluster = { members = 3 } }
  function nothing() end
]]

-- What every node runs, and what one member and the client then do.
local OPTIONS = {
  ["workflows"] = { [[
    local options = { timeout = SHORT, visibility = SHORT, attempts = 3, backoff = 0.1, keep = SHORT, rate = 2, workers = 2, version = 2,
      archive = "archive", per_tenant = { workers = 1, rate = 1 } }
    flow = node:workflow("flow", options, function(w, waits)
      w:step("first", { timeout = 1, attempts = 2, backoff = 0.1 }, nothing)
      w:undo("back", { timeout = 1 }, nothing)
      if waits == "sleep" then w:sleep("month", 2 * MONTH) end
      if waits == "signal" then w:wait("paid", "paid", { timeout = 2 * MONTH }) end
    end)
  ]], [[
    for _, waits in ipairs { "sleep", "signal", "none" } do
      assert(flow:start(node.name .. waits, waits, { tenant = "acme", key = waits }))
    end
    assert(flow:start(node.name .. "later", "none", { delay = 2 * MONTH }))
    holt.go(function() flow:result(node.name .. "sleep", { wait = 2 * MONTH }) end)
  ]] },
  ["branches of workflows"] = { [[
    local unserved = node:queue("unserved")
    local child = node:workflow("child", function(w) w:wait("never") end)
    flow = node:workflow("flow", function(w, kind)
      if kind == "job" then w:job("job", unserved, 1, { timeout = 2 * MONTH }) end
      if kind == "join" then w:join(w:start("child", child), { timeout = 2 * MONTH }) end
      if kind == "each" then w:each("each", child, { 1, 2, 3 }, { limit = 2, timeout = 2 * MONTH }) end
    end)
  ]], [[
    for _, kind in ipairs { "job", "join", "each" } do assert(flow:start(node.name .. kind, kind)) end
  ]] },
  ["stuck and paused workflows"] = { [[
    flow = node:workflow("flow", { attempts = 1 }, function(w) w:step("fails", function() return nil, "no" end) end)
    paused = node:workflow("paused", nothing)
  ]], [[
    assert(flow:start(node.name) and flow:pause { tenant = "acme" } and flow:start(node.name .. "held", 1, { tenant = "acme" }))
    assert(paused:pause { seconds = 2 * MONTH } and paused:start(node.name))
  ]] },
  ["queues"] = { [[
    mail = node:queue("mail", { timeout = SHORT, visibility = SHORT, attempts = 2, backoff = 0.1, rate = 2, remember = SHORT, keep = SHORT,
      per_tenant = { workers = 1, rate = 1 }, dead = "dead", initial = { "ok" } })
    mail:work(function(body) return body == "ok" or nil, "refused" end, { workers = 2 })
    node:queue("texts"):work(nothing, { timeout = 1, visibility = 1 })
  ]], [[
    assert(mail:put("ok", { id = node.name, tenant = "acme", reply = "replies" }) and mail:put("bad", { priority = 1 }))
    assert(mail:put("ok", { delay = 2 * MONTH, key = "k" }) and mail:put("ok", { key = "k" }))
    assert(mail:put("ok", { at = node:time() + 2 * MONTH }) and node:queue("texts"):put(1))
    holt.go(function() node:queue("empty"):reserve { wait = 2 * MONTH } end)
  ]] },
  ["locks"] = { "", [[
    assert(node:lock("short", { ttl = 1, wait = 10, cancel = true })):close()
    held = assert(node:lock(node.name, { ttl = 9 * MONTH }))
    holt.go(function() node:lock(node.name, { ttl = 9 * MONTH, wait = 2 * MONTH, try = true }) end)
    seat = assert(node:semaphore("seats", 2, { ttl = 9 * MONTH }))
    assert(node:lock(node.name .. ".detached", { ttl = SHORT })):detach()
  ]] },
  ["schedules"] = { [[
    node:every("0 3 1 * *", { id = "zone", zone = "Europe/Berlin", missed = "all", limit = 2 }, nothing)
    node:every("0 3 1 * *", { id = "retry", retry = SHORT, missed = "once" }, nothing)
    node:every("0 3 1 * *", { id = "again", retry = true }, nothing)
    node:every({ id = "interval", interval = MONTH }, nothing)
    if node.name ~= "c1" then
      node:every("0 3 1 * *", { id = "led", leader = true }, nothing)
      node:on_leader(nothing)
    end
  ]], "" },
  ["maps"] = { [[
    stock = node:map("stock", { ttl = SHORT, initial = { pear = 1 }, request_timeout = 1, events_max = 10 })
    stock:on("expire", nothing)
    prices = node:map("prices", { offline = true, prefix = "a" })
    bell = node:emitter("bell")
  ]], [[
    assert(stock:set(node.name, 1) and stock:set("late", 1, { ttl = 2 * MONTH }) and prices:set("apple", 1))
    assert(bell:subscribe("ring", nothing))
    bell:publish("ring")
    holt.go(function() for _ in stock:watch {} do end end)
    holt.go(function() for _ in prices:watch { timeout = 2 * MONTH } do end end)
  ]] },
}

local BUSY = [[
  mail, stock = node:queue("mail", { timeout = SHORT }), node:map("stock")
  mail:work(nothing)
  flow = node:workflow("flow", function(w) w:sleep("month", 2 * MONTH) end)
  function try_all()
    holt.go(function() stock:set("a", 1) end)
    holt.go(function() stock:get("a", { linearizable = true }) end)
    holt.go(function() mail:put(1) end)
    holt.go(function() flow:start(node.name .. holt.now()) end)
    holt.go(function() local lock = node:lock("door", { wait = 1, try = true }) return lock and lock:close() and nil end)
    local writer = holt.go(function() stock:set("b", 1) end)
    holt.after(0.001, function() writer:cancel() end)
  end
]]

-- How each fault begins at a node, and how it ends. Calls are in flight at both moments.
local FAULTS = {
  cut = { "cut", "heal" },
  crash = { "crash", "restart" },
  pause = { "pause", "resume" },
  stop = { "stop", "restart" },
  reload = { "reload" },
  ["lost disk"] = { "replace" },
  ["hanging disk"] = { "hang_disk", "heal_disk" },
  ["slow disk"] = { function(s, name) s:slow_disk(name, 2) end, "heal_disk" },
  ["dropped connection"] = { "drop" },
  delay = { function(s, name) s:delay(3, name) end, function(s, name) s:delay(0, name) end },
  throttle = { function(s, name) s:throttle(2000, name) end, function(s, name) s:throttle(0, name) end },
  ["wrong clock"] = { function(s, name) s:skew(name, -7200) end },
  ["client's cut"] = { function(s) s:cut("c1") end, function(s) s:heal() end },
  ["lost quorum"] = { function(s) s:cut("n1") s:cut("n2") end, function(s) s:heal() end },
}

local function assert_quiet(script, before, given)
  given = given or {}
  given.script, given.seeds, given.clients = test.write("node.lua", NODE .. script), 1, 1
  local report = test.sim.run(given, function(s)
    s:ready()
    before(s)
    s:run(1800) -- The passes after the deploy of a workflow are frequent at first.
    local bytes = s:bytes()
    s:at(s:now() + 1200, function() assert(s:bytes() - bytes < BYTES_MAX, "no time is skipped") end)
    s:run(MONTH)
  end)
  assert(not report.failure, report.failure and ("%s\n%s"):format(report.failure.text, report.warning))
  assert.is_nil(report.warning)
  assert(report.events < EVENTS_MAX, report.events .. " events")
end

local function try_all(s)
  for _, name in ipairs(s.nodes) do
    if s:state(name) == "running" then
      s:eval(name, "try_all()")
    end
  end
end

describe("a quiet month", function()
  for name, code in pairs(OPTIONS) do
    it("is skipped with the options of " .. name, function()
      assert_quiet(code[1], function(s)
        s:eval("n2", code[2])
        s:eval("c1", code[2])
      end)
    end)
  end

  for name, steps in pairs(FAULTS) do
    it("is skipped after a " .. name .. " #slow", function()
      assert_quiet(BUSY, function(s)
        local leader = s:eval("n1", "node:leader()")
        for _, step in ipairs(steps) do
          try_all(s)
          local act = s[step] or step
          act(s, leader)
          try_all(s)
          s:run(15)
        end
      end)
    end)
  end

  it("does not delay the timeout of a job that begins in it", function()
    test.expect_error("did not end within")
    local script = [[
      slow = node:queue("slow", { timeout = 3600, visibility = 86400, attempts = 1 })
      slow:work(function()
        local began = holt.now()
        pcall(holt.sleep, MONTH)
        print(("canceled after %.0f s"):format(holt.now() - began))
      end)
    ]]
    assert_quiet(script, function(s)
      s:eval("n1", "assert(slow:put(1, { delay = 86400 }))")
      s:run(2 * 86400)
      assert.matches("canceled after 3600 s", s:output("n1") .. s:output("n2") .. s:output("n3") .. s:output("c1"))
    end)
  end)

  it("is skipped after drawn faults and changes #slow", function()
    assert_quiet(BUSY, function(s)
      for _ = 1, 20 do
        s:run(2)
        for _, name in ipairs(s.nodes) do
          pcall(s.eval, s, name, "try_all()") -- The node may be down.
        end
      end
      s:calm()
    end, { faults = "all", changes = "all" })
  end)
end)

describe("a long wait that cannot skip time", function()
  local function warning_of(code)
    local script = test.write("busy.lua", NODE .. code)
    local report = test.sim.run({ script = script, seeds = 1 }, function(s)
      s:ready()
      s:run(60)
      s:at(500, function() error("enough", 0) end)
      s:run(MONTH)
    end)
    assert.equal("enough", report.failure.message)
    return report.warning
  end

  for what, row in pairs({
    ["the line that sleeps"] = { 'while node.name == "n2" do\n holt.sleep(3) node:map("m"):set(1, 1) end', "wait at %S*busy.lua:5 %(n2%)" },
    ["the function of a timer"] = { "holt.every(20, function() end)", "timer at %S*busy.lua:4 %(n1" },
    ["a timer whose function has no line"] = { "holt.every(20, string.char)", "timer of a built%-in function %(n1" },
    ["the renewal of a lease"] = { 'node:ready() held = node.name == "n3" and node:lock("door")', "lease of a job or a lock %(n3%)" },
  }) do
    it("names the node and " .. what .. " #slow", function()
      assert.matches(row[2], warning_of(row[1]))
    end)
  end

  it("names the part of holt whose own task is busy #slow", function()
    local script = test.write("relay.lua", NODE .. 'node:outbox(holt.postgres("postgres://db/shop"), { poll = 0.05 })')
    local report = test.sim.run({ script = script, seeds = 1 }, function(s)
      local db = s:stand_in("postgres://db")
      s:ready()
      s:eval("n1", "assert(node:map('ballast'):set(1, ('x'):rep(200000)) and node:set_quota(64 << 10))")
      db:commit(function(outbox) outbox:put("mail", "no room") end)
      s:at(500, function() error("enough", 0) end)
      s:run(MONTH)
    end)
    assert.matches("because of holt's background work for 'outbox'", report.warning)
  end)
end)
