-- Transactions, and conditions over the fields of a record.
-- Tags: tsan sample=6
local cluster = require("spec.helper.cluster")
local nodes = require("holt.test")
local three = require("spec.helper.three")

local PATIENCE = require("holt.test.waiting").timeout

local start, start_with = three.start, three.start_with

describe("three processes", function()
  it("share a record: its fields, conditions over one and several, told on another", function()
    local n1, n2, n3 = start()
    n1:eval("r = node:record('r', { initial = { rate = 10 } }) assert(r:ready(600))")
    n2:eval("r = node:record('r', { initial = { rate = 99, zone = 'eu' } }) assert(r:ready(600))")
    n3:eval("r = node:record('r') listen(r, { 'insert', 'update', 'remove', 'clear' })")
    assert.same({ rate = 10, zone = "eu" }, n3:eval("return r:get_all { linearizable = true }"))
    n3:eval("clear_told()")
    assert.same({ true, 10 }, { n3:eval("return r:set('rate', 11)") })
    assert.same({ false, 11 }, { n1:eval("return r:insert('rate', 1)") })
    assert.same({ false, { rate = 11 } }, { n2:eval("return r:insert_all { rate = 1, unit = 's' }") })
    assert.same({ true }, { n1:eval("return (r:update_if('rate', 12, 11))") })
    local answer = { n1:eval("return r:update_all_if({ rate = 0 }, { rate = 12, unit = 'ms' })") }
    assert.same({ false, { rate = 12, unit = "s", zone = "eu" } }, answer)
    assert.same({ true }, { n2:eval("return (r:update_all_if({ rate = 13, unit = 'ms' }, { rate = 12, unit = 's' }))") })
    assert.same({ true, "eu" }, { n1:eval("return r:remove('zone')") })
    assert.equal(13, n3:eval("return r:get('rate', { linearizable = true })"))
    assert.is_true(n1:eval("return r:clear()"))
    nodes.wait_until(function()
      return n3:eval("return told[#told]") == "clear"
    end)
    local heard = n3:eval("return told")
    assert.same({ "update rate 10 11", "insert unit s", "update rate 11 12" }, { table.unpack(heard, 1, 3) })
    local both = { heard[4], heard[5] } -- one moment: in the order of the fields' names
    table.sort(both)
    assert.same({ "update rate 12 13", "update unit s ms" }, both)
    assert.same({ "remove zone eu", "clear" }, { table.unpack(heard, 6) })
  end)

  it("read and write several objects at one moment", function()
    local n1, n2, n3 = start_with("m, q, r = node:map('m'), node:queue('q'), node:record('r')")
    assert.is_true(n1:eval("return m:set_all { a = 1, b = 2 } and q:push('x', 'y') and r:set('f', 1)"))
    assert.same({ true, 1, 3, 3, "x", "y", false, "b2c3z0" }, { n2:eval([[
      return node:txn(function(t)
        local a = t:get(m, "a")
        t:set(m, "c", 3)
        t:remove(m, "a")
        t:push(q, "z")
        local inserted = t:insert(r, "f", 9)
        local head, size = t:pop(q), 0
        for _ in t:pairs(q) do size = size + 1 end
        t:set(m, "z", t:size(r) - 1)
        local all = ""
        for key, value in t:pairs(m) do all = all .. key .. value end
        return a, t:size(m), size + 1, head, t:peek(q), inserted, all
      end)]]) })
    assert.same({ b = 2, c = 3, z = 0 }, n3:eval("return m:get_all({ 'a', 'b', 'c', 'z' }, { linearizable = true })"))
    assert.same({ "y", "z" }, n3:eval("local l = {} for _, item in q:pairs() do l[#l + 1] = item end return l"))
    assert.is_false(n1:eval("return (pcall(node.txn, node, function(t) t:clear(m) t:clear(q) error('no') end))"))
    assert.equal(3, n3:eval("return m:size { linearizable = true }"))
    for _, node in ipairs { n1, n2, n3 } do -- at once: no increment is lost
      node:eval([[
        require("holt").go(function()
          for i = 1, 20 do assert(node:txn(function(t) t:set(m, "n", (t:get(m, "n") or 0) + 1) end, { timeout = 600 })) end
          is_done = true
        end)]])
    end
    for _, node in ipairs { n1, n2, n3 } do
      node:wait_for("is_done")
    end
    assert.equal(60, n2:eval("return m:get('n', { linearizable = true })"))
  end)
end)

describe("odd use of transactions", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("read back the false that they wrote", function()
    local map = node:map("flags")
    map:set("old", false)
    local results = {
      node:txn(function(t)
        t:set(map, "k", false)
        t:set(map, "old", false)
        local _, removed = t:remove(map, "old")
        return t:get(map, "k"), removed, t:insert(map, "k", 1)
      end),
    }
    assert.same({ true, false, false, false, false }, results)
    assert.equal(false, map:get("k"))
    assert.is_nil(map:get("old"))
  end)

  it("refuse a handle of another node", function()
    local other = cluster.node({ name = "other", cluster = { name = "other", members = 1, election_timeout = 0.2, heartbeat = 0.02 } })
    assert(other:ready(PATIENCE))
    for _, method in ipairs({ "get", "set" }) do
      local ok, err = pcall(node.txn, node, function(t)
        t[method](t, other:map("m"), "k", 1)
      end)
      assert.is_false(ok)
      assert.matches("is a handle of node 'other', but this transaction belongs to 'n1'", tostring(err))
    end
  end)

  it("of more objects than one operation may have are refused in words", function()
    local ok, err = pcall(node.txn, node, function(t)
      for i = 1, 300 do
        t:set(node:map("many" .. i), "k", 1)
      end
    end)
    assert.is_false(ok)
    assert.matches("at most 255 objects", tostring(err))
  end)
end)

describe("a transaction", function()
  local node, other, map, queue
  cluster.guard(before_each, after_each)
  before_each(function()
    node, other = table.unpack(cluster.start(2))
    map, queue = node:map("m"), node:queue("q")
  end)

  local function revision_of(key)
    return map:entry(key, { linearizable = true }).revision
  end

  it("tells the revisions of what it reads and of its own entry", function()
    assert(map:set("a", 1))
    local before = revision_of("a")
    local _, t, read, written, absent = assert(node:txn(function(t)
      local entry = t:entry(map, "a")
      t:set(map, "a", 2)
      return t, entry, t:entry(map, "a"), t:entry(map, "b")
    end))
    assert.same({ { key = "a", value = 1, revision = before }, { key = "a", value = 2 } }, { read, written, absent })
    assert.equal(revision_of("a"), t.revision)
  end)

  it("ends at once when an entry is not as expected, with writes and without", function()
    assert(map:set("a", 1))
    local revision = revision_of("a")
    for _, case in ipairs({ { "a", revision, true }, { "b", false, true }, { "a", revision - 1 }, { "a", false }, { "b", revision } }) do
      for _, writes in ipairs({ true, false }) do
        local runs = 0
        assert(map:remove("c") ~= nil)
        local ok, err = node:txn(function(t)
          runs = runs + 1
          t:expect(map, case[1], case[2])
          return writes and t:set(map, "c", true)
        end)
        assert.same({ 1, case[3], not ok and "contended" or nil }, { runs, ok, not ok and err.code or nil })
        assert.equal(ok and writes or nil, map:get("c"))
      end
    end
  end)

  it("reports the id of a job, and a duplicate", function()
    local _, number = assert(queue:put("x", { id = "old" }))
    local _, again, fresh, plain = assert(node:txn(function(t)
      local receipts = { t:put(queue, "x", { id = "old" }), t:put(queue, "y", { id = "new" }), (t:put(queue, "z")) }
      assert.equal("x", t:pop(queue))
      return table.unpack(receipts)
    end))
    assert.same({ id = "old", number = number, is_duplicate = true }, again)
    assert.same({ id = "new", number = queue:get("new").number, is_duplicate = false }, fresh)
    assert.same({ "z", false }, { queue:get(plain.id).body, plain.is_duplicate })
  end)

  it("cancels and promotes jobs, and pops what its body got", function()
    assert(queue:put("urgent", { id = "later", delay = 3600, priority = 9 }))
    assert(queue:push("first", "second"))
    local _, doomed = assert(queue:put("doomed", { delay = 3600 }))
    local _, receipts, popped = assert(node:txn(function(t)
      return { t:promote(queue, "later"), t:cancel(queue, doomed), t:cancel(queue, "none"), (t:promote(queue, "none")) }, t:pop(queue)
    end))
    assert.same({ { is_done = true }, { is_done = true }, { is_done = false }, { is_done = false } }, receipts)
    assert.same({ "first", "urgent", "second", 0 }, { popped, queue:pop(), queue:pop(), queue:counts().delayed })
  end)

  it("cancels a dead letter, and leaves that of another queue with the same id", function()
    for _, name in ipairs({ "pay", "mail" }) do
      local origin = node:queue(name, { attempts = 1, dead = "failed" })
      assert(origin:put({ name }, { id = "j" }) and origin:reserve():nack())
    end
    assert.same({ true, { is_done = true }, { "pay" } }, { node:txn(function(t)
      return t:cancel(node:queue("mail"), "j"), t:peek(node:queue("failed"))
    end) })
    assert.same({ 0, 1 }, { node:queue("mail"):counts().dead, node:queue("pay"):counts().dead })
  end)

  for _, by in ipairs({ "id", "number" }) do
    it("cancels a job by its " .. by .. " that becomes a dead letter between the body and the commit", function()
      local mail = node:queue("mail", { attempts = 1 })
      assert(mail:put("x", { id = "j" }))
      local job = assert(mail:reserve())
      local canceling = require("holt").go(function() -- The task begins while the nack is on its way.
        local _, receipt = assert(node:txn(function(t) return t:cancel(mail, job[by]) end, { optimistic = true, timeout = PATIENCE }))
        assert.is_true(receipt.is_done)
      end)
      assert(job:nack())
      assert(canceling:join())
      assert.equal(0, mail:counts().dead)
    end)
  end

  it("moves the end of a lease when it commits", function()
    assert(queue:put("x"))
    local job = assert(queue:reserve({ visibility = 600 }))
    local ends = job.ends
    assert.is_nil(node:txn(function(t)
      t:extend(job, 6000)
      t:abort("no")
    end))
    assert.equal(ends, job.ends)
    assert(node:txn(function(t) t:extend(job, 6000) end))
    assert.is_true(job.ends >= ends + 5400)
  end)

  it("guards a counter with a fence", function()
    local counter, old = node:counter("c"), assert(node:lock("a"))
    assert(old:close() and counter:set(1, { fence = assert(node:lock("a")).fence }))
    local _, err = node:txn(function(t)
      t:fence(counter, old.fence)
      t:add(counter)
    end)
    assert.same({ "fenced", 1 }, { err.code, counter:get() })
  end)

  it("reads, sets and adds to counters, after their initial number", function()
    local counter
    assert.same({ true, 13, 6 }, { node:txn(function(t)
      counter = node:counter("c", { initial = 10 })
      t:add(counter)
      t:add(counter, 2)
      local read = t:get(counter)
      t:set(counter, 7)
      t:add(counter, -1)
      return read, t:get(counter)
    end) })
    assert.equal(6, counter:get())
  end)

  it("adds to a counter without a conflict", function()
    local runs, tasks = 0, {}
    for i = 1, 20 do
      local at = i % 2 == 0 and node or other
      tasks[i] = require("holt").go(function()
        assert(at:txn(function(t)
          runs = runs + 1
          t:add(at:counter("c"), i)
          t:insert(at:map("m"), i, true)
        end, { timeout = PATIENCE }))
      end)
    end
    for _, task in ipairs(tasks) do
      assert(task:join())
    end
    assert.same({ 20, 210 }, { runs, node:counter("c"):get({ linearizable = true }) })
  end)

  it("writes nothing if a sum does not fit", function()
    for _, case in ipairs({ { math.maxinteger, 1 }, { math.mininteger, -1 } }) do
      assert(node:counter("c"):set(case[1]))
      local ok, err = node:txn(function(t)
        t:set(map, "a", 1)
        t:add(node:counter("c"), case[2])
      end)
      assert.same({ nil, "too_large", nil }, { ok, err.code, (map:get("a")) })
    end
  end)

  it("gives the same error for a sum that does not fit if it has read the counter, also if the body catches it", function()
    local counter = node:counter("c")
    assert(counter:set(math.maxinteger - 1))
    for _, body in ipairs({
      function(t) t:get(counter) t:add(counter, 2) end,
      function(t) t:add(counter, 2) pcall(t.get, t, counter) end,
      function(t) t:set(counter, 1) pcall(t.add, t, counter, math.maxinteger) end,
    }) do
      local ok, err = node:txn(function(t)
        t:set(map, "a", 1)
        body(t)
      end)
      assert.same({ nil, "too_large" }, { ok, err and err.code })
    end
    assert.same({ nil, math.maxinteger - 1 }, { map:get("a", { linearizable = true }), counter:get() })
  end)

  it("ends a body as it passes the size of a write, and writes nothing, also if the body catches that", function()
    local value = ("x"):rep(1 << 20)
    for _, call in ipairs({ function(f) f() end, pcall }) do
      local written = 0
      local ok, err = node:txn(function(t)
        call(function()
          for key = 1, 100 do
            t:set(map, key, value)
            written = key
          end
        end)
      end)
      assert.same({ nil, "too_large", nil }, { ok, err and err.code, (map:get(1, { linearizable = true })) })
      assert.is_true(written <= 7) -- A client knows only the largest limit that a member can have.
    end
  end)

  it("has a fence only where it names one", function()
    local old, new = assert(node:lock("a")).fence, assert(node:lock("b")).fence
    assert(node:txn(function(t)
      t:set(map, "a", 1)
      t:fence(queue, new)
    end, { fence = old }))
    assert(node:txn(function(t)
      t:set(map, "a", 2)
    end))
    assert.equal(2, map:get("a"))
  end)

  it("gives entries a ttl", function()
    local brief = node:map("brief", { ttl = 5000 })
    assert(node:txn(function(t)
      t:set(map, "set", 1, { ttl = 1000 })
      t:insert(map, "inserted", 1, { ttl = 3000 })
      t:set(brief, "usual", 1)
      t:set(brief, "kept", 1, { ttl = 0 })
    end))
    assert.near(1000, map:ttl_of("set"), 500)
    assert.near(3000, map:ttl_of("inserted"), 500)
    assert.near(5000, brief:ttl_of("usual"), 500)
    assert.is_nil(brief:ttl_of("kept"))
  end)

  it("writes nothing after an abort, also if the body catches it", function()
    for _, call in ipairs({ pcall, function(f, ...) f(...) end }) do
      for _, err in ipairs({ "sold out", { code = "contended", message = "mine" } }) do
        assert.same({ nil, err }, { node:txn(function(t)
          t:set(map, "a", 1)
          call(t.abort, t, err)
        end) })
      end
    end
    assert.is_nil(map:get("a", { linearizable = true }))
  end)

  it("reads first where Lua cannot wait, at a member", function()
    local member = cluster.members[1]
    assert(map:set("a", "b"))
    assert.same({ true, "b", 1 }, { member:txn(function(t)
      return ("a"):gsub(".", function(key)
        return t:get(member:map("m"), key)
      end)
    end) })
  end)

  it("that is optimistic needs no barrier to write, and answers from no older state", function()
    local core, barriers = require("holt.core"), 0
    local wait, ask = core.cluster_wait, core.client_ask
    finally(function()
      core.cluster_wait = wait
      core.client_ask = ask
    end)
    function core.client_ask(at, timeout, question, has_barrier, ...)
      barriers = barriers + (at == node and has_barrier and 1 or 0)
      return ask(at, timeout, question, has_barrier, ...)
    end
    function core.cluster_wait(at, what, ...)
      barriers = barriers + (at == node and what == "barrier" and 1 or 0)
      return wait(at, what, ...)
    end
    for expected, body in ipairs({
      function(t) t:get(map, "a") end,
      function(t) t:abort("no") end,
      function(t) assert(t:get(map, "a") and barriers == 3) t:set(map, "a", 2) end,
    }) do
      assert(node:txn(function(t) t:set(map, "a", 1) end, { optimistic = true }))
      assert.equal(expected - 1, barriers)
      node:txn(body, { optimistic = true })
      assert.equal(expected, barriers)
    end
    assert.equal(2, map:get("a"))
  end)

  it("sees what another node has just written, and makes no entry if it only reads", function()
    for i = 1, 20 do
      assert(other:map("m"):set("a", i))
      local _, t, value = assert(node:txn(function(t)
        return t, t:get(map, "a")
      end))
      assert.same({ i }, { value, t.revision })
    end
    assert(map:set("b", 1))
    for _ = 1, 50 do
      assert(node:txn(function(t)
        return t:get(map, "a"), t:size(queue)
      end))
    end
    assert(map:set("c", 1))
    assert.is_true(revision_of("c") - revision_of("b") < 25) -- the cluster makes a few entries of its own
  end)

  it("that only reads gets one state while others write its keys all the time", function()
    local log, is_over = other:map("m"), false
    local writers = {}
    for i = 1, 3 do
      writers[i] = require("holt").go(function()
        while not is_over do
          other:txn(function(t)
            local head = t:get(log, "head") or 0
            t:remove(log, head)
            t:set(log, head + 1, head + 1)
            t:set(log, "head", head + 1)
            t:set(other:map("copy"), "head", head + 1)
          end)
        end
      end)
    end
    nodes.wait_until(function()
      return map:get("head")
    end)
    for _ = 1, 5 do
      local _, head, copy, item = assert(node:txn(function(t)
        local head = t:get(map, "head")
        return head, t:get(node:map("copy"), "head"), t:get(map, head)
      end, { timeout = PATIENCE }))
      assert.same({ head, head }, { copy, item })
    end
    is_over = true
    for _, writer in ipairs(writers) do
      writer:join()
    end
  end)
end)

describe("a transaction of a client behind 40 ms", function()
  it("reads one state though each of its round trips is overtaken by writes", function()
    require("spec.helper.scenarios").passes([[
      holt = require "holt"
      node = holt.node { cluster = { members = 3 } }
      log, copy = node:map("log"), node:map("copy")
      if node.name == "n1" then
        holt.every(0.03, function()
          node:txn(function(t)
            local head = t:get(log, "head") or 0
            t:remove(log, head)
            t:set(log, head + 1, head + 1)
            t:set(log, "head", head + 1)
            t:set(copy, "head", head + 1)
          end)
        end)
      end]], { seeds = 1, clients = 1 }, function(s)
      s:run(3)
      s:delay(0.04, "c1")
      for key, most in pairs({ ["'head'"] = 2, head = 8 }) do -- the same keys in each run, or others
        local runs, head, a, b = s:eval("c1", ([[
          local runs = 0
          local _, head, a, b = assert(node:txn(function(t)
            runs = runs + 1
            local head = t:get(log, "head")
            return head, t:get(copy, "head"), t:get(log, %s)
          end))
          return runs, head, a, b]]):format(key))
        assert.same({ head, head, true }, { a, b, runs > 1 and runs <= most })
      end
    end)
  end)
end)
