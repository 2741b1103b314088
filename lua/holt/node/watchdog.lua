--- The watchdog for slow handlers and the limit on tasks, as the open nodes set them.
-- @module holt.node.watchdog
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local fields = require("holt.node.fields")
local nodes = require("holt.script.nodes")

local M = {}

local from_variable = tonumber(os.getenv("HOLT_HANDLER_WARNING") or "")
if from_variable and from_variable >= 0 then -- it also holds before the first node, and in a script without one
  core.watch(0, from_variable)
end

-- Handlers of all nodes of a state share its loop: the smallest of their settings counts.
function M.set_watch()
  local tick, limit, tasks
  for node in pairs(nodes.open) do
    tasks = math.min(tasks or math.maxinteger, node[fields.SETTINGS].max_tasks or math.maxinteger)
    local warning = node[fields.SETTINGS].handler_warning or defaults.node.handler_warning
    if warning > 0 and warning < (limit or math.huge) then
      limit = warning
    end
    local heartbeat = node.cluster_settings.has_cluster and node.cluster_settings.heartbeat
    if heartbeat and heartbeat < (tick or math.huge) then
      tick = heartbeat
    end
  end
  core.watch(tick or 0, limit or 0)
  core.limit_tasks(tasks ~= math.maxinteger and tasks or nil)
end

-- Something held the loop for long: whose it was cannot be told, so all hear it. The log knows already.
core.on_slow(function(where, seconds)
  for _, node in ipairs(nodes.all() --[=[@as table[]]=]) do
    node.events:fire("slow_handler", where, seconds)
  end
end)

return M
