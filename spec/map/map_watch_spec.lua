-- Tags: asan
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

describe("a watch of a map", function()
  cluster.guard(before_each, after_each)

  it("tells each change in order, and goes on on another member where it stopped", function()
    local list = cluster.start(3)
    local map, told = list[1]:map("stock"), {}
    local watch = map:watch({ prefix = "a", timeout = PATIENCE })
    for i = 1, 5 do
      assert(map:set("a" .. i, i))
      assert(map:set("b" .. i, i))
    end
    for change in watch do
      told[#told + 1] = change.key
      if #told == 3 then
        break
      end
    end
    assert(map:remove("a1"))
    assert(list[2]:barrier())
    for change in list[2]:map("stock"):watch({ prefix = "a", since = watch.revision, timeout = PATIENCE }) do
      told[#told + 1] = change.type == "remove" and "-" .. change.key or change.key
      if #told == 6 then
        break
      end
    end
    assert.same({ "a1", "a2", "a3", "a4", "a5", "-a1" }, told)
  end)

  it("says what it misses where the changes are gone, or lists what there is", function()
    local node = cluster.start(1)[1]
    local map = node:map("stock")
    assert(map:set_all({ gone = 1, same = 1, changed = 1 }))
    local live = map:watch({ resync = true, timeout = 0.01 })
    local told = {}
    for change in live do
      told[#told + 1] = change.type .. " " .. change.key
    end
    table.sort(told)
    assert.same({ "insert changed", "insert gone", "insert same" }, told)
    local since = live.revision
    assert(map:remove("gone"))
    assert(map:set("changed", 2))
    for i = 1, 9 do
      local entries = {}
      for j = 1, 7500 do
        entries[("%d.%d"):format(i % 2, j)] = i
      end
      assert(map:set_all(entries))
    end
    local ok, err = pcall(map:watch({ since = since }))
    assert.is_false(ok)
    assert.equal("compacted", err.code)
    assert.is_true(err.revision > since)
    local types, count = {}, 0
    for change in map:watch({ since = since, resync = true, timeout = 0.01 }) do
      types[change.type], count = true, count + 1
    end
    assert.same({ reset = true, insert = true }, types)
    assert.equal(15003, count)
    told = {}
    for change in live do -- it knows what it has told
      if not change.key:find(".", 1, true) then
        told[#told + 1] = change.type .. " " .. change.key
      end
    end
    table.sort(told)
    assert.same({ "remove gone", "update changed" }, told)
  end)

  it("ends when the map is closed", function()
    local node = cluster.start(1)[1]
    local map = node:map("stock")
    local task = holt.go(function()
      return (map:watch())()
    end)
    test.wait_until("the watch waits", function() return task:status() == "waiting" end)
    map:close()
    assert.same({ true }, { task:join(PATIENCE) })
  end)
end)
