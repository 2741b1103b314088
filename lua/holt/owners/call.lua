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
local RETRY_MIN, RETRY_MAX = 0.005, 0.25 -- Seconds between two attempts.
local REFUSAL_TRIPS = 5 -- An attempt needs the time of so many reads from the cluster, or its refusal might come too late.
local REFUSAL_MIN = 0.02 -- The seconds that it needs besides.

---By handle and partition.
---@type table<holt.Map, table<integer, { subject: string, expires_at: number }>>
local routes_of = setmetatable({}, { __mode = "k" })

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
---@param is_retry boolean
---@return string|nil subject
---@return holt.Error? err
local function find_subject(map, encoded_key, deadline, is_retry)
  local routes = routes_of[map]
  if not routes then
    routes = {}
    routes_of[map] = routes
  end
  local number = register.partition_of(encoded_key)
  local route = routes[number]
  if route and not is_retry and now() < route.expires_at then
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

---One `map:call`.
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

---An attempt that times out may have run, so the call repeats none that is too late to be refused.
---@param self holt.KeyCall
---@return boolean
local function has_time_to_repeat(self)
  local needed = math.min(REFUSAL_TRIPS * self.trip + REFUSAL_MIN, self.timeout / 2)
  return time_left(self.deadline) >= needed
end

---One attempt.
---@param self holt.KeyCall
---@return any ...
local function ask(self)
  local map = self.map
  local is_retry = self.pauses ~= nil
  if not is_retry and map.node.backend.reads_locally and not core.object_item(map[1], self.key) then
    return nil, register.NOT_TAKEN -- This replica lacks the key, or cannot decode its value. `conclude` asks the cluster.
  end
  local subject, err = find_subject(map, self.encoded_key, self.deadline, is_retry)
  if err then
    return fail_unsent(err)
  elseif not subject or (is_retry and not has_time_to_repeat(self)) then
    return nil, register.NOT_TAKEN
  end
  return core.node_call(map.node, subject, time_left(self.deadline), self.encoded_key, self.request, self.is_nested)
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
  return conclude(self, ask(self))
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
  local self = {
    map = map,
    key = key,
    encoded_key = encoded_key,
    request = request,
    is_nested = is_nested,
    timeout = timeout,
    deadline = now() + timeout,
  }
  return conclude(self, ask(self))
end
