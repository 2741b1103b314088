-- What many keys, slow links, idle weeks and crashes cost the owners of a map.
-- Tags: sample=3
-- luacheck: globals holt node rooms states starts ends own
local scenario = require("spec.owners.scenario")
local test = require("holt.test")

local LOADING = [[
  starts, ends = 0, holt.stash.ends or {}
  holt.stash.ends = ends
  function own(ttl)
    rooms:own(function(key, owner)
      starts = starts + 1
      local _, problem = states:get(key, { try = true })
      if problem then return nil, problem end
      local _ <close> = on_close(function() ends[holt.stash.turn or 0] = (ends[holt.stash.turn or 0] or 0) + 1 end)
      owner:serve(function() return node.name end)
      holt.sleep(math.huge)
    end, { ttl = ttl })
  end
]]

local function add_keys(s, count)
  s:eval("n1", function()
    local keys = {}
    for key = 1, count do keys[key] = true end
    assert(rooms:set_all(keys))
  end)
end

describe("a thousand keys", function()
  scenario("start once each on a link of 64 kbit/s", { script = LOADING, clients = 1 }, function(s)
    add_keys(s, 1000)
    s:throttle(8000, "c1")
    s:eval("c1", "own()")
    s:run(60)
    assert.equal(1000, s:eval("c1", "starts"))
    assert.not_matches("warning", s:output("c1"))
  end)

  scenario("start in a few round trips at a distant node with a short ttl", { script = LOADING, clients = 1 }, function(s)
    add_keys(s, 1000)
    s:delay(0.05, "c1")
    s:eval("c1", "own(1)")
    s:run(3)
    assert.equal(1000, s:eval("c1", "starts"))
  end)

  scenario("end a few hundred in each turn of the loop at a reload", { script = LOADING .. "own()" }, function(s)
    add_keys(s, 1000)
    s:run(2)
    s:eval("n1", function()
      local stash = holt.stash
      holt.go(function()
        for turn = 1, 1000 do
          stash.turn = turn
          holt.sleep(0)
        end
      end)
    end)
    assert(s:reload("n1"))
    s:run(10)
    local total, most = 0, 0
    for _, count in pairs(s:eval("n1", "ends")) do
      total = total + count
      most = math.max(most, count)
    end
    assert.equal(1000, total)
    assert.is_true(most <= 512, most)
    assert.not_matches("warning", s:output("n1"))
  end)
end)

describe("an owning client", function()
  scenario("gets only the changes of the register when another node leaves", { script = LOADING .. "own()", clients = 3 }, function(s)
    local before = s:bytes("n1", "c1")
    s:stop("c2")
    s:run(2)
    assert.is_true(s:bytes("n1", "c1") - before < 64 * 3 * 60) -- A quarter of the claims is released, and then replaced.
  end)
end)

describe("a node whose tasks compute one after the other", function()
  it("renews its offer between them #slow", function()
    local a = test.start { name = "a", script = [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 }, handler_warning = 0 }
      rooms, starts = node:map("rooms"), 0
      assert(rooms:set(1, true))
      rooms:own(function() starts = starts + 1 end, { ttl = 2 })
    ]] }
    a:wait_for("starts == 1")
    a:eval([[
      for _ = 1, 30 do
        local ends = holt.now() + 0.2
        while holt.now() < ends do os.time() end
        coroutine.yield()
      end]], 60)
    assert.equal(1, a:eval("starts"))
  end)
end)

describe("the keys of a crashed node", function()
  local function seconds_until_all_answer(s, caller)
    local began = s:now()
    s:eval(caller, "for key = 1, 20 do assert(rooms:call(key, nil, { timeout = 30 })) end")
    return s:now() - began
  end

  scenario("answer at once if it is a member and comes back", { script = LOADING .. "own()", members = 3 }, function(s)
    add_keys(s, 20)
    local leader = s:eval("n1", "node:status().leader")
    local victim = leader == "n1" and "n2" or "n1"
    s:crash(victim)
    s:restart(victim)
    s:ready()
    assert.is_true(seconds_until_all_answer(s, leader) < 1)
  end)

  scenario("wait for the ttl if it is a client, since a name proves no death", { script = LOADING .. "own()", clients = 1 }, function(s)
    add_keys(s, 20)
    s:crash("c1")
    s:restart("c1")
    s:ready()
    s:run(2)
    assert.is_true(seconds_until_all_answer(s, "n1") > 3)
  end)
end)

describe("a simulation with owners", function()
  local function events_of_week(line)
    local script = test.write("week.lua", 'node = require("holt").node { cluster = { members = 3 } }\n' .. line)
    local report = test.sim.run({ script = script, seed = 1 }, function(s) s:run(7 * 86400) end)
    assert.is_nil(report.failure)
    assert.is_nil(report.warning)
    return report.events
  end

  it("skips an idle week in at most twice the events that held locks take", function()
    local with_locks = events_of_week("assert(node:ready()) held = assert(node:lock(node.name))")
    local with_owners = events_of_week("node:map('rooms', { initial = { 1, 2, 3 } }):own(function() end)")
    assert.is_true(with_owners <= 2 * with_locks, ("%d against %d"):format(with_owners, with_locks))
  end)

  local recorded = { script = LOADING .. "own()", prepare = function(s) return s:history("states") end }
  scenario("keeps their offers while it records a history", recorded, function(s)
    add_keys(s, 1)
    s:eval("n1", "assert(states:set(1, true))")
    s:run(30)
    assert.same({ "n1", 1 }, { s:eval("n1", "rooms:call(1), starts") })
  end)
end)
