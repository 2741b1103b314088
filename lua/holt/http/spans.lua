--- The spans of HTTP requests, at the server and at the client. A query is left out, because it may hold secrets.
-- @module holt.http.spans
local context = require("holt.trace.context")
local secret = require("holt.util.secret")
local tables = require("holt.util.tables")
local trace = require("holt.trace")

local M = {}

local KNOWN_METHODS = { CONNECT = true, DELETE = true, GET = true, HEAD = true, OPTIONS = true, PATCH = true, POST = true, PUT = true,
  QUERY = true, TRACE = true }
local PORTS = { http = 80, https = 443 }

---An unknown method must not become a name, or a client could invent names without end.
---@param attributes table
---@param method string
---@return string name
local function set_method(attributes, method)
  if KNOWN_METHODS[method] then
    attributes["http.request.method"] = method
    return method
  end
  attributes["http.request.method"] = "_OTHER"
  attributes["http.request.method_original"] = method
  return "HTTP"
end

---@param place string|nil As in "example.org:8080" or "[::1]".
---@return string|nil host
---@return integer|nil port
local function split_place(place)
  if not place or place:find("^unix:") then
    return nil, nil
  end
  local host, port = place:match("^(.*):(%d+)$")
  host = host or place
  return host:match("^%[(.*)%]$") or host, math.tointeger(tonumber(port))
end

---@param span holt.InnerSpan
---@param status integer
---@param first_failing integer The lowest status that counts as a failure.
local function set_status(span, status, first_failing)
  span:set("http.response.status_code", status)
  if status >= first_failing then
    span:fail({ code = tostring(status) })
  end
end

--- The server ----------------------------------------------------------------------------------------------------------

---@param connection holt.HttpConnection
---@param request holt.HttpRequest
---@param pattern string|nil That of its route.
---@return string, holt.SpanKind, table
local function describe_request(connection, request, pattern)
  local attributes = {
    ["http.route"] = pattern,
    ["url.path"] = request.target:match("^/[^?#]*") or request.path,
    ["url.scheme"] = connection.server.settings.tls and "https" or "http",
    ["network.protocol.version"] = request.version,
    ["user_agent.original"] = request.headers["user-agent"],
  }
  attributes["server.address"], attributes["server.port"] = split_place(request.headers.host)
  attributes["client.address"] = split_place(request.peer)
  local name = set_method(attributes, request.method)
  return pattern and (name .. " " .. pattern) or name, "server", attributes
end

---Begin the span of a request, as the current one. Probes, scrapes and the dashboard's page get none. Nor does a request to the API that
---belongs to no trace, such as the long poll of a worker; the job or run that it starts begins a trace itself.
---@param connection holt.HttpConnection
---@param request holt.HttpRequest
---@param path string
---@return holt.InnerSpan|nil
function M.enter_request(connection, request, path)
  local route, owner = connection.server.route_of(request, path)
  local parent = context.parse(request.headers.traceparent, request.headers.tracestate)
  if owner == "holt" then
    return nil
  elseif owner == "api" and not parent then
    return nil
  end
  return trace.enter(parent, describe_request, connection, request, route and route.label:match(" (.*)"))
end

---@param span holt.InnerSpan
---@param status integer
---@param raised? any What the handler has raised.
function M.answered(span, status, raised)
  if raised ~= nil and status >= 500 then
    span:fail(raised)
  end
  set_status(span, status, 500)
end

--- The client ----------------------------------------------------------------------------------------------------------

---@param method string
---@param whole_url string
---@return string, holt.SpanKind, table
local function describe_call(method, whole_url)
  local url = secret.hide_url(whole_url, true)
  local scheme, place = url:match("^(%a+)://([^/]*)")
  local host, port = split_place(place)
  local attributes = { ["url.full"] = url, ["server.address"] = host, ["server.port"] = port or PORTS[scheme:lower()] }
  return set_method(attributes, method), "client", attributes
end

---@param method string
---@param url string
---@return holt.InnerSpan
function M.begin_call(method, url)
  local span = trace.begin(trace.current(), describe_call, method, url)
  span:end_at_exit() -- The server's span is its child.
  return span
end

---@param span holt.InnerSpan
---@param status integer
function M.received(span, status)
  set_status(span, status, 400)
end

---The headers of a request with those of a context. A script's own `traceparent` or `tracestate` is left alone.
---@param headers table|nil
---@param sent string|nil The context.
---@return table|nil
function M.with_context(headers, sent)
  if not sent then
    return headers
  end
  local all = {}
  all.traceparent, all.tracestate = context.format(sent)
  for name, value in pairs(headers or {}) do
    local lower = tostring(name):lower()
    if lower == "traceparent" then
      return headers
    elseif lower == "tracestate" then
      all.tracestate = nil
    end
  end
  return tables.assign(all, headers)
end

return M
