-- Signals from an outbox near the deadline of a wait. The member n1 executes the runs, and the client c1 relays.
-- Tags: sample=2
local backups = require("spec.workflow.generated.ledger.backups")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber(os.getenv("MEMBERS")) } }
  function relay(name, poll)
    local db = holt.postgres(("postgres://%s/shop"):format(name), { timeout = 3 })
    return node:outbox(db, { name = name, feeds = { "trial" }, poll = poll })
  end
  if node.name == "c1" then
    outbox = relay("main", tonumber(os.getenv("POLL")))
  end
  trial = node:workflow("trial", node.name == os.getenv("WORKER") and function(w, input)
    if input.approval then
      w:wait("approval")
    end
    if input.lead then
      w:sleep("lead", input.lead)
    end
    if input.next then
      return w:again(input.next)
    end
    local at = input.period and w:step("deadline", function() return node:time() + input.period end) or input.at
    return w:wait("notice", "quit", { timeout = input.timeout, at = at }) or "charged"
  end or nil)]]

local s, db, other

local function scenario(name, given, f)
  it(name, function()
    local members = given.members or 1
    local env = { MEMBERS = tostring(members), POLL = given.poll or "0.5", WORKER = given.worker or "n1" }
    local options = { nodes = members, clients = given.worker and 2 or 1, seeds = 1, script = test.write("trial.lua", SCRIPT), env = env }
    test.sim(name, options, function(simulation)
      s, db, other = simulation, simulation:stand_in("postgres://main"), simulation:stand_in("postgres://other")
      s:ready()
      s:run(2)
      f()
    end)
  end)
end

local function start(id, input)
  db:commit(function(outbox) outbox:start("trial", id, input) end)
  s:run(0.5)
end

local function signal(id, name)
  db:commit(function(outbox) outbox:signal("trial", id, name or "quit") end)
end

local function get(id)
  return s:eval("n1", "trial:get(...)", id)
end

-- The results of these runs. An open run gives what holds it.
local function outcomes(...)
  local list = {}
  for i, id in ipairs { ... } do
    local run = get(id)
    list[i] = run.result or run.held_by.kind
  end
  return list
end

local function release(forgets)
  s:eval("n1", "require('holt.outbox.state').release(node, 'main', ...)", forgets)
  s:run(0.5)
end

local function back_up()
  local backup = s:eval("n1", backups.TAKE)
  return function()
    assert(s:eval("n1", backups.RESTORE, backup))
    s:stop("c1")
    s:restart("n1")
  end
end

local function relay_again()
  s:restart("c1")
  s:run(12)
end

-- The relay numbers the next row, and gets no further.
local function freeze_after_numbering()
  s:eval("c1", "require('holt.outbox.signal_times').settle = function(_, rows) return rows[1] and holt.sleep(100) end")
end

describe("a wait that an outbox feeds", function()
  for where, worker in pairs { ["a member"] = false, ["a client"] = "c2" } do
    scenario("takes what was written in time while the relay was away, at " .. where, { worker = worker or nil }, function()
      start("early", { timeout = 5 })
      start("fixed", { at = s:eval("n1", "node:time()") + 5 })
      start("late", { timeout = 5 })
      start("poll", { lead = 5, timeout = 0 })
      s:stop("c1")
      signal("early")
      signal("fixed")
      signal("poll")
      s:run(7)
      signal("late")
      local hold = get("early").held_by
      assert.same({ "outbox", "main", "notice" }, { hold.kind, hold.target, hold.step })
      local lines = require("holt.cli.lib.workflows.runs").describe(get("early"))
      assert.matches("holt outbox release main", lines[#lines], 1, true)
      relay_again()
      assert.same({ "quit", "quit", "quit", "charged" }, outcomes("early", "fixed", "poll", "late"))
    end)
  end

  scenario("wakes the relay, which writes nothing while it is not asked", { poll = "3600" }, function()
    local REVISIONS = "require('holt.outbox.state').map(node):entry('state:main').revision, trial.store.runs:entry('relays:').revision"
    start("r", { timeout = 100 })
    local before = { s:eval("n1", REVISIONS) }
    s:run(99)
    assert.same(before, { s:eval("n1", REVISIONS) })
    s:run(1)
    assert.same({ "charged" }, outcomes("r"))
  end)

  scenario("asks an absent relay at most four times in a minute", {}, function()
    start("r", { timeout = 2 })
    s:stop("c1")
    s:eval("n1", [[
      asks = 0
      holt.go(function()
        for _ in trial.store.runs:watch { prefix = "ask:" } do asks = asks + 1 end
      end)]])
    s:run(63)
    assert.same({ "outbox" }, outcomes("r"))
    assert.is_true(s:eval("n1", "asks >= 1 and asks <= 4"))
  end)

  scenario("waits for the relay through a loss of the quorum #slow", { members = 3 }, function()
    start("r", { timeout = 2 })
    s:stop("c1")
    signal("r")
    s:run(5)
    s:crash("n2")
    s:crash("n3")
    s:run(90)
    s:restart("n2")
    s:run(15)
    assert.same({ "outbox" }, outcomes("r"))
    relay_again()
    assert.same({ "quit" }, outcomes("r"))
  end)

  scenario("waits for the relay, or for a release", {}, function()
    start("first", { timeout = 2 })
    start("second", { timeout = 100 })
    start("third", { timeout = 110 })
    db:stop()
    s:run(90)
    assert.same({ "outbox" }, outcomes("first"))
    release()
    s:run(10)
    assert.same({ "charged", "outbox" }, outcomes("first", "second"))
    s:stop("c1")
    release(true)
    s:run(10)
    assert.same({ "charged", "charged" }, outcomes("second", "third"))
  end)

  for where, worker in pairs { ["a member"] = "n1", ["a client"] = "c2" } do
    scenario("does not wait for an outbox whose state is destroyed, at " .. where, { worker = worker }, function()
      start("r", { timeout = 2 })
      s:stop("c1")
      s:run(5)
      assert.same({ "outbox" }, outcomes("r"))
      s:eval("n1", "assert(node:object('holt.outbox'):destroy())")
      s:run(30)
      assert.same({ "charged" }, outcomes("r"))
    end)
  end

  scenario("asks each of several outboxes", {}, function()
    s:eval("n1", "other = relay('other')")
    start("r", { timeout = 3 })
    s:eval("n1", "other:close()")
    other:commit(function(outbox) outbox:signal("trial", "r", "quit") end)
    s:run(6)
    assert.equal("other", get("r").held_by.target)
    s:eval("n1", "other = relay('other')")
    s:run(2)
    assert.same({ "quit" }, outcomes("r"))
  end)

  scenario("names the outbox that it waits for, although it has a late signal", {}, function()
    start("r", { timeout = 2 })
    s:stop("c1")
    s:run(3)
    s:eval("n1", "assert(trial:signal('r', 'quit'))")
    s:run(1)
    assert.same({ "outbox" }, outcomes("r"))
  end)

  scenario("takes a signal that has waited for a script to start the run", {}, function()
    signal("r")
    s:run(40)
    s:eval("n1", "assert(trial:start('r', { timeout = 0 }))")
    s:run(1)
    assert.same({ "quit" }, outcomes("r"))
  end)

  scenario("takes a timely signal if its run starts after the deadline, and after an answer to another wait", {}, function()
    signal("r")
    local deadline = s:eval("n1", "node:time()") + 5
    s:run(40)
    start("other", { timeout = 0 })
    s:eval("n1", "assert(trial:start('r', { at = ... }))", deadline)
    s:run(1)
    assert.same({ "charged", "quit" }, outcomes("other", "r"))
  end)

  scenario("needs no second release if its run starts after one that has covered its deadline", {}, function()
    local deadline = s:eval("n1", "node:time()")
    s:stop("c1")
    s:run(1)
    release()
    s:eval("n1", "assert(trial:start('r', { at = ... }))", deadline)
    s:run(1)
    assert.same({ "charged" }, outcomes("r"))
  end)

  scenario("does not take a late signal that a delayed statement of the relay has found", {}, function()
    start("r", { timeout = 2 })
    s:cut("c1", db)
    s:run(2)
    signal("r")
    s:heal("c1", db)
    s:run(5)
    assert.same({ "charged" }, outcomes("r"))
  end)

  scenario("does not count a signal from before a read that lacked it", {}, function()
    start("r", { timeout = 2 })
    s:eval("n1", "assert(trial:pause())")
    db:commit(function(outbox)
      outbox:signal("trial", "r", "quit")
      s:run(4)
    end)
    s:run(1)
    s:eval("n1", "assert(trial:resume())")
    s:run(1)
    assert.same({ "charged" }, outcomes("r"))
  end)
end)

describe("a jump of the database's clock", function()
  local outboxes = require("holt.test.sim.outside.postgres_outbox")
  local new, offset = outboxes.new, 0

  before_each(function()
    function outboxes.new(service)
      offset = 0 -- A seed may run twice.
      local outbox = new(service)
      local now = outbox.now
      outbox.now = function() return now(outbox) + offset end
      return outbox
    end
  end)

  after_each(function() outboxes.new = new end)

  for _, jump in ipairs { -3600, 3600 } do
    scenario(("by %d s is logged once, and does not affect later signals"):format(jump), {}, function()
      start("after", { timeout = 10 })
      start("open", { timeout = 60 })
      s:stop("c1")
      s:run(20)
      offset = jump
      signal("after")
      signal("open")
      relay_again()
      assert.same({ "charged", "quit" }, outcomes("after", "open"))
      assert.matches(("clock has jumped by %+d s"):format(jump), s:output("c1"), 1, true)
      s:stop("c1")
      relay_again()
      assert.equal(1, (select(2, s:output("c1"):gsub("clock has jumped", ""))))
    end)
  end

  scenario("that was undone before the relay saw it is logged for a signal from the future", {}, function()
    start("r", { timeout = 60 })
    s:stop("c1")
    offset = 3600
    signal("r")
    offset = 0
    relay_again()
    assert.matches("dated in the future[^\n]*run 'r'", s:output("c1"))
  end)

  scenario("looks like a correction of the cluster's time, after which a timely signal still wins", {}, function()
    s:skew("n1", 60)
    s:run(15)
    start("other", { timeout = 0 })
    local deadline = s:eval("n1", "node:time()") + 15
    s:stop("c1")
    s:skew("n1", 0)
    s:run(15)
    s:eval("n1", "assert(trial:start('r', { at = ... }))", deadline)
    s:run(15)
    signal("r")
    s:run(100)
    relay_again()
    assert.same({ "quit" }, outcomes("r"))
  end)

  scenario("after a slow drift does not let a late signal win", {}, function()
    start("r", { timeout = 40 })
    for _ = 1, 15 do
      offset = offset - 2
      s:run(2)
    end
    assert.not_matches("clock", s:output("c1"))
    s:stop("c1")
    s:run(20)
    signal("r")
    offset = -3600
    relay_again()
    assert.same({ "charged" }, outcomes("r"))
  end)

  scenario("is logged even if a delayed statement hides it", {}, function()
    s:eval("c1", [[
      local query = outbox.db.query
      function outbox.db.query(...)
        outbox.db.query = query
        holt.sleep(20)
        return query(...)
      end]])
    s:run(5)
    offset = -10
    s:run(30)
    assert.matches("the database's clock has jumped by %-10 s", s:output("c1"))
  end)

  scenario("is not inferred from a statement that was delayed", {}, function()
    start("r", { timeout = 60 })
    s:cut("c1", db)
    s:run(20)
    signal("r")
    s:heal("c1", db)
    s:run(20)
    assert.same({ "quit" }, outcomes("r"))
    assert.not_matches("clock", s:output("c1"))
  end)
end)

describe("the log of the relay", function()
  scenario("does not name a delayed signal that the waits have waited for", {}, function()
    start("r", { timeout = 2 })
    s:stop("c1")
    signal("r")
    s:run(10)
    relay_again()
    assert.same({ "quit" }, outcomes("r"))
    assert.not_matches("were relayed up to", s:output("c1"))
  end)

  scenario("names a delayed signal if waits went on without the relay, and none that was written after that", {}, function()
    start("passed", { timeout = 2 })
    start("later", { timeout = 60 })
    s:stop("c1")
    signal("passed")
    s:run(5)
    release()
    signal("later")
    s:run(5)
    relay_again()
    assert.matches("1 signal%(s%) were relayed up to[^\n]*trial/passed", s:output("c1"))
  end)

  scenario("names a signal to an ended run", {}, function()
    start("r", { timeout = 0 })
    s:run(2)
    signal("r")
    s:run(2)
    assert.matches("signal 'quit' has no effect, because run 'r' of workflow 'trial' has ended", s:output("c1"))
    assert.is_nil(db:outbox()[2].error)
  end)

  scenario("names a start whose id is taken by a run with another input, and no repeated start", {}, function()
    local inputs = { open = { timeout = 60, lead = 1 }, ended = { timeout = 0 }, split = { timeout = 60, text = ("x"):rep(5000) },
      again = { next = { timeout = 60 } } }
    for _ = 1, 2 do
      for id, input in pairs(inputs) do
        start(id, input)
      end
      s:run(2)
    end
    assert.not_matches("another input", s:output("c1"))
    for _, id in ipairs { "open", "ended", "split" } do
      start(id, { timeout = 7 })
      assert.matches(("run '%s' of workflow 'trial' exists with another input"):format(id), s:output("c1"))
    end
  end)
end)

describe("after a restore, a repeated signal", function()
  -- The backup lacks the waits. They time out before their signals are written.
  local function repeat_late_signals(...)
    local restore = back_up()
    for _, id in ipairs { ... } do
      start(id, { timeout = 3 })
    end
    s:run(5)
    for _, id in ipairs { ... } do
      signal(id)
    end
    s:run(1)
    restore()
  end

  scenario("that may have been late makes its run stuck, until a retry takes it or a skip times out", {}, function()
    repeat_late_signals("taken", "skipped")
    relay_again()
    assert.same({ "stuck", "stuck" }, outcomes("taken", "skipped"))
    assert.matches("the signal 'quit' may have been too late for the wait 'notice'", get("taken").error, 1, true)
    s:eval("n1", "assert(trial:retry('taken')) assert(trial:retry('skipped', { skip = 'notice' }))")
    s:run(1)
    assert.same({ "quit", "charged" }, outcomes("taken", "skipped"))
  end)

  scenario("that may have been late is not taken by the skip of another record", {}, function()
    local restore = back_up()
    start("r", { lead = 0.1, timeout = 1 })
    s:run(3)
    signal("r")
    s:run(1)
    restore()
    relay_again()
    assert.same({ "stuck" }, outcomes("r"))
    assert.matches("is stuck at the wait 'notice'", s:eval("n1", "select(2, trial:retry('r', { skip = 'lead' })).message"), 1, true)
    s:run(1)
    assert.same({ "stuck" }, outcomes("r"))
  end)

  scenario("is doubted even if an operator has lifted the hold", {}, function()
    repeat_late_signals("r")
    s:run(2)
    release()
    relay_again()
    assert.same({ "stuck" }, outcomes("r"))
  end)

  scenario("is in time if the earlier sleeps, waits and rounds of its run prove that", {}, function()
    local restore = back_up()
    start("slept", { lead = 6, timeout = 3 })
    start("approved", { approval = true, timeout = 3 })
    start("again", { lead = 6, next = { timeout = 3 } })
    start("late", { lead = 1, next = { timeout = 3 } })
    s:run(4)
    signal("approved", "approval")
    s:run(1.5)
    for _, id in ipairs { "slept", "approved", "again", "late" } do
      signal(id)
    end
    s:run(1)
    assert.same({ "quit", "quit", "quit", "charged" }, outcomes("slept", "approved", "again", "late"))
    restore()
    relay_again()
    s:run(6)
    assert.same({ "quit", "quit", "quit", "stuck" }, outcomes("slept", "approved", "again", "late"))
  end)

  scenario("may have been late for a deadline that a repeated step computes", {}, function()
    local restore = back_up()
    start("late", { period = 3 })
    start("timely", { period = 60 })
    s:run(4)
    signal("late")
    signal("timely")
    s:run(1)
    assert.same({ "charged", "quit" }, outcomes("late", "timely"))
    restore()
    relay_again()
    assert.same({ "stuck", "quit" }, outcomes("late", "timely"))
  end)

  scenario("stays late if a delayed statement has numbered it, and its relay has died then", {}, function()
    start("r", { timeout = 2 })
    local restore = back_up()
    freeze_after_numbering()
    s:cut("c1", db)
    s:run(2)
    signal("r")
    s:heal("c1", db)
    s:wait_until("the signal has a number", function() return db:outbox()[2].number end)
    s:crash("c1")
    restore()
    relay_again()
    assert.same({ "charged" }, outcomes("r"))
  end)

  scenario("is not doubted after a restart, although the first relay has died while it caught up", {}, function()
    s:eval("n1", "assert(trial:pause())")
    start("r", { timeout = 1 })
    s:stop("c1")
    s:stop("n1")
    s:run(5)
    signal("r")
    s:restart("c1")
    freeze_after_numbering()
    s:restart("n1")
    s:wait_until("the signal has a number", function() return db:outbox()[2].number end)
    s:crash("c1")
    relay_again()
    s:eval("n1", "assert(trial:resume())")
    s:run(1)
    assert.same({ "quit" }, outcomes("r"))
  end)

  scenario("is not doubted after a restart that has restored nothing", {}, function()
    s:eval("n1", "assert(trial:pause())")
    start("r", { timeout = 1 })
    s:stop("c1")
    s:stop("n1")
    s:run(5)
    signal("r")
    s:restart("n1")
    relay_again()
    s:eval("n1", "assert(trial:resume())")
    s:run(1)
    assert.same({ "quit" }, outcomes("r"))
  end)
end)

describe("after a restore, a new signal", function()
  scenario("makes a run stuck whose wait may have timed out before the restore, and no other", {}, function()
    start("timed out", { lead = 2, timeout = 30 })
    start("waiting", { lead = 2, timeout = 60 })
    local restore = back_up()
    s:run(35)
    assert.same({ "charged", "signal" }, outcomes("timed out", "waiting"))
    restore()
    relay_again()
    start("new", { timeout = 10 })
    for _, id in ipairs { "timed out", "waiting", "new" } do
      signal(id)
    end
    s:run(1)
    assert.same({ "stuck", "quit", "quit" }, outcomes("timed out", "waiting", "new"))
  end)

  scenario("for a run that a script starts again comes after one warning, which a mere restart does not give", {}, function()
    local function warnings()
      return select(2, s:output("c1"):gsub("waits may have timed out since its backup", ""))
    end
    local restore = back_up()
    s:eval("n1", "assert(trial:start('r', { timeout = 3 }))")
    s:run(5)
    s:stop("c1")
    s:restart("n1")
    relay_again()
    assert.same({ "charged", 0 }, { outcomes("r")[1], warnings() })
    restore()
    relay_again()
    s:eval("n1", "assert(trial:start('r', { timeout = 3 }))")
    signal("r")
    s:run(1)
    assert.same({ "quit", 1 }, { outcomes("r")[1], warnings() })
  end)

  scenario("comes after a warning if the schema stores no answers, as that of release 0.5", {}, function()
    local restore = back_up()
    start("r", { timeout = 60 })
    restore()
    s:restart("c1")
    s:eval("c1", [[local query = outbox.db.query
      function outbox.db.query(self, statement, ...)
        if statement == require("holt.outbox.sql").ANSWERED then return { {} } end
        return query(self, statement, ...)
      end]])
    s:run(12)
    assert.matches("The outbox has the schema of release 0.5", s:output("c1"), 1, true)
  end)

  scenario("is doubted if its slow transaction has missed a timeout, and its relay has died just after numbering it", {}, function()
    local restore = back_up()
    start("r", { timeout = 2 })
    db:commit(function(outbox)
      outbox:signal("trial", "r", "quit")
      s:run(3)
      freeze_after_numbering()
    end)
    s:run(1)
    s:crash("c1")
    assert.same({ "charged", 2 }, { outcomes("r")[1], db:outbox()[2].number })
    restore()
    relay_again()
    assert.same({ "stuck" }, outcomes("r"))
  end)

  scenario("stays late if its transaction has lasted from before the timeout until the restore", {}, function()
    start("r", { timeout = 2 })
    local restore = back_up()
    db:commit(function(outbox)
      outbox:signal("trial", "r", "quit")
      s:run(3)
      restore()
    end)
    relay_again()
    assert.same({ "charged" }, outcomes("r"))
  end)
end)
