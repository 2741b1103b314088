--- JSON text to values, by lua-cjson: what `holt.json.decode` and holt's own reads share. It refuses no number for its
-- digits, because one stored value must not stall its reader.
-- @module holt.util.json_reader
local core = require("holt.core")
local errors = require("holt.errors")
local texts = require("holt.util.text")
local wide = require("holt.util.wide")

local M = {}

local parse -- cjson is loaded with the first use: a node that never reads JSON does not pay for it.

---@param depth_max integer Tables within tables.
---@return function|nil parse For `core.json_decode`; nil if lua-cjson is not installed.
function M.parser(depth_max)
  local ok, cjson = pcall(core.json_call, require, "cjson")
  if not ok then
    return nil
  end
  cjson = core.json_call(cjson.new) -- It remembers the locale's decimal point.
  cjson.decode_invalid_numbers(false)
  cjson.decode_max_depth(depth_max)
  return cjson.decode
end

---@param text string
---@param keeps_lists? boolean Mark the empty lists as `holt.json.keep_lists` does.
---@return any value nil on failure; null is holt.null.
---@return holt.Error? err `codec`
function M.decode(text, keeps_lists)
  parse = parse or M.parser(core.constants.limit.depth)
  if not parse then
    return errors.fail("codec", "json: holt.json needs the package lua-cjson: run scripts/setup, or `apt-get install lua-cjson`")
  end
  local value, problem = core.json_decode(parse, texts.without_mark(text), keeps_lists)
  if problem then
    local cause = texts.first_invalid(text) and "; this is " .. texts.NOT_UTF8 or ""
    return errors.fail("codec", "json: " .. tostring(problem) .. cause)
  end
  return value
end

---Like `decode`, but some wide numbers become strings of their digits.
---@param text string
---@param is_meant fun(number: string): boolean A test of `holt.util.wide`.
---@return any value
---@return holt.Error? err `codec`
function M.decode_quoted(text, is_meant)
  local value, err = M.decode(text) -- Quotes could turn a malformed number or key into valid JSON.
  if err then
    return nil, err
  end
  local quoted = wide.quote(text, is_meant)
  if quoted ~= text then
    return M.decode(quoted)
  end
  return value
end

---The reason why a line is not JSON, if it is several objects with a carriage return between them.
---@param line string
---@return string|nil
function M.ending_problem(line)
  return line:find("}[ \t]*\r%s*{") and "the lines end in CR alone; save the file with LF or CR LF line endings"
end

return M
