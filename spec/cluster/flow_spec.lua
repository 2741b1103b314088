-- What members send each other when a link is slow, far or full, in virtual time.
-- Tags: sample=2
local test = require("holt.test")

local MBIT = 1e6 / 8 -- bytes a second
local ELECTION = 0.5
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3, snapshot_threshold = 600 } }
  pages, heard = node:map("pages"), {}

  function text(seed, size) return (("%07d;"):format(seed)):rep(size // 8) end
  node:on("to." .. node.name, function(seed, value) heard[#heard + 1] = value == text(seed, #value) and seed end)
  function flood(to, count, size)
    for seed = 1, count do assert(node:emit("to." .. to, seed, text(seed, size))) end
  end

  -- All at once. Returns the keys by outcome.
  function burst(count, size, timeout)
    local tasks, keys = {}, { done = {}, busy = {}, unknown = {} }
    for i = 1, count do
      tasks[i] = function()
        local ok, err = pages:set(i, text(i, size), { timeout = timeout })
        table.insert(keys[ok and "done" or err.code], i)
      end
    end
    holt.all(tasks)
    return keys
  end
]]

local function scenario(f)
  test.sim("three members", { script = test.write("member.lua", MEMBER), seeds = 1 }, function(s)
    s:ready()
    s:run(2)
    local leader, followers = s:eval("n1", "node:leader()"), {}
    for _, name in ipairs(s.nodes) do followers[#followers + 1] = name ~= leader and name or nil end
    local term = s:eval(leader, "node:status().term")
    if f(s, leader, followers[1], followers[2]) ~= "elects" then assert.equal(term, s:eval(leader, "node:status().term")) end
  end)
end

local function seconds_of(s, node, code)
  local began = s:now()
  assert(s:eval(node, code))
  return s:now() - began
end

-- Until `from` has sent `to` so many more bytes.
local function seconds_for(s, from, to, bytes)
  local began, goal = s:now(), s:bytes(from, to) + bytes
  while s:bytes(from, to) < goal do
    assert(s:now() < began + 60, "the bytes do not come")
    s:run(0.01)
  end
  return s:now() - began
end

-- The follower is away while the leader writes 24 MB and takes a snapshot of them.
local function leave_behind(s, leader, follower)
  s:stop(follower)
  assert.equal(590, s:eval(leader, "#burst(590, 40000, 20).done"))
  assert(s:eval(leader, "for i = 1, 1300 do pages:set('small', i) end return true"))
  s:wait_until("the log is cut", function() return s:eval(leader, "node:status().cluster.first > 300") end)
end

describe("a large value on a slow link", function()
  it("lets reads pass, and travels once in each direction", function()
    scenario(function(s, leader, follower, other)
      s:throttle_uplink(4 * MBIT)
      local up, down = s:bytes(follower, leader), s:bytes(leader, other)
      s:go(follower, "keys = burst(1, 3000000, 60)")
      s:run(2) -- of 6 s on its way to the leader
      assert.is_true(seconds_of(s, follower, "node:barrier(20)") < ELECTION)
      s:run(7) -- of 12 s on its way to both followers
      assert.is_true(seconds_of(s, other, "node:barrier(20)") < 2 * ELECTION)
      s:run(12)
      assert.is_true(s:eval(other, "pages:get(1) == text(1, 3000000)"))
      assert.is_true(s:bytes(follower, leader) - up < 1.2 * 3e6)
      assert.is_true(s:bytes(leader, other) - down < 1.2 * 3e6)
    end)
  end)

  it("causes no election when the link was fast a moment ago", function()
    scenario(function(s, leader)
      assert.equal(20, s:eval(leader, "#burst(20, 1000000, 15).done"))
      s:throttle(10 * MBIT)
      assert.equal(1, s:eval(leader, "#burst(1, 3000000, 15).done"))
    end)
  end)

  it("is applied once when connections break under it", function()
    scenario(function(s, leader, follower)
      s:throttle(30 * MBIT)
      s:go(follower, "pushed = node:queue('q'):push(text(1, 3000000))")
      for _, seconds in ipairs { 0.4, 1.4 } do -- on its way there, and back
        s:run(seconds)
        s:drop(follower, leader)
      end
      s:wait_until("it is pushed", function() return s:eval(follower, "pushed") end)
      s:run(5)
      assert.equal(3, s:count("node:queue('q'):size() == 1"))
    end)
  end)
end)

describe("large events between members", function()
  it("let reads, writes and votes pass", function()
    scenario(function(s, leader, follower, other)
      local term = s:eval(leader, "node:status().term")
      s:throttle(8 * MBIT)
      for _, from in ipairs(s.nodes) do
        for _, to in ipairs(s.nodes) do
          if from ~= to then s:go(from, ("flood(%q, 2, 7000000)"):format(to)) end -- 7 s each
        end
      end
      s:run(1.5)
      assert.is_true(seconds_of(s, follower, "node:barrier(20)") < 2 * ELECTION)
      assert.is_true(seconds_of(s, follower, "pages:set(1, 1)") < 2 * ELECTION)
      assert.equal(term, s:eval(other, "node:status().term"))
      s:crash(leader)
      assert.is_true(seconds_of(s, follower, "pages:set(1, 2)") < 6 * ELECTION)
      return "elects"
    end)
  end)

  it("arrive whole, once and in order when a connection breaks between their pieces", function()
    scenario(function(s, leader, follower, other)
      s:throttle(30 * MBIT)
      s:go(follower, ("flood(%q, 3, 1000000)"):format(other))
      s:run(0.4)
      s:drop(follower, { leader, other })
      s:run(5)
      assert.same({ 1, 2, 3 }, s:eval(other, "heard"))
    end)
  end)
end)

describe("an overload", function()
  it("leaves little behind, and the writes that waited are certainly not done", function()
    scenario(function(s, leader, follower)
      s:throttle(4 * MBIT)
      local keys = s:eval(follower, "burst(2000, 10000, 2)") -- 40 s of this link
      assert.is_true(#keys.unknown < 200)
      assert.is_true(seconds_of(s, follower, "pages:set('next', 1)") < 3)
      s:throttle(0)
      s:run(5)
      assert.equal(#keys.done + #keys.unknown + 1, s:eval(leader, "pages:size()"))
    end)
  end)

  it("leaves as little behind when its callers are canceled", function()
    scenario(function(s, leader, follower)
      s:throttle(4 * MBIT)
      s:eval(follower, [[
        local tasks = {}
        for i = 1, 2000 do tasks[i] = holt.go(function() pages:set(i, text(i, 10000), { timeout = 2 }) end) end
        holt.sleep(1)
        for _, task in ipairs(tasks) do task:cancel() end
        holt.sleep(1)
      ]])
      assert.is_true(seconds_of(s, follower, "pages:set('next', 1)") < 3)
      assert.is_true(s:eval(leader, "pages:size()") < 400)
    end)
  end)
end)

describe("a snapshot", function()
  it("reaches 0.7 of the rate of events over a round trip of 100 ms #slow", function()
    scenario(function(s, leader, follower)
      leave_behind(s, leader, follower)
      s:delay(0.05, follower)
      s:throttle(1000 * MBIT, follower)
      s:restart(follower)
      seconds_for(s, leader, follower, 1e5) -- the handshake is over
      local snapshot = seconds_for(s, leader, follower, 23e6)
      s:run(3)
      assert.is_true(s:eval(follower, "pages:size() == 591"))
      s:go(leader, ("flood(%q, 600, 40000)"):format(follower))
      local events = seconds_for(s, leader, follower, 23e6)
      assert(events >= 0.7 * snapshot, ("events took %.2f s, the snapshot %.2f s"):format(events, snapshot))
    end)
  end)

  it("goes on where a connection broke, and leaves room for events #slow", function()
    scenario(function(s, leader, follower)
      leave_behind(s, leader, follower)
      s:throttle(30 * MBIT, follower)
      local before = s:bytes(leader, follower)
      s:restart(follower)
      seconds_for(s, leader, follower, 10e6)
      s:drop(follower, leader)
      seconds_for(s, leader, follower, 2e6)
      s:go(leader, ("flood(%q, 10, 40000)"):format(follower))
      s:run(1)
      assert.equal(10, s:eval(follower, "#heard"))
      s:run(6)
      assert.is_true(s:eval(follower, "pages:get(590) == text(590, 40000)"))
      assert.is_true(s:bytes(leader, follower) - before < 1.2 * 24e6)
    end)
  end)
end)
