-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local test = require("holt.test")
local holt = require("holt")
local virtual = require("spec.helper.virtual")

local PATIENCE = require("holt.test.waiting").timeout

describe("a lock", function()
  cluster.guard(before_each, after_each)

  it("has one holder at a time, and fences that rise from one to the next", function()
    local list = cluster.start(3)
    local first = assert(list[1]:lock("door"))
    local _, err = list[2]:lock("door", { try = true })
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
        local _, err = node:lock("door", { wait = 0.1, try = true })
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
    assert.equal("timeout", select(2, node:semaphore("seats", 3, { wait = 0.05, try = true })).code)
    semaphore[2]:close()
    assert(node:semaphore("seats", 3)):close()
  end)
end)

describe("the task that took a lock", function()
  -- The holder's node stands still for longer than the lease.
  local function lose(s, name)
    s:run(0.5)
    s:pause(name, 3)
    s:run(5)
  end

  it("is canceled by a loss before it writes, although its own wait has ended first", function()
    virtual(3, function(s, name, other)
      s:eval(name, [[
        holt.go(function()
          local lock <close> = node:lock("door", { ttl = 2 })
          lock:on("lost", function(err) told = err.is_lost end)
          ending = select(2, pcall(function()
            holt.sleep(0.55)
            node:map("ledger"):set("line", 1)
          end)).code
        end)]])
      lose(s, name)
      assert.same({ "canceled", true }, { s:eval(name, "ending, told") })
      assert.is_nil(s:eval(other, "node:map('ledger'):get('line')"))
      assert.matches("lock 'door' is lost: [^\n]*cancel = false", s:output(name))
    end, "ignore")
  end)

  it("goes on after a loss with cancel = false", function()
    virtual(3, function(s, name)
      s:eval(name, [[
        holt.go(function()
          local lock <close> = node:lock("door", { ttl = 2, cancel = false })
          while lock:is_held() do holt.sleep(0.1) end
          holt.sleep(0.1)
          has_ended = true
        end)]])
      lose(s, name)
      assert.is_true(s:eval(name, "has_ended"))
    end)
  end)

  it("releases it by an error or a cancellation, and keeps it by a return or with cancel = false", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        kept, told = {}, {}
        local function take(lock_name, opts, finish)
          return holt.go(function()
            kept[lock_name] = node:lock(lock_name, opts):on("lost", function() told[lock_name] = true end)
            return finish()
          end)
        end
        local function fail() error("no paper") end
        take("raised", nil, fail):join()
        take("returned", nil, function() return nil, "no paper" end):join()
        take("spared", { cancel = false }, fail):join()
        local canceled = take("canceled", nil, function() holt.sleep(60) end)
        holt.sleep(1)
        canceled:cancel()
        holt.sleep(1)]])
      assert.same({ raised = true, canceled = true }, s:eval(name, "told"))
      for lock_name, count in pairs({ raised = 0, canceled = 0, returned = 1, spared = 1 }) do
        assert.equal(count, #s:eval(name, ("node:holders(%q)"):format(lock_name)), lock_name)
      end
      assert.matches("lock 'raised' is released, because the task that took it has raised", s:output(name))
      assert.not_matches("lock 'canceled'", s:output(name))
    end)
  end)

  it("is the caller of the holt.timeout that has returned it", function()
    virtual(1, function(s, name)
      assert.same({ true, false }, { s:eval(name, [[
        holt.go(function()
          lock = holt.timeout(5, function() return node:lock("door") end)
          holt.sleep(1)
          was_held = lock:is_held()
          error("no paper")
        end):join()
        holt.sleep(1)
        return was_held, lock:is_held()]]) })
    end)
  end)

  it("is one attempt of a worker: its error frees the lock for the retry, and a later job outlives the loss", function()
    virtual(3, function(s, name)
      s:eval(name, [[
        local queue = node:queue("prints", { visibility = 60 })
        queue:work(function(body, job)
          if body == "take" then
            lock = node:lock("door", { ttl = 2 })
            attempt = job.attempts
            assert(job.attempts > 1, "no paper")
          else
            holt.sleep(2)
            later = job.attempts
          end
        end)
        queue:put("take")
        while attempt ~= 2 do holt.sleep(0.1) end
        queue:put("later")]])
      lose(s, name)
      assert.same({ false, 1 }, { s:eval(name, "lock:is_held(), later") })
    end, "ignore")
  end)

  for what, case in pairs({
    ["raises the cancellation of a loss"] = { section = "holt.sleep(20)" },
    ["swallows the cancellation of a loss"] = { section = "pcall(holt.sleep, 20)" },
    ["swallows the cancellation of cancel = true"] = { section = "pcall(holt.sleep, 20)", cancel = true },
  }) do
    it("has not done its job if it " .. what, function()
      virtual(3, function(s, name)
        s:eval(name, ([[
          local queue = node:queue("prints", { visibility = 60 })
          queue:work(function(_, job)
            attempt = job.attempts
            local _ <close> = node:lock("door", { ttl = 2, wait = 10, cancel = %s })
            if job.attempts == 1 then %s end
          end)
          queue:put("page")]]):format(case.cancel, case.section))
        lose(s, name)
        s:run(10)
        assert.equal(2, s:eval(name, "attempt"))
      end, "ignore")
    end)
  end

  it("has not handled its journal's entry if it swallows the cancellation of a loss", function()
    virtual(3, function(s, name)
      s:eval(name, [[
        calls = 0
        local log = assert(node:journal("log", { schema = 'syntax = "proto3"; message Sold { string sku = 1; }' }))
        log:on("Sold", function()
          calls = calls + 1
          local _ <close> = node:lock("door", { ttl = 2, wait = 10 })
          if calls == 1 then pcall(holt.sleep, 20) end
        end, { retries = 3 })
        assert(log:emit("Sold", { sku = "fig" }))]])
      lose(s, name)
      s:run(10)
      assert.equal(2, s:eval(name, "calls"))
    end, "ignore")
  end)

  it("gets an error without a quorum that speaks of the lock", function()
    virtual(3, function(s, name)
      s:cut(name)
      s:run(10)
      assert.matches("^lock 'door': ", s:eval(name, "select(2, node:lock('door', { try = true, timeout = 1 })).message"))
    end)
  end)
end)
