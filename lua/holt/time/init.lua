--- `holt.time`: the wall clock, the calendar, and times as text. A time is seconds since 1970 UTC, without leap seconds.
-- @module holt.time
local arguments = require("holt.util.arguments")
local calendar = require("holt.time.calendar")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local options = require("holt.util.options")
local zone_files = require("holt.time.zone")

local M = {}

local DAY = 86400
local FIRST, END = -62167219200, 253402300800 -- the years 0000 to 9999
local QUOTED_MAX = 40 -- bytes of a text in a message
local INFINITE = { infinity = math.huge, ["-infinity"] = -math.huge }
local MONTHS = { Jan = 1, Feb = 2, Mar = 3, Apr = 4, May = 5, Jun = 6, Jul = 7, Aug = 8, Sep = 9, Oct = 10, Nov = 11, Dec = 12 }
-- Hours ahead of UTC. These names have had one offset only, in all of the tz database; CST, IST, PST and others have had several.
local ZONES = { Z = 0, z = 0, UTC = 0, GMT = 0, CET = 1, CEST = 2, EET = 2, EEST = 3, WAT = 1, CAT = 2, EAT = 3, PKT = 5, WIB = 7, WITA = 8,
  WIT = 9, HKT = 8, JST = 9, AWST = 8, AEST = 10, AEDT = 11, NZDT = 13, ADT = -3, EDT = -4, EST = -5, MDT = -6, AKDT = -8, AKST = -9 }
local FORMAT_RULES = { digits = { "integer", min = 0, max = 6 }, offset = { "integer", min = 60 - DAY, max = DAY - 60 },
  zone = { "string" }, pattern = { "string" } }
local AMOUNT = { "integer", min = -1000000, max = 1000000 }
local ADD_RULES = { years = AMOUNT, months = AMOUNT, days = AMOUNT, zone = { "string" } }

---@return number
function M.now()
  return core.wall()
end

---@param what string The function, for the message.
---@param name string
---@return holt.Zone
local function zone_of(what, name)
  local found, problem = zone_files.cached(name)
  arguments.refuse_if(what, problem and "option 'zone': " .. problem)
  return found --[[@as holt.Zone]]
end

---@param what string
---@param time any
---@param offset integer
local function check_time(what, time, offset)
  if type(time) ~= "number" or not (time + offset >= FIRST and time + offset < END) then -- luacheck: ignore 581
    arguments.refuse(what, "expected seconds since 1970, within the years 0000 to 9999, got %s", math.type(time) and time or type(time))
  end
end

---@param time number
---@param given holt.TimeAddOptions
---@return number
function M.add(time, given)
  local what = "holt.time.add"
  check_time(what, time, 0)
  arguments.expect(what, given, "table", "a time and a table such as { months = 1 }")
  local opts = options.check(what, given, ADD_RULES)
  local offset_of = zone_of(what, opts.zone or "utc")
  local second = math.floor(time)
  local clock = second + offset_of(second)
  local months = math.floor(12 * (opts.years or 0) + (opts.months or 0))
  local later = calendar.add_months(clock, months) + math.floor(opts.days or 0) * DAY
  if later == clock then -- An hour that the clocks show twice must stay the one that it is.
    return time
  end
  return calendar.time_of(later, offset_of) + (time - second)
end

---"+02:00"
---@param offset integer
---@param separator string
---@return string
local function offset_text(offset, separator)
  local minutes = math.abs(offset) // 60
  return ("%s%02d%s%02d"):format(offset < 0 and "-" or "+", minutes // 60, separator, minutes % 60)
end

---`os.date` knows only UTC and the system's zone, so the offset and the zone's name are filled in first.
---@param pattern string
---@param time number
---@param offset integer
---@param zone? string
---@return string
local function by_pattern(pattern, time, offset, zone)
  local filled = pattern:gsub("%%(.)", { z = offset_text(offset, ""), Z = zone or offset_text(offset, ":") })
  local is_valid, text = pcall(os.date, "!." .. filled, math.floor(time) + offset) -- The dot keeps "*t" a text.
  if not is_valid then
    arguments.refuse("holt.time.format", "option 'pattern' takes the conversions of os.date, such as %%Y-%%m-%%d; got '%s'", pattern)
  end
  return tostring(text):sub(2)
end

-- The first digits of a fraction. A float that stands for .123 may lie just below it, so plain truncation would give .122.
---@param time number
---@param digits integer
---@return string
local function fraction_of(time, digits)
  local whole, scale = math.floor(time), 10 ^ digits
  local units = math.floor((time - whole) * scale + 0.5)
  return digits == 0 and "" or (".%0" .. digits .. "d"):format(whole + units / scale > time and units - 1 or units)
end

---@param time? number
---@param given? holt.TimeFormatOptions
---@return string
function M.format(time, given)
  local what = "holt.time.format"
  local opts = options.check(what, given, FORMAT_RULES)
  local offset = math.floor(opts.offset or defaults.time_format.offset)
  if time == nil then
    time = core.wall()
  end
  if opts.zone then
    arguments.refuse_if(what, opts.offset and "give the option 'zone' or 'offset', not both")
    check_time(what, time, 0)
    offset = zone_of(what, opts.zone)(math.floor(time)) // 60 * 60 -- RFC 3339 cannot write the seconds of some offsets before 1972.
  end
  check_time(what, time, offset)
  if offset % 60 ~= 0 then
    arguments.refuse(what, "option 'offset' is in seconds, and must be whole minutes, such as 2 * 3600; it is %d", offset)
  elseif opts.pattern then
    arguments.refuse_if(what, opts.digits and "give the option 'pattern' or 'digits', not both")
    return by_pattern(opts.pattern, time, offset, opts.zone)
  end
  local t = os.date("!*t", math.floor(time) + offset)
  local zone = offset == 0 and "Z" or offset_text(offset, ":")
  return ("%04d-%02d-%02dT%02d:%02d:%02d%s%s"):format(t.year, t.month, t.day, t.hour, t.min, t.sec,
    fraction_of(time, math.floor(opts.digits or defaults.time_format.digits)), zone)
end

-- Seconds ahead of UTC: "Z", "+02:00", and "+0200", "+02", "+05:53:28" and "CET" as strftime and PostgreSQL write them.
---@param zone string
---@return integer|nil
local function offset_of(zone)
  if ZONES[zone] then
    return ZONES[zone] * 3600
  end
  local whole = #zone == 3 and zone .. ":00:00" or #zone <= 6 and zone .. ":00" or zone
  local sign, hours, minutes, seconds = whole:match("^([+-])(%d%d):?([0-5]%d):([0-5]%d)$")
  return sign and tonumber(hours) < 24
    and (sign == "-" and -1 or 1) * (tonumber(hours, 10) * 3600 + tonumber(minutes, 10) * 60 + tonumber(seconds, 10)) or nil
end

-- A time in PostgreSQL's DateStyle German, SQL or Postgres, in the order of ISO 8601. Any other text stays as it is.
---@param text string
---@return string|nil nil: day and month could be either way round.
local function in_iso_order(text)
  local first, mark, second, year, rest = text:match("^(%d%d)([./])(%d%d)%2(%d+) (.*)")
  if mark == "/" and first ~= second and first <= "12" and second <= "12" then
    return nil
  elseif mark then
    local is_day_first = mark == "." or first > "12"
    return ("%s-%s-%s %s"):format(year, is_day_first and second or first, is_day_first and first or second, rest)
  end
  local clock
  first, second, clock, year, rest = text:match("^%u%l%l (%w+) (%w+) ([%d:.]+) (%d+)(.*)")
  local month = MONTHS[first] or MONTHS[second]
  return month and ("%s-%02d-%s %s%s"):format(year, month, MONTHS[first] and second or first, clock, rest) or text
end

---@param given string
---@return number|nil time
---@return string? problem
local function read(given)
  local text = in_iso_order(given)
  if not text then
    return nil, "its day and month could be either way round; set PostgreSQL's DateStyle to ISO"
  end
  local fields = { text:match("^(%d%d%d%d%d?%d?)%-(%d%d)%-(%d%d)[Tt ](%d%d):(%d%d):(%d%d)(.*)") }
  local rest = table.remove(fields)
  if not rest or text:find("^0%d%d%d%d") then
    return nil, "write it as 2030-01-31T12:00:00Z"
  end
  for i, digits in ipairs(fields) do
    fields[i] = tonumber(digits, 10)
  end
  local year, month, day, hour, minute, second = table.unpack(fields)
  if year > 0 and rest:sub(-3) == " BC" then
    year, rest = 1 - year, rest:sub(1, -4)
  end
  local fraction = rest:match("^[.,](%d+)")
  local offset = offset_of(rest:match("^ ?(.*)", fraction and 2 + #fraction or 1))
  if not offset and rest:find(" %u%u%u+$") then
    return nil, "it must end with Z or an offset such as +02:00: this name does not tell the offset; set PostgreSQL's DateStyle to ISO"
  elseif not offset then
    return nil, "it must end with Z or an offset such as +02:00"
  elseif not calendar.has_day(year, month, day) then
    return nil, "there is no such day"
  end
  local time = calendar.days_of(year, month, day) * DAY + hour * 3600 + minute * 60 + second - offset
  if hour > 23 or minute > 59 or second > 60 or (second == 60 and time % DAY ~= 0) then
    return nil, "there is no such time of day"
  end
  return fraction and time + tonumber(fraction:sub(1, 15), 10) / 10 ^ math.min(#fraction, 15) or time
end

---@param text string
---@return number|nil
---@return holt.Error?
function M.parse(text)
  local time, problem = read(arguments.string("holt.time.parse", "text", text))
  if time or INFINITE[text] then
    return time or INFINITE[text]
  end
  local quoted = text:sub(1, QUOTED_MAX):gsub("[^ -~]", "?")
  return errors.fail("codec", ("'%s%s' is not a time: %s"):format(quoted, #text > QUOTED_MAX and "..." or "", problem))
end

options.take_none(M, "holt.time.", "now parse add")

return M
