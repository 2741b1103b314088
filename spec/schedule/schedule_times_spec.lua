-- Tags: sample=2
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local ALONE = { script = "spec/helper/planner.lua", nodes = 1, seeds = 1 }

local function gaps(dues)
  local list = {}
  for i = 2, #dues do
    list[i - 1] = dues[i] - dues[i - 1]
  end
  return list
end

describe("a simulated schedule", function()
  test.sim("follows its zone across the end of summer time", ALONE, function(s)
    s:ready()
    s:skew(1, 1603585500 - s:eval(1, "return os.time()")) -- date -d '2020-10-25 02:25 CEST' +%s
    s:eval(1, "plan('30 2,3 * * *', { id = 'night', zone = 'Europe/Berlin' })")
    s:run(400)
    s:skew(1, 1603585500 - 1600000000 + 3300) -- over the next 55 minutes, to before the second 02:30
    s:run(600)
    assert.same({ 1603585800 }, s:eval(1, "return dues"))
    assert.equal(1603593000, s:eval(1, "return plan('30 2,3 * * *', { id = 'next', zone = 'Europe/Berlin' }):next()")) -- 03:30 CET
  end)

  test.sim("takes the next due time when a long run ends, however late", ALONE, function(s)
    s:ready()
    s:eval(1, "plan(nil, { id = 'slow', interval = 200 }, 265)")
    s:wait_until("three runs", function() return s:eval(1, "return #dues == 3") end, 1200)
    assert.same({ 200, 200 }, gaps(s:eval(1, "return dues")))
  end)

  test.sim("warns once of the runs that it skips after an outage", ALONE, function(s)
    local plans = [[
      plan("@hourly", { id = "rare" })
      plan(nil, { id = "frequent", interval = 30 })
      plan("@hourly", { id = "late", missed = "once" })
      plan("@yearly", { id = "idle" })]]
    s:ready()
    s:eval(1, plans)
    s:run(1)
    s:stop(1)
    s:run(3600)
    s:restart(1)
    s:ready()
    s:eval(1, plans)
    s:run(3600)
    local warned = {}
    for id, time in s:output(1):gmatch("schedule '(%a+)' skips the runs .- (%S+) UTC") do
      table.insert(warned, id .. " " .. time)
    end
    table.sort(warned)
    assert.same({ "frequent 12:27:00", "rare 13:00:00" }, warned)
  end)

  test.sim("warns of the runs that it skips after an outage of seconds", ALONE, function(s)
    s:ready()
    s:eval(1, "plan(nil, { id = 'poll', interval = 5 })")
    s:wait_until("a run", function() return s:eval(1, "#dues == 1") end)
    local last = s:eval(1, "dues[1]")
    assert.not_matches("skips", s:output(1))
    s:stop(1)
    s:run(12)
    s:restart(1)
    s:ready()
    s:eval(1, "plan(nil, { id = 'poll', interval = 5 })")
    s:run(20)
    assert.same({ os.date("!%T", last + 5) }, lists.matches(s:output(1), "'poll' skips the runs .- (%S+) UTC"))
  end)

  test.sim("does not take a long run for an outage", ALONE, function(s)
    s:ready()
    s:eval(1, "plan('* * * * *', { id = 'slow' }, 150)")
    s:run(400)
    assert.equal(3, s:eval(1, "#dues"))
    assert.not_matches("skips the runs", s:output(1))
  end)

  test.sim("misses nothing from before it was changed, but what came afterwards", ALONE, function(s)
    s:ready()
    s:eval(1, "plan('@yearly', { id = 'digest', missed = 'all' })")
    s:run(100)
    s:restart(1)
    s:ready()
    local changed = s:eval(1, "plan(nil, { id = 'digest', missed = 'all', interval = 30 }) return os.time()")
    s:run(0.2)
    assert.same({}, s:eval(1, "return dues"))
    s:stop(1)
    s:run(90)
    s:restart(1)
    s:ready()
    s:eval(1, "plan(nil, { id = 'digest', missed = 'all', interval = 30 })")
    s:run(1)
    local first = changed // 30 * 30 + 30
    assert.same({ first, first + 30, first + 60 }, { table.unpack(s:eval(1, "return dues"), 1, 3) })
  end)

  test.sim("is listed with its last and next run, in its zone, and with the first run that it has missed", ALONE, function(s)
    local list = "return require('holt.api').perform(node, 'schedule_list', {})"
    s:ready()
    assert.same({}, s:eval(1, list))
    s:eval(1, "plan('@yearly', { id = 'a', zone = 'Asia/Tokyo' }) poll = plan(nil, { id = 'b', interval = 100 })")
    s:run(250)
    local last, year = s:eval(1, "poll:close() return dues[#dues], os.date('!*t').year")
    local yearly, poll = table.unpack(s:eval(1, list))
    assert.same({ id = "a", plan = "0 0 1 1 * Asia/Tokyo", next = yearly.next }, yearly)
    assert.equal(year .. "-12-31 15:00", os.date("!%F %R", yearly.next))
    assert.same({ id = "b", plan = "every 100 s", last = last, node = "n1", next = last + 100 }, poll)
    s:run(200)
    assert.equal(last + 100, s:eval(1, list)[2].missed)
  end)

  local PAIR = { script = ALONE.script, nodes = 1, clients = 1, seeds = 1 }
  test.sim("warns once when another node has other times under its id", PAIR, function(s)
    s:ready()
    s:eval("n1", "plan(nil, { id = 'sweep', interval = 2 }) plan(nil, { id = 'same', interval = 2 })")
    s:run(1)
    s:eval("c1", "plan(nil, { id = 'sweep', interval = 3 }) plan(nil, { id = 'same', interval = 2 })")
    s:run(30)
    for name, words in pairs({ n1 = "'every 2 s' here, but 'every 3 s'", c1 = "'every 3 s' here, but 'every 2 s'" }) do
      assert.matches("schedule 'sweep' is " .. words, s:output(name))
      assert.equal(1, select(2, s:output(name):gsub("its own id", "")))
    end
  end)
end)

describe("a run of a schedule", function()
  local TRIO = { script = ALONE.script, nodes = 1, clients = 2, seeds = 1 }
  local UNFINISHED = "the run that was due at %S+ (%S+) UTC may not have finished"

  local function start_run(s, name, seconds)
    s:eval(name, "plan('@daily', { id = 'night' }, ...)", seconds)
    s:run(s:eval(name, "86400 - os.time() % 86400") + 1)
    return s:eval(name, "dues[1]")
  end

  local function warnings(s)
    return lists.matches(s:output("n1") .. s:output("c1") .. s:output("c2"), UNFINISHED)
  end

  test.sim("is reported by one other node if its node dies, and is not repeated", TRIO, function(s)
    s:ready()
    start_run(s, "c1", 600)
    s:eval("n1", "plan('@daily', { id = 'night' })")
    s:eval("c2", "plan('@daily', { id = 'night' })")
    s:crash("c1")
    s:run(300)
    assert.same({ "00:00:00" }, warnings(s))
    assert.same({ {}, {} }, { s:eval("n1", "dues"), s:eval("c2", "dues") })
  end)

  test.sim("is reported at once by the next boot of its node", ALONE, function(s)
    s:ready()
    start_run(s, 1, 600)
    s:crash(1)
    s:restart(1)
    s:ready()
    s:eval(1, "plan('@daily', { id = 'night' })")
    s:run(1)
    assert.same({ "00:00:00" }, lists.matches(s:output(1), UNFINISHED))
  end)

  test.sim("is not reported if it takes hours, or ends during a stop", TRIO, function(s)
    s:ready()
    local due = start_run(s, "c1", 4 * 3600)
    s:eval("n1", "plan('@daily', { id = 'night' })")
    s:run(due + 4 * 3600 - 2 - s:eval("n1", "os.time()"))
    s:stop("c1")
    s:run(3 * 3600 + 600)
    assert.same({}, warnings(s))
  end)

  test.sim("is not reported as unfinished if it raises an error", tables.merged(ALONE, { errors = "ignore" }), function(s)
    s:ready()
    s:eval(1, "node:every('@hourly', { id = 'wrong' }, function() error('boom') end)")
    s:run(7200)
    assert.matches("boom", s:output(1))
    assert.not_matches(UNFINISHED, s:output(1))
  end)

  test.sim("is not reported if all nodes are suspended meanwhile", TRIO, function(s)
    s:ready()
    start_run(s, "c1", 3000)
    s:eval("n1", "plan('@daily', { id = 'night' })")
    s:run(5)
    s:pause("n1")
    s:pause("c1")
    s:run(600)
    s:resume("n1")
    s:resume("c1")
    s:run(4000)
    assert.same({}, warnings(s))
  end)

  test.sim("is not reported if another task exits when it ends", ALONE, function(s)
    s:ready()
    s:eval(1, [[
      local holt = require("holt")
      local done = holt.channel(1)
      node:every("@hourly", { id = "last" }, function() done:send(true) end)
      holt.go(function() done:receive() holt.exit(0) end)]])
    s:run(3600)
    s:restart(1)
    s:ready()
    s:eval(1, "plan('@hourly', { id = 'last' })")
    s:run(1)
    assert.not_matches(UNFINISHED, s:output(1))
  end)

  for what, case in pairs({
    ["a commit takes most of the interval"] = { nodes = { "n1" }, commit = 0.6, work = 0 },
    ["its work and a commit fill the interval"] = { nodes = { "n1" }, commit = 0.2, work = 0.7 },
    ["three nodes race for it on a slow disk"] = { nodes = { "n1", "c1", "c2" }, commit = 0.3, work = 0 },
  }) do
    test.sim("comes at each due time and is not reported if " .. what, TRIO, function(s)
      s:ready()
      for _, name in ipairs(case.nodes) do
        s:eval(name, "poll = plan(nil, { id = 'poll', interval = 1 }, ...)", case.work)
      end
      s:run(3)
      s:slow_disk("n1", case.commit)
      s:run(30)
      local dues = {}
      for _, name in ipairs(case.nodes) do
        dues = lists.joined(dues, s:eval(name, "poll:close() return dues"))
      end
      table.sort(dues)
      assert.is_true(#dues >= 30)
      assert.same({ [1] = true }, lists.set(gaps(dues)))
      s:eval("n1", "plan(nil, { id = 'poll', interval = 1 })")
      s:heal_disk("n1")
      s:run(100)
      assert.same({}, warnings(s))
    end)
  end

  test.sim("is reported within minutes after many heartbeats, although later runs have followed it", TRIO, function(s)
    s:ready()
    s:eval("c1", "plan(nil, { id = 'poll', interval = 10 }, 600)")
    s:wait_until("a run", function() return s:eval("c1", "#dues == 1") end)
    local due = s:eval("c1", "dues[1]")
    s:eval("n1", "plan(nil, { id = 'poll', interval = 10 })")
    s:run(45)
    s:crash("c1")
    s:run(150)
    assert.same({ os.date("!%T", due) }, warnings(s))
    assert.same({ [10] = true }, lists.set(gaps(s:eval("n1", "dues"))))
  end)
end)

describe("the runs of a schedule at several nodes", function()
  -- `plan(options, seconds)` prints the start and the end of each run, by the cluster's time.
  local SCRIPT = [[
    holt = require("holt")
    node = holt.node { cluster = { members = 3 } }
    function plan(options, seconds)
      schedule = node:every(options, function(due)
        is_running = true
        print(("run %d begins at %.3f"):format(due, node:time()))
        holt.sleep(seconds)
        print(("run %d ends at %.3f"):format(due, node:time()))
        is_running = false
      end)
    end]]
  local NAMES = { "n1", "n2", "n3", "c1" }

  -- Each of `names` plans the schedule; the scenario gets the node of the first run.
  local function story(title, names, options, seconds, scenario)
    it(title, function()
      test.sim(title, { script = test.write("runs.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
        s:ready()
        for _, name in ipairs(names) do
          s:eval(name, "plan(...)", tables.merged({ id = "sweep" }, options), seconds)
        end
        local first
        s:wait_until("a run", function()
          first = lists.filter(names, function(name) return s:eval(name, "is_running") end)[1]
          return first
        end, 2 * options.interval + 5)
        scenario(s, first)
      end)
    end)
  end

  local function runs_of(s)
    local runs = {}
    for _, name in ipairs(NAMES) do
      for due, time in s:output(name):gmatch("run (%d+) begins at (%S+)") do
        local ends = s:output(name):match("run " .. due .. " ends at (%S+)")
        runs[#runs + 1] = { node = name, due = tonumber(due), begins = tonumber(time), ends = tonumber(ends) }
      end
    end
    return tables.sort_by(runs, "begins")
  end

  -- Each run begins when the one before has ended, and at most `delay` seconds later.
  local function assert_in_turn(runs, count, delay)
    assert.is_true(#runs >= count, #runs)
    for i = 2, #runs do
      local pause = runs[i].begins - runs[i - 1].ends
      assert.is_true(pause >= 0 and pause <= delay, pause)
    end
  end

  for how, seconds in pairs({ ["a little"] = 2.5, ["by many heartbeats #slow"] = 35 }) do
    story("do not overlap if each outlasts the interval " .. how, NAMES, { interval = 1 }, seconds, function(s, first)
      s:run(3 * seconds)
      assert_in_turn(runs_of(s), 3, 0.5)
      assert.matches("no node starts another run until then.*jobs run side by side", s:output(first))
    end)
  end

  story("do not overlap while they catch up on every due time #slow", NAMES, { interval = 1, missed = "all" }, 12, function(s)
    s:run(50)
    local runs = runs_of(s)
    assert_in_turn(runs, 4, 0.5)
    assert.same({ [1] = true }, lists.set(gaps(lists.map(runs, function(run) return run.due end))))
  end)

  story("do not overlap when the leader changes", { "n1", "n2", "n3" }, { interval = 1, leader = true }, 15, function(s, first)
    local successor = first == "n1" and "n2" or "n1"
    s:eval(first, "assert(node:transfer(...))", successor)
    s:run(20)
    local runs = runs_of(s)
    assert_in_turn(runs, 2, 2)
    assert.equal(successor, runs[2].node)
  end)

  it("do not overlap, and repeat no id, if each term of on_leader opens the schedule", function()
    local script = test.write("terms.lua", SCRIPT .. "\nnode:on_leader(function() plan({ id = 'sweep', interval = 1 }, 4) end)")
    test.sim("three terms", { script = script, nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      local first = s:eval("n1", "node:leader()")
      local second = first == "n1" and "n2" or "n1"
      s:run(2)
      s:eval(first, "assert(node:transfer(...))", second)
      s:run(4)
      s:eval(second, "assert(node:transfer(...))", first)
      s:run(6)
      local runs = runs_of(s)
      assert_in_turn(runs, 3, 2)
      assert.same({ first, second, first }, { runs[1].node, runs[2].node, runs[3].node })
      assert.not_matches("same id", s:output(first))
    end)
  end)

  story("do not overlap if a node closes its schedule and opens it again", { "n1" }, { interval = 1 }, 15, function(s)
    s:eval("n1", "schedule:close() plan({ id = 'sweep', interval = 1 }, 15)")
    s:run(20)
    assert_in_turn(runs_of(s), 2, 2)
  end)

  story("do not overlap when a node restarts meanwhile #slow", { "n1" }, { interval = 1 }, 40, function(s)
    s:run(15)
    s:restart("n2")
    s:ready()
    s:eval("n2", "plan({ id = 'sweep', interval = 1 }, 40)")
    s:run(30)
    assert_in_turn(runs_of(s), 2, 0.5)
  end)

  for how, options in pairs({ [""] = { interval = 1 }, [", with leader = true"] = { interval = 1, leader = true } }) do
    for _, seconds in ipairs({ 8, 20, 45 }) do
      local title = ("do not overlap after %d s without a quorum%s%s"):format(seconds, how, seconds == 20 and "" or " #slow")
      story(title, { "n1", "n2", "n3" }, options, 600, function(s, first)
        s:run(5)
        s:cut("n1")
        s:cut("n2")
        s:run(seconds)
        s:heal()
        s:cut(first) -- The others have a quorum again before its heartbeat arrives.
        s:run(5)
        s:heal()
        s:run(15)
        assert.equal(1, #runs_of(s))
      end)
    end
  end

  story("do not overlap a client's run after a loss of the quorum #slow", { "c1" }, { interval = 1 }, 600, function(s)
    s:eval("n1", "plan({ id = 'sweep', interval = 1 }, 600)")
    s:run(5)
    s:cut("n1")
    s:cut("n2")
    s:run(20)
    s:heal()
    s:run(15)
    assert.equal(1, #runs_of(s))
  end)

  story("wait at a client after a loss of the quorum, and go on there after a crash #slow", { "n3" }, { interval = 1 }, 600, function(s)
    s:eval("c1", "plan({ id = 'sweep', interval = 1 }, 600)")
    s:run(5)
    s:cut("n1")
    s:cut("n2")
    s:run(20)
    s:heal()
    s:run(15)
    assert.equal(1, #runs_of(s))
    s:crash("n3")
    s:run(12)
    assert.equal("c1", runs_of(s)[2].node)
  end)

  story("overlap with a warning if the node of a run is cut off", { "n1", "n2" }, { interval = 1 }, 600, function(s, first)
    s:cut(first)
    s:run(15)
    local warning = "a run starts although the run that was due at [^\n]* its node '(%w+)' has sent no heartbeat"
    assert.same({ first }, lists.matches(s:output(runs_of(s)[2].node), warning))
  end)

  story("go on at another node with a due time that a long run has delayed #slow", NAMES, { interval = 200 }, 290, function(s, first)
    s:eval(first, "schedule:close()")
    s:run(310)
    local runs = runs_of(s)
    assert_in_turn(runs, 2, 10)
    assert.equal(200, runs[2].due - runs[1].due)
  end)

  story("go on within 10 s of a crash, and warn of the skipped due times", NAMES, { interval = 1 }, 600, function(s, first)
    s:run(5)
    local crashed_at = s:eval(first, "node:time()")
    s:crash(first)
    s:run(12)
    local runs = runs_of(s)
    assert.equal(2, #runs)
    assert.is_true(runs[2].begins - crashed_at <= 10.5, runs[2].begins - crashed_at)
    assert.matches("'sweep' skips the runs", s:output(runs[2].node))
  end)

  story("lose no due time to a crash long before it #slow", NAMES, { interval = 60 }, 600, function(s, first)
    s:crash(first)
    s:run(75)
    local runs = runs_of(s)
    assert.equal(60, runs[2].due - runs[1].due)
    assert.is_true(runs[2].begins - runs[2].due <= 10.5)
  end)

  story("wait 10 s at most for a heartbeat that a wrong clock has dated", NAMES, { interval = 1 }, 600, function(s, first)
    local other = first == "n1" and "n2" or "n1"
    s:crash(first)
    s:eval(other, [[assert(node:map("holt.schedules"):update("sweep", function(entry)
      entry.running[1].beat = os.time() + 86400
      return entry
    end))]])
    local changed_at = s:eval(other, "node:time()")
    s:run(15)
    local waited = runs_of(s)[2].begins - changed_at
    assert.is_true(waited >= 10 and waited <= 12, waited)
  end)

  story("send no heartbeat before the next due time", { "n1" }, { interval = 60 }, 25, function(s)
    local revision = "return node:map('holt.schedules'):entry('sweep').revision"
    local claimed = s:eval("n1", revision)
    s:run(20)
    assert.equal(claimed, s:eval("n1", revision))
  end)
end)

describe("a schedule", function()
  it("does not run before os.time has reached its due time", function()
    local time = os.time
    local late = stub(os, "time", function() return math.floor(core.wall() - 0.2) end)
    finally(function() late:revert() end)
    local node <close> = holt.node({ transport = "memory" })
    local gate, early = core.gate(), nil
    node:every({ interval = 1 }, function(due)
      early = early or os.time() < due or time() < due
      gate:open()
    end)
    assert.is_true(gate:wait(PATIENCE))
    assert.is_false(early)
  end)

  it("warns of slips, with their line; the id of the schedule that a reload replaces is no slip", function()
    local member = test.start({ name = "a", script = [[
      node = require("holt").node { cluster = { members = 1 } }
      node:every("@daily", { id = "once" }, print)
      node:every("@daily", { id = "closed" }, print):close()
      node:every("@daily", { id = "closed" }, print)
      node:every("*/90 * * * *", { id = "step" }, print)
      print("end of the script")]] })
    member:wait_output("end of the script")
    member.process:kill("HUP")
    member:wait_output("end of the script.*end of the script")
    local warned = {}
    for line, id in member:output():gmatch("%.lua:(%d+): schedule '(%a+)'") do
      warned[#warned + 1] = line .. " " .. id
    end
    assert.same({ "5 step", "5 step" }, warned)
  end)

  it("with the id of an open one fails a start and a reload, and only warns in a handler", function()
    local once = [[
      node = require("holt").node { cluster = { members = 1 } }
      node:every({ interval = 1, id = "nightly" }, function(due) last = due end)
      node:serve("ensure", function() return node:every("@daily", { id = "sweep" }, print).id end)
    ]]
    local twice = test.write("twice.lua", once .. 'node:every("@hourly", { id = "nightly" }, print)')
    local REFUSAL = ".lua:4: node:every: another open schedule of this node has the id 'nightly'"
    local program = test.holt({ "run", twice })
    assert.equal(1, program:wait())
    assert.matches(REFUSAL, program:output(), 1, true)
    test.sim("a repeated id", { script = test.write("once.lua", once), nodes = 1, seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      assert.matches(REFUSAL, tostring(select(2, s:reload("n1", { script = twice }))), 1, true)
      s:run(5)
      assert.is_true(s:eval(1, "os.time() - last <= 1"))
      assert.same({ "sweep", "sweep" }, s:eval(1, "return { node:call('ensure'), (node:call('ensure')) }"))
      assert.same({ "sweep" }, lists.matches(s:output(1), "schedule '(%a+)': another schedule of this node has the same id"))
    end)
  end)

  it("outside a cluster warns of `missed`, and runs no due time twice across a slow reload", function()
    local script = test.write("a.lua", [[
      local holt = require("holt")
      node = holt.node {}
      local run = holt.now()
      node:every({ interval = 1, missed = "all" }, function(due) print("due " .. due .. " of " .. run) end)
      holt.sleep(1.2)
      print("end of " .. run)]])
    test.sim("a slow reload", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:run(3)
      s:reload("n1")
      s:run(4)
      local output, last = s:output("n1"), nil
      assert.matches("end of.*end of (%S+).*due %d+ of %1", output)
      for due in output:gmatch("due (%d+) of") do
        assert.equal(last and last + 1 or tonumber(due), tonumber(due))
        last = tonumber(due)
      end
      assert.matches("option 'missed' does not cover the time that the node is stopped", output)
    end)
  end)
end)
