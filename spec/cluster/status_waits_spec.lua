-- Waiting for a change of the cluster's status, on the virtual clock.
-- Tags: sample=2
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  core, status = require "holt.core", require "holt.cluster.status"
  node = holt.node { cluster = { members = 1 } }
  local clock = require "holt.cluster.clock"
  first = { looks = 0 }
  holt.go(function()
    first.state = status.wait_until(node, function()
      first.looks = first.looks + 1
      return clock.state(node) ~= "unknown" and "known"
    end)
  end)
  function never()
    looks = (looks or 0) + 1
    return false
  end]]

local function simulate(f)
  test.sim("waits", { script = test.write("waits.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:run(2)
    f(s)
  end)
end

for role, name in pairs({ member = "n1", client = "c1" }) do
  describe("a wait for the cluster's status at a " .. role, function()
    it("ends when the time becomes known", function()
      simulate(function(s)
        assert.equal("known", s:eval(name, "first.state"))
        assert.is_true(s:eval(name, "first.looks") <= 4)
      end)
    end)

    it("looks at its start and at its deadline, and never in between", function()
      simulate(function(s)
        assert.is_false(s:eval(name, "status.wait_until(node, never, core.now() + 5)"))
        assert.same({ 2, 0 }, { s:eval(name, "return looks, node.status_changed.count") })
      end)
    end)

    it("leaves nothing behind when it is canceled", function()
      simulate(function(s)
        s:eval(name, "task = holt.go(status.wait_until, node, never)")
        s:run(1)
        assert.equal(1, s:eval(name, "node.status_changed.count"))
        s:eval(name, "task:cancel()")
        s:run(1)
        assert.same({ 1, 0 }, { s:eval(name, "return looks, node.status_changed.count") })
      end)
    end)

    it("ends when the node closes", function()
      simulate(function(s)
        assert.same({ true, false, 0 }, { s:eval(name, [[
          local task = core.go_quiet(status.wait_until, node, never)
          holt.sleep(1)
          node:close()
          local has_ended, value = task:join(5)
          return has_ended, value, node.status_changed.count]]) })
      end)
    end)
  end)
end

describe("node:set_quota", function()
  it("returns at the moment when the quota is applied", function()
    simulate(function(s)
      assert.equal(0, s:eval("n1", [[
        local applied_at
        node.events:on("commit", function() applied_at = core.now() end)
        assert(node:set_quota(1 << 24))
        local returned_at = core.now()
        holt.sleep(0.1)
        return returned_at - applied_at]]))
    end)
  end)
end)
