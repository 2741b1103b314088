-- What a long piece of work needs of its jobs: replies, progress, and waits without an end.
-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")
local virtual = require("spec.helper.virtual")

local WAIT = { wait = require("holt.test.waiting").timeout }
local REVISION = "return select(3, node:map('m'):set('a', 1, { with_revision = true }))"

local function code_of(_, err)
  return err.code
end

local function drain(queue)
  local list = {}
  for item in function() return queue:pop() end do
    list[#list + 1] = item
  end
  return list
end

describe("the reply of a job", function()
  cluster.guard(before_each, after_each)

  local node, queue, replies
  before_each(function()
    node = cluster.start(1)[1]
    queue, replies = node:queue("q", { attempts = 1, codec = "raw" }), node:queue("replies")
  end)

  it("tells each kind of end", function()
    local ends = {
      { function() return queue:reserve():ack({ result = { sum = 3 } }) end, state = "done", result = { sum = 3 } },
      { function() return queue:reserve():ack({ result = false }) end, state = "done", result = false },
      { function() return queue:reserve():ack() end, state = "done" },
      { function() return queue:pop() end, state = "done" },
      { function() return queue:reserve():nack({ error = ("é"):rep(300) }) end, state = "failed", error = ("é"):rep(300) },
      { function() return queue:reserve():fail("\255") end, state = "failed", error = "\255" },
      { function(id) return queue:cancel(id) end, state = "failed", error = "it was canceled" },
      { function() return queue:reserve({ visibility = 0.05 }) end, state = "failed", error = "its lease ended before it was done" },
    }
    for i, ending in ipairs(ends) do
      local given = i % 2 == 0 and ("j"):rep(10 * i) or nil
      local _, number = assert(queue:put("x", { id = given, reply = i > 4 and "replies" or replies }))
      local id = given or tostring(number)
      assert.equal("replies", queue:get(id).reply)
      assert(ending[1](id))
      assert.same({ queue = "q", id = id, state = ending.state, result = ending.result, error = ending.error }, replies:pop(WAIT))
    end
    assert.equal(0, replies:size())
  end)

  it("wakes a worker of its queue, after a put of any shape", function()
    local got = {}
    local _ <close> = replies:work(function(reply) got[reply.id] = reply.result end)
    local _ <close> = queue:work(string.upper)
    assert(queue:put("a", { id = "a", reply = replies, tenant = "t", key = "k" }))
    assert(queue:put("b", { id = "b", reply = replies, at = os.time() + 500 }) and queue:promote("b"))
    assert(node:txn(function(t)
      t:put(queue, "c", { id = "c", reply = "replies" })
      t:put(queue, "d", { id = "d" })
      t:put(queue, "e", { id = "e", reply = replies, delay = 0.01 })
    end))
    test.wait_until("the replies", function() return got.a and got.b and got.c and got.e end)
    assert.same({ a = "A", b = "B", c = "C", e = "E" }, got)
  end)

  it("is sent once, and not for a duplicate", function()
    assert(queue:put("x", { id = "a", reply = replies }) and queue:put("y", { id = "b", delay = 500 }))
    assert.is_false(queue:put("y", { id = "b", reply = replies }))
    assert(queue:reserve():fail("no") and queue:retry({ id = "a" }) == 1 and queue:reserve():ack() and queue:cancel("b"))
    assert.same({ { queue = "q", id = "a", state = "failed", error = "no" } }, drain(replies))
  end)

  it("begins its queue anew, and leaves an object of another kind alone", function()
    assert(queue:put("x", { reply = "gone" }) and queue:put("y", { reply = "taken" }))
    assert(node:queue("gone"):destroy() and node:queue("taken"):destroy() and node:map("taken"):set("a", 1))
    assert(queue:pop() and queue:pop())
    assert.same({ "0", 1 }, { node:queue("gone"):pop().id, node:map("taken"):size() })
  end)

  it("says why it has no result", function()
    local deep = {}
    for _ = 2, 100 do
      deep = { deep }
    end
    for _, result in ipairs({ print, deep, ("x"):rep(300000) }) do
      assert(queue:put("x", { reply = replies }) and queue:reserve():ack({ result = result }))
      local reply = assert(replies:pop())
      assert.same({ "done" }, { reply.state, reply.result })
      assert.matches("the result was not kept", reply.error)
    end
  end)

  it("is sent in a full state, without the result beyond the reserve", function()
    node = cluster.start(1, { max_state_bytes = 256 << 10 })[1]
    local small, count = node:queue("small"), 0
    while small:put(("x"):rep(4000), { id = "j" .. count, reply = "replies" }) do
      count = count + 1
    end
    assert.is_false(small:put("x", { id = "j0", reply = "replies" }))
    for _ = 1, count do
      assert(small:reserve():ack({ result = ("y"):rep(12000) }))
    end
    local all = drain(node:queue("replies"))
    assert.same({ count, 12000 }, { #all, #all[1].result })
    assert.matches("the state was full", all[2].error or all[3].error)
  end)

  it("keeps a result beyond the reserve if it is little larger than the job's body", function()
    node = cluster.start(1, { max_state_bytes = 256 << 10 })[1]
    local small, ballast = node:queue("small"), node:map("ballast")
    assert(small:put("fill"))
    for _ = 1, 2 do
      assert(small:put(("x"):rep(1000), { reply = "replies" }))
    end
    local filler = small:reserve()
    assert(node:txn(function(t)
      t:set(ballast, "x", ("x"):rep(278 << 10))
      t:ack(filler)
    end))
    assert(small:reserve():ack({ result = ("y"):rep(1200) }))
    assert(small:reserve():ack({ result = ("y"):rep(1201) }))
    local all = drain(node:queue("replies"))
    assert.equal(("y"):rep(1200), all[1].result)
    assert.is_nil(all[2].result)
  end)

  it("gets its result from a worker of the API, also behind a job that wants none", function()
    local api = require("holt.api")
    local open = node:queue("open")
    assert(open:put(1) and open:put(2, { reply = replies }))
    local answer = api.perform(node, "job_reserve", { name = "open", count = 2 })
    assert.is_true(answer.keeps_results)
    api.perform(node, "job_ack", { name = "open", leases = { answer.jobs[2].lease }, results = { "two" } })
    assert.equal("two", replies:pop().result)
  end)

  it("needs another queue, in MessagePack", function()
    local texts = node:queue("texts", { codec = "json" })
    assert(texts:push(1) and node:map("stock"):set("a", 1))
    for wrong, words in pairs({ [queue] = "itself", [texts] = "msgpack", [node:map("stock")] = "is a queue", [""] = "is a queue" }) do
      assert.error_matches(function() queue:put("x", { reply = wrong }) end, "option 'reply' .*" .. words)
    end
    assert.equal("option_conflict", code_of(queue:put("x", { reply = "texts" })))
    assert.equal("wrong_kind", code_of(queue:put("x", { reply = "stock" })))
    assert.equal(0, queue:size())
  end)
end)

describe("a reply whose queue has become a map", function()
  it("is named in the log", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        assert(node:queue("q"):put("x", { id = "a", reply = "taken" }) and node:queue("taken"):destroy())
        assert(node:map("taken"):set("a", 1) and node:queue("q"):pop())]])
      assert.matches("the reply of job a of queue 'q' is dropped, because 'taken' is not a queue", s:output(name), 1, true)
    end)
  end)
end)

describe("t:progress", function()
  cluster.guard(before_each, after_each)

  local node, queue, marks
  before_each(function()
    node = cluster.start(1)[1]
    queue, marks = node:queue("q", { attempts = 3, backoff = { min = 100, max = 900 }, visibility = 500 }), node:map("marks")
  end)

  local function third_attempt()
    assert(queue:put("x", { id = "x" }))
    for _ = 1, 2 do
      assert(queue:reserve(WAIT):nack({ error = "busy", delay = 0 }))
    end
    return assert(queue:reserve(WAIT))
  end

  it("forgets the failed attempts, and keeps the lease and the history", function()
    local job = third_attempt()
    local before = queue:get("x")
    assert.is_true(node:txn(function(t) t:progress(job) end))
    local after = queue:get("x")
    assert.same({ 1, 1, 0, 3 }, { job.attempts, after.attempts, queue:counts().failing, #after.history, job.error, after.error })
    assert.is_true(after.lease <= before.lease)
    assert(job:nack())
    assert.near(100, queue:get("x").delay, 49)
  end)

  it("may come before each end of the lease", function()
    for method, wanted in pairs({ ack = {}, snooze = { "delayed", 0 }, fail = { "dead", 1 } }) do
      local job = third_attempt()
      assert(node:txn(function(t)
        t:progress(job)
        t[method](t, job, method == "snooze" and 500 or nil)
      end))
      local found = queue:get("x") or {}
      assert.same(wanted, { found.state, found.attempts })
      assert(queue:clear() and node:queue("q.dead"):clear())
    end
  end)

  it("leaves the queue as it is in a first attempt, and commits only under the lease", function()
    for _, is_writing in ipairs({ true, false }) do
      assert(queue:put("x", { id = "x" }))
      local job, revision = assert(queue:reserve()), queue:export().revision
      local function step(value)
        return node:txn(function(t)
          t:progress(job)
          return is_writing and t:set(marks, "step", value)
        end, { optimistic = true })
      end
      assert(step(1))
      assert.equal(revision, queue:export().revision)
      assert(queue:cancel("x"))
      local _, err = step(2)
      assert.same({ "timeout", true, 1, false }, { err.code, err.is_lost, marks:get("step"), job:is_held() })
    end
  end)
end)

describe("a snooze", function()
  cluster.guard(before_each, after_each)

  it("waits for a time of day or a promote, and refuses what is no time", function()
    local node = cluster.start(1)[1]
    local queue, at = node:queue("q"), os.time() + 500
    assert(queue:put("x", { id = "x" }) and queue:reserve():snooze({ at = at }))
    assert.same({ "delayed", at, 0 }, { queue:get("x").state, queue:get("x").at, queue:get("x").attempts })
    assert(queue:promote("x") and queue:reserve():snooze({ at = 1 }))
    local job = assert(queue:reserve())
    for _, wrong in ipairs({ {}, { at = "noon" }, { delay = 1 } }) do
      assert.error_matches(function() job:snooze(wrong) end, "job:snooze")
    end
    assert(node:txn(function(t) t:snooze(job, { at = holt.time.now() + 0.05 }) end))
    assert.equal(1, queue:reserve(WAIT).attempts)
  end)

  it("until a time of day counts the time for which the cluster was down, and goes behind other jobs", function()
    test.sim("down", { script = test.write("one.lua", 'node = require("holt").node { cluster = { members = 1 } }'), nodes = 1, seeds = 1 },
      function(s)
        s:ready()
        s:eval("n1", [[
          local queue = node:queue("q")
          assert(queue:put("at") and queue:reserve():snooze { at = os.time() + 100 })
          assert(queue:put("delay") and queue:reserve():snooze(100) and queue:put("new"))]])
        s:crash("n1")
        s:run(200)
        s:restart("n1")
        s:ready()
        s:run(2)
        assert.same({ "new", "at" }, s:eval("n1", "local queue = node:queue('q') return { queue:pop(), queue:pop(), queue:pop() }"))
      end)
  end)

  it("without end adds nothing to the log; with remember = 0 its id lasts as long as the job", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        queue = node:queue("q")
        assert(queue:put(1, { id = "x", remember = 0 }))
        local job = queue:reserve()
        assert(node:txn(function(t) t:snooze(job, math.huge) end))]])
      local before = s:eval(name, REVISION)
      s:run(300)
      assert.equal(before + 1, s:eval(name, REVISION))
      assert.same({ false, true, true }, s:eval(name, [[
        return { (queue:put(2, { id = "x" })), queue:promote("x") and queue:reserve():ack(), (queue:put(3, { id = "x" })) }]]))
    end)
  end)
end)

describe("the history of a simulation", function()
  it("takes a reply for no job from nowhere", function()
    local script = test.write("one.lua", 'node = require("holt").node { cluster = { members = 1 } }')
    test.sim("replies", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:history("replies")
      s:ready()
      s:eval("n1", [[
        local queue = node:queue("q")
        assert(queue:put(1, { reply = "replies" }) and queue:pop() and node:queue("replies"):reserve():ack())]])
    end)
  end)
end)
