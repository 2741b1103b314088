--- For measures in which many tasks of one client repeat an operation at one server. They run in the program HOLT.
local holt = require("holt")
local report = require("holt.cli.bench.report")
local usage = dofile("scripts/measures/lib/usage.lua")

local M = {}

M.COUNT = 64

local SECONDS = assert(tonumber(os.getenv("BENCH_SECONDS")), "BENCH_SECONDS is no number")

-- Returns the number of operations, all of which have ended.
local function repeat_for(seconds, operation)
  local count = 0
  local deadline = holt.now() + seconds
  report.join(report.start(M.COUNT, function()
    repeat
      count = count + 1
      operation(count)
    until holt.now() >= deadline
  end))
  return count
end

---After a warm-up, tell the rate of an operation, and its processor time in this process and in the server.
---@param workload string
---@param server_pid string
---@param operation fun(number: integer)
---@param rate_unit? string Default "ops/s".
---@return number cpu Microseconds for one operation, in both processes together.
function M.measure(workload, server_pid, operation, rate_unit)
  repeat_for(math.min(SECONDS, report.WARM_UP), operation)
  local server_before = usage.cpu_seconds(server_pid)
  local client_before = os.clock()
  local began = holt.now()
  local count = repeat_for(SECONDS, operation)
  report.result(workload, "rate", count / (holt.now() - began), rate_unit or "ops/s")
  local client_cpu = (os.clock() - client_before) / count * 1e6
  local server_cpu = (usage.cpu_seconds(server_pid) - server_before) / count * 1e6
  report.result(workload, "client_cpu", client_cpu, "us")
  report.result(workload, "server_cpu", server_cpu, "us")
  return client_cpu + server_cpu
end

return M
