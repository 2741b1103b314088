-- Jobs that expire, unique keys and `concurrency` through outages and wrong clocks, and beside the previous release.
-- Tags: sample=2
local lists = require("holt.util.lists")
local test = require("holt.test")

local DAY = 86400
local EXPIRED = "it expired before it could begin"
local SCRIPT = [[
  node = require("holt").node { request_timeout = 30, cluster = arg[1] == "client" and { client = true } or { members = %d } }
  codes = node:queue("codes", { keep = 1e9, visibility = 1e6 })
  function keys()
    local list = {}
    for i, job in ipairs(assert(codes:reserve_many(9, { wait = 30 }))) do
      list[i] = job.unique_key or job.body
      assert(job:give_back())
    end
    return list
  end
]]

local function sim(name, f)
  test.sim(name, { script = test.write("three.lua", SCRIPT:format(3)), nodes = 3, seeds = 2 }, function(s)
    s:ready()
    f(s)
  end)
end

describe("a job that expires", function()
  sim("may have run if a worker has had it, also after an export and an import", function(s)
    s:eval("n1", [[
      local function reserved(id)
        assert(codes:put(id, { id = id, expires = 10 }))
        return assert(codes:reserve { visibility = 20, wait = 5 })
      end
      reserved("lost")
      assert(reserved("failed"):nack { delay = 60 })
      assert(reserved("snoozed"):snooze(60))
      assert(reserved("returned"):give_back())
      assert(codes:put("unbegun", { id = "unbegun", expires = 10 }))
    ]])
    s:run(30)
    local expected = {}
    for i, id in ipairs({ "lost", "failed", "snoozed", "returned", "unbegun" }) do
      expected[i] = { id = id, state = "failed", error = EXPIRED, reason = "expired", may_have_run = id ~= "unbegun" or nil }
    end
    local RESULTS = "codes:results({ 'lost', 'failed', 'snoozed', 'returned', 'unbegun' }, { linearizable = true })"
    assert.same(expected, s:eval("n2", RESULTS))
    assert.same({ false, EXPIRED, "expired" }, { s:eval("n2", "codes:result('lost')") })
    s:eval("n3", "assert(codes:import(assert(codes:export())))")
    assert.same(expected, s:eval("n1", RESULTS))
  end)

  sim("says in its reply whether it may have run", function(s)
    s:eval("n1", "assert(codes:put(1, { id = 'begun', expires = 10, reply = 'replies' }) and codes:reserve { wait = 5 }:give_back())")
    s:eval("n1", "assert(codes:put(2, { id = 'unbegun', expires = 20, reply = 'replies' }))")
    local POP = "node:queue('replies'):pop { wait = 30 }"
    assert.same({ queue = "codes", id = "begun", state = "failed", error = EXPIRED, may_have_run = true }, s:eval("n2", POP))
    assert.same({ queue = "codes", id = "unbegun", state = "failed", error = EXPIRED }, s:eval("n2", POP))
  end)

  sim("gets a warning where only the text of its error is returned, if it may have run", function(s)
    s:eval("n1", [[
      flow = node:workflow("flow", function(w) return w:job("send", codes, 1, { expires = 10 }) end)
      assert(flow:start("begun") and codes:reserve { wait = 5 }:snooze(60))
      assert(codes:put(1, { id = "begun", expires = 10 }) and codes:reserve { wait = 5 }:snooze(60))
      assert(flow:start("unbegun") and codes:put(2, { id = "unbegun", expires = 5 }))
    ]])
    s:run(30)
    for _, id in ipairs({ "unbegun", "begun", "begun" }) do
      assert.same({ false, EXPIRED, "expired" }, { s:eval("n1", "codes:result(...)", id) })
      assert.same({ false, EXPIRED }, { s:eval("n1", "flow:result(...)", id) })
    end
    assert.same({ "flow/begun/send", "begun" }, lists.matches(s:output("n1"), "job '(%S+)' has expired, but an earlier attempt may"))
    assert.matches("may have started", s:eval("n1", "flow:get('begun').steps[1].last_error"))
    assert.is_nil(s:eval("n1", "flow:get('unbegun').steps[1].last_error"))
  end)

  sim("tells a fan-out whether it may have run", function(s)
    s:eval("n1", [[
      seen = {}
      local function collect(_, outcome) seen[outcome.index] = outcome.may_have_run or false end
      local flow = node:workflow("flow", function(w) w:each("all", codes, { 1, 2 }, { expires = 10, failures = 2, collect = collect }) end)
      assert(flow:start("r") and codes:reserve { wait = 5 }:give_back())
    ]])
    s:run(30)
    assert.same({ true, false }, s:eval("n1", "seen"))
    assert.not_matches("an earlier attempt may have run", s:output("n1"))
  end)

  sim("may have run if it was exported before it expired, since an export has no trace of a snooze", function(s)
    s:eval("n1", "assert(codes:put('snoozed', { id = 'snoozed', expires = 10 }) and codes:reserve { wait = 5 }:snooze(60))")
    s:eval("n1", "assert(codes:import(assert(codes:export())))")
    local found = s:eval("n1", "codes:results({ 'snoozed' }, { wait = 30 })[1]")
    assert.same({ "expired", true }, { found.reason, found.may_have_run })
  end)

  sim("has not run if its first lease reaches the worker too late", function(s)
    s:eval("n1", "assert(codes:put('again', { id = 'again', expires = 600 }) and codes:reserve { wait = 5 }:give_back())")
    s:eval("n1", "assert(codes:put('first', { id = 'first', expires = 600 }))")
    s:eval("n1", "for _, job in ipairs(assert(codes:reserve_many(2))) do assert(require('holt.jobs.job').expire(job)) end")
    local again, first = table.unpack(s:eval("n1", "codes:results { 'again', 'first' }"))
    assert.same({ "expired", true }, { again.reason, again.may_have_run })
    assert.same({ "expired" }, { first.reason, first.may_have_run })
  end)

  it("may have run if it is from a restored backup, unlike a later one", function()
    local backup, restored = test.folder() .. "/backup", test.folder() .. "/restored"
    local node = test.start({ name = "m", script = SCRIPT:format(1) })
    node:eval("assert(node:ready(600) and codes:put('old', { id = 'old', expires = 600 }))")
    assert.equal(0, (node:holt("backup", backup):wait()))
    node:stop()
    assert.equal(0, (test.holt("restore", backup, "--data", restored):wait()))
    node = test.start({ name = "m", script = SCRIPT:format(1), flags = { "--data", restored } })
    node:eval("assert(node:ready(600) and codes:put('new', { id = 'new', expires = 600 }))")
    node:eval("for _, job in ipairs(assert(codes:reserve_many(2))) do assert(require('holt.jobs.job').expire(job)) end")
    local old, new = table.unpack(node:eval("codes:results { 'old', 'new' }"))
    assert.same({ "expired", true }, { old.reason, old.may_have_run })
    assert.same({ "expired" }, { new.reason, new.may_have_run })
  end)

  sim("does not begin after an outage, which keeps keys and limits", function(s)
    s:eval("n1", "assert(codes:put('late', { id = 'late', expires = 600 }) and codes:push('a', 'b', 'c'))")
    s:eval("n1", "assert(codes:configure { concurrency = 3 })")
    local before = s:eval("n2", "return keys()")
    s:eval("n1", "assert(codes:configure { concurrency = 2 })")
    for _, name in ipairs(s.nodes) do
      s:crash(name)
    end
    s:run(DAY)
    for _, name in ipairs(s.nodes) do
      s:restart(name)
    end
    local after = s:eval("n3", "return keys()")
    assert.equal(before[2], after[1])
    assert.same({ before[2], before[3] }, s:eval("n3", "return keys()"))
    assert.equal(EXPIRED, s:eval("n1", "return (select(2, codes:result('late', { wait = 30 })))"))
  end)

  -- The leader ends expired jobs at its next tick, and only a batch of them. So it cannot have ended these when they are taken.
  local TAKE = [[
    local function behind_expired(count, take)
      assert(node:txn(function(t)
        for i = 1, count do
          t:put(codes, "late", { expires_at = 1, id = i == 1 and "late" .. count or nil })
        end
        t:push(codes, "fresh")
      end))
      local found = take()
      assert(codes:clear())
      return found
    end
    local function in_txn(body)
      return select(2, assert(node:txn(body)))
    end
    local seen = {}
    return {
      pop = behind_expired(1, function() return { codes:pop(), (select(2, codes:result("late1"))) } end),
      many = behind_expired(2100, function() return codes:pop() end),
      wait = behind_expired(2, function() return codes:pop { wait = 5 } end),
      peek = behind_expired(3, function() return codes:peek() end),
      t_peek = behind_expired(4, function() return in_txn(function(t) return { t:peek(codes), t:size(codes) } end) end),
      t_pop = behind_expired(5, function()
        in_txn(function(t) seen[t:pop(codes)] = true end)
        return { seen, codes:size() }
      end),
      t_second = behind_expired(6, function()
        assert(codes:put("first", { priority = 1 }))
        return in_txn(function(t) return { t:pop(codes), t:pop(codes) } end)
      end),
    }]]

  for taker, name in pairs({ member = "n1", client = "c" }) do
    test.sim("is not popped or peeked at a " .. taker, { script = test.write("one.lua", SCRIPT:format(1)), nodes = 1, seeds = 1 },
      function(s)
        s:ready()
        if taker == "client" then
          s:add({ name = name, args = { "client" }, listen = false })
          s:ready()
        end
        assert.same({ pop = { "fresh", EXPIRED }, many = "fresh", wait = "fresh", peek = "fresh", t_peek = { "fresh", 1 },
          t_pop = { { fresh = true }, 0 }, t_second = { "first", "fresh" } }, s:eval(name, TAKE))
      end)
  end

  sim("is not given to a pop that was called before an outage had ended", function(s)
    s:eval("n1", "assert(codes:put('late', { expires = 10 }) and codes:push('fresh'))")
    s:crash("n2")
    s:crash("n3")
    s:run(5)
    s:go("n1", "popped = codes:pop()")
    s:run(10)
    s:restart("n2")
    s:run(10)
    assert.equal("fresh", s:eval("n1", "return popped"))
  end)

  sim("finishes the attempt in progress, and gets no further one", function(s)
    s:eval("n1", "for _, id in ipairs { 'good', 'bad', 'dead' } do assert(codes:put(id, { id = id, expires = 5 })) end")
    s:eval("n2", "jobs = assert(codes:reserve_many(3))")
    s:run(10)
    s:eval("n2", "assert(jobs[1]:ack() and jobs[2]:nack { delay = 0 } and jobs[3]:fail('no') and not codes:reserve())")
    s:run(1)
    assert.is_true(s:eval("n2", "return (codes:result('good'))"))
    assert.equal(EXPIRED, s:eval("n2", "return (select(2, codes:result('bad')))"))
    assert.equal("dead", s:eval("n2", "return codes:get('dead').state"))
    s:eval("n2", "assert(node:queue('codes.dead'):retry() == 1 and not codes:reserve())")
    assert.equal(EXPIRED, s:eval("n2", "return (select(2, codes:result('dead', { wait = 5 })))"))
  end)

  sim("is named in one warning if its dead letter is retried too late", function(s)
    s:eval("n1", [[for id, expires in pairs { late = 5, timely = 500 } do
      assert(codes:put(id, { id = id, expires = expires }) and codes:reserve { wait = 2 }:fail("no"))
    end]])
    s:run(10)
    assert.equal(2, s:eval("n2", "codes:retry()"))
    s:run(1)
    assert.same({ "late" }, lists.matches(s:output("n1") .. s:output("n2") .. s:output("n3"), "job (%a+) of queue 'codes' was retried"))
  end)

  -- The scrub makes n2 start from a snapshot that has the last write.
  local function assert_agreement_after_snapshot(s)
    s:eval("n1", "assert(node:scrub())")
    s:crash("n2")
    s:restart("n2")
    s:run(90)
    s:eval("n1", "assert(codes:push('next'))")
    s:run(1)
    local hash = "return node:status().cluster.state_hash"
    assert.equal(s:eval("n1", hash), s:eval("n2", hash))
  end

  sim("sends the same reply at a member that has started from a snapshot", function(s)
    s:eval("n1", "replies = node:queue('replies'); assert(codes:put('late', { expires = 60, reply = replies }))")
    assert_agreement_after_snapshot(s)
    assert.equal(EXPIRED, s:eval("n1", "return replies:pop().error"))
  end)

  sim("in the queue of a workflow leaves no check for later, which a snapshot would lack", function(s)
    s:eval("n1", "assert(node:workflow('w'):start('r') and node:queue('workflow.w.replies'):put(1, { expires = 0 }))")
    s:run(1)
    assert_agreement_after_snapshot(s)
  end)

  sim("goes by the cluster's time, whatever the clocks of its producer and worker show", function(s)
    s:skew("n1", -DAY)
    s:run(10)
    s:eval("n1", "assert(codes:put('a', { id = 'a', expires = 30 }))")
    s:skew("n1", 2 * DAY)
    s:run(10)
    assert.equal(1, #s:eval("n1", "return keys()"))
    s:run(25)
    assert.equal(EXPIRED, s:eval("n1", "return (select(2, codes:result('a')))"))
  end)
end)

describe("the unique key of a job", function()
  local function start(data)
    return test.start({ name = "m", script = SCRIPT:format(1), flags = { "--data=" .. data } })
  end

  it("repeats in a cluster from a copied folder only if the job has an id", function()
    local data, keys = test.folder() .. "/original", {}
    local first = start(data)
    first:eval("assert(codes:push('shared'))")
    first:stop()
    assert(os.execute(("cp -r %s %s.copy"):format(data, data)))
    for i, folder in ipairs({ data, data .. ".copy" }) do
      local member = start(folder)
      keys[i] = member:eval("assert(codes:put('plain') and codes:put('named', { id = 'n-1' })); return keys()")
      member:stop()
    end
    assert.equal(keys[1][1], keys[2][1])
    assert.not_equal(keys[1][2], keys[2][2])
    local named = "337b559ade76a0abfd358156632c367b" -- OpenSSL gives this SipHash-1-3 for "codes\0in-1". No release may change it.
    assert.same({ named, named }, { keys[1][3], keys[2][3] })
  end)
end)
