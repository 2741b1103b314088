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
        do_all(function(job)
          return job.x.y
        end)
        assert.equal(1, #lines, table.concat(lines, "\n"))
        assert.matches("^error n1: job 0 of queue 'mail' raised an error: .*%(field 'x'%).*\nstack traceback:.*jobs_spec", lines[1])
      end)

      it("are `error` events of the node, which has each", function()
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
      function() follower:lock("door", { ttl = 60 }) end,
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

describe("a lock", function()
  cluster.guard(before_each, after_each)

  it("has one holder at a time, and fences that rise from one to the next", function()
    local list = cluster.start(3)
    local first = assert(list[1]:lock("door"))
    local _, err = list[2]:lock("door")
    assert.equal("locked", err.code)
    assert.matches("is held by", err.message)
    local waiting = holt.go(function()
      return assert(list[2]:lock("door", { wait = PATIENCE }))
    end)
    local map = list[3]:map("door") -- it may have the name of the lock
    assert(map:set("a", 1, { fence = first.fence }))
    assert.is_true(first:close())
    assert.is_false(first:close())
    local _, second = waiting:join()
    assert.is_true(second.fence > first.fence)
    for _, write in ipairs {
      function(fence) return map:set("a", 2, fence) end,
      function(fence) return map:insert("b", 2, fence) end,
      function(fence) return map:update_if("a", 2, 2, fence) end,
      function(fence) return map:remove("a", fence) end,
      function(fence) return map:set_all({ a = 2 }, fence) end,
      function(fence) return map:remove_all({ "a" }, fence) end,
      function(fence) return map:clear(fence) end,
      function(fence) return list[3]:txn(function(t) t:set(map, "a", 2) end, fence) end,
    } do
      assert(write({ fence = second.fence }))
      local done, refused = write({ fence = first.fence })
      assert.is_nil(done)
      assert.equal("fenced", refused.code)
    end
    second:close()
  end)

  it("ends by itself where the cluster is lost, before another one may have it, and cancels who asked for it", function()
    virtual(3, function(s, name, second, third)
      s:eval(name, [[
        holt.go(function()
          lock = assert(node:lock("door", { ttl = 3, cancel = true }))
          lock:on("lost", function() is_lost = true end)
          ending = select(2, pcall(holt.sleep, 600)).code
        end)]])
      s:run(7)
      assert.is_true(s:eval(name, "lock:is_held()")) -- renewed meanwhile
      s:crash(second)
      s:crash(third)
      s:run(3)
      assert.same({ "canceled", true, false }, { s:eval(name, "ending, is_lost, lock:is_held()") })
    end)
  end)

  it("is let go of by a member that closes", function()
    local list = cluster.start(3)
    local lock = assert(list[2]:lock("door", { ttl = 60 }))
    list[2]:close()
    assert.is_false(lock:is_held())
    assert(list[1]:lock("door", { wait = PATIENCE })):close()
  end)

  it("is given back once its handle is collected, with a warning; until then the error names this node", function()
    virtual(1, function(s, name)
      assert.same({ "timeout", ("'door' is held by this node (%s); waited 0.1 s"):format(name) }, { s:eval(name, [[
        holt.go(function()
          assert(node:lock("door", { ttl = 3 }))
          holt.sleep(1.5) -- it is renewed once
        end):join()
        local _, err = node:lock("door", { wait = 0.1 })
        return err.code, err.message]]) })
      s:eval(name, "collectgarbage() holt.sleep(2)")
      assert.same({}, s:eval(name, "node:holders('door')"))
      assert.matches("lock 'door' is released, because its handle was dropped", s:output(name))
    end)
  end)

  it("stays while the task that took it runs, also without its handle", function()
    virtual(1, function(s, name)
      s:go(name, "assert(node:lock('door', { ttl = 3 })) for _ = 1, 10 do collectgarbage() holt.sleep(1) end")
      s:run(8)
      assert.same({ name }, s:eval(name, "node:holders('door')"))
    end)
  end)

  it("stays where a script counts on it without its handle: by `lost`, by `cancel`, or in the main thread", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        holt.go(function() assert(node:lock("followed", { ttl = 3 })):on("lost", print) end):join()
        holt.go(function() assert(node:lock("canceling", { ttl = 3, cancel = true })) end):join()
        for _ = 1, 8 do collectgarbage() holt.sleep(1) end]])
      assert.same({ { name }, { name } }, { s:eval(name, "node:holders('followed'), node:holders('canceling')") })
    end)
    local node = cluster.start(1)[1] -- a simulated node has no main thread
    local ends = assert(node:lock("main", { ttl = 1 })).ends
    collectgarbage()
    collectgarbage()
    test.wait_until("the first term of the lock is over", function() return core.now() > ends end)
    assert.same({ "n1" }, node:holders("main"))
  end)

  it("leaves nothing behind once it is closed: no task, and no handle", function()
    local node = cluster.start(1)[1]
    local before = core.task_count()
    assert(node:lock("door", { ttl = 60 })):close()
    test.wait_until("the end of its tasks", function()
      return core.task_count() <= before
    end)
    assert.is_nil(next(node.doors))
    local semaphore = {}
    for i = 1, 3 do
      semaphore[i] = assert(node:semaphore("seats", 3))
    end
    assert.same({ "n1", "n1", "n1" }, node:holders("seats"))
    assert.equal("timeout", select(2, node:semaphore("seats", 3, { wait = 0.05 })).code)
    semaphore[2]:close()
    assert(node:semaphore("seats", 3)):close()
  end)
end)

describe("entries of a map that end", function()
  cluster.guard(before_each, after_each)

  it("do so on every member, with an event, unless they are touched or written again", function()
    virtual(3, function(s, writer, _, listener)
      s:eval(listener, [[
        told = {}
        for _, event in ipairs { "expire", "remove" } do
          node:map("cache"):on(event, function(key, value) told[#told + 1] = ("%s %s %s"):format(event, key, value) end)
        end
        assert(node:barrier())]])
      assert.same({ true, false }, { s:eval(writer, [[
        here = node:map("cache", { ttl = 2 })
        assert(here:set("short", 1))
        assert(here:set("long", 2, { ttl = 60 }))
        assert(here:set("ever", 3, { ttl = 0 }))
        assert(node:txn(function(t) t:set(here, "by txn", 4) end))
        assert(here:set_all({ bulk = 5 }))
        assert(here:set("kept", 6))
        return here:touch("kept", 60), here:touch("absent")]]) })
      s:run(4)
      assert.same({ "expire bulk 5", "expire by txn 4", "expire short 1" }, s:eval(listener, "table.sort(told) return told"))
      assert.same({ 2, 3, 6 }, { s:eval(writer, "here:get('long'), here:get('ever'), here:get('kept')") })
      assert.near(56, s:eval(writer, "here:ttl_of('long')"), 2)
      assert.is_nil(s:eval(writer, "here:ttl_of('ever')"))
    end)
  end)
end)

describe("a watch of a map", function()
  cluster.guard(before_each, after_each)

  it("tells each change in order, and goes on on another member where it stopped", function()
    local list = cluster.start(3)
    local map, told = list[1]:map("stock"), {}
    local watch = map:watch({ prefix = "a", timeout = PATIENCE })
    for i = 1, 5 do
      assert(map:set("a" .. i, i))
      assert(map:set("b" .. i, i))
    end
    for change in watch do
      told[#told + 1] = change.key
      if #told == 3 then
        break
      end
    end
    assert(map:remove("a1"))
    assert(list[2]:barrier())
    for change in list[2]:map("stock"):watch({ prefix = "a", since = watch.revision, timeout = PATIENCE }) do
      told[#told + 1] = change.type == "remove" and "-" .. change.key or change.key
      if #told == 6 then
        break
      end
    end
    assert.same({ "a1", "a2", "a3", "a4", "a5", "-a1" }, told)
  end)

  it("says what it misses where the changes are gone, or lists what there is", function()
    local node = cluster.start(1)[1]
    local map = node:map("stock")
    assert(map:set_all({ gone = 1, same = 1, changed = 1 }))
    local live = map:watch({ resync = true, timeout = 0.01 })
    local told = {}
    for change in live do
      told[#told + 1] = change.type .. " " .. change.key
    end
    table.sort(told)
    assert.same({ "insert changed", "insert gone", "insert same" }, told)
    local since = live.revision
    assert(map:remove("gone"))
    assert(map:set("changed", 2))
    for i = 1, 9 do
      local entries = {}
      for j = 1, 7500 do
        entries[("%d.%d"):format(i % 2, j)] = i
      end
      assert(map:set_all(entries))
    end
    local ok, err = pcall(map:watch({ since = since }))
    assert.is_false(ok)
    assert.equal("compacted", err.code)
    assert.is_true(err.revision > since)
    local types, count = {}, 0
    for change in map:watch({ since = since, resync = true, timeout = 0.01 }) do
      types[change.type], count = true, count + 1
    end
    assert.same({ reset = true, insert = true }, types)
    assert.equal(15003, count)
    told = {}
    for change in live do -- it knows what it has told
      if not change.key:find(".", 1, true) then
        told[#told + 1] = change.type .. " " .. change.key
      end
    end
    table.sort(told)
    assert.same({ "remove gone", "update changed" }, told)
  end)

  it("ends when the map is closed", function()
    local node = cluster.start(1)[1]
    local map = node:map("stock")
    local task = holt.go(function()
      return (map:watch())()
    end)
    test.wait_until("the watch waits", function() return task:status() == "waiting" end)
    map:close()
    assert.same({ true }, { task:join(PATIENCE) })
  end)
end)

describe("a counter", function()
  cluster.guard(before_each, after_each)

  it("has one sum for all members, and refuses what would not fit", function()
    local list = cluster.start(3)
    local tasks = {}
    for i, node in ipairs(list) do
      tasks[i] = holt.go(function()
        for _ = 1, 20 do
          assert(node:counter("hits"):add(i))
        end
      end)
    end
    for _, task in ipairs(tasks) do
      assert(task:join())
    end
    local hits = list[2]:counter("hits")
    assert.equal(120, hits:get({ linearizable = true }))
    assert.equal(120, hits:set(math.maxinteger))
    assert.equal("too_large", select(2, hits:add(1)).code)
    assert.equal(math.maxinteger, hits:get())
  end)

  it("tells the sum of each change, also of changes that are applied together", function()
    local node = cluster.start(1)[1]
    local hits = node:counter("hits")
    local told = cluster.record(hits, { "update" })
    assert(hits:add(1))
    assert(node:txn(function(t)
      t:set(hits, 10)
      t:add(hits, -15)
    end))
    assert(hits:set(math.mininteger))
    cluster.expect({ "update 1", "update 10", "update -5", "update " .. math.mininteger }, told)
  end)

  it("takes false for no options, as a queue and its jobs do", function()
    local node = cluster.start(1)[1]
    local queue = node:queue("q")
    assert.equal(2, node:counter("hits"):add(2, false))
    assert(queue:put("x"))
    assert.is_true(assert(queue:reserve()):extend(60, false))
    assert.is_true(queue:pause(false))
  end)
end)
