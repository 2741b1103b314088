--- Whether a run that has failed or was canceled must still deal with its branches before its undos. Pure, as the replay is.
-- @module holt.workflow.engine.replay.abandonment
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

---@class holt.workflow.Run
---@field has_no_earlier? boolean Its worker has found that all branches of earlier rounds have ended.

-- The calls of the code, and stand-ins for the branches that an operator has skipped because the code lacks them.
---@param replay holt.workflow.Replay
---@return holt.workflow.Call[]
local function all_branches(replay)
  local skipped = {}
  for name, record in pairs(replay.run.records) do
    local is_branch = record.target and not record.undo
    if is_branch and not replay.used[name] then
      skipped[#skipped + 1] = { kind = record.kind, name = name, target = { name = record.target }, options = {} }
    end
  end
  return lists.joined(replay.branches, tables.sort_by(skipped, "name"))
end

---@param replay holt.workflow.Replay
---@param state "failed"|"canceled"
---@return holt.workflow.Call|nil
function M.next(replay, state)
  local run, open = replay.run, {}
  local has_work = run.head.round and not run.has_no_earlier
  for _, call in ipairs(run.has_branches and all_branches(replay) or {}) do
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
