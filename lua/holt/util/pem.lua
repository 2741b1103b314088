--- Files of PEM as editors save them. OpenSSL skips a block behind a byte-order mark, and cannot read UTF-16, CR as a line end, or
-- blank lines in a block. So every such file is tidied before OpenSSL sees it.
-- @module holt.util.pem
local core = require("holt.core")
local decode = require("holt.util.text").decode

local M = {}

local BLOCK = "%-%-%-%-%-BEGIN [%w ]+%-%-%-%-%-[^\0]-%-%-%-%-%-END "
local KNOWN_MAX = 64 -- files

---@param block string
---@return string
local function without_blank_lines(block)
  block = block:gsub("\n%s*\n", "\n")
  return (block:gsub("\nDEK%-Info:[^\n]*\n", "%0\n")) -- A blank line ends the headers of an encrypted key.
end

---The text with LF as its line end, without byte-order marks, and without blank lines in its blocks. Files that were joined are parted.
---@param text string
---@return string
function M.tidy(text)
  text = text:gsub("\xEF\xBB\xBF", ""):gsub("\r+\n?", "\n")
  text = text:gsub("(%-%-%-%-%-)(%-%-%-%-%-BEGIN )", "%1\n%2")
  return (text:gsub(BLOCK, without_blank_lines))
end

local known, known_count = {}, 0 ---@type table<string, { bytes: string, text?: string }>, integer The last read of each file.

---@param path string
---@return string|nil bytes Nil for a pipe too, which only the library may empty.
local function peek(path)
  local file <close> = io.open(path, "rb")
  if file and file:seek("set") then
    return file:read("a")
  end
  return nil
end

---@param bytes string
---@return string|nil text Nil if OpenSSL reads the bytes as they are, or could not read the tidy text either.
local function mend(bytes)
  local text = M.tidy(decode(bytes, "") or bytes)
  if text == bytes:gsub("\r\n", "\n") or not text:find("-----BEGIN ", 1, true) then
    return nil
  end
  return core.keys_read(text) and text
end

---The text to give to a library in place of a file of PEM that it cannot read.
---@param path? string
---@return string|nil text Nil: give it the file. So an error of the library names a file that cannot be mended.
function M.mended(path)
  local bytes = path and peek(path)
  if not path or not bytes then
    return nil
  end
  if not known[path] or known[path].bytes ~= bytes then
    if known_count >= KNOWN_MAX then
      known, known_count = {}, 0
    end
    known[path], known_count = { bytes = bytes, text = mend(bytes) }, known_count + 1
  end
  return known[path].text
end

---Mended files in memory, for a library that takes only paths. They last until this is closed.
---@class holt.PemCopies
---@field package files file*[]
local Copies = {}
Copies.__index = Copies

---@param path? string
---@return string|nil path That of a copy if the file needs one.
function Copies:path_of(path)
  local text = M.mended(path)
  if not text then
    return path
  end
  local file, its_path = core.memory_file(text)
  table.insert(self.files, file)
  return file and its_path or path
end

function Copies:__close()
  for _, file in ipairs(self.files) do
    file:close()
  end
end

---@return holt.PemCopies
function M.copies()
  return setmetatable({ files = {} }, Copies)
end

return M
