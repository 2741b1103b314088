--- What the log says about failed jobs of one handle. A job that is tried again and again must not fill it.
--
-- - Within a minute each place gets one line, and at most ten places do.
-- - One more line counts the others: after that minute, when the node closes, or when the process ends.
-- @module holt.jobs.failures
local core = require("holt.core")
local scope = require("holt.script.scope")

local M = {}

local PERIOD = 60 -- seconds
local PLACES_MAX = 10

---@class holt.FailurePeriod
---@field label string
---@field ends number
---@field places table<string, true>
---@field count integer Of places.
---@field left_out integer
---@field over holt.Gate
local Period = {}

---@param period holt.FailurePeriod
local function finish(period)
  if period.left_out > 0 then
    core.log("warn", ("%s: %d more failed attempts were left out of this log"):format(period.label, period.left_out))
  end
  period.left_out, period.ends = 0, 0
  period.over:open()
end

Period.__gc = finish

local PERIOD_KIND = scope.kind({ name = "worker", close = finish })

---@param period holt.FailurePeriod
local function finish_later(period)
  period.over:wait(math.max(0, period.ends - core.now()))
  scope.remove(period)
  finish(period)
end

---Whether the log gets a line about a failure at this place. If not, the failure is counted.
---@param queue holt.Queue
---@param place string
---@return boolean
function M.is_news(queue, place)
  local now, period = core.now(), queue.failure_period
  if not period or now >= period.ends then
    period = setmetatable({ label = ("%s: queue '%s'"):format(queue.node.name, queue.name), ends = now + PERIOD, places = {}, count = 0,
      left_out = 0, over = core.gate() }, Period)
    queue.failure_period = period
  end
  if not period.places[place] and period.count < PLACES_MAX then
    period.places[place], period.count = true, period.count + 1
    return true
  end
  period.left_out = period.left_out + 1
  if period.left_out == 1 then
    scope.add_to(scope.process, PERIOD_KIND, period, queue.node)
    core.go_quiet(finish_later, period)
  end
  return false
end

return M
