--- Makes a failing schedule short (delta debugging: Zeller and Hildebrandt, 2002). Pure.
-- @module holt.test.sim.shrink

local RUNS_MAX = 500
local FEW, NUDGES, NUDGE = 4, 12, 270000
local EARLIEST = { 1000000, 3000000, 10000000 } -- microseconds at which the first fault is tried

local function without(faults, from, count)
  return table.move(faults, from + count, #faults, from, table.move(faults, 1, from - 1, 1, {}))
end

local function moved(faults, by)
  local result = {}
  for i, fault in ipairs(faults) do
    result[i] = setmetatable({ at = fault.at - by }, { __index = fault })
  end
  return result
end

---A result that fails in the same way, and no longer does without any one of its faults.
---@param result holt.test.sim.Result One with a failure.
---@param try fun(faults: holt.test.sim.Fault[]): holt.test.sim.Result
---@return holt.test.sim.Result
return function(result, try)
  local runs = 0
  local function improves(faults)
    runs = runs + 1
    local other = runs <= RUNS_MAX and try(faults)
    if other and other.failure and other.failure.kind == result.failure.kind then
      result = other
      return true
    end
  end
  local function remove_pieces(size)
    local from = 1
    while from <= #result.faults do
      from = from + (improves(without(result.faults, from, size)) and 0 or size)
    end
  end
  -- A fault may matter only by shifting what follows: try the others at slightly later times.
  local function remove_and_nudge()
    for i = 1, #result.faults do
      for nudges = 1, NUDGES do
        if improves(moved(without(result.faults, i, 1), -nudges * NUDGE)) then
          return
        end
      end
    end
  end
  repeat
    local before, size = result, #result.faults
    while size > 0 do
      remove_pieces(size)
      size = size // 2
    end
    if #result.faults > 1 and #result.faults <= FEW then
      remove_and_nudge()
    end
    for _, at in ipairs(EARLIEST) do
      if result.faults[1] and result.faults[1].at > at and improves(moved(result.faults, result.faults[1].at - at)) then
        break
      end
    end
  until result == before
  return result
end
