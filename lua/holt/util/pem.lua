--- Refuses the files of PEM in which OpenSSL would miss a block. It takes a BEGIN line that has other bytes on it for a comment, and
-- libpq ignores a revocation list that it cannot parse. Either would let a revoked certificate pass without a word.
-- @module holt.util.pem
local core = require("holt.core")
local errors = require("holt.errors")
local texts = require("holt.util.text")

local M = {}

local BEGIN_LINE = "^%-%-%-%-%-BEGIN [^-]+%-%-%-%-%-%s*$"
local COMMENT_LINE = "^#[^\r]*\r?$"
local HIDDEN = "has -----BEGIN beside other characters, so OpenSSL would skip that block; "
  .. "put it on a line of its own, without a byte-order mark, and end the lines with LF or CR LF"
local BLANK = "is blank, so OpenSSL cannot read the block around it; remove that line"

---@param text string
---@return integer|nil number Of the first faulty line.
---@return string? problem
local function find_fault(text)
  local number = 0
  local is_in_block = false
  local previous = ""
  for line in text:gmatch("([^\n]*)\n?") do
    number = number + 1
    local ends_headers = previous:find(":", 1, true) -- An encrypted key has headers, and a blank line after them.
    if line:find(BEGIN_LINE) then
      is_in_block = true
    elseif line:find("-----BEGIN ", 1, true) and not line:find(COMMENT_LINE) then
      return number, HIDDEN
    elseif line:find("-----END ", 1, true) then
      is_in_block = false
    elseif is_in_block and not ends_headers and not line:find("%S") then
      return number, BLANK
    end
    previous = line
  end
  return nil
end

---The text of a file of PEM, without its byte-order mark, so that it can be joined with others.
---@param bytes string
---@param path string For the message.
---@return string|nil text
---@return holt.Error? err codec: it is not UTF-8; invalid
function M.decode(bytes, path)
  local text, err = texts.decode(bytes, path)
  if not text then
    return nil, err
  end
  local number, problem = find_fault(text)
  if number then
    return errors.fail("invalid", ("%s: line %d %s"):format(path, number, problem))
  end
  return text
end

-- A list in DER begins with the byte 0x30. The next byte is 0x80 plus the size of the length field, which no text in UTF-8 has there.
local DER_HEAD = "^\x30([\x81-\x84])"

---As `decode`, for a file of revocation lists. It may also be in DER, and is then converted. `core.keys_read` checks the contents.
---@param bytes string
---@param path string For the message.
---@return string|nil text
---@return holt.Error? err corrupt: the DER is cut; or as for `decode`
function M.decode_lists(bytes, path)
  if not bytes:find(DER_HEAD) then
    return M.decode(bytes, path)
  end
  local blocks = {}
  local at = 1
  while at <= #bytes do
    local width = bytes:match(DER_HEAD, at)
    local is_whole, _, behind = pcall(string.unpack, (">xxs%d"):format(width and width:byte() - 0x80 or 1), bytes, at)
    if not (width and is_whole) then
      return errors.fail("corrupt", ("%s: list %d in DER is cut or garbled; copy the list there again"):format(path, #blocks + 1))
    end
    local lines = core.to_base64(bytes:sub(at, behind - 1)):gsub(("."):rep(64), "%0\n"):gsub("\n$", "")
    blocks[#blocks + 1] = ("-----BEGIN X509 CRL-----\n%s\n-----END X509 CRL-----\n"):format(lines)
    at = behind
  end
  return table.concat(blocks)
end

-- The bytes that have passed, by path. An HTTP client names its bundle of authorities in each request.
local passed = setmetatable({}, { __mode = "v" }) ---@type table<string, { bytes: string }>

---Check files before a library gets their paths. One that cannot be read is left to the library, and so is a pipe, which only the
---library may empty.
---@param ... string|nil Paths.
---@return holt.Error|nil err See `decode`.
function M.problem(...)
  for i = 1, select("#", ...) do
    local path = select(i, ...)
    local file <close> = path and io.open(path, "rb")
    local bytes = file and file:seek("set") and file:read("a")
    local known = passed[path]
    if bytes and not (known and known.bytes == bytes) then
      local _, err = M.decode(bytes, path)
      if err then
        return err
      end
      passed[path] = { bytes = bytes }
    end
  end
  return nil
end

return M
