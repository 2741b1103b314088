-- Retention and the count of unshared entries, on simulated nodes.
-- Tags: sample=2
local test = require("holt.test")

local HOUR, DAY, YEAR = 3600, 86400, 365 * 86400
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { %s }
  log = assert(node:journal("sales", { codec = "json", keep = %s }))
  function sell(count, options)
    for i = 1, count do assert(log:emit("Sale", i, options)) end
  end
  function kept()
    local count = 0
    for _ in log:read { filter = "Sale" } do count = count + 1 end
    return count
  end
  function collect_gaps()
    gaps = {}
    log.events:on("gap", function(gap) table.insert(gaps, gap) end)
  end
]]

local function simulate(nodes, keep, scenario, node_options)
  local script = test.write("holder.lua", SCRIPT:format(node_options or "", keep))
  test.sim("keep", { script = script, nodes = nodes, seeds = 1 }, function(s)
    s:ready()
    scenario(s)
  end)
end

local function kept(s, node)
  return s:eval(node or 1, "return kept()")
end

local function unshared(s)
  return s:eval(1, "return log:stats().unshared")
end

local function reboot(s, downtime, time)
  s:crash(1)
  s:run(downtime or 0)
  if time then
    s:set_clock(1, time)
  end
  s:restart(1)
  s:run(1)
end

describe("stats().entries", function()
  it("counts the record of a drop, which outlasts the user's entries", function()
    simulate(1, "{ time = 3600 }", function(s)
      s:eval(1, "sell(5)")
      s:run(DAY)
      assert.same({ 0, 1 }, { kept(s), s:eval(1, "return log:stats().entries") })
    end)
  end)
end)

describe("unshared entries", function()
  it("are counted over all boots, offline too, until another holder has them", function()
    simulate(2, "nil", function(s)
      s:eval(1, "sell(7)")
      s:eval(2, "sell(2)")
      s:run(3)
      assert.equal(0, unshared(s))
      s:cut()
      for boot = 1, 3 do
        s:eval(1, "sell(5, { key = 'till' })")
        assert.equal(5 * boot, unshared(s))
        reboot(s)
        assert.equal(5 * boot, unshared(s))
      end
      assert.equal(15, s:eval(1, "return node:status().journals[1].unshared"))
      s:heal()
      s:run(60)
      s:cut()
      reboot(s)
      assert.equal(0, unshared(s))
    end)
  end)

  it("are counted in a long backlog #slow", function()
    simulate(2, "{ entries = 20000 }", function(s)
      s:cut()
      s:eval(1, "for _ = 1, 300 do holt.go(sell, 100) end")
      s:run(20)
      reboot(s)
      assert.same({ 20000, 20000 }, { kept(s), unshared(s) })
      s:heal()
      s:run(60)
      assert.same({ 20000, 0 }, { kept(s, 2), unshared(s) })
    end)
  end)
end)

describe("retention by size", function()
  it("counts only the users' entries, and comes to rest #slow", function()
    simulate(8, "{ entries = 5 }", function(s)
      s:eval(1, "sell(20, { key = 'till' })")
      s:run(10)
      local ends = s:each("return log:stats().next")
      s:run(30)
      assert.equal(8, s:count("return kept() == 5"))
      assert.same(ends, s:each("return log:stats().next"))
    end)
  end)

  it("keeps the newest entry, whatever its size", function()
    simulate(3, "{ bytes = 10 }", function(s)
      s:eval(1, "sell(4)")
      s:run(10)
      assert.equal(3, s:count("return kept() == 1"))
    end)
  end)
end)

describe("retention by age", function()
  it("follows elapsed time while the clock jumps, also between boots", function()
    simulate(1, "{ time = 86400 }", function(s)
      reboot(s, 0, 0)
      s:eval(1, "sell(10)")
      for _, time in ipairs({ 56 * YEAR, 90 * YEAR, 0, 56 * YEAR }) do
        s:set_clock(1, time)
        s:run(HOUR)
        reboot(s, 10, time + YEAR)
        s:run(HOUR)
        assert.equal(10, kept(s))
      end
      s:run(DAY)
      assert.equal(0, kept(s))
    end)
  end)

  it("drops on a device that loses power each hour and boots in 1970", function()
    simulate(1, "{ time = 6 * 3600 }", function(s)
      s:eval(1, "sell(10)")
      for hour = 1, 10 do
        s:run(HOUR)
        reboot(s, 0, 0)
        assert.is_true(hour >= 6 or kept(s) == 10)
      end
      assert.equal(0, kept(s))
    end)
  end)

  it("counts downtime by a steady clock, but not its first jump #slow", function()
    simulate(1, "{ time = 5 * 86400 }", function(s)
      local function nights(count)
        for _ = 1, count do
          s:run(60)
          reboot(s, DAY)
        end
        s:run(60)
      end
      nights(6)
      s:eval(1, "sell(10)")
      nights(4)
      assert.equal(10, kept(s))
      nights(3)
      assert.equal(0, kept(s))
      s:eval(1, "sell(10)")
      nights(2)
      s:crash(1)
      s:skew(1, 4 * DAY)
      s:restart(1)
      s:run(HOUR)
      s:skew(1, 0)
      nights(2)
      assert.equal(10, kept(s))
    end)
  end)
end)

describe("entries that are dropped too early", function()
  it("are reported to a cursor, once", function()
    simulate(1, "{ entries = 5 }", function(s)
      local READ = "for _ in log:read { cursor = 'audit' } do end holt.sleep(1) return gaps"
      s:eval(1, "sell(3)" .. READ)
      local from = s:eval(1, "return log:cursor('audit')")
      s:eval(1, "sell(20)")
      s:run(3)
      reboot(s)
      assert.same({ { cursor = "audit", from = from, to = from + 14 } }, s:eval(1, "collect_gaps()" .. READ))
      assert.equal(1, #s:eval(1, READ))
      s:eval(1, "for _ in log:read { cursor = 'new' } do end for _ in log:read { from = 1 } do end holt.sleep(1)")
      assert.equal(1, s:eval(1, "return #gaps"))
      reboot(s)
      s:eval(1, "sell(20) holt.sleep(3) log:on('Sale', function() end, { cursor = 'audit' })")
      s:wait_output(1, "before cursor 'audit' had read them")
    end)
  end)

  it("are reported to a group, unless they were gone when it began", function()
    simulate(1, "{ entries = 5 }", function(s)
      local TURN = "log:on('Sale', function() end, { group = 'totals' }) holt.sleep(10) log:off('Sale') return gaps"
      s:eval(1, "sell(20)")
      reboot(s)
      assert.same({}, s:eval(1, "collect_gaps() sell(20) holt.sleep(3)" .. TURN))
      assert.same({}, s:eval(1, "sell(5) holt.sleep(3)" .. TURN))
      local gaps = s:eval(1, "sell(6) holt.sleep(3)" .. TURN)
      assert.same({ 1, "totals" }, { #gaps, gaps[1].group })
    end, "cluster = { name = 'shop', members = 1 }")
  end)

  it("are not reported to a group that keeps up and wants other names", function()
    simulate(1, "{ time = 1 }", function(s)
      s:eval(1, "collect_gaps()")
      for _ = 1, 2 do
        s:eval(1, "log:on('Refund', print, { group = 'totals' }) for _ = 1, 8 do holt.sleep(1) sell(3) end")
        assert.same({}, s:eval(1, "holt.sleep(20) log:off('Refund') return gaps"))
      end
    end, "cluster = { name = 'shop', members = 1 }")
  end)

  it("are reported at their author, and at the holder that missed them", function()
    simulate(2, "{ entries = 5 }", function(s)
      s:eval(1, "sell(2)")
      s:run(3)
      s:cut()
      s:eval(1, "sell(4)")
      reboot(s)
      s:eval(1, "sell(5)")
      s:run(5)
      assert.same({ 5, 4 }, { unshared(s), s:eval(1, "return log:stats().dropped_unshared") })
      s:wait_output(1, "entries that no other holder has")
      s:heal()
      s:wait_output(2, "dropped entries before this node had them")
      s:wait_output(2, "keep.time at their author")
    end)
  end)
end)
