--- The operations as routes under /v1: who may ask, how a request becomes fields, and how an error becomes a status.
--
-- - Without tokens only programs of this machine may ask: no page of a browser, and nothing behind a proxy.
-- - A client leaves during a long poll, or the script drains: the wait ends, and takes nothing.
-- - A long poll or a stream takes a waiting place of the server before its operation runs, so a refusal has changed nothing.
-- - A token changes or goes: its long polls and streams end, and the client's next request meets the new rules.
-- @module holt.api.routes
local api = require("holt.api")
local calls = require("holt.api.call")
local core = require("holt.core")
local crypto = require("holt.crypto")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local events = require("holt.http.events")
local jsonable = require("holt.util.jsonable")
local must = require("holt.util.must")
local once = require("holt.api.once")
local origins = require("holt.http.origins")
local places = require("holt.api.places")
local responses = require("holt.http.response")
local schema = require("holt.api.schema")
local scope = require("holt.script.scope")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local tokens = require("holt.api.tokens")
local wide = require("holt.util.wide")

local KEY_MAX = 255
local OUTDATED = errors.new("denied", "the token of this stream has changed, or is gone; connect again")
local JSON = "application/json"
local ERROR_HEADERS = { [401] = { ["WWW-Authenticate"] = 'Bearer realm="holt"' }, [503] = responses.RETRY_SOON }

---@class holt.api.Door What the routes of one server share.
---@field node holt.Node
---@field settings table
---@field find_token? fun(secret: string, may_wait?: boolean): holt.api.Token|nil
---@field waits table<function, true> Each ends a long poll.
---@field is_draining? boolean

local DOOR = scope.kind({
  name = "route",
  drain = function(door)
    door.is_draining = true
    for leave in pairs(door.waits) do
      leave()
    end
  end,
})

---@param status integer
---@param code string
---@param text string
local function refuse(status, code, text)
  error(errors.new(code, text, { http_status = status }), 0)
end

---@param door holt.api.Door
---@param request any
---@return holt.api.Token|nil
---@return string? secret
local function admit(door, request)
  local headers = request.headers
  if door.find_token then
    local secret = (headers.authorization or ""):match("^[Bb][Ee][Aa][Rr][Ee][Rr] +(%S+)$")
    local text = secret and "this token is not in the node's file of tokens" or "send the header Authorization: Bearer TOKEN"
    return secret and door.find_token(secret, true) or refuse(401, "permission", text), secret
  elseif headers.origin or headers["sec-fetch-site"] == "cross-site" or not (door.settings.insecure or origins.is_from_here(request)) then
    refuse(403, "denied", "without tokens (api_tokens) the API answers only programs of this machine: no web page, and no proxy")
  end
end

---@param request any
---@return table
local function read_body(request)
  if request.body == "" then
    return {}
  end
  local lossy = wide.problem(request.body)
  local body = lossy and error(lossy, 0) or request:json()
  if type(body) ~= "table" or not request.body:find("^[%s\xEF\xBB\xBF]*{") then
    refuse(400, "invalid", "the body is a JSON object, in UTF-8")
  end
  return body
end

---@param operation holt.api.Operation
---@param fields table<string, string> Their places.
---@param request any
---@return table
local function read_fields(operation, fields, request)
  local found, properties = read_body(request), operation.request.properties or {}
  for name in pairs(found) do
    if fields[name] and fields[name] ~= "body" then
      refuse(400, "invalid", ("'%s' belongs in the %s, not in the body"):format(name, fields[name]))
    end
  end
  for name, text in pairs(request.query) do
    if fields[name] and fields[name] ~= "query" then
      refuse(400, "invalid", ("'%s' belongs in the %s, not in the query"):format(name, fields[name]))
    end
    found[name] = schema.from_text(text, properties[name])
  end
  for name, header in pairs(places.HEADERS) do
    local text = fields[name] and request.headers[header:lower()]
    found[name] = text and schema.from_text(text, properties[name]) or found[name]
  end
  return tables.assign(found, request.params)
end

---@param text string The header Idempotency-TTL.
---@return integer
local function read_key_ttl(text)
  local seconds = schema.from_text(text, once.TTL)
  local problem = schema.problem(seconds, once.TTL, "Idempotency-TTL")
  if problem then
    refuse(400, "invalid", problem)
  end
  return seconds
end

---@param door holt.api.Door
---@param request any
---@param connection holt.HttpConnection
---@return holt.api.Caller
---@return fun(): boolean is_outdated Whether the caller's token has changed or gone, also by a reload.
local function caller_of(door, request, connection)
  local token, secret = admit(door, request)
  local caller = { wait_max = door.settings.handler_timeout * 2 / 3 }
  local function is_outdated()
    local settings = connection.server.settings
    return not settings.api or settings.api_tokens ~= door.settings.api_tokens or token ~= nil and door.find_token(secret or "") ~= token
  end
  if token then
    function caller.may(right, name)
      return tokens.allows(token, right, name)
    end
  end
  function caller.watch(leave)
    local watcher = connection:watch_departure(leave)
    door.waits[leave] = true
    function connection.recheck()
      if is_outdated() then
        leave()
      end
    end
    if door.is_draining then
      leave()
    end
    return defer(function()
      door.waits[leave], connection.recheck = nil, nil
      watcher:cancel()
    end)
  end
  local key = request.method ~= "GET" and request.method ~= "HEAD" and request.headers["idempotency-key"]
  if key and (key == "" or #key > KEY_MAX) then
    refuse(400, "invalid", ("an Idempotency-Key has 1 to %d characters"):format(KEY_MAX))
  elseif key then
    local headers = request.headers
    caller.key = crypto.sha256((token and token.name or "") .. "\0" .. key):sub(1, 16)
    caller.key_ttl = headers["idempotency-ttl"] and read_key_ttl(headers["idempotency-ttl"])
    caller.fingerprint = crypto.sha256(table.concat({ request.method, request.target, headers["if-match"] or "",
      headers["if-none-match"] or "", request.body }, "\n")):sub(1, 8)
  end
  return caller, is_outdated
end

---@param err holt.Error|table
---@return table
local function error_body(err)
  return { error = show.utf8(err.message), code = err.code }
end

---The route's answer for a stream that has passed its checks. An error after that is its last event.
---@param door holt.api.Door
---@param operation holt.api.Operation
---@param fields table
---@param caller holt.api.Caller
---@param is_outdated fun(): boolean
---@return function
local function stream_of(door, operation, fields, caller, is_outdated)
  return events(function(stream) ---@cast stream any
    local call <close> = calls.new(door.node, operation, caller)
    local connection, cancel = stream.connection, assert(core.canceler())
    local guarded = { send = function(_, value, opts)
      if is_outdated() then
        error(OUTDATED, 0)
      elseif value == nil then -- only an id
        return stream:_advance(opts.id)
      end
      return stream:send(type(value) == "string" and value or must(jsonable.encode(value)), opts)
    end }
    function connection.recheck()
      if is_outdated() then
        connection.recheck = nil
        cancel()
      end
    end
    local ok, err = pcall(operation.feed, call, fields, guarded) ---@type boolean, any
    connection.recheck, err = nil, is_outdated() and OUTDATED or err
    if not ok and errors.is(err) and err.code ~= "canceled" then
      stream:send(error_body(err), { event = "error" })
    elseif not ok then
      error(err, 0)
    end
  end, door.settings.origins)
end

---@param door holt.api.Door
---@param operation holt.api.Operation
---@param fields table<string, string> Their places.
---@param request any
---@param connection holt.HttpConnection
---@return any ...
local function answer(door, operation, fields, request, connection)
  local caller, is_outdated = caller_of(door, request, connection)
  local given = read_fields(operation, fields, request)
  local refusal = (operation.feed or type(given.wait) == "number" and given.wait > 0) and connection.server:move(connection, "waiting")
  if refusal then
    refuse(503, "limit", refusal)
  end
  local result = api.run(door.node, operation, given, caller)
  if operation.feed then
    return stream_of(door, operation, given, caller, is_outdated)(request)
  end
  return 200, assert(jsonable.encode(result)),
    { ["Content-Type"] = JSON, ETag = operation.has_etag and result.revision and ('"%d"'):format(result.revision) or nil }
end

---@param ok boolean
---@param ... any
---@return any ...
local function conclude(ok, ...)
  if ok then
    return ...
  end
  local err = ...
  local status = errors.is(err) and (err.http_status or places.STATUSES[err.code]) or error(err, 0)
  return status, error_body(err), ERROR_HEADERS[status]
end

local document

---Raises an error table if the tokens cannot be read.
---@param node holt.Node
---@param settings table Those of the server.
---@return { method: string, path: string, handler: function }[]
return function(node, settings)
  local door = { node = node, settings = settings, waits = {} }
  if settings.api_tokens then
    local find, problem = tokens.open(settings.api_tokens)
    door.find_token = find or calls.fail("invalid", "%s", problem)
  end
  local routes = { { method = "GET", path = "/v1/openapi.json", handler = function()
    document = document or require("holt.api.openapi")()
    return 200, document, { ["Content-Type"] = JSON }
  end } }
  for _, operation in ipairs(api.routes) do
    local method, path, fields = places.of(operation)
    path = path:gsub("{key}$", "*key"):gsub("{(%a+)}", ":%1")
    routes[#routes + 1] = { method = method, path = path, handler = function(request, connection)
      return conclude(pcall(answer, door, operation, fields, request, connection))
    end }
  end
  scope.add(DOOR, door, node)
  return routes
end
