--- holt bench queue: measures how jobs are put, leased and acknowledged, in memory, in the three processes of bench_cluster.
-- The callers are Lua tasks in the leader, or in a client.
local core = require("holt.core")
local report = require("holt.cli.bench.report")

local M = {}

M.WORKLOADS = { "queue_mem_seq", "queue_mem_c64", "queue_work_c64", "queue_batch_64", "queue_batch_4x250" }

local CALLERS = 64
local THROTTLE = 0.001 -- seconds that a producer pauses when it is far ahead; waking all at each job would be measured too
local OPTIMISTIC = { optimistic = true } -- The transactions of a batch read nothing, so they need no barrier.
local BODY = ("x"):rep(64)

-- One job from its put to its acknowledgement.
local function pass(queue)
  assert(queue:put(BODY))
  local job = assert(queue:reserve())
  assert(job:ack())
end

local function sequential(queue, name, seconds)
  report.sequential(name, seconds, function() pass(queue) end)
end

-- Each caller puts, leases and acknowledges.
local function concurrent(queue, name, seconds)
  local jobs = report.concurrent(CALLERS, seconds, function(callers)
    while not callers.is_over do
      pass(queue)
      callers.done = callers.done + 1
    end
  end)
  report.result(name, "jobs", jobs, "jobs/s")
end

-- There are as many producers as workers.
local function with_workers(queue, name, seconds)
  local state = { done = 0, put = 0 }
  local workers = queue:work({ workers = CALLERS }, function()
    state.done = state.done + 1
  end)
  local jobs = report.concurrent(CALLERS, seconds, function()
    while not state.is_over do
      assert(queue:put(BODY))
      state.put = state.put + 1
      while state.put - state.done > 16 * CALLERS and not state.is_over do -- keeps the queue short
        core.sleep(THROTTLE)
      end
    end
  end, state)
  report.result(name, "jobs", jobs, "jobs/s")
  workers:close()
end

-- Each caller puts a batch, leases one and acknowledges it.
local function in_batches(queue, name, seconds, caller_count, batch_size)
  local jobs = report.concurrent(caller_count, seconds, function(callers)
    while not callers.is_over do
      assert(queue.node:txn(function(t)
        for _ = 1, batch_size do
          t:put(queue, BODY)
        end
      end, OPTIMISTIC))
      local batch = assert(queue:reserve_many(batch_size))
      assert(queue.node:txn(function(t)
        for _, job in ipairs(batch) do
          t:ack(job)
        end
      end, OPTIMISTIC))
      callers.done = callers.done + #batch
    end
  end)
  report.result(name, "jobs", jobs, "jobs/s")
end

local DRIVERS = {
  queue_mem_seq = sequential,
  queue_mem_c64 = concurrent,
  queue_work_c64 = with_workers,
  queue_batch_64 = function(queue, name, seconds) in_batches(queue, name, seconds, 1, 64) end,
  queue_batch_4x250 = function(queue, name, seconds) in_batches(queue, name, seconds, 4, 250) end,
}

---@param node holt.Node The leader, or a client.
---@param name string One of M.WORKLOADS.
---@param seconds number
function M.drive(node, name, seconds)
  DRIVERS[name](node:queue(name), name, seconds)
end

return M
