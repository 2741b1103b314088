-- The quota of the state: what it refuses, what goes on, and how the members agree on it.
-- Tags: sample=4
local carry = require("spec.helper.carry")
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local KIB, MIB = 1 << 10, 1 << 20
local QUOTA = { max_state_bytes = 256 * KIB }
local LETTER = ("x"):rep(10 * KIB)

local function status(node)
  return node:status().cluster
end

-- Call `write(i, value)` with ever shorter values until nothing fits. Returns the number of writes and the last error.
local function fill(write)
  local count, err = 0, nil
  for _, value in ipairs({ LETTER, ("x"):rep(500), "" }) do
    repeat
      count = count + 1
      local ok
      ok, err = write(count, value)
      assert.is_true(count < 1000, "the quota refuses nothing")
    until not ok
    assert.equal("full", err.code)
    count = count - 1
  end
  return count, err
end

local function fill_queue(queue)
  return fill(function(_, value) return queue:put(value) end)
end

local function fill_map(map)
  return fill(function(i, value) return map:set(i, value) end)
end

local function code_of(ok, err)
  return ok == nil and err and err.code or "done"
end

local function await_quota(list, bytes)
  for _, node in ipairs(list) do
    test.wait_until("a quota of " .. bytes, function() return status(node).max_state_bytes == bytes end)
  end
end

describe("a cluster at its quota", function()
  cluster.guard(before_each, after_each)

  it("says what each object counts", function()
    local node = cluster.start(1, QUOTA)[1]
    assert(node:map("m"):set("a", LETTER))
    fill_queue(node:queue("q"))
    local objects = node:objects()
    assert.equal(status(node).state_bytes, objects[1].state_bytes + objects[2].state_bytes)
  end)

  it("says where its option belongs, and that it takes bytes", function()
    assert.error_matches(function() holt.node(QUOTA) end, "it belongs in cluster = { max_state_bytes")
    assert.error_matches(function() holt.node { cluster = { members = 1, max_state_bytes = "256MiB" } } end, "the bytes of 256 MiB")
  end)

  it("refuses what grows the state, in words and on every member, until there is room again", function()
    local list = cluster.start(3, QUOTA)
    local map = list[2]:map("m")
    local count, err = fill_map(map)
    assert.matches("^map 'm': the cluster's state is full.*25%d.%d KiB of 256.0 KiB.*holt member quota SIZE.*max_state_bytes%)$",
      err.message)
    for _, node in ipairs(list) do
      assert.equal("full", code_of(node:map("m"):set("new", LETTER)))
      assert.equal("full", code_of(node:queue("q"):put(1)))
      assert.equal("full", code_of(node:counter("c"):add(1)))
      assert.equal("full", code_of(node:txn(function(t) t:remove(node:map("m"), count) t:set(node:map("m"), "new", LETTER) end)))
      assert.equal(count, node:map("m"):size())
      assert.equal(1, #node:objects())
      assert.equal(status(list[2]).state_bytes, status(node).state_bytes)
      assert.is_true(status(node).state_bytes <= 256 * KIB and status(node).state_bytes > 255 * KIB)
    end
    assert.is_true(map:set(1, ("y"):rep(#LETTER)))
    assert.is_false(map:insert(1, LETTER .. LETTER))
    assert.is_true(list[2]:txn(function(t) t:remove(map, 2) t:set(map, 0, LETTER) end))
    assert.is_true(map:remove(3))
    assert.is_true(map:set(3, LETTER))
  end)

  it("gives locks, subscriptions, initial values and schedules, and knows the ids of its jobs", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue, counter = node:queue("q"), node:counter("c")
    assert(queue:put(LETTER, { id = "first" }) and counter:add(1))
    fill_queue(queue)
    assert.is_false((queue:put(LETTER, { id = "first" })))
    assert.equal(2, counter:add(1))
    assert.is_true(assert(node:lock("door")):close())
    assert(node:emitter("news"):subscribe("a", function() end))
    local conf = node:map("conf", { initial = { a = 7 } })
    assert(conf:ready(PATIENCE))
    assert.equal(7, conf:get("a"))
    local has_run
    node:every({ interval = 1, id = "sweep" }, function() has_run = queue:clear() end)
    test.wait_until("the schedule", function() return has_run end)
    assert(queue:put(LETTER))
  end)

  it("lets workers drain a backlog that a producer keeps full, though they write results", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue, results, done = node:queue("q", { attempts = 1 }), node:map("results"), 0
    local count = fill_queue(queue)
    queue:work(function(_, job)
      holt.go(function() repeat until not node:queue("other"):put("") end):join()
      assert(results:set(job.id, true))
      done = done + 1
    end)
    test.wait_until("all jobs", function() return done == count end)
  end)

  it("takes a transaction that acknowledges a job and adds more than the job frees", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue, results = node:queue("q"), node:map("results")
    assert(queue:put("small"))
    fill_map(results)
    local job = assert(queue:reserve())
    local function finish(result)
      return node:txn(function(t) t:set(results, "result", result) t:ack(job) end)
    end
    assert.equal("full", code_of(finish(LETTER:rep(4)))) -- more than the reserve of 32 KiB
    assert.is_true(finish(LETTER))
    assert.equal(0, queue:counts().leased)
  end)

  it("keeps the attempts of a job whose worker finds no room", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue, results, attempts = node:queue("q", { attempts = 1 }), node:map("results"), {}
    assert(queue:put("job"))
    fill_map(results)
    queue:work(function(_, job)
      attempts[#attempts + 1] = job.attempts
      local ok, err = results:set("result", LETTER:rep(4))
      if not ok then
        results:clear()
      end
      return ok, err
    end)
    test.wait_until("the result", function() return results:get("result") end)
    assert.same({ 1, 1 }, attempts)
  end)

  it("lets workers write their results after all jobs of the backlog have failed", function()
    local node = cluster.start(1, { max_state_bytes = 64 * KIB })[1]
    local queue, results, count, failed = node:queue("q", { backoff = { min = 0.01, max = 0.01 } }), node:map("results"), 0, 0
    while queue:put(("x"):rep(100)) do
      count = count + 1
    end
    queue:work({ workers = 4 }, function(_, job)
      failed = failed + (job.attempts == 1 and 1 or 0)
      if job.attempts == 1 or failed < count then
        return nil, "the mail server is down"
      end
      return results:set(job.id, true)
    end)
    test.wait_until("all results", function() return results:size() == count end, 20)
  end)

  it("does not let a job that fails again and again raise the reserve", function()
    local node = cluster.start(1, { max_state_bytes = 64 * KIB })[1]
    local queue, notes, last = node:queue("q", { backoff = { min = 0.001, max = 0.001 } }), node:map("notes"), nil
    assert(queue:put("job"))
    fill_map(notes)
    queue:work(function(_, job)
      last = code_of(notes:set(-job.attempts, ("x"):rep(300)))
      return nil, "it fails"
    end)
    test.wait_until("the end of the reserve", function() return last == "full" end)
    assert.is_true(status(node).state_bytes < 74 * KIB)
  end)

  it("counts the attempts of a job that fails with the code full for another reason", function()
    local node = cluster.start(1)[1]
    local queue = node:queue("q", { attempts = 1 })
    assert(queue:put("job"))
    queue:work(function() return nil, holt.errors.new("full", "the mailbox is full") end)
    test.wait_until("the dead letter", function() return queue:counts().dead == 1 end)
  end)

  it("makes dead letters with short errors, and retries them", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue = node:queue("q", { attempts = 1 })
    fill_queue(queue)
    assert.is_true(assert(queue:reserve()):nack({ error = "!" .. ("é"):rep(1000) }))
    assert.equal(1, queue:counts().dead)
    assert.equal("!" .. ("é"):rep(99), queue:jobs({ state = "dead" })().error)
    assert.equal(1, node:queue("q.dead"):retry())
    assert.equal(0, queue:counts().dead)
  end)

  it("retries one dead letter by its id", function()
    local node = cluster.start(1, QUOTA)[1]
    local queue = node:queue("q", { attempts = 1 })
    assert(queue:put("first", { id = "a", remember = 0 }))
    assert(assert(queue:reserve()):fail("no"))
    fill_queue(queue)
    assert.same({ true, 1 }, { holt.go(queue.retry, queue, { id = "a" }):join() })
  end)
end)

describe("the quota", function()
  cluster.guard(before_each, after_each)

  it("is the smallest of the voters, and a member that comes by a snapshot has it", function()
    local list = cluster.start(1, { max_state_bytes = MIB, snapshot_threshold = 10 })
    for i = 1, 1100 do -- more than the log keeps behind a snapshot
      assert(list[1]:map("m", { ttl = 600 }):set(i % 100, i))
    end
    list[2] = cluster.join("learner", { voter = false, max_state_bytes = 64 * KIB })
    assert(list[2]:ready(PATIENCE) and list[2]:barrier())
    assert.is_true(status(list[2]).snapshot > 0)
    assert.same({ MIB, status(list[1]).state_bytes }, { status(list[2]).max_state_bytes, status(list[2]).state_bytes })
    list[3] = cluster.join("small", QUOTA)
    await_quota(list, 256 * KIB)
    assert(list[3]:leave())
    await_quota({ list[1], list[2] }, MIB)
  end)

  it("is set at any member of a running cluster, and taken back", function()
    local list = cluster.start(3, QUOTA)
    local follower = list[1]:is_leader() and list[2] or list[1]
    fill_map(follower:map("m"))
    assert.is_true(follower:set_quota(MIB))
    assert.is_true(list[3]:map("m"):set("new", LETTER))
    assert.equal("set", status(list[3]).quota_source)
    assert.is_true(follower:set_quota(nil))
    assert.equal("full", code_of(list[3]:map("m"):set("newer", 1)))
    for _, wrong in ipairs({ 0, 1000, 1.5, "1 GiB", false, math.maxinteger }) do
      assert.error_matches(function() follower:set_quota(wrong) end, "at least 64 KiB")
    end
  end)

  for name, threshold in pairs({ log = 1000, snapshot = 1 }) do
    it("lets a larger state open from its " .. name .. ", with a reserve for its workers", function()
      local folder = test.folder()
      local node = cluster.start(1, { max_state_bytes = MIB, snapshot_threshold = threshold }, folder)[1]
      local count, bytes = fill_queue(node:queue("q")), status(node).state_bytes
      for _ = 1, 2 do
        node:close()
        node = cluster.start(1, { max_state_bytes = 256 * KIB, snapshot_threshold = threshold }, folder)[1]
        await_quota({ node }, 256 * KIB)
        assert.same({ count, bytes }, { node:queue("q"):size(), status(node).state_bytes })
        assert.equal("full", code_of(node:queue("q"):put(1)))
      end
      local done = 0
      node:queue("q"):work(function()
        done = done + (assert(node:map("results"):set(done, true)) and 1)
      end)
      test.wait_until("all jobs", function() return done == count end)
    end)
  end
end)

describe("a node whose state fills", function()
  it("tells so in its log, status, metrics and alerts, and holt member quota raises the quota", function()
    local node = test.start({ name = "n1", script = [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 1, max_state_bytes = 1 << 20 } }
      local address = node:http({ listen = "127.0.0.1:0", monitor = true, dashboard = true }).address
      function get(path) return assert(holt.http.request("http://" .. address .. path)).body end
      function alert() return (holt.json.decode(get("/dashboard/state")).alerts[1] or {}).code or "none" end
      function put(kib) return node:queue("q"):put(("x"):rep(kib << 10)) ~= nil end]] })
    local function shell(...)
      local code, out, err = carry.on(node, ...)
      return code, out .. err
    end
    assert.is_true(node:eval("return node:ready(60) and put(800)"))
    assert.equal("none", node:eval("return alert()"))
    assert.is_true(node:eval("return put(30)"))
    assert.equal("near_quota", node:eval("return alert()"))
    test.wait_until(function() return node:output():find("the cluster's state has 83%d.%d KiB of 1.0 MiB") end)
    assert.is_false(node:eval("return put(300)"))
    assert.equal("full", node:eval("return alert()"))
    local metrics = node:eval("return get('/metrics')")
    assert.matches("\nholt_cluster_state_bytes 85%d%d%d%d\n", metrics)
    assert.matches("\nholt_cluster_max_state_bytes 1048576\n", metrics)
    assert.matches("\nholt_cluster_refused_writes_total 1\n", metrics)
    assert.matches("state +83%d.%d KiB of 1.0 MiB %(81 %%%), quota of the voters, writes refused here: 1; see: holt explain full",
      select(2, shell("status")))
    assert.matches("holt member quota SIZE", select(2, carry.holt("explain", "full")))
    local refusals = { much = "is not a size", ["2iB"] = "is not a size", ["64kB"] = "is too small", ["2000T"] = "is too large" }
    for size, words in pairs(refusals) do
      local code, said = shell("member", "quota", size)
      assert.same({ 2, words }, { code, said:match(words) })
    end
    for size, bytes in pairs({ ["1MB"] = 1000000, ["1Mi"] = MIB, ["900 k"] = 900 * KIB, ["999999B"] = 999999 }) do
      assert.not_matches("warning", select(2, shell("member", "quota", size)))
      assert.equal(bytes, node:eval("return node:status().cluster.max_state_bytes"))
    end
    assert.matches("warning: the quota is below the current size of the state", select(2, shell("member", "quota", "64KiB")))
    assert.matches("83%d.%d KiB of 1.5 GiB %(0 %%%), quota set.*warning: this member allows 1.0 MiB",
      select(2, shell("member", "quota", "1.5GiB")))
    assert.is_true(node:eval("return put(300)"))
    assert.equal("small_member", node:eval("return alert()"))
    assert.matches("1.1 MiB of 1.0 MiB", select(2, shell("member", "quota", "auto")))
  end)
end)

describe("a full state and the verbs that carry it", function()
  it("is restored with its size and its quota; an import into a smaller quota ends with the reason", function()
    local folder, node = test.folder(), carry.start("a")
    node:eval("for i = 1, 100 do assert(node:map('m'):set(i, ('x'):rep(30000))) end assert(node:set_quota(1 << 20))")
    local figures = "local c = node:status().cluster return { c.state_bytes, c.max_state_bytes, select(2, node:map('m'):set(0, 0)).code }"
    local before = node:eval(figures)
    assert.is_true(before[1] > 3000000)
    carry.must(carry.on(node, "backup", folder .. "/backup"))
    carry.must(carry.on(node, "export", "--output", folder .. "/export"))
    carry.must(carry.holt("restore", folder .. "/backup", folder .. "/b"))
    assert.same({ before[1], MIB, "full" }, carry.start("b", folder .. "/b"):eval(figures))
    local code, _, said = carry.on(carry.start("c", nil, "max_state_bytes = 2 << 20"), "import", folder .. "/export")
    assert.equal(1, code)
    assert.matches("the cluster's state is full", said)
    assert.matches("was imported; make room or raise the quota first", said)
  end)
end)

describe("the default quota", function()
  it("is that of 4 GiB in a simulation, on any machine", function()
    local script = test.write("member.lua", "node = require('holt').node { cluster = { members = 3 } }")
    local report = test.sim.run({ script = script, seeds = 1 }, function(s)
      s:ready()
      assert.equal((4096 - 96) // 4 * MIB, s:eval("n1", "return node:status().cluster.max_state_bytes"))
    end)
    assert.is_nil(report.failure and report.failure.text)
  end)

  it("follows the member with the least memory, and a backlog ends there with all members up", function()
    if (os.getenv("HOLT_BUILD") or "release") ~= "release" then
      return pending("a sanitizer needs more address space than the limit")
    end
    local script, list = "node = require('holt').node { cluster = { members = 3 } }", {}
    for i = 1, 3 do
      local prefix = i == 3 and { "prlimit", "--data=" .. 192 * MIB } or nil
      list[i] = test.start({ name = "n" .. i, script = script, connect = { list[1] }, prefix = prefix })
    end
    local count, code = list[1]:eval([[
      assert(node:ready(20))
      for i = 1, 400 do
        local ok, err = node:queue("mail"):put(("x"):rep(1 << 20), { timeout = 20 })
        if not ok then return i - 1, err.code end
      end]], 60)
    assert.same({ 23, "full" }, { count, code }) -- a quarter of 192 - 96 MiB
    for _, node in ipairs(list) do
      assert.equal(23, node:eval("return node:barrier(20) and node:queue('mail'):size()"))
    end
  end)
end)

describe("a member with little memory", function()
  it("takes small jobs until its state is full, and goes on when they are removed", function()
    if (os.getenv("HOLT_BUILD") or "release") ~= "release" then
      return pending("a sanitizer needs more address space than the limit")
    end
    local script = "holt = require('holt') node = holt.node { cluster = { members = 1 }, request_timeout = 20 }"
    local node = test.start({ name = "n1", script = script, prefix = { "prlimit", "--data=" .. 72 * MIB } })
    assert.same({ "full", true }, { node:eval([[
      local queue, producers, code = node:queue("q"), {}, nil
      for i = 1, 200 do
        producers[i] = function()
          while not code do
            local ok, err = queue:put(1)
            code = code or not ok and err.code
          end
        end
      end
      assert(node:ready(20) and holt.all(producers))
      return code, queue:clear() and (queue:put(1))]], 60) })
  end)
end)

describe("an overloaded cluster under faults", function()
  it("refuses alike on all members, and drains once the producers stop #slow", function()
    local script = test.write("producer.lua", [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 3, max_state_bytes = 64 << 10, snapshot_threshold = 50 } }
      queue = node:queue("q", { visibility = 2 })
      holt.every(0.1, function()
        if is_over then return end
        local ok, err = queue:put(("x"):rep(3000))
        if not ok and err.code == "full" then holt.mark("refused") end
      end)
      queue:work(function(_, job)
        holt.sleep(0.3)
        return node:map("done", { ttl = 2 }):set(job.id, true)
      end)]])
    test.sim("overload", { script = script, seeds = 3, strict = true, faults = "all", marks = { "refused" } }, function(s)
      s:run(15)
      s:calm()
      s:ready()
      assert.equal(3, s:count("node:status().cluster.state_bytes < 76 << 10")) -- the quota, its reserve, and the leases
      s:each("is_over = true")
      s:run(15)
      assert.equal(3, s:count("queue:size() == 0"))
      local figures = "local c = node:status().cluster return { c.state_hash, c.state_bytes }"
      assert.same(s:eval("n1", figures), s:eval("n2", figures))
      assert.same(s:eval("n1", figures), s:eval("n3", figures))
    end)
  end)
end)
