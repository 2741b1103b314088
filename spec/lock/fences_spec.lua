-- Tags: asan
local cluster = require("spec.helper.cluster")

local PATIENCE = require("holt.test.waiting").timeout

describe("a fence", function()
  cluster.guard(before_each, after_each)

  local function write(map, holder)
    local ok, err = map:set("key", true, { fence = holder.fence })
    return ok or err.code
  end

  it("that is too old keeps pop, cancel, promote, retry and configure from a queue and its dead letters", function()
    local queue = cluster.start(1)[1]:queue("q", { attempts = 1, codec = "json" })
    for _, id in ipairs { "a", "b", "c" } do
      assert(queue:put(id, { id = id }) and queue:reserve():nack())
    end
    assert(queue:push("x", "y") and queue:put("late", { id = "late", delay = 600, fence = 1 << 50 }))
    for i, case in ipairs {
      { "x", function(fence) return queue:pop { fence = fence } end },
      { "y", function(fence) return queue:pop { fence = fence, wait = PATIENCE } end },
      { nil, function(fence) return queue:pop { fence = fence } end },
      { true, function(fence) return queue:promote("late", { fence = fence }) end },
      { true, function(fence) return queue:cancel("late", { fence = fence }) end },
      { true, function(fence) return queue:cancel("a", { fence = fence }) end },
      { 1, function(fence) return queue:retry { id = "b", fence = fence } end },
      { 1, function(fence) return queue:retry { fence = fence } end },
      { true, function(fence) return queue:configure({ rate = 5 }, { fence = fence }) end },
    } do
      local fence = (1 << 50) + i -- The call before has stored fence - 1.
      assert.equal("fenced", select(2, case[2](fence - 2)).code)
      assert.same({ case[1] }, { case[2](fence) })
    end
  end)

  it("of one holder does not refuse the holders of other locks, jobs and places", function()
    local list = cluster.start(3)
    local queue, map = list[1]:queue("bills"), list[3]:map("paid")
    assert(queue:push(1, 2))
    local holders = {
      assert(list[1]:lock("a")),
      assert(queue:reserve()),
      assert(list[2]:lock("b")),
      assert(list[1]:semaphore("seats", 2)),
      assert(list[2]:semaphore("seats", 2)),
      assert(queue:reserve()),
    }
    for i = #holders, 1, -1 do
      assert.is_true(write(map, holders[i]))
    end
    assert(holders[1]:close())
    assert.is_true(write(map, holders[1])) -- its lock has had no newer holder
  end)

  it("is refused after a newer holder of its own lock or job, also when that one is done", function()
    local node = cluster.start(1)[1]
    local queue, map = node:queue("bills"), node:map("paid")
    assert(queue:put(1))
    local stale_job, stale_lock = assert(queue:reserve()), assert(node:lock("a"))
    assert(stale_job:nack({ delay = 0 }))
    assert(stale_lock:close())
    local job, lock = assert(queue:reserve({ wait = PATIENCE })), assert(node:lock("a"))
    assert.same({ true, true }, { write(map, lock), write(map, job) })
    assert.same({ "fenced", "fenced" }, { write(map, stale_lock), write(map, stale_job) })
    assert(job:ack() and lock:close())
    assert.same({ "fenced", "fenced" }, { write(map, stale_lock), write(map, stale_job) })
  end)
end)
