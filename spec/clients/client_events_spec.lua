-- Events to and from clients: interest, order across moves, gaps, groups and flush.
-- Tags: sample=5
local releases = require("spec.helper.releases")
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 3, election_timeout = 0.3 } }
  heard, missed, sent = {}, 0, 0
  node.events:on("gap", function(_, count) missed = missed + count end)
  function hear(pattern, group)
    assert(node:on(pattern, function(n)
      heard[#heard + 1] = n
      if NOTE then NOTE(n) end
    end, { group = group }))
  end
  -- Each event has one before it that no client wants.
  function send(count, pause, padding)
    for _ = 1, count do
      sent = sent + 1
      node:emit("noise", sent)
      node:emit("order.new", sent, padding and ("x"):rep(padding))
      if pause then holt.sleep(pause) end
    end
  end
  if arg[1] == "listen" then hear "order.*" end
  function via() return node:status().cluster.via end
]]

local function range(from, to)
  local list = {}
  for n = from, to do
    list[#list + 1] = n
  end
  return list
end

-- The members m1 to m3, and clients w1, w2, … that begin at m1, m2, m3, m1, …
local function fleet(name, count, f, seeds)
  it(name, function()
    local nodes = topology.mesh({ { name = "w", client = true, count = count }, { name = "m", count = 3 } })
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = seeds or 2 }, function(s)
      s:run(3)
      f(s)
    end)
  end)
end

local function assert_whole(s, count, ...)
  for _, name in ipairs({ ... }) do
    assert.same({ name, 0, range(1, count) }, { name, s:eval(name, "missed"), s:eval(name, "heard") })
  end
end

local function assert_no_gap(s, ...)
  for _, name in pairs({ ... }) do
    assert.same({ name, 0 }, { name, (s:eval(name, "missed")) })
  end
end

-- All events that these nodes have handled, and how many each.
local function shares(s, names)
  local all, counts = {}, {}
  for i, name in ipairs(names) do
    local list = s:eval(name, "heard")
    counts[i] = #list
    table.move(list, 1, #list, #all + 1, all)
  end
  table.sort(all)
  return all, counts
end

describe("events at clients", function()
  fleet("reach the clients that listen, and no others", 4, function(s)
    s:eval("w1", "hear 'order.*' hear 'other' assert(node:flush())")
    s:eval("w2", "hear 'order.new'")
    s:eval("w4", "hear 'order.paid'")
    s:eval("m1", "assert(node:flush()) send(100)")
    s:eval("m3", "sent = 100 holt.sleep(0.5) send(100)")
    s:run(1)
    s:eval("w3", "sent = 200 send(100)")
    s:run(8)
    assert_whole(s, 300, "w1", "w2")
    assert_whole(s, 0, "w3", "w4", "m1", "m2", "m3")
    for name, count in pairs({ w1 = 300, w3 = 0, w4 = 0 }) do
      assert.equal(count, s:eval(name, "node:stats().received"))
    end
    assert.equal(0, s:eval("w4", "node:peers()[1]:status().received"), "an idle client gets no summaries")
  end)

  fleet("follow a tree, which clients that come and go do not end", 6, function(s)
    s:eval("w1", "hear 'order.*'")
    s:eval("w2", "hear 'order.*' assert(node:flush())")
    s:go("m3", "send(300, 0.01)")
    for _, name in ipairs({ "w4", "w5", "w6" }) do
      s:run(0.5)
      s:restart(name)
      s:run(0.3)
      s:eval(name, "hear 'order.*'")
    end
    s:run(3)
    assert_whole(s, 300, "w1", "w2")
    for _, name in ipairs({ "m1", "m2" }) do
      assert.same({ 300, 0 }, { s:eval(name, "node:stats().received, node:stats().duplicates") })
    end
  end)

  fleet("begin with the subscription, also after a move", 4, function(s)
    s:eval("w4", "hear 'order.*' assert(node:flush())")
    s:eval("m3", "send(50)")
    s:run(1)
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:crash("m1")
    s:run(3)
    s:eval("m3", "send(10)")
    s:run(8)
    assert.same({ range(51, 60), 0 }, { s:eval("w1", "heard, missed") })
    assert_whole(s, 60, "w4")
  end)

  for _, fault in ipairs({ "crash", "pause", "stop" }) do
    fleet("come once and in order across the " .. fault .. " of the member", 2, function(s)
      s:eval("w1", "hear 'order.*' assert(node:flush())")
      s:delay(0.05, "w1")
      s:go("w2", "send(400, 0.01)")
      s:run(1.5)
      s[fault](s, "m1")
      s:run(15)
      assert.not_equal("m1", s:eval("w1", "via()"))
      assert_whole(s, 400, "w1")
    end)

    fleet("of a client come once and in order across the " .. fault .. " of its member", 2, function(s)
      s:eval("w2", "hear 'order.*'")
      s:eval("m3", "hear 'order.*' assert(node:flush())")
      s:go("w1", "send(400, 0.01)")
      s:run(1)
      s:cut("m1", "m2")
      s:cut("m1", "m3")
      s:run(0.4)
      s[fault](s, "m1")
      s:run(15)
      assert_whole(s, 400, "w2", "m3")
    end)
  end

  fleet("of a client are not handled again by a member that has restarted", 1, function(s)
    s:eval("w1", "send(10)")
    s:run(2)
    s:restart("m2", { args = { "listen" } })
    s:cut("m2", "m1")
    s:cut("m2", "m3")
    s:cut("w1", "m3")
    s:crash("m1")
    s:run(3)
    s:heal()
    s:eval("w1", "send(2)")
    s:run(8)
    assert.same({ 11, 12 }, s:eval("m2", "heard"))
  end, 1)

  -- w1 and w2 are a group. w1 reaches only its member, which is cut off from the others and restarts.
  for _, when in ipairs({ "before", "after" }) do
    fleet(("that a client emits %s the crash of its cut-off member reach their group, or are a gap"):format(when), 2, function(s)
      s:eval("w2", "hear('order.*', 'billing') assert(node:flush())")
      s:eval("w1", "hear('order.*', 'billing') assert(node:flush()) send(1)")
      s:run(1)
      local member = s:eval("w1", "via()")
      for _, name in ipairs({ "m1", "m2", "m3" }) do
        if name ~= member then
          s:cut("w1", name)
          s:cut(member, name)
        end
      end
      s:cut("w2", member)
      if when == "before" then s:eval("w1", "send(40)") end
      s:run(0.5)
      s:crash(member)
      if when == "after" then s:eval("w1", "send(40)") end
      s:restart(member)
      s:run(3)
      s:heal()
      s:run(40)
      local accounted = s:eval("w2", "#heard + missed")
      for _, name in ipairs({ "w1", "m1", "m2", "m3" }) do
        accounted = accounted + s:eval(name, "missed")
      end
      assert(accounted >= 41, accounted .. " of 41 events are handled or reported")
    end, 4)
  end

  fleet("that no member has kept are a gap, at the clients that wanted them", 4, function(s)
    s:eval("w4", "hear 'order.paid'")
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:eval("m3", "send(5)")
    s:run(1)
    s:cut("w1")
    s:cut("w4")
    s:eval("m3", "for n = 6, 25 do node:emit('order.new', n) end sent = 25")
    s:run(35)
    s:eval("m3", "send(5)")
    s:heal()
    s:run(15)
    assert.same({ { 1, 2, 3, 4, 5, 26, 27, 28, 29, 30 }, 20 }, { s:eval("w1", "heard, missed") })
    assert_whole(s, 0, "w4")
  end, 1)

  fleet("that passed during a long absence are a gap", 1, function(s)
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:eval("m3", "send(5)")
    s:run(1)
    s:cut("w1")
    s:run(380)
    s:eval("m3", "for n = 6, 25 do node:emit('order.new', n) end")
    s:run(3)
    s:heal()
    s:run(15)
    s:eval("m3", "node:emit('order.new', 26)")
    s:run(1)
    assert.same({ { 1, 2, 3, 4, 5, 26 }, 20 }, { s:eval("w1", "heard, missed") })
  end, 1)

  local function restart_in_turn(s)
    for _, name in ipairs({ "m1", "m2", "m3" }) do
      s:restart(name)
      s:run(3)
    end
  end

  -- The client w1 is away, w2 emits, and w3 may keep the pattern alive at the members.
  local OUTAGES = {
    ["is cut off"] = function(s) s:run(2000) end,
    ["is paused"] = function(s) s:run(2000) end,
    ["is paused, and its member restarts at once"] = function(s)
      restart_in_turn(s)
      s:run(2000)
    end,
    ["is cut off, and returns at another member"] = function(s)
      s:run(2000)
      s:stop("m1")
    end,
    ["is cut off while the members restart"] = function(s)
      restart_in_turn(s)
      s:run(2000)
    end,
    ["is cut off, and a new origin appears"] = function(s)
      s:run(2000)
      s:eval("m2", "node:emit('noise')")
      s:run(1)
    end,
  }
  for what, outage in pairs(OUTAGES) do
    for _, company in ipairs({ "alone", "beside another listener" }) do
      fleet(("are a gap half an hour later if a client %s, %s #slow"):format(what, company), 3, function(s)
        s:eval("w1", "hear 'order.*' assert(node:flush())")
        if company ~= "alone" then
          s:eval("w3", "hear 'order.*' assert(node:flush())")
        end
        s:eval("w2", "node:emit('order.new', 1)")
        s:run(60)
        if what:find("paused") then
          s:pause("w1", 2100)
        else
          s:cut("w1")
        end
        if what:find("its member restarts") then
          s:restart("m1")
        end
        s:run(100)
        s:eval("w2", "for n = 2, 6 do node:emit('order.new', n) end")
        outage(s)
        s:heal()
        s:run(60)
        assert.equal(5, s:eval("w1", "missed"))
        s:eval("w2", "node:emit('order.new', 7)")
        s:run(10)
        assert.same({ { 1, 7 }, 5 }, { s:eval("w1", "heard, missed") })
      end, 1)
    end
  end

  fleet("that a client gets after its members have restarted are not counted as a gap", 3, function(s)
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:eval("w3", "hear 'order.*' assert(node:flush())")
    s:eval("w2", "node:emit('order.new', 1)")
    s:run(2)
    s:cut("w1")
    restart_in_turn(s)
    s:eval("w2", "for n = 2, 6 do node:emit('order.new', n) end")
    s:run(1)
    s:heal()
    s:run(15)
    s:eval("w2", "node:emit('order.new', 7)")
    s:run(1)
    assert_whole(s, 7, "w1")
  end, 1)

  fleet("cause no gap after a short cut of a client that has heard none for half an hour #slow", 2, function(s)
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:eval("w2", "send(1)")
    s:run(60)
    restart_in_turn(s)
    s:eval("w2", "node:emit('noise')")
    s:run(2000)
    s:cut("w1")
    s:run(25)
    s:heal()
    s:run(30)
    s:eval("w2", "send(1)")
    s:run(10)
    assert_whole(s, 2, "w1")
  end, 1)

  fleet("that passed before its next member started are a gap", 1, function(s)
    s:eval("w1", "hear 'order.*' assert(node:flush())")
    s:eval("m3", "send(5)")
    s:run(1)
    s:cut("w1")
    s:eval("m3", "for n = 6, 25 do node:emit('order.new', n) end sent = 25")
    s:run(2)
    s:restart("m2")
    s:run(3)
    s:heal()
    s:cut("w1", "m1")
    s:cut("w1", "m3")
    s:run(10)
    s:eval("m3", "node:emit('order.new', 26) node:emit('order.new', 27)")
    s:run(1)
    assert.same({ "m2", { 1, 2, 3, 4, 5, 26, 27 }, 20 }, { s:eval("w1", "via(), heard, missed") })
  end, 1)

  fleet("go on beside a stalled client, which learns what it has missed", 4, function(s)
    s:eval("w1", "hear 'order.*' require('holt.core').node_hold(node, true)")
    s:eval("w4", "hear 'order.*' assert(node:flush())")
    s:go("m3", "send(300, nil, 100000)")
    s:run(4)
    assert_whole(s, 300, "w4")
    s:eval("w1", "require('holt.core').node_hold(node, false)")
    s:run(4)
    local count, missed = s:eval("w1", "#heard, missed")
    assert.same({ true, 300 }, { missed > 0, count + missed })
  end, 1)

  fleet("come once and in order while clients lose their members at random", 4, function(s)
    local draw = s:eval("m1", "local list = {} for i = 1, 40 do list[i] = math.random(12) end return list")
    for _, name in ipairs({ "w1", "w2", "w3", "m2" }) do
      s:eval(name, "hear 'order.*' assert(node:flush())")
    end
    s:go("w4", "send(600, 0.02)")
    for i = 1, #draw, 2 do
      local client = "w" .. draw[i] % 4 + 1
      s:delay(draw[i + 1] / 200, client)
      s:cut(client, "m" .. draw[i] % 3 + 1)
      s:run(draw[i + 1] / 5)
      if i % 3 == 0 then
        s:heal()
      end
    end
    s:heal()
    s:run(15)
    assert_whole(s, 600, "w1", "w2", "w3", "m2")
  end, 3)

  releases.previous("pass to and from a node of the previous release", function(old, new)
    local script = test.write("one.lua", (SCRIPT:gsub("members = 3", "members = 1")))
    local member = test.run(script, { name = "m" })
    local client = test.run(script, { name = "w", client = true, connect = member })
    local worker = test.run(script, { name = "g", client = true, connect = member })
    test.executable = old
    local peer = test.start({ name = "old", script = SCRIPT:gsub("{ cluster.-} }", "{}"), connect = { member } })
    peer:eval("node:on('order.*', function(n) heard[#heard + 1] = n end)")
    peer:wait_links(1)
    worker:eval("hear('order.*', 'billing')")
    client:eval("hear 'order.*' assert(node:flush()) send(50)")
    peer:wait_for("#heard == 50")
    peer:eval("sent = 50 send(50)")
    client:wait_for("#heard == 50")
    worker:wait_for("#heard == 100")
    assert.same({ range(1, 50), range(51, 100), range(1, 100) }, { peer:eval("heard"), client:eval("heard"), (worker:eval("heard")) })
  end)
end)

describe("flush", function()
  fleet("waits for the subscriptions of clients, but not for ever", 2, function(s)
    s:delay(0.1, "w1")
    s:eval("w1", "hear 'order.*'")
    s:go("m3", "assert(node:flush()) send(1)")
    s:run(2)
    assert_whole(s, 1, "w1")
    s:pause("w2")
    s:go("m3", "flushed = node:flush()")
    s:run(3)
    assert.is_true(s:eval("m3", "flushed"))
  end)
end)

describe("a group of clients", function()
  fleet("shares events evenly, wherever its clients are", 13, function(s)
    local workers = { "w1", "w4", "w7", "w10", "w13", "w2", "m2" } -- five of them at m1
    for _, name in ipairs(workers) do
      s:eval(name, "hear('order.*', 'billing')")
    end
    s:eval("w3", "hear('order.*', 'billing') assert(node:flush()) send(1400)")
    s:run(2)
    assert_whole(s, 0, "w3")
    local all, counts = shares(s, workers)
    assert.same(range(1, 1400), all)
    for _, count in ipairs(counts) do
      assert.near(200, count, 60)
    end
    assert.equal(counts[1], s:eval("w1", "node:stats().received"))
  end)

  fleet("handles each event once while its clients drain", 4, function(s)
    for _, name in ipairs({ "w1", "w2", "w4" }) do
      s:eval(name, "hear('order.*', 'billing') function NOTE(n) node:emit('done', n) end")
    end
    s:eval("m2", "hear 'done' assert(node:flush())")
    s:delay(0.02, "w1")
    s:go("m3", "send(500, 0.01)")
    for _, name in ipairs({ "w1", "w2" }) do
      s:run(1)
      s:stop(name)
    end
    s:run(8)
    assert.same(range(1, 500), (shares(s, { "m2" })))
    assert_no_gap(s, "m1", "m2", "m3", "w4")
  end)

  local function work(s)
    for _, worker in ipairs({ "w1", "w2" }) do
      s:eval(worker, "hear('order.*', 'billing') function NOTE(n) node:emit('done', n) end")
    end
    s:eval("m2", "hear 'done' assert(node:flush())")
    s:go("m3", "send(300, 0.01)")
    s:run(1)
  end

  fleet("loses the share of a client that dies, and its member reports that", 2, function(s)
    work(s)
    s:pause("w1")
    s:run(0.5)
    s:crash("w1")
    s:run(40)
    local lost = 300 - s:eval("m2", "#heard")
    assert.is_true(lost > 10)
    assert.near(lost, s:eval("m1", "missed"), 3) -- the last ones may be handled, and not acknowledged
    assert_no_gap(s, "m2", "m3", "w2")
  end, 1)

  fleet("loses the share of a member that dies, which its clients and its next start report", 2, function(s)
    work(s)
    s:pause("m1")
    s:run(0.5)
    s:crash("m1")
    s:run(5)
    assert.is_true(s:eval("w1", "missed > 0"))
    s:restart("m1")
    s:run(10)
    local lost = 300 - s:eval("m2", "#heard")
    assert.is_true(lost > 10)
    assert.is_true(s:eval("m1", "missed") >= lost - 3)
    assert_no_gap(s, "m2", "m3", "w2")
  end, 1)

  fleet("handles each event once when its member hangs, and goes on", 2, function(s)
    work(s)
    s:pause("m1")
    s:run(4)
    s:resume("m1")
    s:run(40)
    assert.same(range(1, 300), (shares(s, { "w1", "w2" })))
    assert_no_gap(s, "m1", "m2", "m3", "w2")
  end)

  for name, fault in pairs({
    ["its member stops"] = function(s) s:stop("m1") end,
    ["its links to a member break"] = function(s) s:cut("w1", "m1") s:cut("w4", "m1") end,
  }) do
    fleet("handles each event once when " .. name, 4, function(s)
      for _, worker in ipairs({ "w1", "w2", "w4" }) do
        s:eval(worker, "hear('order.*', 'billing') assert(node:flush())")
      end
      s:delay(0.03, "w1")
      s:delay(0.03, "m3")
      s:go("m3", "send(500, 0.01)")
      s:run(1)
      fault(s)
      s:run(40)
      assert.same(range(1, 500), (shares(s, { "w1", "w2", "w4" })))
      assert_no_gap(s, "w1", "w2", "w4", "m2", "m3", name ~= "its member stops" and "m1" or nil)
    end)
  end

  local WORKERS = { "w1", "w2", "w3" }

  local function employ(s)
    for _, worker in ipairs(WORKERS) do
      s:eval(worker, "hear('order.*', 'billing') assert(node:flush())")
    end
  end

  fleet("handles each event once in a rolling restart", 4, function(s)
    employ(s)
    for _, worker in ipairs(WORKERS) do
      s:delay(0.03, worker)
    end
    s:go("w4", "send(900, 0.02)")
    for round = 0, 5 do
      local member = "m" .. round % 3 + 1
      s:run(2)
      s:stop(member)
      s:restart(member)
    end
    s:run(15)
    assert.same(range(1, 900), (shares(s, WORKERS)))
  end, 3)

  fleet("gets the events that come while its only client moves", 2, function(s)
    s:eval("w1", "hear('order.*', 'billing') assert(node:flush())")
    s:delay(0.05, "w1")
    s:go("w2", "send(60, 0.07)")
    s:run(1)
    s:restart("m1")
    s:run(10)
    assert_whole(s, 60, "w1")
  end, 3)

  fleet("handles no event twice when all members stop, and reports what it lacks", 5, function(s)
    employ(s)
    s:eval("w5", "hear 'order.*' assert(node:flush())")
    s:delay(0.02, "w4")
    s:go("w4", "send(300, 0.05)")
    s:run(3)
    for i = 1, 3 do
      s:go("m" .. i, "holt.sleep(math.random() * 0.4) node:close()")
    end
    s:run(4)
    for i = 1, 3 do
      s:restart("m" .. i)
    end
    s:run(20)
    local all, missed = shares(s, WORKERS), 0
    for i = 2, #all do
      assert.not_equal(all[i - 1], all[i])
    end
    for _, worker in ipairs(WORKERS) do
      missed = missed + s:eval(worker, "missed")
    end
    assert.is_true(#all + missed >= 300)
    assert.is_true(s:eval("w5", "#heard + missed >= 300"))
  end, 8)
end)
