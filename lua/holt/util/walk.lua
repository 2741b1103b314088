--- Bounds a walk that copies a table once for each path to it. The number of paths can grow exponentially, as in a handle. Pure.
--
-- The first copy of a table is always made, so a value of any size is copied whole if it shares nothing. Each reference from a first
-- copy to a shared table has some items free, because these grow only linearly with the value.
-- @module holt.util.walk
local M = {}

-- A further copy of a table is refused once the further copies have so many items in all. It depends on how its last copy has ended.
local REPEATS_MAX = { whole = 10000000, cut = 50000 }
local FREE_ITEMS = 1000 -- for each such reference
local TABLE_COST = 4 -- A table counts as so many items, beside its own.

---For each table: while it is being copied, `cuts` at the start of that; afterwards "whole" or "cut".
---@class holt.Walk
---@field package cuts integer How many tables were refused.
---@field package repeats integer The items of all further copies, without the free ones.
---@field package outermost table|false The outermost table whose further copy is in progress.
---@field package free integer The free items that this copy has left.
---@field package [table] integer|string

---@return holt.Walk
function M.new()
  return { cuts = 0, repeats = 0, outermost = false, free = 0 }
end

---@param walk holt.Walk
---@param reason string
---@return string
local function refuse(walk, reason)
  walk.cuts = walk.cuts + 1
  return reason
end

---@param walk holt.Walk
---@param value table
local function count_repeat(walk, value)
  if not walk.outermost then
    walk.outermost, walk.free = value, FREE_ITEMS
  end
  local items = TABLE_COST
  for _ in next, value do
    items = items + 1
  end
  local free = math.min(items, walk.free)
  walk.free, walk.repeats = walk.free - free, walk.repeats + items - free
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
    count_repeat(walk, value)
  end
  walk[value] = walk.cuts
  return nil
end

---@param walk holt.Walk
---@param value table
function M.leave(walk, value)
  walk[value] = walk[value] == walk.cuts and "whole" or "cut"
  if rawequal(walk.outermost, value) then
    walk.outermost = false
  end
end

return M
