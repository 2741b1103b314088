-- Many watches and workers that wait: a change or a job costs the same beside them.
-- Tags: sample=3
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

-- How often a task begins to wait at a gate while `f` runs: each task that is woken in vain does so again.
local function waits_during(f)
  local methods, count = getmetatable(core.gate()).__index, 0
  local wait = methods.wait
  local restoring <close> = setmetatable({}, { __close = function() methods.wait = wait end }) -- luacheck: ignore 211
  function methods.wait(...)
    count = count + 1
    return wait(...)
  end
  f()
  core.sleep(0) -- a turn for the tasks that were woken
  return count
end

-- Through clients, each wait of a task comes with waits of its question and of the wait queue at its member.
local function most_waits(count)
  return cluster.is_through_clients and 3 * count or count
end

describe("of many that wait", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  -- Wait until the tasks have settled: a round trip to the leader then sees the same waits as the one before, its own.
  local function settle()
    local waits
    test.wait_until("all tasks wait", function()
      local before = waits
      waits = waits_during(function() assert(node:barrier(PATIENCE)) end)
      return waits == before
    end)
  end

  local function follow(map, prefix, heard)
    local watch = map:watch({ prefix = prefix })
    return watch, holt.go(function()
      for change in watch do
        heard[#heard + 1] = ("%s %s %s"):format(prefix, change.type, change.key)
      end
    end)
  end

  it("a change wakes the watches whose prefix fits, and a clear all", function()
    local map, heard = node:map("m"), {}
    for i = 1, 500 do
      follow(map, i .. "/", heard)
    end
    follow(map, "7", heard)
    follow(map, nil, heard)
    settle()
    local waits = waits_during(function()
      assert(map:set("7/a", 1) and map:set(7, 1))
      test.wait_until("the changes", function() return #heard >= 4 end)
    end)
    assert.is_true(waits <= most_waits(4), waits)
    table.sort(heard)
    assert.same({ "7 insert 7/a", "7/ insert 7/a", "nil insert 7", "nil insert 7/a" }, heard)
    assert(map:clear())
    test.wait_until("all to hear of it", function() return #heard == 4 + 502 end)
  end)

  it("each watch decodes only its own part of a write of many keys", function()
    local decoded, all, heard = 0, {}, {}
    local map = node:map("m", { key_codec = { canonical = true, encode = tostring, decode = function(bytes)
      decoded = decoded + 1
      return bytes
    end } })
    for i = 1, 200 do
      all[i .. "/a"] = i
      follow(map, i .. "/", heard)
    end
    settle()
    assert(map:set_all(all))
    test.wait_until("each to hear of its key", function() return #heard == 200 end)
    assert.is_true(decoded <= 3 * 200, decoded)
  end)

  it("a watch that wants nothing keeps up with more changes than are retained, also if its task is canceled", function()
    local map, heard, large = node:map("m", { codec = "raw" }), {}, ("x"):rep(1 << 20)
    local waiting, other = follow(map, "a/", heard), map:watch({ prefix = "a/" })
    local task = holt.go(function() other() end)
    settle()
    local revisions = {}
    for i = 1, 20 do
      assert(map:set("b", large))
      revisions[i] = i >= 17 and map:export().revision
    end
    local wanted = revisions[cluster.is_through_clients and 17 or 20] -- a client learns its place after each 2 MiB
    test.wait_until("the watch has kept up", function() return waiting.revision >= wanted end)
    task:cancel()
    task:join()
    assert(map:set("a/1", "new"))
    assert.equal("a/1", other().key)
    test.wait_until("the change", function() return heard[1] == "a/ insert a/1" end)
  end)

  it("a watch of a quiet map misses nothing beside a busy map", function()
    local quiet, busy, heard, large = node:map("quiet"), node:map("busy", { codec = "raw" }), {}, ("x"):rep(1 << 20)
    follow(quiet, nil, heard)
    local behind = busy:watch()
    for _ = 1, 20 do
      assert(busy:set("b", large))
    end
    assert(quiet:set("a", 1))
    test.wait_until("the change", function() return heard[1] == "nil insert a" end)
    assert.equal("compacted", select(2, pcall(behind)).code)
  end)

  it("idle workers get the items of an import, of which listeners hear nothing", function()
    local queue, done = node:queue("q"), 0
    local told = cluster.record(queue, { "add", "resync" })
    queue:work({ workers = 2 }, function() done = done + 1 end)
    settle()
    assert(queue:import({ kind = "queue", items = { 1, 2, 3 } }))
    test.wait_until("all items", function() return done == 3 end)
    assert.same({}, told)
  end)

  local TAKERS = {
    workers = function(queue, count, got)
      queue:work({ workers = count }, got)
    end,
    reserves = function(queue, count, got)
      for _ = 1, count do
        holt.go(function() got(queue:reserve({ wait = 60 })) end)
      end
    end,
    pops = function(queue, count, got)
      for _ = 1, count do
        holt.go(function() got(queue:pop({ wait = 60 })) end)
      end
    end,
  }
  for name, start in pairs(TAKERS) do
    it("an item wakes one of the " .. name, function()
      local queue, done = node:queue("q"), 0
      start(queue, 300, function() done = done + 1 end)
      test.wait_until("the first claims of a client to end", function()
        return not cluster.is_through_clients or queue.pop_waits.waiters.count + queue.job_waits.waiters.count == 300
      end)
      settle()
      local waits = waits_during(function()
        for i = 1, 10 do
          assert(queue:put(i))
          test.wait_until("the item", function() return done == i end)
        end
      end)
      assert.is_true(waits <= most_waits(20), waits)
      assert(queue:push(table.unpack({ ("x"):rep(200):byte(1, -1) })))
      test.wait_until("all items", function() return done == 210 end)
    end)
  end

  it("the calls of pop get items in their order, and one that is canceled when it is woken passes its item on", function()
    local queue, got, tasks = node:queue("q"), {}, {}
    for i = 1, 4 do
      tasks[i] = holt.go(function()
        if queue:pop({ wait = 60 }) then
          got[#got + 1] = i
        end
      end)
    end
    settle()
    local waiters = (queue.pop_waits.dispatcher or queue.pop_waits).waiters
    local wake = waiters.wake
    function waiters.wake(...)
      wake(...)
      tasks[1]:cancel()
    end
    for i = 1, 3 do
      assert(queue:push(i))
      test.wait_until("the item", function() return #got == i end)
    end
    assert.same({ 2, 3, 4 }, got)
  end)
end)
