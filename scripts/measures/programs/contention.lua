-- contention.lua WORKLOAD TASKS: one workload of scripts/measures/contention.
local holt = require("holt")
local report = require("holt.cli.bench.report")

local JOBS_PER_WORKER = 3
local SECONDS = tonumber(os.getenv("BENCH_SECONDS"))

local task_count = tonumber(arg[2])
local name = arg[1] .. "_" .. task_count
local node = holt.node { cluster = { members = 1 } }
assert(node:ready(report.PATIENCE))

local workloads = {}

function workloads.payments()
  local payments = node:queue("payments")
  local balances = node:map("balances")
  local job_count = JOBS_PER_WORKER * task_count
  for _ = 1, job_count do
    assert(payments:put { to = "shop", amount = 1 })
  end
  local run_count = 0
  local cpu_before = os.clock()
  payments:work({ workers = task_count }, function(payment, job)
    return node:txn(function(t)
      run_count = run_count + 1
      t:set(balances, payment.to, (t:get(balances, payment.to) or 0) + payment.amount)
      t:ack(job)
    end)
  end)
  local deadline = holt.now() + report.PATIENCE
  while balances:get("shop") ~= job_count do
    assert(holt.now() < deadline, "the balance has not reached the sum of the payments")
    holt.sleep(0.01)
  end
  report.result(name, "runs", run_count / job_count, "runs/job")
  report.result(name, "cpu", (os.clock() - cpu_before) / job_count * 1e6, "us")
end

function workloads.purchases()
  local stock = node:map("stock")
  local orders = node:queue("orders")
  assert(stock:set("apple", task_count))
  local function buy(t)
    t:set(stock, "apple", t:get(stock, "apple") - 1)
    t:put(orders, { sku = "apple" })
  end
  local failure_count = 0
  local began = holt.now()
  report.join(report.start(task_count, function()
    if not node:txn(buy) then
      failure_count = failure_count + 1
    end
  end))
  local elapsed = holt.now() - began
  assert(stock:get("apple") + orders:size() == task_count, "the orders do not match the stock")
  report.result(name, "failed", failure_count, "")
  report.result(name, "elapsed", elapsed * 1e6, "us")
end

function workloads.lock_waiters()
  local _ <close> = assert(node:lock("printer"))
  local waiter_count = 0
  report.start(task_count, function()
    waiter_count = waiter_count + 1
    local _ <close> = node:lock("printer", { wait = 3600 })
    waiter_count = waiter_count - 1
  end)
  holt.sleep(report.WARM_UP)
  assert(node:barrier())
  local cpu_before = os.clock()
  local began = holt.now()
  holt.sleep(math.ceil(2 * SECONDS)) -- Whole seconds give the periodic work of the waiters its true share.
  assert(waiter_count == task_count, "a task has stopped waiting")
  report.result(name, "cpu", 100 * (os.clock() - cpu_before) / (holt.now() - began), "% of a core")
end

workloads[arg[1]]()
os.exit(0)
