-- The children and jobs of runs, beside release 0.3 and after it.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { cluster = { members = 1 } } '
local CLIENT = 'node = require("holt").node { cluster = { client = true } } '
local WORKERS = [[
  tries = 0
  node:workflow("double", function(_, n) return 2 * n end)
  node:queue("numbers"):work(function(n) return 2 * n end)
  node:queue("broken"):work(function() tries = tries + 1 return nil, "away" end)
]]
local PARENT = [[
  sum = node:counter("sum")
  local double, numbers, broken = node:workflow("double"), node:queue("numbers"), node:queue("broken")
  local opts = { limit = 2, collect = function(t, outcome) t:add(sum, outcome.result) end }
  flow = node:workflow("flow", function(w)
    w:each("children", double, { 1, 2, 3 }, opts)
    w:each("jobs", numbers, { 4, 5, 6 }, opts)
    return w:job("last", broken, 1, { attempts = 2, backoff = 0 })
  end)
]]
local LEFT = [[
  parcels = node:queue("parcels")
  child = node:workflow("child", function(w) w:wait("go") end)
  flow = node:workflow("flow", function(w)
    if w.id == "key" then
      return w:join(w:start("a", flow, nil, { key = "k" }))
    elseif w.id == "named" then
      w:join { a = w:start("a", child) }
    else
      w:job("ship", parcels, 1)
    end
    w:wait("go")
  end)
]]

local function pair(member_program, member_code, client_program, client_code)
  test.executable = member_program
  local member = test.start { name = "m", script = MEMBER .. member_code }
  test.executable = client_program
  local client = test.start { name = "c", script = CLIENT .. client_code, connect = { member }, listen = false }
  client:wait_for("node:barrier(1)")
  return member, client
end

describe("the branches of a run", function()
  releases.one("HOLT_OLD", "are done by old workers, with their own attempts", function(old, new)
    local member, client = pair(new, PARENT, old, WORKERS)
    member:eval("assert(flow:start('r'))")
    member:wait_for("flow:get('r').state == 'failed'")
    assert.same({ 42, 2 }, { member:eval("sum:get()"), (client:eval("tries")) })
  end)

  releases.one("HOLT_OLD", "work in an old cluster, or say that they need the upgrade", function(old, new)
    local member, client = pair(old, WORKERS, new, PARENT)
    client:eval("assert(flow:start('r'))")
    assert.matches("all members are upgraded", client:wait_for("flow:get('r').error"))
    assert.same({ 42, 0 }, { client:eval("sum:get()"), (member:eval("tries")) })
  end)

  releases.one("HOLT_OLD", "end rightly if the last release has begun them", function(old, new)
    test.executable = old
    local node = test.start { name = "a", script = MEMBER .. LEFT, flags = { "--data", test.folder() .. "/data" } }
    node:wait_for("flow and node:ready(1)")
    node:eval("flow:start('key', nil, { key = 'k' }) flow:start('named') flow:start('letter') parcels:reserve({ wait = 20 }):fail('away')")
    node:wait_for("flow:get('letter').steps[2] and flow:get('named').steps[2] and flow:counts().waiting == 4")
    node:stop()
    test.executable = new
    node:restart()
    node:wait_for("flow and node:ready(1)")
    node:eval("flow:cancel('key') flow:cancel('letter') flow:signal('named', 'go')")
    node:wait_for("flow:get('key').ended and flow:get('letter').ended and flow:counts().running == 0")
    assert.equal(0, node:eval("parcels:counts().dead"))
    node:eval("child:signal('flow/named/a', 'go')")
    node:wait_for("flow:get('named').state == 'done'")
  end)

  releases.one("HOLT_OLD", "keep the time-out of their join, which an old worker does not pass over", function(old, new)
    local flow = [[
      flow = node:workflow("flow", function(w)
        local _, why = w:join(w:start("a", node:workflow("child")), { timeout = 0 })
        w:wait("go")
        return why and why.code
      end)
    ]]
    local member, client = pair(new, flow, old, "")
    member:eval("assert(flow:start('r'))")
    member:wait_for("flow:get('r').steps[3]")
    member:eval("flow:close() child = node:workflow('child', function() end)")
    member:wait_for("flow:get('r').steps[1].ended")
    client:eval(flow .. "flow:signal('r', 'go')")
    member:wait_for("flow:get('r').state == 'stuck'")
    client:stop()
    member:eval(flow)
    assert.equal("timeout", member:wait_for("flow:get('r').result"))
  end)
end)
