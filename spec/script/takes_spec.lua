-- A canceled `pop`, `reserve`, `lock`, watch or cursor loses nothing, at a member and at a client.
-- Tags: sample=11
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  rides = node:queue "rides"

  function fill(queue, count)
    for number = 1, count do assert(queue:put(number)) end
  end

  -- Cancel `f` once its command is on its way.
  function cancel_in_flight(f)
    assert(holt.race { f, function() end } == 2)
  end

  function numbers(take)
    local list = {}
    for value in take do list[#list + 1] = value end
    return list
  end
]]

local function range(count)
  local list = {}
  for number = 1, count do
    list[number] = number
  end
  return list
end

for where, subject in pairs({ ["at a member"] = "n2", ["at a client"] = "c1" }) do
  local function simulate(body)
    test.sim("takes", { script = test.write("takes.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval(subject, "assert(node:map('warm'):set('up', true))")
      body(s, function(code) return s:eval(subject, code) end)
    end)
  end

  describe("a canceled pop " .. where, function()
    it("leaves its item to the next pop, in order, at whichever moment it is canceled", function()
      simulate(function(s, eval)
        s:delay(0.002)
        assert.same(range(40), eval([[
          fill(rides, 40)
          local ms = 0
          return numbers(function()
            ms = ms + 1
            return holt.timeout(ms % 20 / 1000, rides.pop, rides) or rides:pop()
          end)]]))
      end)
    end)

    it("loses nothing in a race of two queues", function()
      simulate(function(_, eval)
        assert.same({ range(20), range(20) }, eval([[
          local other, got = node:queue "other", { {}, {} }
          fill(rides, 20) fill(other, 20)
          for _ = 1, 40 do
            local index, item = holt.race { function() return rides:pop { wait = 5 } end, function() return other:pop { wait = 5 } end }
            table.insert(got[index], item)
          end
          return got]]))
      end)
    end)

    it("does not keep another pop from finding the queue empty", function()
      simulate(function(s, eval)
        s:delay(0.002)
        assert.same({ {}, {} }, eval([[
          local _ <close> = holt.go(function()
            while true do holt.timeout(0.001, rides.pop, rides) end
          end)
          holt.sleep(0.1)
          return { { select(2, holt.timeout(3, rides.pop, rides)) }, { select(2, holt.timeout(3, rides.pop, rides, { wait = 0.3 })) } }]]))
      end)
    end)

    it("wakes a pop that waits at another handle", function()
      simulate(function(_, eval)
        assert.same({ 1, true }, eval([[
          fill(rides, 1)
          local waiting, began = nil, holt.now()
          cancel_in_flight(function()
            waiting = holt.go(function() return node:queue("rides", { request_timeout = 4 }):pop { wait = 30 } end)
            return rides:pop()
          end)
          return { select(2, waiting:join()), holt.now() - began < 1 }]]))
      end)
    end)

    for how, code in pairs({
      ["after a second"] = "cancel_in_flight(function() return rides:pop() end)",
      ["although its handle is closed"] = "cancel_in_flight(function() return rides:pop() end) holt.sleep(0) rides:close()",
      ["if the close of its handle ends it"] = "holt.go(rides.close, rides) assert(select(2, rides:pop()).code == 'closed')",
      ["after task:cancel"] = "local task = holt.go(rides.pop, rides) coroutine.yield() task:cancel()",
      ["if it has a fence"] = [[
        local lock <close> = assert(node:lock "dispatch")
        holt.race { function() return rides:pop { fence = lock.fence } end, function() coroutine.yield() end }]],
    }) do
      it("pushes its item again, at the tail, " .. how, function()
        simulate(function(s, eval)
          s:delay(0.002)
          eval("fill(rides, 3) assert(holt.go(function() " .. code .. " end):join())")
          s:run(2)
          assert.same({ 2, 3, 1 }, s:eval("n1", "return numbers(function() return rides:pop() end)"))
        end)
      end)
    end

    it("warns once that an item which is pushed again has only its body", function()
      simulate(function(s, eval)
        eval("fill(rides, 3)")
        for _ = 1, 2 do
          eval("cancel_in_flight(function() return rides:pop() end)")
          s:run(2)
          assert.equal(1, select(2, s:output(subject):gsub("back at the tail, without any id", "")))
        end
      end)
    end)

    for how, finish in pairs({ stops = "", exits = "holt.exit(0)" }) do
      it("pushes its item again when the node " .. how, function()
        simulate(function(s, eval)
          eval("fill(rides, 3) holt.go(function() cancel_in_flight(function() return rides:pop() end) " .. finish .. " end)")
          s:run(0.1)
          s:stop(subject)
          s:run(3)
          assert.same({ 2, 3, 1 }, s:eval("n1", "return numbers(function() return rides:pop() end)"))
          assert.not_matches("warning", (s:output(subject):gsub("warning[^\n]*back at the tail", "")))
        end)
      end)
    end

    for how, code in pairs({
      ["task:cancel"] = "local task = holt.go(rides.pop, rides) coroutine.yield() task:cancel()",
      ["the cancel of a timeout around it"] = [[
        local task = holt.go(holt.timeout, 5, rides.pop, rides)
        coroutine.yield() coroutine.yield() task:cancel()]],
      ["a race that it has lost with a fence"] = [[
        local lock = assert(node:lock "dispatch")
        holt.race { function() return rides:pop { fence = lock.fence } end, function() coroutine.yield() end }]],
    }) do
      it("pushes its item again when holt.exit follows " .. how, function()
        simulate(function(s, eval)
          s:delay(0.002)
          eval("fill(rides, 3) holt.go(function() " .. code .. " holt.exit(0) end)")
          s:run(3)
          assert.same({ 2, 3, 1 }, s:eval("n1", "return numbers(function() return rides:pop() end)"))
        end)
      end)
    end

    it("keeps its item while the cluster is out of reach", function()
      simulate(function(s, eval)
        eval("fill(rides, 1) cancel_in_flight(function() return rides:pop() end) holt.sleep(0.5)")
        s:cut(subject)
        s:run(20)
        s:heal()
        s:run(40)
        assert.same({ 1 }, s:eval("n1", "return numbers(function() return rides:pop() end)"))
      end)
    end)

    it("is counted in a warning if the node stops out of reach of the cluster", function()
      simulate(function(s, eval)
        eval("fill(rides, 1) cancel_in_flight(function() return rides:pop() end) holt.sleep(0.5)")
        s:cut(subject)
        s:stop(subject)
        s:run(10)
        assert.matches("queue 'rides': 1 popped item may be lost", s:output(subject), 1, true)
      end)
    end)
  end)

  describe("a canceled reserve " .. where, function()
    it("gives its job back without an attempt, in a race of two queues", function()
      simulate(function(_, eval)
        assert.same({ count = 40, attempts = 40 }, eval([[
          local other, total = node:queue "other", { count = 0, attempts = 0 }
          fill(rides, 20) fill(other, 20)
          while true do
            local _, job = holt.race { function() return rides:reserve { wait = 2 } end, function() return other:reserve { wait = 2 } end }
            if not job then return total end
            total.count, total.attempts = total.count + 1, total.attempts + job.attempts
            assert(job:ack())
          end]]))
      end)
    end)

    it("gives its job back when holt.exit follows task:cancel", function()
      simulate(function(s, eval)
        eval([[
          fill(rides, 1)
          holt.go(function() local task = holt.go(rides.reserve, rides) coroutine.yield() task:cancel() holt.exit(0) end)]])
        s:run(3)
        assert.equal(1, s:eval("n1", "return assert(rides:reserve()).attempts"))
      end)
    end)

    it("warns if the cluster does not take its job back", function()
      simulate(function(s, eval)
        s:delay(0.05)
        eval("fill(rides, 1) cancel_in_flight(function() return rides:reserve() end)")
        s:eval("n1", "while assert(rides:counts()).leased == 0 do holt.sleep(0.001) end")
        s:run(0.09) -- The answer has come, and the job is on its way back.
        s:cut(subject)
        s:run(60)
        assert.matches("queue 'rides': a job that no task received could not be returned", s:output(subject), 1, true)
      end)
    end)

    it("is counted in a warning if the node stops out of reach of the cluster", function()
      simulate(function(s, eval)
        s:delay(0.05)
        eval("fill(rides, 1) cancel_in_flight(function() return rides:reserve() end) holt.sleep(0.01)")
        s:cut(subject)
        s:stop(subject)
        s:run(10)
        assert.matches("queue 'rides': 1 job may stay leased", s:output(subject), 1, true)
      end)
    end)

    for how, finish in pairs({
      ["its handle is closed"] = function(_, eval) eval("rides:close()") end,
      ["the node stops"] = function(s) s:stop(subject) end,
    }) do
      it("gives its job back if " .. how .. " before the answer", function()
        simulate(function(s, eval)
          s:delay(0.05)
          eval("fill(rides, 1) cancel_in_flight(function() return rides:reserve() end) holt.sleep(0.01)")
          finish(s, eval)
          s:run(3)
          assert.equal(1, s:eval("n1", "return assert(rides:reserve()).attempts"))
        end)
      end)
    end
  end)

  describe("a script's own field `returns` of a node " .. where, function()
    it("does not disturb a take", function()
      simulate(function(_, eval)
        assert.equal("mine", eval("node.returns = 'mine' fill(rides, 1) return assert(rides:pop()) and node.returns"))
      end)
    end)
  end)

  describe("a job that reaches a worker during a stop " .. where, function()
    it("is given back without a warning", function()
      simulate(function(s, eval)
        s:delay(0.05)
        eval([[
          fill(rides, 1)
          holt.on_stop(function() while rides:counts().leased == 0 do holt.sleep(0.001) end end)
          rides:work(function() print("has begun") end)
          while not node._returns or node._returns.reserves == 0 do holt.sleep(0.001) end]])
        s:stop(subject)
        s:run(3)
        assert.not_matches("has begun", s:output(subject), 1, true)
        assert.equal(1, s:eval("n1", "return assert(rides:reserve()).attempts"))
        assert.not_matches("may stay leased", s:output(subject), 1, true)
      end)
    end)
  end)

  describe("what a function of holt.timeout returns " .. where, function()
    it("is its caller's job, for which a stop waits", function()
      simulate(function(s, eval)
        eval([[
          fill(rides, 1)
          holt.go(function()
            local job = holt.timeout(5, holt.timeout, 5, rides.reserve, rides)
            holt.sleep(2)
            assert(job:ack())
          end)
          holt.sleep(0.5)]])
        s:stop(subject)
        s:run(5)
        assert.same({ 0, 0 }, s:eval("n1", "local counts = rides:counts() return { counts.ready, counts.leased }"))
      end)
    end)

    it("is its caller's lock, whose loss cancels the caller", function()
      simulate(function(s, eval)
        eval([[
          holder = holt.go(function()
            local _ <close> = assert(holt.timeout(5, node.lock, node, "dispatch", { ttl = 1, cancel = true }))
            code = select(2, pcall(holt.sleep, 600)).code
          end)
          holt.sleep(0.5)]])
        s:cut(subject)
        s:run(5)
        assert.equal("canceled", eval("return code"))
      end)
    end)
  end)

  describe("a loser that has not begun " .. where, function()
    it("takes no item, job, lock, change or entry", function()
      simulate(function(_, eval)
        assert.same({ size = 1, is_free = true, key = "b", name = "B" }, eval([[
          local stock, log = node:map "stock", assert(node:journal("audit", { codec = "json" }))
          local watch = stock:watch()
          fill(rides, 1)
          assert(node:txn(function(t) t:set(stock, "a", 1) t:set(stock, "b", 2) end))
          assert(log:emit("A", {}) and log:emit("B", {}))
          local reader = log:read()
          assert(watch().key == "a")
          repeat until reader:next().name == "A"
          assert(1 == holt.race { function() end, watch, function() return reader:next() end, function() return rides:pop() end,
            function() return rides:reserve() end, function() return node:lock "dispatch" end })
          holt.sleep(0.5)
          return { size = rides:size(), is_free = node:lock("dispatch", { wait = 0, try = true }) ~= nil, key = watch().key,
            name = reader:next().name }
        ]]))
      end)
    end)
  end)
end
