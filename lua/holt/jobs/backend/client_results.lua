--- A client asks its member for the results of jobs. The member holds the question until one of the jobs has ended.
-- @module holt.jobs.backend.client_results
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local targets = require("holt.backend.client.target")

---After a move the next member begins the wait anew. So the client keeps the time, and its last question waits for no job.
---@param queue holt.Queue Closing it withdraws the question.
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@param map? holt.Map
---@param ... string Keys of that map.
---@return holt.StoredResult[]|nil
---@return holt.Error? err
return function(queue, ids, wait, timeout, map, ...)
  local node, box, target = queue.node, queue[1], map and targets.of(map[1]).text
  local left = wait
  local deadline = core.now() + wait
  while left > 0 and not queue.closed do
    local round = math.min(ask.ASK_AGAIN, left)
    local list, err = ask.through(node, box, round, left, "results.wait", queue.name, ids, math.huge, timeout, target, ...)
    if list or err.code ~= "timeout" then
      return list, err
    end
    left = deadline - core.now()
  end
  if queue.closed then
    return nil
  end
  return ask.through(node, box, timeout, timeout, "results.wait", queue.name, ids, 0, timeout, target, ...)
end
