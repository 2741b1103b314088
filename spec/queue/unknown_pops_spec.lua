-- A pop is applied, and a cut keeps the answer from the client until the pop has failed with `unknown`.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  todo = node:queue "todo"
]]

local function after_unknown_pop(options, check)
  assert.is_nil(test.sim.run({ script = test.write("node.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("c1", "assert(todo:push({ id = 1 }, { id = 2 }))")
    s:delay(0.1, "c1")
    s:at(s:now() + 0.15, function() s:cut("c1") end)
    assert.equal("unknown", s:eval("c1", "err = select(2, todo:pop(...)) return err.code", options))
    assert.equal(1, s:eval("n1", "todo:size()"))
    check(s, function(code) return s:eval("c1", code) end)
  end).failure)
end

for name, options in pairs { ["a pop"] = { timeout = 1 }, ["a pop with a fence"] = { timeout = 1, fence = 1 } } do
  describe(name .. " that fails with unknown", function()
    it("leaves its item to the next pop, if the caller does not ask for the outcome", function()
      after_unknown_pop(options, function(s, eval)
        s:heal()
        assert.same({ { id = 1 }, { id = 2 } }, eval("return { todo:pop { timeout = 30 }, (todo:pop()) }"))
        assert.same({}, eval("return { err:outcome() }"))
      end)
    end)

    it("gives its item only to a caller who asks, also at the second attempt", function()
      after_unknown_pop(options, function(s, eval)
        assert.equal("unknown", eval("err = select(2, err:outcome(0.5)) return err.code"))
        s:heal()
        assert.same({ { id = 1 }, { id = 2 } }, eval("return { err:outcome(30), todo:pop(), (todo:pop()) }"))
      end)
    end)
  end)
end
