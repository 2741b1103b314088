-- A cluster on links with limited bandwidth, in virtual time.
local test = require("holt.test")

local MBIT = 1e6 / 8 -- bytes a second
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  pages = node:map("pages")

  -- All at once. Returns how many were written.
  function burst(count, size, timeout)
    local page, tasks, done = ("x"):rep(size), {}, 0
    for i = 1, count do
      tasks[i] = function()
        if pages:set(i, page, { timeout = timeout }) then done = done + 1 end
      end
    end
    holt.all(tasks)
    return done
  end
]]

local function scenario(f)
  test.sim("three members", { script = test.write("member.lua", MEMBER), seeds = 1, data = false }, function(s)
    s:ready()
    s:run(2)
    local leader = s:eval("n1", "node:leader()")
    f(s, leader, leader == "n1" and "n2" or "n1", s:eval(leader, "node:status().term"))
  end)
end

describe("a cluster with limited bandwidth", function()
  it("takes 2,000 sets of 10 kB at a follower over 200 Mbit/s, which sends their bytes once #slow", function()
    scenario(function(s, leader, follower)
      s:throttle_uplink(200 * MBIT / 3) -- the three share it
      local before = s:bytes(follower, leader)
      local done = s:eval(follower, "burst(2000, 10000, 15)")
      local copies = (s:bytes(follower, leader) - before) / (2000 * 10000)
      assert(done == 2000 and copies <= 1.2, ("%d were written, and sent %.2f times"):format(done, copies))
      assert.is_true(s:eval(follower, "pages:set('small', 1, { timeout = 3 })"))
    end)
  end)

  for _, where in ipairs { "the leader", "a follower" } do
    it(("writes one value of 3 MB at %s over 30 Mbit/s without an election"):format(where), function()
      scenario(function(s, leader, follower, term)
        s:throttle_uplink(30 * MBIT)
        local done = s:eval(where == "the leader" and leader or follower, "burst(1, 3000000, 15)")
        local elections = s:eval(leader, "node:status().term") - term
        assert(done == 1 and elections == 0, ("%d was written, with %d new terms"):format(done, elections))
      end)
    end)
  end
end)
