--- A node that stops cleanly loses no event of another node in silence.
-- Tags: sample=3
local test = require("holt.test")
local topology = require("holt.topology")

-- Nodes whose names begin with "m" or "ear" listen. The argument is the time for which a hook delays the stop.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node(OPTIONS)
  node.events:on("gap", function(_, count) print("NOTE gap " .. count) end)
  node.events:on("dropped", function(peer, count, err)
    if node.name == "source" then print(("NOTE dropped %d %s %s"):format(count, err.code, peer.name)) end
  end)
  if node.name:match "^m" or node.name:match "^ear" then
    node:on("a", function(n) print("NOTE heard " .. n) end)
  end
  function emit(subject, from, to, pause)
    for n = from, to do
      assert(node:emit(subject, n))
      holt.sleep(pause or 0)
    end
  end
  function stop_slowly(seconds)
    holt.on_stop(function() holt.sleep(seconds) end)
    node:close()
  end
]]

local MEMBERS = { "m1", "m2", "m3" }

local function simulate(options, nodes, f, has_data)
  local script = test.write("node.lua", (SCRIPT:gsub("OPTIONS", options)))
  test.sim("a stop", { seeds = 1, script = script, nodes = nodes, data = has_data }, function(s)
    s:ready()
    s:run(3)
    f(s)
  end)
end

local function with_cluster(f)
  local nodes = topology.mesh({ { name = "source", client = true }, { name = "m", count = 3 } })
  simulate("{ cluster = { members = 3 }, data = 'data' }", nodes, f)
end

local function sum(s, name, what)
  local total = 0
  for count in s:output(name):gmatch("NOTE " .. what .. " (%d+)") do
    total = total + tonumber(count)
  end
  return total
end

local function missing(s, name, count)
  local numbers, output = {}, s:output(name)
  for n = 1, count do
    if not output:find("NOTE heard " .. n .. "\n", 1, true) then
      table.insert(numbers, n)
    end
  end
  return numbers
end

local function repeated(s, name)
  local numbers, is_heard = {}, {}
  for n in s:output(name):gmatch("NOTE heard (%d+)") do
    if is_heard[n] then
      table.insert(numbers, n)
    end
    is_heard[n] = true
  end
  return numbers
end

local function warned(s, name)
  return tonumber(s:output(name):match("closed with (%d+) events? of other nodes")) or 0
end

local function member_of_source(s)
  return s:eval("source", "node:status().cluster.via")
end

local function others(name)
  local names = {}
  for _, member in ipairs(MEMBERS) do
    if member ~= name then
      table.insert(names, member)
    end
  end
  return table.unpack(names)
end

describe("the last member that stops", function()
  it("says who has missed the events that it has kept for the others", function()
    with_cluster(function(s)
      local last = member_of_source(s)
      for _, name in ipairs({ others(last) }) do
        s:stop(name)
      end
      s:eval("source", "emit('a', 1, 5)")
      s:run(1)
      s:stop(last)
      assert.matches("closed with 5 events of other nodes [^\n]*; any subscriber at such a node", s:output(last))
    end)
  end)
end)

describe("an only member that stops during its start", function()
  it("leaves a client the events for a handler that it has not set yet", function()
    local script = test.write("late.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 } }
      holt.sleep(tonumber(arg[1] or 0))
      node:on("a", function(n) print("NOTE heard " .. n) end)
    ]])
    test.sim("a stop in a start", { seeds = 1, script = script, nodes = 1, clients = 1 }, function(s)
      s:ready()
      s:stop("n1")
      s:eval("c1", "for n = 1, 10 do assert(node:emit('a', n)) end")
      s:restart("n1", { args = { "8" } })
      s:run(1.5)
      s:restart("n1", { args = { "0" } })
      s:run(10)
      assert.same({}, missing(s, "n1", 10))
    end)
  end)

  it("reports as a gap the events that a second handler may have missed", function()
    local script = test.write("second.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 } }
      node.events:on("gap", function(_, count) print("NOTE gap " .. count) end)
      node:on("a", function() end)
      holt.sleep(tonumber(arg[1] or 0))
      node:on("a", function() end)
    ]])
    test.sim("a stop in a start", { seeds = 1, script = script, nodes = 1, clients = 1 }, function(s)
      s:ready()
      s:restart("n1", { args = { "8" } })
      s:eval("c1", "for n = 1, 10 do assert(node:emit('a', n)) end")
      s:run(3)
      s:stop("n1")
      assert.equal(10, sum(s, "n1", "gap"))
    end)
  end)
end)

describe("a member that stops during its start, after all members have restarted", function()
  it("reports as a gap the events that a second handler may have missed", function()
    local script = test.write("second.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { members = 3 } }
      node.events:on("gap", function(_, count) print("NOTE gap " .. count) end)
      node:on("a", function() end)
      holt.sleep(tonumber(arg[1] or 0))
      node:on("a", function() end)
    ]])
    test.sim("a stop in a start", { seeds = 1, script = script, nodes = 3 }, function(s)
      s:ready()
      for _, name in ipairs({ "n1", "n2", "n3" }) do
        s:stop(name)
      end
      s:restart("n1")
      s:restart("n2")
      s:restart("n3", { args = { "8" } })
      s:run(2)
      s:eval("n1", "for n = 1, 10 do assert(node:emit('a', n)) end")
      s:run(1)
      s:stop("n3")
      assert.equal(10, sum(s, "n3", "gap"))
    end)
  end)
end)

describe("members that stop at once #slow", function()
  -- The seconds for which the client's member and the two others drain, and the time for which all stay down.
  for case, times in pairs({
    ["without delay"] = { 0, 0, 0, down = 1 },
    ["after slow hooks"] = { 0.5, 0.5, 0.5, down = 1 },
    ["the client's member first"] = { 0, 0.3, 0.6, down = 1 },
    ["for a minute"] = { 0.5, 0.5, 0.5, down = 60 },
  }) do
    it("leave a client the events that they have not passed on: " .. case, function()
      with_cluster(function(s)
        local via = member_of_source(s)
        s:delay(0.03, MEMBERS, MEMBERS)
        s:go("source", "emit('a', 1, 150, 0.02)")
        s:run(0.5)
        for i, name in ipairs({ via, others(via) }) do
          s:go(name, "stop_slowly(...)", times[i])
        end
        s:run(6)
        for _, name in ipairs(MEMBERS) do
          s:stop(name)
        end
        s:run(times.down)
        for _, name in ipairs(MEMBERS) do
          s:restart(name)
        end
        s:run(40)
        for _, name in ipairs(MEMBERS) do
          assert.same({}, missing(s, name, 150), name)
          assert.same({}, repeated(s, name), name)
          assert.equal(0, warned(s, name), name)
        end
        assert.equal(0, sum(s, "source", "dropped"))
      end)
    end)
  end

  for case, fleet in pairs({
    ["without data directories"] = { has_data = false },
    ["beside a group"] = { has_data = true, has_group = true },
  }) do
    it("report the events of a client that a resend could repeat, " .. case, function()
      local nodes = topology.mesh({ { name = "source", client = true }, { name = "m", count = 3 } })
      simulate("{ cluster = { members = 3 } }", nodes, function(s)
        if fleet.has_group then
          s:eval("m1", "node:on('a', function() end, { group = 'g' }) assert(node:flush())")
        end
        s:delay(0.03, MEMBERS, MEMBERS)
        s:go("source", "emit('a', 1, 150, 0.02)")
        s:run(0.5)
        for _, name in ipairs(MEMBERS) do
          s:go(name, "node:close()")
        end
        s:run(6)
        for _, name in ipairs(MEMBERS) do
          s:stop(name)
        end
        for _, name in ipairs(MEMBERS) do
          s:restart(name)
        end
        s:run(40)
        for _, name in ipairs(MEMBERS) do
          assert.same({}, repeated(s, name), name)
          assert.is_true(#missing(s, name, 150) <= sum(s, "source", "dropped") + sum(s, name, "gap"), name)
        end
      end, fleet.has_data)
    end)
  end

  it("report no gap after a later crash for the events that they have handled since", function()
    simulate("{ cluster = { members = 1 }, data = 'data' }", topology.mesh({ { name = "source", client = true }, "m1" }), function(s)
      s:eval("source", "emit('a', 1, 3, 0.1)")
      s:stop("m1")
      s:restart("m1")
      s:run(8)
      s:eval("source", "emit('a', 4, 9, 0.1) assert(node:flush()) holt.sleep(3)")
      s:crash("m1")
      s:restart("m1")
      s:run(8)
      s:eval("source", "emit('a', 10, 10)")
      s:run(10)
      assert.same({ {}, 0 }, { missing(s, "m1", 10), sum(s, "m1", "gap") })
    end)
  end)

  local TROUBLES = {
    ["a power cut soon after the start"] = function(s) s:run(9) end,
    ["a disk that was slow when the start ended"] = function(s)
      s:run(1)
      s:slow_disk("m1", 3)
      s:go("m1", "for n = 1, 4 do node:map('busy'):set('n', n, { timeout = 30 }) end")
      s:run(14)
      s:heal_disk("m1")
      s:run(40)
    end,
  }
  for what, trouble in pairs(TROUBLES) do
    it("report no gap for the events that they have handled, after " .. what, function()
      local script = SCRIPT:gsub("OPTIONS", "{ cluster = { members = 1 }, data = 'data' }") .. "holt.sleep(8)"
      local nodes = topology.mesh({ { name = "source", client = true }, "m1" })
      test.sim("a stale checkpoint", { seeds = 4, script = test.write("node.lua", script), nodes = nodes }, function(s)
        s:ready()
        s:run(10)
        s:eval("source", "emit('a', 1, 3, 0.1)")
        s:stop("m1")
        s:restart("m1")
        trouble(s)
        s:eval("source", "emit('a', 4, 9, 0.1) assert(node:flush()) holt.sleep(3)")
        s:crash("m1")
        s:restart("m1")
        s:run(12)
        s:eval("source", "emit('a', 10, 10)")
        s:run(10)
        assert.same({ {}, 0 }, { missing(s, "m1", 10), sum(s, "m1", "gap") })
      end)
    end)
  end

  it("report the events of a client that have passed before the last of them was back", function()
    with_cluster(function(s)
      s:eval("source", "emit('a', 1, 3, 0.1)")
      for _, name in ipairs(MEMBERS) do
        s:stop(name)
      end
      s:eval("source", "emit('a', 4, 9)")
      for _, name in ipairs({ "m3", "m2", "m1" }) do
        s:restart(name)
        s:run(8)
      end
      s:eval("source", "emit('a', 10, 10)")
      s:run(10)
      for _, name in ipairs(MEMBERS) do
        assert.same({}, repeated(s, name), name)
        assert.is_true(#missing(s, name, 10) <= sum(s, name, "gap"), name)
      end
    end)
  end)
end)

describe("members that stop at once just after a client's last event", function()
  it("do not handle it again at their next start", function()
    with_cluster(function(s)
      s:eval("source", "emit('a', 1, 1, 0.1)")
      for _, name in ipairs(MEMBERS) do
        s:go(name, "node:close()")
      end
      s:run(6)
      for _, name in ipairs(MEMBERS) do
        s:restart(name)
      end
      s:run(10)
      for _, name in ipairs(MEMBERS) do
        assert.equal(1, sum(s, name, "heard"), name)
      end
    end)
  end)
end)

describe("members that stop one after the other", function()
  it("tell a client which of its events they kept for an absent member", function()
    with_cluster(function(s)
      local via = member_of_source(s)
      local first, second = others(via)
      s:stop(first)
      s:eval("source", "emit('a', 1, 4) emit('unwanted', 1, 9)")
      s:run(1)
      s:stop(second)
      assert.equal(0, warned(s, second))
      s:eval("source", "emit('a', 5, 7)")
      s:run(1)
      s:stop(via)
      s:run(1)
      assert.equal(7, sum(s, "source", "dropped"))
      assert.equal(7, warned(s, via))
    end)
  end)

  for _, order in ipairs({ MEMBERS, { "m3", "m2", "m1" } }) do
    it("deliver or report each event of a client that goes on emitting, from " .. order[1] .. " #slow", function()
      with_cluster(function(s)
        s:go("source", "emit('a', 1, 300, 0.02)")
        for _, action in ipairs({ "stop", "restart" }) do
          for _, name in ipairs(order) do
            s:run(0.7)
            s[action](s, name)
          end
        end
        s:run(40)
        for _, name in ipairs(MEMBERS) do
          local reported = sum(s, "source", "dropped") + sum(s, name, "gap")
          assert.is_true(#missing(s, name, 300) <= reported, name .. " misses " .. table.concat(missing(s, name, 300), " "))
        end
      end)
    end)
  end
end)

describe("a relay that stops while it keeps events for an absent listener", function()
  local CHAIN = {
    "source", { name = "near", connect = { "source" } }, { name = "hub", connect = { "near" } }, { name = "ear", connect = { "hub" } },
  }

  local function strand_three(s)
    s:stop("ear")
    s:eval("source", "emit('a', 1, 3) emit('unwanted', 1, 9)")
    s:run(1)
  end

  it("reports them to their origin", function()
    simulate("{}", CHAIN, function(s)
      strand_three(s)
      s:stop("hub")
      s:run(1)
      assert.equal("3 closed near", s:output("source"):match("NOTE dropped ([^\n]*)"))
    end)
  end)

  it("counts them in a warning when their origin is gone", function()
    simulate("{}", CHAIN, function(s)
      strand_three(s)
      s:stop("source")
      s:stop("hub")
      assert.equal(3, warned(s, "hub"))
    end)
  end)

  it("leaves them to their origin, also if its own copies reach a stopping listener first", function()
    simulate("{ routing = 'flood' }", topology.mesh({ "source", "hub", "ear" }), function(s)
      s:delay(0.05, "source", "ear")
      s:eval("ear", "holt.on_stop(function() holt.sleep(1) end)")
      s:eval("source", "holt.after(0.2, emit, 'a', 1, 3)")
      for _, name in ipairs({ "ear", "hub", "source" }) do
        s:stop(name)
      end
      assert.same({ 1, 2, 3 }, missing(s, "ear", 3))
      assert.equal(3, sum(s, "source", "dropped"))
    end)
  end)

  it("reports nothing if the origin keeps them too", function()
    simulate("{}", topology.mesh({ "source", "hub", "ear" }), function(s)
      strand_three(s)
      s:stop("hub")
      s:restart("ear")
      s:run(10)
      assert.same({}, missing(s, "ear", 3))
      assert.equal(0, sum(s, "source", "dropped") + warned(s, "hub"))
    end)
  end)
end)
