local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber((...)) or 3 } }
  stock = node:map "stock"
]]
local JOURNAL = [[
  node = require("holt").node {}
  log = node:journal "log"
]]

local function run(script, given, f)
  given.script, given.seeds = test.write("node.lua", script), given.seeds or 2
  return test.sim.run(given, f)
end

local function passes(...)
  local report = run(...)
  assert(not report.failure, report.failure and report.failure.text)
  return report
end

describe("a simulated disk", function()
  for what, case in pairs {
    ["a map"] = { script = MEMBER, write = "assert(stock:set('pear', 1, { timeout = 60 }))" },
    ["a journal"] = { script = JOURNAL, write = "assert(log:emit('fruit', 'pear'))" },
  } do
    it("delays the writes of " .. what .. " while it is slow, also after a restart", function()
      passes(case.script, { nodes = 1, args = { "1" } }, function(s)
        local function write_time()
          s:run(10)
          local began = s:now()
          s:eval("n1", case.write)
          return s:now() - began
        end
        s:slow_disk("n1", 0.2)
        assert.is_true(write_time() >= 0.2)
        s:restart("n1")
        assert.is_true(write_time() >= 0.2)
        s:heal_disk("n1")
        assert.is_true(write_time() < 0.1)
      end)
    end)

    it("holds a write of " .. what .. " while it hangs", function()
      passes(case.script, { nodes = 1, args = { "1" } }, function(s)
        s:run(2)
        s:hang_disk("n1")
        s:go("n1", "is_written = false " .. case.write .. " is_written = true")
        s:run(3)
        assert.is_false(s:eval("n1", "is_written"))
        s:heal_disk("n1")
        s:wait_until("the write ends", function() return s:eval("n1", "is_written") end, 5)
      end)
    end)
  end
end)

for _, kind in ipairs { "sim", "real" } do
  it(("test.%s sets a clock to 1970, and replaces a disk"):format(kind), function()
    test[kind]("alone", { script = test.write("node.lua", MEMBER), nodes = 1, args = { "1" }, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(stock:set('pear', 1))")
      s:set_clock("n1", 0)
      assert.equal("1970-01-01", s:eval("n1", "os.date('!%F')"))
      s:replace("n1")
      s:ready()
      assert.equal(0, s:eval("n1", "stock:size()"))
    end)
  end)
end
