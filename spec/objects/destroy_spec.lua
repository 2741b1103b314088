--- Objects end: idle locks, `destroy`, and `holt destroy`.
-- Tags: asan sample=2
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

-- Wait until a deadline of so many seconds has come in the cluster, and so all earlier ones have.
local function outlast(node, seconds)
  local marker = node:map("marker")
  local told = cluster.record(marker, { "expire" })
  assert(marker:set("a", 1, { ttl = seconds }))
  cluster.expect({ "expire a 1" }, told)
  assert(marker:destroy())
end

-- name -> size
local function sizes(node)
  assert(node:barrier())
  local found = {}
  for _, object in ipairs(assert(node:objects())) do
    found[object.name] = object.size
  end
  return found
end

local function table_store(entries)
  local store, kept = {}, nil
  function store.get(key)
    return entries[key]
  end
  function store.set(key, value)
    entries[key] = value
  end
  function store.remove(key)
    entries[key] = nil
  end
  function store.clear()
    for key in pairs(entries) do
      entries[key] = nil
    end
  end
  function store.atomic(change)
    kept = change(kept)
  end
  store.size, store.keys = error, error
  return store
end

describe("an object that is destroyed", function()
  cluster.guard(before_each, after_each)

  local FILL = {
    map = function(map) return map:set("a", 1, { ttl = 0.05 }) and map:set("b", 2) end,
    record = function(record) return record:set("a", 1) end,
    queue = function(queue) return queue:put(1, { id = "one" }) and queue:put(2, { delay = 0.05 }) and queue:reserve() end,
    counter = function(counter) return counter:add(3) end,
    emitter = function(emitter) return emitter:subscribe("ring", print) end,
    remote_map = function(map) return map:set("a", 1) end,
  }

  for kind in pairs(core.object_kinds()) do
    if kind ~= "semaphore" then -- it has no handle: see `holt destroy`
      it("is gone at every member, and its name is free for another kind: " .. kind, function()
        local list, handles, told, entries = cluster.start(3), {}, {}, {}
        for i, node in ipairs(list) do
          handles[i] = node[kind](node, "it", kind == "remote_map" and { store = table_store(entries) } or nil)
          told[i] = cluster.record(handles[i], { "destroy" })
        end
        assert(FILL[kind](handles[1]))
        assert.is_true(handles[2]:destroy())
        assert.is_false(handles[3]:destroy())
        outlast(list[1], 0.05)
        for i, node in ipairs(list) do
          cluster.expect({ "destroy" }, told[i])
          assert.same({}, sizes(node))
        end
        assert.same({}, entries)
        assert(FILL[kind](handles[1]))
        assert.is_true(handles[1]:destroy())
        local other = kind == "counter" and list[3]:queue("it"):push(1) or list[3]:counter("it"):add()
        assert.is_truthy(other)
        assert.equal("wrong_kind", select(2, handles[3]:destroy()).code)
      end)
    end
  end

  it("stays gone under the next leader, which serves its next life: remote_map", function()
    local list, entries = cluster.start(3), {}
    local maps, markers = {}, {}
    for _, node in ipairs(list) do
      maps[node] = node:remote_map("it", { store = table_store(entries) })
      markers[node] = node:remote_map("marker", { store = table_store({}) })
    end
    assert(maps[list[1]]:set("a", 1))
    assert.is_true(maps[list[1]]:destroy())
    for i, node in ipairs(list) do
      if node:is_leader() then
        table.remove(list, i):close()
        break
      end
    end
    assert(markers[list[1]]:set("a", 1, { timeout = PATIENCE })) -- the next leader serves its remote maps
    assert.is_nil(sizes(list[1]).it)
    assert(maps[list[1]]:set("b", 2))
    assert.equal(2, maps[list[2]]:get("b"))
  end)

  it("reads as empty through open handles, while a loop under way and a watch see it end", function()
    local list = cluster.start(3)
    local here, there = list[1]:map("stock"), list[2]:map("stock")
    assert(here:set_all({ a = 1, b = 2, c = 3 }))
    assert.equal(1, there:get("a", { linearizable = true }))
    local since, seen = there:export().revision, {}
    for key, value in there:pairs() do
      seen[key] = value
      here:destroy()
      assert(list[2]:barrier())
    end
    assert.same({ a = 1, b = 2, c = 3 }, seen)
    assert.same({ 0 }, { there:size(), there:get("a") })
    assert(there:set("d", 4))
    local changes = {}
    for change in there:watch({ since = since, timeout = 0 }) do
      changes[#changes + 1] = { change.type, change.key }
    end
    assert.same({ { "clear" }, { "insert", "d" } }, changes)
  end)

  it("may return with another codec, of which older handles hear nothing", function()
    local node = cluster.start(1)[1]
    local old = node:map("stock")
    local told = cluster.record(old, { "insert", "clear", "destroy" })
    assert(old:set("a", 1))
    assert(old:destroy())
    local new = node:map("stock", { codec = "raw" })
    local heard = cluster.record(new, { "insert" })
    assert(new:set("a", "5"))
    cluster.expect({ "insert a 5" }, heard)
    assert.same({ "insert a 1", "clear", "destroy" }, told)
    assert.equal("option_conflict", select(2, old:get("a", { try = true })).code)
  end)

  it("makes a transaction that has read it run again, which does not bring it back", function()
    local node = cluster.start(1)[1]
    local prices, bills, reads = node:map("prices"), node:map("bills"), {}
    assert(prices:set("fig", 3))
    local destroying = holt.go(prices.destroy, prices) -- both wait for the same barrier, then this goes into the log first
    if cluster.is_through_clients then -- A client's transaction sends its barrier with its first read, so it would be a round trip ahead.
      assert(node:barrier())
    end
    holt.go(node.txn, node, function(t)
      reads[#reads + 1] = t:get(prices, "fig") or "none"
      t:set(bills, "ada", reads[#reads])
    end):join()
    destroying:join()
    assert.same({ 3, "none" }, reads)
    assert.same({ bills = 1 }, sizes(node))
  end)

  it("is not brought back by workers or a late answer, and the next one's jobs reach the same workers", function()
    local list = cluster.start(3)
    local mail, done = list[1]:queue("mail"), {}
    assert(mail:put("leased"))
    local late = assert(mail:reserve())
    local workers <close> = list[2]:queue("mail"):work({ workers = 2 }, function(body) -- luacheck: ignore 211
      done[#done + 1] = body
    end)
    assert(list[3]:queue("mail"):destroy())
    assert.is_nil(mail:reserve({ wait = 0.05 }))
    assert.is_nil(mail:pop({ wait = 0.05 }))
    assert.is_falsy(late:ack())
    assert.same({}, sizes(list[1]))
    assert(mail:put("new"))
    cluster.expect({ "new" }, done)
  end)

  it("returns as a dead letter queue with the next dead letter", function()
    local node = cluster.start(1)[1]
    local mail = node:queue("mail", { attempts = 1, codec = "json" })
    local dead = node:queue("mail.dead", { codec = "json" })
    assert(mail:put("letter"))
    local job = assert(mail:reserve())
    assert.is_true(dead:destroy())
    assert(job:nack())
    assert.equal("letter", dead:peek())
    assert.is_true(mail:destroy())
    assert.same({ ["mail.dead"] = 1 }, sizes(node))
  end)

  it("takes the listeners of an emitter with it, and they can subscribe again", function()
    local list, heard = cluster.start(3), {}
    local function listen(mark)
      assert(list[1]:emitter("bell"):subscribe("ring", function()
        heard[#heard + 1] = mark
      end))
    end
    listen("old")
    assert(list[2]:emitter("bell"):destroy())
    test.wait_until("its listeners are dropped", function()
      return list[1]:emitter("bell"):stats().subscriptions == 0
    end)
    listen("new")
    assert(list[2]:barrier())
    assert(list[2]:emitter("bell"):publish("ring"))
    assert.same({ "new" }, heard)
  end)

  it("makes room under max_objects, and stays where the fence is stale", function()
    local node = cluster.node({ max_objects = 1, cluster = { members = 1 } })
    assert(node:ready(PATIENCE))
    assert(node:map("one"):set("a", 1, { fence = 1000 }))
    assert.equal("limit", select(2, node:map("two"):set("a", 1)).code)
    assert.is_false(node:map("two"):destroy())
    assert.equal("fenced", select(2, node:map("one"):destroy({ fence = 999 })).code)
    assert.is_true(node:map("one"):destroy({ fence = 1000 }))
    assert.is_true(node:map("two"):set("a", 1))
  end)
end)

describe("the list of objects", function()
  cluster.guard(before_each, after_each)

  it("has a lock only while it is held or waited for", function()
    local node = cluster.start(1)[1]
    local first = assert(node:lock("order 1"))
    local waiting = holt.go(node.lock, node, "order 1", { wait = PATIENCE })
    assert.same({ ["lock:order 1"] = 1 }, sizes(node))
    assert(first:close())
    assert(select(2, waiting:join())):close()
    assert.same({}, sizes(node))
  end)

  it("counts a queue's jobs in every state once, and the ids that outlast their jobs", function()
    local node = cluster.start(1)[1]
    local mail = node:queue("mail")
    assert(mail:put("done", { id = "a" }))
    assert(assert(mail:reserve()):ack())
    assert(mail:put("leased", { key = "k" }))
    assert(mail:reserve())
    assert(mail:put("waiting", { key = "k", id = "b" }))
    assert(mail:put(("delayed"):rep(1000), { delay = 1000 }))
    assert(mail:put("ready", { id = "c" }))
    assert.same({ mail = 5 }, sizes(node))
    assert.is_true(node:objects()[1].bytes > 7000)
    assert(mail:clear())
    assert.same({ mail = 0 }, sizes(node))
  end)
end)

describe("holt destroy", function()
  it("removes an object of any codec, and a lock only with --force, whose waiter then gets it", function()
    local node = test.start({ name = "a", script = "holt = require 'holt' node = holt.node { cluster = { members = 1 } }" })
    local function destroy(...)
      local program = test.holt("destroy", "--control=" .. node.control, ...)
      return program:wait(), program:output("stderr")
    end
    node:eval([[
      assert(node:ready(600))
      local own = node:map("own", { codec = { id = 200, encode = tostring, decode = tonumber } })
      assert(own:set("a", 1))
      own:close()
      first = assert(node:lock("door", { ttl = 600 }))
      holt.go(function() second = node:lock("door", { wait = 600, try = true }) end)
    ]])
    assert.same({ 0, "" }, { destroy("own") })
    assert.same({ 1, "holt: there is no object 'own' [not_found]" }, { destroy("own") })
    assert.matches("is held.*%-%-force", select(2, destroy("lock:door")))
    assert.is_nil(node:eval("return second"))
    assert.equal(0, (destroy("lock:door", "--force")))
    node:wait_for("second ~= nil and second.fence > first.fence")
    assert.same({ false, true }, { node:eval("return first:close(), second:close()") })
  end)
end)
