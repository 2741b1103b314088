-- Cases in which other workflow engines have lost a signal or a cancel, or left a run waiting for ever.
-- Tags: sample=2
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  function result(workflow, id)
    local ok, value = workflow:result(id, { wait = 60 })
    return { ok, ok == nil and value.code or value }
  end
  function state(workflow, id)
    return (workflow:get(id) or {}).state
  end
]]

-- Runs `f` in a simulated member, and returns its results.
local function simulated(f, errors)
  local results
  test.sim("one member", { script = test.write("races.lua", SCRIPT), nodes = 1, seeds = 1, errors = errors }, function(s)
    s:ready()
    results = table.pack(s:eval("n1", f))
  end)
  return table.unpack(results, 1, results.n)
end

-- luacheck: read globals holt node result state

describe("a cancel", function()
  it("that comes during the last step before `again` ends the run", function()
    assert.same({ "canceled", { 1 }, true }, simulated(function()
      local seen, loops = { rounds = {} }, node:workflow("loop")
      node:workflow("loop", function(w, round)
        w:undo("undo", function() seen.is_undone = true end)
        w:step("work", function()
          table.insert(seen.rounds, round)
          return loops:cancel(w.id)
        end)
        w:again(round + 1)
      end)
      loops:start("l", 1)
      result(loops, "l")
      return { state(loops, "l"), seen.rounds, seen.is_undone }
    end))
  end)

  it("ends a run that catches it and begins anew", function()
    assert.equal("canceled", simulated(function()
      local loops = node:workflow("loop", function(w)
        pcall(w.sleep, w, "nap", 5)
        w:again()
      end)
      loops:start("l")
      holt.sleep(1)
      loops:cancel("l")
      result(loops, "l")
      return state(loops, "l")
    end))
  end)

  it("reaches a child that has begun anew, and its child", function()
    assert.same({ "canceled", "canceled", "canceled" }, simulated(function()
      local ids = {}
      local leaves = node:workflow("leaf", function(w)
        w:step("note", function() ids.leaf = w.id end)
        w:wait("never")
      end)
      local loops = node:workflow("loop", function(w, round)
        return round < 3 and w:again(round + 1) or w:join(w:start("leaf", leaves))
      end)
      local roots = node:workflow("root", function(w) return w:join(w:start("loop", loops, 1)) end)
      roots:start("r")
      holt.sleep(1)
      roots:cancel("r")
      result(leaves, ids.leaf)
      result(roots, "r")
      return { state(roots, "r"), state(loops, "root/r/loop"), state(leaves, ids.leaf) }
    end))
  end)

  it("leaves no child or job behind, at whatever moment of their start it comes", function()
    assert.same({ 0, 0, 0 }, simulated(function()
      local prints, parts = node:queue("prints"), node:workflow("part", function(w) w:wait("never") end)
      local orders = node:workflow("order", function(w)
        return w:join { w:start("a", parts), w:put("b", prints, 1), w:start("c", parts, nil, { delay = 3600 }) }
      end)
      for i = 0, 40 do
        orders:start("o" .. i)
        holt.sleep(i / 1000)
        orders:cancel("o" .. i)
        assert(result(orders, "o" .. i)[1] == false, i)
      end
      holt.sleep(5)
      return { orders:counts().waiting, parts:counts().waiting, prints:size() }
    end))
  end)

  it("ends a run that is delayed, between two attempts, or stuck", function()
    assert.same({ delayed = "canceled", failing = "canceled", stuck = "canceled" }, simulated(function()
      local states = {}
      for name, options in pairs { delayed = {}, failing = { backoff = 3600 }, stuck = { attempts = 1 } } do
        local workflow = node:workflow(name, options, function(w) w:step("call", function() return nil, "down" end) end)
        workflow:start("o", nil, { delay = name == "delayed" and 3600 or nil })
        holt.sleep(1)
        assert(workflow:cancel("o"))
        result(workflow, "o")
        states[name] = state(workflow, "o")
      end
      return states
    end))
  end)

  it("ends a run behind its key in its turn, without a step", function()
    assert.same({ "canceled", { "first" } }, simulated(function()
      local begun = {}
      local orders = node:workflow("order", function(w)
        w:step("begin", function() table.insert(begun, w.id) end)
        w:sleep("nap", 5)
      end)
      orders:start("first", nil, { key = "k" })
      orders:start("second", nil, { key = "k" })
      orders:cancel("second")
      result(orders, "second")
      return { state(orders, "second"), begun }
    end))
  end)

  it("during a step that then fails waits neither for the next attempt nor for a retry", function()
    assert.same({ "canceled", "canceled", "canceled", "canceled" }, simulated(function()
      local states = {}
      for _, options in ipairs { { backoff = 3600 }, { attempts = 1 } } do
        for _, is_raised in ipairs { false, true } do
          local orders = node:workflow("order" .. #states, options, function(w)
            w:step("call", function()
              holt.sleep(2)
              return nil, is_raised and error("down") or "down"
            end)
          end)
          orders:start("o")
          holt.sleep(1)
          assert(orders:cancel("o"))
          result(orders, "o")
          table.insert(states, state(orders, "o"))
        end
      end
      return states
    end, "ignore"))
  end)

  it("a second time does not cut the undos short", function()
    assert.same({ "second", "first" }, simulated(function()
      local undone = {}
      local orders = node:workflow("order", function(w)
        for _, name in ipairs { "first", "second" } do
          w:undo(name, function()
            holt.sleep(2)
            table.insert(undone, name)
          end)
        end
        w:wait("never")
      end)
      orders:start("o")
      for _ = 1, 4 do
        holt.sleep(1)
        orders:cancel("o")
      end
      result(orders, "o")
      return undone
    end))
  end)
end)

describe("a parent", function()
  for _, is_forced in ipairs { false, true } do
    it("hears that its child was canceled" .. (is_forced and " by force" or ""), function()
      assert.matches("not needed", simulated(function()
        local parts = node:workflow("part", function(w) w:wait("never") end)
        local orders = node:workflow("order", function(w) return (select(2, w:join(w:start("part", parts)))) end)
        orders:start("o")
        holt.sleep(1)
        parts:cancel("order/o/part", { reason = "not needed", force = is_forced })
        return result(orders, "o")[2]
      end))
    end)
  end

  it("hears that its job was canceled", function()
    assert.same({ true, true }, simulated(function()
      local prints = node:queue("prints")
      local orders = node:workflow("order", function(w) return select(2, w:job("print", prints, 1)) ~= nil end)
      orders:start("o")
      holt.sleep(1)
      assert(prints:cancel("order/o/print"))
      return result(orders, "o")
    end))
  end)

  it("gets the result of a child that is forgotten before the join", function()
    assert.same({ true, "a part" }, simulated(function()
      local parts = node:workflow("part", { keep = 1 }, function() return "a part" end)
      local orders = node:workflow("order", function(w)
        local part = w:start("part", parts)
        w:sleep("nap", 10)
        return w:join(part)
      end)
      orders:start("o")
      return result(orders, "o")
    end))
  end)

  it("that has the id of a run whose job is a dead letter gets a job of its own", function()
    assert.same({ { false, "no paper" }, { true, "printed" } }, simulated(function()
      local prints, results = node:queue("prints"), {}
      local orders = node:workflow("order", { keep = 1 }, function(w) return w:job("print", prints, 1) end)
      for round = 1, 2 do
        assert(orders:start("o"))
        local job = assert(prints:reserve { wait = 10 }, "no job")
        assert(round == 1 and job:fail("no paper") or job:ack { result = "printed" })
        results[round] = result(orders, "o")
        holt.sleep(3)
      end
      return results
    end))
  end)

  -- The first child or job ends while its parent waits for the second one, which has the same name.
  for _, how in ipairs { "begins anew", "has the id of an earlier run" } do
    for _, call in ipairs { "start", "put" } do
      it(("that %s gets the result of its own w:%s"):format(how, call), function()
        assert.same({ true, 2 }, simulated(function()
          local target = call == "put" and node:queue("prints") or node:workflow("part", function(w, round)
            w:sleep("nap", 5)
            return round
          end)
          local _ = call == "put" and target:work({ workers = 2 }, function(round, job)
            holt.sleep(5)
            job:ack { result = round }
          end)
          local orders = node:workflow("order", { keep = 1 }, function(w, round)
            local branch = w[call](w, "branch", target, round)
            if round == 2 then
              return w:join(branch)
            elseif how == "begins anew" then
              w:sleep("nap", 3)
              w:again(2)
            end
          end)
          orders:start("o", 1)
          repeat
            holt.sleep(0.5)
          until how == "begins anew" or orders:start("o", 2)
          return result(orders, "o")
        end))
      end)
    end
  end
end)

describe("signals", function()
  it("keep their order through `again`, at whatever moment they come", function()
    local expected = {}
    for i = 1, 60 do
      expected[i] = i
    end
    assert.same({ true, expected }, simulated(function()
      local loops = node:workflow("loop", function(w, got)
        local all = { table.unpack(got) }
        all[#got + 1] = select(2, w:wait("next"))
        return #all == 60 and all or w:again(all)
      end)
      loops:start("l", {})
      for i = 1, 60 do
        holt.sleep(i % 20 / 1000)
        assert(loops:signal("l", "next", i))
      end
      return result(loops, "l")
    end))
  end)

  it("that come as a wait times out go to that wait or to the next one", function()
    assert.same({}, simulated(function()
      local lost = {}
      local orders = node:workflow("order", function(w) return w:wait("first", "go", { timeout = 0.02 }) or w:wait("second", "go") end)
      for i = 0, 50 do
        orders:start("o" .. i)
        holt.sleep(i / 1000)
        orders:signal("o" .. i, "go")
        lost[#lost + 1] = result(orders, "o" .. i)[2] ~= "go" and i or nil
      end
      return lost
    end))
  end)

  it("of another name neither shorten a sleep nor lengthen a time-out", function()
    local seconds = simulated(function()
      local orders = node:workflow("order", function(w)
        w:sleep("nap", 10)
        w:wait("go", nil, { timeout = 10 })
      end)
      local began = holt.now()
      orders:start("o")
      while orders:signal("o", "noise") do
        holt.sleep(0.5)
      end
      return holt.now() - began
    end)
    assert.near(20.5, seconds, 0.5)
  end)

  it("are taken once by a run whose next step fails at first", function()
    assert.same({ true, "ab" }, simulated(function()
      local calls = {}
      local orders = node:workflow("order", { backoff = 0.1 }, function(w)
        local _, first = w:wait("first", "go")
        w:step("call", function()
          table.insert(calls, true)
          return calls[3], not calls[3] and "down" or nil
        end)
        return first .. select(2, w:wait("second", "go"))
      end)
      orders:start("o")
      orders:signal("o", "go", "a")
      orders:signal("o", "go", "b")
      return result(orders, "o")
    end))
  end)
end)

describe("an id", function()
  it("that many start at once runs once, with the input of the start that was accepted", function()
    local accepted, inputs = simulated(function()
      local winners, ran, tasks = {}, {}, {}
      local orders = node:workflow("order", function(w, input) w:step("note", function() table.insert(ran, input) end) end)
      for i = 1, 10 do
        tasks[i] = holt.go(function()
          if orders:start("o", i) then
            table.insert(winners, i)
          end
        end)
      end
      for _, task in ipairs(tasks) do
        task:join()
      end
      result(orders, "o")
      return winners, ran
    end)
    assert.equal(1, #accepted)
    assert.same(accepted, inputs)
  end)

  it("that is used again has no record, signal or late write of the run that was canceled by force", function()
    assert.same({ true, "new new" }, simulated(function()
      local orders = node:workflow("order", { keep = 1 }, function(w, input)
        local first = w:step("first", function() return input end)
        local second = w:step("second", function()
          holt.sleep(5)
          return input
        end)
        return w:wait("go", nil, { timeout = 1 }) or first .. " " .. second
      end)
      orders:start("o", "old")
      orders:signal("o", "go")
      holt.sleep(1)
      orders:cancel("o", { force = true })
      repeat
        holt.sleep(0.5)
      until orders:start("o", "new")
      return result(orders, "o")
    end))
  end)
end)

describe("a run whose job is imported before its entries", function()
  it("is stuck where operators see it, and goes on after a retry", function()
    assert.same({ 1, { true, "done" } }, simulated(function()
      local runs = node:map("workflow.order.runs", { key_codec = "raw" })
      assert(node:workflow("order"):start("o"))
      local entries = runs:export()
      runs:clear()
      local orders = node:workflow("order", function() return "done" end)
      holt.sleep(1)
      runs:import(entries)
      local stuck = orders:counts().stuck
      orders:retry()
      return { stuck, result(orders, "o") }
    end))
  end)
end)

describe("a member that hears late of its write", function()
  local SLOW = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3, election_timeout = 5 }, request_timeout = 1 }
    stock, is_released = node:map("stock"), false
  ]]

  -- `f` gets a follower, and the leader.
  local function with_follower(f)
    test.sim("a follower", { script = test.write("slow.lua", SLOW), seeds = 1 }, function(s)
      s:ready()
      local leader = s:eval("n1", "node:leader()")
      f(s, leader == "n1" and "n2" or "n1", leader)
    end)
  end

  for ending, otherwise in pairs { ["has returned"] = "0", ["has aborted"] = "t:abort('sold out')" } do
    it(("spends no attempt on a transactional step that %s on an old state, and runs it anew"):format(ending), function()
      with_follower(function(s, follower, leader)
        s:eval(follower, ([[
          node:workflow("order", { attempts = 1 }, function(w)
            w:step("hold on", function() repeat holt.sleep(0.01) until is_released end)
            return w:txn("take", function(t) return t:get(stock, "apple") or %s end)
          end):start("o")]]):format(otherwise))
        s:run(1)
        s:delay(0.7, follower)
        s:eval(follower, "is_released = true")
        s:run(1.2)
        s:eval(leader, "assert(stock:set('apple', 3))")
        assert.same({ true, 3 }, { s:eval(leader, "node:workflow('order'):result('o', { wait = 20 })") })
      end)
    end)
  end

  it("is told that a signal was not sent, since another one came first", function()
    with_follower(function(s, follower, leader)
      s:eval(follower, "assert(node:workflow('order'):start('o'))")
      s:delay(0.7, follower)
      s:eval(follower, [[
        second = holt.go(function()
          holt.sleep(0.2) -- The first signal is acknowledged meanwhile.
          local _, err = node:workflow("order"):signal("o", "second")
          return { err.code, select(2, err:outcome(10)).code }
        end)]])
      s:eval(leader, "assert(node:workflow('order'):signal('o', 'first'))")
      assert.same({ "unknown", "contended" }, s:eval(follower, "select(2, second:join())"))
    end)
  end)

  it("begins no step after its lease has ended", function()
    with_follower(function(s, follower, leader)
      local WORK = [[
        node:workflow("order", { visibility = 2 }, function(w)
          w:step("first", function() print("first") end)
          w:step("second", function() print("second") end)
        end):start("o")]]
      s:delay(0.1, follower)
      s:go(follower, WORK)
      s:wait_output(follower, "first")
      s:run(0.05)
      s:pause(follower)
      s:eval(leader, WORK)
      assert.is_true((s:eval(leader, "node:workflow('order'):result('o', { wait = 20 })")))
      s:resume(follower)
      s:run(10)
      assert.not_matches("second", s:output(follower))
    end)
  end)
end)
