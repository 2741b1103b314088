--- Reads text in the encodings of editors and shells: UTF-8 with or without a byte-order mark, or UTF-16; a DOS Ctrl-Z at
-- the end is dropped. All text files are read here, Lua files included.
-- @module holt.util.text
local errors = require("holt.errors")

local M = {}

local UTF16 = { ["\xFF\xFE"] = "<I2", ["\xFE\xFF"] = ">I2" }

-- Surrogate pairs of UTF-16.
local HIGH, LOW, BEYOND = 0xD800, 0xDC00, 0x10000
local BATCH = 200 -- characters that are converted at a time

local function from_utf16(bytes, unit)
  if #bytes % 2 ~= 0 then
    return nil
  end
  local parts, codes, count, high = {}, {}, 0, nil
  for at = 3, #bytes, 2 do
    local code = string.unpack(unit, bytes, at)
    local is_low = code >= LOW and code < LOW + 0x400
    if is_low ~= (high ~= nil) then
      return nil
    elseif is_low then
      code, high = BEYOND + (high - HIGH) * 0x400 + code - LOW, nil
    elseif code >= HIGH and code < LOW then
      high = code
    end
    if not high then
      count = count + 1
      codes[count] = code
      if count == BATCH then
        parts[#parts + 1] = utf8.char(table.unpack(codes, 1, count))
        count = 0
      end
    end
  end
  parts[#parts + 1] = utf8.char(table.unpack(codes, 1, count))
  return not high and table.concat(parts) or nil
end

-- The name of an unsupported encoding, or nil: UTF-16 without a mark is recognised by the zero byte beside each letter.
local function unreadable(bytes)
  if bytes:find("^\xFF\xFE\0\0") or bytes:find("^\0\0\xFE\xFF") then
    return "UTF-32"
  elseif bytes:find("^[^\0]\0[^\0]\0") or bytes:find("^\0[^\0]\0[^\0]") then
    return "UTF-16 without a byte-order mark"
  end
  return nil
end

---The text in UTF-8, without a byte-order mark at the start and a Ctrl-Z at the end.
---@param bytes string The whole text, or its beginning when it is known to be UTF-8.
---@param what string The source, for the message: a path.
---@return string|nil text
---@return holt.Error? err codec: an encoding that cannot be read
function M.decode(bytes, what)
  local encoding, text = unreadable(bytes), bytes
  if not encoding and UTF16[bytes:sub(1, 2)] then
    text = from_utf16(bytes, UTF16[bytes:sub(1, 2)])
    encoding = not text and "UTF-16 that is cut short or damaged" or nil
  end
  if encoding then
    return errors.fail("codec", ("%s is text in %s, which cannot be read; save it as UTF-8"):format(what, encoding))
  end
  if text:byte(1) == 0xEF and text:sub(1, 3) == "\xEF\xBB\xBF" then
    text = text:sub(4)
  end
  return text:byte(-1) == 0x1A and text:sub(1, -2) or text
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

---Whether a line is empty: only spaces, or the byte-order mark of an empty file.
---@param line string|false False stands for a line that was too long to keep.
---@return boolean
function M.is_blank(line)
  return line and not line:find("[^%s\xEF\xBB\xBF\x1A]") or false
end

return M
