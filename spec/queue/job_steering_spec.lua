-- Tags: asan sample=4
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")
local virtual = require("spec.helper.virtual")

local PATIENCE = require("holt.test.waiting").timeout

local function ids(queue, state)
  local list = {}
  for job in queue:jobs({ state = state }) do
    list[#list + 1] = job.id
  end
  return list
end

local function figures(counts)
  return { counts.ready, counts.leased, counts.delayed, counts.waiting, counts.dead, failing = counts.failing }
end

local function by_state(queue)
  return figures(assert(queue:counts()))
end

describe("the jobs of a queue", function()
  cluster.guard(before_each, after_each)

  local node, mail, leased
  before_each(function()
    node = cluster.start(1)[1]
    mail = node:queue("mail", { attempts = 2, backoff = 500 })
    assert(mail:put("D", { id = "dead" }))
    assert(mail:reserve():nack({ delay = 0 }))
    assert(mail:reserve({ wait = PATIENCE }):nack({ error = "no such street" }))
    assert(mail:put("F", { id = "failing", key = "k" }))
    assert(mail:reserve():nack({ error = "busy \xff" }))
    assert(mail:put("L", { id = "leased" }))
    leased = assert(mail:reserve())
    assert(mail:put("W", { id = "waiting", key = "k" }))
    assert(mail:put("T", { id = "timed", at = 4102444800 }))
    assert(mail:push("plain")) -- number 5
    assert(mail:put({ to = "ada" }, { id = "urgent", priority = 7 }))
  end)

  it("are counted, listed and found in every state", function()
    assert.same({ 2, 1, 2, 1, 1, failing = 1 }, by_state(mail))
    assert.same({ "busy \xff", 3, false }, { mail:counts().last_error, mail:counts().failures, mail:counts().is_paused })
    assert.same({ "failing", "leased", "waiting", "timed", "5", "urgent" }, ids(mail))
    for state, list in pairs({ ready = { "urgent", "5" }, leased = { "leased" }, delayed = { "failing", "timed" }, waiting = { "waiting" },
      dead = { "dead" } }) do
      assert.same(list, ids(mail, state))
      for _, id in ipairs(list) do
        assert.equal(state, mail:get(id).state)
      end
    end
    local job = mail:get("failing", { linearizable = true })
    assert.same({ "F", 1, "k", 1, "busy \xff" }, { job.body, job.number, job.key, job.attempts, job.error })
    assert.near(500, job.delay, 100)
    job = mail:get("dead")
    assert.same({ "D", "mail.dead", "mail", 2, "no such street" }, { job.body, job.queue, job.from, job.attempts, job.error })
    assert.same({ 4102444800, 7, { to = "ada" } }, { mail:get("timed").at, mail:get(6).priority, mail:get(6).body })
    assert.equal("plain", mail:get(5).body)
    for _, id in ipairs({ "6", "05", "", "nothing", 99, -1, ("x"):rep(70000) }) do -- job 6 has an id of its own
      assert.same({}, { mail:get(id) })
      assert.is_false(mail:cancel(id))
    end
  end)

  it("are those of one moment in a loop", function()
    local seen = {}
    for job in mail:jobs() do
      assert(mail:clear())
      seen[#seen + 1] = job.body
    end
    assert.same({ "F", "L", "W", "T", "plain", { to = "ada" } }, seen)
    assert.same({ 0, 0, 0, 0, 1, failing = 0 }, by_state(mail))
  end)

  it("can be canceled in every state, which frees their ids and their keys", function()
    assert.is_true(mail:cancel("failing"))
    assert.equal("ready", mail:get("waiting").state)
    for _, id in ipairs({ "leased", "waiting", "timed", "5", "urgent", "dead" }) do
      assert.same({ true, false }, { mail:cancel(id), (mail:cancel(id)) })
    end
    assert.same({ 0, 0, 0, 0, 0, failing = 0 }, by_state(mail))
    assert.equal(0, mail:counts().oldest)
    assert.equal("timeout", select(2, leased:extend()).code)
    assert.equal("timeout", select(2, leased:ack()).code)
    assert.is_true((mail:put("again", { id = "timed" })))
  end)

  it("can be promoted, and keep the order of their key", function()
    assert(mail:put("later", { id = "later", key = "k", delay = 500 }))
    for id, is_promoted in pairs({ failing = true, timed = true, later = true, waiting = false, leased = false, urgent = false }) do
      assert.equal(is_promoted, mail:promote(id), id)
    end
    assert.same({ "waiting", "later" }, ids(mail, "waiting"))
    local order = {}
    for job in function() return mail:reserve() end do
      order[#order + 1] = job.id
      assert(job:ack())
    end
    assert.same({ "urgent", "failing", "waiting", "timed", "5", "later" }, order)
  end)

  it("refuse misuse at the script's line, and a closed handle", function()
    for message, f in pairs({
      ["queue:cancel: .*got table; give its id"] = function() mail:cancel(leased) end,
      ["queue:get: .*got float"] = function() mail:get(1.5) end,
      ["queue:get: .*linear"] = function() mail:get(1, { linear = true }) end,
      ["queue:jobs: .*delayed"] = function() mail:jobs({ state = "delayd" }) end,
      ["t:ack: expected a job"] = function()
        local info = mail:get(1)
        node:txn(function(t) t:ack(info) end)
      end,
    }) do
      assert.matches("job_steering_spec.lua:%d+: " .. message, select(2, pcall(f)))
    end
    mail:close()
    assert.equal("closed", select(2, mail:get("timed", { try = true })).code)
    for _, method in ipairs({ "cancel", "promote" }) do
      assert.equal("closed", select(2, mail[method](mail, "timed")).code)
    end
    assert.equal("closed", select(2, mail:counts({ try = true })).code)
  end)
end)

describe("a running job", function()
  it("stops its worker when it is canceled", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        queue = node:queue("slow", { visibility = 0.6 })
        assert(queue:put("x", { id = "x" }))
        queue:work(function()
          has_begun = true
          ended = select(2, pcall(holt.sleep, 600)).code
        end)]])
      s:run(1)
      assert.is_true(s:eval(name, "has_begun"))
      assert.is_true(s:eval(name, "queue:cancel('x')"))
      s:run(1)
      assert.equal("canceled", s:eval(name, "ended"))
      assert.same({ 0, 0, 0, 0, 0, failing = 0 }, figures(s:eval(name, "assert(queue:counts())")))
    end)
  end)
end)

describe("the options of a queue", function()
  cluster.guard(before_each, after_each)

  it("remember an id for as long as they say", function()
    local node = cluster.start(1)[1]
    local queue = node:queue("brief", { remember = 0 })
    assert(queue:put(1, { id = "a" }))
    assert(queue:put(2, { id = "b", remember = 1000 }))
    assert(node:txn(function(t) t:put(queue, 3, { id = "c" }) end))
    assert.is_false((queue:put(1, { id = "a" })))
    assert.same({ 1, 2, 3 }, { queue:pop(), queue:pop(), (queue:pop()) })
    assert.same({ true, false, true }, { queue:put(1, { id = "a" }), (queue:put(2, { id = "b" })), (queue:put(3, { id = "c" })) })
  end)

  it("double a back-off that is a number", function()
    local queue = cluster.start(1)[1]:queue("calls", { backoff = 60 })
    assert(queue:put(1))
    for _, delay in ipairs({ 60, 120, 240, 300 }) do
      assert(queue:reserve():nack())
      assert.near(delay, queue:get(0).delay, 20)
      assert.is_true(queue:promote(0))
    end
  end)

  it("give the same handle when their tables are equal", function()
    local node = cluster.start(1)[1]
    local function codec()
      return { id = 200, canonical = true, encode = tostring, decode = tonumber }
    end
    for kind, options in pairs({
      queue = function() return { backoff = { min = 1, max = 9 }, codec = codec() } end,
      map = function() return { key_codec = codec(), value_codec = codec() } end,
      record = function() return { codecs = { rate = codec() } } end,
      emitter = function() return { codecs = { tick = codec() } } end,
    }) do
      assert.equal(node[kind](node, kind, options()), node[kind](node, kind, options()))
    end
    local backoff = { min = 1 }
    local first = node:queue("q", { backoff = backoff })
    backoff.min = 2
    assert.not_equal(first, node:queue("q", { backoff = backoff }))
  end)
end)

describe("t:pop", function()
  cluster.guard(before_each, after_each)

  it("takes the item that it returns, whatever t:ack and t:put have made ready", function()
    local node = cluster.start(1)[1]
    local mail = node:queue("mail")
    assert(mail:put("first", { key = "ada" }) and mail:put("second", { key = "ada" }) and mail:push("a", "b"))
    local job = assert(mail:reserve())
    assert.same({ true, "a", "b" }, { node:txn(function(t)
      t:ack(job)
      local item = t:pop(mail)
      t:put(mail, "urgent", { priority = 5 })
      return item, t:pop(mail)
    end) })
    assert.same({ "urgent", "second" }, { mail:pop(), (mail:pop()) })
    assert.equal(0, mail:size())
  end)
end)

describe("t:ack", function()
  cluster.guard(before_each, after_each)

  local node, queue, sums
  before_each(function()
    node = cluster.start(1)[1]
    queue, sums = node:queue("payments", { backoff = 0 }), node:map("sums")
    assert(queue:put(5, { id = "p" }))
  end)

  local function pay(job, options)
    return node:txn(function(t)
      t:set(sums, "ada", (t:get(sums, "ada") or 0) + job.body)
      t:ack(job)
      return "paid"
    end, options)
  end

  it("commits the writes of the present lease only, and only once", function()
    local late = assert(queue:reserve({ visibility = 0.05 }))
    local job = assert(queue:reserve({ wait = PATIENCE }))
    assert.equal("timeout", select(2, pay(late)).code)
    assert.is_nil(sums:get("ada"))
    assert.same({ true, "paid" }, { pay(job) })
    assert.is_false(job:is_held())
    assert.equal("timeout", select(2, pay(job)).code)
    assert.same({ 5 }, { sums:get("ada"), queue:get("p") })
  end)

  it("writes nothing for a canceled job", function()
    local job = assert(queue:reserve())
    assert.is_true(queue:cancel("p"))
    assert.matches("job p: its lease is over", select(2, pay(job)).message)
    assert.is_nil(sums:get("ada"))
  end)

  it("makes a worker try again if the transaction fails, though its function ignores that", function()
    assert(sums:set("other", 1, { fence = 1 << 50 }))
    local errors = {}
    local _ <close> = queue:work(function(_, job)
      errors[job.attempts] = job.error or "none"
      pay(job, job.attempts == 1 and { fence = 1 } or nil)
    end)
    test.wait_until("the job's end", function() return not queue:get("p") end)
    assert.same({ 5, 2 }, { sums:get("ada"), #errors })
    assert.matches("fence 1 is too old", errors[2])
  end)

  it("lets a worker's function go on while a renewal is refused behind it", function()
    local job = assert(queue:reserve())
    local renewing
    assert(node:txn(function(t)
      t:ack(job)
      renewing = holt.go(job.extend, job)
    end))
    assert.equal("timeout", select(3, renewing:join()).code)
    assert.is_falsy(job.is_lost)
  end)
end)

describe("in a simulated cluster", function()
  local sim = require("holt.test").sim
  local SCRIPT = "spec/helper/payments.lua"

  sim("each job adds to a sum exactly once, under all faults",
    { seeds = 4, faults = { "cut", "crash", "pause", "drop", every = 2 }, script = SCRIPT, args = { "work" } }, function(s)
      s:run(20)
      s:calm()
      s:run(60)
      assert.same({ 820, 0 }, { s:eval("n1", [[
        return node:map("sums"):get("all", { linearizable = true }), node:queue("payments"):counts().oldest]]) })
    end)

  sim("a time of day comes by the leader's wall clock: after a step, after downtime, and without a handle there",
    { seeds = 1, script = SCRIPT }, function(s)
      local function states()
        return { s:eval("n2", [[
          local queue = node:queue("reminders")
          assert(node:barrier(20))
          local function state(id) return queue:get(id).state end
          return state("soon"), state("hour"), state("txn"), state("delay")]]) }
      end
      s:ready()
      s:eval("n2", [[
        local queue, now = node:queue("reminders"), os.time()
        assert(node:transfer("n1"))
        assert(queue:put(1, { id = "soon", at = now + 100 }))
        assert(queue:put(2, { id = "hour", at = now + 3600 }))
        assert(node:txn(function(t) t:put(queue, 3, { id = "txn", at = now + 3600 }) end))
        assert(queue:put(4, { id = "delay", delay = 100 }))]])
      s:skew("n3", 5000) -- one clock of three does not count
      s:run(5)
      assert.same({ "delayed", "delayed", "delayed", "delayed" }, states())
      s:skew("n3", 0)
      for _, step in ipairs({ s.crash, s.restart }) do
        for _, name in ipairs(s.nodes) do
          step(s, name)
        end
        s:run(step == s.crash and 100 or 10)
      end
      assert.same({ "ready", "delayed", "delayed", "delayed" }, states())
      s:skew("n1", 3600)
      s:skew("n2", 3600)
      s:run(1)
      assert.same({ "ready", "ready", "ready", "delayed" }, states())
    end)

  sim("the age of the oldest job grows on every member while nothing is written",
    { seeds = 1, script = SCRIPT }, function(s)
      s:ready()
      s:each("queue = node:queue('idle')")
      s:eval("n1", "assert(queue:push('old'))")
      s:run(30)
      s:eval("n1", "assert(queue:put('new', { priority = 1 }))")
      s:run(30)
      for _, name in ipairs(s.nodes) do
        assert.near(60, s:eval(name, "return queue:counts().oldest"), 1)
      end
      assert.near(30, s:eval("n3", "assert(queue:cancel(0)) return queue:counts().oldest"), 1)
    end)
end)
