-- Clients of a cluster that gives the same revisions to other writes: it was restored from copies of its data directories, or has none.
-- Tags: sample=7
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d, snapshot_threshold = 50 } }
  codes, plain, jobs = node:map("codes", { offline = true }), node:map("codes", {}), node:queue("jobs", { visibility = 600 })
  heard = {}
  for _, event in ipairs { "insert", "update", "remove", "resync" } do
    codes:on(event, function(key) heard[#heard + 1] = event == "resync" and event or event .. " " .. key end)
  end
  function all()
    local found = {}
    for key, value in codes:pairs() do found[key] = value end
    return found
  end
  function pad(count)
    for i = 1, count do assert(node:map("other"):set("n", i, { timeout = 60 })) end
  end
  function pad_to(revision)
    while require("holt.core").cluster_revision(node) < revision do pad(1) end
  end
  function code(_, err) return err and err.code end
  if node.name == "c1" then
    local ask = require "holt.backend.client.ask"
    local wait = ask.wait
    comparisons = 0
    function ask.wait(own, limit, name, ...)
      comparisons = comparisons + (name == "copies.open" and 1 or 0)
      return wait(own, limit, name, ...)
    end
  end
]]
local GONE_BACK, TAKEN = "the cluster has gone back", "the copy has taken its entries"

local function catch_up(s)
  s:run(1)
  s:wait_until("the copy is current", function() return s:eval("c1", "return codes:copy().is_current") end, 600)
  assert(s:eval("c1", "return codes:ready(60)"))
end

local function scenario(name, options, f)
  it(name, function()
    local count = options.nodes or 1
    local script = test.write("node.lua", SCRIPT:format(count))
    local settings = { script = script, nodes = count, clients = 1, seeds = options.seeds or 1, data = options.data }
    local report = test.sim.run(settings, function(s)
      s:ready()
      assert(s:eval("n1", "return codes:set('old', 1, { timeout = 60 })"))
      catch_up(s)
      f(s, count)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end

-- Copy the disks of the running members, in the middle of a term. The result restores them while the client is cut off.
local function copy_disks(s, count)
  local copies = {}
  s:run(1)
  for i = 1, count do
    copies[i] = s:copy_disk("n" .. i)
  end
  return function()
    s:cut("c1")
    for i = 1, count do
      s:restore_disk("n" .. i, copies[i])
    end
    for i = 1, count do
      s:restart("n" .. i)
    end
    s:run(5)
  end
end

describe("after a restore of data directories, an offline copy", function()
  local function takes_the_entries(is_rebooted, padding)
    return function(s, count)
      local restore = copy_disks(s, count)
      s:eval("n1", "pad(20) assert(codes:set('forgotten', 2))")
      catch_up(s)
      restore()
      s:eval("n1", "pad(1) assert(codes:set('new', 3)) assert(codes:remove('old')) pad(...)", padding)
      if is_rebooted then
        s:crash("c1")
        s:restart("c1")
        s:run(1)
      end
      assert.same({ old = 1, forgotten = 2 }, s:eval("c1", "heard = {} return all()"))
      s:heal()
      catch_up(s)
      assert.same({ new = 3 }, s:eval("c1", "return all()"))
      return s:eval("c1", "return heard")
    end
  end

  for _, case in ipairs({
    { "is behind it", 0 },
    { "has passed it", 25 },
    { "has passed it, and has compacted its log", 200 },
  }) do
    for _, is_rebooted in ipairs({ true, false }) do
      local name = ("of a %s client takes the entries of a cluster that %s"):format(is_rebooted and "rebooted" or "running", case[1])
      scenario(name, { nodes = is_rebooted and 1 or 3 }, function(s, count)
        assert.same({ "resync" }, takes_the_entries(is_rebooted, case[2])(s, count))
        assert.matches(TAKEN, s:output("c1"))
      end)
    end
  end

  scenario("is readable, and not current, while it is compared", {}, function(s, count)
    local restore = copy_disks(s, count)
    s:eval("n1", "assert(codes:set('forgotten', 2))")
    catch_up(s)
    restore()
    s:eval("n1", "assert(codes:set('large', ('x'):rep(200000))) pad(10)")
    s:throttle(20000)
    s:heal()
    local before = s:eval("c1", "return comparisons")
    s:wait_until("it compares", function() return s:eval("c1", "return comparisons") > before end, 600)
    assert.same({ false, 2 }, s:eval("c1", "return { codes:copy().is_current, (codes:get('forgotten')) }"))
    catch_up(s)
    assert.is_nil(s:eval("c1", "return (codes:get('forgotten'))"))
  end)
end)

describe("an offline copy of a cluster that was not restored", function()
  local function changes_during_restart(s, count)
    s:cut("c1")
    s:eval("c1", "heard, comparisons = {}, 0")
    for i = 1, count do
      s:crash("n" .. i)
      s:restart("n" .. i)
    end
    s:run(60)
    s:eval("n1", "assert(codes:set('a', 1)) assert(codes:set('a', 2)) assert(codes:remove('a'))")
    s:heal()
    catch_up(s)
    assert.same({ "insert a", "update a", "remove a" }, s:eval("c1", "return heard"))
    assert.not_matches(TAKEN, s:output("c1"))
    assert.not_matches(GONE_BACK, s:output("c1"))
    return s:eval("c1", "return comparisons")
  end

  scenario("is not compared after its members have started from snapshots", { nodes = 3 }, function(s, count)
    s:eval("n1", "pad(200)")
    s:eval("c1", "assert(codes:set('old', 2))")
    catch_up(s)
    assert.equal(0, changes_during_restart(s, count))
  end)
end)

describe("a client that runs through a restore of data directories", function()
  for _, padding in ipairs({ 0, 60 }) do
    local when = padding == 0 and ", while the cluster is behind it" or ", when the cluster has passed it"

    scenario("reads, writes, and tells its listeners and watches" .. when, { nodes = 3 }, function(s, count)
      s:eval("c1", "assert(plain:set('own', 1)) plain:on('resync', function() is_resynced = true end):on('insert', function() end)")
      local restore = copy_disks(s, count)
      s:go("c1", [[
        mirror = {}
        for change in plain:watch { resync = true } do
          if change.type == "reset" then mirror = {} else mirror[change.key] = change.value end
        end]])
      s:go("c1", "failure = select(2, pcall(function() for _ in plain:watch() do end end)).code")
      s:eval("c1", "pad(20) assert(plain:set('forgotten', 2))")
      s:run(1)
      restore()
      s:eval("n1", "pad(1) assert(codes:set('new', 3)) pad(...)", padding)
      s:heal()
      catch_up(s)
      assert.same({ new = 3 }, s:eval("c1", "return plain:get_all { 'forgotten', 'new' }"))
      assert(s:eval("c1", "return plain:set('own', 4)"))
      s:run(1)
      assert.same({ { old = 1, own = 4, new = 3 }, "compacted", true }, s:eval("c1", "return { mirror, failure, is_resynced }"))
      assert.equal(1, select(2, s:output("c1"):gsub(GONE_BACK, "")))
    end)
  end

  scenario("loses its lock, whose ticket another holder has", {}, function(s, count)
    local restore = copy_disks(s, count)
    local LOCK = "held = assert(node:lock('gate', { ttl = 600, cancel = false })) return held.fence"
    local fence = s:eval("c1", "pad(10) " .. LOCK)
    restore()
    assert.equal(fence, s:eval("n1", "pad_to(... - 1) " .. LOCK, fence))
    s:heal()
    catch_up(s)
    assert.is_false(s:eval("c1", "return held:is_held()"))
    s:eval("c1", "held:close()")
    assert.same({ "n1" }, s:eval("c1", "return node:holders('gate')"))
  end)

  scenario("does not take the lock of the holder that has got the ticket of its waiter", {}, function(s, count)
    local restore = copy_disks(s, count)
    s:eval("n1", "held = assert(node:lock('gate', { ttl = 600, cancel = false }))")
    s:eval("c1", [[
      local core = require "holt.core"
      local number_key = core.number_key
      function core.number_key(number) ticket = number return number_key(number) end]])
    s:go("c1", "pad(20) held = node:lock('gate', { wait = 3000, ttl = 600, try = true })")
    s:run(5)
    restore()
    local ticket = s:eval("c1", "return ticket")
    assert.equal(ticket, s:eval("n1", "pad_to(... - 1) held = assert(node:lock('gate', { ttl = 600 })) return held.fence", ticket))
    s:heal()
    catch_up(s)
    s:run(250)
    assert.is_false(s:eval("c1", "return held ~= nil"))
    assert.is_true(s:eval("n1", "return held:close()"))
    s:wait_until("the waiter has the lock", function() return s:eval("c1", "return held ~= nil") end, 10)
  end)

  scenario("does not continue a loop on the map that has got the revision of its own", {}, function(s, count)
    local FILL = "for i = 1, 3 do assert(plain:set('k' .. i, (...):rep(200000))) end return plain:entry('k3').revision"
    local restore = copy_disks(s, count)
    local revision = s:eval("n1", "pad(20) " .. FILL, "a")
    s:go("c1", [[
      letters = ""
      _, failure = pcall(function()
        for _, value in plain:pairs() do
          letters = letters .. value:sub(1, 1)
          repeat holt.sleep(1) until is_back
        end
      end)
      is_done = true]])
    s:run(2)
    restore()
    assert.equal(revision, s:eval("n1", "pad_to(select(2, ...) - 3) " .. FILL, "b", revision))
    s:heal()
    catch_up(s)
    s:eval("c1", "is_back = true")
    s:wait_until("the loop ends", function() return s:eval("c1", "return is_done") end, 60)
    assert.matches("^a+$", s:eval("c1", "return letters"))
    assert.equal("compacted", s:eval("c1", "return failure.code"))
  end)

  scenario("runs a transaction again that has read from the lost history", {}, function(s, count)
    local SET = "assert(plain:set('from', (...))) return plain:entry('from').revision"
    local restore = copy_disks(s, count)
    local revision = s:eval("n1", "pad(20) " .. SET, "lost")
    s:go("c1", [[
      local other = node:map("other")
      is_done = node:txn(function(t)
        local value = t:get(plain, "from")
        has_read = true
        t:get(other, "absent")
        t:set(plain, "to", value)
      end, { timeout = 600 })]])
    s:wait_until("it has read", function() return s:eval("c1", "return has_read") end, 60)
    restore()
    assert.equal(revision, s:eval("n1", "pad_to(select(2, ...) - 1) " .. SET, "present", revision))
    s:heal()
    s:wait_until("it has committed", function() return s:eval("c1", "return is_done") end, 100)
    assert.equal("present", s:eval("n1", "return plain:get('to')"))
  end)

  scenario("cancels the work on a forgotten job, and takes the next one", {}, function(s, count)
    local restore = copy_disks(s, count)
    s:eval("c1", "done = {} jobs:work(function(seconds) holt.sleep(seconds) done[#done + 1] = seconds end)")
    s:eval("n1", "assert(jobs:put(500))")
    s:run(1)
    restore()
    s:eval("n1", "assert(jobs:put(1))")
    s:heal()
    s:wait_until("a job is done", function() return s:eval("c1", "return #done") > 0 end, 100)
    assert.same({ 1 }, s:eval("c1", "return done"))
  end)
end)

-- The result starts the only member of a cluster without data directories again, while the client is cut off.
local function begin_anew(s)
  return function()
    s:cut("c1")
    s:crash("n1")
    s:restart("n1")
    s:run(5)
  end
end

for history, kind in pairs({
  ["a restored cluster"] = { prepare = copy_disks },
  ["a new cluster in memory"] = { prepare = begin_anew, data = false },
}) do
  describe(("a job whose number and fence %s has given to another"):format(history), function()
    local RESERVE = "job = assert(jobs:reserve()) "
    local WORK = "jobs:work(function(_, given) job = given repeat holt.sleep(1) until may_end end) repeat holt.sleep(1) until job "
    local SHORT_WORK = WORK:gsub("work%(", "work({ visibility = 60 }, ")
    for _, case in ipairs({
      { name = "ack", take = RESERVE, after = "job:ack()" },
      { name = "nack", take = RESERVE, after = "job:nack()" },
      { name = "extend", take = RESERVE, after = "job:extend(0.1)" },
      { name = "t:ack", take = RESERVE, after = "node:txn(function(t) t:ack(job) end)" },
      { name = "t:nack", take = RESERVE, after = "node:txn(function(t) t:nack(job) end)" },
      { name = "t:progress", take = RESERVE, after = "node:txn(function(t) t:progress(job) t:set(plain, 'k', 1) end)" },
      { name = "ack after attach", take = RESERVE .. "job = jobs:attach(job:detach()) ", after = "job:ack()" },
      { name = "waiting ack of a worker", take = WORK, before = "may_end = true" },
      { name = "renewal by a worker", take = SHORT_WORK, after = "holt.sleep(21) or job:is_held()" },
    }) do
      scenario("is not hit by the " .. case.name, { data = kind.data }, function(s, count)
        local go_back = kind.prepare(s, count)
        local KEY = "return { job.number, job.fence }"
        local forgotten = s:eval("c1", "assert(jobs:put('forgotten')) pad(20) " .. case.take .. KEY)
        go_back()
        assert.same(forgotten, s:eval("n1", "assert(jobs:put('new')) pad_to(... - 1) " .. RESERVE .. KEY, forgotten[2]))
        s:eval("c1", case.before or "return")
        s:run(2)
        s:heal()
        catch_up(s)
        assert.is_false(s:eval("c1", ("return (%s) == true"):format(case.after or "job.is_acknowledged")))
        s:run(1)
        assert.is_true(s:eval("n1", "return job:ack()"))
      end)
    end
  end)
end

describe("after a cluster in memory has begun anew", function()
  scenario("the lease of a detached lock does not hit the holder that has got its ticket", { data = false }, function(s)
    local LOCK = "local held = assert(node:lock('gate', { ttl = 600 })) return { held.fence, held:detach() }"
    local old = s:eval("c1", "pad(20) " .. LOCK)
    begin_anew(s)()
    local new = s:eval("n1", "pad_to(... - 1) " .. LOCK, old[1])
    assert.equal(old[1], new[1])
    s:go("c1", "is_extended = node:extend_lock('gate', ..., 600, { timeout = 60 })", new[2])
    s:run(1)
    s:heal()
    catch_up(s)
    assert.is_true(s:eval("c1", "return is_extended"))
    for _, name in ipairs({ "c1", "n1" }) do
      assert.is_false(s:eval(name, "return node:extend_lock('gate', ..., 600)", old[2]))
      assert.is_false(s:eval(name, "return node:release_lock('gate', ...)", old[2]))
    end
    assert.is_true(s:eval("c1", "return node:release_lock('gate', ...)", new[2]))
  end)

  scenario("a watch of a client lists the map again, although the cluster has passed its revision", { data = false }, function(s)
    s:go("c1", [[
      mirror = {}
      for change in plain:watch { resync = true } do
        if change.type == "reset" then mirror = {} else mirror[change.key] = change.value end
      end]])
    s:eval("c1", "pad(20) assert(plain:set('forgotten', 2))")
    s:run(1)
    begin_anew(s)()
    s:eval("n1", "assert(codes:set('new', 3)) pad(60)")
    s:heal()
    catch_up(s)
    s:run(5)
    assert.same({ new = 3 }, s:eval("c1", "return mirror"))
  end)
end)

scenario("a client keeps its session at a member that lags, and through new leaders", { nodes = 3, seeds = seeds.count(3) }, function(s)
  s:eval("c1", "assert(plain:set('own', 0)) node.events:on('rejoining', error)")
  for round = 1, 6 do
    local lagging = "n" .. 1 + round % 3
    s:crash(lagging)
    assert(s:eval("c1", "pad(5) return plain:set('own', ..., { timeout = 60 })", round))
    s:restart(lagging)
    s:drop()
    assert.equal(round, s:eval("c1", "return plain:get('own', { timeout = 60 })"))
  end
  assert.not_matches(GONE_BACK, s:output("c1"))
end)
