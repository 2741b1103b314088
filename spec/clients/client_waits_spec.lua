-- Clients wait for jobs and locks at their member. Costs are counted in entries of the log and in questions.
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local holt = require("holt")
local serving = require("holt.backend.server")

local PATIENCE = require("holt.test.waiting").timeout

local function entries(members)
  return core.cluster_status(cluster.leader(members)).last
end

local function member_of(members, client)
  local name = test.wait_until("a member", function()
    return core.cluster_status(client).via
  end)
  return members[tonumber(name:sub(2))]
end

local PATIENT = { election_timeout = 1 } -- a crowd keeps the one loop busy

local function crowd(count, first)
  local clients = {}
  for i = first or 1, count do
    clients[#clients + 1] = cluster.new_client("c" .. i, i % 3 + 1,
      { request_timeout = PATIENCE, cluster = { name = "spec", client = true, election_timeout = 5 } })
    if i % 20 == 0 then
      assert(clients[#clients]:ready(PATIENCE))
    end
  end
  for _, client in ipairs(clients) do
    assert(client:ready(PATIENCE))
  end
  return clients
end

describe("clients that wait", function()
  cluster.guard(before_each, after_each)

  local question, asked, is_deaf = serving.question, {}, nil
  local lookup = serving.lookup
  before_each(function()
    asked, is_deaf = setmetatable({ all = 0 }, { __index = function() return 0 end }), nil
    function serving.question(node, connection, tag, bytes)
      local name = select(2, core.msgpack_decode(bytes))
      if name ~= "fleet.report" then -- It comes with the link, whatever the client waits for.
        asked[name], asked.all = asked[name] + 1, asked.all + 1
      end
      question(node, connection, is_deaf and is_deaf(name) and tag + (1 << 40) or tag, bytes) -- a reply under this tag is dropped
    end
    function serving.lookup(...)
      asked.all = asked.all + 1
      lookup(...)
    end
  end)
  after_each(function()
    serving.question = question
    serving.lookup = lookup
  end)

  local function await_questions(name, count)
    test.wait_until(name, function()
      return asked[name] >= count
    end)
  end

  describe("for jobs", function()
    it("are served in the order in which they came", function()
      local members, got = cluster.start(3), {}
      for i = 1, 4 do
        local queue = cluster.client("c" .. i):queue("q")
        holt.go(function()
          got[i] = queue:pop({ wait = PATIENCE })
        end)
        await_questions("queues.wait", i)
      end
      for i = 1, 4 do
        assert(members[2]:queue("q"):push(i))
        test.wait_until("the item", function()
          return got[i]
        end)
      end
      assert.same({ 1, 2, 3, 4 }, got)
    end)

    it("end an empty wait without an entry", function()
      local members, queue = cluster.start(3), cluster.client("c"):queue("q")
      assert(queue:push(1))
      assert.equal(1, queue:pop())
      local before = entries(members)
      assert.same({}, { queue:pop({ wait = 0.05 }) })
      assert.same({}, { queue:reserve({ wait = 0.05 }) })
      assert.equal(before, entries(members))
    end)

    it("lose their turn if they do not use it, with all their workers, and the rate does not count that turn", function()
      local members, by = cluster.start(3), nil
      for i, name in ipairs({ "paused", "awake" }) do
        is_deaf = function() return name == "paused" end
        cluster.client(name):queue("q", { rate = 0.01 }):work({ workers = 100 }, function()
          by = name
        end)
        await_questions("queues.wait", i)
      end
      assert(members[1]:queue("q"):put(1))
      assert.equal("awake", test.wait_until("the job", function() return by end))
    end)

    it("ask nothing while they are busy, and share a backlog with the workers of a member", function()
      local members, counts = cluster.start(3), { n1 = 0, c = 0 }
      for i = 1, 200 do
        assert(members[1]:queue("q"):put(i))
      end
      local client = cluster.client("c")
      assert(client:counter("session"):add(1))
      for _, node in ipairs({ client, members[1] }) do
        node:queue("q"):work(function()
          counts[node.name] = counts[node.name] + 1
          holt.sleep(0.002)
        end)
      end
      test.wait_until("all jobs", function() return counts.n1 + counts.c == 200 end)
      assert.is_true(counts.n1 >= 40 and counts.c >= 40, counts.c)
      assert.is_true(asked["queues.wait"] <= 3, asked["queues.wait"])
    end)

    it("do not try while the queue is paused, nor faster than its rate #slow", function()
      local script = test.write("node.lua", "node = require('holt').node { cluster = { members = 3 } } done = 0")
      test.sim("a paused queue", { script = script, nodes = 3, clients = 30, seeds = 1 }, function(s)
        local function progress()
          local done = 0
          for _, count in pairs(s:each("return done")) do
            done = done + count
          end
          return done, s:eval("n1", "assert(node:barrier()) return node:status().cluster.applied")
        end
        s:ready()
        s:eval("n1", "queue = node:queue('q') assert(queue:pause()) for i = 1, 100 do assert(queue:put(i)) end")
        for i = 1, 30 do
          s:eval("c" .. i, "node:queue('q', { rate = 20 }):work(function() done = done + 1 end)")
        end
        s:run(8) -- The members record their new clients.
        local _, before = progress()
        s:run(5)
        assert.same({ 0, before }, { progress() })
        s:eval("n1", "assert(queue:resume())")
        s:run(1)
        local done, after = progress()
        assert.is_true(done >= 12 and done <= 40, done)
        assert.is_true(after - before <= 6 * done, after - before)
      end)
    end)

    it("lose no job and no wake-up when they move", function()
      local members, seen, count = cluster.start(5), {}, 0
      local worker, producer = cluster.client("worker"), cluster.client("producer", 5)
      worker:queue("q"):work({ workers = 4 }, function(i)
        seen[i], count = (seen[i] or 0) + 1, count + 1
      end)
      await_questions("queues.wait", 1)
      member_of(members, worker):close()
      local expected = {}
      for i = 1, 100 do
        expected[i] = 1
        assert(producer:queue("q"):put(i, { timeout = PATIENCE }))
        if i == 50 then
          test.wait_until("a first job", function() return count > 0 end)
          holt.go(function() member_of(members, worker):close() end)
        end
      end
      test.wait_until("all jobs", function() return count >= 100 end)
      assert.same(expected, seen)
    end)
  end)

  describe("for a lock", function()
    it("have few tickets in the log, and a release costs a few questions", function()
      local members, inside, most, fences = cluster.start(3, PATIENT), 0, 0, {}
      local first, tasks = assert(members[1]:lock("door")), {}
      for i, client in ipairs(crowd(90)) do
        tasks[i] = holt.go(function()
          local lock <close> = assert(client:lock("door", { wait = 30 }))
          inside, fences[#fences + 1] = inside + 1, lock.fence
          most = math.max(most, inside)
          assert.same({ client.name }, client:holders("door"))
          inside = inside - 1
        end)
      end
      await_questions("locks.wait", 90)
      await_questions("locks.follow", 3)
      assert(members[1]:barrier())
      local tickets = select(3, core.object_size(members[1].doors.door[1]))
      assert.is_true(tickets >= 3 and tickets <= 20, tickets) -- 3, unless turns lapse on a busy machine
      first:close()
      for _, task in ipairs(tasks) do
        assert(task:join())
      end
      assert.same({ 1, 90 }, { most, #fences })
      for i = 2, #fences do
        assert.is_true(fences[i] > fences[i - 1])
      end
      assert.is_true(asked.all <= 90 * 5, asked.all)
    end)

    it("name the holder, keep a lock across a move, and get it after one", function()
      local members = cluster.start(3)
      local a, b, c = cluster.client("a"), cluster.client("b"), cluster.client("c")
      local held, order = assert(a:lock("door")), {}
      assert.matches("'door' is held by a", select(2, b:lock("door", { try = true })).message, 1, true)
      local tasks = {}
      for i, client in ipairs({ b, c }) do
        tasks[i] = holt.go(function()
          local lock <close> = assert(client:lock("door", { wait = PATIENCE }))
          order[#order + 1] = lock:is_held() and not held:is_held() and client.name
        end)
        await_questions("locks.wait", i)
        await_questions("locks.follow", 1)
      end
      local _, err = c:lock("door", { wait = 0.05, try = true })
      assert.same({ "timeout", "'door' is held by a; waited 0.05 s" }, { err.code, err.message })
      members[1]:close()
      assert.same({ "a" }, b:holders("door"))
      assert.is_true(held:close())
      assert(tasks[1]:join() and tasks[2]:join())
      assert.same({ "b", "c" }, order)
    end)

    it("fill all places of a semaphore, past a client that does not use its turn", function()
      cluster.start(3)
      local clients, locks = crowd(12), {}
      for i, client in ipairs(clients) do
        is_deaf = function() return i <= 3 end
        holt.go(function()
          local lock = client:semaphore("pool", 4, { wait = PATIENCE, try = true }) -- Most still wait at the end.
          locks[#locks + 1] = lock
        end)
        await_questions("locks.wait", i)
      end
      test.wait_until("four holders", function() return #locks == 4 end)
      assert.equal(4, #clients[1]:holders("pool"))
      locks[1]:close()
      test.wait_until("the next holder", function() return #locks == 5 end)
    end)
  end)

  it("for a due time run it once, and write few entries for it #slow", function()
    local members, runs, count = cluster.start(3, PATIENT), {}, 0
    local clients = crowd(90)
    local before = entries(members)
    for _, client in ipairs(clients) do
      for id, retry in pairs({ plain = false, safe = true }) do
        client:every({ interval = 1, id = id, retry = retry }, function(due)
          runs[id .. due], count = (runs[id .. due] or 0) + 1, count + 1
        end)
      end
    end
    test.wait_until("two runs of each", function() return count >= 4 end)
    for _, times in pairs(runs) do
      assert.equal(1, times)
    end
    assert.is_true(entries(members) - before < 90, entries(members) - before)
  end)

  it("for jobs add nothing to the log, and a job costs the same among 10 and 1,000 of them #slow", function()
    local members, done, gate = cluster.start(3, { election_timeout = 2 }), 0, core.gate()
    local queue, hired = members[1]:queue("mail"), 0
    local function cost(count)
      local clients = crowd(count, hired + 1)
      for _, client in ipairs(clients) do
        client:queue("mail"):work(function()
          done = done + 1
          gate:open()
        end)
      end
      hired = count
      test.wait_until("all sessions", function()
        return core.cluster_status(cluster.leader(members)).client_sessions == count
      end)
      await_questions("queues.wait", count)
      local idle = entries(members)
      for _, client in ipairs(clients) do -- what each had to say has arrived
        assert(client:barrier(PATIENCE))
      end
      assert.equal(idle, entries(members))
      local before = asked.all
      for i = 1, 30 do
        local waits = asked["queues.wait"]
        gate:shut()
        assert(queue:put(i))
        assert(gate:wait(PATIENCE))
        await_questions("queues.wait", waits + 1) -- Otherwise one busy client can take every job without waiting.
      end
      return entries(members) - idle, asked.all - before
    end
    local few_entries, few_questions = cost(10)
    local many_entries, many_questions = cost(seeds.sample_of(1000, 200))
    assert.equal(60, done)
    assert.is_true(many_entries <= 2 * few_entries and many_entries <= 30 * 4, many_entries)
    assert.is_true(many_questions <= 2 * few_questions, many_questions)
  end)
end)
