--- Computes due times from the five fields of cron, or from an interval in seconds. Pure: it reads no clock.
--
-- Changes of daylight saving time, for a schedule in local time with given hours: a time that the clock skips is moved
-- by the length of the jump (02:30 runs at 03:30); a time that occurs twice counts the first time. With `*` as hour the schedule
-- follows elapsed time: nothing is moved, and an hour that occurs twice has its runs twice.
-- @module holt.schedule.cron
local lists = require("holt.util.lists")

local M = {}

local DAY = 86400
local YEARS = 41 -- enough for every date to fall on every weekday

local MONTHS = { jan = 1, feb = 2, mar = 3, apr = 4, may = 5, jun = 6, jul = 7, aug = 8, sep = 9, oct = 10, nov = 11, dec = 12 }
local WEEKDAYS = { sun = 0, mon = 1, tue = 2, wed = 3, thu = 4, fri = 5, sat = 6 }

local FIELDS = {
  { name = "minute", min = 0, max = 59, cycle = 60, names = {} },
  { name = "hour", min = 0, max = 23, cycle = 24, names = {} },
  { name = "day of the month", min = 1, max = 31, cycle = 31, names = {} },
  { name = "month", min = 1, max = 12, cycle = 12, names = MONTHS },
  { name = "day of the week", min = 0, max = 7, cycle = 7, names = WEEKDAYS },
}
local DAY_OF_MONTH, DAY_OF_WEEK = FIELDS[3], FIELDS[5]

local ALIASES = {
  ["@yearly"] = "0 0 1 1 *",
  ["@annually"] = "0 0 1 1 *",
  ["@monthly"] = "0 0 1 * *",
  ["@weekly"] = "0 0 * * 0",
  ["@daily"] = "0 0 * * *",
  ["@midnight"] = "0 0 * * *",
  ["@hourly"] = "0 * * * *",
}

---@class holt.Due
---@field interval? integer Seconds between due times, counted from 1970; then there are no other fields.
---@field sets? table<integer, boolean>[] For each field, the values that it allows.
---@field is_any_day? boolean Day of the month or of the week begins with `*`: both must match, else one is enough.
---@field is_each_hour? boolean
---@field text? string The five fields in lower case, with one space between them.
---@field warnings? string[] What is valid but probably not meant.

--- Reading -----------------------------------------------------------------------------------------------------------

local function number_of(field, text)
  local number = field.names[text:lower()] or (text:find("^%d%d?$") and math.tointeger(tonumber(text)))
  if not number or number < field.min or number > field.max then
    return nil, ("the %s may be %d to %d, not '%s'"):format(field.name, field.min, field.max, text)
  end
  return number
end

-- L, L-3 (days before the last of the month), 5L or friL (the last such weekday): the set has them under negative numbers.
local function read_last(field, part, set)
  if field == DAY_OF_MONTH then
    local before = part:upper() == "L" and 0 or tonumber(part:match("^[Ll]%-(%d%d?)$"))
    if not before or before > 30 then
      return ("the last day of the month is L, and the days before it are L-1 to L-30, not '%s'"):format(part)
    end
    set[-1 - before] = true
    return
  end
  local weekday = number_of(field, part:sub(1, -2))
  if not weekday then
    return ("the last Friday of the month is 5L or friL, not '%s'"):format(part)
  end
  set[-1 - weekday % 7] = true
end

-- One item of a list: *, 5, 1-5, 22-2, */15, 10-40/10.
local function read_part(field, part, set, warnings)
  if (field == DAY_OF_MONTH and part:find("^[Ll]")) or (field == DAY_OF_WEEK and part:find("[Ll]$")) then
    return read_last(field, part, set)
  end
  local range, digits = part:match("^([^/]+)/(%d+)$")
  range = range or part
  local step = digits and (math.tointeger(tonumber(digits)) or math.maxinteger) or 1
  if step < 1 then
    return "a step is at least 1, not '" .. part .. "'"
  end
  local first, last, room = field.min, field.max, field.cycle
  if range ~= "*" then
    local from, to = range:match("^([^-]+)-([^-]+)$")
    local problem
    first, problem = number_of(field, from or range)
    if not first then
      return problem
    end
    last = digits and field.max or first
    if to then
      last, problem = number_of(field, to)
      if not last then
        return problem
      end
      last = last < first and last + field.cycle or last
      room = last - first + 1
    end
  end
  if step > room then
    local text = "the step in the %s '%s' exceeds its range, so only the value %d matches; for a longer period use the option interval"
    warnings[#warnings + 1] = text:format(field.name, part, first)
  end
  for value = first, last, step do
    set[(value - field.min) % field.cycle + field.min] = true
  end
end

---Parse a cron expression; nil and the message if it is invalid.
---@param text string
---@return holt.Due|nil
---@return string? problem
function M.parse(text)
  local fields = lists.matches(ALIASES[text:lower()] or text, "%S+")
  if text:find("^%s*@") and #fields == 1 then
    return nil, ("there is no '%s'; there are @hourly, @daily, @weekly, @monthly and @yearly"):format(text)
  elseif #fields ~= 5 then
    return nil, ("'%s' has %d fields, not 5: minute, hour, day of the month, month, day of the week"):format(text, #fields)
  end
  local due = { sets = {}, text = table.concat(fields, " "):lower(), warnings = {} }
  for i, field in ipairs(FIELDS) do
    local set = {}
    if fields[i]:find("^,") or fields[i]:find(",,", 1, true) or fields[i]:find(",$") then
      return nil, ("the %s '%s' has a comma too many"):format(field.name, fields[i])
    end
    for part in fields[i]:gmatch("[^,]+") do
      local problem = read_part(field, part, set, due.warnings)
      if problem then
        return nil, problem
      end
    end
    due.sets[i] = set
  end
  due.is_any_day = fields[3]:sub(1, 1) == "*" or fields[5]:sub(1, 1) == "*"
  due.is_each_hour = true
  for hour = 0, 23 do
    due.is_each_hour = due.is_each_hour and due.sets[2][hour] or false
  end
  return due
end

--- Days --------------------------------------------------------------------------------------------------------------

---@param days integer Since 1970.
---@return osdate
local function date_of(days)
  -- In a time zone that counts leap seconds, os.date would place midnight on the day before. So this asks for noon.
  return os.date("!*t", days * DAY + DAY // 2) --[[@as osdate]]
end

local function is_day(due, days, day)
  local later = date_of(days + 32 - day).day -- a day early in the next month
  local left, weekday = 32 - later - day, (days + 4) % 7
  local by_month = due.sets[3][day] or due.sets[3][-1 - left]
  local by_week = due.sets[5][weekday] or (left < 7 and due.sets[5][-1 - weekday])
  if due.is_any_day then
    return by_month and by_week
  end
  return by_month or by_week
end

--- Times -------------------------------------------------------------------------------------------------------------

-- The first due minute after `after` on the day that begins at `midnight`.
local function in_plain_day(due, midnight, after)
  for hour = math.max(0, (after - midnight) // 3600), 23 do
    if due.sets[2][hour] then
      for minute = 0, 59 do
        local time = midnight + hour * 3600 + minute * 60
        if due.sets[1][minute] and time > after then
          return time
        end
      end
    end
  end
end

-- The same for a day near a clock change, from the offset `before` to `behind` (seconds east of UTC).
local function in_changed_day(due, days, after, before, behind, offset_of)
  local found
  local function offer(time)
    if time > after and (not found or time < found) then
      found = time
    end
  end
  for hour = 0, 23 do
    for minute = 0, due.sets[2][hour] and 59 or -1 do
      if due.sets[1][minute] then
        local clock = days * DAY + hour * 3600 + minute * 60
        local first, second = clock - math.max(before, behind), clock - math.min(before, behind)
        local is_first = clock - first == offset_of(first)
        local is_second = clock - second == offset_of(second)
        if is_first then
          offer(first)
        end
        if is_second and (due.is_each_hour or not is_first) then
          offer(second)
        elseif not is_first and not is_second and not due.is_each_hour then
          offer(clock - before)
        end
      end
    end
  end
  return found
end

local function zero()
  return 0
end

---The next due time after `after`, in seconds since 1970; nil: never.
---@param due holt.Due
---@param after number
---@param offset_of? fun(time: integer): integer Seconds east of UTC; default: UTC.
---@return integer|nil
function M.next(due, after, offset_of)
  after = math.floor(after)
  if due.interval then
    return (after // due.interval + 1) * due.interval
  end
  offset_of = offset_of or zero
  -- A clock change at midnight puts times of one day among those of the next: so the day before counts, and the day after a change.
  local days = (after + offset_of(after)) // DAY - 1
  local last, first = days + YEARS * 366, nil
  while days <= last do
    local date = date_of(days)
    if not due.sets[4][date.month] then
      days = days + math.max(1, 28 - date.day) -- into the next month, or near to it
    else
      if is_day(due, days, date.day) then
        local before, behind = offset_of((days - 1) * DAY), offset_of((days + 2) * DAY)
        local found
        if before == behind then
          found = in_plain_day(due, days * DAY - before, after)
        else
          found = in_changed_day(due, days, after, before, behind, offset_of)
        end
        if found and (not first or found < first) then
          first, last = found, math.min(last, before == behind and days or days + 1)
        end
      end
      days = days + 1
    end
  end
  return first
end

---The newest due times after `since` and up to `now`, at most `most`, in order; and whether there were more.
---@param due holt.Due
---@param since number
---@param now number
---@param most integer
---@param offset_of? fun(time: integer): integer
---@return integer[]
---@return boolean has_more
function M.past(due, since, now, most, offset_of)
  local span = due.interval or 60
  while true do
    local from, list = math.max(since, now - span), {}
    local time = M.next(due, from, offset_of)
    while time and time <= now do
      list[#list + 1] = time
      time = M.next(due, time, offset_of)
    end
    if #list > most then
      return table.move(list, #list - most + 1, #list, 1, {}), true
    elseif from == since then
      return list, false
    end
    span = span * 2
  end
end

return M
