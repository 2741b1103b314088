-- Each history of a queue runs twice: with puts that share log entries, and with fenced puts, which have an entry each.
-- A history is a list of turns. In a turn many callers put at once, and workers end their jobs.
local lists = require("holt.util.lists")
local steps = require("spec.model.steps")
local test = require("holt.test")

local FIRST, COUNT = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 1
local TURNS, WORKERS, BACKLOG = 10, 8, 100
local SETTLE = 15 -- Seconds in which a turn ends, also if its answers are lost.

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { request_timeout = 60, cluster = { members = 3, max_state_bytes = 1 << 20 } }
  local queue, aside, gates, is_listening, fence
  seen = { results = {}, begun = {}, events = {} }

  local function work(body, job)
    table.insert(seen.begun, ("%s, attempt %d"):format(body.name, job.attempts))
    local gate = holt.channel(1)
    table.insert(gates, gate)
    gate:receive()
  end

  local function listen(to)
    for _, event in ipairs { "add", "remove", "not_empty" } do
      to:on(event, function(body)
        if is_listening then
          table.insert(seen.events, ("%s: %s %s"):format(to.name, event, body and body.name))
        end
      end)
    end
  end

  function begin(workers, backlog, is_fenced)
    fence = is_fenced and 1 or nil
    queue, gates = node:queue("mail", { visibility = 3600 }), {}
    for i = 1, backlog do
      assert(queue:put { name = "old " .. i })
    end
    aside = node:queue("aside") -- It is empty before each turn.
    listen(queue)
    listen(aside)
    for _ = 1, workers do
      queue:work(work)
      holt.sleep(1)
    end
  end

  local function put(call)
    seen.results[call.name] = "canceled"
    if fence then
      call.options = call.options or {}
      call.options.fence = fence
    end
    local done, found = (call.is_aside and aside or queue):put({ name = call.name, text = ("x"):rep(call.size) }, call.options)
    seen.results[call.name] = done == nil and found.code or ("%s %d"):format(done, found)
  end

  -- All tasks begin in one turn of the loop, in the order of the calls.
  function turn(calls, is_heard)
    is_listening = is_heard
    for _, call in ipairs(calls) do
      if call.is_ack then
        table.remove(gates, 1):close()
      else
        local task = holt.go(put, call)
        if call.is_canceled then
          holt.go(task.cancel, task)
        end
      end
    end
  end

  function fill_quota(room)
    local map, count = node:map("filler"), 0
    assert(map:set("room", ("x"):rep(room)))
    for _, size in ipairs { 100000, 2000 } do
      repeat count = count + 1 until not map:set(count, ("x"):rep(size))
    end
    assert(map:remove("room"))
  end

  function finish()
    seen.left = {}
    for job in queue:jobs() do
      table.insert(seen.left, job.body.name .. " " .. job.state)
    end
    return seen
  end
]]

local function draw_put(dice, name)
  local kinds = { {}, {}, { id = "id " .. dice:roll(6) }, { key = "key " .. dice:roll(3) }, { priority = dice:roll(2) }, { delay = 36000 } }
  local options = dice:pick(kinds)
  return { name = name, size = dice:pick({ 0, 10, 300, 5000 }), options = next(options) and options or nil,
    is_canceled = dice:roll(6) == 1, is_aside = dice:roll(4) == 1 }
end

local function draw(seed)
  local dice, turns = steps.dice(seed), {}
  for number = 1, TURNS do
    local calls, acks = {}, 0
    for i = 1, 10 + dice:roll(20) do
      if acks < WORKERS and dice:roll(3) == 1 then
        calls[i], acks = { is_ack = true }, acks + 1
      else
        calls[i] = draw_put(dice, ("%d.%d"):format(number, i))
      end
    end
    turns[number] = { calls = calls, loses_answers = number % 3 == 0, fills_quota = number == TURNS - 3 }
  end
  return turns
end

local function applied(s)
  return s:eval("n1", "node:status().cluster.applied")
end

local function leader_of(s)
  for _, name in ipairs({ "n1", "n2", "n3" }) do
    if s:eval(name, "node:is_leader()") then
      return name
    end
  end
end

local function follower(s)
  return s:eval("n1", "node:is_leader()") and "n2" or "n1"
end

-- The commands of `caller` arrive, and its connections break before their answers do.
local function lose_answers(s, caller, calls)
  local others = {}
  for _, name in ipairs(s.nodes) do
    others[#others + 1] = name ~= caller and name or nil
  end
  s:delay(0.05, caller, others)
  s:eval(caller, "turn(...)", calls, false) -- A client's listeners may miss these changes.
  s:run(0.075)
  s:drop(caller, others)
  s:delay(0, caller, others)
end

---@return table seen
---@return integer entries Of the log, for all turns.
local function play(turns, is_client, is_fenced)
  local seen, entries
  local given = { script = test.write("sharing.lua", SCRIPT), clients = 1, seeds = 1 }
  test.sim("a history", given, function(s)
    s:ready()
    local caller = is_client and "c1" or follower(s)
    s:eval(caller, "begin(...)", WORKERS, BACKLOG, is_fenced)
    entries = 0
    for _, turn in ipairs(turns) do
      if turn.fills_quota then
        s:eval(caller, "fill_quota(10000)")
      end
      s:eval(caller, "assert(node:queue('aside'):clear())")
      local before = applied(s)
      if turn.loses_answers then
        lose_answers(s, caller, turn.calls)
      else
        s:eval(caller, "turn(...)", turn.calls, true)
      end
      s:run(SETTLE)
      entries = entries + applied(s) - before
    end
    seen = s:eval(caller, "finish()")
  end)
  return seen, entries
end

describe("a transaction that only puts a job", function()
  for _, name in ipairs({ "n1", "c1" }) do
    it("has a revision of its own among the puts of one turn, at " .. name, function()
      local given = { script = test.write("sharing.lua", SCRIPT), clients = 1, seeds = 1 }
      test.sim("transactions", given, function(s)
        s:ready()
        local revisions = s:eval(name, [[
          local queue, calls = node:queue("mail"), {}
          assert(queue:put("first"))
          for i = 1, 6 do
            calls[i] = function()
              local run
              assert(node:txn(function(t)
                run = t
                t:put(queue, i)
              end))
              return run.revision
            end
          end
          return { table.unpack(assert(holt.all(calls))) }
        ]])
        assert.equal(6, #revisions)
        for i = 2, #revisions do
          assert.is_true(revisions[i] > revisions[i - 1], table.concat(revisions, " "))
        end
      end)
    end)
  end
end)

describe("the parts of shared entries", function()
  local ROUNDS, PUTS = 8, 20
  local BURSTS = [[
    holt = require "holt"
    node = holt.node { request_timeout = 60, cluster = { members = 3, snapshot_threshold = 7 } }
    numbers = {}

    function burst(first, last)
      for i = first, last do
        holt.go(function() numbers[i] = select(2, assert(node:queue("mail"):put(i))) end)
      end
    end

    function left()
      local jobs = {}
      for job in node:queue("mail"):jobs() do
        jobs[#jobs + 1] = job.body
      end
      return jobs
    end
  ]]

  it("count as entries, toward a snapshot and among the 1,024 that stay behind it", function()
    local script = test.write("bursts.lua", (BURSTS:gsub("snapshot_threshold = 7", "snapshot_threshold = 2000")))
    test.sim("snapshots", { script = script, seeds = 1 }, function(s)
      s:ready()
      for last = 100, 2000, 100 do
        assert.equal(0, s:eval("n1", "node:status().cluster.snapshot"))
        s:eval("n1", "burst(...)", last - 99, last)
        s:run(0.1)
      end
      local cluster = s:eval("n1", "node:status().cluster")
      assert.equal(11, cluster.snapshot - cluster.first + 1) -- Each entry has 100 puts.
    end)
  end)

  for _, where in ipairs({ "member", "client" }) do
    it("are applied once and in order, while leaders crash and restart, at a " .. where, function()
      test.sim("crashes", { script = test.write("bursts.lua", BURSTS), clients = 1, seeds = COUNT }, function(s)
        s:ready()
        local expected = {}
        for round = 1, ROUNDS do
          local leader = leader_of(s)
          local caller = where == "client" and "c1" or follower(s)
          s:delay(0.01)
          s:eval(caller, "burst(...)", #expected + 1, round * PUTS)
          s:run(0.005 * round) -- Each round meets the entry at a later step.
          s:crash(leader)
          s:run(SETTLE)
          s:restart(leader)
          s:run(SETTLE)
          for i = #expected + 1, round * PUTS do
            expected[i] = i
            assert.equal(i - 1, s:eval(caller, "numbers[...]", i)) -- Jobs are numbered from 0.
          end
        end
        for _, name in ipairs({ "n1", "n2", "n3" }) do
          assert.same(expected, s:eval(name, "left()"))
        end
      end)
    end)
  end
end)

describe("a history of a queue", function()
  for _, where in ipairs({ "member", "client" }) do
    it("has the same results with and without shared entries, at a " .. where, function()
      local kinds = {}
      for seed = FIRST, FIRST + COUNT - 1 do
        local turns, puts = draw(seed), 0
        for _, turn in ipairs(turns) do
          puts = puts + #lists.filter(turn.calls, function(call) return not call.is_ack end)
        end
        local alone, single_entries = play(turns, where == "client", true)
        local shared, shared_entries = play(turns, where == "client", false)
        assert.same(alone, shared, "HOLT_SEED=" .. seed)
        assert.is_true(#shared.events > 0)
        assert.is_true(single_entries > puts + TURNS, "the fenced puts have shared entries")
        assert.is_true(shared_entries < single_entries - puts / 2, ("%d entries of %d are left"):format(shared_entries, single_entries))
        for _, result in pairs(shared.results) do
          kinds[result:match("^%a+")] = true
        end
      end
      assert.same({ ["true"] = true, ["false"] = true, full = true, canceled = true }, kinds)
    end)
  end
end)
