--- `map:call`: find the node that has claimed a key's partition, and ask it. Only a request that certainly has not run is repeated.
-- @module holt.owners.call
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local keys = require("holt.owners.keys")
local records = require("holt.script.records")
local register = require("holt.owners.register")

local now = core.now

local ROUTE_AGE = 0.5 -- Seconds for which a claim is cached. A node that has gone silent cannot say that the claim has changed.
local CACHED_KEYS_MAX = 1024 -- Hashing a key takes a tenth of a local call, so the partitions of recent keys are kept.
local CACHED_KEY_BYTES = 200
local RETRY_MIN, RETRY_MAX = 0.005, 0.25 -- Seconds between two attempts.
local REFUSAL_TRIPS = 5 -- A call is repeated only with time left for so many round trips to the cluster.
local REFUSAL_MIN = 0.02 -- The seconds that it needs besides.

---By handle and partition.
---@type table<holt.Map, table<integer, { subject: string, expires_at: number }>>
local routes_of = setmetatable({}, { __mode = "k" })

local cached = { partitions = {}, count = 0 }

---@param encoded_key string
---@return integer
local function hash_and_cache(encoded_key)
  local number = register.partition_of(encoded_key)
  if cached.count == CACHED_KEYS_MAX then
    cached = { partitions = {}, count = 0 }
  end
  if #encoded_key <= CACHED_KEY_BYTES then
    cached.partitions[encoded_key] = number
    cached.count = cached.count + 1
  end
  return number
end

---@param deadline number
---@return number
local function time_left(deadline)
  return math.max(0, deadline - now())
end

---@param err any
---@return nil
---@return holt.Error
local function fail_unsent(err)
  err.may_have_run = false
  return nil, err
end

---@param map holt.Map
---@param encoded_key string
---@param deadline number
---@param valid_at number A cached claim serves if it has not expired by then.
---@return string|nil subject
---@return holt.Error? err
local function find_subject(map, encoded_key, deadline, valid_at)
  local routes = routes_of[map]
  if not routes then
    routes = {}
    routes_of[map] = routes
  end
  local number = cached.partitions[encoded_key] or hash_and_cache(encoded_key)
  local route = routes[number]
  if route and valid_at < route.expires_at then
    return route.subject
  end
  local id, err = register.of(map):get(number, { timeout = time_left(deadline) })
  if not id then
    return nil, err
  end
  routes[number] = { subject = register.subject_of(map.name, id), expires_at = now() + ROUTE_AGE }
  return routes[number].subject
end

---@param err any
---@return boolean
local function is_repeatable(err)
  if not errors.is_marked(err) then
    return err == register.NOT_TAKEN
  end
  return err.may_have_run == false and errors.is_transient(err, "no_responder", "unreachable", "buffer_full")
end

---A `map:call` whose first attempt has failed.
---@class holt.KeyCall
---@field map holt.Map
---@field key any
---@field encoded_key string
---@field request any
---@field is_nested boolean An owner's handler makes it.
---@field timeout number
---@field deadline number
---@field pauses? holt.Backoff From the first refusal on.
---@field trip? number The seconds of its fastest read from the cluster.

---A later attempt would end in `timeout`, which says that it may have run, and not in `no_responder`.
---@param self holt.KeyCall
---@return boolean
local function has_time_to_repeat(self)
  local needed = math.min(REFUSAL_TRIPS * self.trip + REFUSAL_MIN, self.timeout / 2)
  return time_left(self.deadline) >= needed
end

---@param self holt.KeyCall
---@return any ...
local function ask_again(self)
  local subject, err = find_subject(self.map, self.encoded_key, self.deadline, math.huge)
  if err then
    return fail_unsent(err)
  elseif not subject or not has_time_to_repeat(self) then
    return nil, register.NOT_TAKEN
  end
  return core.node_call(self.map.node, subject, time_left(self.deadline), self.encoded_key, self.request, self.is_nested)
end

---@param self holt.KeyCall
---@return string
local function describe(self)
  return ("map:call: '%s' in map '%s'"):format(records.key_text(self.key), self.map.name)
end

---Return the results of an attempt, or make the next one.
---@param self holt.KeyCall
---@param ... any
---@return any ...
local function conclude(self, ...)
  local result, err = ...
  if result ~= nil then
    return ...
  elseif not is_repeatable(err) then
    if errors.is_marked(err) then
      err.message = describe(self) .. ": " .. err.message
    elseif errors.is(err) then
      invoke.restore_returned(err)
    end
    return ...
  end
  local read_at = now()
  local revision, read_err = keys.read_revision(self.map, self.encoded_key, time_left(self.deadline))
  self.trip = math.min(self.trip or math.huge, now() - read_at)
  if not revision and not errors.is_transient(read_err) then
    local text = ("map:call: map '%s' has no key '%s'"):format(self.map.name, records.key_text(self.key))
    return fail_unsent(read_err or errors.new("not_found", text))
  end
  local cause = errors.is(err) and err or read_err
  if self.pauses and errors.has_code(cause, "timeout") then -- A late attempt has too little time, even in a healthy cluster.
    cause = nil
  end
  self.pauses = self.pauses or backoff.new(RETRY_MIN, RETRY_MAX)
  if not self.pauses:sleep(self.deadline) then
    local text = describe(self) .. " has no owner that serves, or earlier calls have kept it busy"
    return fail_unsent(errors.new("no_responder", text, { cause = cause }))
  end
  return conclude(self, ask_again(self))
end

---The first attempt.
---@param map holt.Map
---@param key any
---@param encoded_key string
---@param request any
---@param is_nested boolean
---@param began number
---@param deadline number
---@return any ...
local function ask(map, key, encoded_key, request, is_nested, began, deadline)
  if map.node.backend.reads_locally and not core.object_item(map[1], key) then
    return nil, register.NOT_TAKEN -- This replica lacks the key, or cannot decode its value. `conclude` asks the cluster.
  end
  local subject, err = find_subject(map, encoded_key, deadline, began)
  if err then
    return fail_unsent(err)
  elseif not subject then
    return nil, register.NOT_TAKEN
  end
  return core.node_call(map.node, subject, time_left(deadline), encoded_key, request, is_nested)
end

---Most calls end with their first attempt, and so need no table.
---@param map holt.Map
---@param key any
---@param encoded_key string
---@param request any
---@param is_nested boolean
---@param timeout number
---@param deadline number
---@param ... any
---@return any ...
local function conclude_first(map, key, encoded_key, request, is_nested, timeout, deadline, ...)
  if ... ~= nil then
    return ...
  end
  local self = {
    map = map,
    key = key,
    encoded_key = encoded_key,
    request = request,
    is_nested = is_nested,
    timeout = timeout,
    deadline = deadline,
  }
  return conclude(self, ...)
end

---@param map holt.Map
---@param key any
---@param request any
---@param timeout number
---@param is_nested boolean
---@return any ...
return function(map, key, request, timeout, is_nested)
  local encoded_key, err = core.object_encode(map[1], key, true)
  if not encoded_key then
    return fail_unsent(err)
  end
  local began = now()
  local deadline = began + timeout
  return conclude_first(map, key, encoded_key, request, is_nested, timeout, deadline,
    ask(map, key, encoded_key, request, is_nested, began, deadline))
end
