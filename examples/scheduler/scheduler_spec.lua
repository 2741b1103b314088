local shape = require "holt.topology"
local test = require "holt.test"

test.pedantic()

-- The times of the backups that have run.
local BACKUPS = [[
  function backups()
    local times = {}
    for key in node:map("history"):keys() do times[#times + 1] = tonumber(key:match("^backup@(%d+)")) end
    table.sort(times)
    return times
  end]]

describe("the scheduler example", function()
  it("misses no run while its nodes are started again one by one", function()
    local nodes = shape.mesh { "s1", "s2", "s3" }
    for _, node in ipairs(nodes) do
      node.options = { data = test.folder() .. "/" .. node.name }
    end
    nodes = test.up { script = "examples/scheduler/scheduler.lua", nodes = nodes }
    nodes.s1:wait_for("node:map('history'):size() > 0")
    for _, node in ipairs(nodes) do
      assert.equal(0, (node:stop()))
      node:restart()
      node:wait_for("node:ready { timeout = 1 }")
    end
    nodes.s1:eval(BACKUPS)
    nodes.s1:wait_for("#backups() > " .. nodes.s1:eval("#backups()") + 1) -- two that were planned since
    local times = nodes.s1:eval("backups()")
    for i = 2, #times do
      assert.equal(times[i - 1] + 1, times[i])
    end
  end)
end)
