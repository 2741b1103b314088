local backoff = require("holt.util.backoff")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local semaphore = require("holt.util.semaphore")
local test = require("holt.test")
local wait_queue = require("holt.util.wait_queue")

local PATIENCE = require("holt.test.waiting").timeout

-- Start a task, and return it once it waits.
local function parked(f, ...)
  local task = core.go_quiet(f, ...)
  test.wait_until("the task waits", function() return task:status() == "waiting" end)
  return task
end

local function results_of(task)
  return { select(2, assert(task:join(PATIENCE))) }
end

local function cancel(task)
  task:cancel()
  assert.equal("canceled", select(2, task:join(PATIENCE)).code)
end

describe("a wait queue", function()
  local queue, left
  before_each(function()
    left = 0
    queue = wait_queue.new(function() left = left + 1 end)
  end)

  local function waiting(name, deadline)
    return parked(queue.wait, queue, deadline, { name = name })
  end

  local function names()
    local list, waiter = {}, queue.first
    while waiter do
      list[#list + 1], waiter = waiter.name, waiter.after
    end
    assert.equal(#list, queue.count)
    return table.concat(list)
  end

  it("misses no change that comes while the check of wait_until waits", function()
    local value, read = false, core.gate()
    local task = parked(queue.wait_until, queue, function()
      local seen = value
      read:wait()
      return seen
    end)
    value = "changed"
    queue:wake_all()
    read:open()
    assert.same({ "changed" }, results_of(task))
    assert.equal(0, queue.count)
  end)

  it("hands each waiter its own result, oldest first", function()
    local a, b = waiting("a"), waiting("b")
    queue:wake(queue.first, 1)
    queue:wake(queue.first, nil, "refused")
    assert.same({ { 1 }, { nil, "refused" }, "", 0 }, { results_of(a), results_of(b), names(), left })
  end)

  it("forgets a canceled waiter at once, wherever it stands, and tells its owner", function()
    local a, _, c, _, e = waiting("a"), waiting("b"), waiting("c"), waiting("d"), waiting("e")
    cancel(c)
    cancel(a)
    cancel(e)
    waiting("f")
    assert.same({ "bdf", 3 }, { names(), left })
    queue:wake_all()
  end)

  it("returns nil at the deadline, also at one that has passed", function()
    assert.is_nil(queue:wait(core.now() + 0.001))
    assert.is_nil(queue:wait(0))
    assert.same({ "", 2 }, { names(), left })
  end)

  it("keeps the place of a waiter that waits again, and a result that came meanwhile", function()
    local waiter <close> = queue:push({ name = "a" })
    assert.is_nil(waiter:wait(0))
    waiting("b")
    assert.equal("ab", names())
    queue:wake_all("late")
    assert.equal("late", waiter:wait())
  end)

  it("gives the result to a task that is canceled in the same turn, and raises the cancel at its next wait", function()
    for _, is_cancel_first in ipairs({ true, false }) do
      local got
      local task = parked(function()
        got = queue:wait()
        core.sleep(PATIENCE)
      end)
      if is_cancel_first then
        task:cancel()
      end
      queue:wake(queue.first, "result")
      cancel(task)
      assert.equal("result", got)
    end
  end)

  it("gives the result to a task whose deadline has come, and which has not run since", function()
    local waker = core.go_quiet(function()
      core.sleep(0)
      queue:wake(queue.first, "result")
    end)
    local task = core.go_quiet(queue.wait, queue, 0)
    assert.same({ {}, { "result" } }, { results_of(waker), results_of(task) })
  end)

  it("wakes those that are meant, and then the rest, in their order", function()
    local order, last = {}, nil
    for name in ("abcd"):gmatch(".") do
      last = parked(function()
        local result = queue:wait(nil, { name = name })
        order[#order + 1] = name .. result
      end)
    end
    queue:wake_all(1, nil, function(waiter) return waiter.name == "b" or waiter.name == "c" end)
    queue:wake_all(2)
    results_of(last)
    assert.same({ "b1", "c1", "a2", "d2" }, order)
  end)
end)

describe("a semaphore among tasks", function()
  local function use(permits, order, name)
    local _ <close> = permits:acquire()
    order[#order + 1] = name
    core.sleep(0)
  end

  it("has as many permits as it was given", function()
    local permits = semaphore.new(2)
    assert.truthy(permits:acquire(0) and permits:acquire(0))
    assert.is_nil(permits:acquire(0))
    permits:release()
    assert.is_true(permits:is_free())
  end)

  it("lets no newcomer overtake those that wait", function()
    local permits, order = semaphore.new(1), {}
    permits:acquire()
    parked(use, permits, order, "a")
    parked(use, permits, order, "b")
    permits:release()
    use(permits, order, "c")
    assert.same({ "a", "b", "c" }, order)
  end)

  it("passes the permit on when its waiter is canceled, before or while it is woken", function()
    local permits, order = semaphore.new(1), {}
    permits:acquire()
    local a, b, c = parked(use, permits, order, "a"), parked(use, permits, order, "b"), parked(use, permits, order, "c")
    cancel(a)
    permits:release()
    cancel(b)
    results_of(c)
    assert.truthy(permits:acquire(0))
    assert.is_false(permits:is_free())
  end)
end)

describe("a scope guard", function()
  it("runs when its block ends, raises or is canceled, unless it is dismissed", function()
    local ran = {}
    local function guarded(name, body)
      local guard <close> = defer(function(given) ran[#ran + 1] = given end, name)
      body(guard)
    end
    guarded("ended", function() end)
    guarded("dismissed", function(guard) guard:dismiss() end)
    assert.is_false(pcall(guarded, "raised", error))
    cancel(parked(guarded, "canceled", function() core.sleep(PATIENCE) end))
    assert.same({ "ended", "raised", "canceled" }, ran)
  end)
end)

describe("a back-off", function()
  it("doubles up to its bound, and begins anew after a reset", function()
    local pauses = backoff.new(1, 5, false)
    for _, seconds in ipairs({ 1, 2, 4, 5, 5 }) do
      assert.equal(seconds, pauses:next_delay())
    end
    pauses:reset()
    assert.equal(1, pauses:next_delay())
  end)

  it("takes off up to a half as jitter", function()
    assert.equal(4, backoff.new(8, 8, function() return 1 end):next_delay())
  end)

  it("sleeps no longer than until the deadline, and says whether time is left", function()
    assert.is_false(backoff.new(3600, 3600):sleep(core.now() + 0.001))
    assert.is_true(backoff.new(0.001, 0.001):sleep())
  end)
end)

describe("a transient error", function()
  it("is one that the same call may not meet again, or one that the caller names", function()
    assert.is_true(errors.is_transient(errors.new("no_quorum", "")))
    assert.is_false(errors.is_transient(errors.new("closed", "")))
    assert.is_true(errors.is_transient(errors.new("closed", ""), "fenced", "closed"))
    assert.is_false(errors.is_transient("timeout"))
    assert.is_false(errors.is_transient(nil))
  end)
end)
