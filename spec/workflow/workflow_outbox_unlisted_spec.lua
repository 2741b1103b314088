-- The waits of a workflow that the option `feeds` does not list. Each node has the outbox, and WORKER executes the runs.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  outbox = node:outbox(holt.postgres("postgres://db/shop", { timeout = 1 }))
  trial = node:workflow("trial", node.name == os.getenv("WORKER") and function(w, wait)
    return w:wait("notice", "quit", wait) or "charged"
  end or nil)]]

local s, db

local function scenario(name, worker, f)
  it(name, function()
    local options = { nodes = 1, clients = worker == "c1" and 1 or 0, seeds = 1, env = { WORKER = worker } }
    options.script = test.write("trial.lua", SCRIPT)
    test.sim(name, options, function(simulation)
      s = simulation
      db = s:stand_in("postgres://db")
      s:ready()
      s:run(2)
      f()
    end)
  end)
end

local function signal(workflow)
  db:commit(function(outbox) outbox:signal(workflow, "r", "quit") end)
end

-- The result of the run, or what holds it.
local function outcome_after(seconds)
  s:run(seconds)
  local run = s:eval("n1", "trial:get('r')")
  return run.result or run.held_by.kind
end

-- The node is down from before the deadline until after it.
local function outage(method, name, meanwhile)
  s:eval("n1", "assert(trial:start('r', { at = node:time() + 5 }))")
  s:run(1)
  s[method](s, name)
  if meanwhile then
    meanwhile()
  end
  s:run(20)
  s:restart(name)
  s:ready()
end

-- The run waits, the quota is used up, and the node crashes. The first row is a job that does not fit.
local function crash_at_full_quota()
  s:eval("n1", "assert(trial:start('r', { at = node:time() + 15 }))")
  s:run(1)
  assert.equal("full", s:eval("n1", [[
    assert(node:set_quota(256 << 10))
    local ballast = node:map("ballast")
    for _, size in ipairs { 20000, 1000, 1 } do
      repeat until not ballast:set(ballast:size(), ("x"):rep(size))
    end
    return select(2, ballast:set("more", ("x"):rep(100))).code]]))
  s:crash("n1")
  db:commit(function(outbox) outbox:put("mail", ("x"):rep(1000)) end)
end

local function outcome_after_restart()
  s:run(20)
  s:restart("n1")
  s:ready()
  return outcome_after(12)
end

local function release()
  s:eval("n1", "require('holt.outbox.state').release(node, 'main')")
end

-- The outbox starts anew and cannot get its lock, and a wait is due.
local function start_without_relay(ttl)
  s:eval("n1", [[
    outbox:close()
    lock = assert(node:lock("holt.outbox.main", { wait = 5 }))
    node:outbox(holt.postgres "postgres://db/shop", { ttl = ... })
    assert(trial:start("r", { timeout = 0 }))]], ttl)
end

describe("after a start, a wait of an unlisted workflow", function()
  scenario("takes the first signal, although the lock of the crashed relay has to expire", "n1", function()
    outage("crash", "n1", function() signal("trial") end)
    assert.equal("quit", outcome_after(9))
  end)

  scenario("times out once the relay has caught up", "n1", function()
    outage("stop", "n1")
    assert.equal("charged", outcome_after(2))
  end)

  scenario("times out at once if another node has relayed all along", "c1", function()
    outage("stop", "c1")
    assert.equal("charged", outcome_after(2))
  end)

  scenario("times out once the relay has failed", "n1", function()
    outage("stop", "n1", function() db:stop() end)
    assert.equal("charged", outcome_after(4))
  end)

  scenario("names the outbox while no relay works, and times out after twice the ttl", "n1", function()
    start_without_relay(3)
    assert.equal("outbox", outcome_after(5))
    assert.equal("charged", outcome_after(2))
  end)

  scenario("times out after a release, but not for one from before the start", "n1", function()
    release()
    s:run(1)
    start_without_relay(30)
    assert.equal("outbox", outcome_after(2))
    release()
    assert.equal("charged", outcome_after(2))
  end)

  scenario("takes the first signal at a full quota", "n1", function()
    crash_at_full_quota()
    signal("trial")
    assert.equal("quit", outcome_after_restart())
  end)

  scenario("times out at a full quota", "n1", function()
    crash_at_full_quota()
    assert.equal("charged", outcome_after_restart())
  end)

  scenario("is not deferred again by a reload", "n1", function()
    s:eval("n1", "holt.go(function() lock = node:lock('holt.outbox.main', { wait = 60, try = true }) end)")
    s:reload("n1")
    s:run(1)
    s:eval("n1", "assert(not outbox:status().is_relaying and trial:start('r', { timeout = 0 }))")
    assert.equal("charged", outcome_after(1))
  end)
end)

describe("a first signal that waits for its run", function()
  scenario("wins although the run starts after its deadline", "n1", function()
    signal("trial")
    s:run(40)
    s:eval("n1", "assert(trial:start('r', { at = node:time() - 30 }))")
    assert.equal("quit", outcome_after(1))
  end)

  scenario("does not make the outbox feed a workflow that no script defines", "n1", function()
    signal("trail")
    s:run(2)
    assert.matches("^waiting", db:outbox()[1].error)
    assert.same({}, s:eval("n1", "require('holt.outbox.state').list(node)[1].feeds"))
  end)
end)
