--- The workflow runs that each release has left: spec/formats/runs, leases and backlog.
-- Tags: sample=4
local flows = require("spec.formats.runs.flows")
local formats = require("spec.helper.formats")
local test = require("holt.test")

local WAIT = { wait = 30 }

local function await_state(flow, id, state)
  test.wait_until(("the run %s is %s"):format(id, state), function() return flow:get(id).state == state end)
end

formats.each("runs", "the runs of release %s", function(stored)
  local node

  before_each(function()
    node = stored:member("keeper")
  end)

  after_each(function()
    node:close()
  end)

  it("that wait, are stuck or are half undone end rightly, and repeat no step", function()
    local orders, child = flows.orders(node, true), flows.child(node)
    assert(orders:signal("signal", "note", "twice", { id = "once" }))
    assert(orders:signal("signal", "note", "new"))
    assert(orders:signal("signal", "go"))
    assert(child:signal(orders:get("child").steps[2].id, "go", "grown"))
    node:queue("renders"):work(function(name) return name .. ".pdf" end)
    assert.equal(2, (orders:retry()))
    for id, expected in pairs({
      sleep = { true, "awake", "first;" },
      signal = { true, "oldnew", "first;" },
      child = { true, "grown", "first;" },
      job = { true, "page.pdf", "first;" },
      stuck = { true, "paid", "first;charge;" },
      undone = { false, "sold out", "first;recall;refund;release;" },
    }) do
      local is_done, result = orders:result(id, WAIT)
      assert.same(expected, { is_done, result, (node:map("done"):get(id)) })
    end
  end)

  it("in a loop over pairs pay each person once, or are stuck if nobody can know who was paid", function()
    local payroll = flows.payroll(node)
    local counted = stored:since("0.4") and "done" or "stuck"
    for id, state in pairs({ named = "done", numbers = "done", finished = "done", counted = counted }) do
      assert(payroll:signal(id, "funds"))
      await_state(payroll, id, state)
      for _, times in node:map(id):pairs() do
        assert.equal(1, times)
      end
      assert.equal(state == "done" and flows.PEOPLE or 8, (node:map(id):size()))
    end
  end)

  if not stored:since("0.4") then
    it("with branches that later releases record otherwise end rightly", function()
      local branches, child = flows.branches(node), flows.child(node)
      assert(branches:cancel("key"))
      assert(branches:cancel("letter"))
      assert(branches:signal("named", "go"))
      await_state(branches, "key", "canceled")
      await_state(branches, "letter", "canceled")
      assert.equal(0, node:queue("parcels"):counts().dead)
      assert(child:signal("branches/named/a", "go"))
      await_state(branches, "named", "done")
    end)
  end

  it("with a replay mismatch go on by themselves when code fits", function()
    assert.equal("stuck", node:workflow("misfits"):get("r").state)
    await_state(flows.misfits(node, "charge"), "r", "done")
    assert.equal(1, (node:counter("steps"):get()))
  end)

  it("keep their tenant, and one key for a step through retries", function()
    local keys = flows.keys(node)
    local function fail_again()
      assert(keys:retry("r"))
      await_state(keys, "r", "stuck")
      return keys:get("r").error
    end
    local first = stored:since("0.4") and keys:get("r").error or fail_again() -- Release 0.3 gives its steps no key.
    assert.matches("acme " .. ("%x"):rep(32), first)
    assert.equal(first, fail_again())
  end)

  it("that have ended are searched, rerun and deleted", function()
    local bills = flows.bills(node)
    local function ids(filter)
      local list = {}
      for run in bills:runs(filter) do
        list[#list + 1] = run.id
      end
      return table.concat(list, " ")
    end
    assert.same({ false, "no credit" }, { bills:result("a2") })
    assert.equal("b1 a2 a1 a3", ids({ state = "ended", since = 0 }))
    if stored:since("0.4") then -- Release 0.3 does not store the tenant of an ended run.
      assert.equal("a1 a2 b1", ids({ state = "ended", tenant = "acme" }))
    end
    assert(bills:rerun("b1"))
    assert.same({ true, "paid" }, { bills:result("b1", WAIT) })
    assert(bills:delete("a1"))
    assert.equal("a3 b1", ids({ state = "done" }))
  end)

  it("whose job was purged become stuck", function()
    local purged = flows.purged(node)
    test.wait_until("the run is stuck", function()
      node:queue("workflow.purged.replies"):promote("(search after a purge) 1")
      return purged:counts().stuck == 1
    end)
  end)
end)

formats.each("leases", "a run whose worker of release %s was killed in a step", function(stored)
  local function start(script)
    local path = stored:path("worker.lua")
    local file <close> = assert(io.open(path, "w"))
    assert(file:write(script))
    assert(file:flush())
    return test.start({ name = "keeper", file = path, listen = false, flags = { "--data", stored:path("keeper") } })
  end

  local function outcome(worker)
    local state = worker:wait_for([[
      local state = node:ready(1) and node:workflow("flow"):get("r").state
      return (state == "done" or state == "stuck") and state]])
    return { state, (worker:eval("node:map('done'):get('r')")) }
  end

  it("goes on under the same code, and repeats no recorded step", function()
    assert.same({ "done", "open;pay;ship;" }, outcome(start(stored:read("worker.lua"))))
  end)

  -- The leases of 0.3 and 0.4 do not name their code, and a crash alone must not leave a run stuck.
  if stored:since("0.5") then
    it("is stuck under code with another step, until an operator skips the unknown step", function()
      local worker = start((stored:read("worker.lua"):gsub('"pay"', '"charge"')))
      assert.same({ "stuck", "open;" }, outcome(worker))
      local skip = worker:eval("node:workflow('flow'):get('r').error"):match("%-%-skip (%S+)")
      worker:eval(("assert(node:workflow('flow'):retry('r', { skip = %q }))"):format(skip))
      assert.same({ "done", "open;charge;ship;" }, outcome(worker))
    end)
  end
end)

formats.each("backlog", "a state that release %s has filled with runs", function(stored)
  it("is trimmed and drained #slow", function()
    local node <close> = stored:member("keeper", { cluster = { max_state_bytes = 256 << 10 } })
    local charges = 0
    local orders = node:workflow("orders", function(w)
      w:step("charge", function()
        charges = charges + 1
        return ("x"):rep(2000)
      end)
      w:sleep("pause", 0.01)
    end)
    test.wait_until("all runs have ended", function()
      local counts = orders:counts()
      return counts.running + counts.waiting == 0
    end)
    assert.equal(tonumber(stored:read("count")), charges)
    local ended = orders:get("ended")
    assert.same({ "paid", true }, { ended.result, ended.is_trimmed })
  end)
end)
