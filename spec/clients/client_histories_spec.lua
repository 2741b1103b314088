-- What clients are told can have been told by one machine, whatever happens to them and to their members.
-- HOLT_SEEDS=300 is the long run.
local test = require("holt.test")

local SCRIPT, SEEDS = "spec/helper/busy_client.lua", tonumber(os.getenv("HOLT_SEEDS")) or 3
local MEMBERS, CLIENTS = { "n1", "n2", "n3" }, { "c1", "c2", "c3" }

-- The lines of all clients that begin with `word`, as lists of numbers, in the order of the first one.
local function printed(s, word)
  local list = {}
  for _, name in ipairs(CLIENTS) do
    for rest in s:output(name):gmatch("%f[%a]" .. word .. " ([%d. ]+)\n") do
      local item = { name = name }
      for number in rest:gmatch("%S+") do
        item[#item + 1] = tonumber(number)
      end
      list[#list + 1] = item
    end
  end
  table.sort(list, function(a, b) return a[1] < b[1] end)
  assert(list[1], "no client has printed " .. word)
  return list
end

-- No two calls get the same sum, and one that begins after another has returned gets a higher one.
local function check_counter(s)
  local calls, latest_call = printed(s, "sum"), -1
  table.sort(calls, function(a, b) return a[3] < b[3] end)
  for i, call in ipairs(calls) do
    assert(i == 1 or calls[i - 1][3] < call[3], "two calls get the sum " .. call[3])
    assert(call[2] >= latest_call - 0.002, ("the sum %d is returned before a lower one is asked for"):format(call[3]))
    latest_call = math.max(latest_call, call[1])
  end
end

-- A fence has one holder, and none believes in its lock after the next one has begun to.
local function check_lock(s)
  local last = { 0, 0 }
  for _, hold in ipairs(printed(s, "holds")) do
    assert(hold[2] > last[2] or hold[2] == last[2] and hold.name == last.name,
      ("%s holds the lock with fence %d at %f, after %s with fence %d"):format(hold.name, hold[2], hold[1], last.name, last[2]))
    last = hold
  end
end

local function judged(faults)
  return function(s)
    for _, name in ipairs { "cells", "line", "left", "right", "jobs" } do
      s:history(name)
    end
    faults(s)
    s:calm()
    s:ready()
    s:each("is_resting = true assert(node:barrier(30))")
    s:run(1)
    local sum = s:eval("c1", "assert(beats:set('last', 'end')) assert(news:notify('news', 'end')) return assert(pace:add(1))")
    s:run(1)
    for _, name in ipairs(CLIENTS) do
      s:wait_until(name .. " hears of the last changes", function()
        local heard = s:eval(name, "heard")
        return heard.beats == "end" and heard.watch == "end" and heard.news == "end" and heard.pace == sum,
          ("%s, %s, %s, %s"):format(heard.beats, heard.watch, heard.news, heard.pace)
      end, 10)
    end
    check_counter(s)
    check_lock(s)
  end
end

local function options(given)
  given.script, given.clients, given.seeds = SCRIPT, #CLIENTS, given.seeds or 3
  given.marks = { "job", "lock", "transfer", "change", table.unpack(given.marks or {}) }
  return given
end

local function via(s, client)
  return s:wait_until(client .. " is served", function() return s:eval(client, "node:status().cluster.via") end)
end

-- Each fault once at a client, and once at its member. The pause outlasts the client's session and its leases.
local function each_fault(s)
  s:ready()
  s:run(1)
  local member = via(s, "c1")
  s:crash(member)
  s:pause("c2", 5)
  s:run(1.5)
  s:restart(member)
  s:throttle(8000, "c3")
  s:run(1.5)
  s:crash("c1")
  s:pause(via(s, "c3"), 1.5)
  s:run(1.5)
  s:restart("c1")
  s:throttle(0, "c3")
  member = via(s, "c2")
  s:throttle(20000, member)
  s:cut("c3")
  s:run(1)
  s:cut(member, MEMBERS)
  s:run(1.5)
  s:heal()
  s:throttle(0, member)
  s:run(1)
end

describe("the histories of clients", function()
  test.sim("hold under kill, pause, cut and throttle #slow", options {
    faults = { "crash", "pause", "cut", "drop", "delay", "throttle", every = 1 }, marks = { "resync" },
  }, judged(function(s) s:run(20) end))

  test.sim("hold under stops, reloads and wrong clocks, too #slow", options { faults = "all" }, judged(function(s) s:run(15) end))

  test.sim("hold while members without a disk rejoin, one after the other #slow", options {
    data = false, faults = { "drop", every = 1 }, seeds = (SEEDS + 2) // 3,
  }, judged(function(s)
    s:ready()
    for _, name in ipairs(MEMBERS) do
      s:run(1 + s:random())
      s:crash(name)
      s:run(s:random())
      s:restart(name)
      s:wait_until(name .. " votes again", function() return s:eval(name, "node:role() == 'follower' or node:is_leader()") end)
      s:run(2)
    end
  end))

  test.sim("hold while each member is replaced by one that the clients were not given #slow", options {
    faults = { "drop", every = 1 }, seeds = (SEEDS + 2) // 3,
  }, judged(function(s)
    s:ready()
    for _, name in ipairs(MEMBERS) do
      local new = s:add()
      s:wait_until(new .. " votes", function() return s:eval(new, "node:role() == 'follower' or node:is_leader()") end)
      s:run(s:random())
      s:remove(name)
      s:run(1)
    end
  end))

  test.sim("hold under each fault in turn", options { seeds = (SEEDS + 2) // 3, marks = { "session ended" } }, judged(each_fault))

  test.real("hold on real processes #slow", options { seeds = 1 }, judged(each_fault))
end)

describe("a client that moves to a member that lags", function()
  test.sim("reads nothing older than its own write", { script = SCRIPT, clients = 1, seeds = 2 }, function(s)
    s:ready()
    s:eval("c1", "is_resting = true assert(node:map('own'):set('key', 'old'))")
    s:run(1)
    local behind = via(s, "c1") == "n3" and "n2" or "n3"
    s:cut(behind, MEMBERS)
    s:eval("c1", "assert(node:map('own'):set('key', 'new'))")
    s:cut("c1")
    s:heal("c1", behind)
    for _ = 1, 10 do
      assert.not_equal("old", (s:eval("c1", "node:map('own'):get('key', { stale = true, try = true })")))
      s:run(1)
    end
    assert.equal("old", s:eval(behind, "node:map('own'):get('key', { stale = true })"))
    s:heal(behind, MEMBERS)
    s:run(10)
    assert.same({ "new", behind }, { s:eval("c1", "node:map('own'):get('key'), node:status().cluster.via") })
  end)
end)

describe("a client that subscribes while its session ends", function()
  test.sim("hears no event twice, and keeps one subscription", { script = SCRIPT, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("c1", "is_resting = true assert(pace:add(1))")
    s:cut("c1")
    s:run(5)
    s:go("c1", "times = {} node:emitter('late'):subscribe('tick', function(i) times[i] = (times[i] or 0) + 1 end, { timeout = 60 })")
    s:go("n1", "for i = 1, 400 do node:emitter('late'):notify('tick', i) holt.sleep(0.02) end")
    s:delay(0.1, "c1")
    s:heal()
    s:run(10)
    local times = s:eval("c1", "times")
    assert.equal(1, times[400])
    for i, count in pairs(times) do
      assert.equal(1, count, "event " .. i)
    end
    assert.equal(1, s:eval("n1", "node:emitter('late').subscriptions:size()"))
  end)
end)
