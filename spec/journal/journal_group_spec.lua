-- Journal handlers with a group: one member at a time, and a place that the cluster keeps.
-- Tags: sample=2
local test = require("holt.test")

-- Arguments: "top" or "leader", where the handler is added; the seconds that an entry takes; the entries to keep.
local SCRIPT = "spec/journal/billing.lua"

local function options(given)
  given.script, given.nodes, given.seeds = SCRIPT, given.nodes or 3, given.seeds or 2
  given.options = { cluster = { members = given.nodes } }
  return given
end

local function emit(s, name, from, to)
  assert(s:eval(name, "return emit(...)", from, to))
end

-- How often each order was handled; how many orders were; how many runs were repetitions.
local function tally(s)
  local times, orders, repeated = {}, 0, 0
  for _, name in ipairs(s.nodes) do
    for text in s:output(name):gmatch("billed (%d+)") do
      local n = tonumber(text)
      orders, repeated = orders + (times[n] and 0 or 1), repeated + (times[n] and 1 or 0)
      times[n] = (times[n] or 0) + 1
    end
  end
  return times, orders, repeated
end

-- Wait until `count` orders are handled, and a while longer. How many runs were repetitions.
local function finish(s, count)
  for _ = 1, 120 do
    if select(2, tally(s)) >= count then
      break
    end
    s:run(1)
  end
  s:run(7)
  local _, orders, repeated = tally(s)
  assert.equal(count, orders)
  return repeated
end

-- The node at which the code is true.
local function find(s, code)
  return s:wait_until(code, function()
    for _, name in ipairs(s.nodes) do
      if s:eval(name, code) then
        return name
      end
    end
  end)
end

local function other_than(s, name)
  return s.nodes[1] == name and s.nodes[2] or s.nodes[1]
end

describe("a journal handler with a group", function()
  test.sim("repeats nothing after stops and reloads #slow", options({ args = { "top", "0.01" } }), function(s)
    s:ready()
    s:always("one handler runs at a time", function() return s:count("busy > 0") <= 1 and s:count("busy > 1") == 0 end)
    for i, name in ipairs(s.nodes) do
      emit(s, name, 300 * i - 299, 300 * i)
    end
    for _, act in ipairs({
      s.restart,
      s.reload,
      function(_, name) s:reload(name, { fail = true }) end,
      function(_, name) s:eval(name, "log:off('Order')") end,
      s.restart,
    }) do
      s:run(0.33)
      act(s, find(s, "busy > 0"))
    end
    assert.equal(0, finish(s, 900))
  end)

  test.sim("follows the leader from on_leader, and repeats nothing #slow", options({ args = { "leader", "0.01" } }), function(s)
    s:ready()
    emit(s, "n1", 1, 900)
    for _ = 1, 3 do
      local leader = find(s, "busy > 0")
      local successor = other_than(s, leader)
      assert(s:eval(leader, "return node:transfer(...)", successor))
      s:run(0.5)
      assert.equal(successor, find(s, "busy > 0"))
      s:reload(successor)
      s:run(0.5)
      assert.equal(1, s:eval(successor, "#log.handlers"))
    end
    assert.equal(0, finish(s, 900))
  end)

  test.sim("repeats at most 100 entries after the death of the leader #slow", options({ args = { "leader", "0" }, seeds = 1 }), function(s)
    s:ready()
    local leader = find(s, "node:is_leader()")
    s:go(other_than(s, leader), "emit(1, 5000)")
    find(s, "billed > 2500")
    s:crash(leader)
    assert.is_true(finish(s, 5000) <= 100)
  end)

  test.sim("handles an entry that reaches the successor late", options({ args = { "top", "0" } }), function(s)
    s:ready()
    emit(s, "n1", 1, 10)
    local first = find(s, "billed == 10")
    s:run(1)
    s:cut(first)
    s:run(6)
    emit(s, first, 11, 20)
    emit(s, other_than(s, first), 21, 30)
    assert.equal(0, finish(s, 20))
    s:heal()
    assert.equal(0, finish(s, 30))
  end)

  test.sim("lets the successor begin behind what is handled or unwanted", options({ args = { "top", "0" }, seeds = 1 }), function(s)
    s:ready()
    assert(s:eval("n2", "return log:emit('Other', {})"))
    emit(s, "n1", 1, 1000)
    local first = find(s, "billed == 1000")
    s:each(function()
      local core = require("holt.core")
      local read = core.journal_fetch
      function core.journal_fetch(box, position, ...) -- luacheck: ignore 122
        rawset(_G, "lowest", math.min(rawget(_G, "lowest") or position, position))
        return read(box, position, ...)
      end
    end)
    s:stop(first)
    emit(s, other_than(s, first), 1001, 1001)
    assert.is_true(s:eval(find(s, "billed == 1"), "lowest") > 1000)
  end)

  test.sim("skips nothing under faults #slow", options({ args = { "top", "0.02" }, faults = "all", seeds = 4 }), function(s)
    for n = 1, 150 do
      s:go(s.nodes[s:random(3)], "emit(...)", 4 * n - 3, 4 * n)
      s:run(0.2)
    end
    s:calm()
    s:run(40)
    local times = tally(s)
    local written = s:eval("n1", "written()")
    assert.is_true(#written > 100)
    for _, n in ipairs(written) do
      assert.is_not_nil(times[n], n)
    end
  end)

  test.sim("repeats nothing under deploys #slow", options({ args = { "leader", "0.02" }, faults = { "reload", "bad_reload" } }), function(s)
    s:ready()
    emit(s, "n1", 1, 1000)
    assert.equal(0, finish(s, 1000))
  end)

  test.sim("retires authors whose entries are dropped", options({ args = { "top", "0", "20" }, nodes = 1, seeds = 1 }), function(s)
    s:ready()
    s:eval("n1", [[
      for n = 1, 400 do node:map("holt.places"):set(("shop/billing/Order#%064x"):format(n), { 2, n }) end -- of earlier starts
    ]])
    for n = 1, 3 do
      s:restart("n1")
      s:ready()
      assert(s:eval("n1", "holt.sleep(1) return emit(...)", 50 * n - 49, 50 * n))
      s:run(7)
    end
    assert.equal(0, finish(s, 150))
    local keys = s:eval("n1", "local n = 0 for _ in node:map('holt.places'):pairs({ prefix = ... }) do n = n + 1 end return n",
      "shop/billing/Order#")
    assert.equal(256 + 1 + 1, keys) -- the margin, the present author, the group's own key
    assert.same({ false, true }, s:eval("n1", [[
      local function has(n) return node:map("holt.places"):get(("shop/billing/Order#%064x"):format(n)) ~= nil end
      return { has(1), has(400) }
    ]]))
  end)

  test.sim("saves its place and gives way at once when it ends while idle", options({ args = { "top", "0" }, nodes = 1 }), function(s)
    s:ready()
    for n, code in ipairs({ "log:close() open()", "log:off('Order') open()", "log:close() open()" }) do
      emit(s, "n1", n, n)
      s:wait_until("it is handled", function() return s:eval("n1", "billed") == n end, 2)
      s:eval("n1", code)
    end
    assert.equal(0, finish(s, 3))
  end)

  test.sim("begins at `from`, retries, and has a place for each key", options({ args = { "none" }, nodes = 1, seeds = 1 }), function(s)
    s:ready()
    assert.same({ now = { 3, 4 }, key = { 2, 4 }, once = { 1, 2 }, skipped = { 1 }, tries = 3 }, s:eval("n1", [[
      local seen = { now = {}, key = {}, once = {}, skipped = {}, tries = 0 }
      local function into(list) return function(order) list[#list + 1] = order.n end end
      local key = ("/"):rep(255)
      log:emit("Order", { n = 1 })
      log:emit("Order", { n = 2 }, { key = key })
      log:on("Order", into(seen.now), { group = "a", from = "now" })
      log:on("Order", into(seen.key), { group = "a", key = key })
      log:once("Order", into(seen.once), { group = "b" })
      log:once("Order", into(seen.once), { group = "b" })
      log.events:on("error", function() end)
      log.events:on("skipped", function(entry) table.insert(seen.skipped, entry.payload.n) end)
      log:on("Order", function(order)
        seen.tries = seen.tries + (order.n == 1 and 1 or 0)
        assert(order.n > 1)
      end, { group = "c", retries = 2 })
      log:emit("Order", { n = 3 })
      log:emit("Order", { n = 4 }, { key = key })
      holt.sleep(3)
      return seen
    ]]))
    assert.matches("not both", s:eval("n1", "select(2, pcall(log.on, log, 'Order', print, { group = 'a', cursor = 'a' }))"))
    assert.matches("1 to 255 bytes", s:eval("n1", "select(2, pcall(log.on, log, 'Order', print, { group = '' }))"))
    assert.matches("has only its own", s:eval("n1", [[
      local own = node:journal("own", { fetch = false })
      return select(2, pcall(own.on, own, "Order", print, { group = "a" }))
    ]]))
  end)

  test.sim("needs a cluster", { script = SCRIPT, args = { "none" }, nodes = 1, seeds = 1 }, function(s)
    s:ready()
    assert.matches("needs a cluster", s:eval("n1", "select(2, pcall(log.on, log, 'Order', print, { group = 'a' }))"))
  end)
end)
