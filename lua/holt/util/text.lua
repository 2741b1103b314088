--- Text files are UTF-8, with or without a byte-order mark at their start. All of them are read here, Lua files included.
-- @module holt.util.text
local errors = require("holt.errors")

local M = {}

local MARK = "\xEF\xBB\xBF"

---What a message says after "is", about bytes that `M.first_invalid` refuses.
M.NOT_UTF8 = "not UTF-8 text; convert it with: iconv -f ENCODING -t UTF-8"

---@param bytes string
---@return string
function M.without_mark(bytes)
  if bytes:sub(1, #MARK) == MARK then
    return bytes:sub(#MARK + 1)
  end
  return bytes
end

---The position of the first byte that is not UTF-8 text. A zero byte is not text: ASCII in a wider encoding would otherwise pass.
---@param bytes string
---@return integer|nil
function M.first_invalid(bytes)
  local _, invalid = utf8.len(bytes)
  local zero = bytes:find("\0", 1, true)
  if invalid and zero then
    return math.min(invalid, zero)
  end
  return invalid or zero
end

---The text without its byte-order mark.
---@param bytes string
---@param what string The source, for the message: a path.
---@return string|nil text
---@return holt.Error? err codec: it is not UTF-8
function M.decode(bytes, what)
  local invalid = M.first_invalid(bytes)
  if invalid then
    local _, line_ends = bytes:sub(1, invalid - 1):gsub("\n", "")
    return errors.fail("codec", ("%s: line %d is %s"):format(what, line_ends + 1, M.NOT_UTF8))
  end
  return M.without_mark(bytes)
end

---Prepare the content of a Lua file for `load`: its first line may be `#!…`, and still counts as a line. Output of luac is not
---changed.
---@param bytes string
---@param what string
---@return string|nil source
---@return holt.Error? err See decode.
function M.decode_lua(bytes, what)
  local compiled = bytes:match("^\27Lua.*") or bytes:match("^#[^\n]*\n(\27Lua.*)")
  if compiled then
    return compiled
  end
  local text, err = M.decode(bytes, what)
  if not text then
    return nil, err
  elseif text:find("^\27") then -- Lua would take a terminal's color code for compiled code. After a space it names the character.
    return " " .. text
  end
  return (text:gsub("^#[^\r\n]*", "", 1))
end

local function read(path, decode)
  local file <close>, why = io.open(path, "rb")
  local bytes = file and file:read("a")
  if not bytes then
    return errors.fail("not_found", why or path .. ": it is a folder")
  end
  return decode(bytes, path)
end

---A file of text, decoded.
---@param path string
---@return string|nil text
---@return holt.Error? err not_found, with the path and the reason; codec: see decode.
function M.read(path)
  return read(path, M.decode)
end

---A file of Lua, decoded: see decode_lua.
---@param path string
---@return string|nil source
---@return holt.Error? err not_found, with the path and the reason; codec: see decode.
function M.read_lua(path)
  return read(path, M.decode_lua)
end

---Whether a line is empty: only spaces, perhaps behind the byte-order mark of an empty file.
---@param line string|false False stands for a line that was too long to keep.
---@return boolean
function M.is_blank(line)
  return line and not M.without_mark(line):find("%S")
end

return M
