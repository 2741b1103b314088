-- Clients of a cluster that is restored from copies of its data directories, and so gives the same revisions to other writes.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { hold_version = %s, cluster = { members = %d, snapshot_threshold = 50 } }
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
    local script = test.write("node.lua", SCRIPT:format(options.is_held or false, count))
    local report = test.sim.run({ script = script, nodes = count, clients = 1, seeds = options.seeds or 1 }, function(s)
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

local function reconnect(s)
  s:cut("c1")
  s:run(60)
  s:heal()
  catch_up(s)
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
    scenario("without a mark takes the entries of a held cluster that " .. case[1], { is_held = true }, function(s, count)
      takes_the_entries(true, case[2])(s, count)
    end)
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

  scenario("is compared once for each start of a held member, and tells each change", { is_held = true }, function(s, count)
    assert.equal(1, changes_during_restart(s, count))
    reconnect(s)
    assert.equal(1, s:eval("c1", "return comparisons"))
    s:crash("c1")
    s:restart("c1")
    catch_up(s)
    assert.equal(0, s:eval("c1", "return comparisons"))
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

  scenario("does not acknowledge the job that has got the number and fence of a forgotten one", {}, function(s, count)
    local restore = copy_disks(s, count)
    local RESERVE = "job = assert(jobs:reserve()) return { job.number, job.fence }"
    local forgotten = s:eval("c1", "assert(jobs:put('forgotten')) pad(10) " .. RESERVE)
    restore()
    assert.same(forgotten, s:eval("n1", "assert(jobs:put('new')) pad_to(... - 1) " .. RESERVE, forgotten[2]))
    s:heal()
    catch_up(s)
    assert.equal("timeout", s:eval("c1", "return code(job:ack())"))
    assert.is_true(s:eval("n1", "return job:ack()"))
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

scenario("a client keeps its session at a member that lags, and through new leaders", { nodes = 3, seeds = 3 }, function(s)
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
