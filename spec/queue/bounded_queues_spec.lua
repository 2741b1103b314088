-- The option `max_jobs`, and puts that wait for room.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local function assert_full(result, err)
  assert.is_nil(result)
  assert.same({ "full", "q" }, { err.code, err.full_queue })
end

describe("a bounded queue", function()
  cluster.guard(before_each, after_each)
  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("q", { max_jobs = 4, attempts = 2 })
  end)

  it("counts jobs in all states, and remembers no refused id", function()
    assert(queue:put(1, { key = "k", id = "a" }) and queue:put(2, { key = "k" }))
    assert(queue:put(3, { delay = 600 }) and queue:put(4))
    local job = assert(queue:reserve())
    assert_full(queue:put(5, { id = "b" }))
    assert.is_false((queue:put(5, { id = "a" })))
    assert(job:ack())
    assert.is_true((queue:put(5, { id = "b" })))
    assert.equal(1, queue:counts().refusals)
  end)

  it("refuses a whole batch, also of a new handle and after a clear", function()
    assert_full(queue:push(1, 2, 3, 4, 5))
    assert(queue:push(1) and queue:clear())
    assert_full(queue:push(1, 2, 3, 4, 5))
    assert.equal(0, #queue)
  end)

  it("judges a transaction by its growth", function()
    local map = node:map("m")
    assert_full(node:txn(function(t) t:set(map, 1, 1) t:push(queue, 1, 2, 3, 4, 5) end))
    assert.equal(0, #map)
    assert(queue:push(1, 2, 3))
    assert(node:txn(function(t) t:put(queue, 4, { id = "a" }) t:put(queue, 4, { id = "a" }) end))
    assert(node:txn(function(t) t:put(queue, t:pop(queue)) end))
    assert_full(node:txn(function(t) t:cancel(queue, "a") t:put(queue, 4, { id = "a" }) t:put(queue, 5) end))
    assert(node:txn(function(t) t:cancel(queue, "a") t:put(queue, 5) end))
  end)

  it("keeps accepted work under a lowered bound", function()
    local dead = node:queue("q.dead", { max_jobs = 1 })
    assert(dead:ready() and queue:push(1, 2, 3, 4) and queue:configure({ max_jobs = 1 }))
    assert(queue:reserve():fail("no") and queue:reserve():fail("no"))
    assert.equal(2, #dead)
    assert.equal(2, queue:retry())
    assert(queue:reserve():nack({ delay = 0 }))
    local job = assert(queue:reserve())
    assert(node:txn(function(t) t:put(queue, 5) t:ack(job) end))
    local other = node:queue("other")
    assert(other:put(1, { reply = queue }) and other:reserve():ack())
    assert(queue:import(queue:export()))
    assert.same({ 5, 1 }, { #queue, queue:options().max_jobs })
  end)
end)

local SCRIPT = [[
holt = require "holt"
node = holt.node { cluster = { members = 1 } }
queue = node:queue("q", { max_jobs = 2 })
got, ends = {}, {}
function produce(item, wait)
  return holt.go(function()
    local done, err = queue:put(item, { wait = wait })
    ends[item] = done or err.code
  end)
end
function consume() queue:work(function(item) got[#got + 1] = item end) end
]]

local function story(name, f, errors)
  it(name, function()
    test.sim(name, { script = test.write("bounded.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1, errors = errors }, function(s)
      s:ready()
      f(s)
    end)
  end)
end

for _, here in ipairs({ "n1", "c1" }) do
  describe("puts that wait at " .. here, function()
    story("enter in order without polling, unless they are canceled or their time is over", function(s)
      s:eval(here, "produce(1, 0) produce(2, 0) first = produce(3, 900) produce(4, 900) produce(5, 1) produce(6, math.huge)")
      s:run(200)
      assert.equal(1, s:eval("n1", "queue:counts().refusals"))
      s:eval(here, "first:cancel()")
      s:eval("n1", "consume()")
      s:run(1)
      assert.same({ 1, 2, 4, 6 }, s:eval("n1", "got"))
      assert.equal("full", s:eval(here, "ends[5]"))
    end)

    story("report a known id as a duplicate, also behind another put", function(s)
      local number = s:eval(here, "assert(queue:put(1)) return select(2, queue:put(2, { id = 'a' }))")
      s:eval(here, "produce(3, 900)")
      for _, wait in ipairs({ 0, 1 }) do
        assert.same({ false, number }, s:eval(here, ("{ queue:put(4, { id = 'a', wait = %d }) }"):format(wait)))
        assert.equal("full", s:eval(here, ("select(2, queue:put(4, { id = 'b', wait = %d })).code"):format(wait)))
      end
    end)

    story("name their queue when the node closes", function(s)
      s:eval(here, "assert(queue:push(1, 2)) holt.go(function() print('ended', select(2, queue:put(3, { wait = 900 }))) end)")
      s:run(1)
      s:eval(here, "holt.go(function() holt.sleep(0.1) node:close() holt.sleep(900) end)")
      s:run(30)
      assert.matches("ended[^\n]*queue 'q'[^\n]*closed", s:output(here))
    end)

    story("are woken by a higher bound, a clear and a close", function(s)
      s:eval(here, "for i = 1, 8 do produce(i, 900) end")
      for _, step in ipairs({ { "queue:configure { max_jobs = 3 }", 3 }, { "queue:clear()", 6 }, { "queue:close()", 8 } }) do
        s:run(1)
        s:eval(here, step[1])
        s:run(1)
        assert.equal(step[2], s:eval(here, "#ends"))
      end
      assert.same({ "closed", "closed" }, s:eval(here, "{ ends[7], ends[8] }"))
    end)
  end)
end

describe("a full queue", function()
  story("keeps a client waiting through a restart of its member", function(s)
    s:eval("c1", "for i = 1, 4 do produce(i, 900) end")
    s:run(1)
    s:restart("n1")
    s:run(30)
    assert.equal(2, s:eval("n1", "#queue"))
    s:eval("n1", "consume()")
    s:run(1)
    assert.same({ 1, 2, 3, 4 }, s:eval("n1", "got"))
  end)

  for _, retry in ipairs({ "false", "true" }) do
    story("makes the puts of a schedule wait, with retry = " .. retry, function(s)
      s:eval("c1", "retry = " .. retry)
      s:eval("c1", [[
        assert(queue:put(1) and queue:put(2))
        node:every({ id = "hourly", interval = 3600, retry = retry }, function()
          table.insert(ends, select(2, queue:put(0, { wait = 0 })).code)
          holt.all { function() queue:put(3) end, function() queue:put(4, { key = "k" }) end }
        end)]])
      s:run(s:eval("c1", "3600 - node:time() % 3600 + 100"))
      s:eval("n1", "consume()")
      s:run(5)
      assert.same({ 1, 2, 3, 4 }, s:eval("n1", "table.sort(got) return got"))
      assert.same({ "full" }, s:eval("c1", "ends"))
    end)
  end

  story("costs an attempt only for a batch that can never fit", function(s)
    s:eval("c1", [[
      assert(queue:push(1))
      source = node:queue("source", { attempts = 1 })
      source:work(function(items) return queue:push(table.unpack(items)) end)
      assert(source:push({ 2, 3 }, { 4, 5, 6 }))
      tries = 0
      local flow = node:workflow("flow", { attempts = 1 }, function(w)
        w:step("push", function() tries = tries + 1 return queue:push(7, 8, 9) end)
      end)
      assert(flow:start("a"))]])
    s:run(10)
    s:eval("n1", "consume()")
    s:run(5)
    assert.same({ 1, 2, 3 }, s:eval("n1", "got"))
    assert.same({ 1, 1 }, s:eval("c1", "{ #node:queue('source.dead'), tries }"))
  end, "ignore")

  story("costs a step no attempt, whether it returns or raises the refusal", function(s)
    s:eval("c1", [[
      assert(queue:push(1, 2))
      flow = node:workflow("flow", { attempts = 1 }, function(w, input)
        w:step("put", function()
          if input == 3 then return queue:put(3) end
          assert(queue:put(4))
        end)
      end)
      assert(flow:start("a", 3) and flow:start("b", 4))]])
    s:run(5)
    s:eval("n1", "consume()")
    s:run(10)
    assert.same({ 1, 2, 3, 4 }, s:eval("n1", "table.sort(got) return got"))
  end, "ignore")

  story("costs workers, runs and fan-outs no attempt", function(s)
    s:eval("c1", [[
      assert(queue:push(1, 2))
      local source = node:queue("source", { attempts = 1 })
      source:work(function(item) return queue:put(item) end)
      assert(source:put(3))
      flow = node:workflow("flow", { attempts = 1 }, function(w, input)
        if input == 4 then w:job("one", queue, 4) else w:each("many", queue, input) end
      end)
      assert(flow:start("a", 4) and flow:start("b", { 5, 6, 7, 8, 9 }))]])
    s:run(10)
    s:eval("n1", "consume()")
    s:run(10)
    assert.same({ 1, 2, 3, 4, 5, 6, 7, 8, 9 }, s:eval("n1", "table.sort(got) return got"))
  end)
end)

describe("the option max_jobs at running nodes", function()
  local function shell(member, ...)
    local words = { ... }
    words[#words + 1] = "--control=" .. member.control
    local program = test.holt(words)
    return program:wait(), program:output()
  end

  it("is set by the shell, and refuses its puts but not its imports", function()
    local member = test.start({ name = "m", script = SCRIPT })
    member:wait_for("queue and queue:ready()")
    assert.equal(0, (shell(member, "queue", "options", "q", "--max-jobs", "1")))
    assert.equal(0, (shell(member, "import", test.write("q.jsonl", '{"object":"q","kind":"queue"}\n{"item":1}\n{"item":2}\n'))))
    assert.matches("[full]", select(2, shell(member, "queue", "put", "q", "3")), 1, true)
    assert.same({ 2, 1 }, member:eval("{ #queue, queue:options().max_jobs }"))
  end)
end)
