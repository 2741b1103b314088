-- The last release has filled the quota with ended and unstarted runs, and goes on as a client of the upgraded member.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { request_timeout = 60, cluster = { members = 1, max_state_bytes = 256 << 10 } }'
local CLIENT = 'node = require("holt").node { request_timeout = 60, cluster = { client = true } }'
local WORKFLOW = [[
  charges = 0
  orders = node:workflow("orders", function(w)
    w:step("charge", function() charges = charges + 1 return ("x"):rep(2000) end)
    w:sleep("pause", 0.01)
    return "paid"
  end)
]]

describe("a state that is full of runs", function()
  releases.one("HOLT_OLD", "is trimmed after the upgrade, and drained by an old worker", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = MEMBER, flags = { "--data", test.folder() .. "/m" } }
    member:wait_for("node:barrier(1)")
    member:eval(WORKFLOW)
    local count = member:eval([[
      assert(orders:start("ended", ("x"):rep(60000)))
      assert(orders:result("ended", { wait = 60 }))
      assert(node:queue("workflow.orders.jobs"):pause())
      local count = 0
      while orders:start("o" .. count, ("x"):rep(1000)) do count = count + 1 end
      return count]])
    member:stop()
    test.executable = new
    member:restart()
    member:wait_for("node:barrier(1) and assert(node:workflow('orders'):get('ended')).is_trimmed")

    test.executable = old
    local worker = test.start { name = "c", script = CLIENT, connect = { member }, listen = false }
    worker:wait_for("node:barrier(1)")
    worker:eval(WORKFLOW .. "assert(node:queue('workflow.orders.jobs'):resume())")
    worker:wait_for("local counts = orders:counts() return counts.running + counts.waiting == 0")
    assert.equal(count, worker:eval("charges"))
    local ended = worker:eval("orders:get('ended')")
    assert.same({ "paid", {} }, { ended.result, ended.steps, ended.input })
  end)
end)
