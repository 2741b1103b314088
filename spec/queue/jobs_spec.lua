-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local test = require("holt.test")
local holt = require("holt")
local object = require("holt.objects.object")
local virtual = require("spec.helper.virtual")

local PATIENCE = require("holt.test.waiting").timeout

describe("jobs of a queue", function()
  cluster.guard(before_each, after_each)

  describe("on one node", function()
    local node
    before_each(function()
      node = cluster.start(1)[1]
    end)

    it("come with all that was said of them, and are gone once acknowledged", function()
      local queue = node:queue("mail", { visibility = 5 })
      local ok, number = queue:put({ to = "ada" }, { id = "m1", key = "ada" })
      assert.same({ true, 0 }, { ok, number })
      assert.same({ false, 0 }, { queue:put({ to = "ada" }, { id = "m1" }) }) -- accepted once
      local job = assert(queue:reserve())
      assert.same({ "ada", "m1", "ada", 1 }, { job.body.to, job.id, job.key, job.attempts })
      assert.is_true(job:is_held())
      assert.is_nil(queue:reserve())
      assert.is_true(job:extend(9))
      assert.is_true(job:ack())
      assert.is_false(job:is_held())
      assert.equal("timeout", select(2, job:ack()).code)
      assert.same({ false, 0 }, { queue:put({ to = "ada" }, { id = "m1" }) }) -- and remembered
      assert(queue:push("last"))
      job = assert(queue:reserve())
      queue:close()
      assert.equal("closed", select(2, queue:reserve()).code)
      assert.equal("closed", select(2, queue:put("more")).code)
      assert.is_true(job:ack()) -- what is held can still be let go of
    end)

    it("are seen by push, pop, peek, pairs and size as long as they are ready", function()
      local queue = node:queue("mixed")
      assert(queue:push("plain"))
      assert(queue:put("late", { delay = 60 }))
      assert(queue:put("first", { priority = 9 }))
      assert.equal(2, queue:size())
      assert.equal("first", queue:peek())
      local copy = queue:export()
      assert.same({ "first", "plain" }, copy.items)
      assert.equal("first", queue:reserve().body)
      assert.equal("plain", queue:pop())
      assert.is_true(queue:is_empty())
      assert.is_true(queue:import(copy))
      assert.equal("first", queue:reserve().body) -- what was leased and delayed has gone with the import
      assert.is_true(queue:clear())
      assert.is_nil(queue:reserve())
    end)

    it("come again after their back-off when a worker fails, then lie among the dead letters, from where they return", function()
      test.expect_error("it broke")
      local queue = node:queue("mail", { attempts = 3, backoff = { min = 0.01, max = 0.02 } })
      local tries = {}
      local workers = queue:work({ workers = 2 }, function(body, job)
        tries[#tries + 1] = job.attempts
        if job.attempts == 1 then
          return nil, "no " .. body
        end
        error("it broke")
      end)
      assert(queue:put("letter", { key = "k" }))
      local dead = node:queue("mail.dead")
      local letter = assert(dead:reserve({ wait = PATIENCE }))
      assert.same({ 1, 2, 3 }, tries)
      assert.same({ "letter", "mail", "k" }, { letter.body, letter.from, letter.key })
      assert.matches("it broke", letter.error)
      assert.matches("jobs_spec", letter.traceback)
      assert.is_true(workers:close())
      assert(letter:nack({ delay = 0 }))
      assert.equal(1, dead:retry())
      assert.equal(0, dead:retry())
      local again = assert(queue:reserve())
      assert.same({ "letter", 1 }, { again.body, again.attempts })
    end)

    describe("whose function fails", function()
      local log, lines, queue = core.log, nil, nil
      before_each(function()
        lines = {}
        core.log = function(level, text)
          lines[#lines + 1] = level .. " " .. text
        end
        queue = node:queue("mail", { attempts = 5, backoff = 0.01 })
      end)
      after_each(function()
        core.log = log
      end)

      local function do_all(f)
        local workers = queue:work(f)
        assert(queue:put({ a = 1 }))
        assert(queue:put({ a = 1 }))
        test.wait_until("the dead letters", function()
          return node:queue("mail.dead"):size() == 2
        end)
        assert.is_true(workers:close())
      end

      it("are told in the log with the traceback, once for all attempts", function()
        test.expect_error("attempt to index a nil value")
        do_all(function(job)
          return job.x.y
        end)
        assert.equal(1, #lines, table.concat(lines, "\n"))
        assert.matches("^error n1: job 0 of queue 'mail' raised an error: .*%(field 'x'%).*\nstack traceback:.*jobs_spec", lines[1])
      end)

      it("are `error` events of the node, which has each", function()
        test.expect_error("attempt to index a nil value")
        local heard = {}
        node.events:on("error", function(err)
          heard[#heard + 1] = err
        end)
        do_all(function(job)
          return job.x.y
        end)
        assert.same({ 10, 0 }, { #heard, #lines })
        assert.same({ "script_error", "job 0 of queue 'mail'" }, { heard[1].code, heard[1].handler })
        assert.matches("jobs_spec", heard[1].traceback)
      end)

      it("are one warning when it returned nil and why", function()
        do_all(function()
          return nil, "no route"
        end)
        assert.same({ "warn n1: job 0 of queue 'mail' failed: no route" }, lines)
      end)
    end)

    it("are done by as many workers as the options say, before or behind the function", function()
      local queue, inside = node:queue("mail"), 0
      local go_on = core.gate()
      local function f()
        inside = inside + 1
        go_on:wait()
      end
      for i = 1, 4 do
        assert(queue:put(i))
      end
      local workers = { queue:work(f, { workers = 2 }), queue:work({ workers = 2 }, f) }
      test.wait_until("four at once", function()
        return inside == 4
      end)
      go_on:open()
      for _, group in ipairs(workers) do
        assert.is_true(group:close())
      end
      assert.error_matches(function()
        queue:work(f, { worker = 3 })
      end, "did you mean 'workers'")
    end)

    it("are retried once each as dead letters, though they fail again at once", function()
      local queue = node:queue("mail", { attempts = 1 })
      for i = 1, 50 do
        assert(queue:put(i))
      end
      local workers = queue:work({ workers = 8 }, function()
        return nil, "no"
      end)
      local dead = node:queue("mail.dead")
      test.wait_until("the dead letters", function()
        return dead:size() == 50
      end)
      local change, passes = object.change, 0
      finally(function()
        object.change = change
      end)
      function object.change(self, method, ...)
        if method ~= "retry" then
          return change(self, method, ...)
        end
        passes = passes + 1
        assert.is_true(passes < 3, "it goes on for ever")
        local count = change(self, method, ...)
        test.wait_until("the same dead letters", function()
          return dead:size() == 50
        end)
        return count
      end
      assert.equal(50, dead:retry())
      assert.is_true(workers:close())
    end)

    it("may have the ids of earlier ones once the queue was cleared, also when no item was left", function()
      local queue = node:queue("mail")
      assert.is_true((queue:put("a", { id = "m1" })))
      assert(queue:reserve()):ack()
      assert.is_false((queue:put("a", { id = "m1" })))
      assert.is_true(queue:clear())
      assert.is_true((queue:put("a", { id = "m1" })))
    end)

    it("of one key run one at a time and in order, whatever the number of workers", function()
      local queue, seen, running = node:queue("steps", { backoff = 0 }), {}, {}
      for i = 1, 20 do
        assert(queue:put(i, { key = "k" .. i % 2 }))
      end
      local workers <close> = queue:work({ workers = 4 }, function(i, job) -- luacheck: ignore 211
        assert.is_nil(running[job.key])
        running[job.key] = i
        holt.sleep(0.001)
        running[job.key] = nil
        if i == 7 and job.attempts == 1 then
          return nil, "once more"
        end
        seen[#seen + 1] = i
      end)
      test.wait_until("all jobs", function()
        return #seen == 20
      end)
      local last = { [0] = 0, 0 }
      for _, i in ipairs(seen) do
        assert.is_true(i > last[i % 2])
        last[i % 2] = i
      end
    end)

    it("are renewed while their function waits, for longer than a lease lasts", function()
      virtual(1, function(s, name)
        s:eval(name, [[
          queue, runs = node:queue("long", { visibility = 1 }), 0
          queue:work({ workers = 2 }, function()
            runs = runs + 1
            holt.sleep(4)
            is_done = true
          end)
          assert(queue:put("x"))]])
        s:run(10)
        assert.same({ 1, true, true }, { s:eval(name, "runs, is_done, next(queue.leases) == nil") })
      end)
    end)

    it("are not taken while the queue is paused", function()
      local queue = node:queue("mail")
      assert(queue:put("a"))
      assert.is_true(queue:pause())
      assert.is_nil(queue:reserve())
      local task = holt.go(function()
        return queue:reserve({ wait = PATIENCE }).body
      end)
      assert.is_true(queue:resume())
      assert.same({ true, "a" }, { task:join() })
    end)

    it("cost the log three entries each, however many workers wait, and nothing while there is none", function()
      virtual(1, function(s, name)
        local function commit()
          return s:eval("n1", "node:status().cluster.commit")
        end
        s:eval(name, "queue, count = node:queue('idle'), 0 assert(queue:put('a'))")
        local start = commit()
        s:eval(name, "queue:work({ workers = 10 }, function() count = count + 1 end)")
        s:run(1)
        s:eval(name, "assert(queue:put('b'))")
        s:run(1)
        assert.same({ 2, start + 5 }, { s:eval(name, "count"), commit() })
        s:run(20)
        assert.equal(start + 5, commit())
      end)
    end)

    it("keep to the rate of their queue", function()
      virtual(1, function(s, name)
        local count = s:eval(name, [[
          queue = node:queue("slow", { rate = 20 })
          for i = 1, 30 do assert(queue:put(i)) end
          local count = 0
          while queue:reserve() do count = count + 1 end
          return count]])
        assert.is_true(count >= 1 and count < 10, tostring(count)) -- what comes at once is bounded
        assert.is_true(s:eval(name, "queue:reserve({ wait = 1 }) ~= nil"))
      end)
    end)

    it("are refused in words when their options make no sense", function()
      assert.error_matches(function()
        node:queue("q", { dead = "q" })
      end, "dead letters need another queue")
      assert.error_matches(function()
        node:queue("q", { backoff = { min = 3, max = 1 } })
      end, "option 'backoff' is a number of seconds")
      assert.error_matches(function()
        node:queue("q"):put("a", { key = "" })
      end, "queue:put: option 'key' has 1 to 1024 bytes")
      assert.error_matches(function()
        node:queue("q"):work({})
      end, "expected a function")
      assert(node:map("m"):set("a", 1))
      assert.equal("wrong_kind", select(2, node:queue("m"):reserve()).code)
    end)
  end)

  it("go back when the task that asks for one is canceled on the way, and so does a lock", function()
    local list = cluster.start(3)
    local follower = cluster.leader(list) == list[2] and list[3] or list[2]
    local queue = follower:queue("mail")
    assert(queue:put("a"))
    for _, ask in ipairs {
      function() queue:reserve({ wait = PATIENCE }) end,
      function() follower:lock("door", { ttl = 60, try = true }) end,
    } do
      local task = holt.go(ask)
      holt.go(task.cancel, task) -- runs as soon as the first one waits
      task:join()
      assert.equal("canceled", task:status())
    end
    assert.equal("a", assert(queue:reserve({ wait = PATIENCE })).body)
    assert(list[1]:lock("door", { wait = PATIENCE }))
  end)

  it("go back untried when a later reserve is canceled, which has no task of its own", function()
    local list = cluster.start(3)
    local queue = (cluster.leader(list) == list[2] and list[3] or list[2]):queue("mail")
    assert.is_nil(queue:reserve())
    assert(queue:put("a"))
    local before, meanwhile = core.task_count(), nil
    local task = holt.go(queue.reserve, queue)
    holt.go(function()
      meanwhile = core.task_count()
      task:cancel()
    end)
    assert.equal("canceled", select(2, task:join()).code)
    assert.is_true(meanwhile <= before + 2)
    local job = assert(queue:reserve({ wait = PATIENCE }))
    assert.same({ "a", 1 }, { job.body, job.attempts })
  end)

  it("are given back by a member that closes, those of its workers and those it holds itself", function()
    virtual(3, function(s, _, leaving, other)
      s:eval(leaving, [[
        here = node:queue("mail") -- leases of half a minute
        assert(here:put("by hand"))
        assert(here:put("at work"))
        job = assert(here:reserve())
        here:work(function()
          is_working = true
          local ok, err = pcall(holt.sleep, 60)
          is_canceled = not ok and err.code == "canceled"
          error(err, 0)
        end)]])
      s:wait_until("the worker", function() return s:eval(leaving, "is_working") end)
      assert.same({ true, true, false }, { s:eval(leaving, "node:close(), is_canceled, job:is_held()") })
      assert.same({ ["by hand"] = 1, ["at work"] = 1 }, s:eval(other, [[
        local found = {}
        for _ = 1, 2 do
          local again = assert(node:queue("mail"):reserve({ wait = 5 }))
          found[again.body] = again.attempts
        end
        return found]]))
    end)
  end)
end)
