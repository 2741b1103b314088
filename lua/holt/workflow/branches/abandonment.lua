--- Whether a run that has failed or was canceled must still deal with its branches before its undos. Pure, as the replay is.
-- @module holt.workflow.branches.abandonment
local M = {}

---@class holt.workflow.Run
---@field has_no_earlier? boolean Its worker has found that all branches of earlier rounds have ended.

---@param replay holt.workflow.Replay
---@param state "failed"|"canceled"
---@return holt.workflow.Call|nil
function M.next(replay, state)
  local run, open = replay.run, {}
  local has_work = run.head.round and not run.has_no_earlier
  for _, call in ipairs(replay.branches) do
    local record = run.records[call.name] -- A fan-out that was canceled before it began has none.
    local has_letter = call.kind == "job" and record.error
    if record and not (record.ended or record.is_drained) then
      open[#open + 1] = call
    elseif has_letter and not run.head.has_abandoned then
      has_work = true
    end
  end
  if has_work or open[1] then
    return { kind = "abandon", branches = open, state = state }
  end
end

return M
