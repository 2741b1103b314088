--- The operations as routes under /v1: who may ask, how a request becomes fields, and how an error becomes a status.
--
-- - Without tokens only programs of this machine may ask: no page of a browser, and nothing behind a proxy.
-- - A client leaves during a long poll, or the script drains: the wait ends, and takes nothing.
-- - A long poll or a stream takes a waiting place of the server before its operation runs, so a refusal has changed nothing.
-- - A token changes or goes: its long polls and streams end, and the client's next request meets the new rules.
-- @module holt.api.routes
local Connection = require("holt.http.connection")
local api = require("holt.api")
local audit = require("holt.audit")
local calls = require("holt.api.call")
local core = require("holt.core")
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
local tokens = require("holt.api.tokens")
local wide = require("holt.util.wide")
local without_mark = require("holt.util.text").without_mark

local BRACE = ("{"):byte()
local PREFACE_BYTES = 16 * 1024 -- A longer answer may take long on a slow link.
local KEY_MAX = 255
local AUDIT_HEADER = "holt-audit" -- It asks for an audit line of a write of data.
local OUTDATED = errors.new("denied", "the token of this stream has changed, or is gone; connect again")
local JSON = "application/json"
local ERROR_HEADERS = { [401] = { ["WWW-Authenticate"] = 'Bearer realm="holt"' }, [503] = responses.RETRY_SOON }

---@class holt.api.Door What the routes of one server share.
---@field node holt.Node
---@field settings table
---@field find_token? fun(secret: string, may_wait?: boolean): holt.api.Token|nil
---@field waits table<function, true> Each ends a long poll.
---@field is_draining? boolean

---@class holt.api.Route What the requests for one operation share.
---@field operation holt.api.Operation
---@field properties table<string, holt.api.Schema> The fields of its request.
---@field places table<string, string> Where HTTP has each field.
---@field headers { field: string, name: string }[] The fields that are headers, with their names in lower case.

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

---Refuse a caller without a valid token. Its body is not read.
---@param door holt.api.Door
---@param operation holt.api.Operation|nil
---@param request any
---@param status integer
---@param code string
---@param text string
local function turn_away(door, operation, request, status, code, text)
  local entry = operation and api.audit_entry(operation, request.params, request.headers[AUDIT_HEADER] ~= nil)
  if entry then
    audit.refuse_stranger(door.node, { via = "http" }, entry, code)
  end
  refuse(status, code, text)
end

---@param door holt.api.Door
---@param operation holt.api.Operation|nil Nil for the API's description.
---@param request any
---@return holt.api.Token|nil
---@return string? secret
local function admit(door, operation, request)
  local headers = request.headers
  if door.find_token then
    local secret = (headers.authorization or ""):match("^[Bb][Ee][Aa][Rr][Ee][Rr] +(%S+)$")
    local text = secret and "this token is not in the node's file of tokens" or "send the header Authorization: Bearer TOKEN"
    return secret and door.find_token(secret, true) or turn_away(door, operation, request, 401, "permission", text), secret
  elseif headers.origin or headers["sec-fetch-site"] == "cross-site" or not origins.is_from_here(request) then
    turn_away(door, operation, request, 403, "denied",
      "without tokens (api_tokens) the API answers only programs of this machine: no web page, and no proxy")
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
  local is_object = type(body) == "table" and (request.body:byte() == BRACE or without_mark(request.body):find("^%s*{"))
  if not is_object then
    refuse(400, "invalid", "the body is a JSON object, in UTF-8")
  end
  return body
end

---@param route holt.api.Route
---@param request any
---@return table
local function read_fields(route, request)
  local found, fields, properties = read_body(request), route.places, route.properties
  for name in next, found do
    if fields[name] and fields[name] ~= "body" then
      refuse(400, "invalid", ("'%s' belongs in the %s, not in the body"):format(name, fields[name]))
    end
  end
  if request.target ~= request.path or rawget(request, "query") then -- A filter of the script may have set the query.
    for name, text in pairs(request.query) do
      if fields[name] and fields[name] ~= "query" then
        refuse(400, "invalid", ("'%s' belongs in the %s, not in the query"):format(name, fields[name]))
      end
      found[name] = schema.from_text(text, properties[name])
    end
  end
  for i = 1, #route.headers do
    local name, text = route.headers[i].field, request.headers[route.headers[i].name]
    if text then
      found[name] = schema.from_text(text, properties[name])
    end
  end
  for name, text in next, request.params do
    found[name] = text
  end
  return found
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

---@class holt.api.HttpCaller: holt.api.Caller
---@field door holt.api.Door
---@field connection holt.HttpConnection
---@field token? holt.api.Token
---@field secret? string

---Whether the caller's token has changed or gone, also by a reload.
---@param caller holt.api.HttpCaller
---@return boolean
local function is_outdated(caller)
  local door, settings = caller.door, caller.connection.server.settings
  if not settings.api or settings.api_tokens ~= door.settings.api_tokens then
    return true
  end
  return caller.token ~= nil and door.find_token(caller.secret) ~= caller.token
end

---@param caller holt.api.HttpCaller
---@return boolean
local function has_left(caller)
  return caller.door.is_draining or caller.connection:has_departed() or is_outdated(caller)
end

---@param leave function
---@param caller holt.api.HttpCaller
---@return holt.Guard
local function watch(leave, caller)
  local door, connection = caller.door, caller.connection
  local watcher = connection:watch_departure(leave)
  door.waits[leave] = true
  function connection.recheck()
    if is_outdated(caller) then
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

---@param door holt.api.Door
---@param operation holt.api.Operation
---@param request any
---@param connection holt.HttpConnection
---@return holt.api.HttpCaller
local function caller_of(door, operation, request, connection)
  local token, secret = admit(door, operation, request)
  local caller = { door = door, connection = connection, token = token, secret = secret, watch = watch, has_left = has_left,
    run_max = door.settings.handler_timeout, wait_max = door.settings.handler_timeout * 2 / 3 }
  if token then
    function caller.may(right, name)
      return tokens.allows(token, right, name)
    end
  end
  if operation.audit == "always" or request.headers[AUDIT_HEADER] then
    caller.actor, caller.via, caller.is_manual = token and "token " .. token.name, "http", true
  end
  local key = request.method ~= "GET" and request.method ~= "HEAD" and request.headers["idempotency-key"]
  if key and (key == "" or #key > KEY_MAX) then
    refuse(400, "invalid", ("an Idempotency-Key has 1 to %d characters"):format(KEY_MAX))
  elseif key then
    local headers = request.headers
    caller.key = core.digest("sha256", (token and token.name or "") .. "\0" .. key):sub(1, 16)
    caller.key_ttl = headers["idempotency-ttl"] and read_key_ttl(headers["idempotency-ttl"])
    caller.fingerprint = core.digest("sha256", table.concat({ request.method, request.target, headers["if-match"] or "",
      headers["if-none-match"] or "", request.body }, "\n")):sub(1, 8)
  end
  return caller
end

---@param err holt.Error|table
---@return table
local function error_body(err)
  return { error = show.utf8(err.message), code = err.code, may_have_run = err.may_have_run, position = err.unreadable_position,
    full_queue = err.full_queue and show.utf8(err.full_queue) }
end

---The route's answer for a stream that has passed its checks. An error after that is its last event.
---@param door holt.api.Door
---@param operation holt.api.Operation
---@param fields table
---@param caller holt.api.HttpCaller
---@return function
local function stream_of(door, operation, fields, caller)
  return events(function(stream) ---@cast stream any
    local call <close> = calls.new(door.node, operation, caller)
    local connection, cancel = stream.connection, assert(core.canceler())
    local guarded = { send = function(_, value, opts)
      if is_outdated(caller) then
        error(OUTDATED, 0)
      elseif value == nil then -- only an id
        return stream:_advance(opts.id)
      end
      return stream:send(type(value) == "string" and value or must(jsonable.encode(value)), opts)
    end }
    function connection.recheck()
      if is_outdated(caller) then
        connection.recheck = nil
        cancel()
      end
    end
    local ok, err = pcall(operation.feed, call, fields, guarded) ---@type boolean, any
    connection.recheck, err = nil, is_outdated(caller) and OUTDATED or err
    if not ok and errors.is(err) and err.code ~= "canceled" then
      stream:send(error_body(err), { event = "error" })
    elseif not ok then
      error(err, 0)
    end
  end, door.settings.origins)
end

---@param door holt.api.Door
---@param route holt.api.Route
---@param request any
---@param connection holt.HttpConnection
---@return any ...
local function answer(door, route, request, connection)
  local caller = caller_of(door, route.operation, request, connection)
  local operation, given = route.operation, read_fields(route, request)
  local refusal = (operation.feed or type(given.wait) == "number" and given.wait > 0) and connection.server:move(connection, "waiting")
  if refusal then
    refuse(503, "limit", refusal)
  end
  local result = api.run(door.node, operation, given, caller)
  if operation.feed then
    return stream_of(door, operation, given, caller)(request)
  end
  local text = assert(jsonable.encode(result))
  local is_long = #text > PREFACE_BYTES
  local preface = is_long and operation.preface and operation.preface(result)
  if preface then
    text = assert(jsonable.encode(preface)):sub(1, -2) .. "," .. text:sub(2)
  end
  return Connection.JSON_TEXT, text, operation.has_etag and result.revision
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

---@param door holt.api.Door
---@param request any
---@return any ...
local function describe(door, request)
  admit(door, nil, request)
  document = document or require("holt.api.openapi")()
  return 200, document, { ["Content-Type"] = JSON }
end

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
  local routes = { { method = "GET", path = "/v1/openapi.json", handler = function(request)
    return conclude(pcall(describe, door, request))
  end } }
  for _, operation in ipairs(api.routes) do
    local method, path, fields = places.of(operation)
    local route = { operation = operation, properties = operation.request.properties or {}, places = fields, headers = {} }
    for name, header in pairs(places.HEADERS) do
      route.headers[#route.headers + 1] = fields[name] and { field = name, name = header:lower() }
    end
    path = path:gsub("{key}$", "*key"):gsub("{(%a+)}", ":%1")
    routes[#routes + 1] = { method = method, path = path, handler = function(request, connection)
      return conclude(pcall(answer, door, route, request, connection))
    end }
  end
  scope.add(DOOR, door, node)
  return routes
end
