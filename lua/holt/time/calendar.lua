--- Dates of the Gregorian calendar, and the clocks of a zone. Pure.
-- @module holt.time.calendar
local M = {}

local DAY = 86400

---Days from 1970-01-01 to a date. Years begin in March here, so leap days come last; the month may be any integer.
---@param year integer
---@param month integer
---@param day integer
---@return integer
function M.days_of(year, month, day)
  year, month = year + (month - 3) // 12, (month - 3) % 12
  return year * 365 + year // 4 - year // 100 + year // 400 + (153 * month + 2) // 5 + day - 719469
end

---@param year integer
---@param month integer
---@param day integer
---@return boolean
function M.has_day(year, month, day)
  if month < 1 or month > 12 then
    return false
  end
  return day >= 1 and M.days_of(year, month, day) < M.days_of(year, month + 1, 1)
end

---The same time of day, so many months later. A day that the month lacks becomes its last day.
---@param clock integer Seconds since 1970 by the clocks of any zone.
---@param months integer
---@return integer clock
function M.add_months(clock, months)
  local date = os.date("!*t", clock) --[[@as { year: integer, month: integer, day: integer }]]
  local month = date.month + months
  local last_day = M.days_of(date.year, month + 1, 1) - 1
  return math.min(M.days_of(date.year, month, date.day), last_day) * DAY + clock % DAY
end

---When the clocks of a zone show `clock`. If they show it twice, the first time; if they skip it, as much later as they have skipped.
---@param clock integer
---@param offset_of holt.Zone
---@return integer time
function M.time_of(clock, offset_of)
  local before, after = offset_of(clock - DAY), offset_of(clock + DAY)
  if offset_of(clock - before) ~= before and offset_of(clock - after) == after then
    return clock - after
  end
  return clock - before
end

return M
