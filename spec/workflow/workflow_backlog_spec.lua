-- Finishing goes before beginning: the order of runs, their admission near the quota, and what ended runs keep there.
-- Tags: sample=2
local flows = require("spec.helper.flows")
local seeds = require("spec.helper.seeds")

-- The thresholds are shares of the quota, and neither reserve has room for a further permit. The smaller quota holds over 100 runs.
local LARGE_QUOTA = 256 << 10
local QUOTA, DAY = seeds.sample_of(LARGE_QUOTA, 96 << 10), 86400

-- `fill` starts runs until the state is full, and returns their number. `step` has a result of so many bytes.
local SCRIPT = [[
  flow, parts, calls = node:workflow("flow"), node:workflow("part"), 0
  function fill(tenants)
    for i = 1, math.huge do
      local ok, err = flow:start("r" .. i, i, { tenant = tenants and "t" .. i % tenants })
      if not ok then return assert(err.code == "full", err) and i - 1 end
    end
  end
  function step(w, name, bytes) w:step(name, function() calls = calls + 1 return ("x"):rep(bytes) end) end
  function work(f, opts) node:workflow("flow", opts or { keep = 1 }, f) end
  function open()
    local counts = assert(flow:counts())
    return counts.running + counts.waiting + counts.stuck
  end
]]

-- Each run calls two steps. With `quota` the backlog at a member is so long that its results together would pass the ceiling.
local BACKLOGS = {
  { "grow between sleeps", [[work(function(w)
      step(w, "a", 500) w:sleep("first", 0.5) step(w, "b", 3000) w:sleep("second", 0.5)
    end)]] },
  { "are kept for a day", [[work(function(w) step(w, "a", 500) w:sleep("nap", 0.1) step(w, "b", 500) end, {})]] },
  { "wait for children of their own workflow", [[work(function(w, input)
      step(w, "a", 500)
      if input then w:join(w:start("child", flow)) end
    end)]] },
  { "wait for children of another workflow", [[
    node:workflow("part", { keep = 1 }, function(w) w:sleep("nap", 0.5) step(w, "b", 1000) end)
    work(function(w) step(w, "a", 500) w:join(w:start("child", parts)) end)]] },
  { "fan out", [[
    node:workflow("part", { keep = 1 }, function(w) w:sleep("nap", 0.1) end)
    work(function(w, number)
      step(w, "a", 10)
      local children = {}
      for i = 1, number <= 20 and 5 or 0 do children[i] = w:start("child " .. i, parts) end
      w:join(children)
      step(w, "b", 10)
    end)]] },
  { "fan out over more items than the reserve can hold", [[
    node:workflow("part", { keep = 1 }, function(w) w:step("grow", function() return ("x"):rep(500) end) w:sleep("nap", 0.1) end)
    work(function(w, number)
      step(w, "a", 10)
      if number <= 6 then assert(w:each("items", parts, { ("x"):rep(60):byte(1, -1) })) end
      step(w, "b", 10)
    end)]] },
  { "fail once", [[
    local tried = {}
    work(function(w)
      step(w, "a", 1000)
      w:step("call", function() if not tried[w.id] then tried[w.id] = true return nil, "away" end end)
      step(w, "b", 1000)
    end, { keep = 1, backoff = 0.2 })]] },
  { "wait for jobs", [[
    local prints = node:queue("prints")
    prints:work(function() holt.sleep(0.1) return true end)
    work(function(w) step(w, "a", 500) w:job("print", prints, 1) step(w, "b", 2000) end)]] },
  { "wait for jobs with large results", [[
    local prints = node:queue("prints")
    prints:work(function() holt.sleep(0.1) return ("x"):rep(20000) end, { workers = 4 })
    work(function(w) step(w, "a", 500) assert(#w:job("print", prints, 1) == 20000) step(w, "b", 500) end)]],
    quota = LARGE_QUOTA },
  { "fan out over children with jobs", [[
    local prints = node:queue("prints")
    prints:work(function() holt.sleep(0.1) return ("x"):rep(3000) end, { workers = 8 })
    node:workflow("part", { keep = 1 }, function(w) return #w:job("print", prints, 1) end)
    work(function(w, number)
      step(w, "a", 10)
      if number <= 30 then assert(w:each("items", parts, { 1, 2, 3, 4, 5 })) end
      step(w, "b", 10)
    end)]] },
}

local function run_until(s, at, condition)
  for _ = 1, 100 do
    s:run(2)
    if s:eval(at, condition) then
      return
    end
  end
  error(("%s does not hold: %d runs are open"):format(condition, s:eval(at, "open()")), 2)
end

local CHILDREN = seeds.sample_of(100, 34) -- The admission looks at 32 jobs for the next child.

-- The runs take a short nap first, so that many have begun before any grows. `grow` is called once for each step that a run needs.
-- A short run has `few` runs, which together still grow by 3 MB: more than the half of the overdraft that they may use.
local OVERDRAFTS = {
  { "grow and then sleep for a day", 2, [[grow(w, "a", 30000) w:sleep("day", 86400) grow(w, "b", 3000)]] },
  { "have the largest results", 3, [[grow(w, "a", 65000) grow(w, "b", 65000) w:sleep("short", 1) grow(w, "c", 65000)]], few = 25 },
  { "fan out over slow children", 4, [[grow(w, "a", 60000) assert(w:each("items", parts, { 1, 2, 3 }))]], few = 50 },
  { "wait for slow children of their own workflow", 3, [[
    grow(w, "a", 60000) w:join({ w:start("one", flow), w:start("two", flow) })]], few = 50 },
  { "start many children by hand", CHILDREN, ([[
    local children = {}
    for i = 1, %d do children[i] = w:start("child " .. i, parts) end
    w:join(children)]]):format(CHILDREN), runs = 5, child_bytes = 600000 // CHILDREN },
  { "wait for jobs that write and have large results", 1, [[
    grow(w, "a", 60000) assert(#w:job("print", prints, 1) == 60000)]], few = 50 },
}

local OVERDRAWING = [[
  peak, prints = 0, node:queue("prints")
  function grow(w, name, bytes)
    w:step(name, function()
      calls, peak = calls + 1, math.max(peak, node:status().cluster.state_bytes)
      return ("x"):rep(bytes)
    end)
  end
  local function child(w) grow(w, "a", %d) w:sleep("hours", 7200) end
  node:workflow("part", { keep = 1 }, child)
  prints:work(function(_, job) holt.sleep(1) assert(node:map("printed"):set(job.id, true)) return ("x"):rep(60000) end)
  work(function(w, number)
    if not number then return child(w) end
    if number > %d then return end
    w:sleep("nap", 600)
    %s
  end)
]]

describe("beyond the reserve", function()
  for _, shape in ipairs(OVERDRAFTS) do
    it(("runs that %s drain #slow"):format(shape[1]), function()
      flows.at_member(SCRIPT, function(s, at)
        local runs = seeds.sample_of(nil, shape.few) or shape.runs or 100
        s:eval(at, "assert(node:set_quota(...)) fill()", QUOTA)
        s:eval(at, OVERDRAWING:format(shape.child_bytes or 6000, runs, shape[3]))
        for _ = 1, 200 do
          s:run(DAY)
          if s:eval(at, "open() == 0") then
            break
          end
        end
        assert.same({ 0, runs * shape[2] }, { s:eval(at, "return open(), calls") })
        assert.is_true(s:eval(at, "peak") < QUOTA + (5 << 19))
      end)
    end)
  end

  it("runs whose kept results fill the state go on when `keep` has passed #slow", function()
    flows.at_member(SCRIPT, function(s, at)
      local count = s:eval(at, "assert(node:set_quota(...)) return fill()", LARGE_QUOTA)
      s:eval(at, [[work(function(w) step(w, "a", 10) return ("x"):rep(20000) end, { keep = 30 })]])
      run_until(s, at, "open() == 0")
      assert.equal(count, s:eval(at, "calls"))
    end, { errors = "ignore" })
  end)
end)

for _, where in ipairs({ "member", "client" }) do
  local function scenario(f, quota)
    flows["at_" .. where](SCRIPT, function(s, at)
      s:eval("n1", ("assert(node:set_quota(%d))"):format(quota or QUOTA))
      f(s, at)
    end)
  end

  describe("with workers at a " .. where, function()
    for _, backlog in ipairs(BACKLOGS) do
      it(("a full quota of runs that %s drains #slow"):format(backlog[1]), function()
        scenario(function(s, at)
          local count = s:eval(at, where == "client" and "fill(50)" or "fill()")
          s:eval(at, backlog[2])
          run_until(s, at, "open() == 0")
          assert.equal(2 * count, s:eval(at, "calls"))
        end, where == "member" and backlog.quota)
      end)
    end

    it("a full quota drains through an import of its jobs and restarts of members #slow", function()
      scenario(function(s, at)
        local count = s:eval(at, "fill(50)")
        s:eval(at, BACKLOGS[4][2] .. [[holt.sleep(0.3)
          jobs = node:queue("workflow.flow.jobs")
          assert(jobs:pause())
          holt.sleep(2)]])
        s:eval("n1", "assert(node:set_quota(...))", 8 * QUOTA)
        s:eval(at, "assert(jobs:import(assert(jobs:export())))")
        s:eval("n1", "assert(node:set_quota(...))", QUOTA)
        s:eval(at, "jobs:resume()")
        for _, member in ipairs({ "n3", "n2", "n3" }) do
          s:crash(member)
          s:run(1.3)
          s:restart(member)
          s:run(1.3)
        end
        run_until(s, at, "open() == 0")
        assert.equal(2 * count, s:eval(at, "calls"))
      end)
    end)

    it("a full quota of runs that grow only after long sleeps drains, and those that wait say why #slow", function()
      scenario(function(s, at)
        local count = s:eval(at, where == "client" and "fill(50)" or "fill()")
        s:eval(at, [[work(function(w)
          step(w, "a", 10) w:sleep("first", 100) step(w, "b", 3000) w:sleep("second", 100) step(w, "c", 3000)
        end)]])
        s:run(150)
        assert.same({ "quota", 2 }, { s:eval(at, "local run = flow:get('r8') return run.held_by.kind, #run.steps") })
        s:restart("n2")
        for _ = 1, count do
          s:run(200)
          if s:eval(at, "open() == 0") then
            break
          end
        end
        assert.same({ 0, 3 * count }, { s:eval(at, "return open(), calls") })
      end)
    end)

    it("runs that wait for days do not hold up the others #slow", function()
      scenario(function(s, at)
        local count = s:eval(at, "fill()")
        s:eval(at, [[work(function(w, i) step(w, "a", 10) if i <= 20 then w:sleep("week", 7 * 86400) end end)]])
        run_until(s, at, "open() == 20")
        assert.equal(count, s:eval(at, "calls"))
      end, LARGE_QUOTA) -- The sleeping runs must fit into half of the reserve.
    end)

    it("runs without room write nothing, say why, let begun runs pass, and begin when there is room #slow", function()
      scenario(function(s, at)
        local count = s:eval(at, "fill(30)")
        s:eval(at, [[work(function(w) step(w, "a", 2000) w:wait("go") end)]])
        s:run(100)
        local index = s:eval("n1", "node:status().cluster.commit")
        s:run(DAY)
        assert.equal(assert(index), s:eval("n1", "node:status().cluster.commit"))
        assert.equal("quota", s:eval(at, "flow:get('r100').held_by.kind"))
        s:eval(at, "assert(flow:signal('r2', 'go'))")
        assert.is_true((s:eval(at, "flow:result('r2', { wait = 1 })")))
        s:eval("n1", "assert(node:set_quota(64 << 20))")
        run_until(s, at, "calls == " .. count)
      end)
    end)

    it("a run whose result has no room is held by the quota #slow", function()
      flows["at_" .. where](SCRIPT, function(s, at)
        s:eval(at, [[work(function(w) w:step("a", function() holt.sleep(5) return ("x"):rep(50000) end) end)
          flow:start("r") holt.sleep(1)]])
        assert.is_nil(s:eval(at, "flow:get('r').held_by"))
        s:eval("n1", "for i = 1, 9 do node:map('ballast'):set(i, ('x'):rep(500000)) end")
        s:eval("n1", "assert(node:set_quota(64 << 10)) holt.sleep(10)")
        assert.equal("quota", s:eval(at, "flow:get('r').held_by.kind"))
        s:eval("n1", "assert(node:set_quota(64 << 20))")
        flows.await(s, at, "r", "done")
      end, { errors = "ignore" })
    end)

    it("a begun run goes before the new runs of its tenant, and takes no other tenant's turn", function()
      scenario(function(s, at)
        s:eval(at, [[
          for _, id in ipairs { "a1", "a2", "a3", "b1", "b2", "b3" } do flow:start(id, nil, { tenant = id:sub(1, 1) }) end
          work(function(w)
            w:step("first", function() did(w.id) holt.sleep(1) end)
            if w.id ~= "a1" then return end
            w:sleep("nap", 0.5)
            w:step("second", function() did("a1 again") end)
          end, { workers = 1 })]])
        run_until(s, at, "open() == 0")
        assert.same({ "a1", "b1", "a1 again", "b2", "a2", "b3", "a3" }, flows.done(s))
      end)
    end)

    it("runs that keep failing do not keep a new run from beginning", function()
      scenario(function(s, at)
        s:eval(at, [[
          for _, id in ipairs { "bad1", "bad2", "good" } do flow:start(id) end
          work(function(w)
            w:step("call", function() holt.sleep(1) return w.id == "good" or nil, "away" end)
          end, { workers = 1, attempts = 100, backoff = { min = 0.01, max = 0.01 } })]])
        assert.is_true((s:eval(at, "flow:result('good', { wait = 4 })")))
      end)
    end)

    it("the oldest ended runs of any workflow give up input and steps, and keep the rest for `keep`", function()
      scenario(function(s, at)
        s:eval(at, [[
          local closed = node:workflow("part", { keep = 40 }, function() return nil, "no" end)
          work(function(w) step(w, "a", 1) return w.id end, { keep = 20 })
          parts:start("p", ("x"):rep(20000), { tenant = "acme" })
          parts:result("p", { wait = 5 })
          closed:close()
          for i = 1, 20 do
            assert(flow:start("r" .. i, ("x"):rep(20000)))
            assert(flow:result("r" .. i, { wait = 5 }))
          end]])
        local part, first, last = s:eval(at, "return parts:get('p'), flow:get('r1'), flow:get('r20')")
        assert.same({ true, "failed", "no", "acme" }, { part.is_trimmed, part.state, part.error, part.tenant, part.input })
        assert.same({ true, "r1", {} }, { first.is_trimmed, first.result, first.steps, first.input })
        assert.same({ 20000, 1 }, { #last.input, #last.steps, last.is_trimmed })
        s:run(15)
        assert.is_false(s:eval(at, "flow:start('r1')"))
        s:run(6)
        assert.is_nil(s:eval(at, "flow:get('r1')"))
      end)
    end)
  end)
end
