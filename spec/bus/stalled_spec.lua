-- When a publisher waits for a listener, and when it goes on without it.
local test = require("holt.test")

-- A burst is 300 events of 100 kB, or seven windows.
local NODE = [[
  holt = require "holt"
  node = holt.node {}
  handled, missed, refused, longest = 0, 0, {}, 0
  local ROW = ("x"):rep(100000)
  function count_gaps()
    node.events:on("gap", function(_, count) missed = missed + count end)
  end
  function emit(subject, n, row)
    local began = holt.now()
    local _, err = node:emit(subject, n, row or ROW)
    longest = math.max(longest, holt.now() - began)
    refused[#refused + 1] = err and err.code .. " " .. err.node
  end
  function burst(subject)
    for n = 1, 300 do emit(subject or "row", n) end
    is_sent = true
  end
  function listen(pause, subject)
    node:on(subject or "row", function(n)
      if n == 3 then holt.sleep(pause) end
      handled = handled + 1
    end)
    assert(node:flush())
  end
  function pass_on(from, to)
    node:on(from, function(n) emit(to, n) end)
    assert(node:flush())
  end
]]

local function linked(name, ...)
  return { name = name, connect = { ... } }
end

local PAIR = { "source", linked("ear", "source") }
local STAR = { "hub", linked("source", "hub"), linked("ear", "hub"), linked("other", "hub") }
local TRIANGLE = { "source", linked("hub", "source"), linked("ear", "source", "hub") }
local SHAPES = {
  ["next to the publisher"] = PAIR,
  ["behind a hub"] = STAR,
  ["behind two hubs"] = { "source", linked("a", "source"), linked("b", "a"), linked("ear", "b") },
  ["in a ring"] = { "source", linked("a", "source"), linked("b", "source"), linked("ear", "a", "b") },
  ["in a full mesh"] = { "source", linked("a", "source"), linked("b", "source", "a"), linked("ear", "source", "a", "b") },
}

local function simulate(options, scenario)
  options.script = test.write("node.lua", NODE)
  options.seeds = 1
  local report = test.sim.run(options, function(s)
    s:ready()
    s:run(8)
    scenario(s)
  end)
  assert.is_nil(report.failure and report.failure.text)
end

local function burst(s, name)
  s:go(name, "burst()")
  s:wait_until("the burst is sent", function() return s:eval(name, "is_sent") end, { timeout = 120 })
end

describe("a handler that waits for 20 s", function()
  for shape, nodes in pairs(SHAPES) do
    it(shape .. " makes emit wait, and gets every event", function()
      simulate({ nodes = nodes }, function(s)
        s:eval("ear", "listen(20)")
        burst(s, "source")
        s:run(3)
        assert.same({}, s:eval("source", "refused"))
        assert.equal(300, s:eval("ear", "handled"))
      end)
    end)
  end

  it("gets every event of a node whose handler emits, and which so holds up its own publisher", function()
    simulate({ nodes = TRIANGLE }, function(s)
      s:eval("ear", "listen(20, 'checked')")
      s:eval("hub", "pass_on('row', 'checked')")
      burst(s, "source")
      s:run(3)
      assert.equal(300, s:eval("ear", "handled"))
    end)
  end)

  it("gets every event although its node keeps another peer busy", function()
    simulate({ nodes = { "source", linked("ear", "source"), linked("other", "ear") } }, function(s)
      s:eval("other", "node:on('log', function() holt.sleep(0.1) end) assert(node:flush())")
      s:go("ear", "burst('log')")
      s:eval("ear", "listen(20)")
      burst(s, "source")
      s:run(3)
      assert.equal(300, s:eval("ear", "handled"))
    end)
  end)

  it("holds up an event that is as large as the window", function()
    simulate({ nodes = PAIR }, function(s)
      s:eval("ear", "listen(20)")
      s:eval("source", "for n = 3, 4 do emit('row', n, '') end holt.sleep(2)")
      s:go("source", "emit('row', 5, ('x'):rep(5 << 20))")
      s:run(25)
      assert.equal(3, s:eval("ear", "handled"))
    end)
  end)

  it("at a member gets every event of a client", function()
    simulate({ nodes = 1, clients = 1, options = { cluster = { members = 1 } } }, function(s)
      s:eval("n1", "listen(20)")
      burst(s, "c1")
      s:run(3)
      assert.equal(300, s:eval("n1", "handled"))
    end)
  end)

  it("keeps the buffer of its hub small beside a faster one", function()
    for _, names in ipairs { { "ear", "other" }, { "other", "ear" } } do
      simulate({ nodes = STAR }, function(s)
        s:eval(names[1], "listen(20)")
        s:eval(names[2], "node:on('row', function() holt.sleep(0.02) end) assert(node:flush())")
        s:go("source", "burst()")
        s:run(15)
        for index = 1, 3 do
          local bytes = s:eval("hub", ("node:peers()[%d]:status().buffered_bytes"):format(index))
          assert.is_true(bytes < 13 << 20, bytes)
        end
      end)
    end
  end)
end)

describe("a publisher goes on", function()
  local function assert_gap(s, name)
    s:run(5)
    s:eval(name == "c1" and "n1" or "source", "emit('row', 301)")
    s:run(5)
    assert.is_true(s:eval(name, "missed") > 0)
    assert.equal(301, s:eval(name, "handled + missed"))
  end

  it("after 30 s without a handler that takes nothing, which is told to the emitter as stalled, and gets a gap", function()
    simulate({ nodes = PAIR }, function(s)
      s:eval("ear", "count_gaps() listen(35)")
      burst(s, "source")
      assert.near(31, s:eval("source", "longest"), 0.5)
      assert.equal("stalled ear", s:eval("source", "refused[1]"))
      assert_gap(s, "ear")
    end)
  end)

  it("without such a handler, beside a listener that loses nothing, and includes it again when it moves", function()
    simulate({ nodes = { "source", linked("ear", "source"), linked("other", "source") } }, function(s)
      s:eval("ear", "count_gaps() listen(35)")
      s:eval("other", "listen(0)")
      burst(s, "source")
      assert_gap(s, "ear")
      assert.equal(301, s:eval("other", "handled"))
      assert.equal(s:eval("source", "#refused"), s:eval("ear", "missed"))
      s:eval("source", "refused = {} for n = 4, 303 do emit('row', n) end")
      s:run(3)
      assert.same({}, s:eval("source", "refused"))
      assert.equal(601, s:eval("ear", "handled + missed"))
    end)
  end)

  it("without such a handler behind a hub, whose other listener loses nothing", function()
    simulate({ nodes = STAR }, function(s)
      s:eval("ear", "count_gaps() listen(35)")
      s:eval("other", "listen(0)")
      burst(s, "source")
      assert.same({}, s:eval("source", "refused"))
      assert_gap(s, "ear")
      assert.equal(301, s:eval("other", "handled"))
    end)
  end)

  it("after a second without a frozen node", function()
    simulate({ nodes = PAIR }, function(s)
      s:eval("ear", "count_gaps() listen(0)")
      s:pause("ear")
      burst(s, "source")
      assert.near(1, s:eval("source", "longest"), 0.1)
      s:resume("ear")
      assert_gap(s, "ear")
    end)
  end)

  it("after a second without a client whose handler waits", function()
    simulate({ nodes = 1, clients = 1, options = { cluster = { members = 1 } } }, function(s)
      s:eval("c1", "count_gaps() listen(4)")
      burst(s, "n1")
      assert.near(1, s:eval("n1", "longest"), 0.3)
      assert_gap(s, "c1")
    end)
  end)

  it("when handlers emit in a circle", function()
    simulate({ nodes = TRIANGLE }, function(s)
      s:eval("hub", "pass_on('row', 'check') node:on('confirm', function() end)")
      s:eval("ear", "pass_on('check', 'answer')")
      s:eval("source", "pass_on('answer', 'confirm')")
      burst(s, "source")
      s:run(10)
      for name, seconds in pairs(s:each("longest")) do
        assert.is_true(seconds < 4, name .. " has waited for " .. seconds)
      end
    end)
  end)

  it("without a frozen node, for which its listener waits, and loses nothing on the way to that listener", function()
    simulate({ nodes = { "source", linked("hub", "source"), linked("ear", "hub") } }, function(s)
      s:eval("ear", "listen(0, 'checked')")
      s:eval("hub", "pass_on('row', 'checked')")
      s:pause("ear")
      burst(s, "source")
      assert.same({}, s:eval("source", "refused"))
      s:resume("ear")
    end)
  end)
end)

describe("a gap", function()
  local function lose_events(s)
    s:pause("ear")
    s:eval("source", "burst()")
    s:resume("ear")
    s:run(5)
    return select(2, s:output("ear"):gsub("missed up to %d+ events of node 'source'", ""))
  end

  it("that no listener hears is logged once a minute", function()
    simulate({ nodes = PAIR }, function(s)
      s:eval("ear", "listen(0)")
      assert.equal(1, lose_events(s))
      assert.matches(("missed up to %d events"):format(300 - s:eval("ear", "handled")), s:output("ear"))
      assert.equal(1, lose_events(s))
      s:run(60)
      assert.equal(2, lose_events(s))
    end)
  end)

  it("at a node that was made after the top level is logged if it closes during its start", function()
    simulate({ nodes = PAIR }, function(s)
      s:eval("ear", "node = holt.node { name = 'late', connect = ..., start_timeout = 600 }", s:address("source"))
      s:eval("ear", "assert(node:ready()) listen(0)")
      assert.equal(0, lose_events(s))
      s:eval("ear", "node:close() holt.sleep(1)")
      assert.matches("closed during its start, with a gap of " .. 300 - s:eval("ear", "handled"), s:output("ear"))
    end)
  end)

  for _, emitter in ipairs { "node.events", "node:peers()[1]" } do
    it("is not logged if " .. emitter .. " has a listener", function()
      simulate({ nodes = PAIR }, function(s)
        s:eval("ear", "listen(0) " .. emitter .. ":on('gap', function() end)")
        assert.equal(0, lose_events(s))
      end)
    end)
  end
end)
