--- The clock of the database, which dates the rows. A constant offset from the cluster's time does no harm. But if the offset changes while
-- a row waits for the relay, the row's age is wrong by that much.
-- @module holt.outbox.db_clock
local M = {}

local TOLERANCE = 3 -- seconds; as for the clock of a node

---What one statement has shown. All times are those of the cluster.
---@class holt.outbox.DbClock
---@field at number When the statement was sent.
---@field offset number The database's clock was ahead by at most this,
---@field duration number and by at least this much less.
---@field change? { after: number, before: number, former_offset: number } The last change of the offset.

---Give a new reading the last change, which may be one since the former reading.
---@param reading holt.outbox.DbClock
---@param former? holt.outbox.DbClock
---@return number|nil seconds By which the offset has changed since.
function M.follow(reading, former)
  if not former then
    return nil
  end
  local moved = reading.offset - former.offset
  if moved - reading.duration <= TOLERANCE and -moved - former.duration <= TOLERANCE then
    reading.change = former.change
    return nil
  end
  reading.change = { after = former.at, before = reading.at + reading.duration, former_offset = former.offset }
  return moved
end

---Whether the database's clock has yet to reach this date.
---@param reading holt.outbox.DbClock
---@param created number By the database's clock.
---@param now number
---@return boolean
function M.is_in_future(reading, created, now)
  return created - reading.offset > now + TOLERANCE
end

---The time of a row that has its date from before the last change. The present clock gives no date before that change, or in the future.
---@param reading holt.outbox.DbClock
---@param created number By the database's clock.
---@param now number
---@return number|nil time Nil if the present clock can have given this date, or the former one cannot.
function M.time_before_change(reading, created, now)
  local change = reading.change
  if not change or created - change.former_offset > change.before then
    return nil
  end
  local is_too_early = created - reading.offset + reading.duration < change.after
  if is_too_early or M.is_in_future(reading, created, now) then
    return created - change.former_offset
  end
end

return M
