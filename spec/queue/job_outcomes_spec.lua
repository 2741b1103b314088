-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")
local virtual = require("spec.helper.virtual")

local PATIENCE = require("holt.test.waiting").timeout
local WAIT = { wait = PATIENCE }

local function code_of(_, err)
  return err.code
end

describe("snooze and fail", function()
  cluster.guard(before_each, after_each)

  local node
  before_each(function() node = cluster.start(1)[1] end)

  it("put a job off any number of times, without an attempt or a trace", function()
    local queue, seen = node:queue("q", { attempts = 2, keep = 600 }), {}
    assert(queue:put("x", { id = "x" }))
    local _ <close> = queue:work(function(_, job)
      seen[#seen + 1] = job.attempts
      assert(job:snooze(#seen < 4 and 0.001 or 500))
      return nil, "this means nothing"
    end)
    test.wait_until("the long snooze", function() return (queue:get("x").delay or 0) > 100 end)
    assert.same({ 1, 1, 1, 1 }, seen)
    assert.same({ 0, 0 }, { queue:get("x").attempts, queue:counts().failures })
    assert.is_nil(queue:get("x").history)
  end)

  it("bury a job at once, also in a queue without attempts, and let the next of its key run", function()
    for name, options in pairs({ ["plain.dead"] = {}, graves = { attempts = 9, dead = "graves" } }) do
      local queue = node:queue(options.dead and "other" or "plain", options)
      assert(queue:put("first", { id = "a", key = "k" }) and queue:put("second", { key = "k" }))
      assert.is_true(queue:reserve():fail("no such street"))
      local letter = queue:get("a")
      assert.same({ "dead", name, 1, "no such street" }, { letter.state, letter.queue, letter.attempts, letter.error })
      assert.equal("second", queue:reserve().body)
      assert.equal(1, queue:retry({ id = "a" }))
    end
  end)

  it("leave the last error as it is when an earlier letter is retried", function()
    local queue = node:queue("q", { attempts = 1 })
    for _, id in ipairs({ "first", "second" }) do
      assert(queue:put(1, { id = id }) and queue:reserve():fail(id))
    end
    assert.equal(1, queue:retry({ id = "first" }))
    assert.equal("second", queue:counts().last_error)
  end)

  it("lose no job when the cluster refuses the fail", function()
    local queue = node:queue("q", { backoff = 500 })
    assert(node:map("q.dead"):set("a", 1) and queue:put("x", { id = "x" }))
    local _ <close> = queue:work(function(_, job) job:fail("no") end)
    assert.matches("q.dead", test.wait_until("the failure", function() return queue:get("x").error end), 1, true)
  end)

  it("commit with a transaction, as a result does, and only under the lease", function()
    local queue, marks = node:queue("q", { keep = 600 }), node:map("marks")
    local jobs = {}
    for _, step in ipairs({ { "ack", { result = false } }, { "snooze", 500 }, { "fail", "no" } }) do
      local method = step[1]
      assert(queue:put(method, { id = method }))
      jobs[method] = assert(queue:reserve())
      for _, is_done in ipairs({ true, false }) do
        assert.equal(is_done or nil, (node:txn(function(t)
          t:set(marks, method, is_done)
          t[method](t, jobs[method], step[2])
        end)))
      end
      assert.is_true(marks:get(method))
    end
    assert.same({ true, false }, { queue:result("ack") })
    assert.same({ "delayed", 0 }, { queue:get("snooze").state, queue:get("snooze").attempts })
    assert.same({ false, "no" }, { queue:result("fail") })
  end)
end)

describe("the result of a job", function()
  cluster.guard(before_each, after_each)

  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("q", { keep = 600, attempts = 1, codec = "raw" })
  end)

  it("is what its worker returned, or why it is dead or canceled, by id and by number", function()
    local _, number = assert(queue:put("good"))
    assert(queue:put("bad", { id = "b" }) and queue:put("none", { id = "n" }) and queue:put("late", { id = "c", delay = 500 }))
    assert.same({ "timeout", "not_found" }, { code_of(queue:result("b")), code_of(queue:result("other", WAIT)) })
    local _ <close> = queue:work(function(body)
      if body ~= "none" then
        return body == "good" and { sum = 3 } or nil, body == "bad" and "broke" or nil
      end
    end)
    assert.same({ true, { sum = 3 } }, { queue:result(number, WAIT) })
    assert.same({ true, { sum = 3 } }, { queue:result(tostring(number)) })
    assert.same({ false, "broke" }, { queue:result("b", WAIT) })
    assert.same({ true }, { queue:result("n", WAIT) })
    assert.is_true(queue:cancel("c"))
    assert.same({ false, "it was canceled" }, { queue:result("c") })
  end)

  it("is that of the newest job with its id", function()
    assert(queue:put("x", { id = "a" }) and queue:reserve():fail("no"))
    assert.equal(1, queue:retry({ id = "a" }))
    assert.equal("timeout", code_of(queue:result("a")))
    assert(queue:reserve():ack({ result = 2 }))
    assert.same({ true, 2 }, { queue:result("a") })
    assert.same({ true, 2 }, { queue:result(0) })
  end)

  it("that cannot be kept does not make the job run again", function()
    local plain, runs = node:queue("plain"), 0
    local results = { code = print, large = ("x"):rep(300000) }
    for id in pairs(results) do
      assert(queue:put(id, { id = id }) and plain:put(id, { id = id }))
    end
    local function work(id)
      runs = runs + 1
      return results[id]
    end
    local _ <close>, other = queue:work(work), plain:work(work)
    for id in pairs(results) do
      local is_done, value, lost = queue:result(id, WAIT)
      assert.same({ true }, { is_done, value })
      assert.matches("the result was not kept", lost)
      assert.equal("not_found", code_of(plain:result(id, WAIT)))
    end
    other:close()
    assert.same({ 4, 0, 0 }, { runs, queue:counts().failures, plain:counts().failures })
  end)

  it("goes through export and import, and so do the attempts", function()
    local failing = node:queue("q", { attempts = 5, codec = "raw" })
    assert(queue:put("x", { id = "a" }) and queue:reserve():ack({ result = { 1, 2 } }))
    assert(queue:put("y") and queue:cancel(1))
    assert(failing:put("z", { id = "z" }) and failing:reserve():nack({ error = "busy", delay = 500 }))
    local copy = node:queue("copy", { codec = "raw" })
    assert(copy:import(queue:export()))
    assert.same({ { true, { 1, 2 } }, { false, "it was canceled" } }, { { copy:result("a") }, { copy:result(1) } })
    local was, is = queue:get("z").history[1], copy:get("z").history[1]
    assert.same({ node.name, "busy", was.duration }, { is.node, is.error, is.duration })
    assert.near(was.started, is.started, PATIENCE)
  end)

  it("never keeps a job from finishing in a full state", function()
    local small = cluster.start(1, { max_state_bytes = 256 << 10 })[1]:queue("small", { keep = 600 })
    local count = 0
    while small:put(("x"):rep(4000)) do
      count = count + 1
    end
    for _ = 1, count do
      assert(small:reserve():ack({ result = ("y"):rep(20000) }))
    end
    assert.matches("the state was full", (select(3, small:result(count // 2))))
    assert.equal(0, small:counts().leased)
  end)

  it("is kept beyond the reserve if it is small, and otherwise its outcome is", function()
    local member = cluster.start(1, { max_state_bytes = 1 << 20 })[1]
    local small = member:queue("small", { keep = 600 })
    assert(small:put("x") and small:put("x") and small:put("x"))
    assert(member:map("ballast"):set(1, ("x"):rep(400000)) and member:set_quota(256 << 10))
    local grow = member:queue("small"):reserve()
    assert(member:txn(function(t)
      t:set(member:map("ballast"), 2, ("x"):rep(25000))
      t:ack(grow)
    end))
    assert(small:reserve():ack({ result = "paid" }) and small:reserve():ack({ result = ("y"):rep(20000) }))
    assert.same({ true, "paid" }, { small:result(1) })
    assert.matches("the state was full", (select(3, small:result(2))))
  end)
end)

describe("waiting for results", function()
  it("warns once that a result may have been dropped, only above the quota and with the option keep", function()
    virtual(1, function(s, only)
      s:eval(only, [[
        kept, plain = node:queue("kept", { keep = 600 }), node:queue("plain")
        assert(kept:put("grow") and kept:put("x", { id = "x" }) and plain:put("x", { id = "x" }))
        kept:result("never")
        for i = 1, 40 do assert(node:map("ballast"):set(i, ("x"):rep(200000))) end
        assert(node:set_quota(256 << 10))
        local grow = kept:reserve()
        assert(node:txn(function(t) t:set(node:map("ballast"), 0, ("x"):rep(25000)) t:ack(grow) end))
        assert(kept:reserve():ack({ result = "paid" }) and plain:reserve():ack())
      ]])
      for _, queue in ipairs { "plain", "kept", "kept" } do
        assert.equal("not_found", s:eval(only, ("return select(2, %s:result('x')).code"):format(queue)))
      end
      assert.matches("queue 'kept' has no result of job 'x', but that job may have ended", s:output(only))
      assert.equal(1, (select(2, s:output(only):gsub("has no result", ""))))
    end)
  end)

  it("adds nothing to the log, and ends with the job, a clear, the handle or the time", function()
    virtual(3, function(s, first, second)
      s:eval(first, [[queue = node:queue("q", { keep = 60 }) for i = 0, 3 do assert(queue:put(i)) end]])
      s:eval(second, [[
        queue, ends = node:queue("q"), {}
        local function wait(id, seconds)
          local is_done, value = queue:result(id, { wait = seconds })
          local word = id .. " " .. (is_done and value or value.code)
          ends[word] = (ends[word] or 0) + 1
        end
        for _ = 1, 200 do holt.go(wait, 0, 500) end
        holt.go(wait, 1, 5) holt.go(wait, 2, 500)
      ]])
      local revision = "return select(3, node:map('m'):set('a', 1, { with_revision = true }))"
      local before = s:eval(first, revision)
      s:run(10)
      assert.equal(before + 1, s:eval(first, revision))
      s:eval(first, "assert(queue:reserve():ack { result = 'ok' })")
      s:run(0.5)
      assert.same({ ["0 ok"] = 200, ["1 timeout"] = 1 }, s:eval(second, "return ends"))
      s:run(61)
      assert.equal("not_found", s:eval(second, "return select(2, queue:result(0)).code"))
      s:eval(first, "assert(queue:clear())")
      s:run(0.5)
      assert.equal(1, s:eval(second, "return ends['2 not_found']"))
    end)
  end)

  it("ends when the handle or its node is closed", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        queue, other, ends = node:queue("q", { keep = 60 }), node:queue("q", { attempts = 2 }), {}
        assert(queue:put("x"))
        for _, handle in ipairs { queue, other } do
          holt.go(function()
            local _, err = handle:result(0, { wait = 500 })
            print("ended with " .. err.code)
            ends[#ends + 1] = err.code
          end)
        end]])
      s:run(1)
      s:eval(name, "queue:close()")
      s:run(1)
      assert.same({ "closed" }, s:eval(name, "ends"))
      s:eval(name, "holt.go(node.close, node)")
      s:run(5)
      assert.matches("ended with closed.*ended with closed", s:output(name))
    end)
  end)
end)

describe("the id of a job", function()
  cluster.guard(before_each, after_each)

  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("q", { attempts = 1 })
  end)

  it("wins over the number of another job, whichever came first", function()
    assert(queue:push("early") and queue:put("zero", { id = "0" }) and queue:put("three", { id = "3" }))
    local _, receipt = assert(node:txn(function(t) return t:put(queue, "late") end))
    assert.same({ "holt.job.3", 3 }, { receipt.id, receipt.number })
    for id, body in pairs({ ["holt.job.0"] = "early", ["0"] = "zero", ["3"] = "three", ["holt.job.3"] = "late", [0] = "early" }) do
      assert.equal(body, queue:get(id).body)
    end
    assert.equal("holt.job.0", queue:reserve().id)
    assert.same({ true, false }, { queue:cancel("3"), (queue:cancel("3")) })
    assert.same({ true, false }, { queue:cancel(0), (queue:cancel(0)) })
    assert.same({ "zero", "late" }, { queue:pop(), (queue:pop()) })
  end)

  it("stays with its job when an older dead letter of that id comes back", function()
    assert(queue:put("old", { id = "a", remember = 0 }) and queue:reserve():nack() and queue:put("new", { id = "a" }))
    assert.equal(1, node:queue("q.dead"):retry())
    assert.same({ "new", "old" }, { queue:get("a").body, queue:get("0").body })
    assert.same({ "a", "a" }, { queue:reserve().id, queue:reserve().id })
  end)

  it("is free again when its dead letter is canceled", function()
    for _, cancel in ipairs({
      function() return queue:cancel("a") end,
      function() return node:queue("q.dead"):cancel("a") end,
      function() return node:txn(function(t) t:cancel(queue, "a") end) end,
    }) do
      assert.is_true((queue:put("x", { id = "a" })))
      assert(queue:reserve():nack())
      assert.is_false((queue:put("x", { id = "a" })))
      assert.is_true(cancel())
    end
    assert.is_true((queue:put("x", { id = "a" })))
  end)
end)

describe("the history of a job", function()
  cluster.guard(before_each, after_each)

  it("has its holder and its last five attempts, with errors that are cut between characters", function()
    local node = cluster.start(1)[1]
    local queue, began = node:queue("q", { attempts = 7 }), holt.time.now()
    assert(queue:put("x", { id = "x" }))
    for i = 1, 6 do
      assert(queue:reserve(WAIT):nack({ error = i .. ("住"):rep(2000), delay = 0 }))
    end
    assert.same({ 4000 }, { #queue:get("x").error, queue:get("x").holder })
    local job = assert(queue:reserve({ wait = PATIENCE, worker = "py-7" }))
    local found = queue:get("x")
    assert.same({ node.name .. "/py-7", 5, "py-7" }, { found.holder, #found.history, found.history[5].worker })
    assert.same({ node.name, "3" .. ("住"):rep(66) }, { found.history[1].node, found.history[1].error })
    assert.near(began, found.history[1].started, PATIENCE)
    assert(job:nack({ error = ("住"):rep(2000) }))
    assert.same({ "dead", ("住"):rep(1333), "py-7" }, { queue:get("x").state, queue:get("x").error, queue:get("x").history[5].worker })
    assert.equal(1, queue:retry({ id = "x" }))
    assert.equal(5, #queue:get("x").history)
  end)

  it("has the duration of an attempt whose lease has ended", function()
    virtual(1, function(s, name)
      s:eval(name, [[queue = node:queue("q") assert(queue:put("x") and queue:reserve { visibility = 7 }:detach())]])
      s:run(10)
      local attempt = s:eval(name, "return queue:get(0).history[1]")
      assert.same({ name, "its lease ended before it was done" }, { attempt.node, attempt.error })
      assert.near(7, attempt.duration, 0.5)
    end)
  end)
end)
