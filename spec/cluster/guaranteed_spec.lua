-- Sentences of docs/reference/guarantees.md about clusters that the spec of no feature shows.
-- Tags: sample=6
local test = require("holt.test")

local T = 0.5 -- The default election_timeout.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  stock, mail = node:map("stock"), node:queue("mail")
]]

-- Three members with the leader n1, which dials the others and advertises a closed port; the clients w2 at n2 and w3 at n3.
local function scenario(name, f)
  it(name, function()
    local nodes = {
      { name = "n1", connect = { "n2", "n3" }, options = { advertise = "n1:1" } },
      { name = "n2", connect = { "n3" } },
      { name = "n3" },
      { name = "w2", connect = { "n2" }, client = true },
      { name = "w3", connect = { "n3" }, client = true },
    }
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 2 }, function(s)
      s:run(3)
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:run(1)
      f(s)
    end)
  end)
end

local function has_successor(s)
  return s:eval("n2", "node:is_leader()") or s:eval("n3", "node:is_leader()")
end

local PROXY = [[
  local holt = require "holt"
  local function copy(from, to)
    repeat
      local bytes = from:read()
    until not bytes or not to:write(bytes)
    to:close()
  end
  assert(holt.net.listen("0.0.0.0:9000", function(near)
    local far = holt.net.connect("n1:7000")
    if far then
      holt.go(copy, far, near)
      copy(near, far)
    end
  end, { insecure = true }))
]]

-- Three members with the leader n1, whose links all pass a TCP proxy. The others advertise closed ports, so n1 cannot dial them.
local function story(name, f)
  it(name, function()
    local nodes = {
      { name = "proxy", script = test.write("proxy.lua", PROXY), listen = false },
      { name = "n1", options = { advertise = "proxy:9000" } },
      { name = "n2", connect = { "n3" }, options = { advertise = "n2:1" } },
      { name = "n3", options = { advertise = "n3:1" } },
    }
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 2 }, function(s)
      s:go("n2", "node:connect('proxy:9000')")
      s:go("n3", "node:connect('proxy:9000')")
      s:run(5)
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:run(1)
      f(s)
    end)
  end)
end

-- Only the beginning of the election has a bound, since each split vote costs a further time-out.
local function assert_election_after_timeout(s)
  local function has_begun()
    return s:eval("n2", "node:status().leader ~= 'n1'") or s:eval("n3", "node:status().leader ~= 'n1'")
  end
  s:run(0.8 * T) -- The time counts from the last heartbeat.
  assert.is_false(has_begun())
  s:run(1.3 * T)
  assert.is_true(has_begun())
  s:run(10 * T)
  assert.is_true(has_successor(s))
end

describe("a leader", function()
  scenario("that falls silent causes an election after one to two time-outs", function(s)
    s:pause("n1", 10)
    assert_election_after_timeout(s)
  end)

  story("that dies behind a proxy causes an election after one to two time-outs", function(s)
    s:crash("n1")
    assert_election_after_timeout(s)
  end)

  scenario("that stops tries to hand over for two time-outs at most", function(s)
    s:pause("n2", 10)
    s:pause("n3", 10)
    local began = s:now()
    s:stop("n1")
    assert.near(1.5 * T, s:now() - began, 0.6 * T)
  end)

  it("that dies without a known address causes an election after one to two time-outs", function()
    local nodes = { { name = "n1", connect = { "n2", "n3" }, listen = false }, { name = "n2", connect = { "n3" } }, { name = "n3" } }
    test.sim("no address", { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 2 }, function(s)
      s:run(3)
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:run(1)
      s:crash("n1")
      assert_election_after_timeout(s)
    end)
  end)

  story("that refuses a majority is replaced at once, and serves nothing while it believes that it leads", function(s)
    s:crash("proxy") -- Its port refuses connections, as a firewall does.
    s:go("n1", "written = stock:set('apple', 1, { timeout = 1 }) or false")
    s:go("n1", "read_error = select(2, stock:get('apple', { linearizable = true, timeout = 1, try = true })).code")
    s:run(0.4 * T) -- No time-out has passed yet.
    s:wait_until("both lead", function() return has_successor(s) and s:eval("n1", "node:is_leader()") end, 0)
    s:run(2 * T)
    assert.same({ false, false, "no_quorum" }, { s:eval("n1", "node:is_leader(), written, read_error") })
  end)
end)

describe("the cluster's clock", function()
  scenario("stops without a majority, so an entry and a lease expire late", function(s)
    assert(s:eval("n2", "stock:set('apple', 1, { ttl = 10 })"))
    assert(s:eval("n2", "mail:put(1) job = node:queue('mail', { visibility = 10, backoff = 0 }):reserve() return job.id"))
    s:pause("n1", 15)
    s:pause("n3", 15)
    s:run(20)
    assert.equal(1, (s:eval("n2", "stock:get('apple', { linearizable = true })")))
    assert.equal(0, (s:eval("n2", "mail:size()")))
    s:run(10)
    assert.same({ 0, 1 }, { s:eval("n2", "stock:size { linearizable = true }, mail:size()") })
  end)

  scenario("ends leases, delays, entries and time-outs by elapsed time while all clocks jump", function(s)
    s:eval("n2", [[
      assert(stock:set("apple", 1, { ttl = 10 }))
      assert(mail:put("leased"))
      job = assert(node:queue("mail", { visibility = 10, backoff = 0 }):reserve())
      assert(mail:put("delayed", { delay = 10 }))]])
    s:go("n3", "node:queue('empty'):reserve { wait = 10 } has_waited = true")
    local term = s:eval("n1", "node:status().term")
    for _, seconds in ipairs({ 86400, -86400, 3600 }) do
      for _, name in ipairs(s.nodes) do
        s:skew(name, seconds)
      end
      s:run(3.2)
      assert.same({ 1, 0 }, { s:eval("n3", "stock:size(), mail:size(), has_waited") })
    end
    s:run(1)
    assert.same({ 0, 2, true, term }, { s:eval("n3", "stock:size(), mail:size(), has_waited, node:status().term") })
  end)
end)

describe("a ready job", function()
  scenario("does not wait for a slow member that has waited longer", function(s)
    s:go("n2", "mail:reserve { wait = 60 }")
    s:run(1)
    s:go("n3", "body = mail:reserve { wait = 60 }.body")
    s:pause("n2", 10)
    assert(s:eval("n1", "mail:put('hello')"))
    s:run(T)
    assert.equal("hello", s:eval("n3", "body"))
  end)
end)

describe("a call that clients serve", function()
  local function serve(s)
    for _, name in ipairs({ "w2", "w3" }) do
      s:eval(name, "node:serve('who', function() return node.name, holt.event().origin, holt.event().boot end) return")
    end
    s:run(1)
  end

  scenario("goes to a client of the calling member", function(s)
    serve(s)
    for _ = 1, 4 do
      assert.equal("w3", (s:eval("n3", "node:call('who')")))
    end
  end)

  scenario("has the caller as its origin, and the boot of a relaying member", function(s)
    serve(s)
    local client, origin, boot = s:eval("n1", "node:call('who')")
    local member = s:eval(client, "node:status().cluster.via")
    assert.same({ "n1", (s:eval(member, "node.boot")) }, { origin, boot })
  end)
end)

describe("a member", function()
  local ID = "node:status().cluster.member"

  scenario("without a majority fails at the time-out, and reads only what is committed", function(s)
    local FAIL = [[
      local began = holt.now()
      local _, err = stock:%s
      return err.code, holt.now() - began]]
    assert(s:eval("n1", "stock:set('apple', 1)"))
    s:cut("n1")
    for _, case in ipairs({
      { "set('apple', 2, { timeout = 3 })", "unknown" },
      { "set('apple', 3, { timeout = 3 })", "no_quorum" },
      { "get('apple', { linearizable = true, timeout = 3, try = true })", "no_quorum" },
    }) do
      local code, seconds = s:eval("n1", FAIL:format(case[1]))
      assert.equal(case[2], code)
      assert.near(3, seconds, 0.1)
      assert.equal(1, (s:eval("n1", "stock:get('apple', { stale = true })")))
    end
    s:heal()
  end)

  scenario("that is silent for an hour stays a member", function(s)
    s:crash("n3")
    s:run(3600)
    assert.equal(3, s:eval("n1", "#node:members()"))
  end)

  scenario("keeps its id with its folder; a new id replaces it after a time-out of silence", function(s)
    local id = s:eval("n3", ID)
    local function is_listed()
      return s:eval("n1", "for _, member in ipairs(node:members()) do if member.id == ... then return true end end return false", id)
    end
    s:restart("n3")
    s:run(5)
    assert.equal(id, s:eval("n3", ID))
    s:replace("n3")
    s:run(0.8 * T)
    assert.is_true(is_listed())
    s:run(3 * T)
    assert.same({ false, 3 }, { is_listed(), (s:eval("n1", "#node:members()")) })
  end)

  it("without a folder has a new id at each start", function()
    test.sim("ids", { script = test.write("node.lua", SCRIPT), data = false, seeds = 1 }, function(s)
      s:ready()
      local id = s:eval("n3", ID)
      s:restart("n3")
      s:ready()
      assert.not_equal(id, s:eval("n3", ID))
    end)
  end)

  it("takes a new priority when it restarts", function()
    local script = test.write("node.lua", [[node = require("holt").node { cluster = { members = 3, priority = tonumber(arg[1]) } }]])
    test.sim("priority", { script = script, seeds = 1 }, function(s)
      s:ready()
      s:restart("n3", { args = { "7" } })
      s:run(5)
      for _ = 1, 10 do
        assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
        s:run(1)
        s:pause("n1", 3)
        s:run(5)
        assert.equal("n3", (s:eval("n2", "node:leader()")))
      end
    end)
  end)
end)

describe("a write", function()
  scenario("that is under way when its handle closes gives closed, and is done", function(s)
    s:delay(0.05)
    s:go("n2", "code = select(2, stock:set('apple', 1)).code")
    s:run(0.02)
    s:eval("n2", "stock:close()")
    s:run(1)
    assert.same({ "closed", 1 }, { s:eval("n2", "code"), (s:eval("n1", "stock:get('apple')")) })
  end)
end)

describe("a member that lacks only the last write", function()
  scenario("applies it before it answers a linearizable read or a barrier, also of a client", function(s)
    s:slow_disk("n2", 0.2) -- It learns the read index before it has stored the entry.
    for _, reader in ipairs({ "n2", "w2" }) do
      for _, read in ipairs({ "stock:get('apple', { linearizable = true })", "node:barrier() and stock:get('apple')" }) do
        local value = reader .. " " .. read
        assert(s:eval("n1", "stock:set('apple', ...)", value))
        s:wait_until("n2 lacks it", function() return s:eval("n2", "stock:get('apple')") ~= value end, 0)
        assert.equal(value, (s:eval(reader, read)))
        s:run(1)
      end
    end
  end)
end)

describe("a record", function()
  scenario("is written and read as a whole, however large it is", function(s)
    s:each("record = node:record('prices')")
    s:go("n2", [[
      local fields = {}
      for i = 1, 20 do fields["field" .. i] = ("x"):rep(100000) end
      assert(record:insert_all(fields))]])
    local FIRST_SEEN = [[
      local count = 0
      while count == 0 do
        holt.sleep(0.001)
        for _ in pairs(record:get_all()) do count = count + 1 end
      end
      return count]]
    s:delay(0.01)
    assert.same({ 20, 20 }, { s:eval("n3", FIRST_SEEN), (s:eval("w3", FIRST_SEEN)) })
  end)
end)

describe("the pages of a map", function()
  scenario("give each key that stays once while others come and go", function(s)
    assert.equal("bdfh", s:eval("w2", [[
      assert(stock:set_all { b = 1, d = 1, f = 1, g = 1, h = 1 })
      local seen = {}
      for _ = 1, 4 do
        for key in stock:keys { after = seen[#seen], limit = 1 } do seen[#seen + 1] = key end
        stock:set("a" .. #seen, 1)
        stock:remove("g")
      end
      return table.concat(seen)]]))
  end)
end)

describe("an emitter", function()
  scenario("writes no event to the log", function(s)
    local COMMIT = "assert(node:status().cluster.commit)"
    s:eval("n2", "count = 0 assert(node:emitter('e'):subscribe('x', function() count = count + 1 end))")
    s:run(10) -- The members record the new clients meanwhile.
    local before = s:eval("n1", COMMIT)
    s:eval("n3", "node:emitter('e'):notify('x') node:emitter('e'):publish('x')")
    s:run(1)
    assert.same({ 2, before }, { s:eval("n2", "count"), (s:eval("n1", COMMIT)) })
  end)
end)

describe("links of 64 KiB in an election time-out", function()
  scenario("keep their leader through an overload, whose unsent writes fail with busy", function(s)
    local term = s:eval("n1", "node:status().term")
    s:throttle(64 * 1024 / T)
    s:eval("n2", [[
      codes = {}
      for i = 1, 60 do
        holt.go(function()
          local is_done, err = stock:set(i, ("x"):rep(100000), { timeout = 5 })
          codes[i] = is_done or err.code
        end)
      end]])
    s:run(60)
    assert.same({ "busy" }, { s:eval("n2", "codes[60], (stock:get(60))") })
    assert(s:eval("n2", "stock:set('apple', 1)"))
    assert.same({ true, term }, { s:eval("n1", "node:is_leader(), node:status().term") })
  end)
end)

describe("a follower whose leader has just stepped down", function()
  for which, earlier in pairs({ ["its first"] = "true", ["a later"] = "stock:set('pear', 1)" }) do
    it(("fails %s short write with no_quorum, not with busy"):format(which), function()
      local script = test.write("node.lua", (SCRIPT:gsub("members = 3", "members = 5")))
      test.sim("two of five", { script = script, nodes = 5, seeds = 1 }, function(s)
        s:ready()
        assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
        assert(s:eval("n2", earlier))
        s:run(1)
        s:cut({ "n1", "n2" }, { "n3", "n4", "n5" })
        s:eval("n1", "while node:is_leader() do holt.sleep(0.01) end")
        assert.equal("n1", s:eval("n2", "node:leader()"))
        assert.equal("no_quorum", s:eval("n2", "select(2, stock:set('apple', 1, { timeout = 0.1 })).code"))
      end)
    end)
  end
end)

describe("a follower that has just lost the link to its leader", function()
  it("fails a short write behind large ones with no_quorum, not with busy", function()
    test.sim("cut off", { script = test.write("node.lua", SCRIPT), nodes = 3, seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      assert(s:eval("n2", "stock:set('pear', 1)"))
      s:drop("n2", "n1")
      s:eval("n2", "while node:members()[1].linked and node:members()[2].linked and node:members()[3].linked do holt.sleep(0.001) end")
      s:cut("n2")
      s:eval("n2", "for i = 1, 3 do holt.go(pcall, stock.set, stock, i, ('x'):rep(400000)) end holt.sleep(0.01)")
      assert.equal("no_quorum", s:eval("n2", "select(2, stock:set('apple', 1, { timeout = 0.1 })).code"))
      assert.equal("n1", s:eval("n2", "node:leader()"))
    end)
  end)
end)

describe("a leader that is handing over", function()
  it("fails its first short write with busy, not with no_quorum", function()
    test.sim("first write", { script = test.write("node.lua", (SCRIPT:gsub("stock, mail[^\n]*", ""))), seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:pause("n2", 1)
      s:go("n1", "node:transfer('n2')")
      s:run(0.2)
      assert.equal("busy", s:eval("n1", "select(2, node:map('stock'):set('apple', 1, { timeout = 0.1 })).code"))
    end)
  end)
end)

describe("a follower whose leader is handing over", function()
  it("fails its first short write with busy, not with no_quorum, but only during the hand-over", function()
    test.sim("hand-over", { script = test.write("node.lua", SCRIPT), nodes = 3, seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:run(1)
      s:cut("n3")
      s:eval("n1", "require('holt').go(function() node:transfer('n3') end)")
      s:run(0.1)
      assert.equal("busy", s:eval("n2", "select(2, stock:set('apple', 1, { timeout = 0.1 })).code"))
      s:run(60)
      s:cut("n2")
      assert.equal("no_quorum", s:eval("n2", "select(2, stock:set('apple', 1, { timeout = 0.1 })).code"))
    end)
  end)
end)

describe("a run", function()
  it("that is stuck at a failing step lets the next of its key begin", function()
    test.sim("stuck", { script = test.write("node.lua", SCRIPT), seeds = 1, errors = "ignore" }, function(s)
      s:eval("n1", [[
        flow = node:workflow("flow", { attempts = 1 }, function(w)
          w:step("check", function() assert(w.id == "good") end)
        end)
        assert(flow:start("bad", 1, { key = "ada" }))
        assert(flow:start("good", 1, { key = "ada" }))]])
      s:run(5)
      assert.same({ "stuck", "done" }, { s:eval("n1", "flow:get('bad').state, flow:get('good').state") })
    end)
  end)

  scenario("gets the large result of its job later, if that finds the state at the ceiling", function(s)
    s:eval("n1", [[
      flow = node:workflow("flow", function(w) return #w:job("scan", mail, 1) end)
      assert(flow:start("r"))
      local job = assert(mail:reserve { wait = 5 })
      for i = 1, 9 do assert(stock:set(i, ("x"):rep(500000))) end
      assert(node:set_quota(256 << 10))
      local outcome = { result = ("x"):rep(20000) }
      assert(select(2, job:ack(outcome)).code == "full")
      assert(stock:clear())
      assert(job:ack(outcome))]])
    s:run(10)
    local run = s:eval("n1", "flow:get('r')")
    assert.same({ "done", 20000 }, { run.state, run.result })
  end)

  scenario("takes nothing from a frozen worker, whose step has the same key and was undone meanwhile", function(s)
    local WORK = [[
      flow = node:workflow("flow", { visibility = 2 }, function(w)
        w:undo("refund", function() is_refunded = true end)
        local payer = w:step("charge", function(step)
          key = step.key
          holt.sleep(0.2)
          has_charged = true
          return node.name
        end)
        return nil, payer
      end)]]
    s:eval("w2", WORK .. "flow:start('r') repeat holt.sleep(0.01) until key")
    s:pause("w2", 10)
    s:eval("w3", WORK)
    s:run(9)
    local run = s:eval("w3", "flow:get('r')")
    assert.same({ "failed", true }, { run.state, (s:eval("w3", "is_refunded")) })
    s:run(5)
    assert.same({ true, (s:eval("w3", "key")) }, { s:eval("w2", "has_charged, key") })
    assert.same(run, (s:eval("w3", "flow:get('r')")))
  end)
end)

describe("a journal", function()
  local OPEN = "log = assert(node:journal('sales')) seen = {} "

  scenario("gives a handler without a cursor only new entries", function(s)
    s:eval("n1", OPEN .. [[
      assert(log:emit("Sale", "old"))
      log:on("Sale", function(sale) seen[#seen + 1] = sale end)
      assert(log:emit("Sale", "new"))]])
    s:run(1)
    assert.same({ "new" }, s:eval("n1", "seen"))
  end)

  scenario("keeps an entry that too few holders have confirmed through a crash", function(s)
    local hash = s:eval("n1", OPEN .. "return select(2, log:emit('Sale', 'fig', { holders = 1, timeout = 1 })).hash")
    s:crash("n1")
    s:restart("n1")
    assert.equal("fig", s:eval("n1", OPEN .. "return log:get(...).payload", hash))
  end)

  scenario("has unrelated entries in the order of their arrival", function(s)
    s:cut("n2")
    for _, name in ipairs({ "n1", "n2" }) do
      s:eval(name, OPEN .. "log:on('Sale', function(sale) seen[#seen + 1] = sale end) assert(log:emit('Sale', node.name))")
    end
    s:heal()
    s:run(10)
    assert.same({ { "n1", "n2" }, { "n2", "n1" } }, { s:eval("n1", "seen"), (s:eval("n2", "seen")) })
  end)

  it("survives the loss of all machines but one", function()
    test.sim("loss", { script = test.write("node.lua", "node = require('holt').node {} " .. OPEN), seeds = 1 }, function(s)
      s:each("assert(log:emit('Sale', node.name, { holders = 2 }))")
      s:crash("n3")
      s:replace("n1")
      s:replace("n2")
      s:restart("n3")
      s:run(10)
      s:each("for entry in log:read { filter = 'Sale' } do seen[#seen + 1] = entry.payload end")
      assert.equal(3, s:count("table.concat(seen, ' ') == 'n1 n2 n3'"))
    end)
  end)
end)
