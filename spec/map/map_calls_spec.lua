-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

-- One member alone holds objects like three do: what is shown here is their meaning.
describe("a shared", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  describe("map", function()
    local map
    before_each(function()
      map = node:map("stock")
    end)

    it("sets a key and tells what was there", function()
      assert.same({ true }, { map:set("apple", 10) })
      assert.same({ true, 10 }, { map:set("apple", 11) })
      assert.equal(11, map:get("apple"))
      assert.is_nil(map:get("pear"))
    end)

    it("gives a linearizable read where it is asked for", function()
      map:set("apple", 1)
      assert.equal(1, map:get("apple", { linearizable = true }))
      assert.same({ apple = 1 }, map:get_all({ "apple", "pear" }, { linearizable = true }))
      assert.equal(1, map:size({ linearizable = true }))
    end)

    it("inserts only where nothing is, and tells what is", function()
      assert.same({ true }, { map:insert("apple", 1) })
      assert.same({ false, 1 }, { map:insert("apple", 2) })
      assert.equal(1, map:get("apple"))
    end)

    it("updates and removes under a condition, and always answers", function()
      map:set("job", "pending")
      assert.same({ false, "pending" }, { map:update_if("job", "running", "done") })
      assert.same({ true }, { map:update_if("job", "running", "pending") })
      assert.same({ false }, { map:update_if("other", 1, 1) })
      assert.same({ false, "running" }, { map:remove_if("job", "pending") })
      assert.same({ true }, { map:remove_if("job", "running") })
      assert.same({ false }, { map:remove_if("job", "running") })
    end)

    it("removes a key and gives what was there", function()
      map:set("apple", 10)
      assert.same({ true, 10 }, { map:remove("apple") })
      assert.same({ false }, { map:remove("apple") })
    end)

    it("keeps 0, false, the empty string and holt.null apart from nothing", function()
      for _, value in ipairs({ 0, false, "", holt.null }) do
        assert.is_true(map:set("k", value))
        assert.same({ false, value }, { map:insert("k", 1) })
        assert.same({ true }, { map:update_if("k", 1, value) })
        assert.same({ true, 1 }, { map:remove("k") })
      end
    end)

    it("counts whole floats as integers in keys, and tells 9 from 9.0 in values", function()
      map:set(1.0, 9)
      assert.equal(9, map:get(1))
      assert.same({ false, 9 }, { map:update_if(1, 10, 9.0) })
      assert.equal("integer", math.type((map:pairs()())))
    end)

    it("does in one step for many keys what it does for one", function()
      assert.same({ true, {} }, { map:set_all({ a = 1, b = 2 }) })
      assert.same({ true, { b = 2 } }, { map:set_all({ b = 3, c = 4 }) })
      assert.same({ false, { a = 1 } }, { map:insert_all({ a = 9, d = 5 }) })
      assert.same({ true }, { map:insert_all({ e = 6 }) })
      assert.same({ a = 1, d = 5 }, map:get_all({ "a", "d", "x" }))
      assert.same({ true, { a = 1, b = 3 } }, { map:remove_all({ "a", "b", "x" }) })
      assert.equal(3, map:size())
    end)

    it("splits a bulk write by bytes", function()
      local small = node:map("split", { max_batch_bytes = 100 })
      local values = {}
      for i = 1, 50 do
        values["key" .. i] = ("x"):rep(20)
      end
      local before = node:status().cluster.applied
      assert.is_true(small:set_all(values))
      assert.equal(50, small:size())
      assert.is_true(node:status().cluster.applied - before >= 10)
    end)

    it("loops over a view that does not change meanwhile", function()
      map:set_all({ a = 1, b = 2, c = 3 })
      local seen = {}
      for key, value in map:pairs() do
        seen[key] = value
        map:remove(key)
        map:set(key .. "2", 0)
      end
      assert.same({ a = 1, b = 2, c = 3 }, seen)
      local keys, values = {}, {}
      for key in map:keys() do
        keys[#keys + 1] = key
      end
      for value in map:values() do
        values[#values + 1] = value
      end
      assert.same({ "a2", "b2", "c2" }, keys)
      assert.same({ 0, 0, 0 }, values)
    end)

    it("tells its changes in order, after they were applied; a clear sends no remove", function()
      local told = cluster.record(map, { "insert", "update", "remove", "clear", "close" })
      map:set("a", 1)
      map:set("a", 2)
      map:remove("a")
      map:set("b", 3)
      map:clear()
      map:close()
      cluster.expect({ "insert a 1", "update a 1 2", "remove a 2", "insert b 3", "clear", "close" }, told)
    end)

    it("tells a handler set by once one time, and nothing after off", function()
      local count = 0
      local function f()
        count = count + 1
      end
      map:once("insert", f)
      map:set("a", 1)
      map:set("b", 1)
      map:on("update", f)
      assert.is_true(map:off("update", f))
      local told = cluster.record(map, { "remove" })
      map:set("a", 2)
      map:remove("b")
      cluster.expect({ "remove b 1" }, told)
      assert.equal(1, count)
    end)

    it("clears, and is empty then", function()
      map:set("a", 1)
      assert.is_false(map:is_empty())
      assert.is_true(map:clear())
      assert.is_true(map:is_empty())
      assert.equal(0, map:size())
    end)

    it("compares with `equal` at the caller, by revision", function()
      local loose = node:map("loose", {
        equal = function(a, b)
          return a.id == b.id
        end,
      })
      loose:set("x", { id = 1, note = "first" })
      assert.same({ false, { id = 1, note = "first" } }, { loose:update_if("x", { id = 3 }, { id = 2 }) })
      assert.same({ true }, { loose:update_if("x", { id = 2 }, { id = 1, note = "other" }) })
      assert.same({ true }, { loose:remove_if("x", { id = 2, more = true }) })
    end)

    it("compares decoded values where the codec is not canonical", function()
      local json = node:map("json", { codec = "json" })
      assert.is_true(json:set("x", { a = 1, b = { 2 } }))
      assert.same({ false, { a = 1, b = { 2 } } }, { json:update_if("x", {}, { a = 1 }) })
      assert.same({ true }, { json:update_if("x", { a = 2 }, { b = { 2 }, a = 1 }) })
      assert.same({ a = 2 }, json:get("x"))
    end)

    it("takes a codec of one's own for keys and values", function()
      local upper = { encode = string.upper, decode = string.lower, canonical = true }
      local own = node:map("own", { key_codec = upper, value_codec = { string.reverse, string.reverse } })
      assert.is_true(own:set("Key", "value"))
      assert.equal("value", own:get("kEY"))
      assert.same({ true }, { own:update_if("key", "new", "value") })
    end)

    it("exports all of it and imports it as one operation, silently unless asked", function()
      map:set_all({ a = "\0\255", b = { 1 } })
      local copy = map:export()
      assert.equal("map", copy.kind)
      assert.equal("stock", copy.name)
      map:clear()
      map:set("c", 1)
      local told = cluster.record(map, { "insert", "update" })
      local before = node:status().cluster.applied
      assert.is_true(map:import(copy))
      assert.equal(before + 1, node:status().cluster.applied)
      assert.same({ a = "\0\255", b = { 1 }, c = 1 }, map:get_all({ "a", "b", "c" }))
      assert.is_true(map:import({ kind = "map", entries = { { "z", 1 } } }, { events = true }))
      cluster.expect({ "insert z 1" }, told)
    end)

    it("has its initial entries in once it is ready, and overwrites none", function()
      map:set("a", 1)
      local second = node:map("stock", { initial = { a = 5, b = 6 } })
      assert.is_true(second:ready(PATIENCE))
      assert.is_true(second.existed)
      assert.same({ a = 1, b = 6 }, second:get_all({ "a", "b" }))
      assert.is_false(node:map("fresh", {}).existed)
    end)

    it("answers `closed` once its handle is closed, to calls under way too, and keeps the data", function()
      local lone = cluster.node({ name = "lone", cluster = { name = "lone", members = 2, election_timeout = 0.2 } })
      local waiting, jobs = lone:map("m"), lone:queue("q") -- nothing is done without the second one
      local pending = holt.go(function()
        return select(2, waiting:set("a", 2, { timeout = 60 }))
      end)
      local popping = holt.go(function()
        return select(2, jobs:pop({ timeout = 60 }))
      end)
      holt.sleep(0)
      waiting:close()
      jobs:close()
      assert.equal("closed", select(2, pending:join(PATIENCE)).code)
      assert.equal("closed", select(2, popping:join(PATIENCE)).code)
      map:set("a", 1)
      map:close()
      assert.is_true(map.closed)
      local _, err = map:get("a", { try = true })
      assert.equal("closed", err.code)
      assert.equal("closed", select(2, map:set("a", 1)).code)
      assert.equal("closed", select(2, map:ready()).code)
      assert.is_false(pcall(map.pairs, map))
      assert.equal(1, node:map("stock"):get("a"))
    end)
  end)
end)
