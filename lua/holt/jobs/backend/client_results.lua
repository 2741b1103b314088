--- A client asks its member for the results of jobs. The member holds the question until one of the jobs has ended.
-- @module holt.jobs.backend.client_results
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local results = require("holt.jobs.results")

---After a move the next member begins the wait anew. So the client keeps the time, and its last question waits for no job.
---@param queue holt.Queue
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@return holt.StoredResult[]|nil
---@return holt.Error? err
local function await(queue, ids, wait, timeout)
  local deadline = core.now() + wait
  while core.now() < deadline do
    local list, err = ask.wait(queue.node, deadline - core.now(), "results.wait", queue.name, ids, math.huge, timeout)
    if list or err.code ~= "timeout" then
      return list, err
    end
  end
  return ask.call(queue.node, timeout, "results.wait", queue.name, ids, 0, timeout)
end

---The question has a task of its own, so that closing the handle can withdraw it. Then there is no result.
---@param queue holt.Queue
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@return holt.StoredResult[]|nil
---@return holt.Error? err
return function(queue, ids, wait, timeout)
  local over = core.gate()
  local task = core.go_uncounted(function()
    local _ <close> = defer(over.open, over)
    return await(queue, ids, wait, timeout)
  end)
  local _ <close> = defer(task.cancel, task)
  local _ <close> = results.tie(queue, over)
  if not queue.closed then
    over:wait()
  end
  if queue.closed then
    return nil
  end
  local has_returned, list, err = task:join()
  if not has_returned then
    error(list, 0)
  end
  return list, err
end
