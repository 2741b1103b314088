--- Steps that have begun, have no record, and that the code passes over. They may have had their effect. Pure, as the replay is.
-- @module holt.workflow.engine.replay.passing
local attempted = require("holt.workflow.store.attempted")
local lists = require("holt.util.lists")

local M = {}

local NONE = {}
local HAS_EFFECT = { step = true, undo = true } -- A transaction that has failed has written nothing.

---@param replay holt.workflow.Replay
---@return holt.workflow.Note[]
local function all_passed(replay)
  return lists.filter(attempted.notes(replay.run), function(note)
    local is_settled = note.is_skipped or replay.run.records[note.name]
    local is_reached = replay.used[note.undo or note.name]
    return HAS_EFFECT[note.kind] and not is_settled and not is_reached
  end)
end

---The step that the run has attempted last, if the replay has come to another call.
---@param replay holt.workflow.Replay
---@param only_announced? boolean
---@return holt.workflow.Note|nil
function M.step(replay, only_announced)
  local has_undo_ahead = replay.ending and replay.undos[1]
  for _, note in ipairs(all_passed(replay)) do
    local is_wanted = note.is_announced or not only_announced
    local may_be_inner = note.is_inferred and has_undo_ahead
    if is_wanted and not may_be_inner and note.place >= replay.run.count then
      return note
    end
  end
end

---Whether a cancel has come at this call. Its undos are due then, so it counts as begun; unless another step has begun in its place.
---@param run holt.workflow.Run
---@param name string
---@return boolean
function M.is_canceled_at(run, name)
  if run.head.canceled_at ~= name then
    return false
  end
  for _, note in ipairs(attempted.notes(run)) do
    local is_pending = note.place == run.count and not note.is_skipped
    if is_pending and note.undos then
      return false
    end
  end
  return true
end

---An undo that the code has not declared, although its step has begun.
---@param replay holt.workflow.Replay
---@return string|nil undo
---@return string? step
function M.missed_undo(replay)
  for _, note in ipairs(all_passed(replay)) do
    for _, name in ipairs(note.undos or NONE) do
      if not (replay.used[name] or replay.run.records[name]) then
        return name, note.name
      end
    end
  end
end

return M
