-- Two clients of one name at different members.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  function open_twin(address)
    twin = holt.node { name = "twin", connect = { address }, cluster = { client = true } }
    assert(twin:ready(60))
    assert(twin:counter("starts"):add(1))
  end
]]

local function simulate(f)
  test.sim("three members and two clients", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 2, seeds = 1 }, function(s)
    s:ready()
    s:eval("c1", "open_twin(...)", s:address("n1"))
    f(s)
  end)
end

local function count_warnings(s)
  local log = s:output("n1") .. s:output("n2") .. s:output("n3")
  return select(2, log:gsub("two clients are named 'twin'", ""))
end

describe("two clients of one name at different members", function()
  it("are both served, and the leader warns once", function()
    simulate(function(s)
      s:eval("c2", "open_twin(...)", s:address("n2"))
      for _, name in ipairs { "c1", "c2" } do
        s:eval(name, [[heard, shared = 0, 0
          twin:on("bell", function() heard = heard + 1 end)
          twin:on("bell", function() shared = shared + 1 end, { group = "porters" })]])
      end
      s:run(130)
      assert.equal(1, count_warnings(s))
      s:eval("n3", "for _ = 1, 20 do node:emit('bell') end")
      s:run(130)
      assert.equal(1, count_warnings(s))
      assert.same({ 20, 20 }, { s:eval("c1", "heard"), s:eval("c2", "heard") })
      assert.equal(20, s:eval("c1", "shared") + s:eval("c2", "shared"))
      assert.equal(2, s:eval("n3", "(node:counter('starts'):get())"))
      s:eval("c1", "lock = assert(twin:lock('door'))")
      assert.equal("locked", s:eval("c2", "select(2, twin:lock('door', { wait = 0, try = true })).code"))
    end)
  end)

  it("get no warning if the first has crashed #slow", function()
    simulate(function(s)
      s:run(55)
      s:crash("c1")
      s:eval("c2", "open_twin(...)", s:address("n2"))
      s:run(200)
      assert.equal(0, count_warnings(s))
    end)
  end)
end)
