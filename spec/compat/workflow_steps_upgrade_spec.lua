-- Keys and undos in runs that a worker of release 0.3 has begun, or meets.
-- Tags: release
local carry = require("spec.helper.carry")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { request_timeout = 60, cluster = { members = 1 } }'
local CLIENT = 'node = require("holt").node { request_timeout = 60, cluster = { client = true } }'

-- Let this node work on the run "o" until it is stuck or has ended.
local function work(node, code)
  node:wait_for("node:barrier(1)")
  node:eval(code)
  node:eval("assert(orders:start('o', nil, { tenant = 'acme' }) or orders:retry('o'))")
  node:wait_for("orders:counts().running + orders:counts().waiting == 0")
  node:eval("orders:close()")
  return node:eval("orders:get('o')")
end

local function start_both(old, new)
  local member = test.start { name = "m", script = MEMBER }
  test.executable = old
  local released = test.start { name = "c", script = CLIENT, connect = { member }, listen = false }
  test.executable = new
  return member, released
end

describe("a run that the previous release has begun", function()
  releases.one("HOLT_OLD", "has its tenant, and one key for a step through a retry, an export and an import", function(old, new)
    local code = [[
      orders = node:workflow("orders", { attempts = 1 }, function(w)
        w:step("charge", function(step) return nil, step and w.tenant .. " " .. step.key or "no key" end)
      end)]]
    local member, released = start_both(old, new)
    assert.matches("no key", work(released, code).error)
    local first = work(member, code).error
    assert.matches("acme " .. ("%x"):rep(32), first)
    assert.equal(first, work(member, code).error)

    local other, file = carry.start("other"), test.folder() .. "/export"
    carry.must(carry.on(member, "export", "--output", file))
    carry.must(carry.on(other, "import", file, "--strict"))
    assert.equal(first, work(other, code).error)
  end)

  releases.one("HOLT_OLD", "is undone to its end, and that release does not repeat the transaction of an undo", function(old, new)
    local code = [[
      seats, credit = node:counter("seats"), node:counter("credit")
      orders = node:workflow("orders", { attempts = 1 }, function(w)
        w:undo("refund", function() %s end)
        w:undo("release", function() return seats:add(1) end)
        return nil, "sold out"
      end)]]
    local pay_back = "w:txn('pay back', function(t) t:add(credit, 30) end) "
    local member, released = start_both(old, new)
    assert.equal("stuck", work(released, code:format("return nil, 'away'")).state)
    assert.equal("stuck", work(member, code:format(pay_back .. "return nil, 'away'")).state)
    assert.equal("stuck", work(released, code:format("credit:add(30)")).state)
    assert.equal("failed", work(member, code:format(pay_back)).state)
    assert.same({ 1, 30 }, member:eval("{ seats:get(), (credit:get()) }"))
  end)
end)
