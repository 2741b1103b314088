-- A script with a workflow is deployed while a member still runs release 0.2, which lacks operations that runs need.
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { request_timeout = 60, cluster = { members = 2 } }'
local CLIENT = 'node = require("holt").node { request_timeout = 60, cluster = { client = true } }'
local WORKFLOW = [[
  charges = 0
  orders = node:workflow("orders", { attempts = 2, backoff = 0.01 }, function(w)
    return w:step("charge", function()
      charges = charges + 1
      return charges > 1 and "paid" or nil, "the bank is away"
    end)
  end)
  assert(orders:start("o-1"))
]]

describe("a run of a workflow", function()
  for _, kind in ipairs { "member", "client" } do
    releases.one("HOLT_OLDER", ("waits at a %s until all members are upgraded, and repeats no step"):format(kind), function(old, new)
      test.executable = old
      local last = test.start { name = "last", script = MEMBER, options = { data = test.folder() .. "/last" } }
      test.executable = new
      local first = test.start { name = "first", script = MEMBER, connect = { last } }
      local worker = kind == "member" and first or test.start { name = "c", script = CLIENT, connect = { last }, listen = false }
      worker:wait_for("node:barrier(1)")
      worker:eval(WORKFLOW)
      test.wait_until("the worker has met the run", function()
        return worker:eval("charges") > 0 or worker:output():find("until all members are upgraded", 1, true)
      end)
      assert.equal(0, worker:eval("charges"))

      last:stop()
      last:restart()
      assert.equal("paid", worker:wait_for("orders:result('o-1') and select(2, orders:result('o-1'))"))
      assert.equal(2, worker:eval("charges"))
    end)
  end
end)
