-- Tags: sample=3
local releases = require("spec.helper.releases")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

-- `heard` counts the events that came in their order; any other is an error of the script, as is a gap unless `missed` is set.
local NODE = [[
  holt, heard, sent = require "holt", {}, {}
  node = holt.node { subjects = { [">"] = "raw" } }
  node.events:on("gap", function(origin, count)
    missed = assert(missed, ("missed %d of %s"):format(count, origin)) + count
  end)
  function listen(subject, seconds)
    heard[subject] = 0
    node:on(subject, function(text)
      assert(string.unpack("j", text) == heard[subject] + 1 and not holt.event().late, "out of order")
      heard[subject] = heard[subject] + 1
      if seconds then holt.sleep(seconds) end
    end)
    assert(node:flush())
  end
  function send(subject, count, size, pause)
    for _ = 1, count do
      sent[subject] = (sent[subject] or 0) + 1
      assert(node:emit(subject, string.pack("j", sent[subject]) .. ("x"):rep((size or 64) - 8)))
      if pause then holt.sleep(pause) end
    end
  end
]]

local function run(options, scenario)
  options.script, options.seeds, options.data = test.write("node.lua", NODE), options.seeds or 1, false
  local report = test.sim.run(options, function(s)
    s:run(8)
    scenario(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
end

-- Two ways from a to d, of which the one over b is shorter.
local RING = { { name = "a", connect = { "b", "x" } }, { name = "b", connect = { "d" } }, { name = "x", connect = { "y" } },
  { name = "y", connect = { "d" } }, { name = "d" } }

describe("events in a graph with loops", function()
  local function bytes_of_one(options)
    local bytes
    run(options, function(s)
      s:eval("n3", "listen('reading')")
      s:run(3)
      local before = s:bytes()
      s:eval("n2", "send('reading', 1000, 64, 0.005)")
      s:run(3)
      assert.equal(1000, s:eval("n3", "return heard.reading"))
      bytes = (s:bytes() - before) / 1000
    end)
    return bytes
  end

  local MANY = seeds.sample_of(30, 15)

  it(("cost among %d nodes at most twice the bytes that they cost among 3 #slow"):format(MANY), function()
    local small, large = bytes_of_one { nodes = 3 }, bytes_of_one { nodes = MANY }
    assert(small < 2 * 64 + 32 and large <= 2 * small, ("%d and %d bytes"):format(small // 1, large // 1))
  end)

  it("take every way with routing = 'flood'", function()
    assert.is_true(bytes_of_one { nodes = 5, options = { routing = "flood" } } > 10 * 64)
  end)

  it("cost no more than flooding in a large ring where all listen", function()
    local ring, bytes = {}, {}
    for i = 1, 24 do
      ring[i] = { name = "n" .. i, connect = { "n" .. i % 24 + 1 } }
    end
    for kind, options in pairs { default = {}, flood = { routing = "flood" } } do
      run({ nodes = ring, options = options }, function(s)
        for i = 2, #ring do s:eval("n" .. i, "listen('reading')") end
        local before = s:bytes()
        s:eval("n1", "send('reading', 60, 64, 0.05)")
        s:run(1)
        assert.equal(60, s:eval("n12", "return heard.reading"))
        bytes[kind] = s:bytes() - before
      end)
    end
    assert(bytes.default <= 1.1 * bytes.flood, ("%d and %d bytes"):format(bytes.default, bytes.flood))
  end)

  for name, fault in pairs {
    ["a link is silently dead"] = function(s) s:cut("b", "d") end,
    ["a link breaks"] = function(s) s:drop("b", "d") end,
    ["a relay dies with what it has acknowledged"] = function(s)
      s:delay(0.5, "b", "d")
      s:run(0.4)
      s:crash("b")
    end,
  } do
    it("go another way, once and in order, when " .. name, function()
      run({ nodes = RING, seeds = seeds.count(3) }, function(s)
        s:eval("d", "listen('reading')")
        s:go("a", "send('reading', 3000, 64, 0.001)")
        s:run(1)
        assert.equal(0, s:eval("y", "return node:stats().received"))
        fault(s)
        s:run(12)
        assert.equal(3000, s:eval("d", "return heard.reading"))
      end)
    end)
  end

  it("reach a listener when their origin closes at once, and the way is dead", function()
    run({ nodes = RING }, function(s)
      s:eval("d", "listen('reading')")
      s:cut("b", "d")
      s:eval("a", "send('reading', 10)")
      s:stop("a")
      s:run(8)
      assert.equal(10, s:eval("d", "return heard.reading"))
    end)
  end)

  it("that a listener has handled before an orderly stop do not come again", function()
    run({ nodes = RING, seeds = seeds.count(3) }, function(s)
      s:eval("d", "listen('reading')")
      s:eval("d", "node:on('last', function() holt.go(node.close, node) end) assert(node:flush())")
      s:eval("a", "send('reading', 10) send('last', 1)")
      s:run(3)
      assert.same({ 10, 0 }, { s:eval("d", "return heard.reading"), s:eval("y", "return node:stats().received") })
    end)
  end)

  it("are kept beyond buffer_max for a listener that was cut off while they were under way", function()
    run({ nodes = 4, options = { buffer_max = 10, timeout = 0.5 } }, function(s)
      s:eval("n3", "listen('reading')")
      s:cut("n3")
      s:eval("n1", "send('reading', 500)")
      s:run(3)
      s:heal()
      s:run(20)
      assert.equal(500, s:eval("n3", "return heard.reading"))
    end)
  end)

  it("keep to their tree while a node is away, and are kept for a subscription that it makes meanwhile", function()
    run({ nodes = 4, seeds = seeds.count(5), options = { timeout = 0.5 } }, function(s)
      s:eval("n2", "listen('reading')")
      s:cut("n4")
      s:run(3)
      s:eval("n1", "send('reading', 50)")
      s:eval("n4", "listen('reading')")
      s:run(3)
      assert.same({ 50, 0 }, { s:eval("n2", "return heard.reading"), s:eval("n3", "return node:stats().received") })
      s:heal()
      s:run(20)
      assert.same({ 50, 50 }, { s:eval("n2", "return heard.reading"), s:eval("n4", "return heard.reading") })
    end)
  end)
end)

describe("a node that a tree does not lead to", function()
  -- The origin and a leaf hang on a hub, which is part of a loop.
  local HUB = { { name = "origin", connect = { "hub" } }, { name = "hub", connect = { "x", "y" } },
    { name = "x", connect = { "y" } }, { name = "y" }, { name = "leaf", connect = { "hub" } } }

  local function run_counting(scenario)
    run({ nodes = HUB, seeds = seeds.count(2), options = { timeout = 0.5 } }, function(s)
      s:eval("leaf", "missed = 0")
      scenario(s)
    end)
  end

  -- The restarted hub takes the events when it has given up waiting for the leaf.
  local function assert_gap_behind_a_new_hub(s)
    s:crash("hub")
    s:cut("leaf")
    s:run(1)
    s:restart("hub")
    s:run(130)
    s:eval("origin", "send('alarm', 5) node:emit('noise', ('x'):rep(3e6))") -- The large event leaves none for a repair.
    s:run(1)
    s:heal()
    s:run(20)
    local heard, missed = s:eval("leaf", "return heard.alarm, missed")
    assert(heard == 0 and missed >= 5, ("heard %d, missed %d"):format(heard, missed))
  end

  for name, seconds in pairs { quick = 0, slow = 100 } do
    for _, was in ipairs { "there", "away" } do
      it(("gets a gap if it was %s at the origin's first event, which a %s listener got"):format(was, name), function()
        run_counting(function(s)
          s:eval("x", ("listen('reading', %d)"):format(seconds))
          s:eval("leaf", "listen('alarm')")
          if was == "away" then s:cut("leaf") end
          s:run(3)
          s:eval("origin", "send('reading', 1)")
          s:run(1)
          s:heal()
          s:run(15)
          assert_gap_behind_a_new_hub(s)
        end)
      end)
    end
  end

  for name, seconds in pairs { quick = 0, slow = 0.5 } do
    it("gets a gap for a subscription during its outage, beside a listener that is " .. name, function()
      run_counting(function(s)
        s:eval("x", ("listen('reading', %s)"):format(seconds))
        s:cut("leaf")
        s:run(3)
        s:eval("origin", "send('reading', 100)")
        s:eval("leaf", "heard.reading = 0 node:on('reading', function() heard.reading = heard.reading + 1 end)")
        s:run(1)
        s:heal()
        s:run(80)
        assert.equal(100, s:eval("leaf", "return heard.reading + missed"))
      end)
    end)
  end
end)

describe("a node that is slow with one subject", function()
  local BEHIND_A_HUB = { { name = "n1", connect = { "hub" } }, { name = "hub", connect = { "n2", "n3" } },
    { name = "n2", connect = { "n3" } }, { name = "n3" } }

  for name, nodes in pairs { ["in a mesh"] = 3, ["behind a relay"] = BEHIND_A_HUB } do
    it("leaves another subject at another node its pace, and is named by the sender, " .. name, function()
      run({ nodes = nodes, options = { trace = true } }, function(s)
        s:eval("n2", "listen('price')")
        s:eval("n3", "listen('mail', 0.05)")
        s:go("n1", "send('price', 1e9, 1000, 0.005)")
        local function prices()
          local before = s:eval("n2", "return heard.price")
          s:run(4)
          return s:eval("n2", "return heard.price") - before
        end
        local alone = prices()
        assert.same({}, s:eval("n1", "return node:status().slow"))
        s:go("n1", "send('mail', 1000, 10000)")
        s:run(2)
        assert.is_true(prices() >= 0.9 * alone)
        local slow = s:eval("n1", "return node:status().slow")
        assert.same({ 1, "n3" }, { #slow, slow[1].name })
        assert.is_true(slow[1].lag > 5 and slow[1].lag < 7)
        assert.matches("node 'n3' is slow", s:output("n1"))
        assert.equal('receiver="n3"',
          s:eval("n1", "return require('holt.monitor.prometheus')(node):match('holt_slow_receiver_lag_seconds{(.-)} %d')"))
      end)
    end)
  end
end)

describe("more slow nodes than a sender keeps track of", function()
  it("cost at most one line of the log each #slow", function()
    local nodes = { { name = "hub" }, { name = "source", connect = { "hub" } } }
    for i = 1, 70 do
      table.insert(nodes, { name = "n" .. i, connect = { "hub" } })
    end
    run({ nodes = nodes }, function(s)
      for i = 1, 70 do
        s:eval("n" .. i, "listen('mail', 0.1)")
      end
      s:go("source", "send('mail', 1000, 10000)")
      s:run(6)
      local _, lines = s:output("hub"):gsub("is slow", "")
      assert.is_true(lines > 0 and lines <= 70, lines .. " lines")
    end)
  end)
end)

describe("nodes of an older release in a graph with loops", function()
  releases.previous("hear, relay and emit every event once and in order", function(old, new)
    local function start(name, program, ...)
      test.executable = program
      return test.start { name = name, script = NODE, connect = { ... } }
    end
    local a = start("a", new)
    local b = start("b", old, a)
    local c = start("c", new, a, b)
    local d = start("d", new, b)
    local e = start("e", old, c)
    a:wait_links(2)
    b:wait_links(3)
    c:wait_links(3)
    for _, way in ipairs { { a, c }, { c, d }, { b, c }, { d, a }, { a, e }, { c, b } } do
      local subject = way[1].name .. "." .. way[2].name
      way[2]:eval(("listen(%q)"):format(subject))
      way[1]:eval(("send(%q, 200, 64, 0.001)"):format(subject))
      way[2]:wait_for(("heard[%q] == 200"):format(subject))
      if subject == "a.c" then
        assert.equal(0, b:eval("node:stats().received"))
      end
    end
    for _, node in ipairs { a, b, c, d, e } do
      assert.equal(0, node:eval("node:stats().lost"))
      assert.not_matches("out of order", node:output())
    end
  end)
end)
