--- Whole numbers in JSON text with more digits than a Lua number can hold: 12345678901234567890. Decoding would silently round
-- them. Pure.
-- @module holt.util.wide
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

local LONG = 19 -- numbers with that many digits may not fit into 64 bits
local FLOAT_DIGITS = 17 -- So many significant digits identify any float.
local SHOWN_DIGITS = 40 -- A message cuts a longer number.
local NEAR_LIMIT = "9" .. ("%d"):rep(LONG - 1)

-- Whether this is a whole number, and decoding it gives a float with another value.
local function is_lossy(digits)
  local number = digits:find("^-?%d+$") and tonumber(digits)
  return math.type(number or 0) == "float" and ("%.0f"):format(number) ~= digits
end

---The same for PostgreSQL's `numeric`, which has no exponent. It writes the float 1e23 as its short form and zeros, which loses nothing.
---A whole number may end in ".00".
---@param text string
---@return boolean
function M.is_lossy_numeric(text)
  local digits = text:gsub("%.0+$", "")
  if not is_lossy(digits) then
    return false
  end
  local number, significant = tonumber(digits), digits:match("^-?(%d*[1-9])")
  if #significant > FLOAT_DIGITS or math.abs(number) == math.huge then
    return true
  end
  local nearest = ("%." .. #significant - 1 .. "e"):format(number)
  -- At a power of two, the nearest form of this length may belong to the float below.
  return tonumber(nearest) == number and nearest:match("^[^e]*"):gsub("%D", "") ~= significant
end

---Whether this is a whole number that no integer of Lua can hold, even if a float happens to be exact.
---@param text string
---@return boolean
function M.exceeds_integer(text)
  if text:find("^-?%d+$") then
    return math.type(tonumber(text)) == "float"
  end
  return M.is_lossy_numeric(text)
end

-- A quick test that spares most texts the search, also those with times in nanoseconds: 19 digits fit unless they begin with 9.
---@param text string
---@return boolean
local function may_have_wide(text)
  if not core.has_digits(text, LONG) then
    return false
  end
  return core.has_digits(text, LONG + 1) or text:find(NEAR_LIMIT) ~= nil
end

-- The position of the next such number after `at`.
local function find(text, at, is_meant)
  is_meant = is_meant or is_lossy
  local from, to = core.next_long_number(text, at, LONG)
  while from and not is_meant(text:sub(from, to)) do
    from, to = core.next_long_number(text, to + 1, LONG)
  end
  return from, to
end

---The text with these numbers as strings, which fields of a schema accept.
---@param text string
---@param is_meant? fun(number: string): boolean Replaces the test of a long number.
---@return string
function M.quote(text, is_meant)
  if not may_have_wide(text) then
    return text
  end
  local parts, at = {}, 1
  local from, to = find(text, at, is_meant)
  while from do
    parts[#parts + 1] = text:sub(at, from - 1) .. '"' .. text:sub(from, to) .. '"'
    at = to + 1
    from, to = find(text, at, is_meant)
  end
  return table.concat(parts) .. text:sub(at)
end

---An error that names the first such number; nil if there is none.
---@param text string
---@param is_meant? fun(number: string): boolean Replaces the test of a long number.
---@return holt.Error|nil err codec
function M.problem(text, is_meant)
  if not may_have_wide(text) then
    return nil
  end
  local from, to = find(text, 1, is_meant)
  if not from then
    return nil
  end
  local digits = text:sub(from, to)
  return errors.new("codec", ('%s has more digits than a number keeps; write it as a text: "%s"'):format(digits, digits))
end

---A sentence that names the first whole number that decoding would round; nil if there is none. The digits that JavaScript and
---PostgreSQL write for a large float pass.
---@param text string
---@return string|nil
function M.first_rounded(text)
  if not may_have_wide(text) then
    return nil
  end
  local from, to = find(text, 1, M.is_lossy_numeric)
  if not from then
    return nil
  end
  local digits = text:sub(from, to)
  if #digits > SHOWN_DIGITS then
    digits = digits:sub(1, SHOWN_DIGITS) .. "…"
  end
  return digits .. " has more digits than a number keeps"
end

---How a script reads a text with such a number.
---@param source string The Lua expression of the text.
---@return string
function M.advice(source)
  return ('use holt.json.decode(%s, { wide = "text" }) to keep the digits, or "float" to round them'):format(source)
end

return M
