-- Tags: sample=6
local test = require("holt.test")

local HOUR, DAY, YEAR = 3600, 86400, 365 * 86400
local START = 1600000001 -- the right time of day when a simulation begins
local SCRIPT = "spec/helper/timekeeper.lua"

local function sim(name, members, clients, f)
  local given = { script = SCRIPT, nodes = math.max(members, 1), clients = clients, env = { MEMBERS = tostring(members) }, seeds = 2 }
  test.sim(name, given, function(s)
    s:ready()
    f(s)
  end)
end

local function right_time(s)
  return START + s:now()
end

local function assert_time(s, ahead)
  for _, name in ipairs(s.nodes) do
    if s:state(name) == "running" then
      local time = s:eval(name, "return node:time()")
      assert.is_near(right_time(s) + ahead, time, 0.25, name)
    end
  end
end

-- How many due times from `first` to `last` have run. No due time at all may have run twice.
local function runs(s, first, last)
  local seen, count = {}, 0
  for _, name in ipairs(s.nodes) do
    for text in s:output(name):gmatch("due (%d+)") do
      local due = tonumber(text)
      assert(not seen[due], text .. " has run twice")
      seen[due] = true
      if due >= first and due <= last then
        count = count + 1
      end
    end
  end
  return count
end

-- A schedule with an interval of 10 s runs each due time of the next minute.
local function assert_running(s)
  local first = math.ceil(right_time(s))
  s:run(62)
  assert.equal(6, runs(s, first, first + 59))
end

describe("the cluster's time of day", function()
  for _, members in ipairs { 2, 3, 4 } do
    sim(("of %d voters ignores the clock of the leader and of a client"):format(members), members, 1, function(s)
      local leader = s:eval(1, "return node:leader()")
      for _, skew in ipairs { YEAR, -HOUR, -START, 0 } do
        s:skew(leader, skew)
        s:skew("c1", skew)
        assert_time(s, 0)
        s:run(1)
        assert_time(s, 0)
      end
      assert.not_matches("has jumped", s:output(leader))
    end)
  end

  sim("follows a majority at once", 3, 1, function(s)
    s:skew(1, HOUR)
    s:skew(2, DAY)
    s:run(0.3)
    assert_time(s, HOUR)
  end)

  for _, members in ipairs { 1, 3 } do
    sim(("warns once of each jump that all of %d voters make together"):format(members), members, 0, function(s)
      for _, skew in ipairs { DAY, 0, 2 } do
        for _, name in ipairs(s.nodes) do
          s:skew(name, skew)
        end
        s:run(15)
      end
      for _, name in ipairs(s.nodes) do
        local jumps = {}
        for jump in s:output(name):gmatch("has jumped (%a+ by %d+) s") do
          table.insert(jumps, jump)
        end
        assert.same({ "forward by 86400", "back by 86400" }, jumps)
      end
    end)
  end

  sim("stays when two of five voters are wrong and two others are away", 5, 0, function(s)
    s:skew(1, YEAR)
    s:skew(2, YEAR)
    s:crash(4)
    s:crash(5)
    s:run(5)
    assert_time(s, 0)
  end)

  sim("is right at the first reading after a start, and runs on at a node that is cut off", 3, 1, function(s)
    for _, skew in ipairs { YEAR, -START } do
      s:skew(1, skew)
      s:skew("c1", skew)
      for _, step in ipairs { s.crash, s.restart } do
        for _, name in ipairs(s.nodes) do
          step(s, name)
        end
      end
      assert_time(s, 0)
    end
    s:crash(2)
    s:crash(3)
    s:skew(1, DAY)
    s:run(30)
    assert_time(s, 0)
    s:restart(1)
    assert.equal("no_quorum", s:eval(1, "return select(2, node:time(1)).code"))
    assert.equal("closed", s:eval(1, "holt.every(1, function() end) node:close() return select(2, node:time()).code"))
  end)

  sim("decides when a job with `at` is ready, also at a client that has just started", 3, 1, function(s)
    local leader = s:eval(1, "return node:leader()")
    s:skew(leader, YEAR)
    s:skew("c1", YEAR)
    s:restart("c1")
    for _, name in ipairs { "c1", leader } do
      s:eval(name, [[
        local queue, at = node:queue("q"), ...
        assert(queue:put(1, { at = at }))
        assert(node:txn(function(t) t:put(queue, 2, { at = at }) end))
        assert(queue:put(3, { at = at - 3600 }) and queue:reserve():snooze({ at = at }))
        assert(require("holt.api").perform(node, "job_put", { name = "q", jobs = { { body = 4, at = at } } }))]], START + 60)
    end
    s:run(59 - s:now())
    assert.equal(0, s:eval(1, "return node:queue('q'):size()"))
    s:run(2)
    assert.equal(8, s:eval(1, "return node:queue('q'):size()"))
  end)

  sim("keeps schedules and workflows on time at workers with wrong clocks", 3, 2, function(s)
    s:skew("c1", YEAR)
    s:skew("c2", -START)
    for _, name in ipairs { "c1", "c2" } do
      s:eval(name, "plan(10) flow = naps() assert(flow:start(node.name, { seconds = 30 }))")
    end
    local began = right_time(s)
    assert_running(s)
    assert.equal(0, runs(s, right_time(s), math.huge))
    for _, name in ipairs { "c1", "c2" } do
      local run = s:eval("c1", "return flow:get(...)", name)
      assert.is_near(began, run.started, 1)
      assert.is_near(began + 30, run.ended, 1)
    end
  end)

  sim("costs no entry of the log, even while a workflow sleeps", 3, 1, function(s)
    s:eval(1, "assert(naps():start('long', { seconds = 86400 }))")
    s:run(200)
    local commit = s:eval(1, "return node:status().commit")
    s:skew(1, HOUR)
    s:run(HOUR)
    assert.equal(commit, s:eval(1, "return node:status().commit"))
  end)
end)

describe("after the only clock was wrong, a schedule", function()
  for _, place in ipairs { { "a member", 1, 0 }, { "clients", 1, 2 }, { "a node without a cluster", 0, 0 } } do
    sim(("at %s continues, and repeats no run"):format(place[1]), place[2], place[3], function(s)
      for i = place[3] > 0 and 2 or 1, #s.nodes do
        s:eval(i, "plan(10, 'once')")
      end
      for _, skew in ipairs { YEAR, -START, 600, -100, -DAY } do
        s:run(20)
        s:skew(1, skew)
        s:run(25)
        s:skew(1, 0)
        s:run(11)
        assert_running(s)
      end
      s:run(1000 - s:now())
      assert.equal(30, runs(s, START + 650, START + 949)) -- Some of these ran 600 s early.
    end)
  end

  sim("that began in the future continues after a restart", 1, 0, function(s)
    s:skew(1, YEAR)
    s:eval(1, "plan(10)")
    s:run(25)
    s:stop(1)
    s:skew(1, 0)
    s:restart(1)
    s:eval(1, "assert(node:ready()) plan(10)")
    s:run(1)
    assert_running(s)
    local listed = s:eval(1, "return require('holt.api').perform(node, 'schedule_list', {})[1]")
    assert.is_near(right_time(s) - 5, listed.last, 5.1)
    assert.is_near(right_time(s) + 5, listed.next, 5.1)
  end)

  sim("that release 0.3 has left a year ahead continues, and one that is an hour ahead says that it waits", 1, 1, function(s)
    local leave = "assert(node:map('holt.schedules'):set('billing', { due = ..., node = 'old', plan = 'every 10 s' }))"
    s:eval(1, leave, START - 1 + YEAR)
    s:eval("c1", "plan(10)")
    s:wait_output("c1", "schedule 'billing' .* continues in the present")
    assert_running(s)
    s:eval(1, leave, START - 1 + HOUR)
    s:wait_output("c1", "schedule 'billing' .* waits")
  end)

  sim("that release 0.3 has run repeats none of those runs while the clock is a week behind", 1, 0, function(s)
    s:eval(1, "assert(node:map('holt.schedules'):set('billing', { due = ..., node = 'old', plan = 'every 10 s' })) plan(10)", START - 1)
    assert_running(s)
    s:skew(1, -7 * DAY)
    s:run(60)
    assert.equal(0, runs(s, 0, START - 1))
    s:skew(1, 0)
    s:run(11)
    assert_running(s)
  end)

  for members = 0, 1 do
    sim(("that began in 1970 has missed nothing from before its start, with %d members"):format(members), members, 0, function(s)
      s:skew(1, -START)
      s:eval(1, "plan(10, 'all')")
      s:run(5)
      s:skew(1, 0)
      assert_running(s)
      assert.equal(0, runs(s, DAY, START))
    end)
  end

  sim("repeats no run however often the clock is set #slow", 1, 2, function(s)
    s:each("plan(10, ...)", ({ "all", "skip" })[s.seed % 2 + 1])
    for _ = 1, 40 do
      s:skew(1, s:random(-300, 300) + s:random(-1, 1) * DAY)
      s:run(s:random(1, 20))
    end
    s:skew(1, 0)
    s:run(320)
    assert_running(s)
  end)
end)

for _, skew in ipairs { YEAR, -START } do
  sim(("sleeps and waits that began while the only clock was %d s off last for their duration"):format(skew), 1, 0, function(s)
    s:skew(1, skew)
    s:eval(1, [[
      local flow = naps()
      for _, seconds in ipairs { 600, 86400 } do
        assert(flow:start("sleep" .. seconds, { seconds = seconds }))
        assert(flow:start("wait" .. seconds, { seconds = seconds, signal = "never" }))
      end]])
    s:run(100)
    s:stop(1)
    s:skew(1, 0)
    s:restart(1)
    s:eval(1, "flow = naps()")
    for _, seconds in ipairs { 600, DAY } do
      s:run(seconds + 20 - s:now())
      for _, kind in ipairs { "sleep", "wait" } do
        assert.is_near(START + seconds + 10, s:eval(1, "return flow:get(...).ended", kind .. seconds), 10)
      end
    end
  end)
end

sim("an export keeps the limit of a snooze, if that comes first", 1, 0, function(s)
  s:eval(1, [[
    local queue, now = node:queue("q"), node:time()
    assert(queue:put("limit") and queue:reserve():snooze({ at = now + 1000, at_most = 10 }))
    assert(queue:put("time") and queue:reserve():snooze({ at = now + 20, at_most = 1000 }))
    assert(node:queue("copy"):import(queue:export()))]])
  for ready = 0, 2 do
    s:run(8)
    assert.equal(ready, s:eval(1, "return node:queue('copy'):size()"))
  end
end)

describe("on real processes", function()
  local function start(name, cluster, connect)
    local script = ("node = require('holt').node { cluster = { %s } }"):format(cluster)
    return test.start { name = name, script = script, connect = { connect }, listen = not cluster:find("client") }
  end

  local function shell(node, ...)
    local program = node:holt(...)
    assert.equal(0, program:wait())
    return program:output()
  end

  it("a wrong clock is in the log, the status, the alerts and the metrics #slow", function()
    local a = start("a", "members = 2")
    local b, c = start("b", "members = 2", a), start("c", "client = true", a)
    test.group({ a, b, c }):wait_for("node:time(1)")
    for _, node in ipairs { b, c } do
      node:eval("require('holt.core').skew_wall(-7550)")
      node:wait_output("behind the cluster's time of day")
      assert.matches("clock    WRONG: 75%d%d s behind", shell(node, "status"))
      local url = node:eval("return node:http({ listen = '127.0.0.1:0', monitor = true, dashboard = true }).url")
      local request = require("holt").http.request
      assert.matches("\nholt_cluster_clock_offset_seconds %-75%d%d", request(url .. "/metrics").body)
      assert.matches('"wrong_clock"', request(url .. "/dashboard/state").body)
    end
    a:wait_for("node:members()[1].clock_wrong or node:members()[2].clock_wrong")
    assert.matches("member   b [^\n]*clock 75%d%d s behind", shell(a, "status"))
    c:eval("require('holt.core').skew_wall(0)")
    c:wait_for("node:status().cluster.clock_wrong == false")
  end)
end)
