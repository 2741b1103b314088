-- What the error `unknown` says of `err:outcome`. The cluster keeps no answer beyond 1 MiB for a write that is sent again.
local test = require("holt.test")

local SCRIPT = [[
holt = require "holt"
node = holt.node { cluster = { members = 1 } }
queue = node:queue("q")
]]

-- The client pops an item of this size, and gets nothing from its member until it reconnects two seconds later.
local function pop_without_answer(bytes, timeout, check)
  test.sim("a lost answer", { script = test.write("node.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("c1", ("assert(queue:put(('x'):rep(%d)))"):format(bytes))
    s:cut("n1", "c1", { one_way = true })
    s:go("c1", ("_, err = queue:pop { timeout = %d }"):format(timeout))
    s:run(2)
    s:drop("n1", "c1")
    s:heal()
    s:run(10)
    assert.equal("unknown", s:eval("c1", "err.code"))
    check(s, s:eval("c1", "err.message"))
  end)
end

describe("the error unknown", function()
  it("names err:outcome while that can find the answer", function()
    pop_without_answer(10, 1, function(s, message)
      assert.matches("err:outcome", message)
      assert.equal(10, s:eval("c1", "#err:outcome()"))
    end)
  end)

  it("says that the answer is lost once the cluster has forgotten it", function()
    pop_without_answer(2 << 20, 60, function(s, message)
      assert.not_matches("err:outcome", message)
      assert.matches("its answer is lost", message)
      assert.equal("not_found", s:eval("c1", "select(2, err:outcome()).code"))
    end)
  end)
end)
