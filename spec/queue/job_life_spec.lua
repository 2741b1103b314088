-- A job has one identity for life, and every end of it tells those who wait.
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local WAIT = { wait = require("holt.test.waiting").timeout }

-- Reserve and acknowledge all jobs; gives "body:number:id" of each.
local function work_off(queue)
  local seen = {}
  for job in function() return (queue:reserve()) end do
    seen[#seen + 1] = ("%s:%d:%s"):format(job.body, job.number, job.id)
    assert(job:ack())
  end
  return table.concat(seen, " ")
end

local PURGES = {
  clear = function(queue) return queue:clear() end,
  import = function(queue) return queue:import({ kind = "queue", items = {} }) end,
  destroy = function(queue) return queue:destroy() end,
}

describe("a job", function()
  cluster.guard(before_each, after_each)

  local node
  before_each(function() node = cluster.start(1)[1] end)

  it("that is purged sends its reply from every state, and ends the wait for its result", function()
    for name, purge in pairs(PURGES) do
      local queue, replies = node:queue(name, { keep = 60 }), node:queue("replies")
      for _, opts in ipairs({ { key = "k" }, { key = "k" }, { delay = 500 }, { tenant = "t" } }) do
        opts.reply = replies
        assert(queue:put("x", opts))
      end
      local code
      holt.go(function() code = select(2, queue:result(2, { wait = 500 })).code end)
      assert(queue:reserve() and purge(queue))
      for number = 0, 3 do
        assert.same({ queue = name, id = tostring(number), state = "failed", error = "it was purged" }, (replies:pop()))
      end
      assert.is_nil((replies:pop()))
      test.wait_until("the waiter", function() return code end)
      assert.equal("not_found", code)
    end
  end)

  it("that an import brings back replies only at its end, and gives no result to the waiter of another job", function()
    local queue, replies = node:queue("q", { keep = 60 }), node:queue("replies")
    assert(queue:put("kept", { reply = replies }) and queue:put("lost", { id = "lost", reply = replies }))
    local copy, code = queue:export(), nil
    copy.jobs[2].id, copy.ids = "other", nil
    holt.go(function() code = select(2, queue:result("lost", { wait = 500 })).code end)
    assert(node:map("m"):set("the waiter", "has begun"))
    assert(queue:import(copy))
    assert.same({ "lost" }, { replies:pop().id, (replies:pop()) })
    test.wait_until("the waiter", function() return code end)
    assert.equal("not_found", code)
    assert.equal("kept", (queue:pop()))
    assert.same({ { queue = "q", id = "0", state = "done" }, true }, { replies:pop(), (queue:result(0)) })
  end)

  it("that is removed while it runs keeps its key and its tenant's place until its worker reports", function()
    local removals = { cancel = function(queue) return queue:cancel(0) end, clear = PURGES.clear, import = PURGES.import }
    for name, remove in pairs(removals) do
      for _, report in ipairs({ "ack", "nack", "fail", "snooze" }) do
        local queue = node:queue(name .. report, { per_tenant = { workers = 1 }, visibility = 500 })
        assert(queue:put("old", { key = "k", tenant = "t" }))
        local job = assert(queue:reserve(WAIT))
        assert(remove(queue) and queue:put("key", { key = "k" }) and queue:put("tenant", { tenant = "t", priority = -1 }))
        assert.is_nil((job:extend()))
        assert.same({ "", 0 }, { work_off(queue), queue:counts().leased, (queue:get(0)) })
        assert.is_nil((job[report](job, report == "snooze" and 1 or nil)))
        assert.same({ "key", "tenant" }, { queue:reserve(WAIT).body, queue:reserve(WAIT).body })
      end
    end
  end)

  it("keeps number and id through a shared dead letter queue, and comes back behind the jobs of its key", function()
    local options = { attempts = 1, dead = "dead" }
    local a, b, dead = node:queue("a", options), node:queue("b", options), node:queue("dead")
    assert(a:put("a", { key = "k" }) and a:reserve():nack())
    assert(b:put("b") and b:reserve():nack())
    for _, name in ipairs({ 0, "0" }) do
      local letter = b:get(name)
      assert.same({ "b", "0", 0, 1 }, { letter.body, letter.id, letter.origin_number, letter.number })
    end
    assert(dead:import(dead:export()))
    assert.equal(1, dead:retry({ id = "0", from = "b" }))
    assert(b:reserve():nack())
    assert.equal(1, b:retry({ id = 0 }))
    assert.equal("b:0:0", work_off(b))
    assert(a:put("running", { key = "k" }) and a:put("next", { key = "k" }))
    local running = a:reserve()
    assert.equal(1, dead:retry())
    assert.equal("", work_off(a))
    assert(running:ack())
    assert.equal("next:2:2 a:0:0", work_off(a))
  end)

  it("comes back from every dead letter queue by a retry of its own queue, without the letters of others", function()
    local a, b = node:queue("a"), node:queue("b", { attempts = 1, dead = "dead" })
    assert(a:configure({ attempts = 1, dead = "dead" }))
    assert(a:put("first") and a:reserve():nack() and b:put("other") and b:reserve():nack())
    assert(a:configure({ dead = "later" }) and a:put("second") and a:reserve():nack())
    assert.equal(1, node:queue("later"):size({ linearizable = true }))
    assert.equal(0, a:retry({ from = "b" }))
    assert.equal(2, a:retry())
    assert.equal("first:0:0 second:1:1", work_off(a))
    assert.equal(1, b:retry({ from = "b" }))
  end)

  it("that was retried keeps its place through exports and imports", function()
    for name, opts in pairs({ keyed = { key = "k" }, plain = {} }) do
      local queue = node:queue(name, { attempts = 1 })
      for _, body in ipairs({ "a", "b", "c", "d" }) do
        assert(queue:put(body, opts))
      end
      assert(queue:reserve():nack() and queue:reserve():nack())
      assert(queue:retry({ id = 1 }) and queue:put("e", opts) and queue:retry({ id = 0 }))
      for _ = 1, 2 do
        assert(queue:import(queue:export()))
      end
      assert.equal("c:2:2 d:3:3 b:1:1 e:5:5 a:0:0", work_off(queue))
    end
  end)

  it("keeps the id that its worker has seen when another job takes its id or its number", function()
    local queue, dead = node:queue("q", { attempts = 2 }), node:queue("q.dead")
    assert(queue:put("old") and queue:reserve():nack({ delay = 0 }) and queue:put("new", { id = "0", delay = 500 }))
    assert.same({ "new", "holt.job.0", "0" }, { queue:get("0").body, queue:get(0).id, queue:get(0).worker_id })
    assert(queue:import(queue:export()))
    local job = queue:reserve(WAIT)
    assert.equal("0", job.id)
    assert(job:nack() and queue:import({ kind = "queue", items = {}, jobs = { { body = "newest", id = "n", number = 0 } } }))
    assert.equal(1, dead:retry())
    assert.equal("newest:0:n old:2:0", work_off(queue))
  end)

  it("gets no number that a destroyed queue of the same name has given", function()
    local queue, other = node:queue("q", { attempts = 1 }), node:queue("other")
    assert(queue:put("dead") and queue:reserve():nack() and queue:put("lost") and queue:destroy())
    assert(queue:configure({ attempts = 1 }) and queue:destroy())
    assert(queue:put("new") and other:put("first") and node:queue("q.dead"):retry())
    assert.same({ "new:2:2 dead:0:0", "first:0:0" }, { work_off(queue), work_off(other) })
  end)

  it("without an id does not free the id of another job when its dead letter is canceled", function()
    local cancels = {
      alone = function(queue) return queue:cancel(0) end,
      txn = function(queue) return node:txn(function(t) t:cancel(queue, 0) end) end,
    }
    for name, cancel in pairs(cancels) do
      local queue = node:queue(name, { attempts = 1 })
      assert(queue:put("x") and queue:reserve():nack())
      assert(queue:put("y", { id = "0" }) and queue:reserve():ack())
      assert(cancel(queue))
      assert.same({ 0, false }, { queue:counts().dead, (queue:put("y", { id = "0" })) })
    end
  end)

  it("keeps its number through an import into a used queue, also in another order", function()
    local queue = node:queue("q")
    assert(queue:push("a") and queue:push("b") and queue:put("c", { id = "c" }))
    local copy = queue:export()
    assert(queue:push("lost") and queue:import(copy) and queue:push("d"))
    assert.equal("a:0:0 b:1:1 c:2:c d:4:4", work_off(queue))
    copy.items = { "c", "e", "a", "b" }
    assert(queue:import(copy))
    assert.equal("c:2:c e:5:5 a:0:0 b:1:1", work_off(queue))
  end)
end)
