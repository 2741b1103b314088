-- Puts with the option `wait` that gather behind one in flight, and producers that compete for room.
local test = require("holt.test")

local SCRIPT = [[
holt = require "holt"
node = holt.node { cluster = { members = MEMBERS, max_entry_bytes = 100000 } }
queue = node:queue("q")
tasks, results, errs, ended_at = {}, {}, {}, {}
function produce(item, options, name)
  name = name or item
  tasks[name] = holt.go(function()
    local done, found = queue:put(item, options or { wait = 60 })
    results[name], ended_at[name] = done, holt.now()
    if done == nil then
      results[name], errs[name] = found.code, found
    end
  end)
end
function join()
  for _, task in pairs(tasks) do task:join() end
  return results
end
function drain()
  local items = {}
  for item in function() return queue:pop() end do items[#items + 1] = item end
  return items
end
]]

local DELAY = 0.1 -- Seconds, each way.

-- In each story the client's session is open, and its link is slow enough to act between two commands.
local function story(name, f, given)
  given = given or {}
  it(name, function()
    local script = test.write("node.lua", (SCRIPT:gsub("MEMBERS", given.members or 1)))
    local options = { script = script, nodes = given.members or 1, clients = 1, seeds = 1 }
    test.sim(name, options, function(s)
      s:ready()
      s:eval("c1", "assert(queue:put(0)) assert(queue:pop())")
      s:delay(DELAY, "c1")
      f(s)
    end)
  end)
end

local function bound(s, max_jobs)
  s:eval("n1", ("assert(queue:configure { max_jobs = %d })"):format(max_jobs))
end

local function numbers(count)
  local list = {}
  for i = 1, count do
    list[i] = i
  end
  return list
end

-- The first put is answered, and the others are on their way to the member.
local function run_until_group_is_sent(s)
  s:run(2.5 * DELAY)
  assert.same({ true }, s:eval("c1", "results"))
end

describe("puts that gather behind one in flight", function()
  story("enter in their order within a few round trips", function(s)
    s:eval("c1", "for i = 1, 500 do produce(i, { wait = 1 }) end")
    s:run(8 * 2 * DELAY)
    assert.equal(500, s:eval("c1", "#results"))
    assert.same(numbers(500), s:eval("n1", "drain()"))
  end)

  story("keep their own options", function(s)
    s:eval("c1", [[
      produce(1)
      produce(2, { wait = 1, delay = 5 })
      produce(3, { wait = 1, expires = 2 })
      produce(4, { wait = 1, id = "a" })
      produce(5, { wait = 1, id = "a" })
      produce(6, { wait = 1, priority = 9 })]])
    s:run(5 * DELAY)
    assert.same({ true, true, true, true, false, true }, s:eval("c1", "results"))
    s:run(3)
    assert.same({ 6, 1, 4 }, s:eval("n1", "drain()"))
    s:run(3)
    assert.same({ 2 }, s:eval("n1", "drain()"))
  end)

  story("enqueue an item as it was at the call", function(s)
    s:eval("c1", [[
      local item = {}
      for i = 1, 3 do
        holt.go(function() item[1] = i assert(queue:put(item, { wait = 60 })) end)
      end]])
    s:run(1)
    assert.same({ { 1 }, { 2 }, { 3 } }, s:eval("n1", "drain()"))
  end)

  story("fail alone, and log nothing for those that are right", function(s)
    local results = s:eval("c1", [[
      assert(queue:put(0, { fence = 10 }))
      for i = 1, 200 do produce(("x"):rep(2000), nil, i) end
      produce(201, { wait = 60, fence = 1 })
      produce(202)
      return join()]])
    assert.equal("fenced", table.remove(results, 201))
    for _, result in ipairs(results) do
      assert.is_true(result)
    end
    assert.equal(202, s:eval("n1", "#queue"))
    assert.not_matches("too_large", s:output("c1"))
    assert.not_matches("too large", s:output("c1"))
  end)

  story("fill the room that is left, although all together do not fit", function(s)
    bound(s, 3)
    assert.same({ true, true, true, "full", "full" }, s:eval("c1", "for i = 1, 5 do produce(i, { wait = 0 }) end return join()"))
    assert.same({ 1, 2, 3 }, s:eval("n1", "drain()"))
  end)

  story("leave out one that is canceled before they are sent, and outlast those that are canceled later", function(s)
    s:eval("c1", "for i = 1, 5 do produce(i) end holt.sleep(0.01) tasks[3]:cancel()")
    run_until_group_is_sent(s)
    s:eval("c1", "tasks[2]:cancel() produce(6)")
    assert.same({ true, [4] = true, [5] = true, [6] = true }, s:eval("c1", "join()"))
    assert.same({ 1, 2, 4, 5, 6 }, s:eval("n1", "drain()"))
  end)

  story("do not repeat one that is canceled before their command is refused", function(s)
    bound(s, 3)
    s:eval("c1", "for i = 1, 4 do produce(i) end")
    run_until_group_is_sent(s)
    s:eval("c1", "tasks[2]:cancel() join()")
    assert.same({ 1, 3, 4 }, s:eval("n1", "drain()"))
  end)

  story("all end when their handle is closed", function(s)
    s:eval("c1", "for i = 1, 3 do produce(i) end")
    run_until_group_is_sent(s)
    s:eval("c1", "produce(4) holt.sleep(0.01) queue:close()")
    assert.same({ true, "closed", "closed", "closed" }, s:eval("c1", "join()"))
  end)

  story("each have their own timeout, and their own outcome after unknown", function(s)
    s:eval("c1", [[
      produce(1, { wait = 60, id = "a" })
      produce(2, { wait = 60, timeout = 1 })
      produce(3, { wait = 60, timeout = 1, id = "a" })
      produce(4, { wait = 60, timeout = 30 })]])
    run_until_group_is_sent(s)
    s:pause("n1", 1.5)
    assert.same({ true, "unknown", "unknown", true }, s:eval("c1", "join()"))
    assert.same({ true, 2 }, s:eval("c1", "{ errs[2]:outcome() }"))
    assert.same({ false, 1 }, s:eval("c1", "{ errs[3]:outcome() }"))
    assert.same({ 1, 2, 4 }, s:eval("n1", "drain()"))
  end)

  story("go on waiting for room if the refusal of their command comes late", function(s)
    bound(s, 2)
    s:eval("c1", "produce(1) produce(2, { wait = 60, timeout = 1 }) produce(3, { wait = 60, timeout = 30 }) produce(4, { wait = 0 })")
    run_until_group_is_sent(s)
    s:pause("n1", 1.5)
    assert.same({ true, "unknown", true, "full" }, s:eval("c1", "join()"))
    assert.same({ "full", "q" }, s:eval("c1", "local _, err = errs[2]:outcome() return { err.code, err.full_queue, err.http_status }"))
    assert.same({ 1, 3 }, s:eval("n1", "drain()"))
  end)

  story("do not outrun their timeouts on a narrow link", function(s)
    s:throttle(8000, "c1")
    local results = s:eval("c1", "for i = 1, 100 do produce(('x'):rep(1000), { wait = 60, timeout = 2 }, i) end return join()")
    for i = 1, 100 do
      assert.is_true(results[i])
    end
  end)
end)

describe("a put that is still behind another after its wait and half its timeout", function()
  local function put_behind_slow_one(s)
    s:pause("n1", 1.8)
    s:eval("c1", "began = holt.now() produce(1, { wait = 0, timeout = 30 }) produce(2, { wait = 0.5, timeout = 1 })")
    return s:eval("c1", "join()")
  end

  story("fails, and is never sent", function(s)
    assert.same({ true, "timeout" }, put_behind_slow_one(s))
    assert.near(0.5 + 1 / 2, s:eval("c1", "ended_at[2] - began"), 0.05)
    assert.same({ 1 }, s:eval("n1", "drain()"))
  end)
end)

describe("producers that wait for room", function()
  story("all get some while a worker is busy", function(s)
    bound(s, 10)
    s:eval("n1", "queue:work(function() holt.sleep(0.2) end)")
    for _, name in ipairs({ "n1", "n2", "n3" }) do
      s:go(name, "while queue:put(1, { wait = 10 }) do end has_starved = true")
    end
    s:run(30)
    assert.equal(0, s:count("has_starved"))
  end, { members = 3 })

  story("leave no worker idle", function(s)
    bound(s, 1)
    s:eval("n1", "queue:work(function() holt.sleep(0.2) end)")
    local seconds = s:eval("n1", [[
      local began = holt.now()
      for i = 0, 50 do assert(queue:put(i, { wait = 5 })) end
      return holt.now() - began]])
    assert.is_true(seconds < 50 * 0.235, seconds)
  end)

  story("are no failures in the log if they are workflows", function(s)
    bound(s, 1)
    s:eval("n1", [[
      queue:work(function() holt.sleep(0.3) end)
      local flow = node:workflow("flow", function(w)
        w:job("job", queue, 1)
        w:join(w:put("put", queue, 2))
        w:each("each", queue, { 3, 4 })
      end)
      for i = 1, 3 do assert(flow:start("run " .. i)) end
      for i = 1, 3 do assert(flow:result("run " .. i, { wait = 60 })) end]])
    assert.is_true(s:eval("n1", "queue:counts().refusals") > 0)
    assert.not_matches("failed", s:output("n1"))
  end)
end)

describe("the memory of puts", function()
  story("fails a large waiting put with busy while earlier ones take it all, and lets other writes pass", function(s)
    local results = s:eval("c1", [[
      require("holt.core").write_room = function() return 25000 end
      local large = ("x"):rep(10000)
      assert(queue:configure { max_jobs = 1 })
      if queue:size() == 0 then assert(queue:put "first") end
      for name = 1, 5 do produce(large, nil, name) end
      produce("small")
      holt.sleep(3)
      assert(node:map("results"):set("a", large))
      for _ = 1, 4 do assert(queue:pop { wait = 10 }) end
      produce(large, nil, "later")
      assert(queue:pop { wait = 10 })
      return join()
    ]])
    assert.same({ true, true, true, "busy", "busy", small = true, later = true }, results)
  end)

  story("is not taken for all items of a push that is too large", function(s)
    local code, encoded = s:eval("n1", [[
      local count, large = 0, ("x"):rep(1 << 20)
      local codec = { name = "large", encode = function() count = count + 1 return large end, decode = tostring }
      local _, err = node:queue("large", { codec = codec }):push(("a"):rep(100):byte(1, 100))
      return err.code, count
    ]])
    assert.same({ "too_large", 2 }, { code, encoded })
  end)
end)
