--- The entries that a group has passed because the handling member lacked them. A member that has them handles them late.
--
-- They are a list of ranges under `ID%-` in `holt.places`, the oldest first. Only transactions change it.
-- @module holt.journal.missed
local core = require("holt.core")

local M = {}

local RANGES_MAX = 256

---@class holt.SequenceRange
---@field author string
---@field from integer
---@field to integer

---@param ranges holt.SequenceRange[]
---@param author string
---@param sequence integer
---@return holt.SequenceRange|nil
function M.find(ranges, author, sequence)
  for _, range in ipairs(ranges) do
    local is_within = range.from <= sequence and sequence <= range.to
    if is_within and range.author == author then
      return range
    end
  end
end

---@param ranges holt.SequenceRange[]
---@param cut holt.SequenceRange
---@return holt.SequenceRange[]
function M.without(ranges, cut)
  local left = {}
  for _, range in ipairs(ranges) do
    if range.author ~= cut.author then
      left[#left + 1] = range
    else
      if range.from < cut.from then
        left[#left + 1] = { author = range.author, from = range.from, to = math.min(range.to, cut.from - 1) }
      end
      if range.to > cut.to then
        left[#left + 1] = { author = range.author, from = math.max(range.from, cut.to + 1), to = range.to }
      end
    end
  end
  return left
end

---The oldest ranges make room for the new one.
---@param ranges holt.SequenceRange[]
---@param range holt.SequenceRange
---@return holt.SequenceRange[]
function M.with(ranges, range)
  local kept = table.move(ranges, math.max(#ranges - RANGES_MAX + 2, 1), #ranges, 1, {})
  kept[#kept + 1] = range
  return kept
end

---The part of a range that ends with `sequence`, and that this holder has without a break.
---@param log holt.Log
---@param range holt.SequenceRange
---@param sequence integer
---@return holt.SequenceRange
function M.held_part(log, range, sequence)
  local from = sequence
  while from > range.from and core.journal_find_number(log[1], range.author, from - 1) do
    from = from - 1
  end
  return { author = range.author, from = from, to = sequence }
end

---@param t any A transaction.
---@param map holt.Map
---@param key string
---@param ranges holt.SequenceRange[]
function M.store(t, map, key, ranges)
  if ranges[1] then
    t:set(map, key, ranges)
  else
    t:remove(map, key)
  end
end

return M
