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

  it("resumes from before a snapshot only if its map has not changed since", function()
    local script = test.write("node.lua", "node = require('holt').node { cluster = { members = 1, snapshot_threshold = 20 } }")
    local report = test.sim.run({ script = script, nodes = 1, seeds = 1 }, function(s)
      local since = s:eval("n1", [[
        for _, name in ipairs { "quiet", "changed", "cleared", "destroyed" } do assert(node:map(name):set("a", 1)) end
        local since = node:map("destroyed"):entry("a").revision
        assert(node:map("changed"):remove("a") and node:map("cleared"):clear() and node:destroy("destroyed"))
        for i = 1, 100 do assert(node:map("busy"):set("a", i)) end
        return since]])
      s:run(1)
      s:restart("n1")
      local outcomes = s:eval("n1", ([[
        assert(node:map("quiet"):set("b", 2))
        local outcomes = {}
        for _, name in ipairs { "quiet", "changed", "cleared", "destroyed" } do
          local ok, result = pcall(node:map(name):watch { since = %d, timeout = 0 })
          outcomes[name] = ok and (result and result.key or "no change") or result.code
        end
        return outcomes]]):format(since))
      assert.same({ quiet = "b", changed = "compacted", cleared = "compacted", destroyed = "compacted" }, outcomes)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)

  it("has only its key, and each clear", function()
    local map = cluster.start(1)[1]:map("stock")
    local keys = { "P1", "P10", "", 7, "7", false, { "hall", 2 } }
    local watches = {}
    for i, key in ipairs(keys) do
      assert(map:set(key, i))
    end
    for i, key in ipairs(keys) do
      watches[i] = map:watch({ key = key == 7 and 7.0 or key, resync = true, timeout = PATIENCE })
    end
    for i, key in ipairs(keys) do
      assert(map:set(key, -i))
    end
    assert(map:clear())
    for i, watch in ipairs(watches) do
      local first, second, third = watch(), watch(), watch()
      assert.same({ "insert", keys[i], i }, { first.type, first.key, first.value })
      assert.same({ "update", keys[i], -i }, { second.type, second.key, second.value })
      assert.equal("clear", third.type)
      watch:close()
    end
  end)

  it("takes no key with a prefix", function()
    local map = cluster.start(1)[1]:map("stock")
    assert.error_matches(function() map:watch({ key = "P1", prefix = "P" }) end, "give 'key' or 'prefix', not both")
    assert.error_matches(function() map:watch({ key = 0 / 0 }) end, "NaN")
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
