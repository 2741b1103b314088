--- holt bench queue: measures how jobs are put, leased and acknowledged, in memory, in the three processes of bench_cluster.
-- The callers are Lua tasks in the leader, or in a client.
local core = require("holt.core")
local report = require("holt.cli.bench.report")

local M = {}

M.WORKLOADS = { "queue_mem_seq", "queue_mem_c64", "queue_work_c64" }

local WARM_UP = 0.3
local CALLERS = 64
local BODY = ("x"):rep(64)

-- One job from its put to its acknowledgement.
local function pass(queue)
  assert(queue:put(BODY))
  local job = assert(queue:reserve())
  assert(job:ack())
end

local function sequential(queue, name, seconds)
  local times, warm_until = {}, core.now() + WARM_UP
  while core.now() < warm_until do
    pass(queue)
  end
  local ends = core.now() + seconds
  repeat
    local began = core.now()
    pass(queue)
    times[#times + 1] = core.now() - began
  until core.now() >= ends
  report.percentiles(name, times)
end

-- Jobs a second while `callers` run; `state.done` counts them.
local function rate(state, seconds)
  core.sleep(WARM_UP)
  local before, began = state.done, core.now()
  core.sleep(seconds)
  local result = (state.done - before) / (core.now() - began)
  state.is_over = true
  return math.floor(result + 0.5)
end

local function start(state, f)
  local tasks = {}
  for i = 1, CALLERS do
    tasks[i] = core.go_quiet(function()
      while not state.is_over do
        f()
      end
    end)
  end
  return tasks
end

-- Each caller puts, leases and acknowledges.
local function concurrent(queue, name, seconds)
  local state = { done = 0 }
  local tasks = start(state, function()
    pass(queue)
    state.done = state.done + 1
  end)
  local jobs = rate(state, seconds)
  report.join(tasks)
  report.result(name, "jobs", jobs, "jobs/s")
end

-- There are as many producers as workers.
local function with_workers(queue, name, seconds)
  local state = { done = 0, put = 0 }
  local workers = queue:work({ workers = CALLERS }, function()
    state.done = state.done + 1
  end)
  local tasks = start(state, function()
    assert(queue:put(BODY))
    state.put = state.put + 1
    while state.put - state.done > 16 * CALLERS and not state.is_over do -- keeps the queue short
      core.sleep(0.001)
    end
  end)
  local jobs = rate(state, seconds)
  report.join(tasks)
  report.result(name, "jobs", jobs, "jobs/s")
  workers:close()
end

---@param node holt.Node The leader, or a client.
---@param name string One of M.WORKLOADS.
---@param seconds number
function M.drive(node, name, seconds)
  local queue = node:queue(name)
  local drive = name == "queue_mem_seq" and sequential or name == "queue_mem_c64" and concurrent or with_workers
  drive(queue, name, seconds)
end

return M
