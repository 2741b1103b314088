-- Tags: sample=4
local test = require("holt.test")

-- Its arguments are the subjects that it hears.
local SCRIPT = [[
  local holt = require "holt"
  node, heard, dropped = holt.node(OPTIONS), {}, 0
  function hear(subject)
    node:on(subject, function(n) heard[#heard + 1] = subject .. n .. (holt.event().late and " late" or "") end)
  end
  for _, subject in ipairs(node.name == "ear" and (arg[1] and arg or { "order" }) or {}) do hear(subject) end
  node.events:on("gap", function(_, count) heard[#heard + 1] = "gap" .. count end)
  node.events:on("dropped", function(_, count) dropped = dropped + count end)
  function emit(subjects, from, to)
    for n = from, to do
      for subject in subjects:gmatch "%S+" do assert(node:emit(subject, n)) end
    end
  end
]]

local PAIR = { "source", { name = "ear", connect = { "source" } } }
local CHAIN = { "source", { name = "hub", connect = { "source" } }, { name = "ear", connect = { "hub" } } }
local MESH = { "source", { name = "hub", connect = { "source" } }, { name = "ear", connect = { "hub", "source" } } }
local LOOP = { "source", { name = "side", connect = { "source" } }, { name = "hub", connect = { "source", "side" } },
  { name = "ear", connect = { "hub" } } }

local function simulate(nodes, options, f)
  local script = test.write("node.lua", (SCRIPT:gsub("OPTIONS", options)))
  test.sim("an outage", { seeds = 3, script = script, nodes = nodes }, function(s)
    s:run(10)
    f(s)
  end)
end

local function crash(s)
  s:crash("ear")
  s:run(20) -- its neighbours have noticed
end

local function heard(s)
  s:run(45)
  return s:eval("ear", "table.concat(heard, ' ')")
end

local function restart(s, ...)
  s:restart("ear", { args = { ... } })
  return heard(s)
end

local function buffered(s)
  return s:eval("source", "node:peers()[1]:status().buffered")
end

describe("a node that restarts with a new subscription", function()
  it("gets the events of its outage in their order, which `buffered` has counted", function()
    simulate(PAIR, "{}", function(s)
      crash(s)
      s:eval("source", "emit('refund order noise', 1, 3)")
      assert.equal(9, buffered(s))
      assert.equal("refund1 order1 refund2 order2 refund3 order3", restart(s, "order", "refund"))
      assert.equal(0, buffered(s))
    end)
  end)

  for _, overflow in ipairs { "drop_oldest", "wait", "error" } do
    it("gets a gap for those that gave way to wanted ones, with overflow = " .. overflow, function()
      simulate(PAIR, ("{ buffer_max = 4, overflow = %q }"):format(overflow), function(s)
        crash(s)
        s:eval("source", "emit('order', 1, 1) emit('refund', 1, 50) emit('order', 2, 2)")
        assert.same({ 4, 0 }, { buffered(s), s:eval("source", "dropped") })
        assert.equal("order1 gap48 refund49 refund50 order2", restart(s, "order", "refund"))
      end)
    end)
  end

  it("gets a gap for those that were too large or too old to be kept", function()
    simulate(PAIR, "{ buffer_bytes = 1000, buffer_timeout = 60 }", function(s)
      crash(s)
      s:eval("source", "node:emit('refund', ('x'):rep(2000)) emit('refund', 2, 2)")
      assert.equal("gap1 refund2", restart(s, "refund"))
      crash(s)
      s:eval("source", "emit('voucher', 1, 3)")
      s:run(100)
      assert.equal("gap3", restart(s, "voucher"))
    end)
  end)

  it("gets a gap for those that never reached its relay, however soon it is back", function()
    simulate(CHAIN, "{}", function(s)
      s:stop("ear")
      s:eval("source", "emit('order', 1, 1) emit('refund', 1, 5)")
      assert.equal("order1 gap5", restart(s, "order", "refund"))
    end)
  end)

  it("gets a gap for those that a tree carried past its relay", function()
    simulate(LOOP, "{}", function(s)
      s:eval("side", "hear 'refund' node:flush()")
      crash(s)
      s:eval("source", "emit('refund', 1, 5)")
      s:run(2)
      assert.equal("gap5", restart(s, "order", "refund"))
    end)
  end)

  it("gets those that its relay has heard", function()
    simulate(CHAIN, "{}", function(s)
      s:eval("hub", "hear 'refund' node:flush()")
      crash(s)
      s:eval("source", "emit('refund order', 1, 2)")
      assert.equal("refund1 order1 refund2 order2", restart(s, "order", "refund"))
    end)
  end)

  it("gets them from their origin in a mesh, even if another node links first", function()
    simulate(MESH, "{}", function(s)
      crash(s)
      s:eval("source", "emit('refund', 1, 2)")
      s:run(5)
      s:delay(0.3, "source", "ear")
      assert.equal("refund1 refund2", (restart(s, "order", "refund"):gsub(" late", "")))
    end)
  end)
end)

describe("the buffer for an absent peer", function()
  it("has no bound on the number of events by default", function()
    simulate(PAIR, "{}", function(s)
      s:stop("ear")
      s:eval("source", "emit('order', 1, 5000)")
      assert.equal(5000, select(2, restart(s):gsub("order", "")))
    end)
  end)

  -- An event of these specs has fewer than 50 bytes, and a summary fewer than 100.
  it("counts 128 bytes for each event besides its size", function()
    simulate(PAIR, "{ buffer_bytes = 17800 }", function(s)
      crash(s)
      s:eval("source", "emit('order', 1, 500)")
      assert.is_true(buffered(s) >= 17800 // (128 + 50))
      assert.is_true(buffered(s) <= 17800 // 128)
    end)
  end)

  it("counts the summaries between its events, which displace none that emit has accepted", function()
    simulate(PAIR, "{ buffer_bytes = 17800, overflow = 'error' }", function(s)
      crash(s)
      local accepted = s:eval("source", "local n = 0 while node:emit('noise', n) and node:emit('order', n) do n = n + 1 end return n")
      assert.is_true(accepted >= 17800 // (2 * 128 + 150))
      assert.is_true(accepted <= 17800 // (2 * 128))
      assert.equal(0, s:eval("source", "dropped"))
      assert.equal(accepted, select(2, restart(s):gsub("order", "")))
    end)
  end)

  it("counts towards max_link_memory with its slots, which many absent peers do not share", function()
    local nodes = { "source" }
    for index = 1, 40 do
      table.insert(nodes, { name = "ear" .. index, connect = { "source" } })
    end
    local options = "{ buffer_max = 100000, frame_max = 65536, max_link_memory = 8 << 20 }"
    local script = test.write("node.lua", (SCRIPT:gsub("OPTIONS", options)))
    test.sim("many absent peers", { seeds = 1, script = script, nodes = nodes }, function(s)
      s:ready()
      s:eval("source", "assert(node:ready { peers = 40 })")
      for index = 1, 40 do
        s:eval("ear" .. index, "hear 'order' assert(node:flush())")
        s:stop("ear" .. index)
      end
      s:eval("source", "for n = 1, 20 do emit('order', 1, 1000) require('holt').sleep(1) end")
      assert.is_true(buffered(s) > 1000)
      assert.is_true(buffered(s) * 40 * 8 < 4 << 20)
    end)
  end)
end)

describe("a node that subscribes while a link is broken", function()
  it("gets the kept events, and a gap for the rest", function()
    simulate(PAIR, "{ buffer_max = 2 }", function(s)
      s:cut("source", "ear")
      s:run(60)
      s:eval("source", "emit('refund', 1, 5)")
      s:eval("ear", "hear 'refund'")
      s:heal()
      assert.equal("gap3 refund4 refund5", heard(s))
    end)
  end)

  it("gets them behind a relay, too", function()
    simulate(CHAIN, "{ buffer_max = 2 }", function(s)
      s:cut("source", "hub")
      s:run(60)
      s:eval("source", "emit('refund', 1, 5)")
      s:eval("ear", "hear 'refund'")
      s:run(1)
      s:heal()
      assert.equal("gap3 refund4 refund5", heard(s))
      assert.equal(0, s:eval("hub", "#heard"))
    end)
  end)
end)

describe("a node that restarts with the same subscriptions", function()
  for name, nodes in pairs { pair = PAIR, chain = CHAIN, mesh = MESH, loop = LOOP } do
    it("gets no gap for other subjects, in a " .. name, function()
      simulate(nodes, "{ buffer_max = 4 }", function(s)
        crash(s)
        s:eval("source", "emit('order', 1, 1) emit('noise', 1, 50) emit('order', 2, 2)")
        assert.equal("order1 order2", restart(s, "order"))
      end)
    end)
  end

  it("is told of a gap before the events that follow it", function()
    simulate(PAIR, "{ buffer_max = 3 }", function(s)
      crash(s)
      s:eval("source", "emit('order', 1, 5)")
      assert.equal("gap2 order3 order4 order5", restart(s, "order"))
    end)
  end)
end)
