--- What a handler returns, as bytes.
-- @module holt.http.response
local json = require("holt.json")
local show = require("holt.util.show")
local syntax = require("holt.http.syntax")

local M = {}

local REASONS = {
  [101] = "Switching Protocols", [200] = "OK", [201] = "Created", [202] = "Accepted", [204] = "No Content", [206] = "Partial Content",
  [301] = "Moved Permanently", [302] = "Found", [303] = "See Other", [304] = "Not Modified", [307] = "Temporary Redirect",
  [308] = "Permanent Redirect", [400] = "Bad Request", [401] = "Unauthorized", [403] = "Forbidden", [404] = "Not Found",
  [405] = "Method Not Allowed", [408] = "Request Timeout", [409] = "Conflict", [410] = "Gone", [412] = "Precondition Failed",
  [413] = "Content Too Large", [414] = "URI Too Long",
  [415] = "Unsupported Media Type", [416] = "Range Not Satisfiable", [422] = "Unprocessable Content", [426] = "Upgrade Required",
  [429] = "Too Many Requests", [431] = "Request Header Fields Too Large", [500] = "Internal Server Error", [501] = "Not Implemented",
  [502] = "Bad Gateway", [503] = "Service Unavailable", [504] = "Gateway Timeout", [505] = "HTTP Version Not Supported",
}
local NO_STATUS = "a handler must return a status from 200 to 599 first, but it returned %s; to send a value, write: return 200, value"
local DAYS = { "Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat" } -- os.date would follow the locale
local MONTHS = { "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec" }
local JSON, TEXT = "Content-Type: application/json\r\n", "Content-Type: text/plain; charset=utf-8\r\n"

---The standard phrase of each status.
M.REASONS = REASONS

---The headers of a 503 whose cause passes by itself.
M.RETRY_SOON = { ["Retry-After"] = "1" }

local second, beginnings = nil, {}

---The status line, and the headers that every response has.
---@param status integer
---@return string
function M.begin(status)
  local now = os.time()
  if now ~= second then
    second, beginnings = now, {}
  end
  if not beginnings[status] then
    local t = os.date("!*t", now)
    beginnings[status] = ("HTTP/1.1 %d %s\r\nDate: %s, %02d %s %d %02d:%02d:%02d GMT\r\nX-Content-Type-Options: nosniff\r\n"):format(
      status, REASONS[status] or "", DAYS[t.wday], t.day, MONTHS[t.month], t.year, t.hour, t.min, t.sec)
  end
  return beginnings[status]
end

---A head with the headers for a body of unknown length, whose pieces a proxy should pass on as they come.
---@param head string
---@param is_chunked boolean False for HTTP/1.0, where the end of the connection ends the body.
---@return string
function M.open_ended(head, is_chunked)
  return head .. (head:lower():find("\nx-accel-buffering:", 1, true) and "" or "X-Accel-Buffering: no\r\n")
    .. (is_chunked and "Transfer-Encoding: chunked\r\n" or "")
end

---@param piece string The empty piece ends the body.
---@return string
function M.chunk(piece)
  return ("%x\r\n"):format(#piece) .. piece .. "\r\n"
end

---What a handler returns to refuse a request.
---@param status integer
---@param message string
---@param headers? table
---@return integer, table, table?
function M.refusal(status, message, headers)
  return status, { error = show.utf8(message) }, headers
end

local function own_headers(headers, content_type, body)
  if type(headers) ~= "table" then
    error("the headers of a response must be a table, got " .. type(headers), 0)
  end
  local lines, given = syntax.encode_headers(headers)
  if not lines then
    error(given, 0)
  elseif given["transfer-encoding"] or given.connection then
    error("the server sets the headers Transfer-Encoding and Connection; leave them out", 0)
  end
  local length = given["content-length"] and math.tointeger(tonumber(given["content-length"]:match("^%d+$") or ""))
  if given["content-length"] and (not length or type(body) == "string" and length ~= #body) then
    error("the header Content-Length does not match the body; leave it out", 0)
  end
  lines[#lines + 1] = given["content-type"] and "" or content_type
  return table.concat(lines, "\r\n"), length
end

---The head of an answer with the status 200 and JSON text.
---@param text string
---@param etag? integer
---@return string head Without its last, empty line.
function M.json_head(text, etag)
  local etag_line = etag and 'ETag: "' .. etag .. '"\r\n' or ""
  return M.begin(200) .. JSON .. etag_line .. "Content-Length: " .. #text .. "\r\n"
end

---Raises for what cannot be sent.
---@param status integer
---@param body any
---@param headers? table
---@return string head Without its last, empty line.
---@return string|{ read: fun(): string|nil, close?: fun() } body
---@return integer? length Of a streamed body, if the headers tell it.
function M.encode(status, body, headers)
  if math.type(status) ~= "integer" or status < 200 or status > 599 then
    error(NO_STATUS:format(status == json.null and "holt.null" or tostring(status)), 0)
  end
  local class = getmetatable(body)
  if type(class) == "table" and class.__name == "holt.response" then
    body = body.body or body -- Only a response without `body` can be read as a stream.
  end
  local kind, lines, length = type(body), TEXT, nil
  local has_none = status == 204 or status == 304
  if body == nil or has_none then
    body, lines = "", ""
  elseif kind == "function" then
    local read = body
    body = { read = function() return read() end }
  elseif kind ~= "string" and (kind ~= "table" or type(body.read) ~= "function") then
    local text, err = json.encode(body)
    body, lines = text or error("cannot encode the body of the response: " .. err.message, 0), JSON
  end
  if headers then
    lines, length = own_headers(headers, lines, body)
  end
  if length or has_none or type(body) ~= "string" then
    return M.begin(status) .. lines, body, length
  end
  return M.begin(status) .. lines .. "Content-Length: " .. #body .. "\r\n", body
end

return M
