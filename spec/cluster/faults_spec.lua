-- Tags: alone tsan
local core = require("holt.core")
local histories = require("spec.helper.histories")
local nodes = require("holt.test")
local scale = require("spec.helper.scale")
local seeds = require("spec.helper.seeds")

-- Three voters with folders, two learners in memory; forty clients on all five, so that clients die and are cut off as well.
-- Every link goes through a process of its own that can cut it (holt.test.network). One seed decides the faults.
local ELECTION = 0.3
local SCRIPT = [[
  holt, workload = require "holt", dofile("spec/helper/workload.lua")
  node = holt.node { connect = CONNECT, request_timeout = 3,
    cluster = { name = "faults", CLUSTER, election_timeout = 0.3, heartbeat = 0.03, snapshot_threshold = 5000 } }
]]
local NAMES = { "v1", "v2", "v3", "c1", "c2" }
local CLIENTS = 8 -- on each

describe("members that are killed, paused, cut off and started again", function()
  local members, wires, files, origin

  -- Clients on one node, which write to a file of their own.
  local function work(member)
    origin = origin + 1
    files[#files + 1] = ("%s/%s.%d"):format(nodes.folder(), member.name, origin)
    member:eval(
      ("work = workload.start { node = node, path = %q, origin = %d, clients = %d } return true"):format(
        files[#files],
        origin,
        CLIENTS
      )
    )
  end

  local function start()
    local port, doors = nodes.free_ports(10), {}
    files, members, origin = {}, {}, 0
    wires = nodes.start({ name = "wires", script = "wires = require('holt.test.network').new() node = require('holt').node {}" })
    for i, name in ipairs(NAMES) do
      doors[i] = ("127.0.0.1:%d"):format(port + i - 1)
      wires:eval(("wires:door(%q, %q, '127.0.0.1:%d') return true"):format(name, doors[i], port + 4 + i))
    end
    for i, name in ipairs(NAMES) do
      local others = {}
      for j = 1, 3 do
        others[#others + 1] = j ~= i and ("%q"):format(doors[j]) or nil
      end
      local connect, is_voter = "{ " .. table.concat(others, ", ") .. " }", i <= 3
      members[i] = nodes.start({
        name = name,
        listen = ("127.0.0.1:%d"):format(port + 4 + i),
        script = SCRIPT:gsub("CONNECT", connect):gsub("CLUSTER", is_voter and "members = 3" or "voter = false, join = " .. connect),
        flags = { "--advertise=" .. doors[i], is_voter and "--data=" .. nodes.folder() .. "/" .. name or nil },
      })
    end
    for _, member in ipairs(members) do
      member:eval("assert(node:ready(20))", 30)
    end
    members[1]:eval("assert(workload.open_bank(node))")
    for _, member in ipairs(members) do
      work(member)
    end
  end

  -- Do something on several members at once.
  local function each(list, f)
    local tasks, results = {}, {}
    for i, member in ipairs(list) do
      tasks[i] = core.go(function()
        results[i] = f(member)
      end)
    end
    for _, task in ipairs(tasks) do
      assert(task:join(60))
    end
    return results
  end

  local function calls(member)
    return member:eval("return work.recorder.calls")
  end

  -- Until the clients of these have been answered some more.
  local function go_on(list, count)
    each(list, function(member)
      local before = calls(member)
      nodes.wait_until(function()
        return calls(member) > before + count
      end)
    end)
  end

  -- Seconds from now until a write has succeeded on every member.
  local function recovery()
    local began = core.now()
    local ended = each(members, function(member)
      return member:eval(
        [[
        repeat until node:map("probe"):set(node.name, holt.now(), { timeout = 0.2 })
        return holt.now()]],
        60
      )
    end)
    return math.max(table.unpack(ended)) - began
  end

  local function except(list, ...)
    local rest = {}
    for _, member in ipairs(list) do
      local is_in = false
      for _, other in ipairs({ ... }) do
        is_in = is_in or other == member
      end
      rest[#rest + 1] = not is_in and member or nil
    end
    return rest
  end

  local function names(list)
    local quoted = {}
    for i, member in ipairs(list) do
      quoted[i] = ("%q"):format(member.name)
    end
    return "{ " .. table.concat(quoted, ", ") .. " }"
  end

  local function cut(from, to, how)
    wires:eval(("wires:cut(%s, %s, { %s }) return true"):format(names(from), names(to), how or ""))
  end

  local function heal()
    wires:eval("wires:heal() return true")
  end

  local function leader()
    local name = nodes.wait_until(function()
      return members[4]:eval("return node:leader()")
    end)
    for _, member in ipairs(members) do
      if member.name == name then
        return member
      end
    end
  end

  local function start_again(list)
    each(list, function(member)
      member:restart()
      member:eval("assert(node:ready(20))", 30)
      work(member)
    end)
  end

  local function voters()
    return { members[1], members[2], members[3] }
  end

  local function a_voter()
    return math.random() < 0.5 and leader() or members[math.random(3)]
  end

  -- While a fault lasts: the clients of these go on, for a while that the seed decides.
  local function meanwhile(list)
    go_on(list, math.random(20, 400))
  end

  -- A member that is cut off has noticed it, three times out of four.
  local function until_noticed(victim)
    if math.random(4) > 1 then
      victim:wait_for("not node:leader()")
    end
  end

  -- Calls of a learner have come to their deadline.
  local function until_refused()
    local count = "return work.recorder.late + (work.recorder.codes.no_quorum or 0)"
    local before = members[4]:eval(count)
    nodes.wait_until(function()
      return members[4]:eval(count) > before + 3
    end)
  end

  -- Each leaves a majority or comes back; returns how long it took until all members wrote again.
  local FAULTS = {
    kill = function()
      local victim = a_voter()
      victim:kill()
      meanwhile(except(members, victim))
      start_again({ victim })
    end,
    pause = function()
      local victim = a_voter()
      victim:pause()
      meanwhile(except(members, victim))
      victim:resume()
      return recovery()
    end,
    pause_two = function() -- no majority, for longer than a call may take
      local first = members[math.random(3)]
      local two = except(voters(), first)
      two[1]:pause()
      two[2]:pause()
      until_refused()
      two[1]:resume()
      two[2]:resume()
      return recovery()
    end,
    kill_all = function()
      for _, member in ipairs(voters()) do
        member.process:kill("KILL")
      end
      for _, member in ipairs(voters()) do
        member:wait()
      end
      start_again(voters())
    end,
    cut_one = function() -- a voter alone, with its clients
      local victim = a_voter()
      cut({ victim }, except(members, victim))
      meanwhile(except(members, victim))
      until_noticed(victim)
      heal()
      return recovery()
    end,
    cut_hard = function() -- the same, with broken connections, and a learner on its side
      local victim = a_voter()
      cut({ victim, members[5] }, except(members, victim, members[5]), "is_hard = true")
      meanwhile(except(members, victim, members[5]))
      until_noticed(victim)
      heal()
      return recovery()
    end,
    cut_one_way = function()
      local victim = a_voter()
      cut({ victim }, except(members, victim), "one_way = true")
      meanwhile(except(members, victim, members[5]))
      heal()
      return recovery()
    end,
    cut_pair = function() -- two voters that do not hear each other, everybody else does
      local victim = a_voter()
      local other = except(voters(), victim)[math.random(2)]
      cut({ victim }, { other })
      meanwhile({ members[4] })
      heal()
      return recovery()
    end,
    cut_all = function() -- everybody alone
      for i, member in ipairs(members) do
        cut({ member }, { table.unpack(members, i + 1) })
      end
      until_refused()
      heal()
      return recovery()
    end,
  }
  local ORDER = { "kill", "cut_one", "pause", "cut_hard", "kill_all", "cut_pair", "cut_one_way", "pause_two", "cut_all" }

  local function tell(times)
    table.sort(times)
    if #times > 0 then
      print(
        ("recovery after healing: %d times, median %.2f s, worst %.2f s (two election time-outs and a second: %.2f s)"):format(
          #times,
          times[(#times + 1) // 2],
          times[#times],
          2 * ELECTION + 1
        )
      )
    end
  end

  local function finish()
    for _, member in ipairs(members) do
      member:eval("work.is_over = true return true")
    end
    each(members, function(member)
      member:wait_for("work.running == 0", 60)
    end)
    local path = nodes.folder() .. "/last"
    files[#files + 1] = path
    assert.same({}, (members[5]:eval(("return workload.finish(node, %q, 1000)"):format(path), 60)))
    local hash, held
    each(members, function(member)
      member:eval("assert(node:barrier(20))", 30)
    end)
    for _, member in ipairs(members) do
      assert.same({}, (member:eval("return work.recorder.problems")))
      local its_hash, its_state = member:eval("return node:status().cluster.state_hash, workload.everything(node)")
      hash, held = hash or its_hash, held or its_state
      assert.equal(held, its_state)
      assert.equal(hash, its_hash)
    end
  end

  it("answer as one object each, lose no acknowledged write, and do nothing twice", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 1
    print("seed " .. seed)
    math.randomseed(seed)
    start()
    local rounds, times = math.max(2, math.floor(4 * #ORDER * scale)), {}
    rounds = seeds.sample_of(rounds, math.min(rounds, #ORDER)) -- A short run has each fault once.
    local order = { table.unpack(ORDER) }
    for round = 1, rounds do
      if (round - 1) % #order == 0 then -- each once, in an order of the seed
        for i = #order, 2, -1 do
          local j = math.random(i)
          order[i], order[j] = order[j], order[i]
        end
      end
      local fault = order[(round - 1) % #order + 1]
      local time = FAULTS[fault]()
      if os.getenv("HOLT_SPEC_TELL") then
        print(fault, time)
      end
      times[#times + 1] = time
      go_on(members, 20)
    end
    tell(times)
    finish()
    local is_good, told = histories.check(histories.gather(files))
    print(told)
    assert.is_true(is_good, told)
    local emitter_files = {}
    for i, path in ipairs(files) do
      emitter_files[i] = path .. ".emitter"
    end
    local problems, counts = histories.check_emitters(histories.gather(emitter_files))
    local format = "emitters: %d published, %d handled, %d without answer, %d heard"
    print(format:format(counts.published, counts.handled, counts.silent, counts.heard))
    assert.same({}, problems)
    assert.is_true(counts.published > 20 and counts.handled > 20)
  end)
end)
