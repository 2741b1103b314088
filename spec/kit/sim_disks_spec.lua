local test = require("holt.test")

local NODE = [[
  node = require("holt").node { cluster = { members = 1 } }
  stock, log = node:map "stock", assert(node:journal("log", { codec = "json" }))
  function write(fruit)
    assert(stock:set("fruit", fruit, { timeout = 30 }))
    assert(log:emit("Fruit", fruit))
  end
  function read()
    local fruits = { (stock:get("fruit", { linearizable = true, timeout = 30 })) }
    for entry in log:read { from = "start", filter = "Fruit" } do table.insert(fruits, entry.payload) end
    return fruits
  end
]]

local function options(data)
  return { script = test.write("node.lua", NODE), seeds = 1, nodes = { { name = "a" }, { name = "b" } }, data = data }
end

local function run(f, data)
  local report = test.sim.run(options(data), function(s)
    s:run(0.5)
    f(s)
  end)
  return report.failure and report.failure.text
end

describe("a copy of a disk", function()
  local function restore_twice(s)
    s:wait_until("the script has run", function() return s:eval("a", "read ~= nil") end)
    s:eval("a", "write 'pear'")
    s:pause("a")
    local copy = s:copy_disk("a")
    s:resume("a")
    for _ = 1, 2 do
      s:eval("a", "write 'fig'")
      assert.same({ "fig", "pear", "fig" }, s:eval("a", "read()"))
      s:restore_disk("a", copy)
      assert.equal("down", s:state("a"))
      s:restart("a")
      s:wait_until("the script has run", function() return s:eval("a", "read ~= nil") end)
      assert.same({ "pear", "pear" }, s:eval("a", "read()"))
    end
  end

  it("takes maps and journals back, each time that it is restored", function()
    assert.is_nil(run(restore_twice))
  end)

  it("does the same with real processes #slow", function()
    test.real("a restore", options(), restore_twice)
  end)

  it("can be put into another machine, where it replaces all files", function()
    assert.is_nil(run(function(s)
      s:eval("a", "write 'pear'")
      s:eval("b", "for _ = 1, 20 do write 'fig' end")
      s:restore_disk("b", s:copy_disk("a"))
      assert.equal(s:disk_usage("a"), s:disk_usage("b"))
    end))
  end)

  it("must come from s:copy_disk, and needs a data directory #slow", function()
    assert.matches("a copy that s:copy_disk has returned", run(function(s) s:restore_disk("a", { node = "a", time = 0 }) end))
    assert.matches("no data directories", run(function(s) s:copy_disk("a") end, false))
  end)
end)

describe("a disk with a limit", function()
  local FILL = [[
    local count, text = 0, ("x"):rep(10000)
    while true do
      local hash, err = log:emit("Fruit", text)
      if not hash then return count, err.code end
      count = count + 1
    end]]

  it("holds all directories of its node to that size, until the limit is removed", function()
    assert.is_nil(run(function(s)
      s:eval("a", "write 'pear'")
      local size = s:disk_usage("a") + 200000
      s:limit_disk("a", size)
      local count, code = s:eval("a", FILL)
      assert.equal("disk_full", code)
      assert.is_true(count > 0)
      assert.is_true(s:disk_usage("a") <= size)
      s:eval("b", "write 'fig'")
      s:limit_disk("a")
      s:run(10)
      s:eval("a", "write 'fig'")
    end))
  end)

  it("refuses a size that is none #slow", function()
    for _, size in ipairs({ 0, -1, "1MB", 0 / 0 }) do
      assert.matches("a size from 1 to 1e15 bytes", run(function(s) s:limit_disk("a", size) end))
    end
  end)
end)
