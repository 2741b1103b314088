--- Reads the input of holt journal and holt import as lines of JSON. It also accepts an array, and
-- objects that are spread over lines.
--
-- - Lines are the usual case. The input is split at line ends, so that a broken line does not affect the others.
-- - Text that begins with [, or with { alone on its line, is split by its brackets: each item of an array counts as a line.
local errors = require("holt.errors")
local lines = require("holt.cli.journal.lines")
local text = require("holt.util.text")

local M = {}

local PIECE = 64 * 1024
local QUOTE, BACKSLASH, OPEN, LIST, LIST_END = ('"\\{[]'):byte(1, -1)

local function count_lines(piece)
  return select(2, piece:gsub("\n", ""))
end

--- By brackets ---------------------------------------------------------------------------------------------------------------

---@class holt.Cutter
---@field private buffer string Begins with the item that is being read.
---@field private at integer The position in the buffer.
---@field private line integer The line that the buffer begins in.
---@field private longest number Bytes of an item.
---@field private is_long boolean The item exceeds the limit: the part that was read is dropped.
local Cutter = {}
Cutter.__index = Cutter

-- Drop the text before `at`.
function Cutter:drop()
  self.line = self.line + count_lines(self.buffer:sub(1, self.at - 1))
  self.buffer, self.at = self.buffer:sub(self.at), 1
end

-- Go to the next character of this kind; nil at the end of the input.
function Cutter:seek(pattern)
  while true do
    local found = self.buffer:find(pattern, self.at)
    if found then
      self.at = found + 1
      return self.buffer:byte(found)
    end
    self.at = #self.buffer + 1
    if #self.buffer > self.longest then
      self.is_long = true
      self:drop()
    end
    local piece = self.read()
    if not piece then
      return nil
    end
    self.buffer = self.buffer .. piece
  end
end

function Cutter:skip_string()
  while true do
    local byte = self:seek('["\\]')
    if byte ~= BACKSLASH then
      return
    end
    self:seek(".") -- skip the escaped character
  end
end

-- To the end of the value whose first character was read.
function Cutter:skip_value(first)
  if first == QUOTE then
    return self:skip_string()
  elseif first ~= OPEN then -- not a message: the caller reports that
    self.at = self:seek("[%s,%]]") and self.at - 1 or self.at
    return
  end
  local depth = 1
  while depth > 0 do
    local byte = self:seek('["%[%]{}]')
    if not byte then
      return
    elseif byte == QUOTE then
      self:skip_string()
    else
      depth = depth + ((byte == OPEN or byte == LIST) and 1 or -1)
    end
  end
end

-- The next item: its line, its text (false: too long), and no bytes, since reading cannot begin again in the middle.
function Cutter:next()
  while true do
    local byte = self:seek("[^%s,]")
    if not byte then
      break
    elseif byte == LIST or byte == LIST_END then -- brackets around the items
      self.level = self.level + (byte == LIST and 1 or -1)
    else
      self.at = self.at - 1
      self:drop()
      self.at, self.is_long = 2, false
      local line = self.line
      self:skip_value(byte)
      local item = not self.is_long and self.buffer:sub(1, self.at - 1)
      self:drop()
      return line, item, 0
    end
  end
  if self.level > 0 then
    self:drop()
    error(errors.new("codec", ("the array that begins in line 1 has no end: the input is cut off in line %d"):format(self.line)), 0)
  end
end

local function cut(read, longest)
  local cutter = setmetatable({ read = read, longest = longest, buffer = "", at = 1, line = 1, level = 0, is_long = false }, Cutter)
  return function()
    return cutter:next()
  end
end

--- The beginning -------------------------------------------------------------------------------------------------------------

-- The whole input: first `piece`, which was read already, then the rest.
local function again(piece, read)
  return function()
    local first = piece
    piece = nil
    return first or read()
  end
end

-- Read enough to recognise the format.
local function read_first(read)
  local first = ""
  while #first < 4 or (text.is_blank(first) and #first < 65536) do
    local piece = read()
    if not piece then
      break
    end
    first = first .. piece
  end
  return first
end

---A function that returns a file in pieces, then nil. It raises error tables.
---@param file file*
---@param path string
---@return fun(): string|nil
function M.pieces(file, path)
  return function()
    local piece, why = file:read(PIECE)
    return why and error(errors.new("io", ("cannot read %s: %s"):format(path, why)), 0) or piece
  end
end

---The lines of an input that `read` returns in pieces, then nil: each with its number, its text (false: too long) and its length
---in bytes, or 0 if reading cannot resume in the middle of the input. It raises error tables.
---@param read fun(): string|nil
---@param longest? number Bytes of a line; lines.LONGEST by default.
---@return fun(): integer|nil, string|false|nil, integer|nil
function M.lines(read, longest)
  local first = read_first(read)
  local plain = text.without_mark(first)
  local begin = plain:match("^%s*([^\r\n]*)")
  if begin:find("^%[") or begin:find("^{%s*$") then
    return cut(again(plain, read), longest or lines.LONGEST)
  end
  return lines.split(again(first, read), longest)
end

return M
