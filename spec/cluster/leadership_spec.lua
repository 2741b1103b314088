-- Who leads, what members tell of it, and work that only the leader does.
-- Tags: tsan
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")
local three = require("spec.helper.three")

local PATIENCE = require("holt.test.waiting").timeout

local start, join, leader_of, heard = three.start, three.join, three.leader_of, three.heard

local LISTEN = [[
  listen(node.events, { "joined", "left", "rejoining", "candidate", "leader", "term", "snapshot", "conf_changed",
    "no_heartbeat_from", "unsynced_member", "closed" })
]]

-- Three whose leader, n2, stays in office on a busy machine: n1 is quick and wins the first election, but has no majority for another.
local function start_steady(settings, more)
  local steady = "election_timeout = 2, " .. (settings or "")
  local n1, n2, n3, list = start({ settings or "", steady, steady }, more)
  n1:wait_for("node:transfer('n2')")
  n2:wait_for("node:is_leader()")
  return n1, n2, n3, list
end

describe("three processes", function()
  it("agree on themselves: ids, members, leader, role, objects, figures, positions", function()
    local n1, n2, n3, list = start_steady()
    for _, node in ipairs(list) do
      assert.equal(node.name, node:eval("return node.name"))
      assert.equal("eu", node:eval("return node.app_data.zone"))
      assert.equal(node == n2 and "leader" or "follower", node:wait_for("node:leader() == 'n2' and node:role()"))
      assert.is_true(node:eval("return node:is_open()"))
      local names = node:eval([[
        local names = {}
        for _, member in ipairs(node:members()) do names[#names + 1] = member.name .. " " .. member.role end
        table.sort(names)
        return names]])
      assert.same({ "n1 voter", "n2 voter", "n3 voter" }, names)
    end
    assert.is_false(n1:eval("return node.id") == n2:eval("return node.id"))
    assert.is_true(n1:eval("return node:map('stock'):set('a', 1)"))
    for _, node in ipairs { n2, n3 } do
      assert.is_true(node:eval("return node:barrier(60)"))
      assert.same({ "stock map 1" }, node:eval([[
        local list = {}
        for _, object in ipairs(node:objects()) do list[#list + 1] = object.name .. " " .. object.kind .. " " .. object.size end
        return list]]))
      assert.is_true(node:eval("return node:applied(60)"))
    end
    assert.equal(3, n3:eval("return node:stats().members"))
    assert.equal(0, n3:eval("return node:stats().pending"))
    local positions = n2:eval("return node:status().cluster")
    assert.is_true(positions.first <= positions.applied and positions.applied <= positions.commit)
    assert.is_true(positions.commit <= positions.last and positions.log_bytes > 0)
  end)

  it("never let one lead that may not, and count no learner", function()
    local n1, _, n3, list = start { "can_lead = false" }
    assert.is_false(leader_of(list) == n1)
    assert.is_nil((n3:eval("return node:transfer('n1', { timeout = 1 })")))
    assert.is_false(n1:eval("return node:is_leader()"))
    local learner = join("n4", n3, "voter = false")
    assert.equal("learner", learner:eval("return node:role()"))
    assert.is_true(learner:eval("return node:map('m'):set('from', 'the learner')"))
    assert.equal("the learner", n1:eval("return node:map('m'):get('from', { linearizable = true })"))
    n3:kill() -- two of three voters are left; with the learner counted in, it would be three of four
    assert.is_true(learner:eval("return node:map('m'):set('after', 1)"))
    n1:pause() -- one of three: the learner makes no majority
    local _, err = learner:eval("local ok, err = node:map('m'):set('no', 1, { timeout = 1 }) return ok, tostring(err.code)")
    assert.is_true(err == "no_quorum" or err == "unknown", err)
    n1:resume()
  end)

  it("tell of their life: states, leaders, members, commits, heartbeats, the quorum #slow", function()
    local third, leader, other = start_steady()
    third:eval("listen(node.events, { 'leader_changed', 'member_joined', 'member_left', 'quorum_lost', 'quorum_regained' })")
    third:eval("node.events:on('commit', function() commits = (commits or 0) + 1 end)")
    third:eval("node.events:on('heartbeat', function() beats = (beats or 0) + 1 end)")
    other:eval("listen(node.events, { 'leader', 'state_changed' })")
    assert.is_true(leader:eval(("return node:transfer(%q)"):format(other.name)))
    other:wait_for("node:is_leader()")
    test.wait_until(function()
      local list_told = table.concat(other:eval("return told"), ";")
      return list_told:find("state_changed leader", 1, true) and list_told:find("leader", 1, true)
    end)
    third:wait_for("told[#told] and told[#told]:find('leader_changed " .. other.name .. "')")
    other:eval("for i = 1, 3 do assert(node:map('m'):set('k', i)) end")
    third:wait_for("(commits or 0) > 0 and (beats or 0) > 1")

    third:eval("clear_told()")
    leader:eval("assert(node:leave(60))")
    heard(third, "member_left n2 %w+")
    leader:stop()
    third:eval("clear_told()")
    local fresh = join("n4", third)
    heard(third, "member_joined n4 %w+")
    fresh:pause()
    other:pause()
    third:wait_for("told[#told] and told[#told]:find('^quorum_lost')")
    fresh:resume()
    other:resume()
    third:wait_for("table.concat(told, ';'):find('quorum_regained')")
    assert.is_true(third:eval("return node:map('m'):set('k', 4, { timeout = 60 })"))
  end)

  it("tell of elections, of who is silent, who lags, and of their own coming and going #slow", function()
    local other, leader, _, list = start_steady("snapshot_threshold = 300", LISTEN)
    for _, node in ipairs(list) do
      heard(node, "joined")
      heard(node, "term %d+")
    end
    heard(leader, "candidate")
    heard(leader, "leader")
    other:pause()
    heard(leader, "no_heartbeat_from " .. other.name)
    leader:eval([[ -- more than the log keeps behind a snapshot
      local holt, tasks = require "holt", {}
      for i = 1, 40 do
        tasks[i] = holt.go(function() for k = 1, 50 do assert(node:map("m"):set(i, k, { timeout = 60 })) end end)
      end
      for _, task in ipairs(tasks) do task:join(20) end]])
    heard(leader, "snapshot %d+")
    heard(leader, "unsynced_member " .. other.name) -- the log begins behind what it has: a snapshot goes to it
    assert.equal(3, leader:eval("return #node:members()")) -- observations: nobody is dropped
    other:resume()
    assert.equal(50, other:eval("return node:map('m'):get(7, { linearizable = true, timeout = 20 })"))
    local fresh = join("n4", leader, "snapshot_threshold = 300", LISTEN)
    heard(fresh, "joined")
    for _, node in ipairs(list) do
      heard(node, "conf_changed")
    end
    other:eval("clear_told()")
    assert.is_true(leader:eval(("return node:remove_member(%q, { timeout = 60 })"):format(other.name)))
    heard(other, "rejoining")
    heard(other, "joined")
    assert.is_true(fresh:eval("return node:leave(60)"))
    heard(fresh, "left")
    fresh:eval([[
      node.events:on("closed", function() print("closed is told") end)
      require("holt").go(function()
        node:close()
        print("then:", select(2, node:map("m"):set("a", 1)).code, select(2, node:on_leader(print)).code)
      end)]])
    fresh:wait()
    assert.matches("then:\tclosed\tclosed", fresh:output())
    assert.matches("closed is told", fresh:output())
    local stats = leader:eval("return node:stats()")
    assert.equal(3, leader:eval("return #node:members()"))
    for _, name in ipairs { "pending", "in_progress", "partial", "log_bytes" } do
      assert.is_true(math.type(stats[name]) == "integer" and stats[name] >= 0, name)
    end
  end)

  it("take nothing while the leader hands over, and say so", function()
    local setting = "election_timeout = 600" -- so long the leader waits for its heir; n1 is quick, and wins the first election
    local n1, leader, heir = start { "", setting, setting }
    assert.is_true(n1:eval("return node:transfer('n2', { timeout = 60 })"))
    leader:eval("assert(node:barrier(60))")
    heir:pause()
    leader:eval(("holt.go(function() node:transfer(%q, { timeout = 60 }) end)"):format(heir.name))
    local code, message = table.unpack(leader:wait_for( -- writes succeed until the hand-over has begun
      "local ok, err = node:map('m'):set('a', 1, { timeout = 0.2 }) return not ok and err.code ~= 'unknown' and { err.code, err.message }"))
    assert.equal("busy", code)
    assert.equal(
      "map 'm': too much is under way: the leader took nothing more until the time-out (it may be handing over); "
        .. "nothing was done, try again",
      message
    )
    heir:resume()
    heir:wait_for("node:is_leader()")
    assert.is_true(leader:eval("return node:map('m'):set('a', 1, { timeout = 60 })"))
  end)

  it("go on when one of them closes its links on purpose", function()
    local n1, n2, n3 = start()
    n1:eval("for _, peer in ipairs(node:peers()) do peer:close() end")
    assert.is_true(n2:eval("return node:map('m'):set('a', 1, { timeout = 20 })"))
    assert.equal(1, n3:eval("return node:map('m'):get('a', { linearizable = true, timeout = 20 })"))
    assert.equal("n1", n1:eval("return node.name")) -- it is alive, whatever it is linked to now
    assert.equal(3, n2:eval("return #node:members()"))
  end)
end)

describe("odd use of on_leader", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("a function that catches `canceled` is canceled again, and never runs twice at once", function()
    node:close()
    local list = cluster.start(2)
    local leader = cluster.leader(list)
    local other = leader == list[1] and list[2] or list[1]
    local running, most, runs = 0, 0, 0
    leader:on_leader(function()
      runs = runs + 1
      running = running + 1
      most = math.max(most, running)
      local ending <close> = setmetatable({}, { __close = function() -- luacheck: ignore 211
        running = running - 1
      end })
      pcall(holt.sleep, 3600)
      pcall(holt.sleep, 3600)
      holt.sleep(3600)
    end)
    test.wait_until("it runs", function()
      return running == 1
    end)
    for _ = 1, 2 do -- the second time, what waits for the first is ended too
      assert(leader:transfer(other.name, { timeout = PATIENCE }))
      test.wait_until("the other leads", function()
        return other:is_leader()
      end)
      assert(other:transfer(leader.name, { timeout = PATIENCE }))
      test.wait_until("this one leads", function()
        return leader:is_leader()
      end)
    end
    test.wait_until("it runs anew", function()
      return runs == 2 and running == 1
    end)
    assert.equal(1, most)
  end)
end)
