-- Jobs that expire, the option `concurrency`, and the key that other systems know a job by.
local cluster = require("spec.helper.cluster")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout
local PAST, FUTURE = 1000000000, 4000000000
local EXPIRED = "it expired before it could begin"

describe("a queue", function()
  cluster.guard(before_each, after_each)

  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("codes", { keep = 3600, backoff = 3600 })
  end)

  local function assert_expired(id)
    assert.same({ false, EXPIRED, "expired" }, { queue:result(id, { wait = PATIENCE }) })
    assert.equal("expired", queue:results({ id })[1].reason)
  end

  local function bodies_of(jobs)
    local bodies = {}
    for i, job in ipairs(jobs) do
      bodies[i] = job.body
    end
    return bodies
  end

  it("does not count a job as expired whose worker passes on the error of an expired job", function()
    assert(queue:put("code", { id = "outer" }))
    assert(queue:reserve():fail(EXPIRED))
    assert.same({ false, "its worker reported an expiry" }, { queue:result("outer") })
  end)

  it("ends a job that expires while it is paused, delayed or behind its key, and tells why", function()
    local replies = node:queue("replies")
    assert(queue:pause())
    assert(queue:put("delayed", { id = "delayed", key = "k", at = FUTURE, expires = 0.05, reply = replies }))
    assert(node:txn(function(t)
      t:put(queue, "waiting", { id = "waiting", key = "k", expires_at = PAST })
      t:put(queue, "ready", { id = "ready", tenant = "acme", expires = 0 })
      t:put(queue, "timely", { key = "k", expires_at = FUTURE })
    end))
    for _, id in ipairs({ "delayed", "waiting", "ready" }) do
      assert_expired(id)
    end
    assert.same({ queue = "codes", id = "delayed", state = "failed", error = EXPIRED }, (replies:pop()))
    assert.is_false((queue:put("again", { id = "ready" })))
    assert(queue:resume())
    assert.same({ "timely" }, bodies_of(assert(queue:reserve_many(9))))
  end)

  it("gives a worker no expired job, however many the leader has yet to end", function()
    assert(node:txn(function(t)
      for i = 1, 1100 do
        t:put(queue, i, { expires_at = PAST })
      end
      t:put(queue, "timely", { expires = math.huge })
    end))
    assert.same({ "timely" }, bodies_of(assert(queue:reserve_many(2000))))
  end)

  it("keeps the expiry through an export and an import, and refuses two times", function()
    assert(queue:put("a", { id = "a", expires_at = FUTURE }))
    local export = assert(queue:export())
    assert(queue:import(export))
    assert.equal(FUTURE, queue:get("a", { linearizable = true }).expires_at)
    export.jobs[1].expires_at, export.jobs[1].number = PAST, nil
    assert(queue:import(export))
    assert_expired("a")
    assert.error_matches(function() queue:put(1, { expires = 1, expires_at = FUTURE }) end, "not both")
  end)

  it("fails the job of a run that expires", function()
    local flow = node:workflow("login", function(w) return select(2, w:job("send", queue, "4711", { expires = 0 })) end)
    assert(flow:start("r"))
    assert.matches(EXPIRED, select(2, flow:result("r", { wait = PATIENCE })))
  end)

  it("leases at most `concurrency` jobs, and a removed job keeps its place until its worker lets go", function()
    assert(queue:configure({ concurrency = 2 }))
    assert(queue:push(1, 2, 3, 4, 5, 6))
    local first = assert(queue:reserve_many(9))
    assert.same({ 1, 2 }, bodies_of(first))
    assert.equal(3, queue:pop({ wait = PATIENCE }))
    assert(first[1]:nack())
    local fourth = assert(queue:reserve())
    assert(queue:cancel(fourth.number))
    assert.is_nil((queue:reserve()))
    assert(queue:clear())
    assert(queue:push(7, 8, 9))
    assert.is_nil((queue:reserve()))
    assert.is_nil((fourth:ack()))
    assert.same({ 7 }, bodies_of(assert(queue:reserve_many(9))))
    assert(queue:configure({ concurrency = false }))
    assert.same({ 8, 9 }, bodies_of(assert(queue:reserve_many(9))))
  end)

  it("wakes a waiting worker for a free place", function()
    local single, running, most, done = node:queue("single", { concurrency = 1 }), 0, 0, node:queue("done")
    assert(single:put(1) and single:put(2))
    local held = assert(single:reserve())
    local waiting = holt.go(function() return single:reserve({ wait = PATIENCE }) end)
    assert(node:barrier() and held:ack())
    assert(select(2, waiting:join()):ack())
    local _ <close> = single:work({ workers = 4 }, function(body)
      running = running + 1
      most = math.max(most, running)
      assert(done:push(body))
      running = running - 1
    end)
    assert(single:push(1, 2, 3, 4, 5))
    for i = 1, 5 do
      assert.equal(i, done:pop({ wait = PATIENCE }))
    end
    assert.equal(1, most)
  end)

  it("keeps an operator's `concurrency` against the same script, also through an export", function()
    local limited = node:queue("limited", { concurrency = 2 })
    assert.same({ concurrency = 2 }, limited:options())
    assert(limited:configure({ concurrency = 5 }))
    assert(node:queue("copy"):import(assert(limited:export({ linearizable = true }))))
    assert.equal(5, node:queue("copy", { concurrency = 2 }):options().concurrency)
    assert.equal(3, node:queue("copy", { concurrency = 3 }):options().concurrency)
  end)

  it("gives each job one unique key for life", function()
    local function keys_of(from, finish)
      local keys = {}
      for _, job in ipairs(assert(from:reserve_many(9))) do
        keys[job.body] = job.unique_key
        assert(job[finish](job))
      end
      return keys
    end
    local other = node:queue("other")
    for _, each in ipairs({ queue, other }) do
      assert(each:put("plain") and each:push("pushed") and each:put("keyed", { key = "k" }) and each:put("named", { id = "n" }))
    end
    local export, keys, seen = assert(queue:export({ linearizable = true })), keys_of(queue, "fail"), {}
    for _, list in ipairs({ keys, keys_of(other, "ack") }) do
      for _, body in ipairs({ "plain", "pushed", "keyed", "named" }) do
        assert.matches("^" .. ("%x"):rep(32) .. "$", list[body])
        assert.is_nil(seen[list[body]])
        seen[list[body]] = true
      end
    end
    assert.same(keys, keys_of(node:queue("codes.dead"), "give_back"))
    assert.equal(4, node:queue("codes.dead"):retry())
    assert.same(keys, keys_of(queue, "ack"))
    assert(queue:import(export))
    assert.same(keys, keys_of(queue, "ack"))
  end)
end)
