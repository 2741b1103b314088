-- A new replica whose neighbours have dropped different numbers of entries, on simulated nodes.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node {}
  truncated = 0
  function open(options)
    log = assert(node:journal("sales", options))
    log.events:on("truncated", function() truncated = truncated + 1 end)
  end
  function count()
    local found = 0
    for _ in log:read { from = "start", filter = "Sale" } do found = found + 1 end
    return found
  end
]]

---@param s table
local function sell(s)
  s:eval("short", "for _ = 1, 200 do assert(log:emit('Sale', 'tea')) holt.sleep(0.05) end", { timeout = 60 })
  s:run(30)
end

---The node "short" writes 200 entries, and keeps the last few. The node "new" has not opened the journal.
---@param options string? The options of the journal at the node "long", as Lua. Without them it is not opened there.
---@param scenario fun(s: table)
local function simulate(options, scenario)
  local nodes = {
    { name = "short" },
    { name = "long", connect = { "short" } },
    { name = "new", connect = { "short", "long" } },
  }
  test.sim("horizon", { script = test.write("holder.lua", SCRIPT), nodes = nodes, seeds = 1 }, function(s)
    s:run(5)
    if options then
      s:eval("long", "open " .. options)
    end
    s:eval("short", "open { keep = { entries = 10 } }")
    s:run(5)
    sell(s)
    assert.is_true(s:eval("short", "return count()") < 50)
    scenario(s)
  end)
end

---@param s table
---@param name string
---@return integer
local function count(s, name)
  return s:eval(name, "return count()")
end

---Open the journal at "new", so that "short" answers one second before "long".
---@param s table
local function open_while_long_is_slow(s)
  s:pause("long")
  s:eval("new", "open {}")
  s:run(1)
  s:resume("long")
  s:run(10)
end

describe("a new replica", function()
  it("gets from a slower neighbour what the faster one has dropped", function()
    simulate("{}", function(s)
      open_while_long_is_slow(s)
      assert.same({ 200, 0 }, { count(s, "new"), s:eval("new", "return truncated") })
      s:crash("long")
      s:eval("short", "assert(log:emit('Sale', 'tea'))")
      s:run(2)
      assert.equal(201, count(s, "new"))
    end)
  end)

  it("waits as long as the slower neighbour sends older entries #slow", function()
    simulate("{}", function(s)
      s:eval("long", "for _ = 1, 30 do assert(log:emit('Scan', ('x'):rep(100000))) end", { timeout = 60 })
      s:run(10)
      s:restart("short")
      s:run(10)
      s:eval("short", "open { keep = { entries = 10 } }")
      s:run(5)
      sell(s)
      s:delay(1, "new", "long")
      s:eval("new", "open {}")
      s:run(8)
      assert.is_true(count(s, "new") <= 200)
      s:run(120)
      assert.equal(400, count(s, "new"))
    end)
  end)

  it("begins at the lower of two horizons", function()
    simulate("{ keep = { entries = 100 } }", function(s)
      open_while_long_is_slow(s)
      assert.is_true(count(s, "long") < 200)
      assert.equal(count(s, "long"), count(s, "new"))
    end)
  end)

  it("does not wait long for a neighbour whose entries depend on those of the deferred one", function()
    local nodes = {
      { name = "short" },
      { name = "till", connect = { "short" } },
      { name = "long", connect = { "till" } },
      { name = "new", connect = { "short", "long" } },
    }
    test.sim("filter", { script = test.write("holder.lua", SCRIPT), nodes = nodes, seeds = 1 }, function(s)
      s:run(5)
      s:eval("till", "open {}")
      s:eval("short", "open { keep = { entries = 10 } }")
      s:eval("long", ("open { authors = { %q } }"):format(s:eval("till", "return log.id")))
      s:run(5)
      s:eval("short", "assert(log:emit('Other', 'tea'))")
      s:run(2)
      s:go("till", "for _ = 1, 200 do assert(log:emit('Sale', 'tea')) holt.sleep(0.5) end")
      s:run(60)
      s:delay(0.05, "new", "long")
      s:eval("new", "open {}")
      s:run(10)
      assert.is_true(count(s, "new") >= 10)
    end)
  end)

  it("confirms entries within the usual timeout, although a neighbour never opens the journal", function()
    simulate(nil, function(s)
      s:eval("new", "open {}")
      assert.is_true(s:eval("short", "return log:emit('Sale', 'tea', { holders = 1, timeout = 5 }) ~= nil"))
    end)
  end)

  for _, case in ipairs({ { name = "never opens the journal" }, { name = "only sends", options = "{ fetch = false }" } }) do
    it("begins at the horizon if the other neighbour " .. case.name, function()
      simulate(case.options, function(s)
        s:eval("new", "open {}")
        s:run(10)
        assert.same({ count(s, "short"), 1 }, { count(s, "new"), s:eval("new", "return truncated") })
      end)
    end)
  end

  it("begins at the horizon if the neighbour that has more stays silent", function()
    simulate("{}", function(s)
      s:pause("long")
      s:eval("new", "open {}")
      s:run(10)
      assert.equal(count(s, "short"), count(s, "new"))
    end)
  end)
end)
