--- Bounds a walk that copies a table once for each path to it. The number of paths can grow exponentially, as in a handle. Pure.
--
-- The first copy of a table is always made, so a value of any size is copied whole if it shares nothing.
-- @module holt.util.walk
local M = {}

-- A further copy of a table is refused once the further copies have so many items in all. It depends on how its last copy has ended.
local REPEATS_MAX = { whole = 10000000, cut = 50000 }
local TABLE_COST = 4 -- A table counts as so many items, beside its own.

---For each table: while it is being copied, `cuts` at the start of that; afterwards "whole" or "cut".
---@class holt.Walk
---@field package cuts integer How many tables were refused.
---@field package repeats integer The items of all further copies.
---@field package [table] integer|string

---@return holt.Walk
function M.new()
  return { cuts = 0, repeats = 0 }
end

---@param walk holt.Walk
---@param reason string
---@return string
local function refuse(walk, reason)
  walk.cuts = walk.cuts + 1
  return reason
end

---Begin the copy of a table, unless there is a reason to leave it out.
---@param walk holt.Walk
---@param value table
---@param is_too_deep? boolean
---@return string|nil reason
function M.enter(walk, value, is_too_deep)
  local state = walk[value]
  local most = REPEATS_MAX[state]
  if state and not most then
    return refuse(walk, "a table that holds itself")
  elseif is_too_deep then
    return refuse(walk, "a table nested too deep")
  elseif most and walk.repeats > most then
    return refuse(walk, "a table repeated too often")
  elseif most then
    walk.repeats = walk.repeats + TABLE_COST
    for _ in next, value do
      walk.repeats = walk.repeats + 1
    end
  end
  walk[value] = walk.cuts
  return nil
end

---@param walk holt.Walk
---@param value table
function M.leave(walk, value)
  walk[value] = walk[value] == walk.cuts and "whole" or "cut"
end

return M
