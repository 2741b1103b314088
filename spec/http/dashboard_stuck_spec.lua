-- What the dashboard offers for a stuck run. The errors are those that workers of release 0.6 store.
-- Tags: http
local actions = require("holt.monitor.pages.actions")
local lists = require("holt.util.lists")

local function offered(problem)
  return actions.of_run({ workflow = "invoice", id = "i-1", state = "stuck", error = "waits for code that fits: " .. problem,
    held_by = { kind = "code" }, steps = { { name = "render", kind = "step", ended = 1 } }, attempted = {} })
end

describe("the actions of a stuck run", function()
  it("say that it needs a worker of its higher version, and have no skip", function()
    local list = offered("w1: run 'i-1' needs version 2, and this node has 1")
    assert.same({ "Retry", "Signal", "Cancel run" }, lists.pluck(list, "label"))
    assert.matches("unless a worker has its version", list[1].effect)
  end)

  it("end with a skip of only the unknown step if its worker has died under other code", function()
    local list = offered("its worker has died under other code, and no guard shows which step it had begun; this code would go on with "
      .. "step 'charge'. Deploy the former code; or check the effect of that worker's step, and retry the run with --skip unknown")
    assert.same({ "Retry", "Signal", "Cancel run", "Skip a step" }, lists.pluck(list, "label"))
    assert.same({ "unknown" }, list[4].steps)
    assert.same({ run = "i-1", skip = "unknown" }, list[4].body)
  end)
end)
