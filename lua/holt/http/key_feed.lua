--- One key of a map, bound to WebSockets and to server-sent events. A client gets the value as JSON, and again when it has changed.
--
-- - A route has one watch while it has clients. It reads and encodes each value once for all clients of its key.
-- - The watch begins before a key is read, and a change only causes another read. Each key has one reader. So a value never goes back,
--   and the last one is current, also after a `clear`, a compaction or a restore.
-- - A slow client holds up nothing: it skips values.
-- @module holt.http.key_feed
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local jsonable = require("holt.util.jsonable")
local must = require("holt.util.must")
local offline = require("holt.objects.offline")
local wait_queue = require("holt.util.wait_queue")
local watches = require("holt.objects.watch")

local M = {}

---A key that has clients.
---@class holt.FedKey
---@field key any
---@field client_count integer
---@field changed holt.WaitQueue Woken when `text` or `failure` is set.
---@field text? string The latest value, as JSON.
---@field failure? any An error that a retry would not mend. It ends the key's connections.
---@field needs_read? boolean
---@field reader? holt.Task

---What the clients of a route share. It ends with the last of them.
---@class holt.SharedWatch
---@field map holt.Map
---@field keys table<string, holt.FedKey> By the bytes of the key.
---@field task? holt.Task
---@field is_watching? boolean
---@field failure? any The error that has ended the watch for good.

---@class holt.KeyFeed
---@field package map holt.Map
---@field package key_of fun(request: holt.HttpRequest): any, any
---@field package requested table<holt.HttpRequest, { key: any, bytes: string }> The key of each admitted request, and its encoding.
---@field package shared? holt.SharedWatch
local Feed = {}
Feed.__index = Feed

---@param fed holt.FedKey
---@param err any
local function fail(fed, err)
  fed.failure = err
  fed.changed:wake_all()
end

---@param map holt.Map
---@param key any
---@return string
local function read_json(map, key)
  return must(jsonable.encode(jsonable.value(map:get(key))))
end

---@param map holt.Map
---@param fed holt.FedKey
local function read_until_current(map, fed)
  local pauses = backoff.new()
  while fed.needs_read and fed.client_count > 0 do
    fed.needs_read = false
    local ok, result = pcall(read_json, map, fed.key)
    if not ok and errors.is_transient(result) then
      fed.needs_read = true
      pauses:sleep()
    elseif not ok then
      fail(fed, result)
    elseif result ~= fed.text then
      fed.text = result
      fed.changed:wake_all()
    end
  end
  fed.reader = nil
end

---@param shared holt.SharedWatch
---@param fed holt.FedKey
local function refresh(shared, fed)
  fed.needs_read = true
  fed.reader = fed.reader or core.go_quiet(read_until_current, shared.map, fed)
end

---@param shared holt.SharedWatch
local function refresh_all(shared)
  for _, fed in pairs(shared.keys) do
    refresh(shared, fed)
  end
end

-- Have each key read again when it changes. This ends only by raising an error.
---@param shared holt.SharedWatch
---@param pauses holt.Backoff
local function watch_map(shared, pauses)
  local changes <close> = watches.raw(shared.map)
  shared.is_watching = true
  refresh_all(shared)
  for change in changes do
    pauses:reset()
    if change.type == "clear" then
      refresh_all(shared)
    elseif shared.keys[change.key] then
      refresh(shared, shared.keys[change.key])
    end
  end
  error(errors.new("closed", "the map is closed"), 0)
end

---@param shared holt.SharedWatch
local function keep_watching(shared)
  local pauses = backoff.new()
  while true do
    local _, err = pcall(watch_map, shared, pauses)
    shared.is_watching = false
    if not errors.is_transient(err, "compacted") then
      shared.failure = err
      break
    end
    pauses:sleep()
  end
  for _, fed in pairs(shared.keys) do
    fail(fed, shared.failure)
  end
end

---Count a client of this key, until the guard is closed.
---@param self holt.KeyFeed
---@param key any
---@param bytes string The encoded key.
---@return holt.FedKey
---@return holt.Guard
local function join(self, key, bytes)
  local shared = self.shared
  if not shared or shared.failure then
    shared = { map = self.map, keys = {} }
    shared.task = core.go_quiet(keep_watching, shared)
    self.shared = shared
  end
  local fed = shared.keys[bytes]
  if not fed or fed.failure then
    fed = { key = key, client_count = 0, changed = wait_queue.new() }
    shared.keys[bytes] = fed
    if shared.is_watching then
      refresh(shared, fed)
    end
  end
  fed.client_count = fed.client_count + 1
  return fed, defer(function()
    fed.client_count = fed.client_count - 1
    if fed.client_count == 0 and shared.keys[bytes] == fed then
      shared.keys[bytes] = nil
    end
    if self.shared == shared and next(shared.keys) == nil then
      self.shared = nil
      shared.task:cancel()
    end
  end)
end

---Send the values to one client, until that fails, the map is closed or the task is canceled.
---@param sink holt.WebSocket|holt.EventStream
---@param request holt.HttpRequest
function Feed:feed(sink, request)
  local requested = self.requested[request]
  local fed, _ <close> = join(self, requested.key, requested.bytes)
  local sent ---@type string|nil
  local function has_news()
    return fed.failure ~= nil or fed.text ~= sent
  end
  repeat
    fed.changed:wait_until(has_news)
    if errors.has_code(fed.failure, "closed") then
      return
    elseif fed.failure then
      error(fed.failure, 0)
    end
    sent = fed.text
  until not sink:send(sent)
end

---The same for a WebSocket, until it closes. Its messages are ignored.
---@param socket holt.WebSocket
---@param request holt.HttpRequest
function Feed:serve(socket, request)
  local stop = assert(core.canceler())
  local receiver = core.go_quiet(function()
    repeat
      local message = socket:receive()
    until not message
    stop()
  end)
  local _ <close> = defer(function() receiver:cancel() end)
  self:feed(socket, request)
end

---Returns nil if the map cannot have this key. A function such as `return user and user.id` refuses a request with nil or false.
---@param map holt.Map
---@param key any
---@return string|nil bytes
local function encode_key(map, key)
  if not key or not offline.covers(map, key) then
    return nil
  end
  return (core.object_encode(map[1], key, true))
end

---Wrap the handler of the route, so that a request without a usable key gets an HTTP error before its stream begins.
---@param handler fun(request: holt.HttpRequest): ...
---@return fun(request: holt.HttpRequest): ...
function Feed:admitting(handler)
  return function(request)
    local key, err = self.key_of(request)
    if key == nil and err ~= nil then
      return nil, err
    end
    local bytes = encode_key(self.map, key)
    if not bytes then
      return errors.fail("not_found", "there is no feed for this request")
    end
    self.requested[request] = { key = key, bytes = bytes }
    return handler(request)
  end
end

---Whether a fixed key is the name of a parameter, or has a parameter inside. Such a feed would send `null` for good.
---@param path string
---@param key any
---@return string|nil name
local function parameter_in(path, key)
  for name in path:gmatch("/[:*]([^/]+)") do
    if key == name or (type(key) == "string" and key:find(":" .. name, 1, true)) then
      return name
    end
  end
  return nil
end

---@param path string That of the route.
---@param map holt.Map
---@param key any ":NAME" for a parameter of the path, a function of the request, or a fixed key.
---@return holt.KeyFeed|nil
---@return string? problem
function M.new(path, map, key)
  if type(map) ~= "table" or rawget(map, "kind") ~= "map" or not key then
    return nil, 'a feed needs a shared map and a key, as in { map = node:map("parcels"), key = ":id" }'
  end
  local parameter = type(key) == "string" and key:match("^:(.+)")
  local segments = tostring(path) .. "/"
  local key_of = key
  if parameter then
    if not segments:find("/:" .. parameter .. "/", 1, true) and not segments:find("/*" .. parameter .. "/", 1, true) then
      return nil, ("the path %s has no parameter %s"):format(path, key)
    end
    key_of = function(request) return request.params[parameter] end
  elseif type(key) ~= "function" then
    local name = parameter_in(segments, key)
    if name then
      return nil, ('%q would be a fixed key; write key = ":%s" for the parameter, or a function of the request that returns the key')
        :format(key, name)
    end
    key_of = function() return key end
  end
  local requested = setmetatable({}, { __mode = "k" })
  return (setmetatable({ map = map, key_of = key_of, requested = requested }, Feed))
end

return M
