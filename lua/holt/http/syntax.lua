--- The small grammars of HTTP: percent-encoding, queries, forms, header lines.
-- @module holt.http.syntax
local core = require("holt.core")
local lists = require("holt.util.lists")
local options = require("holt.util.options")

local M = {}
local null = core.null

M.TOKEN = "^[A-Za-z0-9!#$%%&'*+.^_`|~-]+$"

local FIELDS_MAX = 10000
local DEPTH_MAX = 16
local SCALARS = { string = true, number = true, boolean = true }
local PART_HEAD_MAX = 8192
local TOO_MANY = ("more than %d fields"):format(FIELDS_MAX)

---@param text string|number
---@return string
function M.escape(text)
  if type(text) ~= "string" and type(text) ~= "number" then
    error(("holt.http.escape: expected a string or a number, got %s"):format(type(text)), options.script_level())
  end
  return (string.gsub(text, "[^A-Za-z0-9._~-]", function(byte)
    return ("%%%02X"):format(byte:byte())
  end))
end

M.unescape = require("holt.connector.url").unescape

-- Also one from table.pack.
local function is_list(t)
  local count = 0
  for key, value in pairs(t) do
    count = count + (key == "n" and value == #t and value > 0 and 0 or 1)
    if count > 0 and t[count] == nil then
      return false
    end
  end
  return true
end

local function has_text(value)
  local meta = getmetatable(value)
  return SCALARS[type(value)] or type(meta) == "table" and meta.__tostring ~= nil
end

-- The value of a field as "name=value&…", or nil and what is wrong.
local function encode_field(name, value, depth)
  if value == null or has_text(value) then
    return M.escape(name) .. "=" .. (value == null and "" or M.escape(tostring(value)))
  elseif type(value) ~= "table" then
    return nil, ("the field '%s' is a %s; give a string, a number, a boolean or a table of such values"):format(name, type(value))
  elseif depth > DEPTH_MAX then
    return nil, ("the field '%s' is nested more than %d deep, or contains itself"):format(name:match("^[^[]*"), DEPTH_MAX)
  end
  local parts, is_ordered = {}, depth > 0 and is_list(value)
  for key, item in (is_ordered and ipairs or pairs)(value) do
    local inner = depth == 0 and tostring(key) or is_ordered and has_text(item) and name
      or ("%s[%s]"):format(name, is_ordered and key - 1 or key)
    local text, problem = encode_field(inner, item, depth + 1)
    if not text then
      return nil, problem
    end
    parts[#parts + 1] = text ~= "" and text or nil
  end
  if not is_ordered then
    table.sort(parts)
  end
  return table.concat(parts, "&")
end

---Sorted by name. A list repeats its name; other tables take brackets: `details[order]=7`, `items[0][price]=3`.
---@param fields table<string, any>
---@return string|nil text
---@return string? problem
function M.encode_query(fields)
  return encode_field("", fields, 0)
end

---Percent-encode the bytes outside ASCII behind the host. The host keeps them: its encoding is Punycode.
---@param url string With a scheme.
---@return string
function M.ascii_url(url)
  local site, rest = url:match("^(.-//[^/?#]*)(.*)$")
  return site .. rest:gsub("[\128-\255]+", M.escape)
end

local function add(first, all, name, value)
  first[name], all[name] = first[name] or value, all[name] or {}
  table.insert(all[name], value)
end

---@param text string
---@return table<string, string>|nil first The first value of each name.
---@return table<string, string[]>|string all All values of each name; or what is wrong.
function M.decode_query(text)
  local first, all, count = {}, {}, 0
  for pair in text:gsub("+", " "):gmatch("[^&]+") do
    local name, value = pair:match("^([^=]*)=?(.*)$")
    add(first, all, M.unescape(name), M.unescape(value))
    count = count + 1
    if count > FIELDS_MAX then
      return nil, TOO_MANY
    end
  end
  return first, all
end

-- The quoted string at `from`, and the place behind it. Some clients escape with a backslash; browsers send it as it is, so it
-- escapes only a quote or a backslash, and only if the string then ends where a parameter can end.
local function quoted(value, from)
  local at = value:find('["\\]', from + 1)
  while at and value:sub(at, at) == "\\" do
    at = value:find('["\\]', at + 2)
  end
  if at and (value:find("^[ \t]*;", at + 1) or value:find("^[ \t]*$", at + 1)) then
    return value:sub(from + 1, at - 1):gsub('\\(["\\])', "%1"), at + 1
  end
  return value:match('^"([^"]*)"?()', from)
end

---The parameters of a header such as `form-data; name="a"`, by their names in lower case.
---@param value string
---@return table<string, string>
function M.parameters(value)
  local found, at = {}, 1
  while true do
    local name, from = value:match(";[ \t]*([%w*-]+)=()", at)
    if not name then
      return found
    end
    if value:sub(from, from) == '"' then
      found[name:lower()], at = quoted(value, from)
    else
      found[name:lower()], at = value:match("^([^; \t]*)()", from)
    end
  end
end

---Lines of headers by their names in lower case; repeated ones are joined with commas, those of Set-Cookie with newlines.
---@param text string
---@return table<string, string>
function M.decode_headers(text)
  local first, all = {}, {}
  for line in text:gmatch("[^\r\n]+") do
    local name, value = line:match("^([^: ]+):[ \t]*(.*)$")
    if name then
      add(first, all, name:lower(), value:match("^.*[^ \t]") or "")
    end
  end
  for name, values in pairs(all) do
    first[name] = table.concat(values, name == "set-cookie" and "\n" or ", ")
  end
  return first
end

local has_warned = false

local function values_of(name, given)
  if type(given) ~= "table" then
    return { given }
  elseif lists.first_hole(given) then
    options.warn_of_hole("headers", given)
  elseif not has_warned and not is_list(given) then
    has_warned = true
    core.log("warn", ("the header '%s' is a table with names as keys, which are not sent; give a string or a list of strings"):format(name))
  end
  return given
end

---@param headers table<string, string|number|string[]>
---@return string[]|nil lines "Name: value" each.
---@return table<string, string>|string by_name By names in lower case; or what is wrong.
function M.encode_headers(headers)
  local lines, by_name = {}, {}
  for name, values in pairs(headers) do
    if type(name) ~= "string" or not name:find(M.TOKEN) then
      return nil, ('%q is not a header name; write { ["Content-Type"] = "text/html" }'):format(tostring(name))
    end
    for _, value in ipairs(values_of(name, values)) do
      if type(value) ~= "string" and type(value) ~= "number" or string.find(value, "[\0-\8\10-\31\127]") then
        return nil, ("the header '%s' must be a string without line breaks and control characters"):format(name)
      end
      lines[#lines + 1], by_name[name:lower()] = name .. ": " .. value, tostring(value)
    end
  end
  return lines, by_name
end

-- The name or the filename of a part. Browsers write a quote as %22; other clients add `filename*` (RFC 8187).
local function name_of(parameters, key)
  local extended = (parameters[key .. "*"] or ""):match("^[Uu][Tt][Ff]%-8'[^']*'(.*)$")
  local name = extended and M.unescape(extended)
  return name and not name:find("%c") and name or parameters[key] and (parameters[key]:gsub("%%22", '"'))
end

---Cut a name that would leave a directory to its last segment. Others keep their slashes, as the files of an uploaded directory need.
---@param filename string
---@return string
local function confined(filename)
  if not filename:find("^/") and not ("/" .. filename .. "/"):find("/../", 1, true) then
    return filename
  end
  local last = filename:match("^.*/(.*)$") or filename
  return last == ".." and "" or last
end

---The fields of multipart/form-data, as decode_query gives them; a file is a table.
---@param body string
---@param boundary string|nil
---@return table<string, string|holt.Upload>|nil first
---@return table<string, (string|holt.Upload)[]>|string all
function M.decode_multipart(body, boundary)
  if not boundary or boundary == "" or #boundary > 200 then
    return nil, "its Content-Type names no boundary"
  end
  local first, all, mark = {}, {}, "\r\n--" .. boundary
  local _, at = body:find(mark:sub(3), 1, true)
  for _ = 0, FIELDS_MAX do
    if at and body:sub(at + 1, at + 2) == "--" then
      return first, all
    end
    local head_end = at and body:find("\r\n\r\n", at + 1, true)
    local ends = head_end and head_end - at <= PART_HEAD_MAX and body:find(mark, head_end + 2, true)
    if not ends then
      return nil, "a part is cut short, or its lines do not end with CR LF"
    end
    local headers, content = M.decode_headers(body:sub(at + 1, head_end)), body:sub(head_end + 4, ends - 1)
    local named = M.parameters(headers["content-disposition"] or "")
    local name, filename = name_of(named, "name"), name_of(named, "filename")
    if not name then
      return nil, "a part has no name"
    end
    add(first, all, name, filename and { filename = confined(filename), type = headers["content-type"], body = content } or content)
    at = ends + #mark - 1
  end
  return nil, TOO_MANY
end

return M
