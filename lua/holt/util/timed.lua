--- A time-out for work that cannot be broken off, such as a call to a disk. The work runs in a task of its own, and outlives the wait.
-- @module holt.util.timed
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")

local M = {}

---@param f function
---@param ... any
---@return holt.Task
function M.start(f, ...)
  return core.go_quiet(pcall, f, ...)
end

---Wait for a task of `start`. What it raises is raised at the script's line.
---@param task holt.Task
---@param timeout number|nil
---@return table|nil results As of `table.pack`; nil if the task still runs.
function M.join(task, timeout)
  local outcome = table.pack(task:join(timeout))
  local has_ended, has_returned = outcome[1], outcome[2]
  if not has_ended then
    return nil
  elseif not has_returned then
    options.pass(error, outcome[3], 0)
  end
  return table.pack(table.unpack(outcome, 3, outcome.n))
end

local function log_failure(what, task)
  local _, has_returned, result, err = task:join()
  local failure = has_returned and err
  if has_returned == false then
    failure = result
  end
  local is_closed = errors.has_code(failure, "closed")
  if failure and not is_closed then
    core.log("warn", ("%s has failed after its timeout, while it kept running in the background: %s"):format(what, tostring(failure)))
  end
end

---The results of `f(...)`; or nil and the error `timeout`, while `f` continues. A later failure goes to the log.
---@param what string The call, for the message.
---@param timeout number|nil Without one, `f` runs in the caller's task.
---@param f function
---@param ... any
---@return any ...
function M.call(what, timeout, f, ...)
  if not timeout then
    return f(...)
  end
  local task = M.start(f, ...)
  local results = M.join(task, timeout)
  if not results then
    core.go_quiet(log_failure, what, task)
    return errors.fail("timeout", ("%s has not ended within %g s; it continues"):format(what, timeout))
  end
  return table.unpack(results, 1, results.n)
end

return M
