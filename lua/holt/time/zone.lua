--- Named time zones: reads a file of the system's time zone database (TZif, RFC 8536), and gives the offset from UTC at any time.
--
-- The C library knows one zone for the whole process, and changing `TZ` is unsafe while other threads run. A zone of this module is
-- a pure function: a process may have many, and a simulation repeats.
-- @module holt.time.zone
local days_of = require("holt.time.calendar").days_of
local options = require("holt.util.options")

local M = {}

local DAY, HOUR = 86400, 3600
local FOLDER = "/usr/share/zoneinfo"
local FILE_MAX = 1 << 20 -- bytes; the largest zones have 4 KB
local OFFSET_MAX = 26 * HOUR
local HEADER, HEADER_BYTES = ">c4c1c15I4I4I4I4I4I4", 44

---Seconds by which a zone is ahead of UTC, at a time in seconds since 1970.
---@alias holt.Zone fun(time: integer): integer

--- The rule for times after the last transition: a TZ string of POSIX, such as CET-1CEST,M3.5.0,M10.5.0/3 ----------

---"-3:30" in seconds.
---@param text string
---@return integer|nil
local function seconds_of(text)
  local sign, hours, minutes, seconds = text:match("^([+-]?)(%d%d?%d?):?(%d?%d?):?(%d?%d?)$")
  return sign and (sign == "-" and -1 or 1) * (tonumber(hours) * HOUR + (tonumber(minutes) or 0) * 60 + (tonumber(seconds) or 0))
end

---"M3.5.0/2", "J60" or "59": a function that gives the local time of that change in a year.
---@param text string
---@return (fun(year: integer): integer)|nil
local function change_of(text)
  local date, time = text:match("^([^/]*)/(.*)$")
  local seconds = seconds_of(time or "2")
  local month, week, weekday = (date or text):match("^M(1?%d)%.([1-5])%.([0-6])$")
  local julian, day = (date or text):match("^(J?)(%d%d?%d?)$")
  month, week, weekday, day = tonumber(month), tonumber(week), tonumber(weekday), tonumber(day)
  if seconds and month and month >= 1 and month <= 12 then
    return function(year)
      local first = days_of(year, month, 1)
      local days = first + (weekday - first - 4) % 7 + (week - 1) * 7
      return (days < days_of(year, month + 1, 1) and days or days - 7) * DAY + seconds
    end
  elseif seconds and day and day <= 365 then
    return function(year) -- J counts from 1, and never counts 29 February
      local days = julian == "" and days_of(year, 1, day + 1) or day < 60 and days_of(year, 1, day) or days_of(year, 3, day - 59)
      return days * DAY + seconds
    end
  end
end

---@param text string
---@return holt.Zone|nil
local function rule_of(text)
  text = text:gsub("<[%w+-]*>", "ZZZ")
  local standard_text, rest = text:match("^%a+([%d:+-]+)(.*)$")
  local summer_text, begins_text, ends_text = (rest or ""):match("^%a+([%d:+-]*),([^,]+),([^,]+)$")
  local west = standard_text and seconds_of(standard_text)
  if not west or math.abs(west) > OFFSET_MAX then
    return nil
  elseif rest == "" then
    return function() return -west end
  elseif not summer_text then
    return nil
  end
  local summer_west = summer_text == "" and west - HOUR or seconds_of(summer_text)
  local begins, ends = change_of(begins_text), change_of(ends_text)
  if not (summer_west and begins and ends) or math.abs(summer_west) > OFFSET_MAX then
    return nil
  end
  return function(time) -- the latest change before it decides
    local latest, offset = math.mininteger, -west
    local near = 1970 + time // 31556952
    for year = near - 2, near + 1 do
      local winter, summer = ends(year) + summer_west, begins(year) + west
      if winter <= time and winter >= latest then
        latest, offset = winter, -west
      end
      if summer <= time and summer >= latest then
        latest, offset = summer, -summer_west
      end
    end
    return offset
  end
end

--- The file ----------------------------------------------------------------------------------------------------------

---@class holt.ZoneBlock
---@field version string
---@field transitions integer
---@field types integer
---@field leaps integer
---@field width integer Bytes of a time.
---@field first integer Place of the first byte after the header.
---@field after integer Place of the first byte after the block.

---@param bytes string
---@param at integer
---@param width integer
---@return holt.ZoneBlock|nil
local function block_at(bytes, at, width)
  if #bytes < at + HEADER_BYTES - 1 then
    return nil
  end
  local magic, version, _, universals, standards, leaps, transitions, types, letters, first = HEADER:unpack(bytes, at)
  local after = first + transitions * (width + 1) + types * 6 + letters + leaps * (width + 4) + standards + universals
  if magic == "TZif" and types > 0 and after <= #bytes + 1 then
    return { version = version, transitions = transitions, types = types, leaps = leaps, width = width, first = first, after = after }
  end
end

---The times of the transitions and the offsets from then on; offsets[0] applies before the first.
---@param bytes string
---@param block holt.ZoneBlock
---@return integer[]|nil times
---@return table<integer, integer>? offsets
local function transitions_of(bytes, block)
  local indexes = block.first + block.transitions * block.width
  local times, offsets = {}, {}
  for i = 0, block.transitions do
    local type = i == 0 and 0 or bytes:byte(indexes + i - 1)
    if type >= block.types then
      return nil
    end
    offsets[i] = (">i4"):unpack(bytes, indexes + block.transitions + type * 6)
    if i > 0 then
      times[i] = (">i" .. block.width):unpack(bytes, block.first + (i - 1) * block.width)
    end
    if math.abs(offsets[i]) > OFFSET_MAX or (i > 1 and times[i] <= times[i - 1]) then
      return nil
    end
  end
  return times, offsets
end

---The zone in the bytes of a TZif file; nil and the reason if they are invalid.
---@param bytes string
---@return holt.Zone|nil
---@return string? problem
function M.parse(bytes)
  local first = block_at(bytes, 1, 4)
  local block, footer = first, ""
  if first and first.version ~= "\0" then -- a second block has wide times
    local second = block_at(bytes, first.after, 8)
    block, footer = second, second and bytes:match("^\n([^\n]*)\n", second.after)
  end
  if not block or not footer then
    return nil, "is damaged, or not a time zone file"
  elseif block.leaps > 0 then
    return nil, "counts leap seconds, which the system's clock does not"
  end
  local rule = rule_of(footer)
  local times, offsets = transitions_of(bytes, block)
  if not times or not offsets or (footer ~= "" and not rule) then
    return nil, "is damaged"
  end
  return function(time)
    local low, high = 0, #times
    while low < high do
      local middle = (low + high + 1) // 2
      if times[middle] <= time then
        low = middle
      else
        high = middle - 1
      end
    end
    return rule and low == #times and rule(time) or offsets[low]
  end
end

--- The database ------------------------------------------------------------------------------------------------------

---@param path string
---@return string|nil
local function read(path)
  local file <close> = io.open(path, "rb")
  return file and file:read(FILE_MAX)
end

---@param folder string
---@param name string
---@return string
local function why_unknown(folder, name)
  local list = read(folder .. "/zone.tab")
  if not list and not read(folder .. "/UTC") then
    return ("the time zone '%s' needs a database that is not in %s: install the package tzdata, or set TZDIR"):format(name, folder)
  end
  local names, near = { "utc", "local" }, nil
  for known in (list or ""):gmatch("\n%u%u\t%S+\t(%S+)") do
    names[#names + 1] = known
    near = (known:lower() == name:lower() or known:lower():match("[^/]*$") == name:lower()) and known or near
  end
  near = near or options.nearest(name, names)
  return ("there is no time zone '%s' in %s; %s"):format(name, folder,
    near and ("did you mean %q?"):format(near) or 'a zone is "utc", "local", or a name such as "Europe/Berlin"')
end

---Read a zone of the database in $TZDIR or /usr/share/zoneinfo; nil and a message that says what to do if that fails.
---@param name string "Europe/Berlin"
---@return holt.Zone|nil
---@return string? problem
function M.load(name)
  local folder = (os.getenv("TZDIR") or ""):match(".+") or FOLDER
  local bytes = name:find("^%a[%w_/+-]*$") and read(folder .. "/" .. name)
  if not bytes then
    return nil, why_unknown(folder, name)
  end
  local zone, problem = M.parse(bytes)
  return zone, problem and ("the time zone '%s' cannot be used: %s/%s %s"):format(name, folder, name, problem)
end

---Seconds by which local time is ahead of UTC at a given time, by the system's time zone.
---@param time integer
---@return integer
local function local_offset(time)
  local there, utc = os.date("*t", time), os.date("!*t", time)
  local days = there.year == utc.year and there.yday - utc.yday or there.year - utc.year -- Across New Year they are one day apart.
  return days * DAY + (there.hour - utc.hour) * 3600 + (there.min - utc.min) * 60 + there.sec - utc.sec
end

---@type holt.Zone
function M.utc()
  return 0
end

---The same as `load`, for "utc" and "local" too.
---@param name string
---@return holt.Zone|nil
---@return string? problem
function M.find(name)
  if name == "utc" or name == "UTC" then
    return M.utc
  elseif name == "local" then
    return local_offset
  end
  return M.load(name)
end

local cache = {} ---@type table<string, holt.Zone>

---The same as `find`, but it reads a file only once until `forget`.
---@param name string
---@return holt.Zone|nil
---@return string? problem
function M.cached(name)
  local problem
  if not cache[name] then
    cache[name], problem = M.find(name)
  end
  return cache[name], problem
end

---Have `cached` read the files again. A reload calls this.
function M.forget()
  cache = {}
end

return M
