-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")

describe("a counter", function()
  cluster.guard(before_each, after_each)

  it("has one sum for all members, and refuses what would not fit", function()
    local list = cluster.start(3)
    local tasks = {}
    for i, node in ipairs(list) do
      tasks[i] = holt.go(function()
        for _ = 1, 20 do
          assert(node:counter("hits"):add(i))
        end
      end)
    end
    for _, task in ipairs(tasks) do
      assert(task:join())
    end
    local hits = list[2]:counter("hits")
    assert.equal(120, hits:get({ linearizable = true }))
    assert.equal(120, hits:set(math.maxinteger))
    assert.equal("too_large", select(2, hits:add(1)).code)
    assert.equal(math.maxinteger, hits:get())
  end)

  it("tells the sum of each change, also of changes that are applied together", function()
    local node = cluster.start(1)[1]
    local hits = node:counter("hits")
    local told = cluster.record(hits, { "update" })
    assert(hits:add(1))
    assert(node:txn(function(t)
      t:set(hits, 10)
      t:add(hits, -15)
    end))
    assert(hits:set(math.mininteger))
    cluster.expect({ "update 1", "update 10", "update -5", "update " .. math.mininteger }, told)
  end)

  it("takes false for no options, as a queue and its jobs do", function()
    local node = cluster.start(1)[1]
    local queue = node:queue("q")
    assert.equal(2, node:counter("hits"):add(2, false))
    assert(queue:put("x"))
    assert.is_true(assert(queue:reserve()):extend(60, false))
    assert.is_true(queue:pause(false))
  end)
end)
