--- A client asks its member for the results of jobs. The member holds the question until one of the jobs has ended.
-- @module holt.collections.client.results
local ask = require("holt.collections.client.ask")
local core = require("holt.core")

local PATIENCE = 3600 -- seconds until the question is asked anew

---After a move the next member begins the wait anew. So the client keeps the time, and its last question waits for no job.
---@param queue holt.Queue
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@return holt.StoredResult[]|nil
---@return holt.Error? err
return function(queue, ids, wait, timeout)
  local deadline = core.now() + wait
  while core.now() < deadline do
    local list, err = ask.call(queue.node, math.min(PATIENCE, deadline - core.now()), "results.wait", queue.name, ids, math.huge, timeout)
    if list or err.code ~= "timeout" then
      return list, err
    end
  end
  return ask.call(queue.node, timeout, "results.wait", queue.name, ids, 0, timeout)
end
