-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local virtual = require("spec.helper.virtual")

local PATIENCE = require("holt.test.waiting").timeout

-- Reserve all jobs that may begin: their bodies, and the jobs.
local function reserve_all(queue)
  local bodies, jobs = {}, {}
  for job in function() return (queue:reserve()) end do
    bodies[#bodies + 1], jobs[job.body] = job.body, job
  end
  return table.concat(bodies, " "), jobs
end

-- The first letter of a body names its tenant; "-" names none.
local function put_all(queue, bodies, priority)
  for body, tenant in bodies:gmatch("((%S)%S*)") do
    assert(queue:put(body, { tenant = tenant ~= "-" and tenant or nil, priority = priority }))
  end
end

describe("the tenants of a queue", function()
  cluster.guard(before_each, after_each)

  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("renders")
  end)

  it("take turns within a priority, and jobs without a tenant are one more line", function()
    put_all(queue, "a1 a2 a3 -1 -2 b1")
    put_all(queue, "b8 b9 a9", 1)
    local bodies, jobs = reserve_all(queue)
    assert.equal("b8 a9 b9 a1 -1 b1 a2 -2 a3", bodies)
    assert.same({ "a", "b" }, { jobs.a1.tenant, jobs.b1.tenant, jobs["-1"].tenant })
  end)

  it("have their ready jobs listed and popped in the order of the puts, also at their limit", function()
    put_all(queue, "a1 a2 b1")
    assert(queue:pause({ tenant = "a" }))
    local listed = {}
    for job in queue:jobs({ state = "ready" }) do
      listed[#listed + 1] = job.tenant .. " " .. job.body
    end
    assert.same({ "a a1", "a a2", "b b1" }, listed)
    assert(queue:cancel(2))
    assert.same({ 2, "a1", "a1", "a2" }, { queue:size(), queue:peek(), queue:pop({ wait = PATIENCE }), (queue:pop()) })
  end)

  it("have at most `workers` jobs each under way, and a higher priority of a tenant at its limit holds no other back", function()
    assert(queue:configure({ per_tenant = { workers = 1 } }))
    put_all(queue, "a1 a2 a3", 5)
    put_all(queue, "b1 b2 -1 -2")
    local bodies, jobs = reserve_all(queue)
    assert.equal("a1 b1 -1 -2", bodies)
    assert(jobs.a1:ack())
    assert.equal("a2", (reserve_all(queue)))
    assert(queue:cancel(jobs.b1.id))
    assert.equal("", (reserve_all(queue)))
    assert.is_nil((jobs.b1:ack()))
    assert.equal("b2", (reserve_all(queue)))
    assert(queue:configure({ per_tenant = false }))
    assert.equal("a3", (reserve_all(queue)))
  end)

  it("are paused and counted one by one, and a pause outlasts a clear", function()
    assert(queue:pause({ tenant = "a" }))
    put_all(queue, "a1 b1")
    assert(queue:put("a2", { tenant = "a", key = "k", at = 4102444800 }) and queue:put("a3", { tenant = "a", key = "k" }))
    assert.equal("b1", (reserve_all(queue)))
    assert.same({ ready = 1, leased = 0, delayed = 1, waiting = 1, dead = 0, failing = 0, is_paused = true },
      queue:counts({ tenant = "a" }))
    assert.same({ 1, false, false }, { queue:counts({ tenant = "b" }).leased, queue:counts({ tenant = "b" }).is_paused,
      queue:counts().is_paused })
    assert.equal(4102444800, queue:get(2).at)
    assert(queue:clear())
    put_all(queue, "a4")
    assert.equal("", (reserve_all(queue)))
    assert(queue:resume({ tenant = "a" }))
    assert.equal("a4", (reserve_all(queue)))
  end)

  it("are named in the counts of the queue while they are paused, 20 at most", function()
    assert.is_nil(queue:counts().paused_tenants)
    assert(queue:pause({ tenant = "a", seconds = 5000 }) and queue:pause())
    assert.same({ "a" }, queue:counts().paused_tenants)
    assert.near(4500, queue:counts({ tenant = "a" }).resumes_in, 501)
    assert.is_true(queue:counts({ tenant = "b" }).is_queue_paused)
    for i = 1, 24 do
      assert(queue:pause({ tenant = "t" .. i }))
    end
    assert.same({ 20, 25 }, { #queue:counts().paused_tenants, queue:counts().paused_tenant_count })
  end)

  it("keep their jobs through a transaction, a dead letter and both kinds of retry", function()
    queue = node:queue("hooks", { attempts = 1 })
    assert(node:txn(function(t)
      t:put(queue, "a1", { tenant = "a", id = "one" })
      t:put(queue, "a2", { tenant = "a" })
    end))
    assert(queue:reserve():nack() and queue:reserve():nack())
    assert.same({ "a", 2, 0 }, { queue:get("one").tenant, queue:counts({ tenant = "a" }).dead, queue:counts({ tenant = "b" }).dead })
    assert.same({ 1, 1 }, { queue:retry({ id = "one" }), (node:queue("hooks.dead"):retry()) })
    local counts = queue:counts({ tenant = "a" })
    assert.same({ 2, 0 }, { counts.ready, counts.dead })
  end)

  it("give a batch in turn, and no more bytes than an answer holds", function()
    for _ = 1, 20 do
      put_all(queue, "a")
    end
    for i = 1, 6 do
      assert(queue:put(("x"):rep(300000), { tenant = "big" .. i }))
    end
    local tenants = {}
    for i, job in ipairs(assert(queue:reserve_many(20))) do
      tenants[i] = job.tenant
    end
    assert.same({ "a", "big1", "big2" }, tenants)
  end)

  it("have names of 1 to 255 bytes", function()
    for _, tenant in ipairs({ "", ("x"):rep(256) }) do
      assert.error_matches(function() queue:put("x", { tenant = tenant }) end, "queue:put: option 'tenant' has 1 to 255")
      assert.error_matches(function() queue:pause({ tenant = tenant }) end, "option 'tenant'")
      assert.error_matches(function() queue:counts({ tenant = tenant }) end, "option 'tenant'")
    end
    assert(queue:put("x", { tenant = ("\0"):rep(255) }))
    assert.equal(("\0"):rep(255), queue:reserve().tenant)
  end)
end)

describe("workers of a queue with tenants", function()
  local WORK = [[
    queue, began = node:queue("renders", { per_tenant = %s }), {}
    queue:work({ workers = 4 }, function(_, job)
      began[job.tenant] = began[job.tenant] or {}
      table.insert(began[job.tenant], holt.now())
    end)
  ]]

  it("write nothing while all ready jobs are held back, and wake for an ack, a resume and the end of a pause", function()
    virtual(3, function(s, first, ...)
      s:eval(first, [[
        queue = node:queue("renders", { per_tenant = { workers = 1 }, visibility = 1000 })
        for _, tenant in ipairs({ "busy", "busy", "paused", "resting" }) do assert(queue:put(0, { tenant = tenant })) end
        held = assert(queue:reserve())
        assert(queue:pause({ tenant = "paused" }) and queue:pause({ tenant = "resting", seconds = 30 }))
      ]])
      local others = { ... }
      for _, name in ipairs(others) do
        s:eval(name, WORK:format("nil"))
      end
      local function count(tenant)
        return s:eval(others[1], ("return #(began.%s or {})"):format(tenant))
          + s:eval(others[2], ("return #(began.%s or {})"):format(tenant))
      end
      local function applied()
        return s:eval("n1", "assert(node:barrier()) return node:status().cluster.applied")
      end
      s:run(3)
      local before = applied()
      s:eval(first, "assert(queue:put(0, { tenant = 'paused' }))")
      s:run(10)
      assert.is_true(applied() - before <= 4) -- the put, and time stamps
      assert.same({ 0, 0, 0 }, { count("busy"), count("paused"), count("resting") })
      s:eval(first, "assert(held:ack())")
      s:run(0.2)
      assert.equal(1, count("busy"))
      s:eval(first, "assert(queue:resume({ tenant = 'paused' }))")
      s:run(0.2)
      assert.equal(2, count("paused"))
      s:run(18)
      assert.equal(1, count("resting"))
    end)
  end)

  it("leave the job of a paused tenant to a pop that waits", function()
    virtual(2, function(s, first, second)
      s:eval(second, [[holt.go(function() popped = node:queue("renders"):pop({ wait = 100 }) end)]])
      s:eval(first, [[assert(node:queue("renders"):pause({ tenant = "a" }))]])
      s:run(1)
      s:eval(first, [[assert(node:queue("renders"):put("a1", { tenant = "a" }))]])
      s:run(1)
      assert.equal("a1", s:eval(second, "return popped"))
    end)
  end)

  it("begin at most `rate` jobs of each tenant in a second, and nearly that many", function()
    virtual(1, function(s, name)
      s:eval(name, WORK:format("{ rate = 5 }") .. [[
        for i = 1, 40 do assert(queue:put(i, { tenant = i <= 20 and "a" or "b" })) end
      ]])
      s:run(4.5)
      for _, tenant in ipairs({ "a", "b" }) do
        local times = s:eval(name, "return began." .. tenant)
        assert.equal(20, #times)
        for i = 6, #times do
          assert.is_true(times[i] - times[i - 5] > 0.98)
        end
      end
    end)
  end)
end)
