--- Lines of JSON as holt journal reads and writes them: the same entry is always the same bytes, whatever the payload holds.
--
-- - Keys are in order, so that two exports can be compared.
-- - Bytes that are no UTF-8 text are { "$hex": "00ff" }, wherever they stand, and numbers that JSON lacks { "$number": "nan" }, "inf"
--   or "-inf". A user's table of the same form gets an extra $ in front: { "$$hex": … }; reading removes it.
-- - Nothing of a line that is too long is kept.
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_keys = require("holt.util.json_keys")
local json_reader = require("holt.util.json_reader")
local must = require("holt.util.must")
local term = require("holt.cli.lib.term")
local texts = require("holt.util.text")
local wide = require("holt.util.wide")

local M = {}

---Bytes of a line, at most: an entry of 1 MiB has less, however it is escaped.
M.LONGEST = 8 * 1024 * 1024

local DEEPEST = 100
local KEY_MAX = 255

--- Writing -------------------------------------------------------------------------------------------------------------

local NUMBERS = { nan = 0 / 0, inf = math.huge, ["-inf"] = -math.huge }

-- The only key of a table that represents another value, or has the same form; else nil.
local function mark_of(value, only)
  if type(only) ~= "string" or only:byte() ~= 36 or next(value, only) ~= nil then -- 36 is $
    return nil
  end
  return (only:find("^%$+hex$") or only:find("^%$+number$")) and only or nil
end

local function fail(text)
  error(errors.new("codec", text), 0)
end

local function text_of(text)
  if not text:find('[%c"\\\127-\255]') then
    return '"' .. text .. '"'
  elseif not utf8.len(text) then
    return '{"$hex":"' .. core.to_hex(text) .. '"}'
  end
  return (json.encode(text):gsub("\\.", { ["\\/"] = "/" }))
end

local function key_of(key)
  key = type(key) == "string" and key or tostring(key)
  if not utf8.len(key) then
    fail("a key of a table is not valid UTF-8, so JSON has no form for it")
  end
  return text_of(key)
end

-- Metatables of empty lists: the one of holt.array, and the one of lists that stay lists in MessagePack.
local LISTS = { [core.array_metatable] = true, [core.kept_metatable or core.array_metatable] = true }

-- How many places an array of JSON has for this table; nil: it is an object. As lua-cjson decides it.
local function array_length(value)
  local count, longest = 0, 0
  for key in next, value do
    if math.type(key) ~= "integer" or key < 1 then
      return nil
    end
    count, longest = count + 1, math.max(longest, key)
  end
  if count == 0 then
    return LISTS[getmetatable(value) or false] and 0 or nil
  end
  return (longest <= 10 or longest <= count * 2) and longest or nil
end

local text_of_value

local function text_of_array(value, length, depth)
  local parts = {}
  for i = 1, length do
    parts[i] = text_of_value(value[i], depth)
  end
  return "[" .. table.concat(parts, ",") .. "]"
end

local function text_of_object(value, depth)
  local only = mark_of(value, next(value))
  if only then
    value = { ["$" .. only] = value[only] }
  end
  local names, values = {}, {}
  for key, item in next, value do
    local name = key_of(key)
    if values[name] == nil then
      names[#names + 1] = name
      values[name] = item
    elseif json_keys.is_shadowed(value, tostring(key)) then
      fail(("the key %s occurs as a number and as a string, and JSON can keep only one; read this entry in a script"):format(key))
    end
  end
  table.sort(names)
  for i, name in ipairs(names) do
    names[i] = name .. ":" .. text_of_value(values[name], depth)
  end
  return "{" .. table.concat(names, ",") .. "}"
end

function text_of_value(value, depth)
  local kind = type(value)
  if kind == "string" then
    return text_of(value)
  elseif math.type(value) == "integer" then
    return ("%d"):format(value)
  elseif kind == "number" and (value ~= value or value == math.huge or value == -math.huge) then
    return ('{"$number":"%s"}'):format(value ~= value and "nan" or value > 0 and "inf" or "-inf")
  elseif kind ~= "table" then
    return (must(json.encode(value)))
  elseif depth >= DEEPEST then
    fail("tables are nested more than 100 deep")
  end
  local length = array_length(value)
  if length then
    return text_of_array(value, length, depth + 1)
  end
  return text_of_object(value, depth + 1)
end

---A value as text.
---@param value any
---@return string|nil text
---@return holt.Error? err `codec`
function M.encode(value)
  local ok, text = pcall(text_of_value, value, 0)
  if ok then
    return text
  elseif errors.is(text) then
    return nil, text
  end
  error(text, 0)
end

---A line for an entry: { name, payload }, its key if it has one, and the rest with `has_meta`.
---@param entry holt.Entry
---@param has_meta boolean|nil
---@return string|nil
---@return holt.Error?
function M.of_entry(entry, has_meta)
  local body, err = M.encode(entry.payload)
  if not body then
    return nil, err
  end
  local line = ('{"name":%s,"payload":%s'):format(text_of(entry.name), body)
  if entry.key then
    line = line .. ',"key":' .. text_of(entry.key)
  end
  if has_meta then
    line = ('%s,"hash":"%s","author":"%s","sequence":%d,"holder":"%s","node":%s,"time":%.3f,"position":%d'):format(line, entry.hash,
      entry.author, entry.sequence, entry.holder, text_of(entry.node), entry.time, entry.position)
    line = line .. ',"proven":' .. tostring(entry.proven)
  end
  return line .. "}"
end

--- Reading -------------------------------------------------------------------------------------------------------------

local function from_hex(digits)
  return type(digits) == "string" and core.from_hex(digits) or fail('{"$hex": "..."} takes pairs of hexadecimal digits')
end

local WIDE = 2.0 ^ 63 -- decoding may have rounded numbers of this size, which do not fit into an integer

-- Replace the tables that represent bytes or numbers, in place. `seen` records wide numbers.
local function restore(value, seen)
  if type(value) ~= "table" then
    if type(value) == "number" and (value >= WIDE or value <= -WIDE) then
      seen.is_wide = true
    end
    return value
  end
  local only = next(value)
  if only == nil then
    return LISTS[getmetatable(value) or false] and setmetatable(value, core.kept_metatable or core.array_metatable) or value
  end
  only = mark_of(value, only)
  if only == "$hex" then
    return from_hex(value[only])
  elseif only == "$number" and NUMBERS[value[only]] then
    return NUMBERS[value[only]]
  elseif only and only ~= "$number" then
    return { [only:sub(2)] = restore(value[only], seen) }
  end
  for key, item in next, value do
    if type(item) == "table" or type(item) == "number" then
      value[key] = restore(item, seen)
    end
  end
  return value
end

local FIELDS = { name = true, payload = true, key = true, hash = true, author = true, sequence = true, holder = true, node = true,
  proven = true, time = true, position = true }
local KNOWN_FIELDS = 'a line has only "name", "payload" and "key"'
local BAD_KEY = ("neither a text of 1 to %d bytes nor a whole number"):format(KEY_MAX)
local WARNINGS_MAX = 10

---@class holt.LinePlace
---@field number integer Of the line, for warnings.
---@field is_strict? boolean A bad key or an unknown field refuses the line.
---@field has_dropped_field? boolean The parser sets this if it leaves out a bad key or an unknown field.

local warned, warnings = {}, 0

-- Each warning comes once, with the first line that it applies to.
local function warn(place, text)
  if not warned[text] then
    warned[text] = true
    warnings = warnings + 1
    term.say("line %d: warning: %s", place.number, text)
  end
end

-- An entry cannot be corrected later, so a line is refused if its unknown field could be its payload.
local function check_fields(value, place)
  for field in next, value do
    if not FIELDS[field] then
      if place.is_strict or value.payload == nil then
        fail(("the field %s is unknown; %s"):format(text_of(field), KNOWN_FIELDS))
      end
      place.has_dropped_field = true
      if warnings < WARNINGS_MAX then
        warn(place, ("the field %s is left out, here and in later lines; %s"):format(text_of(field), KNOWN_FIELDS))
      end
    end
  end
end

-- Lines of other programs may have a field of this name that is no key. Their entries are written without one.
local function key_in(value, place)
  local is_read, key = pcall(restore, value.key, {})
  if math.type(key) == "integer" then
    return ("%d"):format(key)
  elseif is_read and type(key) == "string" and #key > 0 and #key <= KEY_MAX then
    return key
  elseif key == nil or key == core.null or not place then
    return nil
  elseif place.is_strict then
    fail('"key" is ' .. BAD_KEY .. "; fix it, or leave it out")
  end
  place.has_dropped_field = true
  warn(place, '"key" is left out, here and in later lines, where it is ' .. BAD_KEY)
  return nil
end

local function parse(line, has_schema, place)
  if texts.first_invalid(line) then
    fail(('this is %s, or write bytes as {"$hex": "00ff"}'):format(texts.NOT_UTF8))
  end
  local value, err = json_reader.decode(line)
  if value == nil then
    fail(json_reader.ending_problem(line) or "not a line of JSON: " .. err.message:gsub("^json: ", ""))
  elseif type(value) ~= "table" then
    fail('expected {"name": "...", "payload": ...}')
  end
  local seen = {}
  local name, payload = restore(value.name, seen), restore(value.payload, seen)
  if type(name) ~= "string" then
    fail('expected {"name": "...", "payload": ...}')
  elseif payload == nil then
    payload = {}
  end
  if seen.is_wide and has_schema then -- its fields accept numbers as text, which keeps every digit
    payload = restore(json_reader.decode(wide.quote(line)).payload, {})
  elseif seen.is_wide then
    err = wide.problem(line)
  end
  if err then
    error(err, 0)
  end
  if place then
    check_fields(value, place)
  end
  return name, payload, key_in(value, place)
end

---The message of a line: name, payload and key; nil and what is wrong with it.
---@param line string|false False: it was too long.
---@param has_schema boolean|nil The payload is a message of a schema.
---@param place? holt.LinePlace Without it, there are no warnings.
---@return string|nil name
---@return any payload
---@return string|nil key
function M.parse(line, has_schema, place)
  if not line then
    local text = "longer than %d MiB, more than any entry can be; a line must end in LF or CR LF"
    return nil, errors.new("too_large", text:format(M.LONGEST // (1024 * 1024)))
  end
  line = texts.without_mark(line) -- Any line may be the first of a file that was appended.
  local ok, name, payload, key = pcall(parse, line, has_schema, place)
  if ok then
    return name, payload, key
  elseif errors.is(name) then
    return nil, name
  end
  error(name, 0)
end

---Lines of what `read` gives piece by piece, nil at its end: each as a number, its text (false: too long) and its bytes
---with the line break.
---@param read fun(): string|nil
---@param longest? number Bytes of a line; M.LONGEST by default.
---@return fun(): integer|nil, string|false|nil, integer|nil
function M.split(read, longest)
  longest = longest or M.LONGEST
  local number, piece, at, is_over = 0, "", 1, false
  return function()
    local line_end = piece and piece:find("\n", at, true)
    if line_end then -- Most lines lie within one piece.
      local line = piece:sub(at, line_end - 1)
      number = number + 1
      at = line_end + 1
      return number, #line <= longest and line, #line + 1
    end
    local parts, size = {}, 0
    while not is_over do
      local stop = piece:find("\n", at, true)
      local part = piece:sub(at, stop and stop - 1 or -1)
      size = size + #part
      if size <= longest then
        parts[#parts + 1] = part
      else
        parts = {}
      end
      if stop then
        number, at = number + 1, stop + 1
        return number, size <= longest and table.concat(parts), size + 1
      end
      piece, at = read(), 1
      is_over = piece == nil
    end
    if size == 0 then
      return nil
    end
    number = number + 1
    return number, size <= longest and table.concat(parts), size
  end
end

return M
