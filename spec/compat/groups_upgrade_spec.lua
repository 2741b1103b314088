-- A journal's group whose members are of this release and of 0.4.0, which has no batches.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 2 } }
  log, times = assert(node:journal("j", { codec = "json" })), node:map("times")
  function write(from, to)
    for n = from, to do assert(log:emit("E", n, { holders = 1 })) end
  end
  function serve(batch)
    log:on("E", function(numbers, entries)
      assert(node:txn(function(t)
        for _, n in ipairs(batch and numbers or { numbers }) do t:set(times, n, (t:get(times, n) or 0) + 1) end
        t:ack(entries)
      end))
      calls = calls + (batch and #numbers or 1)
    end, { group = "g", batch = batch })
  end
]]

describe("the place of a group", function()
  releases.one("HOLT_0_4", "serves batches here and single entries at an older member in turn", function(OLD, NEW)
    local script = test.write("member.lua", SCRIPT)
    test.executable = OLD
    local old = test.run(script, { name = "old" })
    test.executable = NEW
    local new = test.run(script, { name = "new", connect = old })
    for turn = 1, 4 do
      local member = turn % 2 == 1 and new or old
      old:eval(("write(%d, %d) return true"):format(10 * turn - 9, 10 * turn - 5))
      new:eval(("write(%d, %d) return true"):format(10 * turn - 4, 10 * turn))
      member:eval(("calls = 0 serve(%s) return true"):format(member == new and "4" or ""))
      member:wait_for(("times:size() == %d and calls >= 10"):format(10 * turn))
      assert.equal(10, member:eval("log:off('E') return calls"))
    end
    assert.is_true(new:eval("node:barrier() for _, count in times:pairs() do assert(count == 1) end return true"))
  end)
end)
