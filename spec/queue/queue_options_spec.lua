-- The stored options of a queue, its rate, and its pause for a time.
-- Tags: sample=3
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local virtual = require("spec.helper.virtual")

local ALL = { visibility = 7, timeout = 0.25, attempts = 3, backoff = { min = 0, max = 9 }, dead = "failed", rate = 2.5, remember = 0,
  keep = 60, per_tenant = { workers = 4, rate = 0.5 } }

-- Fill the state, with its reserve.
local function fill(s, name)
  s:eval("n1", "assert(node:set_quota(256 << 10))")
  s:eval(name, [[
    local _ <close>, map = require("holt.cluster.quota").use_reserve(), node:map("ballast")
    assert(node:queue("q"):put(1))
    for _, size in ipairs { 10000, 100, 1 } do
      repeat until not map:set(map:size(), ("x"):rep(size))
    end]])
end

describe("the options of a queue", function()
  cluster.guard(before_each, after_each)

  it("are stored by a handle that does nothing else, outlast clear, and go with destroy", function()
    local node = cluster.start(1)[1]
    local queue = node:queue("q", ALL)
    assert.same(ALL, queue:options())
    assert(queue:put(1) and queue:clear())
    assert.same(ALL, queue:options())
    assert.is_true(queue:destroy())
    assert.same({}, queue:options())
    assert.same(ALL, node:queue("q", ALL):options())
    assert.is_true(queue:destroy()) -- it had nothing but options
  end)

  it("of a new handle are in its export, which waits only where each read does", function()
    virtual(1, function(s, a)
      s:eval(a, "old = node:queue('old', { rate = 2, attempts = 3 }) assert(old:ready()) old:close()")
      local is_client = s:eval(a, "not node.backend.reads_locally")
      assert.same({ { concurrency = 9 }, { rate = 2, attempts = 4 }, is_client }, s:eval(a, [[
        local has_waited = false
        require("holt").go(function() has_waited = true end)
        local new, changed = node:queue("new", { concurrency = 9 }), node:queue("old", { attempts = 4 })
        return { new:export().settings, changed:export().settings, has_waited }
      ]]))
      assert.not_matches("may lack", s:output(a))
    end)
  end)

  it("of a new handle do not replace those of an operator in its export, which warns", function()
    virtual(1, function(s, a)
      s:eval(a, "queue = node:queue('q', { rate = 2 }) assert(queue:configure { rate = 1 }) queue:close()")
      assert.same({ rate = 1 }, s:eval(a, "node:queue('q', { rate = 2 }):export().settings"))
      assert.matches("'q': the export may lack the options", s:output(a))
    end)
  end)

  it("of a new handle warn that they may replace those of an import, unless it is ready", function()
    virtual(1, function(s, a)
      s:eval(a, "export = { kind = 'queue', items = {}, settings = { concurrency = 1 } }")
      s:eval(a, "queue = node:queue('q', { concurrency = 9 }) assert(queue:ready() and queue:import(export))")
      assert.same({ concurrency = 1 }, s:eval(a, "queue:options()"))
      assert.not_matches("may replace the imported", s:output(a))
      s:eval(a, "assert(node:queue('new', { concurrency = 9 }):import(export))")
      assert.matches("'new': the options of this new handle may replace the imported", s:output(a))
    end)
  end)

  it("of a new handle let no call with a timeout of 0 raise an error", function()
    local program = test.holt { "run", test.write("hasty.lua", [[
      local node = require("holt").node { cluster = { members = 1 } }
      assert(node:ready(600))
      node:queue("q", { attempts = 3 }):put(1, { timeout = 0 })
      os.exit(0)
    ]]) }
    assert.equal(0, program:wait(), program:output())
  end)

  it("are missed with one warning by a handle that takes jobs after a destroy", function()
    virtual(1, function(s, a)
      s:eval(a, [[
        queue = node:queue("q", { concurrency = 1 })
        assert(queue:configure { concurrency = false })
        assert(queue:destroy() and node:queue("q", { concurrency = 1 }):ready())]])
      assert.not_matches("was destroyed", s:output(a))
      s:eval(a, "assert(queue:destroy() and queue:push(1, 2) and queue:reserve() and queue:reserve())")
      assert.equal(1, select(2, s:output(a):gsub("was destroyed, so the option 'concurrency'", "")))
    end)
  end)

  for _, ending in ipairs { "holt.exit(0)", "node:close()", "late:close() holt.exit(0)" } do
    it("warn if they are cut off by " .. ending, function()
      local program = test.holt { "run", test.write("cut_off.lua", [[
        local holt = require "holt"
        local node = holt.node { cluster = { members = 1 } }
        assert(node:queue("early", { concurrency = 2 }):ready(600))
        local late = node:queue("late", { concurrency = 2 })
      ]] .. ending) }
      assert.equal(0, program:wait(), program:output())
      assert.equal(1, select(2, program:output():gsub("'late': its options may not have been stored", "")))
      assert.not_matches("'early'", program:output())
    end)
  end

  it("of a new handle do not come back after node:destroy", function()
    virtual(1, function(s, a)
      s:eval(a, "queue = node:queue('q', { rate = 1 }) assert(node:destroy('q'))")
      assert.same({}, s:eval(a, "queue:options()"))
    end)
  end)

  it("keep the results of the jobs that were running when `keep` was stored", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        queue = node:queue("q")
        for _, id in ipairs { "ack", "txn", "small", "large" } do
          assert(queue:put(id == "large" and 50000 or 3, { id = id }))
        end
        local first, second = queue:reserve(), queue:reserve()
        local workers = queue:work({ workers = 2 }, function(size) holt.sleep(5) return ("x"):rep(size) end)
        holt.sleep(1)
        assert(queue:counts().leased == 4 and queue:configure { keep = 600 })
        assert(first:ack { result = "x" } and node:txn(function(t) t:ack(second, { result = "xx" }) end))
        assert(select(2, workers:close { timeout = 1 }).code == "timeout")
        assert(workers:close() and queue:counts().leased == 0)]])
      for id, size in pairs { ack = 1, txn = 2, small = 3, large = 50000 } do
        assert.same({ true, ("x"):rep(size) }, { s:eval(name, "return queue:result(..., { wait = 20 })", id) })
      end
    end)
  end)

  it("split a push only with max_batch_bytes", function()
    local node, items = cluster.start(1)[1], {}
    for i = 1, 30 do
      items[i] = ("x"):rep(300000) .. i
    end
    assert.equal("too_large", select(2, node:queue("q"):push(table.unpack(items))).code)
    assert.is_true(node:queue("q", { max_batch_bytes = 1000000 }):push(table.unpack(items)))
    for i = 1, #items + 1 do
      assert.is_true(items[i] == node:queue("q"):pop())
    end
  end)

  it("are changed and removed one by one", function()
    local queue = cluster.start(1)[1]:queue("q", { rate = 5, attempts = 2, backoff = 3, per_tenant = { workers = 1, rate = 2 } })
    assert.is_true(queue:configure({ rate = false, keep = 1.1, backoff = false, per_tenant = { rate = false } }))
    assert.same({ attempts = 2, keep = 1.1, per_tenant = { workers = 1 } }, queue:options())
    for words, changes in pairs({ ["did you mean 'rate'"] = { rat = false }, ["at least 0.001"] = { rate = 0 }, itself = { dead = "q" },
      ["'per_tenant': option 'workers'"] = { per_tenant = { workers = 0 } }, ["'backoff'"] = { backoff = { mn = 1 } } }) do
      assert.error_matches(function() queue:configure(changes) end, words)
    end
  end)

  it("are no change for transactions and listeners", function()
    local node, runs, heard = cluster.start(1)[1], 0, {}
    local queue = node:queue("q")
    for _, event in ipairs({ "add", "remove", "empty", "not_empty", "resync" }) do
      queue:on(event, function() heard[#heard + 1] = event end)
    end
    local revision = queue:export().revision
    assert(queue:configure({ rate = 5 }) and queue:clear())
    assert.equal(revision, queue:export().revision)
    assert(node:txn(function(t)
      runs = runs + 1
      t:push(queue, t:size(queue))
    end))
    revision = queue:export().revision
    assert(queue:configure({ rate = 6 }))
    assert.equal(revision, queue:export().revision)
    test.wait_until("the events", function() return heard[2] end)
    assert.same({ 1, { "add", "not_empty" } }, { runs, heard })
  end)

  it("wait for room in a full state with one warning, however often the script asks for the handle", function()
    virtual(1, function(s, a)
      fill(s, a)
      s:eval(a, "for _ = 1, 5 do node:queue('q', { attempts = 3 }) holt.sleep(1) end")
      assert.equal(1, select(2, s:output(a):gsub("its options are not stored", "")))
      s:eval(a, "assert(node:map('ballast'):clear())")
      s:run(3)
      assert.same({ attempts = 3 }, s:eval(a, "node:queue('q'):options()"))
    end)
  end)

  it("that wait for room leave no task behind a closed handle", function()
    virtual(1, function(s, a)
      fill(s, a)
      local TASKS = "node:status().tasks"
      local before = s:eval(a, TASKS)
      s:eval(a, "local queue <close> = node:queue('q', { attempts = 3 }) assert(queue:ready())")
      s:run(0.1)
      assert.same(before, s:eval(a, TASKS))
    end)
  end)

  it("hold for a worker that names none, also after a change", function()
    virtual(2, function(s, a, b)
      s:eval(b, [[
        queue, seen = node:queue("q"), {}
        queue:work(function(seconds, job) seen[#seen + 1] = job.visibility holt.sleep(seconds) end)]])
      s:eval(a, "queue = node:queue('q', { visibility = 1, timeout = 3, attempts = 1, dead = 'failed', remember = 5 })")
      s:eval(a, "assert(queue:put(2) and queue:put(10, { id = 'long' }))")
      s:run(6)
      assert.same({ 1, 1 }, s:eval(b, "return seen"))
      assert.matches("within 3 s", s:eval(b, "return node:queue('failed'):get('long').error"))
      s:eval(a, "assert(queue:configure({ visibility = 9, timeout = false }) and queue:put(10))")
      s:run(11)
      assert.same({ { 1, 1, 9 }, 1 }, { s:eval(b, "return seen, queue:counts().dead") })
      assert.near(5, s:eval(b, "assert(queue:put(0, { id = 'a' })) return queue:remembers('a')"), 0.5)
      assert.near(86400, s:eval(b, "assert(queue:put(0, { id = 'b', remember = 86400 })) return queue:remembers('b')"), 0.5)
    end, "ignore")
  end)

  it("of a handle hold for that handle, but for the rate", function()
    virtual(1, function(s, a)
      assert.same({ 5, 3 }, { s:eval(a, [[
        local queue = node:queue("q", { visibility = 5, rate = 0.01 })
        assert(queue:configure({ visibility = 50, rate = false }) and queue:push(1, 2, 3))
        local list = queue:reserve_many(3)
        return list[1].visibility, #list]]) })
    end)
  end)
end)

describe("the rate of a queue", function()
  -- The most times within one second.
  local function peak(times)
    local most, first = 0, 1
    table.sort(times)
    for last, time in ipairs(times) do
      while time - times[first] >= 0.96 do -- less what the way to a worker may differ: a write of a client takes up to 30 ms here
        first = first + 1
      end
      most = math.max(most, last - first + 1)
    end
    return most
  end

  for way, code in pairs({
    work = "queue:work({ workers = 20 }, note)",
    reserve_many = "holt.go(function() while true do for _ in ipairs(queue:reserve_many(50, { wait = 9 })) do note() end end end)",
  }) do
    for _, rate in ipairs({ 60, 2.5 }) do
      it(("of %g holds in each second after an idle time, with %s at two nodes, and is nearly reached"):format(rate, way), function()
        virtual(2, function(s, a, b)
          s:eval(a, ("assert(node:queue('q'):configure({ rate = %g }) and node:queue('q'):put(0))"):format(rate))
          for _, name in ipairs({ a, b }) do
            s:eval(name, "queue, times = node:queue('q'), {} local function note() times[#times + 1] = holt.time.now() end " .. code)
          end
          s:run(3)
          s:eval(a, "assert(queue:push(('x'):rep(300):byte(1, -1)))")
          s:run(4)
          local times, more = s:eval(a, "return times"), s:eval(b, "return times")
          table.move(more, 1, #more, #times + 1, times)
          assert.is_true(peak(times) <= math.ceil(rate), peak(times))
          assert.is_true(#times - 1 >= 0.94 * 4 * rate, #times)
        end)
      end)
    end
  end

  it("is nearly reached over links with a delay", function()
    virtual(3, function(s, a, b)
      s:eval(a, "queue = node:queue('q', { rate = 100 }) assert(queue:ready() and queue:push(('x'):rep(600):byte(1, -1)))")
      local worker = s:eval(a, "return node:leader()") == a and b or a
      s:delay(0.04, worker)
      s:eval(worker, "done = 0 node:queue('q'):work({ workers = 50 }, function() done = done + 1 end)")
      s:run(2)
      local before = s:eval(worker, "return done")
      s:run(3)
      assert.near(3 * 96, s:eval(worker, "return done") - before, 3 * 10)
    end)
  end)

  it("changes for workers that wait for their next job", function()
    virtual(2, function(s, a, b)
      s:eval(a, "queue = node:queue('q', { rate = 0.01 }) assert(queue:ready() and queue:push(1, 2, 3, 4))")
      s:eval(b, "done = 0 node:queue('q', { rate = 0.01 }):work({ workers = 2 }, function() done = done + 1 end)")
      s:run(5)
      assert.equal(1, s:eval(b, "return done"))
      s:eval(a, "assert(queue:configure({ rate = 50 }))")
      s:run(0.6)
      assert.equal(4, s:eval(b, "return done"))
    end)
  end)
end)

describe("a pause for a time", function()
  it("ends by itself, also after clear, and shortens no other pause", function()
    virtual(1, function(s, a)
      s:eval(a, [[
        queue, done = node:queue("q"), 0
        assert(queue:pause({ seconds = 5 }) and queue:pause({ seconds = 1 }) and queue:put(1) and queue:clear() and queue:put(2))
        queue:work(function() done = done + 1 end)]])
      s:run(4)
      assert.near(1, s:eval(a, "return queue:counts().resumes_in"), 0.2)
      assert.equal(0, s:eval(a, "return done"))
      s:run(1.5)
      assert.same({ 1, false }, { s:eval(a, "return done, queue:counts().is_paused") })
      s:eval(a, "assert(queue:pause({ seconds = 1 }) and queue:pause() and queue:pause({ seconds = 1 }))")
      s:run(3)
      assert.same({ true }, { s:eval(a, "local counts = queue:counts() return counts.resumes_in or counts.is_paused") })
    end)
  end)
end)

describe("a script with options at a member", function()
  local SCRIPT = [[
    node = require("holt").node { cluster = { members = 3 } }
    queue = node:queue("q", { rate = wanted or 5 })
    assert(not is_broken, "broken")
  ]]

  test.sim("stores them once a run, and not from a refused reload", { script = test.write("options.lua", SCRIPT), nodes = 3, seeds = 1,
    errors = "ignore" }, function(s)
    local function stored()
      s:run(1)
      return s:eval(2, "return queue:options({ linearizable = true }).rate, node:status().cluster.applied")
    end
    s:ready()
    local rate, applied = stored()
    s:reload(1)
    assert.same({ 5, 5, applied }, { rate, stored() })
    s:eval(1, "assert(queue:configure({ rate = 1 })) node:queue('q', { rate = 5 }) wanted, is_broken = 7, true")
    pcall(s.reload, s, 1)
    assert.equal(1, (stored()))
    s:eval(3, "wanted = 6")
    s:reload(3)
    assert.equal(6, (stored()))
  end)
end)
