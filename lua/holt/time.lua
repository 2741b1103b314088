--- `holt.time`: the wall clock, and times as the text of RFC 3339. A time is seconds since 1970 UTC, without leap seconds.
-- @module holt.time
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")

local M = {}

local DAY = 86400
local FIRST, END = -62167219200, 253402300800 -- the years 0000 to 9999
local QUOTED_MAX = 40 -- bytes of a text in a message
local FORMAT_RULES = { digits = { "integer", min = 0, max = 6 }, offset = { "integer", min = 60 - DAY, max = DAY - 60 } }

---@return number
function M.now()
  return core.wall()
end

---Days from 1970-01-01 to a date. Years begin in March here, so leap days come last; the month may be 13.
---@param year integer
---@param month integer
---@param day integer
---@return integer
function M.days_of(year, month, day)
  year, month = year + (month - 3) // 12, (month - 3) % 12
  return year * 365 + year // 4 - year // 100 + year // 400 + (153 * month + 2) // 5 + day - 719469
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
  local offset = math.floor(opts.offset or 0)
  if time == nil then
    time = core.wall()
  end
  if type(time) ~= "number" or not (time + offset >= FIRST and time + offset < END) then -- luacheck: ignore 581
    arguments.refuse(what, "expected seconds since 1970, within the years 0000 to 9999, got %s", math.type(time) and time or type(time))
  elseif offset % 60 ~= 0 then
    arguments.refuse(what, "option 'offset' is in seconds, and must be whole minutes, such as 2 * 3600; it is %d", offset)
  end
  local t, minutes = os.date("!*t", math.floor(time) + offset), math.abs(offset) // 60
  local zone = offset == 0 and "Z" or ("%s%02d:%02d"):format(offset < 0 and "-" or "+", minutes // 60, minutes % 60)
  return ("%04d-%02d-%02dT%02d:%02d:%02d%s%s"):format(t.year, t.month, t.day, t.hour, t.min, t.sec,
    fraction_of(time, math.floor(opts.digits or 3)), zone)
end

-- Seconds ahead of UTC: "Z", "+02:00", and "+0200" and "+02" as strftime and PostgreSQL write them.
---@param zone string
---@return integer|nil
local function offset_of(zone)
  if zone == "Z" or zone == "z" then
    return 0
  end
  local sign, hours, minutes = (#zone == 3 and zone .. "00" or zone):match("^([+-])(%d%d):?([0-5]%d)$")
  return sign and tonumber(hours) < 24 and (sign == "-" and -60 or 60) * (tonumber(hours, 10) * 60 + tonumber(minutes, 10)) or nil
end

---@param text string
---@return number|nil time
---@return string? problem
local function read(text)
  local fields = { text:match("^(%d%d%d%d)%-(%d%d)%-(%d%d)[Tt ](%d%d):(%d%d):(%d%d)") }
  if not fields[1] then
    return nil, "write it as 2030-01-31T12:00:00Z"
  end
  for i, digits in ipairs(fields) do
    fields[i] = tonumber(digits, 10)
  end
  local year, month, day, hour, minute, second = table.unpack(fields)
  local fraction = text:match("^[.,](%d+)", 20)
  local offset = offset_of(text:match("^ ?(.*)", fraction and 21 + #fraction or 20))
  if not offset then
    return nil, "it must end with Z or an offset such as +02:00"
  elseif month < 1 or month > 12 or day < 1 or M.days_of(year, month, day) >= M.days_of(year, month + 1, 1) then
    return nil, "there is no such day"
  end
  local time = M.days_of(year, month, day) * DAY + hour * 3600 + minute * 60 + second - offset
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
  if time then
    return time
  end
  local quoted = text:sub(1, QUOTED_MAX):gsub("[^ -~]", "?")
  return errors.fail("codec", ("'%s%s' is not a time: %s"):format(quoted, #text > QUOTED_MAX and "..." or "", problem))
end

return M
