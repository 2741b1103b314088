local at_once = require("spec.helper.at_once")
local cluster = require("spec.helper.cluster")
local nodes = require("holt.test")
local seeds = require("spec.helper.seeds")

-- Three members with folders, each behind a door that can be cut (holt.test.network); jobs, a lock and a watch on all of
-- them (spec/helper/holders.lua). One seed decides who is hit. Through clients, three clients hold these things and are hit.
local SCRIPT = [[
  holt, holders = require "holt", dofile("spec/helper/holders.lua")
  node = holt.node { connect = CONNECT, request_timeout = 2,
    cluster = { name = "held", members = 3, election_timeout = ELECTION, heartbeat = 0.03 } }
]]

describe("what members hold while they are killed, paused and cut off", function()
  local members, wires, files
  local hosts -- for each of `members` the process that is a member: itself, or the member of that client

  local function work(member)
    files[#files + 1] = ("%s/seen.%d"):format(nodes.folder(), #files + 1)
    member:eval("assert(node:ready(20))", 30)
    member:eval(("work = holders.start(node, %q, %d) return true"):format(files[#files], #files))
  end

  local function start(second_election_timeout)
    local port, doors = nodes.free_ports(6), {}
    local prefix = cluster.is_through_clients and "m" or "n"
    members, files, hosts = {}, {}, {}
    wires = nodes.start({ name = "wires", script = "wires = require('holt.test.network').new() node = require('holt').node {}" })
    for i = 1, 3 do
      doors[i] = ("127.0.0.1:%d"):format(port + i - 1)
      wires:eval(("wires:door('%s%d', %q, '127.0.0.1:%d') return true"):format(prefix, i, doors[i], port + 2 + i))
    end
    for i = 1, 3 do
      local others = {}
      for j = 1, 3 do
        others[#others + 1] = j ~= i and ("%q"):format(doors[j]) or nil
      end
      members[i] = nodes.start({
        name = prefix .. i,
        listen = ("127.0.0.1:%d"):format(port + 2 + i),
        script = SCRIPT:gsub("%u%u+", { CONNECT = "{ " .. table.concat(others, ", ") .. " }",
          ELECTION = i == 2 and second_election_timeout or 0.2 }),
        flags = { "--advertise=" .. doors[i], "--data=" .. nodes.folder() .. "/n" .. i },
      })
    end
    for i, member in ipairs(members) do
      if cluster.is_through_clients then
        member:eval("assert(node:ready(20))", 30)
        local script = SCRIPT:gsub("CONNECT", ("%q"):format(doors[i])):gsub("members = 3.-}", "client = true, election_timeout = 1 }")
        members[i] = nodes.start({ name = "n" .. i, listen = false, script = script })
      end
      hosts[members[i]] = member
      work(members[i])
    end
  end

  -- The others have gone on for longer than a lease lasts.
  local function outlive(victim)
    for _, member in ipairs(members) do
      if member ~= victim then
        member:eval("began = holt.now() return true")
        member:wait_for([[
          holt.now() > began + 0.7 and node:counter("past"):add(1, { timeout = 0.5 })]])
        return
      end
    end
  end

  local FAULTS = {
    pause = function(victim)
      victim:wait_for("next(node.locks or {}) and next(node:queue('jobs', holders.QUEUE).leases)") -- it holds both
      victim:pause()
      outlive(victim)
      victim:resume()
    end,
    kill = function(victim)
      victim:kill()
      outlive(victim)
      victim:restart()
      work(victim)
    end,
    cut = function(victim)
      wires:eval(("wires:cut({ %q }, { 'n1', 'n2', 'n3', 'm1', 'm2', 'm3' }) return true"):format(victim.name))
      outlive(victim)
      wires:eval("wires:heal() return true")
    end,
  }

  local function finish()
    for _, member in ipairs(members) do
      member:eval("work.is_over = true return true")
    end
    for _, member in ipairs(members) do
      member:wait_for("work.running == 0")
    end
    members[1]:wait_for([[(function()
      assert(node:barrier(60))
      local counts = require("holt.core").object_jobs(node:queue("jobs", holders.QUEUE)[1])
      return counts.ready + counts.leased + counts.delayed + counts.waiting == 0
    end)()]])
    local dead = members[1]:eval([[
      local list = {}
      for _, job in ipairs(select(2, require("holt.core").object_jobs(node:queue("jobs.dead")[1], 100000))) do
        list[#list + 1] = job.id .. " " .. job.attempts
      end
      return list]])
    local numbers = members[1]:eval([[
      local list = {}
      for number in node:map("numbers"):pairs() do list[#list + 1] = number end
      return list]])
    for _, member in ipairs(members) do -- every watch has got to the end
      member:eval([[last = node:counter("last"):add(1) assert(node:map("numbers"):set(last, 0)) return true]])
    end
    local hash
    for _, member in pairs(hosts) do
      hash = hash or member:eval("assert(node:barrier(60)) return node:status().cluster.state_hash")
      assert.equal(hash, member:eval("assert(node:barrier(60)) return node:status().cluster.state_hash"))
    end
    return dead, numbers
  end

  local function each_line(f)
    for _, path in ipairs(files) do
      for line in io.lines(path) do
        f(path, line)
      end
    end
  end

  -- Of all times at which something was surely held, later ones never have a lower fence.
  local function check_holders()
    local by_name, count = {}, 0
    each_line(function(_, line)
      local name, fence, time = line:match("^held (%S+ %S+) (%d+) (%S+)$")
      if name then
        by_name[name] = by_name[name] or {}
        table.insert(by_name[name], { fence = tonumber(fence), time = tonumber(time) })
      end
    end)
    for name, list in pairs(by_name) do
      count = count + 1
      table.sort(list, function(a, b)
        return a.time < b.time
      end)
      for i = 2, #list do
        assert.is_true(list[i].fence >= list[i - 1].fence, ("%s was held by two at %.3f"):format(name, list[i].time))
      end
    end
    return count, by_name["lock door"]
  end

  -- What was accepted is done, or lies among the dead letters after its attempts.
  local function check_jobs(dead)
    local done, ended = {}, {}
    for _, line in ipairs(dead) do
      local id, attempts = line:match("^(%S+) (%d+)$")
      ended[id] = true
      assert.equal(4, tonumber(attempts))
    end
    each_line(function(_, line)
      local id = line:match("^done (%S+)$")
      done[id or ""] = true
    end)
    each_line(function(_, line)
      local id = line:match("^put (%S+)$")
      assert.is_true(not id or done[id] or ended[id], ("job %s is lost"):format(id))
    end)
    assert.is_true(next(ended) ~= nil)
  end

  -- Every watch has told each change of its map behind the revision it began from, once a start and in order.
  local function check_watches(numbers)
    local revision_of, seen, from = {}, {}, {}
    each_line(function(path, line)
      local since = line:match("^from (%d+)$")
      from[path] = from[path] or tonumber(since)
      local revision, type, key = line:match("^change (%d+) (%S+) (%S+)$")
      if revision then
        assert.equal("insert", type)
        seen[path] = seen[path] or { last = 0 }
        assert.is_nil(seen[path][key], "told twice")
        assert.is_true(tonumber(revision) > seen[path].last)
        seen[path][key], seen[path].last, revision_of[key] = true, tonumber(revision), tonumber(revision)
      end
    end)
    local compared = 0
    for path, its in pairs(seen) do
      for _, number in ipairs(numbers) do
        local revision = revision_of[tostring(number)]
        if revision and revision > from[path] and revision < its.last then
          compared = compared + 1
          assert.is_true(its[tostring(number)], ("%s missed %s"):format(path, number))
        end
      end
    end
    assert.is_true(compared > 100, tostring(compared))
  end

  it("is held by one at a time, comes again after its lease, and no change is missed #slow", function()
    nodes.expect_error("this one never works", { optional = true })
    local seed = tonumber(os.getenv("HOLT_SEED")) or 1
    print("seed " .. seed)
    math.randomseed(seed)
    start()
    for _, fault in ipairs(seeds.sample_of({ "pause", "pause", "cut", "kill", "pause" }, { "pause", "cut", "kill" })) do
      local leader = members[1]:wait_for("node:leader()")
      local victim = members[math.random(3)]
      for _, member in ipairs(members) do
        victim = fault ~= "kill" and hosts[member].name == leader and math.random(2) == 1 and member or victim
      end
      FAULTS[fault](victim)
    end
    members[1]:wait_for("(node:queue('jobs.dead'):size() or 0) > 0 and (node:map('numbers'):size() or 0) > 100")
    nodes.wait_until("there is enough to check", function()
      local count, locks = check_holders()
      return count > 50 and #(locks or {}) > 20
    end)
    local dead, numbers = finish()
    check_holders()
    check_jobs(dead)
    check_watches(numbers)
  end)

  -- Members that hold nothing: the leader, which stays in office while others stand still, and the others.
  local function start_idle()
    start(600)
    for _, member in ipairs(members) do
      member:eval("work.is_over = true work.workers:close() return true")
      member:wait_for("work.running == 0")
    end
    hosts[members[1]]:wait_for(("node:transfer(%q)"):format(hosts[members[2]].name))
    members[2]:eval("assert(node:barrier(60))")
    return members[2], { members[1], members[3] }
  end

  it("is had at last by a member that stood still while its turn came and ended", function()
    local leader, others = start_idle()
    leader:eval("lock = assert(node:lock('line')) return true")
    others[1]:eval("holt.go(function() lock, err = node:lock('line', { wait = 300, ttl = 0.3, try = true }) end) return true")
    leader:wait_for("select(3, require('holt.core').object_size(node.doors.line[1])) == 1") -- it is in line
    others[1]:pause()
    leader:eval("return lock:close()")
    leader:wait_for("(function() local next <close> = node:lock('line', { try = true }) return next ~= nil end)()")
    others[1]:resume()
    others[1]:wait_for("lock and lock:is_held()")
  end)

  it("can be had later where the answer did not come in time", function()
    local leader, others = start_idle()
    leader:eval("queue = node:queue('later') return queue:put('a')")
    for _, ask in ipairs({ "queue:reserve({ timeout = 0.05 })", "node:lock('later', { timeout = 0.05, try = true })" }) do
      hosts[others[1]]:pause()
      hosts[others[2]]:pause()
      local code = at_once(leader, "held, err = " .. ask .. " return err.code")
      hosts[others[1]]:resume()
      hosts[others[2]]:resume()
      assert.equal("unknown", code)
      assert.is_true(leader:eval("held = assert(err:outcome(60)) return held:is_held()"))
      assert.is_true(leader:eval("return held.body == 'a' and held:ack() or held:close()"))
    end
  end)
end)
