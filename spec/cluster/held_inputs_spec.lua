-- A member's inputs wait for the writes that they may tell of, so that its reads need not. fresh_reads_spec has the generated check.
-- luacheck: globals node orders seen look store holt
local test = require("holt.test")

local OTHERS = { "n1", "n2" }

-- n1 leads. The relay r links all nodes, so its news can overtake the log on the way to n3.
local function scenario(name, run, more)
  local nodes = {
    { name = "n1", connect = { "n2", "n3" } },
    { name = "n2", connect = { "n3" } },
    { name = "n3" },
    { name = "r", connect = { "n1", "n2", "n3" } },
    more,
  }
  for _, row in ipairs(nodes) do
    row.env = { NAME = row.name }
  end
  test.sim(name, { script = "spec/helper/held_inputs.lua", nodes = nodes, seeds = 1 }, function(s)
    s:ready()
    s:eval("n1", "if not node:is_leader() then assert(node:transfer('n1')) end")
    s:run(2)
    run(s)
  end)
end

-- Store at n1, and then call n3. Returns what n3 has read, and the duration of that call.
local function ask(s, key, from)
  return s:eval(from or "r", function(stored)
    store("n1", stored)
    local began = holt.now()
    return assert(node:call("look.n3", stored)), holt.now() - began
  end, key)
end

local function field_of_seen(s, field)
  return s:eval("n3", function(name)
    local list = {}
    for i, item in ipairs(seen) do
      list[i] = item[name]
    end
    return list
  end, field)
end

describe("a member that lags", function()
  scenario("runs events in order, each once its write is applied", function(s)
    s:delay(0.2, "n3", OTHERS)
    s:eval("r", function()
      node:emit("stored.n3", store("n1", "a"))
      node:emit("stored.n3", "nothing")
      node:emit("stored.n3", store("n1", "b"))
    end)
    s:run(1)
    assert.same({ "a", "nothing", "b" }, field_of_seen(s, "key"))
    assert.same({ "found", "missing", "found" }, field_of_seen(s, "result"))
  end)

  scenario("holds a call for its write, and no call that tells of none", function(s)
    s:delay(0.2, "n3", OTHERS)
    local result, took = ask(s, "a")
    assert.equal("found", result)
    assert.near(0.2, took, 0.08)
    assert.is_true(s:eval("r", "local began = holt.now() node:call('look.n3', 'a') return holt.now() - began") < 0.04)
  end)

  scenario("holds a reply, and delivers it at the caller's deadline in place of a timeout", function(s)
    s:delay(0.3, "n3", OTHERS)
    local function forward(key, timeout)
      local began = holt.now()
      local reply = node:call("forward.r", { member = "n1", key = key }, { timeout = timeout })
      return reply, holt.now() - began, look(key)
    end
    local reply, took, result = s:eval("n3", forward, "a", 5)
    assert.same({ "a", "found" }, { reply, result })
    assert.is_true(took >= 0.3)
    reply, took, result = s:eval("n3", forward, "b", 0.15)
    assert.same({ "b", "no_quorum" }, { reply, result })
    assert.near(0.15, took, 0.01)
    s:run(1)
    assert.equal("found", s:eval("n3", "look('b')"))
  end)

  scenario("forgets a held reply whose caller is canceled, and reads on", function(s)
    s:delay(0.3, "n3", OTHERS)
    assert.same({ "timeout", "missing" }, { s:eval("n3", function()
      local _, err = holt.timeout(0.1, node.call, node, "forward.r", { member = "n1", key = "a" })
      return err.code, look("a")
    end) })
  end)

  scenario("begins a route and the kit's eval after a barrier, and answers probes at once", function(s)
    s:delay(0.1, "n3", OTHERS)
    s:eval("r", "store('n1', 'a')")
    local began = s:now()
    assert.equal(200, s:request("n3", "/live").status)
    assert.equal(200, s:request("n3", "/metrics", { headers = { Authorization = "Bearer sesame" } }).status)
    assert.is_true(s:now() - began < 0.09)
    assert.equal("found", s:request("n3", "/orders/a").body)
    s:eval("r", "store('n1', 'b')")
    assert.equal("found", s:eval("n3", "look('b')"))
  end)

  scenario("does not hold events behind a request of HTTP", function(s)
    s:delay(0.2, "n3", OTHERS)
    s:at(s:now(), function() s:request("n3", "/orders/late") end)
    s:run(0.05)
    s:eval("r", "node:emit('stored.n3', 'early')")
    s:run(1)
    assert.same({ "early", "late" }, field_of_seen(s, "key"))
  end)

  scenario("handles a held event once, although a reload changes the pattern of its handler", function(s)
    s:delay(0.4, "n3", OTHERS)
    s:eval("r", "node:emit('run.now', store('n1', 'a'))")
    s:run(0.05)
    s:reload("n3")
    s:eval("r", "node:emit('run.now', store('n1', 'b'))")
    s:run(3)
    assert.same({ "a", "b" }, field_of_seen(s, "key"))
    assert.same({ "found", "found" }, field_of_seen(s, "result"))
  end)

  scenario("does not hold its own events, which no sender would keep at a stop", function(s)
    s:eval("n3", "node:subscribe('mine', function(key) look(key) end, { own = true })")
    s:delay(0.4, "n3", OTHERS)
    s:eval("n3", "holt.after(0.3, function() node:emit('mine', 'own') end)")
    s:eval("r", "node:emit('stored.n3', store('n1', 'a'))")
    s:run(2)
    assert.same({ "own", "a" }, field_of_seen(s, "key"))
  end)

  -- n3 misses the event about the write "a", and has not applied that write when it learns of the gap.
  local function miss_an_event(s)
    s:eval("n3", "node.events:on('gap', function() look('a') end)")
    s:hang_disk("n3")
    s:eval("p", "store('n1', 'a')")
    s:drop("p")
    s:cut("p")
    s:run(0.05)
    s:eval("p", "node:emit('stored.n3', 'a') node:emit('stored.n3', 'later')")
    s:heal()
    s:wait_until("p is back", function() return s:eval("p", "node:status().peers[1].up") end)
    s:run(0.3)
  end

  scenario("reports a gap once it has the writes that the lost events may have told of", function(s)
    miss_an_event(s)
    s:heal_disk("n3")
    s:run(3)
    assert.same({ "a", "later" }, field_of_seen(s, "key"))
    assert.same({ "found", "missing" }, field_of_seen(s, "result"))
  end, { name = "p", connect = { "n3" } })

  for _, is_reported in ipairs { true, false } do
    scenario(is_reported and "resumes after a gap that it has reported" or "does not resume if it stops with a held gap", function(s)
      miss_an_event(s)
      if is_reported then
        s:heal_disk("n3")
        s:run(3)
      end
      s:at(s:now() + 0.2, function() s:heal_disk("n3") end)
      s:stop("n3")
      s:restart("n3")
      assert.equal(is_reported, (s:eval("n3", "node:resumed()")))
    end, { name = "p", connect = { "n3" } })
  end

  scenario("closes with held inputs", function(s)
    s:delay(0.4, "n3", OTHERS)
    s:go("n3", "node:call('forward.r', { member = 'n1', key = 'a' })")
    s:run(0.9)
    s:go("r", "node:emit('stored.n3', store('n1', 'b')) node:call('look.n3', 'b')")
    s:run(0.05)
    s:stop("n3")
    assert.same({ "down", 0 }, { s:state("n3") })
  end)
end)

describe("a member that cannot catch up", function()
  scenario("holds one input for two election timeouts, and then serves with reads that fail", function(s)
    s:hang_disk("n3")
    local result, took = ask(s, "a")
    assert.equal("no_quorum", result)
    assert.near(1, took, 0.1)
    result, took = ask(s, "b")
    assert.equal("no_quorum", result)
    assert.is_true(took < 0.04)
    assert.equal("missing", s:eval("n3", "look('b', { stale = true })"))
    assert.equal(503, s:request("n3", "/plain/b").status)
    s:heal_disk("n3")
    s:run(3)
    s:delay(0.2, "n3", OTHERS)
    assert.equal("found", (ask(s, "c")))
  end)

  scenario("reads for two election timeouts without a leader, then fails, and says how to read all the same", function(s)
    s:eval("n3", "assert(orders:set('a', true)) holt.every(0.1, function() look('a') end)")
    s:cut("n3")
    s:run(0.9)
    s:run(3)
    assert.is_true(s:wait_until("a predicate never fails", function() return s:eval("n3", "orders:get('a')") end, 0.1))
    local results = field_of_seen(s, "result")
    assert.same({ "found", "no_quorum" }, { results[12], results[#results] })
    assert.matches("not connected: n.*stale = true", s:eval("n3", "select(2, orders:get('a', { try = true })).message"))
    assert.equal("found", s:eval("n3", "look('a', { stale = true })"))
  end)

  scenario("reads again as soon as its own write or `ready` has returned", function(s)
    for _, wait in ipairs { "orders:set('mine', true, { timeout = 30 })", "node:ready(30)" } do
      s:cut("n3", OTHERS)
      s:run(4)
      s:eval("r", "store('n1', ...)", wait)
      s:at(s:now() + 1, function() s:heal() end)
      assert.equal("found", s:eval("n3", ("assert(%s) return look(...)"):format(wait), wait))
    end
  end)
end)

describe("a starting member", function()
  scenario("waits with a read, and does not answer from the state on its disk", function(s)
    s:stop("n3")
    s:eval("r", "store('n1', 'a')")
    s:cut("n3", OTHERS)
    s:restart("n3")
    s:run(3)
    assert.equal("missing", s:eval("n3", "look('a', { stale = true })"))
    assert.equal("no_quorum", s:eval("n3", "look('a', { timeout = 0.5 })"))
    s:at(s:now() + 1, function() s:heal() end)
    assert.equal("found", s:eval("n3", "look('a', { timeout = 30 })"))
  end)
end)

describe("a heard revision that is too high", function()
  scenario("costs a barrier for each input after a restore, and hides no later write", function(s)
    local members, copies = { "n1", "n2", "n3" }, {}
    for _, name in ipairs(members) do
      copies[name] = s:copy_disk(name)
    end
    s:eval("r", "for i = 1, 100 do store('n1', 'lost' .. i) end")
    for _, name in ipairs(members) do
      s:restore_disk(name, copies[name])
    end
    for _, name in ipairs(members) do
      s:restart(name)
    end
    s:ready()
    s:eval("n1", "if not node:is_leader() then assert(node:transfer('n1')) end")
    s:run(5)
    assert.equal("missing", s:eval("r", "node:call('look.n3', 'lost100')"))
    local result, took = ask(s, "a")
    assert.equal("found", result)
    assert.is_true(took < 0.05, "the barrier has not begun at once")
    s:delay(0.2, "n3", OTHERS)
    assert.equal("found", (ask(s, "b")))
  end)
end)

describe("two clusters on one bus", function()
  scenario("pass on each other's revisions, and wait only for their own", function(s)
    s:delay(0.2, "n3", OTHERS)
    assert.equal("found", (ask(s, "a", "b1")))
    local took = s:eval("b1", function()
      for i = 1, 100 do
        assert(orders:set(i, true))
      end
      local began = holt.now()
      assert(node:call("look.n3", "a"))
      return holt.now() - began
    end)
    assert.is_true(took < 0.04)
  end, { name = "b1", connect = { "n1", "n3" } })
end)

describe("a member whose Lua holds the loop", function()
  it("does not count that time against an input #slow", function()
    local script = test.write("member.lua", [[
      node = require("holt").node { cluster = { members = 3, election_timeout = 1 } }
      orders = node:map("orders")
      node:on("compute", function()
        local ends = require("holt").now() + 4
        repeat until require("holt").now() > ends
      end)
      node:on("stored", function(key) seen = { pcall(orders.get, orders, key) } end)
    ]])
    local a = test.run(script, { name = "a" })
    local b = test.run(script, { name = "b", connect = { a } })
    local busy = test.run(script, { name = "busy", connect = { a, b } })
    test.group({ a, b, busy }):eval("assert(node:ready(30))")
    busy:eval("assert(not node:is_leader() or node:transfer('a'))")
    b:eval("node:off('compute') node:off('stored')")
    a:eval("node:emit('compute') holt.sleep(0.3) assert(orders:set('a', 'tea')) node:emit('stored', 'a')")
    assert.same({ true, "tea" }, busy:wait_for("seen"))
  end)
end)
