-- Tags: twice sample=7
local holt = require("holt")
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  stock, line = node:map("stock", { initial = { pear = 1 } }), node:queue "line"
]]
local PLAIN = [[
  holt, heard = require "holt", {}
  node = holt.node {}
  node:on("say", function(word) heard[#heard + 1] = word end)
]]

local function run(script, given, f)
  given.script, given.seeds = test.write("node.lua", script), given.seeds or 2
  return test.sim.run(given, f or function(s) s:run(5) end)
end

local function passes(...)
  local report = run(...)
  assert(not report.failure, report.failure and report.failure.text)
  return report
end

local function fails(pattern, ...)
  local failure = assert(run(...).failure, "it has passed")
  assert.matches(pattern, failure.text)
  return failure
end

-- One scenario for both kinds of machines.
for _, kind in ipairs { "sim", "real" } do
  it(("test.%s limits the bandwidth of links and uplinks, and counts bytes"):format(kind), function()
    test[kind]("narrow", { script = test.write("node.lua", PLAIN), seeds = 2 }, function(s)
      -- 200 kB to each of two nodes.
      local function takes(seconds)
        s:each("heard = {}")
        local began, before = s:now(), s:bytes("n1", "n2")
        s:eval("n1", "for _ = 1, 10 do assert(node:emit('say', ('x'):rep(20000))) end")
        s:wait_until("both have it all", function() return s:count("#heard == 10") == 2 end)
        assert.is_near(202000, s:bytes("n1", "n2") - before, 2000)
        assert.is_true(s:now() - began > seconds - 0.03)
        assert.is_true(kind == "real" or s:now() - began < seconds + 0.06)
      end
      s:cut("n2", "n3")
      s:eval("n1", "node:ready(10) node:flush()")
      s:throttle(1e6)
      takes(0.2)
      s:throttle_uplink(1e6, "n1")
      takes(0.4)
      s:throttle(0)
      s:throttle_uplink(0)
      takes(0)
      s:wait_until("the bytes of all nodes add up", function() -- On real links, a heartbeat can pass between two counts.
        return s:bytes() == s:bytes("n1") + s:bytes("n2") + s:bytes("n3")
      end)
      assert.error_matches(function() s:throttle("fast") end, "expected bytes a second")
      assert.error_matches(function() s:throttle(1e4, "n1", 1) end, "'n1' has no link to itself")
      assert.error_matches(function() s:throttle(1e4, "n1", "n2", "n3") end, "as a list")
      assert.error_matches(function() s:throttle_uplink(1e4, "n1", "n2") end, "as a list")
    end)
  end)

  it(("test.%s cuts, delays, drops, pauses, skews, crashes, adds and removes"):format(kind), function()
    local script = test.write("node.lua", MEMBER)
    local report = test[kind]("a tour", { script = script, seeds = 3, options = { backoff_max = 0.5 } }, function(s)
      s:history("stock")
      s:always("the stock is never negative", function() return s:count("(stock:get('apple') or 0) < 0") == 0 end)
      s:ready()
      s:eval("n1", "holt.log.level('info') holt.log.info('hello')")
      s:wait_output("n1", "%f[%a]hello\n")
      s:cut("n1")
      assert.is_nil(s:eval("n1", "stock:set('apple', 1, { timeout = 0.3 })"))
      s:heal()
      s:drop("n1", "n2")
      s:delay(0.05)
      local began = s:now()
      assert.is_true(s:eval("n2", "holt.mark('set') return stock:set('plum', 2, { timeout = 100 })"))
      assert.is_true(s:now() - began >= 0.08)
      s:delay(0)
      s:pause("n3", 0.3)
      assert.equal("paused", s:state("n3"))
      s:skew("n3", 3600)
      assert.is_near(3600, s:eval("n3", "os.time()") - s:eval("n2", "os.time()"), 30)
      for _, name in ipairs(s.nodes) do
        s:crash(name)
        assert.equal("unreachable", select(2, s:eval(name, "1")).code)
      end
      for _, name in ipairs(s.nodes) do
        s:restart(name)
      end
      s:ready()
      assert.equal("n4", s:add())
      s:wait_until("all four have the plums", function() return s:count("stock:get('plum') == 2") == 4 end)
      s:remove("n1")
      assert.same({ "n2", "n3", "n4" }, s.nodes)
      s:eventually("three members are left", function() return s:count("#node:members() == 3") == 3 end)
    end)
    assert.equal(report.seeds, report.marks.set.count)
  end)
end

local VERSIONED = [[
  holt = require "holt"
  node = holt.node {}
  node:serve("version", function() return VERSION end)
  holt.on_stop(function(reason) holt.sleep(0.05) print(VERSION .. " ends by " .. reason) end)
  return node]]

for _, kind in ipairs { "sim", "real" } do
  it(("test.%s reloads a script, refuses a bad one, and stops as holt run does"):format(kind), function()
    local one = test.write("one.lua", (VERSIONED:gsub("VERSION", "'one'")))
    local two = test.write("two.lua", (VERSIONED:gsub("VERSION", "'two'")))
    local setup = "ticks = 0 holt.every(0.01, function() ticks = ticks + 1 end)"
    test[kind]("a deploy", { script = one, nodes = 1, seeds = 2, setup = setup }, function(s)
      s:ready()
      assert.equal("script_error", select(2, s:reload(1, { script = two, fail = true })).code)
      assert.equal("one", s:eval(1, "node:call('version')"))
      assert.same({}, s:reload(1, { script = two }))
      assert.equal("two", s:eval(1, "node:call('version')"))
      s:wait_output(1, "one ends")
      s:eval(1, "ticks = 0")
      s:wait_until("the timer of `setup` goes on", function() return s:eval(1, "ticks > 0") end)
      s:stop(1)
      assert.equal("unreachable", select(2, s:reload(1)).code)
      assert.equal("one ends by reload\ntwo ends by stop\n", s:output(1))
      s:restart(1)
      assert.equal("two", s:eval(1, "node:call('version')"))
    end)
  end)
end

describe("drawn deploys", function()
  it("stop and start nodes, and reload good and bad scripts #slow", function()
    local script = PLAIN .. "holt.mark('run') holt.on_stop(function(reason) holt.mark(reason) end)"
    for kind, hook in pairs { stop = "stop", reload = "reload", bad_reload = false } do
      local report = passes(script, { faults = { kind }, seeds = 1 }, function(s)
        s:run(60)
        s:calm()
        s:run(1)
      end)
      local drawn = report.faults[kind]
      assert.same({ run = { count = 3 + drawn, seeds = 1 }, [hook or "none"] = hook and { count = drawn, seeds = 1 } or nil }, report.marks)
    end
  end)

  it("leave the other faults of a seed as they are #slow", function()
    local without, with = passes(PLAIN, { faults = "network", seeds = 10 }), passes(PLAIN, { faults = { "network", "reload" }, seeds = 10 })
    assert.is_true(with.faults.reload > 0)
    with.faults.reload = nil
    assert.same(without.faults, with.faults)
  end)

  it("find a script that cannot run twice, and a hook that raises", function()
    fails("1 fault.*n%d reloads\n.*runs twice", PLAIN .. "assert(not has_run, 'runs twice') has_run = true", { faults = "reload" })
    fails("is told to stop\n.*cannot flush", PLAIN .. "holt.on_stop(function() error('cannot flush') end)", { faults = "stop" })
  end)

  it("leave a top level that never returns alone", function()
    passes(PLAIN .. "print('begins') while true do holt.sleep(1) end", { faults = { "reload", "bad_reload" } }, function(s)
      s:run(20)
      assert.equal("unsupported", select(2, s:reload(1)).code)
      assert.equal("begins\n", s:output(1))
    end)
  end)

  it("leave a script alone that has closed its node", function()
    passes(PLAIN .. "print('begins') node:close()", { faults = "reload", nodes = 1 }, function(s)
      s:run(20)
      assert.equal("begins\n", s:output(1))
    end)
  end)

  it("do not show a node that they have closed to a predicate #slow", function()
    passes(MEMBER, { faults = "stop" }, function(s)
      s:always("all are open", function() return s:count("not node:is_open()") == 0 end)
      s:run(10)
    end)
  end)
end)

describe("a scenario", function()
  it("hands functions with their locals to a node, and takes data and errors back", function()
    local factor = { 6 }
    local function sum(n) return n == 0 and 0 or n + sum(n - 1) end
    passes(PLAIN, {}, function(s)
      assert.same({ 36, nil, { [5] = "\255" } }, { s:eval(1, function(n)
        holt.sleep(60)
        return sum(n) * factor[1], nil, { [5] = "\255" }
      end, 3) })
      assert.is_near(60, s:now(), 0.01)
      assert.matches("%[no_responder%]", tostring(select(2, s:eval("n2", "node:call('nothing')"))))
    end)
    fails("sim_spec.lua:%d+: 's' cannot go to a node", PLAIN, {}, function(s) s:eval(1, function() s:note("") end) end)
    fails("there is no node 'n9'; there are: n1, n2, n3", PLAIN, {}, function(s) s:crash("n9") end)
  end)

  it("tells the error of a node's call that a scenario asserts", function()
    fails("call of 'absent'", PLAIN, {}, function(s)
      s:ready()
      assert(s:eval("n1", "node:call('absent')"))
    end)
  end)

  it("checks after every step, and tells what was planned and noted", function()
    local failure = fails("'never between' does not hold", PLAIN, {}, function(s)
      s:always("never between", function() return not s:eval("n2", "is_between") end)
      s:at(7, function()
        s:note("now %d", 7)
        s:eval("n2", "is_between = true holt.sleep(0) is_between = false")
      end)
    end)
    assert.equal("    7.000 s  now 7", failure.story[1])
    fails("9.000 s  'heard' has not come true within 9 s: none", PLAIN, {}, function(s)
      s:eventually("heard", function() return s:eval("n1", "heard[1]"), "none" end, 9)
    end)
    fails("never finished, because it calls something that waits: holt.sleep", PLAIN, {}, function(s)
      s:always("sleepy", function() return s:count("holt.sleep(1)") == 0 end)
      s:run(1)
    end)
    fails("a predicate cannot wait", PLAIN, {}, function(s) s:always("slow", function() s:run(1) end) end)
  end)

  it("loses in a crash what was not synced, and nothing else #slow", function()
    local outcomes = {}
    local function crash(s)
      assert(s:eval(1, "log:emit('Synced', { a = 1, b = 2, c = 3 })"))
      s:go(1, "log:emit('Begun', 2) print('acknowledged')")
      s:run(s:random() / 1000)
      s:crash(1)
      s:restart(1)
      local names = s:eval(1, "local all = '' for entry in log:read() do all = all .. entry.name .. ' ' end return all")
      outcomes[names:gsub("EventPeer ", "") .. s:output(1)] = true
    end
    for seed = 1, 40 do
      passes(PLAIN .. "log = node:journal('log', { codec = 'json' })", { nodes = 1, seed = seed, seeds = 1, strict = true }, crash)
      if seeds.is_short_run and #lists.keys(outcomes) >= 3 then
        break
      end
    end
    assert.same({ ["Synced "] = true, ["Synced Begun "] = true, ["Synced Begun acknowledged\n"] = true }, outcomes)
  end)

  local CLIENTS = MEMBER .. [[
    holt.every(0.2, function()
      local key, value = ({ "apple", "pear" })[math.random(2)], math.random(1 << 30)
      local seen = stock:get(key, { linearizable = true })
      if seen then stock:update_if(key, value, seen) else stock:insert(key, value) end
      stock:set(key, value + 1)
      stock:remove_if(key, stock:get(key) or 0)
      line:push(value)
      line:pop()
    end)]]

  it("judges the histories of maps and queues #slow", function()
    passes(CLIENTS, { faults = "all", seeds = seeds.count(5) }, function(s)
      local stock, line = s:history("stock"), s:history("line")
      s:run(30)
      assert.is_true(stock.count > 30 and line.count > 10)
    end)
    local function judge(name, options)
      return function(s)
        s:history(name, options)
        s:run(10)
      end
    end
    fails("the history of 'stock' is not linearizable.*\"[ap]%a+\"", MEMBER .. [[
      holt.every(0.1, function() stock:set("apple", math.random(99)) end)
      holt.every(0.1, function() stock:get("apple") end)]], { faults = "network", seeds = 20 }, judge("stock", { reads = "all" }))
    fails("the history of 'line' is not that of a queue", MEMBER .. [[
      line:push(node.name) getmetatable(line).pop(line) line:pop()]], {}, judge("line"))
    fails("uses clear", MEMBER .. "node:txn(function(t) t:clear(stock) end)", {}, judge("stock"))
    fails("no node has opened a map, record or queue called 'stok'", MEMBER, {}, judge("stok"))
  end)

  it("accepts that a pop returns the item which a canceled pop of its node has taken", function()
    passes(MEMBER, {}, function(s)
      s:history("line")
      s:ready()
      s:eval("n1", "assert(line:push('first')) assert(line:push('second'))")
      s:eval("n1", "local task = require('holt').go(line.pop, line) require('holt').sleep(0) task:cancel()")
      s:run(0.2)
      assert.equal("second", s:eval("n2", "line:pop()"))
      s:run(0.1)
      assert.equal("first", s:eval("n1", "line:pop()"))
    end)
  end)

  it("counts marks over seeds, and demands those that are named #slow", function()
    local script = PLAIN .. "if math.random(4) == 1 then holt.mark('rare') end"
    local mark = passes(script, { seeds = 30, marks = { "rare" } }).marks.rare
    assert.is_true(mark.seeds < 30 and mark.count > mark.seeds)
    fails("none of 2 seeds has reached the mark 'never'", script, { marks = { "never" } })
  end)

  it("ends a script that never waits, and lets time pass for one that only yields #slow", function()
    fails("node.lua:1: 100 million instructions", "while true do pcall(function() while true do end end) end", { nodes = 1 })
    passes(PLAIN .. "repeat holt.sleep(0) until os.clock() > 0.1 print('over')", {}, function(s) s:wait_output(1, "over") end)
  end)

  it("does not pass for want of something to check #slow", function()
    fails("reads the global 'is_mine', which no node has set", PLAIN .. "local is_mine = true", {}, function(s)
      s:always("one has it", function() return s:count("is_mine") <= 1 end)
      s:run(1)
    end)
    fails("no time passes after s:always 'sure'", PLAIN, {}, function(s) s:always("sure", function() return true end) end)
    fails("no script has called holt.node", "", {})
    fails("its history is empty", MEMBER, {}, function(s) s:history("stock") end)
    fails("no_responder", PLAIN .. "assert(node:call('confg'))", {})
    fails("n1 exits with 3", PLAIN .. "os.exit(3)", {})
    fails("n1 exits with 3", PLAIN .. "holt.go(error, 'ran after the exit') os.exit(3)", {})
    fails("%[codec%]", PLAIN .. "node:serve('a', function() assert(node:emit('b', print)) end) holt.sleep(1) node:call('a')", {})
  end)

  it("adds a node with the options of its topology file", function()
    test.write("node.lua", PLAIN)
    local file = test.write("all.lua", "return { script = 'node.lua', base_port = 1, nodes = { 'a' }, options = { channel = 'ours' } }")
    test.sim("a newcomer", { topology = file, seeds = 1 }, function(s) assert(s:eval(s:add(), "node:ready(5)")) end)
  end)

  it("names a wrong option", function()
    for message, given in pairs { ["did you mean 'seeds'"] = { seedss = 1 }, ["no faults called 'crush'"] = { faults = { "crush" } },
      ["a number from 1 to 100"] = { nodes = 0 } } do
      assert.error_matches(function() run(PLAIN, given) end, message)
    end
  end)
end)

describe("a simulated script", function()
  local CHATTY = PLAIN .. [[
    local weak = setmetatable({}, { __mode = "k" })
    holt.every(0.5, function()
      local set, seen, list = { a = 1, b = 2, c = 3, d = 4, [{}] = 5, [function() end] = 6, [coroutine.create(print)] = 7 }, {}, {}
      for _, value in pairs(set) do seen[#seen + 1] = value end
      for key, value in next, set do seen[#seen + 1], set[key] = value, nil end
      for i = 1, 3000 do list[i] = { i % 3, i } weak[ list[i] ] = true end
      table.sort(list, function(a, b) return a[1] < b[1] end)
      local alive = 0
      for _ in pairs(weak) do alive = alive + 1 end
      print(table.concat(seen), math.random(1000), os.time(), os.clock(), os.date(), set, alive, list[9][2], node:status().memory,
        holt.json.encode { x = { 1, { p = 1, q = 2 } }, y = 2.5, z = "z" })
    end)]]

  it("follows its seed in chance, time, the order of keys, addresses and the collector", function()
    local outputs = {}
    passes(CHATTY, { nodes = 1, strict = true }, function(s)
      s:run(5.1)
      outputs[s.seed] = s:output(1)
      assert.equal(951827696, s:eval(1, "os.time { year = 2000, month = 2, day = 29, min = 34, sec = 56 }"))
    end)
    assert.matches("^(%d%d%d%d%d%d%d)%1\t%d+\t1600000001\t0.5%d*\tSun Sep 13 12:26:41 2020\ttable: 0x00000001\t", outputs[1])
    assert.same({ x = { 1, { p = 1, q = 2 } }, y = 2.5, z = "z" }, holt.json.decode(outputs[1]:match("%b{}")))
    assert.not_equal(outputs[1]:match("%d+"), outputs[2]:match("%d+"))
  end)

  it("names a function in a traceback alike, whichever modules have it #slow", function()
    passes(CHATTY, { nodes = 1, seeds = 20 }, function(s)
      s:run(0.1)
      local text = s:eval(1, "return select(2, xpcall(holt.sleep, debug.traceback, 'soon'))")
      assert.matches("#1 to 'sleep'.*stack traceback:\n\t%[C%]: in function 'sleep'\n", text)
    end)
  end)

  it("runs alike in another process, with another zone #slow", function()
    local given = seeds.sample_of({ faults = "all", seeds = 2, nodes = 3 }, { faults = "all", seeds = 1, nodes = 2 })
    local report = passes(CHATTY, given)
    local other = test.holt { "sim", given.script, "--seeds=" .. given.seeds, "--nodes=" .. given.nodes, "--seconds=5", "--json",
      env = { TZ = "XYZ-9" } }
    assert.equal(0, (other:wait()))
    assert.equal(report.hash, holt.json.decode(other:output("stdout")).hash)
  end)

  it("is kept from the real machine, unless the spec allows it #slow", function()
    for code, hint in pairs {
      ["io.open('/dev/null')"] = '"files"', ["holt.file.read('/dev/null')"] = '"files"', ["io.popen('true'):close()"] = '"shell"',
      ["os.execute('true')"] = '"shell"', ["require('lfs')"] = '"lfs"', ["holt.http.request('http://127.0.0.1:1')"] = "`setup`",
      ["holt.process.run { 'true' }"] = "`setup`", ["io.read()"] = "`setup`",
    } do
      fails("would reach outside the simulation.*" .. hint, PLAIN .. code, {})
      if hint ~= "`setup`" then
        passes(PLAIN .. code, { allow = { hint:sub(2, -2) } })
      end
    end
  end)

  it("is told at which event two runs of a seed part", function()
    fails("seed 1 is not deterministic.* 3%.00%d s  two runs of this seed diverge at event %d+, where n2 handles a timer", PLAIN .. [[
      holt.sleep(3)
      local file <close> = io.open("/dev/urandom")
      if node.name == "n2" then node:emit("say", file:read(8)) end]], { allow = { "files" }, strict = true })
  end)
end)

describe("from the shell", function()
  it("holt test --seed repeats the story of a failure #slow", function()
    local spec = test.write("lease_spec.lua", [[
      require("holt.test").sim("the lease", { script = "examples/bugs/expired_lease.lua", faults = "all" }, function(s) s:run(30) end)]])
    local first = test.holt { "test", spec, env = { HOLT_SEEDS = false } }
    assert.equal(1, (first:wait { timeout = 300 })) -- It computes many seeds before one fails.
    local story, seed = first:output():match("(the lease: seed.*)To repeat it: holt test %S+ %-%-seed (%d+)")
    local again, other = test.holt("test", spec, "--seed", seed), test.holt("test", spec, "--seed", tostring(seed - 1))
    assert.same({ 1, 0 }, { again:wait(300), (other:wait(300)) })
    assert.matches(story, again:output(), 1, true)
  end)

  it("HOLT_SEEDS says how many seeds run, except in a scenario of one seed", function()
    local spec = test.write("seeds_spec.lua", ([[
      for name, seeds in pairs({ many = 5, one = 1 }) do
        local options = { script = %q, seeds = seeds }
        require("holt.test").sim(name, options, function(s) io.stderr:write(name, s.seed, "\n") end)
      end]]):format(test.write("node.lua", PLAIN)))
    local program = test.holt({ "test", spec, env = { HOLT_SEEDS = "2", HOLT_SIM_REPEAT = "off", HOLT_SIM_SEED = false } })
    assert.equal(0, (program:wait()))
    local played = {}
    for word in program:output("stderr"):gmatch("%a+%d") do
      played[word] = true
    end
    assert.same({ many1 = true, many2 = true, one1 = true }, played)
  end)

  it("HOLT_SIM_REPEAT=off runs the first seed once, unless it fails or the run is strict #slow", function()
    local script = test.write("node.lua", PLAIN)
    local spec = test.write("count_spec.lua", ([[
      local function seeds(options, bad_seed)
        local played = {}
        options.script, options.seeds = %q, 2
        require("holt.test").sim.run(options, function(s)
          table.insert(played, s.seed)
          assert(s.seed ~= bad_seed)
        end)
        return table.concat(played)
      end
      it("counts", function() print("played", seeds({}), seeds({ strict = true }), seeds({}, 1)) end)]]):format(script))
    for value, expected in pairs({ on = "112\t1122\t11", off = "12\t1122\t11" }) do
      local program = test.holt({ "test", spec, env = { HOLT_SIM_REPEAT = value, HOLT_SEEDS = false } })
      assert.equal(0, (program:wait()))
      assert.matches("played\t" .. expected .. "\n", program:output())
    end
  end)

  it("the bug of docs/use/simulation.md is told as it stands there, and its fix passes #slow", function()
    local wrong, spec, story, fixed = table.unpack(require("spec.helper.pages").blocks("docs/use/simulation.md"))
    local path = test.write(spec.file, (spec.text:gsub('"printer.lua"', ("%q"):format(test.write(wrong.file, wrong.text)))))
    local program = test.holt { "test", path, env = { HOLT_SEEDS = false } }
    assert.equal(1, (program:wait(120)))
    assert.matches(story.text:match("(.*)To repeat"), program:output(), 1, true)
    test.write(fixed.file, fixed.text)
    local only_seed = seeds.sample_of(nil, "--seed=" .. story.text:match("%-%-seed (%d+)"))
    assert.equal(0, (test.holt { "test", path, only_seed, env = { HOLT_SEEDS = false } }:wait(120)))
  end)

  it("holt sim sums up, and ends with 1 for a failure and 2 for a wrong command #slow", function()
    local script = test.write("node.lua", "\239\187\191" .. PLAIN .. "holt.mark(os.getenv('WORD') or 'none') assert(not ...)")
    for _, case in ipairs {
      { 0, "3 passed, 0 failed.*mark +up: 15 times, in 3 of 3", script, "--nodes=5", "--seeds=3", "--faults=network", "--env=WORD=up" },
      { 1, "seed 7 fails.*assertion failed", script, "--seed=7", "--", "x" },
      { 1, "is a topology file", "examples/shop/topology.lua" },
      { 2, "^holt: cannot read the script", "none.lua" },
      { 2, "^holt: there are no faults called 'some'", script, "--faults=some" },
    } do
      local program = test.holt("sim", table.unpack(case, 3))
      assert.equal(case[1], (program:wait()))
      assert.matches(case[2], program:output())
    end
  end)
end)
