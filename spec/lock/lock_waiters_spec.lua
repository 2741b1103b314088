-- The waiters of a lock, in simulation: dead ones cost one lease in all, and live ones keep their places.
-- Tags: sample=5
local test = require("holt.test")

local TTL = 2
local ELECTION = 2.5 -- Seconds for which the cluster's clock may stand still when a leader is lost.
local HANDOVER = 0.3 -- Seconds of round trips.
local LAPSE = 0.25 -- Seconds until the member takes back a turn that a client does not use.

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  turns = node:queue("turns")

  function take(limit)
    return node:semaphore("door", limit or 1, { wait = 600, ttl = 2, try = true })
  end

  function crowd(count, limit)
    for _ = 1, count do
      holt.go(function()
        while true do
          local _ <close> = take(limit)
          holt.sleep(0.2)
        end
      end)
    end
  end

  function line_up(label)
    holt.go(function()
      local _ <close> = assert(take())
      assert(turns:push(label))
    end)
  end
]]

local function options(more)
  local all = { script = test.write("waiters.lua", SCRIPT), nodes = 3, seeds = 3 }
  for key, value in pairs(more or {}) do
    all[key] = value
  end
  return all
end

-- The two members that do not lead, and the leader.
local function roles(s)
  s:ready()
  local leader, others = s:eval("n1", "node:leader()"), {}
  for _, name in ipairs { "n1", "n2", "n3" } do
    if name ~= leader then
      others[#others + 1] = name
    end
  end
  return others[1], others[2], leader
end

local function assert_gets_within(s, name, seconds, limit)
  local began = s:now()
  s:eval(name, "assert(take(...)):close()", limit)
  assert.is_true(s:now() - began <= seconds, ("it took %.2f s"):format(s:now() - began))
end

local function assert_turns(s, name, expected)
  s:wait_until("all have had their turn", function() return s:eval(name, "turns:size()") == #expected end)
  assert.same(expected, s:eval(name, "local list = {} while turns:size() > 0 do list[#list + 1] = turns:pop() end return list"))
end

describe("dead waiters", function()
  for what, limit in pairs { lock = 1, semaphore = 3 } do
    test.sim(("of a member keep a %s for one lease"):format(what), options(), function(s)
      local victim, other = roles(s)
      s:eval(victim, "crowd(40, ...)", limit)
      s:run(3 + s:random())
      s:crash(victim)
      assert_gets_within(s, other, TTL + HANDOVER, limit)
    end)
  end

  test.sim("are not kept by a restart under the same name", options(), function(s)
    local victim = roles(s)
    s:eval(victim, "crowd(10)")
    s:run(3 + s:random())
    s:crash(victim)
    s:restart(victim)
    assert_gets_within(s, victim, TTL + HANDOVER)
  end)

  test.sim("of the leader keep a lock for one lease after the election", options(), function(s)
    local other, _, leader = roles(s)
    s:eval(leader, "crowd(10)")
    s:run(3 + s:random())
    s:crash(leader)
    assert_gets_within(s, other, ELECTION + TTL + HANDOVER)
  end)

  test.sim("of clients keep a semaphore for one lease", options { clients = 6 }, function(s)
    roles(s)
    for i = 1, 6 do
      s:eval("c" .. i, "crowd(4, 2)")
    end
    s:run(3 + s:random())
    for i = 1, 6 do
      s:cut("c" .. i) -- Their members do not notice.
    end
    assert_gets_within(s, "n1", TTL + HANDOVER, 2)
  end)

  test.sim("of a client are passed by another client of their member", options {
    nodes = 1, clients = 2, seeds = 2, options = { cluster = { members = 1 } },
  }, function(s)
    s:ready()
    s:eval("c1", "crowd(1000)")
    s:run(3 + s:random())
    s:cut("c1")
    assert_gets_within(s, "c2", TTL + HANDOVER + 10 * LAPSE) -- The member doubles its turns ten times.
  end)

  test.sim("of the API keep a lock for one lease", options(), function(s)
    local victim, other = roles(s)
    s:eval(other, "lock = assert(take())")
    s:eval(victim, "assert(node:http { listen = '127.0.0.1:8080', api = true })")
    for _ = 1, 8 do
      s:go(victim, "holt.http.request(...)", "http://127.0.0.1:8080/v1/locks/door/acquire",
        { method = "POST", body = { wait = 20, ttl = TTL } })
    end
    s:wait_until("all wait", function() return s:eval(other, "select(3, require('holt.core').object_size(node.doors.door[1]))") == 8 end)
    s:crash(victim)
    s:eval(other, "lock:close()")
    assert_gets_within(s, other, TTL + HANDOVER)
  end)

  test.sim("leave nothing behind", options { seeds = 1 }, function(s)
    local victim, other = roles(s)
    s:eval(victim, "crowd(40)")
    s:run(3)
    s:crash(victim)
    s:run(TTL + HANDOVER)
    assert.is_true(s:eval(other, "node:lock('door', { try = true }) ~= nil"))
  end)
end)

describe("a holder whose ticket a new cluster has given to another", function()
  for _, case in ipairs {
    { name = "does not renew that lock", ttl = 300 },
    { name = "does not send a waiting renewal", ttl = 30, pause = 10 },
    { name = "does not release that lock", ttl = 300, after = "closed = lock:close()" },
    { name = "does not send a waiting release", ttl = 300, before = "holt.go(function() closed = lock:close { timeout = 60 } end)" },
  } do
    test.sim(case.name, options { nodes = 1, clients = 1, data = false, seeds = 1, options = { cluster = { members = 1 } } }, function(s)
      s:ready()
      s:eval("n1", "for i = 1, 100 do turns:push(i) end")
      local ticket = s:eval("c1", "lock = assert(node:lock('door', { ttl = ... })) return lock.fence", case.ttl)
      s:cut("c1")
      s:crash("n1")
      s:restart("n1")
      s:eval("n1", [[
        assert(take()):close()
        repeat
          local _, _, revision = node:map("probe"):set("k", 1, { with_revision = true })
        until revision >= ... - 1
        lock = assert(node:lock("door", { ttl = 600 }))
      ]], ticket)
      assert.equal(ticket, s:eval("n1", "lock.fence"))
      s:run(case.pause or 5)
      s:eval("c1", case.before or "return")
      s:heal()
      s:wait_until("the client is served", function() return s:eval("c1", "node:status().cluster.via ~= nil") end)
      s:eval("c1", case.after or "return")
      s:run(case.ttl / 3 + 1)
      assert.is_false(s:eval("c1", "lock:is_held() or closed == true"))
      assert.is_true(s:eval("n1", "lock:close()"))
    end)
  end
end)

describe("a live waiter", function()
  test.sim("builds no status, and polls only near the front of the queue", options { seeds = 1 }, function(s)
    s:ready()
    s:eval("n1", "lock = assert(take()) for i = 1, 60 do line_up(i) end")
    s:run(0.5)
    s:eval("n1", [[
      local core = require "holt.core"
      callers = {}
      for _, name in ipairs { "cluster_status", "object_item" } do
        local f, seen = core[name], {}
        callers[name] = 0
        core[name] = function(...)
          callers[name] = callers[name] + (seen[coroutine.running()] and 0 or 1)
          seen[coroutine.running()] = true
          return f(...)
        end
      end
    ]])
    s:run(3)
    assert.same({ cluster_status = 0, object_item = 17 }, s:eval("n1", "callers"))
    s:eval("n1", "lock:close()")
    s:wait_until("all have had the lock", function() return s:eval("n1", "turns:size() == 60") end)
  end)

  for what, hinder in pairs {
    ["is paused"] = function(s, name) s:pause(name, 5 * TTL) end,
    ["is cut off"] = function(s, name)
      s:cut(name)
      s:at(s:now() + 5 * TTL, function() s:heal() end)
    end,
    ["has a slow link"] = function(s, name) s:delay(TTL / 8, name) end,
  } do
    for _, kind in ipairs { "member", "client" } do
      test.sim(("at a %s keeps its place when it %s"):format(kind, what), options { clients = 1, seeds = 2 }, function(s)
        local slow, later, leader = roles(s)
        slow = kind == "client" and "c1" or slow
        s:eval(leader, "lock = assert(take())")
        s:eval(slow, "line_up('slow')")
        s:run(0.5)
        s:eval(later, "line_up('later')")
        s:run(0.5)
        hinder(s, slow)
        s:run(30)
        s:eval(leader, "lock:close()")
        assert_turns(s, leader, { "slow", "later" })
      end)
    end
  end

  test.sim("does not claim the lock of a holder that has its ticket in a new cluster", options {
    nodes = 1, clients = 1, data = false, seeds = 1, options = { cluster = { members = 1 } },
  }, function(s)
    s:ready()
    s:eval("n1", "for i = 1, 100 do turns:push(i) end lock = assert(take())")
    s:eval("c1", "holt.go(function() lock = assert(take()) end)")
    s:run(0.5)
    local ticket = s:eval("c1", "(string.unpack('>i8', (next(node.doors.door.waiting))))")
    s:cut("c1")
    s:crash("n1")
    s:restart("n1")
    s:eval("n1", [[
      assert(take()):close()
      repeat
        local _, _, revision = node:map("probe"):set("k", 1, { with_revision = true })
      until revision >= ... - 1
      lock = assert(take())
    ]], ticket)
    assert.equal(ticket, s:eval("n1", "lock.fence"))
    s:heal()
    s:run(20)
    assert.is_true(s:eval("c1", "lock == nil"))
    assert.is_true(s:eval("n1", "lock:close()"))
    s:wait_until("the waiter has the lock", function() return s:eval("c1", "lock ~= nil") end)
  end)

  test.sim("keeps its place behind many others of its node, which cost few renewals", options { seeds = 1 }, function(s)
    local busy, later, leader = roles(s)
    local expected = {}
    s:eval(leader, "lock = assert(take())")
    for i = 1, 200 do
      expected[i] = i
      s:eval(busy, "line_up(...)", i)
    end
    s:run(1)
    expected[201] = "later"
    s:eval(later, "line_up('later')")
    local revision = "select(3, node:map('probe'):set('k', 1, { with_revision = true }))"
    local before = s:eval(leader, revision)
    s:run(10 * TTL)
    assert.is_true(s:eval(leader, revision) - before < 10 * 3 * 25) -- Each of 200 waiters would renew three times in a lease.
    s:eval(leader, "lock:close()")
    assert_turns(s, leader, expected)
  end)
end)

describe("a journal group", function()
  local GROUP = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 } }
    log = assert(node:journal("ticks", { schema = 'syntax = "proto3"; message Tick {}' }))
    log:on("Tick", function() handled_at = handled_at or holt.now() end, { group = "g" })
    holt.every(0.2, function() log:emit("Tick", {}) end)
  ]]
  local LEASE = 5

  test.sim("goes on within one lease of the quorum after a crash of all members", { script = test.write("group.lua", GROUP), seeds = 5 },
    function(s)
      s:ready()
      s:run(8 + 4 * s:random())
      for i = 1, 3 do
        s:crash("n" .. i)
      end
      for i = 1, 3 do
        s:restart("n" .. i)
      end
      s:eval("n1", "assert(node:barrier(60))")
      s:wait_until("a member handles entries", function() return s:count("handled_at") > 0 end, LEASE + HANDOVER)
    end)
end)

describe("under faults", function()
  local HOLDERS = SCRIPT .. [[
    local function report(lock)
      if lock and lock:is_held() then
        print(("held %d at %.6f"):format(lock.fence, holt.now()))
      end
    end

    for _ = 1, 5 do
      holt.go(function()
        while true do
          local lock <close> = node:lock("door", { wait = 3 + 20 * math.random(), ttl = 2, try = true })
          report(lock)
          holt.sleep(0.1 + 0.3 * math.random())
          report(lock)
        end
      end)
    end
  ]]
  local NAMES = { "c1", "c2", "n1", "n2", "n3" }

  -- The moments at which a node was sure to hold the lock, in order.
  local function reports(s)
    local list = {}
    for _, name in ipairs(NAMES) do
      for fence, time in s:output(name):gmatch("held (%d+) at ([%d.]+)") do
        list[#list + 1] = { fence = tonumber(fence), time = tonumber(time) }
      end
    end
    table.sort(list, function(a, b) return a.time < b.time end)
    return list
  end

  test.sim("a lock has one holder with a rising fence, and passes on one lease after a crash of all nodes", {
    script = test.write("holders.lua", HOLDERS), nodes = 3, clients = 2, faults = "all", seeds = 5,
  }, function(s)
    s:run(40)
    s:calm()
    s:ready()
    for _, name in ipairs(NAMES) do
      s:crash(name)
    end
    local before = #reports(s)
    for i = 1, 3 do
      s:restart("n" .. i)
    end
    s:eval("n1", "assert(node:barrier(60))")
    s:run(TTL + HANDOVER)
    local list = reports(s)
    assert.is_true(before > 20, before)
    assert.is_true(#list > before)
    for i = 2, #list do
      assert.is_true(list[i].fence >= list[i - 1].fence, ("two holders at %.3f"):format(list[i].time))
    end
  end)
end)

describe("the turn of the only client that wants a lock", function()
  local script = SCRIPT:gsub("members = 3", "members = 1")
  local ONE_MEMBER = { script = test.write("lone.lua", script), nodes = 1, clients = 2, seeds = 1 }
  local ASK = "assert(require('holt.backend.client.ask').call(node, 5, 'locks.wait', ..., 1, 1000))"

  test.sim("is forgotten when it is used, and when the client goes", ONE_MEMBER, function(s)
    s:ready()
    s:eval("c1", "take():close()")
    s:run(1)
    assert.same({}, s:eval("n1", "node._lone_turns"))
    s:eval("c1", ASK, "lock:door")
    assert.equal("lock:door", (s:eval("n1", "(next(node._lone_turns))")))
    s:crash("c1")
    s:run(1)
    assert.same({}, s:eval("n1", "node._lone_turns"))
  end)

  test.sim("holds up the next client until it lapses, and not at all if it is old", ONE_MEMBER, function(s)
    local TAKE = "local began = holt.now() take():close() return holt.now() - began"
    s:ready()
    s:eval("c1", ASK, "lock:door")
    assert.near(LAPSE, s:eval("c2", TAKE), 0.1)
    s:run(1)
    s:eval("c1", ASK, "lock:door")
    s:run(1)
    assert.is_true(s:eval("c2", TAKE) < LAPSE / 2)
  end)
end)
