-- Tags: asan
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local misuse = require("spec.helper.misuse")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("the option initial", function()
  cluster.guard(before_each, after_each)

  local function content(handle)
    assert(handle:ready(PATIENCE))
    local found = {}
    for key, value in handle:pairs() do
      found[key] = value
    end
    return found
  end

  for _, kind in ipairs({ "map", "record" }) do
    it("sets each key of a " .. kind .. " once, over restarts, snapshots and clear, and again after destroy", function()
      local folder, node = nodes.folder(), nil
      local function start(initial)
        if node then
          node:close()
        end
        node = cluster.start(1, { snapshot_threshold = 10 }, folder)[1]
        return node[kind](node, "vouchers", { initial = initial })
      end
      local vouchers = start({ welcome = 50, spring = 10 })
      assert.same({ welcome = 50, spring = 10 }, content(vouchers))
      assert(vouchers:remove("welcome") and vouchers:set("own", 1))
      local later = { welcome = 50, spring = 20, summer = 5, own = 2 }
      vouchers = start(later)
      assert.same({ spring = 10, summer = 5, own = 1 }, content(vouchers))
      assert(vouchers:clear())
      local cleared_at = vouchers:export().revision
      test.wait_until("a snapshot", function()
        return node:counter("filler"):add() and node:status().cluster.snapshot > cleared_at
      end)
      vouchers = start(later)
      assert.same({}, content(vouchers))
      assert(vouchers:destroy())
      assert.same(later, content(node[kind](node, "vouchers", { initial = later })))
    end)
  end

  local function items(queue)
    assert(queue:ready(PATIENCE))
    return queue:export().items
  end

  it("fills a queue once, over restarts, snapshots and clear, and again after destroy", function()
    local folder, node = nodes.folder(), nil
    local function start()
      if node then
        node:close()
      end
      node = cluster.start(1, { snapshot_threshold = 10 }, folder)[1]
      return node:queue("seeds", { initial = { "a", "b" } })
    end
    assert.equal("a", start():pop())
    local seeds = start()
    assert.same({ "b" }, items(seeds))
    assert(seeds:clear())
    local cleared_at = seeds:export().revision
    test.wait_until("a snapshot", function()
      return node:counter("filler"):add() and node:status().cluster.snapshot > cleared_at
    end)
    seeds = start()
    assert.same({}, items(seeds))
    assert(seeds:destroy())
    assert.same({ "a", "b" }, items(node:queue("seeds", { initial = { "a", "b" } })))
  end)

  it("fills a queue once if all nodes open it at the same time, with options to store", function()
    local queues = {}
    for i, node in ipairs(cluster.start(3)) do
      queues[i] = node:queue("seeds", { initial = { 1, false, { n = 3 } }, attempts = 2 })
    end
    for _, queue in ipairs(queues) do
      assert(queue:ready(PATIENCE))
    end
    assert.same({ 1, false, { n = 3 } }, items(queues[1]))
    assert.equal(2, queues[1]:options().attempts)
  end)

  it("comes before the first push, put, clear and transaction of a queue", function()
    local node = cluster.start(1)[1]
    for name, write in pairs({
      push = function(queue) return queue:push("own") end,
      put = function(queue) return queue:put("own") end,
      txn = function(queue) return node:txn(function(t) t:push(queue, "own") end) end,
    }) do
      local queue = node:queue(name, { initial = { "first" } })
      assert(write(queue))
      assert.same({ "first", "own" }, items(queue), name)
    end
    local cleared = node:queue("cleared", { initial = { "first" } })
    assert(cleared:clear())
    assert.same({}, items(cleared))
  end)

  it("fills a queue that was only paused, and no queue that has had a job, here or before an export", function()
    local node = cluster.start(1)[1]
    assert(node:queue("paused"):pause())
    assert.same({ 1 }, items(node:queue("paused", { initial = { 1 } })))
    local used = node:queue("used")
    assert(used:push(0) and used:pop())
    local exported = used:export()
    assert.same({}, items(node:queue("used", { initial = { 1 } })))
    assert(used:destroy() and used:import(exported))
    assert.same({}, items(node:queue("used", { initial = { 2 } })))
  end)

  it("is a list of items that the codec of a queue takes", function()
    local node = cluster.start(1)[1]
    for _, wrong in ipairs({ { a = 1 }, { 1, nil, 3 }, { print } }) do
      local _, message = pcall(function() node:queue("q", { initial = wrong }) end)
      assert.matches("initial_spec.lua:%d+: node:queue: option 'initial'", message)
    end
  end)

  it("does not bring back an entry that has expired, at a member that opens the map later", function()
    local list, given = cluster.start(3), { initial = { code = 1 }, ttl = 0.05 }
    local codes = list[1]:map("codes", given)
    assert(codes:ready(PATIENCE))
    test.wait_until("it expires", function()
      return codes:size() == 0
    end)
    local told = cluster.record(codes, { "insert" })
    assert(list[2]:map("codes", given):ready(PATIENCE))
    assert(codes:set("last", 2))
    cluster.expect({ "insert last 2" }, told)
  end)

  it("gives a new counter its number, before the first write", function()
    local list = cluster.start(3)
    assert.equal(101, list[1]:counter("tickets", { initial = 100 }):add())
    assert(list[1]:counter("tickets"):set(0))
    assert.equal(1, list[2]:counter("tickets", { initial = 100 }):add())
    assert(list[2]:counter("tickets"):destroy())
    assert.equal(101, list[2]:counter("tickets", { initial = 100 }):add())
  end)
end)

describe("odd use of initial", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("values that cannot be encoded are misuse", function()
    assert.matches("option 'initial': .*a function cannot be sent", misuse(node.map, node, "m", { initial = { x = print } }))
    assert.matches("option 'initial': ", misuse(node.record, node, "r", { initial = { x = print } }))
    assert.is_true(node:map("m", { initial = { x = 1 } }):ready(PATIENCE))
  end)

  it("what can never go in is told by ready, at once", function()
    assert(node:queue("taken"):push(1))
    local ok, err = node:map("taken", { initial = { x = 1 } }):ready(60)
    assert.is_nil(ok)
    assert.equal("wrong_kind", err.code)
    ok, err = node:record("big", { initial = { x = ("x"):rep(5 << 20) } }):ready(60)
    assert.is_nil(ok)
    assert.equal("too_large", err.code)
  end)
end)
