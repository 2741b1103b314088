-- Workers on the virtual clock: the entries that they cost, and what the log says about failed jobs.
local virtual = require("spec.helper.virtual")

local function lines(s, pattern)
  local found = {}
  for _, name in ipairs(s.nodes) do
    for line in s:output(name):gmatch(pattern) do
      found[#found + 1] = line
    end
  end
  return found
end

describe("a busy worker", function()
  local FILL = "queue, done = node:queue('q'), {} for i = 1, ... do assert(queue:put(i)) end"

  it("acknowledges a job and takes the next one in one entry of the log", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 20)
      local start = s:eval("n1", "node:status().cluster.commit")
      s:eval(name, "queue:work(function(n) done[#done + 1] = n end)")
      s:run(2)
      assert.same({ 20, 0 }, { s:eval(name, "#done, queue:counts().leased") })
      assert.equal(1 + 20, s:eval("n1", "node:status().cluster.commit") - start)
    end)
  end)

  it("spends fewer than 400 instructions of Lua on a job", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 52)
      s:eval(name, [[spent = 0 queue:work(function(n)
        -- A hook that another task sets outlasts the job.
        if n == 2 then require("holt").go(debug.sethook, coroutine.running(), function() spent = spent + 1 end, "", 1) end
        if n == 52 then debug.sethook() end
      end)]])
      s:run(2)
      local each = s:eval(name, "spent") / 50
      assert.is_true(each > 50 and each < 400, each)
    end)
  end)

  it("finds its last job finished when the next one begins", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 3)
      s:eval(name, [[queue:work(function(_, job)
        if last then done[#done + 1] = { last:is_held(), job:is_held(), select(2, last:ack()).code } end
        last = job
      end)]])
      s:run(2)
      assert.same({ { false, true, "timeout" }, { false, true, "timeout" } }, s:eval(name, "done"))
    end)
  end)

  it("leases the next job by the options that the queue has now", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 3)
      s:eval(name, [[assert(queue:configure { visibility = 100 }) queue:work(function(n, job)
        done[n] = math.ceil(queue:get(job.id).lease / 100)
        assert(queue:configure { visibility = 100 * (n + 1) })
      end)]])
      s:run(2)
      assert.same({ 1, 2, 3 }, s:eval(name, "done"))
    end)
  end)

  it("follows a timeout that is set and removed between its jobs, and blames no later job for it", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 5)
      s:eval(name, [[queue:work(function(n, job)
        if n == 1 or n == 3 then return assert(queue:configure { timeout = n == 1 and 0.08, attempts = 1 }) end
        if n == 5 then return nil, "its own error" end
        done[#done + 1] = pcall(require("holt").sleep, 0.09)
        if n == 2 then job:ack() end
      end)]])
      s:run(2)
      assert.same({ false, true }, s:eval(name, "done"))
      assert.equal("its own error", s:eval(name, "node:queue('q.dead'):reserve().error"))
    end)
  end)

  it("acknowledges its job though the next one cannot be decoded", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        local codec = { encode = tostring, decode = function(text) return assert(tonumber(text)) end }
        queue, done = node:queue("q", { codec = codec, attempts = 1 }), {}
        assert(queue:push(1, 2, "three", 4))
        queue:work(function(n) done[#done + 1] = n end)]])
      s:run(2)
      assert.same({ { 1, 2, 4 }, 0, 1 }, { s:eval(name, "done, queue:counts().leased, queue:counts().dead") })
    end)
  end)

  it("frees its turn when its task is canceled during an acknowledgement", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 4)
      s:eval(name, [[queue:work(function(n)
        done[#done + 1] = n
        if n == 2 then holt.go(require("holt.core").canceler()) end
      end)]])
      s:run(5)
      local done = s:eval(name, "done")
      table.sort(done)
      assert.same({ 1, 2, 3, 4 }, done)
      assert.same({ 0, 0 }, { s:eval(name, "queue:counts().ready, queue:counts().leased") })
    end)
  end)

  it("gets the next job though the lease of the last one is lost", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 3)
      s:eval(name, "queue:work(function(n, job) done[#done + 1] = n .. '/' .. job.attempts assert(queue:cancel(job.id)) end)")
      s:run(2)
      assert.same({ "1/1", "2/1", "3/1" }, s:eval(name, "done"))
    end)
  end)

  it("acknowledges its job though the queue is paused, and takes no other once it is closed", function()
    virtual(1, function(s, name)
      s:eval(name, FILL, 3)
      s:eval(name, [[workers = queue:work(function(n)
        if n == 1 then assert(queue:pause()) else workers:close() end
      end)]])
      s:run(2)
      assert.same({ 2, 0 }, { s:eval(name, "queue:counts().ready, queue:counts().leased") })
      s:eval(name, "assert(queue:resume())")
      s:run(3)
      assert.same({ 1, 0, 1 }, { s:eval(name, "queue:counts().ready, queue:counts().leased, queue:reserve().attempts") })
    end)
  end)

  it("leaves the workers of other nodes their share", function()
    virtual(3, function(s, ...)
      for _, name in ipairs { ... } do
        s:eval(name, "count = 0 node:queue('q'):work(function() count = count + 1 holt.sleep(0.05) end)")
      end
      s:run(1)
      s:eval(..., "assert(node:txn(function(t) for i = 1, 90 do t:put(node:queue('q'), i) end end))")
      s:run(10)
      for _, name in ipairs { ... } do
        assert.is_true(s:eval(name, "count") >= 20, name)
      end
    end)
  end)
end)

describe("the log", function()
  it("names each dead letter once in the cluster, also one whose lease has ended, and not again after a restart", function()
    virtual(3, function(s, name)
      s:eval(name, [[
        queue = node:queue("q", { attempts = 1, visibility = 1 })
        assert(queue:put("x", { id = "dropped" }) and queue:reserve())
        queue:work(function(why) return nil, why end)
        assert(queue:put("declined\nsecond line", { id = "a" }) and queue:put("500", { id = "b" }))]])
      s:run(3)
      local expected = {
        "job a of queue 'q' is a dead letter in 'q.dead' after attempt 1: declined",
        "job b of queue 'q' is a dead letter in 'q.dead' after attempt 1: 500",
        "job dropped of queue 'q' is a dead letter in 'q.dead' after attempt 1: its lease ended before it was done",
      }
      assert.same(expected, lines(s, "job %S+ of queue 'q' is a dead letter[^\n]*"))
      s:restart(s:eval(name, "node:leader()"))
      s:run(5)
      assert.same(expected, lines(s, "job %S+ of queue 'q' is a dead letter[^\n]*"))
    end)
  end)

  it("counts the failures that it leaves out, after a minute and at a stop", function()
    virtual(1, function(s, name)
      s:eval(name, "queue = node:queue('q', { attempts = 4, backoff = 0.1 }) queue:work(function() return nil, 'no' end) queue:put(1)")
      s:run(65)
      s:eval(name, "queue:put(2) queue:put(3)")
      s:run(5)
      assert.same({ "3" }, lines(s, "queue 'q': (%d+) more failed attempts were left out"))
      s:stop(name)
      s:run(5)
      assert.same({ "3", "7" }, lines(s, "queue 'q': (%d+) more failed attempts were left out"))
    end)
  end)
end)
