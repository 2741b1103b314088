--- The report of signals that a run has accepted, and that no wait has taken by its end.
-- @module holt.workflow.store.unread
local core = require("holt.core")
local figures = require("holt.workflow.figures")
local log_limit = require("holt.script.log_limit")

local M = {}

local WARNING = "%s: workflow '%s': run '%s' has ended with %d %s that no wait took (no w:wait call received them); the oldest is '%s'; "
  .. "holt workflow get shows its inbox"

---This node has ended the run.
---@param run holt.workflow.Run
function M.report(run)
  local inbox, node, name = run.head.inbox, run.store.node, run.store.name
  if not inbox then
    return
  end
  local counted = figures.unread(node, name, #inbox)
  if log_limit.is_due(counted, "unread signals") then
    core.log("warn", WARNING:format(node.name, name, run.id, #inbox, #inbox == 1 and "signal" or "signals", inbox[1].name))
  end
end

return M
