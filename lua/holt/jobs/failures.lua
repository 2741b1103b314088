--- What the log says about failed jobs of one handle. A job that is tried again and again must not fill it.
-- @module holt.jobs.failures
local log_limit = require("holt.script.log_limit")

local M = {}

---Whether the log gets a line about a failure at this place. If not, the failure is counted.
---@param queue holt.Queue
---@param place string
---@return boolean
function M.is_news(queue, place)
  if not queue.failure_limit then
    queue.failure_limit = log_limit.new(queue.node, ("%s: queue '%s'"):format(queue.node.name, queue.name), "failed attempts")
  end
  return queue.failure_limit:admits(place)
end

return M
