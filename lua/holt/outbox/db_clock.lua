--- The clock of the database, which dates the rows. A constant offset from the cluster's time does no harm. But if the offset changes while
-- a row waits for the relay, the row's age may be wrong by that much.
--
-- The relay warns, and corrects no age. It cannot tell which of the two clocks has moved, nor which offset the database had at the call.
-- @module holt.outbox.db_clock
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local sql = require("holt.outbox.sql")

local M = {}

local TOLERANCE = 3 -- seconds; as for the clock of a node
local JUMPED = "the database's clock has jumped by %+.0f s against the cluster's time. Signals of the last %.0f s may count as early or "
  .. "late by that much. Run NTP at the database and the members, and check the runs whose w:wait had a deadline in that time"
local IN_FUTURE = "row %d: signal '%s' is dated in the future of the database's clock, so it counts from now, and may be too late for a "
  .. "w:wait. Run NTP on the database's machine, and check run '%s' of workflow '%s'"

---What one statement has shown.
---@class holt.outbox.DbClock
---@field at number When the statement was sent, in the cluster's time.
---@field offset number The database's clock was ahead by at most this,
---@field duration number and by at least this much less.

---Whether the offsets differ by more than the durations of their statements can explain.
---@param former? holt.outbox.DbClock
---@param reading holt.outbox.DbClock
---@return boolean
function M.has_moved(former, reading)
  if not former then
    return false
  end
  local moved = reading.offset - former.offset
  return moved - reading.duration > TOLERANCE or -moved - former.duration > TOLERANCE
end

---Warn of a jump since the last reading. A slow statement could hide a jump, so it does not replace that reading.
---@param relay holt.outbox.Relay
---@param reading holt.outbox.DbClock
function M.note(relay, reading)
  local former = relay.outbox._db_clock
  if former and M.has_moved(former, reading) then
    relay:warn("the database's clock", JUMPED, reading.offset - former.offset, math.max(1, reading.at - former.at))
  elseif former and reading.duration > TOLERANCE then
    return
  end
  relay.outbox._db_clock = reading
end

---Warn of the signals that are dated in the future. The database has given them the age 0. Raises error tables.
---@param relay holt.outbox.Relay
---@param signals holt.outbox.Row[]
function M.warn_of_future(relay, signals)
  local ageless = lists.filter(signals, function(row) return row.written == row.dated end)
  if not ageless[1] then
    return
  end
  for _, found in ipairs(must(relay.db:query(sql.AGES, lists.pluck(ageless, "number")))) do
    if found.age < -TOLERANCE then
      local row = assert(lists.find_by(ageless, "number", found.number))
      relay:warn("the database's clock", IN_FUTURE, row.number, row.signal, row.run, row.target)
    end
  end
end

return M
