--- How a process of `holt bench` tells its results to the parent: one JSON object a line. A stall is a result, too.
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local M = {}

---Seconds that the other side may take beyond the time of a workload.
M.PATIENCE = 60

-- The errors which say that another process has not kept up.
local IS_STALL = { stalled = true, timeout = true, unknown = true, unreachable = true, buffer_full = true, no_responder = true,
  no_quorum = true }

---@param line table
function M.tell(line)
  io.stdout:write(json.encode(line), "\n")
  io.stdout:flush()
end

---@param workload string
---@param metric string
---@param value number
---@param unit string
function M.result(workload, metric, value, unit)
  M.tell({ workload = workload, metric = metric, value = value, unit = unit })
end

---Tell the median and the 99th percentile, in microseconds.
---@param workload string
---@param times number[] Seconds; they get sorted.
function M.percentiles(workload, times)
  table.sort(times)
  for _, wanted in ipairs({ { "p50", 0.50 }, { "p99", 0.99 } }) do
    local time = times[math.max(1, math.ceil(#times * wanted[2]))] or 0
    M.result(workload, wanted[1], math.floor(time * 1e7 + 0.5) / 10, "us")
  end
end

---Wait for tasks of holt.core.go_quiet, and raise the first of their errors.
---@param tasks holt.Task[]
function M.join(tasks)
  local failure
  for _, task in ipairs(tasks) do
    local ok, err = task:join()
    failure = failure or not ok and err
  end
  if failure then
    error(failure, 0)
  end
end

---Run `f(...)`. If it fails because another process stalls, the result is the metric `stalled`: the time until it gave up.
---@param workload string
---@param seconds? number How long `f` means to take; PATIENCE later it has stalled. Without it, only its errors count.
---@param f function
---@param ... any
function M.attempt(workload, seconds, f, ...)
  local began, task = core.now(), core.go_quiet(f, ...)
  local ok, err = task:join(seconds and seconds + M.PATIENCE)
  if ok then
    return
  elseif not (errors.is(err) and IS_STALL[err.code]) then
    error(err, 0)
  end
  task:cancel()
  term.say("%s has stalled: %s", workload, err.message)
  M.result(workload, "stalled", math.ceil((core.now() - began) * 1000), "ms")
end

return M
