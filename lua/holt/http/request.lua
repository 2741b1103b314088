--- A request as a handler gets it. What a client got wrong ends the handler with a refusal, which becomes the answer.
-- @module holt.http.request
local core = require("holt.core")
local errors = require("holt.errors")
local json_reader = require("holt.util.json_reader")
local options = require("holt.util.options")
local syntax = require("holt.http.syntax")
local wide = require("holt.util.wide")

local M = {}

local SLASH = ("/"):byte()
local ROUNDED = "request:json: a request got 400 for a whole number that Lua would round; for %s, %s"

local function refuse(status, message)
  error(errors.new("invalid", message, { http_status = status }), 0)
end

---@class holt.HttpRequest
local Request = {}

function Request:json()
  local value, err = json_reader.decode(self.body, true)
  if err then
    local why = err.message:gsub("^json: ", "")
    refuse(400, self.body == "" and "the body is empty; send JSON" or "the body is not JSON: " .. why)
  elseif not core.json_is_exact(self.body) and not self.body:find("^[\xFE\xFF]") then
    refuse(400, "the body is not in UTF-8, which JSON must be")
  end
  local rounded = wide.first_rounded(self.body)
  if rounded then
    local path = self.target:match("^[^?]*") -- After `return request:json()`, the stack has no line of the script.
    options.warn(ROUNDED:format(path, wide.advice("request.body")))
    refuse(400, rounded .. "; send it as a string")
  end
  return value
end

function Request:form()
  local given = self.headers["content-type"] or ""
  local kind = given:lower():match("^[^; ]*")
  local first, all
  if self.method == "GET" or self.method == "HEAD" then
    first, all = syntax.decode_query(self.target:match("%?(.*)") or "")
  elseif kind == "multipart/form-data" then
    first, all = syntax.decode_multipart(self.body, syntax.parameters(given).boundary)
  elseif kind == "application/x-www-form-urlencoded" then
    first, all = syntax.decode_query(self.body)
  else
    refuse(415, "send a form: application/x-www-form-urlencoded, or multipart/form-data")
  end
  return first or refuse(400, "the form cannot be read: " .. all), all
end

local meta = {}

function meta:__index(key)
  if key ~= "query" then
    return Request[key]
  end
  local query, problem = syntax.decode_query(self.target:match("%?(.*)") or "")
  self.query = query or refuse(400, "the query has " .. problem)
  return query
end

---@param target string
---@return string|nil
local function path_of(target)
  return target:match("^/[^?#]*") or target:match("^https?://[^/?#]+([^?#]*)")
end

---Complete what the parser made.
---@param request table
---@param peer string
---@param has_keys_in? fun(method: string, path: string): boolean Such a path may have any bytes.
---@return string|nil path Still percent-encoded; nil: the request is refused.
---@return integer? status
---@return string? why
function M.prepare(request, peer, has_keys_in)
  local headers, target = request.headers, request.target
  local is_plain = target:byte() == SLASH and not core.has_any(target, "?#%.")
  local path = is_plain and target or path_of(target)
  local coding, host = headers["transfer-encoding"], headers.host
  local lacks_host = not host and request.version == "1.1"
  local has_many_hosts = host and core.has_any(host, ",")
  if not path then
    return nil, 400, "the path must begin with /"
  elseif lacks_host or has_many_hosts then
    return nil, 400, "a request has one header Host"
  elseif coding and (coding:lower() ~= "chunked" or request.version == "1.0") then
    return nil, 501, "the only transfer coding here is chunked, with HTTP/1.1"
  elseif (headers["content-encoding"] or "identity") ~= "identity" then
    return nil, 415, "send the body without Content-Encoding"
  end
  path = path == "" and "/" or path
  request.path, request.peer = path, peer
  if not is_plain and core.has_any(path, "%.") then
    request.path = syntax.unescape(path)
    local is_unsafe = request.path:find("\0", 1, true) or (request.path .. "/"):find("/%.%.?/")
    if is_unsafe and not (has_keys_in and has_keys_in(request.method, path)) then
      return nil, 400, "a path has no zero byte, and neither . nor .. between its slashes"
    end
  end
  setmetatable(request, meta)
  return path
end

options.take_none(Request, "request:", "json form")

return M
