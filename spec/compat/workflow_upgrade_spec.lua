-- A script with a workflow is deployed while a member still runs release 0.2, which lacks operations that runs need.
-- Tags: release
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

describe("stuck runs at a member of the previous release", function()
  releases.one("HOLT_OLD", "are listed, retried and canceled by tenant from a new client", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = [[
      node = require("holt").node { request_timeout = 60, cluster = { members = 1 } }
      flow = node:workflow("bill", { attempts = 1 }, function(w)
        w:step("charge", function() return is_mended, "a bug" end)
        w:wait("paid")
      end)
      assert(node:ready(600))
      for _, id in ipairs { "a1", "a2", "b1", "c1" } do assert(flow:start(id, nil, { tenant = id:sub(1, 1), priority = 3 })) end]] }
    member:wait_for("flow:counts().stuck == 4")
    member:eval("is_mended = true")
    test.executable = new
    local client = test.start { name = "c", script = CLIENT .. " flow = node:workflow('bill')", connect = { member }, listen = false }
    client:wait_for("node:barrier(1)")
    assert.equal(2, client:eval("#assert(flow:page { tenant = 'a' }).runs"))
    assert.equal(2, client:eval("assert(flow:retry { tenant = 'a' })"))
    assert.equal(1, client:eval("assert(flow:cancel { tenant = 'b' })"))
    assert.is_true(client:eval("assert(flow:cancel('c1', { force = true }))"))
    member:wait_for("flow:counts().waiting == 2 and flow:get('b1').state == 'canceled' and flow:counts().stuck == 0")
    local run = client:eval("flow:get('a1')")
    assert.same({ "a", 3, "signal" }, { run.tenant, run.priority, run.held_by.kind })
  end)
end)

describe("a run whose job the previous release has purged", function()
  local script = [[
    node = require("holt").node { request_timeout = 60, cluster = { members = 1 } }
    flow = node:workflow("flow", function(w) w:wait("go") end)
    replies = node:queue("workflow.flow.replies")]]

  local function purge(member, remover)
    member:wait_for("replies and node:ready(1)")
    member:eval("assert(flow:start('r'))")
    member:wait_for("flow:counts().waiting == 1")
    remover:wait_for("node:barrier(1)")
    remover:eval("assert(node:queue('workflow.flow.jobs'):clear())")
    remover:stop()
  end

  local function await_stuck(member)
    member:wait_for("replies and node:ready(1)")
    member:wait_for("replies:promote('(search after a purge) 1') or flow:counts().stuck == 1")
    member:wait_for("flow:counts().stuck == 1")
  end

  releases.one("HOLT_OLD", "is stuck after the upgrade", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = script, flags = { "--data", test.folder() .. "/data" } }
    purge(member, member)
    test.executable = new
    member:restart()
    await_stuck(member)
  end)

  releases.one("HOLT_OLD", "is stuck if that was a client", function(old, new)
    test.executable = new
    local member = test.start { name = "m", script = script }
    test.executable = old
    purge(member, test.start { name = "c", script = CLIENT, connect = { member }, listen = false })
    await_stuck(member)
  end)
end)

describe("an import of runs", function()
  releases.one("HOLT_OLD", "leaves no job on which a worker of the previous release fails", function(old, new)
    test.executable = new
    local member = test.start { name = "m", script = 'node = require("holt").node { request_timeout = 60, cluster = { members = 1 } }' }
    member:wait_for("node:ready(1)")
    member:eval([[
      local flow = node:workflow("flow")
      assert(flow:start("r", nil, { delay = 9000 }))
      local entries = assert(flow.store.runs:export())
      assert(flow.store.runs:clear() and flow.store.runs:import(entries))
      replies = node:queue("workflow.flow.replies")
      assert(replies:promote("(search after a purge) 1"))]])
    test.executable = old
    test.start { name = "c", script = CLIENT .. " node:workflow('flow', function() end)", connect = { member }, listen = false }
    member:wait_for("#replies:page().jobs == replies:counts().failing")
    assert.equal(0, member:eval("replies:counts().failing"))
  end)
end)
