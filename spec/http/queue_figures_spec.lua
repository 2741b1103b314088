-- What the monitor says about queues, on the virtual clock.
-- Tags: http
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3, snapshot_threshold = 50 } }
  local ALL = require("holt.monitor.privacy").ALL
  function metric(series)
    require("holt.core").probe_start(node, false)
    local text = require("holt.monitor.prometheus")(node, ALL)
    return tonumber(text:match("%S+", (select(2, assert(text:find(series, 1, true))))))
  end
  function without_worker()
    local names = {}
    for _, alert in ipairs(require("holt.monitor.alerts")(node, node:status(), {}, ALL)) do
      names[#names + 1] = alert.code == "no_worker" and alert.message:match("'(.-)'") or nil
    end
    return table.concat(names, " ")
  end
]]

local function sim(name, f)
  test.sim(name, { script = test.write("figures.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    f(s)
  end)
end

local function figure(s, node, name, labels)
  return s:eval(node, "return metric(...)", ('holt_queue_%s{queue="mail"%s} '):format(name, labels and "," .. labels or ""))
end

local function idle_workers(s)
  return { figure(s, "n1", "idle_workers"), figure(s, "n2", "idle_workers"), figure(s, "n3", "idle_workers") }
end

local function all_idle_workers(s)
  local counts = idle_workers(s)
  return counts[1] + counts[2] + counts[3]
end

local function assert_alerts(s, names)
  for _, node in ipairs({ "n1", "n2", "n3" }) do
    assert.equal(names, s:eval(node, "return without_worker()"))
  end
end

describe("the figures of a queue", function()
  sim("count finished jobs and the times of each attempt at every member, without delays and back-offs", function(s)
    s:go("c1", [[
      local mail = node:queue("mail")
      assert(mail:put("a", { delay = 100 }))
      holt.sleep(102)
      local job = assert(mail:reserve())
      holt.sleep(5)
      assert(job:nack { delay = 100 })
      holt.sleep(120)
      job = assert(mail:reserve())
      holt.sleep(0.5)
      assert(job:ack())
      assert(mail:put("b", { id = "b" }) and mail:cancel("b") and mail:push("c") and mail:clear())]])
    s:run(230)
    for _, node in ipairs({ "n1", "n2", "n3" }) do
      assert.equal(1, figure(s, node, "finished_jobs_total"))
      assert.near(22, figure(s, node, "wait_duration_seconds_sum"), 0.5)
      assert.near(5.5, figure(s, node, "run_duration_seconds_sum"), 0.2)
      assert.same({ 0, 1, 2 }, { figure(s, node, "wait_duration_seconds_bucket", 'le="1"'),
        figure(s, node, "wait_duration_seconds_bucket", 'le="2.5"'), figure(s, node, "wait_duration_seconds_bucket", 'le="30"') })
    end
    local counts = s:eval("c1", "return node:queue('mail'):counts()")
    assert.same({ 1, 2, 2 }, { counts.finished, counts.waits.count, counts.runs.count })
  end)

  sim("go on through snapshots, and begin at 0 after a restart, whatever the log replays #slow", function(s)
    local work = [[
      local mail = node:queue("mail")
      for i = 1, ... do assert(mail:put(i) and mail:reserve():nack { delay = 0 } and mail:reserve { wait = 1 }:ack()) end]]
    s:eval("n1", work, 43)
    s:run(1)
    assert.equal(43, figure(s, "n2", "finished_jobs_total"))
    s:restart("n2")
    s:ready()
    s:run(1)
    assert.same({ 0, 0 }, { figure(s, "n2", "finished_jobs_total"), figure(s, "n2", "failures_total") })
    s:eval("n1", work, 2)
    s:run(1)
    assert.same({ 45, 2 }, { figure(s, "n1", "finished_jobs_total"), figure(s, "n2", "finished_jobs_total") })
  end)

  sim("count each idle worker at one member, without an entry of the log #slow", function(s)
    s:eval("n1", "assert(node:queue('mail'):put(0))")
    s:eval("n2", "workers = node:queue('mail'):work({ workers = 2 }, function() end)")
    s:run(1)
    s:go("n1", "node:queue('mail'):pop { wait = 5 }")
    s:run(1)
    assert.same({ 0, 2, 0 }, idle_workers(s))
    s:go("n3", "require('holt.api').perform(node, 'job_reserve', { name = 'mail', wait = 5 })")
    s:run(1)
    assert.same({ 0, 2, 1 }, idle_workers(s))
    s:eval("n2", "workers:close()")
    s:run(5)

    s:eval("c1", "workers = node:queue('mail'):work({ workers = 4 }, function(seconds) holt.sleep(seconds) end)")
    s:eval("n1", "for seconds = 5, 15, 5 do assert(node:queue('mail'):put(seconds)) end")
    s:run(3)
    assert.same({ 3, 1 }, { figure(s, "n1", "busy_workers"), all_idle_workers(s) })
    s:run(15)
    local applied = s:eval("n1", "return node:status().applied")
    s:run(5)
    assert.same({ 0, 4, applied }, { figure(s, "n1", "busy_workers"), all_idle_workers(s), s:eval("n1", "return node:status().applied") })
    s:stop("c1")
    s:run(1)
    assert.equal(0, all_idle_workers(s))
  end)
end)

describe("ready jobs without a worker #slow", function()
  sim("are an alert at every member, until a worker comes; again when it has died", function(s)
    s:eval("n1", "assert(node:queue('mail'):put(1, { delay = 100 }))")
    s:run(110)
    assert_alerts(s, "")
    s:run(10)
    assert_alerts(s, "mail")
    assert.near(20, figure(s, "n2", "unattended_seconds"), 1)
    s:eval("c1", "node:queue('mail'):work(function() holt.sleep(1000) end)")
    s:run(1)
    assert_alerts(s, "")
    s:crash("c1")
    s:run(60)
    assert_alerts(s, "mail")
  end)

  sim("are no alert where waiting has another reason", function(s)
    s:eval("c1", [[
      local function filled(name, options, put)
        local queue = node:queue(name, options)
        for i = 1, 20 do assert(queue:put(i, put)) end
        return queue
      end
      local function done() end
      filled("buried", { attempts = 1 }):work(function() return nil, "no" end)
      filled("long"):work(function() holt.sleep(1000) end)
      filled("rated", { rate = 1 / 40 }):work(done)
      filled("tenant's rate", { per_tenant = { rate = 1 / 40 } }, { tenant = "acme" }):work(done)
      assert(filled("popped"):pop() and node:queue("pushed"):push(1))
      paused, tenant = filled("paused"), filled("paused tenant", nil, { tenant = "acme" })
      assert(paused:pause() and tenant:pause { tenant = "acme" } and filled("timed"):pause { seconds = 80 })]])
    for _ = 1, 30 do
      s:run(3)
      assert_alerts(s, "")
    end
    s:eval("c1", "assert(paused:resume() and tenant:resume { tenant = 'acme' })")
    s:run(1)
    assert_alerts(s, "")
    s:run(15)
    assert_alerts(s, "paused paused tenant timed")
  end)
end)
