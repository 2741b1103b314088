--- The events of `notify` that are under way. No caller waits for them, so a stop or a close of their node does.
--
-- - The wait comes after the hooks of `holt.on_stop`, which may notify too, and ends with `drain_timeout`.
-- - It also ends when no event has been answered for a second, so that an absent subscriber does not hold up a stop.
-- @module holt.objects.emitter.notifications
local core = require("holt.core")
local drain = require("holt.script.drain")
local scope = require("holt.script.scope")

local M = {}

local SILENCE_MAX = 1 -- seconds

---@class holt.Notifications: holt.ResourceGroup
---@field count? integer Events under way, counted for each subscriber.
---@field progress? holt.Gate While the node closes, it opens at the end of each event.

---@param group holt.Notifications
---@param reason holt.EndReason
local function flush(group, reason)
  local node = assert(group.node)
  local deadline = core.now() + drain.time_left(node)
  while group.count > 0 and core.now() < deadline do
    group.progress = core.gate()
    local left = math.max(0, deadline - core.now())
    if not group.progress:wait(math.min(left, SILENCE_MAX)) then
      break
    end
  end
  -- After a mere close, the emitters report these events as dropped. A process that stops does not live that long.
  if group.count > 0 and reason == "stop" then
    core.log("warn", ("%s: it stops, and %d events of emitter:notify have not been acknowledged"):format(node.name, group.count))
  end
end

local NOTIFICATIONS = scope.kind({ name = "subscriber", close = flush })

---Run `send` in a task, for which the end of the node waits.
---@param node holt.Node
---@param send fun()
function M.start(node, send)
  local group = scope.group(scope.process, NOTIFICATIONS, node) --[[@as holt.Notifications]]
  group.count = (group.count or 0) + 1
  core.go_quiet(function()
    send()
    group.count = group.count - 1
    if group.progress then
      group.progress:open()
    end
  end)
end

return M
