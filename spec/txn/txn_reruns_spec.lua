-- The wait queues of transactions that have lost a conflict, in simulation.
-- Tags: sample=3
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  map = node:map("m")
  counter = node:counter("c")
  runs = 0
  results = {}
  tasks = {}

  function add(t, key)
    t:set(map, key, (t:get(map, key) or 0) + 1)
  end

  -- The body also gets the number of its transaction, and that of its run.
  function crowd(count, body, options)
    for i = 1, count do
      tasks[i] = holt.go(function()
        local run = 0
        local has_returned, ok, err = pcall(node.txn, node, function(t)
          runs = runs + 1
          run = run + 1
          body(t, i, run)
        end, options)
        local result = "raised"
        if has_returned then
          result = ok and i or err.code
        end
        table.insert(results, result)
      end)
    end
  end

  -- Hold the permit of the key "k", as a transaction does whose commit stalls.
  function stall()
    place = require("holt.objects.txn.reruns").new_place(node)
    place:wait({ name = "m", key = require("holt.core").object_encode(map[1], "k", true) }, math.huge)
  end
]]

local OPTIONS = { script = test.write("reruns.lua", SCRIPT), nodes = 3, seeds = 1 }

-- Run transactions at once for a second. That is enough for about 25 commits in a row, and too short for a waiter to give up.
local function crowd(s, count, body)
  s:ready()
  s:delay(0.01)
  s:eval("n1", ("crowd(%d, function(t, i, run) %s end)"):format(count, body))
  s:run(1)
end

describe("transactions that have lost a conflict", function()
  for what, body in pairs {
    ["a key"] = "add(t, 'k')",
    ["a counter"] = "t:set(counter, t:get(counter) + 1)",
    ["a whole map"] = "t:set(map, 'k' .. i, t:size(map))",
    ["a range"] = "for _ in t:pairs(map, { prefix = 'k' }) do end t:set(map, 'k' .. i, 1)",
  } do
    test.sim("on " .. what .. " run once more, in order", OPTIONS, function(s)
      crowd(s, 8, body)
      assert.same({ 1, 2, 3, 4, 5, 6, 7, 8 }, s:eval("n1", "results"))
      assert.equal(8 + 7, s:eval("n1", "runs"))
    end)
  end

  for what, body in pairs {
    ["have different keys"] = "add(t, 'k' .. i % 100)",
    ["have different prefixes"] = "local p = i % 100 .. '/' for _ in t:pairs(map, { prefix = p }) do end t:set(map, p .. i, 1)",
    ["only read the range"] = "for _ in t:pairs(map, { prefix = '1/' }) do end t:set(map, i .. '/', 1)",
    ["only read the key"] = "t:get(map, 'k1') t:set(map, 'k' .. i, 1)",
  } do
    test.sim("run side by side if they " .. what, OPTIONS, function(s)
      crowd(s, 200, body)
      assert.equal(200, s:eval("n1", "#results"))
    end)
  end

  test.sim("do not wait for each other with two keys in opposite orders", OPTIONS, function(s)
    crowd(s, 10, "add(t, 'k' .. (i + run) % 2) add(t, 'k' .. (i + run + 1) % 2)")
    assert.same({ 10, 10 }, s:eval("n1", "{ map:get('k0'), (map:get('k1')) }"))
  end)

  for what, code in pairs {
    ["aborts"] = "t:abort('no')",
    ["raises"] = "error('no')",
    ["begins a nested transaction"] = "assert(node:txn(function(inner) add(inner, 'k') end))",
    ["is canceled"] = "tasks[2]:cancel() t:set(map, 'other', 1) return",
    ["cancels a waiter"] = "tasks[3]:cancel()",
  } do
    test.sim("go on when the first of them " .. what, OPTIONS, function(s)
      crowd(s, 8, "if i == 2 and run == 2 then " .. code .. " end add(t, 'k')")
      assert.equal(7, (s:eval("n1", "map:get('k')")))
    end)
  end

  test.sim("wait for half of their time behind a stalled one, while a first run does not wait", OPTIONS, function(s)
    s:ready()
    s:eval("n1", "stall() crowd(2, function(t) add(t, 'k') end, { timeout = 2 })")
    s:run(0.9)
    assert.same({ 1 }, s:eval("n1", "results"))
    s:run(0.3)
    assert.same({ 1, 2 }, s:eval("n1", "results"))
  end)

  test.sim("fail with contended, and send nothing, if the deadline passes in the queue", OPTIONS, function(s)
    s:ready()
    s:eval("n1", "stall() crowd(2, function(t) add(t, 'k') end, { timeout = 1 })")
    s:run(0.2)
    s:pause("n1", 1)
    s:run(2)
    assert.same({ 1, "contended" }, s:eval("n1", "results"))
    assert.equal(2, s:eval("n1", "runs"))
  end)

  test.sim("end when their node closes", OPTIONS, function(s)
    crowd(s, 100, "add(t, 'k')")
    s:go("n1", "holt.go(holt.sleep, 60) node:close()")
    s:run(1)
    assert.equal(100, s:eval("n1", "#results"))
  end)

  test.sim("leave no permit taken after a reload", OPTIONS, function(s)
    crowd(s, 60, "add(t, 'k')")
    s:reload("n1")
    s:run(5)
    local before = s:eval("n1", "map:get('k')")
    crowd(s, 8, "add(t, 'k')")
    assert.equal(before + 8, (s:eval("n1", "map:get('k')")))
  end)
end)
