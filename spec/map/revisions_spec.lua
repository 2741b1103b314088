-- Revisions for scripts: of a write, of an entry and of a page.
local cluster = require("spec.helper.cluster")
local holt = require("holt")

local REVISED = { with_revision = true }

describe("a map", function()
  cluster.guard(before_each, after_each)

  it("tells each of many writers of one key the revision that a watch shows for its value", function()
    local nodes = cluster.start(3)
    local watch <close> = nodes[1]:map("m"):watch({ timeout = 30 })
    local told, writers = {}, {}
    for i = 1, 30 do
      writers[i] = holt.go(function()
        told[i] = select(3, assert(nodes[i % 3 + 1]:map("m"):set("k", i, REVISED)))
      end)
    end
    for _, writer in ipairs(writers) do
      assert(writer:join())
    end
    for _ = 1, #writers do
      local change = watch()
      assert.equal(change.revision, told[change.value])
    end
  end)

  it("gives the revision of an insert and a remove, and of an entry", function()
    local map = cluster.start(1)[1]:map("m")
    local watch <close> = map:watch({ timeout = 30 })
    assert.is_nil(map:entry(false))
    local inserted = { map:insert(false, false, { with_revision = true, ttl = 600 }) }
    assert.same({ true, nil, watch().revision }, inserted)
    assert.same({ key = false, value = false, revision = inserted[3] }, map:entry(false, { linearizable = true }))
    assert.is_true(map:touch(false))
    local removed = { map:remove(false, REVISED) }
    assert.same({ true, false, watch().revision }, removed)
    assert.equal(1, select("#", map:set("k", 1, { with_revision = false })))
  end)

  it("gives pages in the order of the keys", function()
    local map, entries = cluster.start(1)[1]:map("m"), {}
    assert.same({}, map:page().entries)
    for i, key in ipairs({ 7, "a", "ab", "b" }) do
      entries[i] = { key = key, value = i, revision = select(3, map:set(key, i, REVISED)) }
    end
    local function page(opts)
      local found = assert(map:page(opts))
      assert.is_true(found.revision >= entries[4].revision)
      return { found.entries, found.has_more }
    end
    assert.same({ entries, false }, page())
    assert.same({ entries, false }, page({ limit = 4, linearizable = true }))
    assert.same({ {}, true }, page({ limit = 0 }))
    assert.same({ { entries[2] }, true }, page({ prefix = "a", limit = 1 }))
    assert.same({ { entries[3], entries[4] }, false }, page({ after = "a", limit = math.maxinteger }))
    map:close()
    assert.equal("closed", select(2, map:page({ try = true })).code)
  end)

  it("gives a large page of one moment while another node writes", function()
    local nodes, all, is_over = cluster.start(2), {}, false
    for i = 1, 100 do
      all[i] = ("x"):rep(1000)
    end
    assert(nodes[1]:map("m"):set_all(all))
    local writer = holt.go(function()
      repeat
        assert(nodes[2]:map("m"):set_all({ [1] = "first", [100] = "last" }))
      until is_over
    end)
    for _ = 1, 10 do
      local page = assert(nodes[1]:map("m"):page({ linearizable = true }))
      assert.equal(page.entries[1].revision, page.entries[100].revision)
      assert.is_true(page.entries[100].revision <= page.revision)
    end
    is_over = true
    assert(writer:join())
  end)
end)
