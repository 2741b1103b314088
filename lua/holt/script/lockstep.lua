--- The node's side of a stop that a launcher shares among several processes (holt.cli.lib.launch.together).
--
-- The stop pauses after each step until the launcher allows the next one. So a node that has finished goes on answering calls and
-- voting for the nodes that have not. Without a launcher, or when its timeout is over, the stop does not pause.
-- @module holt.script.lockstep
local core = require("holt.core")

local M = {}

---@alias holt.StopStep "prepare"|"work"|"hooks"|"exit"

M.STEPS = { prepare = 1, work = 2, hooks = 3, exit = 4 }

local allowed, finished = M.STEPS.work, M.STEPS.prepare -- The signal itself allows the step "work".
local expiry = -math.huge
local change = core.gate()

local function announce()
  change:open()
  change = core.gate()
end

---Whether a launcher paces the stop.
---@return boolean
function M.is_paced()
  return core.now() < expiry
end

---Let the stop run to the end of `step`, and wait until it is there. The step "exit" is not waited for.
---@param step holt.StopStep
---@param timeout number Seconds from now, after which the stop continues by itself.
function M.allow(step, timeout)
  allowed, expiry = math.max(allowed, M.STEPS[step]), core.now() + timeout
  announce()
  while step ~= "exit" and finished < M.STEPS[step] do
    change:wait()
  end
end

---The stop has finished `step`: wait until it may continue.
---@param step holt.StopStep
---@return number seconds How long it has waited.
function M.pause_after(step)
  local began = core.now()
  finished = M.STEPS[step]
  announce()
  while allowed <= finished and M.is_paced() do
    change:wait(math.max(0, expiry - core.now()))
  end
  return core.now() - began
end

return M
