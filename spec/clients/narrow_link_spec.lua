-- A client with keys on a narrow link, and the bytes that it costs.
-- Tags: sample=5
local test = require("holt.test")

local OPTIONS = { topology = "spec/clients/narrow/topology.lua", seeds = 1 }
local SLOW = { topology = OPTIONS.topology, seeds = 1, env = { SLOW_HEARTBEAT = "1" } }
local KBIT = 125 -- bytes a second
local DAY = 86400

local function narrow(s, kbit, delay)
  s:throttle(kbit * KBIT, "locker")
  s:delay(delay, "locker")
end

local function start(s)
  s:ready()
  s:eval("locker", "take_commands()")
  s:run(2)
end

local function go_offline(s)
  s:cut("locker")
  s:drop("locker")
end

local function traffic(s)
  return s:bytes("locker") + s:bytes("office", "locker")
end

-- Each of these has the default timeout of five seconds.
local function assert_responsive(s, round)
  assert.equal("up", s:eval("office", "node:call('echo', 'up')"))
  assert.equal("down", s:eval("locker", "node:call('office.echo', 'down')"))
  assert.equal("opened " .. round, s:eval("office", "command(..., 5)", round))
end

describe("a client on a narrow link", function()
  test.sim("delivers a backlog over one connection, at nearly the speed of the link", OPTIONS, function(s)
    start(s)
    go_offline(s)
    s:eval("locker", "record(200)") -- 48 kB, or 6 s
    s:eval("office", "codes:set('4711', 7)")
    narrow(s, 64, 0.1)
    s:heal()
    s:run(12)
    assert.equal(200, s:eval("office", "got"))
    assert.equal(7, s:eval("locker", "(codes:get('4711'))"))
    assert.equal(2, s:eval("locker", "connects"))
  end)

  for what, code in pairs({
    ["many entries"] = "record(1000)",
    ["one large entry"] = "assert(readings:emit('Reading', { text = ('x'):rep(300000) }))",
  }) do
    test.sim("gets calls, jobs and changes of a map through a backlog of " .. what, OPTIONS, function(s)
      start(s)
      go_offline(s)
      s:eval("locker", code)
      narrow(s, 64, 0.1)
      s:heal()
      s:run(6)
      for round = 1, 3 do
        s:eval("office", "codes:set('4711', ...)", round)
        assert_responsive(s, round)
        assert.equal(round, s:eval("locker", "(codes:get('4711'))"))
      end
      assert.is_true(s:eval("office", "got < 1000"))
      assert.equal(2, s:eval("locker", "connects"))
    end)
  end

  test.sim("notices that a link has become narrow while it was quiet", OPTIONS, function(s)
    start(s)
    s:eval("locker", "assert(readings:emit('Reading', { text = ('x'):rep(900000) }))")
    s:run(10)
    narrow(s, 64, 0.1)
    s:eval("locker", "assert(readings:emit('Reading', { text = ('x'):rep(300000) }))")
    s:run(2)
    assert_responsive(s, 1)
    assert.equal(1, s:eval("office", "got"))
    assert.equal(1, s:eval("locker", "connects"))
  end)

  test.sim("is called, and sends entries, while a large value of its map comes down", OPTIONS, function(s)
    start(s)
    narrow(s, 64, 0.1)
    s:eval("office", "codes:set('all', ('x'):rep(200000))")
    s:run(2)
    s:eval("locker", "record(100)")
    assert.equal("up", s:eval("office", "node:call('echo', 'up')"))
    s:run(15)
    assert.equal(100, s:eval("office", "got"))
    assert.is_nil(s:eval("locker", "(codes:get('all'))"))
    s:run(25)
    assert.equal(200000, s:eval("locker", "#codes:get('all')"))
    assert.equal(1, s:eval("locker", "connects"))
  end)

  test.sim("waits for the repair of a lost packet on a far link, and fails over quickly once it is near", OPTIONS, function(s)
    start(s)
    s:delay(0.3, "locker")
    s:run(15)
    s:cut("locker")
    s:run(1.2) -- two round trips
    s:heal()
    s:run(2)
    assert.equal(1, s:eval("locker", "connects"))
    s:delay(0, "locker")
    s:run(5)
    s:pause("office")
    s:run(1.1)
    assert.equal("connecting", s:eval("locker", "node:status().cluster.state"))
  end)

  -- The pause stands for TCP, whose acknowledgements wait behind the window, so that the member cannot answer.
  test.sim("bears the silence of its member while the first window of a backlog is under way", OPTIONS, function(s)
    start(s)
    narrow(s, 64, 0.01)
    s:run(5)
    s:eval("locker", "assert(readings:emit('Reading', { text = ('x'):rep(50000) }))")
    s:run(0.8)
    s:pause("office", 2)
    s:run(10)
    assert.equal(1, s:eval("office", "got"))
    assert.equal(1, s:eval("locker", "connects"))
  end)

  test.sim("fetches and compares an offline copy, although each answer takes longer than request_timeout", OPTIONS, function(s)
    start(s)
    s:eval("office", "stock = node:map('stock', { events_max = 1 }) stock:set('all', ('x'):rep(200000))")
    s:eval("office", "for i = 1, 4000 do stock:set(i, ('x'):rep(200)) end")
    narrow(s, 64, 0.1)
    s:eval("locker", "stock = node:map('stock', { offline = true })")
    s:run(180) -- 1 MB needs 125 s.
    assert.equal(4001, s:eval("locker", "(stock:size())"))
    go_offline(s)
    s:eval("office", "for i = 1, 4000, 10 do stock:remove(i) end")
    s:heal()
    s:run(60)
    assert.equal(3601, s:eval("locker", "(stock:size())"))
    assert.equal(2, s:eval("locker", "connects"))
  end)
end)

describe("a client on a fast link", function()
  test.sim("fills 100 Mbit/s within five round trips of 100 ms", OPTIONS, function(s)
    start(s)
    narrow(s, 100000, 0.05)
    s:run(10)
    s:go("locker", "for _ = 1, 100 do holt.go(readings.emit, readings, 'Reading', { text = ('x'):rep(100000) }) end")
    s:run(0.8 + 0.5) -- 10 MB need 0.8 s.
    assert.equal(100, s:eval("office", "got"))
  end)

  for what, case in pairs({
    ["soon after it stood still"] = { node = "locker", pause = 5, rest = 0.2 },
    ["an idle minute after it stood still"] = { node = "locker", pause = 5, rest = 60 },
    ["soon after its member stood still"] = { node = "office", pause = 0.7, rest = 0.2 },
  }) do
    test.sim(("fails over quickly %s during a write"):format(what), SLOW, function(s)
      start(s)
      s:delay(0.005, "locker")
      s:run(5)
      s:eval("locker", "node:map('totals'):set('all', '')")
      s:go("locker", "node:map('totals'):set('all', ('x'):rep(9000))")
      s:run(0.002)
      s:pause(case.node, case.pause)
      s:run(case.pause + case.rest)
      s:pause("office")
      s:go("locker", "node:map('totals'):get('all')")
      s:run(1.3)
      assert.equal("connecting", s:eval("locker", "node:status().cluster.state"))
    end)
  end
end)

describe("a plain node on a narrow link", function()
  local NODES = { script = "spec/clients/narrow/gateway.lua", nodes = { "office", "locker" }, seeds = 1 }

  test.sim("answers calls while its journal catches up", NODES, function(s)
    s:run(2)
    narrow(s, 64, 0.1)
    s:eval("locker", "for _ = 1, 10 do assert(readings:emit('Reading', { text = ('x'):rep(30000) })) end")
    s:run(2)
    assert.equal("locker", s:eval("office", "node:call('name.locker')"))
    assert.is_true(s:eval("office", "got < 10"))
    s:run(50)
    assert.equal(10, s:eval("office", "got"))
  end)

  test.sim("dials again when the answer to its handshake only trickles", NODES, function(s)
    s:run(2)
    s:eval("office", [[
      local holt, address = require("holt"), ...
      dials = 0
      assert(holt.net.listen("office:9000", { insecure = true }, function(near)
        dials = dials + 1
        local far <close> = assert(holt.net.connect(address))
        far:write(assert(near:read()))
        for byte in assert(far:read()):gmatch(".") do
          holt.sleep(10)
          near:write(byte)
        end
      end))
    ]], s:address("office"))
    s:eval("locker", "node:connect('office:9000') and nil")
    s:run(65)
    assert.equal(1, s:eval("office", "dials"))
    s:run(10) -- By default, timeout and handshake_timeout are 70 s together.
    assert.equal(2, s:eval("office", "dials"))
  end)
end)

-- The simulation counts the bytes of TLS. `scripts/bench idle-client` also counts the headers of packets.
describe("the traffic of a client", function()
  test.sim("is under 1 MB a day with slow_heartbeat, while it takes commands", SLOW, function(s)
    start(s)
    s:eval("locker", "node:on('news', function(text) news = text end) record(1)")
    s:eval("locker", "holt.every(10, function() end) and nil") -- No ping is skipped.
    s:run(10)
    local before = traffic(s)
    s:run(600)
    local bytes = (traffic(s) - before) * DAY // 600
    assert(bytes > 0.4e6 and bytes < 1e6, bytes .. " bytes")
    assert_responsive(s, 1)
    s:run(10)
    s:eval("office", "node:emit('news', 'open')")
    s:run(0.1)
    assert.equal("open", s:eval("locker", "news"))
  end)

  for name, options in pairs({ ["with slow_heartbeat"] = SLOW, ["by default"] = OPTIONS }) do
    test.sim("is under 700 bytes for a small entry that a group handles, " .. name, options, function(s)
      s:ready()
      s:eval("locker", options == SLOW and "take_commands()" or "true")
      s:delay(0.05, "locker")
      s:eval("locker", "assert(readings:emit('Sale', { cents = 250 }))")
      s:run(10)
      local before = traffic(s)
      for _ = 1, 10 do
        s:eval("locker", "assert(readings:emit('Sale', { cents = 250 }))")
        s:run(5)
      end
      local bytes = (traffic(s) - before) // 10
      assert(bytes < 700, bytes .. " bytes")
      assert.equal(11, s:eval("office", "node:map('totals'):get('locker')"))
    end)
  end

  for what, code in pairs({
    ["has appended an entry"] = "record(1)",
    ["reads"] = "node:map('totals'):get('locker')",
    ["calls"] = "node:call('office.echo')",
  }) do
    test.sim("does not delay the failover of a client with slow_heartbeat that " .. what, SLOW, function(s)
      start(s)
      s:run(10)
      s:pause("office")
      s:run(2)
      assert.equal("client", s:eval("locker", "node:status().cluster.state"))
      s:go("locker", code)
      s:run(1.2)
      assert.equal("connecting", s:eval("locker", "node:status().cluster.state"))
    end)
  end
end)
