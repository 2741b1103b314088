--- The relay's copy of the rows that are set aside. A *lane* has the rows that must stay in order: the signals of one run, or the jobs or
-- starts of one key. Its first row waits or has failed, and blocks the others. Pure: the time comes from the caller.
-- @module holt.outbox.lanes
local M = {}

local DELAY_MIN, DELAY_MAX = 0.25, 30 -- seconds between two attempts for the first row of a lane
local AT_ONCE = -math.huge

---@class holt.outbox.Lane
---@field first integer
---@field last integer
---@field due number When its first row is tried again.
---@field delay number
---@field is_moving? boolean A row has left it since that attempt, so the next attempt takes the following rows too.
---@field [integer] holt.outbox.Aside

---@class holt.outbox.Lanes
---@field by_name table<string, holt.outbox.Lane>
---@field by_number table<integer, holt.outbox.Aside>
---@field counts { waiting: integer, failed: integer, blocked: integer }
---@field due number No lane is due before this time.
---@field package list holt.outbox.Lane[] The oldest first. It may have empty lanes.
local Lanes = {}
Lanes.__index = Lanes

---Try the first row of a lane again at once, if there is such a lane.
---@param name string
function Lanes:hurry(name)
  local lane = self.by_name[name]
  if lane then
    lane.due, self.due = AT_ONCE, AT_ONCE
  end
end

---Whether a lane has changed since its last attempt.
---@return boolean
function Lanes:is_hurried()
  return self.due == AT_ONCE
end

---Add a row behind the others of its lane, or replace the row with its number.
---@param row holt.outbox.Aside
function Lanes:set(row)
  local known, counts = self.by_number[row.number], self.counts
  counts[row.state] = counts[row.state] + 1
  if known then
    counts[known.state] = counts[known.state] - 1
    known.state, known.error = row.state, row.error
    return
  end
  local lane = self.by_name[row.lane]
  if not lane then
    lane = { first = 1, last = 0, due = AT_ONCE, delay = DELAY_MIN }
    self.by_name[row.lane], self.list[#self.list + 1] = lane, lane
  end
  lane.last = lane.last + 1
  lane[lane.last], self.by_number[row.number] = row, row
  self:hurry(row.lane)
end

---Remove the first row of a lane.
---@param number integer
function Lanes:remove(number)
  local row = self.by_number[number]
  local lane = self.by_name[row.lane]
  assert(lane[lane.first] == row, "internal error: the row is not the first of its lane")
  lane[lane.first], self.by_number[number] = nil, nil
  lane.first, lane.delay, lane.is_moving = lane.first + 1, DELAY_MIN, true
  self.counts[row.state] = self.counts[row.state] - 1
  if lane.first > lane.last then
    self.by_name[row.lane] = nil
  end
  self:hurry(row.lane)
end

---The numbers of the rows to try again, in their order. Their lanes are then due after a longer delay.
---@param now number
---@param most integer
---@return integer[]
function Lanes:take_due(now, most)
  local numbers, list = {}, {}
  if now < self.due then
    return numbers
  end
  self.due = math.huge
  for _, lane in ipairs(self.list) do
    if lane.first <= lane.last then
      if lane.due <= now and #numbers < most then
        local count = lane.is_moving and most - #numbers or 1
        for place = lane.first, math.min(lane.last, lane.first + count - 1) do
          numbers[#numbers + 1] = lane[place].number
        end
        lane.due, lane.delay, lane.is_moving = now + lane.delay, math.min(2 * lane.delay, DELAY_MAX), nil
      end
      list[#list + 1], self.due = lane, math.min(self.due, lane.due)
    end
  end
  self.list = list
  table.sort(numbers)
  return numbers
end

---The date of the oldest row that waits.
---@return number|nil
function Lanes:waiting_since()
  local oldest = nil ---@type number|nil
  for _, lane in pairs(self.by_name) do
    local row = lane[lane.first]
    if row.state == "waiting" then
      oldest = math.min(oldest or row.dated, row.dated)
    end
  end
  return oldest
end

---@param rows holt.outbox.Aside[] In the order of their numbers.
---@return holt.outbox.Lanes
function M.new(rows)
  local counts = { waiting = 0, failed = 0, blocked = 0 }
  local self = setmetatable({ by_name = {}, by_number = {}, list = {}, due = math.huge, counts = counts }, Lanes)
  for _, row in ipairs(rows) do
    self:set(row)
  end
  return self
end

return M
