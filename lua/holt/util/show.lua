--- Values as a person reads them: tables with their keys in order, cut where they are large, cycles named. Pure.
-- @module holt.util.show
local M = {}

local DEEPEST = 6
local ITEMS = 40 -- of one table
local ALL_ITEMS = 250 -- of one value
local KEYS_SORTED = 5000 -- of a larger table the first keys are shown as they come
local TEXT, TEXT_INSIDE = 4000, 200 -- bytes of a string; of one within a table

local COLOURS = { string = 32, number = 36, boolean = 36, ["nil"] = 2, other = 35, cut = 2 }

---@class holt.ShowOptions
---@field width? integer Columns: a table that fits is one line. Without it all is one line.
---@field is_coloured? boolean
---@field is_plain? boolean A string alone is shown as it is, whole and without quotes.
---@field is_whole? boolean Long strings, and long or deep tables, are not cut.

local function paint(self, kind, text)
  return self.is_coloured and ("\27[%dm%s\27[0m"):format(COLOURS[kind], text) or text
end

-- Columns that a text takes.
local function width_of(text)
  local plain = text:gsub("\27%[%d*m", "")
  return utf8.len(plain) or #plain
end

---The text with bytes that are no UTF-8 written as \xNN.
---@param text string
---@return string
function M.utf8(text)
  if utf8.len(text) then
    return text
  end
  local parts, at = {}, 1
  while at <= #text do
    local _, bad = utf8.len(text, at)
    parts[#parts + 1] = text:sub(at, (bad or #text + 1) - 1)
    if bad then
      parts[#parts + 1] = ("\\x%02x"):format(text:byte(bad))
    end
    at = (bad or #text) + 1
  end
  return table.concat(parts)
end

local HIDES = 8 -- the attribute that makes text invisible
local TAKES_COLOUR = { [38] = true, [48] = true, [58] = true } -- These attributes are followed by a mode, and by the numbers of a colour.
local COLOUR_NUMBERS = { [2] = 3, [5] = 1 } -- by mode

---The sequence ESC [ attributes m, without the attribute that hides text. It ends before a colour of an unknown mode, because
---terminals disagree on where the next attribute begins.
---@param attributes string
---@return string
local function visible_sequence(attributes)
  local given = {}
  for number in (attributes .. ";"):gmatch("(%d*);") do
    given[#given + 1] = number
  end
  local kept = {}
  local at = 1
  while at <= #given do
    local attribute = tonumber(given[at])
    local last = at
    if TAKES_COLOUR[attribute] then
      local count = COLOUR_NUMBERS[tonumber(given[at + 1] or "")]
      if not count then
        break
      end
      last = at + 1 + count
    end
    if attribute ~= HIDES then
      table.move(given, at, last, #kept + 1, kept)
    end
    at = last + 1
  end
  return kept[1] and ("\27[%sm"):format(table.concat(kept, ";")) or ""
end

---The text with no escape sequences but colours, and none that hides text.
---@param text string
---@param substitute string It stands for the escape character of any other sequence.
---@return string
function M.only_colours(text, substitute)
  return (text:gsub("\27(%[?[%d;]*m?)", function(rest)
    local attributes = rest:match("^%[(.*)m$")
    return attributes and visible_sequence(attributes) or substitute .. rest
  end))
end

---Without what a terminal would obey, but for colours and line breaks. A colour ends with the text.
---@param text string
---@return string
function M.harmless(text)
  text = M.only_colours(M.utf8(text), "\\27"):gsub("[\0-\8\11-\26\28-\31\127]", function(c)
    return ("\\%d"):format(c:byte())
  end)
  text = text:gsub("\xC2([\x80-\x9F])", function(c) -- which some terminals obey, too
    return ("\\u{%x}"):format(c:byte())
  end)
  local last_colour = text:match("^.*\27%[([%d;]*)m")
  if not last_colour or last_colour:find("^0*$") then
    return text
  end
  local body, line_end = text:match("^(.-)(\n?)$")
  return body .. "\27[0m" .. line_end
end

---The text as one line that a terminal only shows: colours, tabs, line breaks and changes of direction are escaped too.
---@param text string
---@return string
function M.line(text)
  local function escaped(character)
    return ("\\u{%x}"):format(utf8.codepoint(character))
  end
  text = M.harmless((text:gsub("[\n\t\27]", { ["\n"] = "\\n", ["\t"] = "\\t", ["\27"] = "\\27" })))
  return (text:gsub("\xE2\x80[\xA8-\xAE]", escaped):gsub("\xE2\x81[\xA6-\xA9]", escaped))
end

---At most so many bytes of the text, and no part of a character.
---@param text string
---@param most integer
---@return string
function M.cut(text, most)
  local least = math.max(0, most - 3)
  while most > least and (text:byte(most + 1) or 0) & 0xC0 == 0x80 do
    most = most - 1
  end
  return text:sub(1, most)
end

local ESCAPES = { ["\n"] = "\\n", ["\r"] = "\\r", ["\t"] = "\\t", ['"'] = '\\"', ["\\"] = "\\\\" }

local function quoted(self, text, most)
  local rest = #text - most
  if rest > 0 then
    text = M.cut(text, most)
  end
  local escaped = text:gsub('[%c"\\]', function(c)
    return ESCAPES[c] or ("\\%03d"):format(c:byte())
  end)
  local shown = paint(self, "string", '"' .. M.harmless(escaped) .. '"')
  return rest > 0 and shown .. paint(self, "cut", ("… %d more bytes"):format(rest)) or shown
end

local function text_of(value)
  local ok, text = pcall(tostring, value)
  return ok and M.harmless(text) or ("a %s whose __tostring raises"):format(type(value))
end

local function function_text(value)
  local about = debug.getinfo(value, "S")
  if about.what == "C" then
    return "function (built in)"
  end
  return ("function (%s:%d)"):format(about.short_src, about.linedefined)
end

local function is_name(key)
  return type(key) == "string" and key:find("^[%a_][%w_]*$") ~= nil
end

local function order(a, b)
  local one, other = type(a), type(b)
  if one ~= other then
    return one == "number" or (other ~= "number" and one == "string")
  elseif one == "number" or one == "string" then
    return a < b
  end
  return text_of(a) < text_of(b)
end

-- The keys behind the list's part, in order, and how many were left out.
local function keys_of(value, length, is_whole)
  local keys, left = {}, 0
  for key in next, value do
    if not (math.type(key) == "integer" and key >= 1 and key <= length) then
      if is_whole or #keys < KEYS_SORTED then
        keys[#keys + 1] = key
      else
        left = left + 1
      end
    end
  end
  if left == 0 then
    table.sort(keys, order)
  end
  return keys, left
end

-- How an object of holt's presents itself; nil for other tables.
local function object_text(value)
  local meta = getmetatable(value)
  if type(meta) ~= "table" then
    return meta ~= nil and text_of(value) or nil
  elseif rawget(meta, "__tostring") then
    return text_of(value)
  elseif require("holt.util.absent_fields").is_message(value) then
    return nil
  end
  local kind, name = rawget(value, "kind"), rawget(value, "name")
  if rawget(meta, "__index") and type(kind) == "string" and type(name) == "string" then
    return ("%s '%s'"):format(M.harmless(kind), M.harmless(name))
  end
end

local any

local function put_item(self, parts, key, value, path, depth, room)
  if self.left <= 0 then
    return false
  end
  self.left = self.left - 1
  local label = ""
  if key ~= nil then
    label = is_name(key) and key or ("[%s]"):format(any(self, key, path, DEEPEST, room, 0))
    path = path .. (is_name(key) and "." .. key or ("[%s]"):format(text_of(key)))
    label = label .. " = "
  end
  parts[#parts + 1] = label .. any(self, value, path, depth, room, width_of(label) + 1)
  return true
end

-- One item a line; of the first `packed`, which have no keys, as many as fit.
local function lines_of(parts, packed, room)
  local lines, used = {}, math.huge
  for i, part in ipairs(parts) do
    local text = part .. (i < #parts and "," or "")
    local width = part:find("\n", 1, true) and math.huge or width_of(text) + 1
    if i <= packed and used + width <= room then
      lines[#lines] = lines[#lines] .. " " .. text
      used = used + width
    else
      lines[#lines + 1] = "  " .. text:gsub("\n", "\n  ")
      used = i <= packed and width + 1 or math.huge
    end
  end
  return lines
end

-- `room`: columns of a line here; `taken`: by what stands before the value.
local function table_text(self, value, path, depth, room, taken)
  if self.seen[value] then
    return paint(self, "cut", ("(%s again)"):format(self.seen[value]))
  elseif next(value) == nil then
    return "{}"
  elseif depth >= DEEPEST and not self.is_whole then
    return paint(self, "cut", "{…}")
  end
  self.seen[value] = path
  local parts, length = {}, rawlen(value)
  local keys, left = keys_of(value, length, self.is_whole)
  local most = self.is_whole and math.maxinteger or ITEMS
  local shown = 0
  for i = 1, math.min(length, most) do
    if not put_item(self, parts, nil, rawget(value, i), ("%s[%d]"):format(path, i), depth + 1, room - 2) then
      break
    end
    shown = shown + 1
  end
  for i = 1, math.min(#keys, most - shown) do
    if not put_item(self, parts, keys[i], rawget(value, keys[i]), path, depth + 1, room - 2) then
      break
    end
    shown = shown + 1
  end
  self.seen[value] = nil
  left = left + length + #keys - shown
  if left > 0 then
    parts[#parts + 1] = paint(self, "cut", ("… %d more"):format(left))
  end
  local line = "{ " .. table.concat(parts, ", ") .. " }"
  if not line:find("\n", 1, true) and width_of(line) + taken <= room then
    return line
  end
  return "{\n" .. table.concat(lines_of(parts, math.min(length, shown), room), "\n") .. "\n}"
end

function any(self, value, path, depth, room, taken)
  local kind = type(value)
  if kind == "string" then
    local most = path == "" and TEXT or TEXT_INSIDE
    return quoted(self, value, self.is_whole and #value or most)
  elseif kind == "function" then
    return paint(self, "other", function_text(value))
  elseif kind == "table" then
    local object = object_text(value)
    return object and paint(self, "other", object) or table_text(self, value, path == "" and "top" or path, depth, room, taken)
  end
  return paint(self, COLOURS[kind] and kind or "other", text_of(value))
end

---@param value any
---@param options? holt.ShowOptions
---@return string
function M.text(value, options)
  options = options or {}
  if options.is_plain and type(value) == "string" then
    return value
  end
  local self = { is_coloured = options.is_coloured, is_whole = options.is_whole, seen = {} }
  self.left = options.is_whole and math.huge or ALL_ITEMS
  return any(self, value, "", 0, options.width or math.huge, 0)
end

---Rows as lines, with each column as wide as its widest cell.
---@param rows string[][]
---@return string[]
function M.aligned(rows)
  local widths, lines = {}, {}
  for _, row in ipairs(rows) do
    for i, cell in ipairs(row) do
      widths[i] = math.max(widths[i] or 0, utf8.len(cell) or #cell)
    end
  end
  for number, row in ipairs(rows) do
    local cells = {}
    for i, cell in ipairs(row) do
      cells[i] = i < #row and cell .. (" "):rep(widths[i] - (utf8.len(cell) or #cell)) or cell
    end
    lines[number] = table.concat(cells, "  "):gsub(" +$", "")
  end
  return lines
end

return M
