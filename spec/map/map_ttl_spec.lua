-- Tags: asan
local cluster = require("spec.helper.cluster")
local virtual = require("spec.helper.virtual")

describe("entries of a map that end", function()
  cluster.guard(before_each, after_each)

  it("do so on every member, with an event, unless they are touched or written again", function()
    virtual(3, function(s, writer, _, listener)
      s:eval(listener, [[
        told = {}
        for _, event in ipairs { "expire", "remove" } do
          node:map("cache"):on(event, function(key, value) told[#told + 1] = ("%s %s %s"):format(event, key, value) end)
        end
        assert(node:barrier())]])
      assert.same({ true, false }, { s:eval(writer, [[
        here = node:map("cache", { ttl = 2 })
        assert(here:set("short", 1))
        assert(here:set("long", 2, { ttl = 60 }))
        assert(here:set("ever", 3, { ttl = 0 }))
        assert(node:txn(function(t) t:set(here, "by txn", 4) end))
        assert(here:set_all({ bulk = 5 }))
        assert(here:set("kept", 6))
        return here:touch("kept", 60), here:touch("absent")]]) })
      s:run(4)
      assert.same({ "expire bulk 5", "expire by txn 4", "expire short 1" }, s:eval(listener, "table.sort(told) return told"))
      assert.same({ 2, 3, 6 }, { s:eval(writer, "here:get('long'), here:get('ever'), here:get('kept')") })
      assert.near(56, s:eval(writer, "here:ttl_of('long')"), 2)
      assert.is_nil(s:eval(writer, "here:ttl_of('ever')"))
    end)
  end)
end)
