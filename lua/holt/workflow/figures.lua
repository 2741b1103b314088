--- What this node has done for workflows, for the monitor.
-- @module holt.workflow.figures
local M = {}

function M.step() end

function M.ended() end

return M
