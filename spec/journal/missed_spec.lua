-- A group at members that keep different parts of a journal.
-- Tags: sample=3
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 3 } }
times, calls, last, lacked = node:map("times"), 0, 0, 0
function open(keep)
  log = assert(node:journal("j", { codec = "json", keep = keep }))
  log.events:on("gap", function(gap) lacked = lacked + gap.count end)
end
function write(count)
  for _ = 1, count do
    last = last + 1
    assert(log:emit("E", last, { key = "k" }))
  end
end
function serve(hang_at, seconds)
  log:on("E", function(n, entry)
    calls = calls + 1
    assert(node:txn(function(t)
      t:set(times, n, (t:get(times, n) or 0) + 1)
      t:ack(entry)
    end))
    if n == hang_at then holt.sleep(seconds or 1000) end
  end, { group = "g" })
end
function once(count)
  for n = 1, count do
    if times:get(n) ~= 1 then return n end
  end
  return true
end
]]

local function simulate(scenario)
  test.sim("missed", { script = test.write("node.lua", SCRIPT), seeds = 1 }, function(s)
    s:ready()
    scenario(s, function(node, code)
      s:eval(node, code)
      s:run(8)
    end)
  end)
end

-- n1 handles the first and the last five of 41 entries, and n2 has all.
local function overtake(s, step)
  step("n1", "open({ entries = 5 }) serve()")
  step("n2", "open() write(1)")
  step("n1", "log:off('E')")
  step("n2", "write(40)")
  step("n1", "serve()")
  assert.equal(6, s:eval("n1", "calls"))
end

describe("a group that has passed a gap", function()
  it("goes back at a member that keeps the entries, also while new ones keep coming", function()
    simulate(function(s, step)
      overtake(s, step)
      s:go("n2", "for _ = 1, 30 do write(1) holt.sleep(1) end")
      s:run(2)
      step("n2", "serve()")
      s:run(8)
      assert.equal(true, s:eval("n2", "once(41)"))
      s:run(20)
      assert.equal(71, s:eval("n1", "calls") + s:eval("n2", "calls"))
      assert.is_nil(s:eval("n1", "node:map('holt.places'):get('j/g/E%-')"))
    end)
  end)

  it("acknowledges each entry once, over a crash and members that have a part", function()
    simulate(function(s, step)
      overtake(s, step)
      s:eval("n1", "log:close()")
      step("n3", "open({ entries = 20 })")
      step("n3", "serve(30)")
      assert.equal(9, s:eval("n3", "calls"))
      s:crash("n3")
      step("n2", "serve()")
      s:run(8)
      assert.equal(true, s:eval("n2", "once(41)"))
    end)
  end)

  it("acknowledges each entry once under faults #slow", function()
    local script = SCRIPT .. "open(({ n1 = { entries = 3 }, n3 = { entries = 10 } })[node.name]) serve()"
    test.sim("missed", { script = test.write("node.lua", script), seeds = 3, faults = "all" }, function(s)
      for round = 1, seeds.sample_of(30, 15) do
        s:go("n2", "for n = ..., ... + 19 do log:emit('E', n) end", 20 * round)
        s:run(1.5)
      end
      s:calm()
      s:run(90)
      assert.is_true(s:eval("n2", "times:size() > 50"))
      s:eval("n2", "for entry in log:read { filter = 'E' } do assert(times:get(entry.payload) == 1, entry.payload) end")
    end)
  end)

  for name, before in pairs({ ["a new disk"] = 0, ["a member that was away"] = 4 }) do
    it("reports and recovers what never came to " .. name, function()
      simulate(function(s, step)
        step("n2", "open()")
        step("n1", "open({ entries = 5 }) serve() write(1)")
        step("n1", ("log:off('E') write(%d)"):format(before))
        if before > 0 then
          step("n3", "open() holt.sleep(2) log:close()")
        end
        step("n1", "write(40)")
        step("n2", "log:close()")
        step("n3", "open() holt.sleep(2) serve()")
        assert.equal(before + 5, s:eval("n3", "calls"))
        local lacked = s:eval("n3", "lacked") -- Each key and each cut has a sequence number, too.
        assert.is_true(lacked >= 2 * 35 and lacked <= 3 * 35, lacked)
        step("n2", "open() serve()")
        assert.equal(35, s:eval("n2", "calls"))
        assert.equal(true, s:eval("n2", "once(...)", before + 41))
      end)
    end)
  end

  it("acknowledges each entry once over a reload among the late entries #slow", function()
    simulate(function(s, step)
      overtake(s, step)
      local hang = seeds.sample_of(1000, 60) -- It outlasts the reload, which waits for 5 s.
      step("n2", ("serve(10, %d)"):format(hang))
      s:reload("n2")
      step("n2", "log = node:journal('j') log:off('E') serve()")
      s:run(hang + 100)
      assert.equal(true, s:eval("n2", "once(41)"))
    end)
  end)

  it("writes nothing while it is idle, although no member has the entries", function()
    simulate(function(s, step)
      overtake(s, step)
      step("n3", "open({ entries = 5 }) holt.sleep(4) serve()")
      step("n2", "write(1)")
      s:run(30)
      assert.is_table(s:eval("n1", "node:map('holt.places'):get('j/g/E%-')"))
      local before = assert(s:eval("n1", "node:status().cluster.commit"))
      s:run(120)
      assert.equal(before, s:eval("n1", "node:status().cluster.commit"))
    end)
  end)

  it("stays at one member while it is busy, until a member that has the entries joins #slow", function()
    simulate(function(s, step)
      overtake(s, step)
      step("n3", "open({ entries = 5 }) holt.sleep(4) serve()")
      s:go("n2", "for _ = 1, 100 do write(1) holt.sleep(1) end")
      s:run(45)
      assert.equal(0, math.min(s:eval("n1", "calls") - 6, s:eval("n3", "calls")))
      s:eval("n2", "serve()")
      s:run(30)
      assert.equal(true, s:eval("n2", "once(41)"))
    end)
  end)

  for starts = 1, 2 do
    it(("reports at a new disk that all entries of %d earlier starts are gone"):format(starts), function()
      simulate(function(s, step)
        step("n1", "open({ entries = 5 }) serve()")
        step("n1", "log:off('E')")
        local author
        for _ = 1, starts do
          step("n2", "open() write(20)")
          author = s:eval("n2", "for _, head in ipairs(log:heads()) do if head.self then return head.author end end")
          s:restart("n2")
          s:ready()
        end
        step("n1", "write(5)")
        step("n3", "open() gaps = {} log.events:on('gap', function(gap) gaps[gap.author] = gap end)")
        step("n3", "serve()")
        local gap = s:eval("n3", "gaps[...]", author)
        assert.is_true(gap.count >= 20)
        assert.is_true(gap.may_be_more)
        step("n3", "log:off('E') gaps = {} serve()")
        assert.same({}, s:eval("n3", "gaps"))
        step("n2", "open() serve()")
        assert.equal(20 * starts + 5, s:eval("n2", "calls") + s:eval("n3", "calls"))
      end)
    end)
  end

  it("reports the entries that never came to a running member when a restore takes the place back", function()
    simulate(function(s, step)
      step("n1", "open({ entries = 5 }) serve()")
      step("n2", "open() write(20)")
      s:restart("n2")
      s:ready()
      step("n1", "write(5)")
      step("n1", "log:close() open({ entries = 5 })")
      step("n3", "open()")
      step("n3", "serve()")
      assert.equal(0, s:eval("n3", "lacked"))
      -- A client that outlives a restore sees an older place in a cluster with another id.
      step("n3", [[local places, core = node:map("holt.places"), require("holt.core")
        assert(places:clear())
        assert(places:set("j/g/E#", true))
        local status_of = core.cluster_status
        function core.cluster_status(...)
          local status = status_of(...)
          status.id = "restored"
          return status
        end]])
      assert.is_true(s:eval("n3", "lacked") >= 20)
    end)
  end)

  for when, is_early in pairs({ ["has handled them"] = true, ["has begun behind them"] = false }) do
    it("reports no gap at a new disk for dropped entries if it " .. when, function()
      simulate(function(s, step)
        step("n1", "open({ entries = 5 })" .. (is_early and "serve()" or ""))
        step("n2", "open({ entries = 5 }) write(4) holt.sleep(3) write(4)")
        s:restart("n2")
        s:ready()
        step("n1", "write(5)")
        step("n1", "log:off('E') serve()")
        step("n1", "log:off('E')")
        step("n3", "open()")
        step("n3", "serve()")
        assert.same({ 0, 0 }, { s:eval("n1", "lacked"), s:eval("n3", "lacked") })
      end)
    end)
  end

  it("gives the run of a late entry the keys that it has in order", function()
    simulate(function(s, step)
      overtake(s, step)
      step("n1", "log:off('E')")
      step("n2", [[
        keys = {}
        local flow = node:workflow("flow", { keep = 1 }, function(w) w:step("pay", function(step) table.insert(keys, step.key) end) end)
        function begin(n, entry)
          assert(node:txn(function(t)
            if n == 2 then t:start(flow, "run") end
            t:ack(entry)
          end))
        end
        log:on("E", begin, { group = "g" })]])
      step("n2", "log:off('E')")
      step("n2", "assert(log:drop_place('E', { group = 'g' })) log:on('E', begin, { group = 'g' })")
      local keys = s:eval("n2", "keys")
      assert.same({ assert(keys[1]), keys[1] }, keys)
    end)
  end)

  it("goes back for an old author without a record in a place of many authors #slow", function()
    simulate(function(s, step)
      step("n1", "open() serve()")
      step("n1", "log:off('E')")
      step("n2", "open() write(20)")
      s:go("n3", [[open()
        for _ = 1, 256 do
          local shop = holt.node { name = "shop", connect = node:status().listen[1], cluster = { client = true } }
          assert(shop:journal("j", { codec = "json", fetch = false }):emit("Other", 0, { holders = 1 }))
          shop:close()
        end
        has_ended = true]])
      s:wait_until("all authors have written", function() return s:eval("n3", "has_ended") end, 600)
      s:run(30)
      step("n2", [[
        for _, head in ipairs(log:heads()) do
          if head.node == "shop" then assert(node:map("holt.places"):set("j/g/E#" .. head.author, { head.sequence, 1 })) end
        end
        write(5)]])
      assert.is_true(s:eval("n2", "node:map('holt.places'):size() > 256"))
      step("n1", "log:close() open({ entries = 5 })")
      step("n1", "serve()")
      assert.equal(5, s:eval("n1", "calls"))
      step("n2", "serve()")
      assert.equal(true, s:eval("n2", "once(25)"))
      assert.is_true(s:eval("n1", "lacked >= 20"))
    end)
  end)

  it("remembers the newest 256 gaps", function()
    local missed, ranges = require("holt.journal.missed"), {}
    for n = 1, 257 do
      ranges = missed.with(ranges, { author = "a", from = 10 * n, to = 10 * n + 5 })
    end
    assert.same({ 256, 20, 2570 }, { #ranges, ranges[1].from, ranges[256].from })
  end)
end)
