-- Transactions, and conditions over the fields of a record.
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
      assert.matches("is a handle of node 'other', this transaction is one of 'n1'", tostring(err))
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
