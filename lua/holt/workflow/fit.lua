--- Runs that this node's code cannot take.
-- @module holt.workflow.fit
local clock = require("holt.cluster.clock")
local core = require("holt.core")

local M = {}

local REST, REST_COUNT = 0.3, 3 -- see `give_way`
local DEPLOY = 20 -- seconds for which runs of newer code are no reason for a warning

-- Leave a run to newer code. The nearest worker gets a ready job, so this node, and each other one that has met such a run, takes no job
-- at the start of the next seconds; and that is when the run is ready again.
---@param workflow holt.workflow.Handle
---@param job holt.Job
---@param version integer Of the run.
---@return any ...
function M.give_way(workflow, job, version)
  local is_resting = workflow.rests > 0
  workflow.rests, workflow.newer_since = REST_COUNT, workflow.newer_since or core.now()
  if core.now() > workflow.newer_since + DEPLOY then
    workflow.newer_since = math.huge
    core.log("warn", ("%s: workflow '%s': run '%s' needs version %d, and this node has %d; it waits for newer code")
      :format(workflow.node.name, workflow.name, job.id, version, workflow.version))
  end
  if not is_resting then
    core.go_quiet(function()
      while workflow.rests > 0 do
        core.sleep(1 - clock.now(workflow.node) % 1 + 0.001)
        workflow.rests = workflow.rests - 1
        workflow.workers[1]:pause(REST)
      end
    end)
  end
  return job:snooze(1 - clock.now(workflow.node) % 1 + REST / 3)
end

return M
