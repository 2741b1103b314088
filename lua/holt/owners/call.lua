--- `map:call`: find the node that has claimed a key's partition, and ask it. Only a request that certainly has not run is repeated.
-- @module holt.owners.call
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local register = require("holt.owners.register")

local now = core.now

local ROUTE_AGE = 0.5 -- Seconds for which a claim is cached. A node that has gone silent cannot say that the claim has changed.
local RETRY_MIN, RETRY_MAX = 0.005, 0.25 -- Seconds between two attempts.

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

---One attempt.
---@param map holt.Map
---@param key any
---@param encoded_key string
---@param request any
---@param deadline number
---@param is_retry boolean
---@return any ...
local function ask(map, key, encoded_key, request, deadline, is_retry)
  if not is_retry and map.node.backend.reads_locally and not core.object_item(map[1], key) then
    return nil, register.NOT_TAKEN -- This replica lacks the key. `conclude` confirms that with a linearizable read.
  end
  local subject, err = find_subject(map, encoded_key, deadline, is_retry)
  if subject then
    return core.node_call(map.node, subject, time_left(deadline), encoded_key, request)
  elseif err then
    return fail_unsent(err)
  end
  return nil, register.NOT_TAKEN
end

---Return the results of an attempt, or make the next one.
---@param map holt.Map
---@param key any
---@param encoded_key string
---@param request any
---@param deadline number
---@param pauses? holt.Backoff Nil after the first attempt.
---@param ... any
---@return any ...
local function conclude(map, key, encoded_key, request, deadline, pauses, ...)
  local result, err = ...
  if result ~= nil then
    return ...
  elseif not is_repeatable(err) then
    if errors.is(err) and not errors.is_marked(err) then
      invoke.restore_returned(err)
    elseif errors.has_code(err, "timeout") then
      err.message = ("map:call: '%s' in map '%s': %s"):format(key, map.name, err.message)
    end
    return ...
  end
  local entry, read_err = map:entry(key, { linearizable = true, timeout = time_left(deadline) })
  if not entry and not errors.is_transient(read_err) then
    return fail_unsent(read_err or errors.new("not_found", ("map:call: map '%s' has no key '%s'"):format(map.name, key)))
  end
  local cause = errors.is(err) and err or read_err
  if pauses and errors.has_code(cause, "timeout") then -- A late attempt has too little time, even in a healthy cluster.
    cause = nil
  end
  pauses = pauses or backoff.new(RETRY_MIN, RETRY_MAX)
  if not pauses:sleep(deadline) then
    local text = ("map:call: '%s' in map '%s' has no owner that serves, or earlier calls have kept it busy"):format(key, map.name)
    return fail_unsent(errors.new("no_responder", text, { cause = cause }))
  end
  return conclude(map, key, encoded_key, request, deadline, pauses, ask(map, key, encoded_key, request, deadline, true))
end

---@param map holt.Map
---@param key any
---@param request any
---@param timeout number
---@return any ...
return function(map, key, request, timeout)
  local encoded_key, err = core.object_encode(map[1], key, true)
  if not encoded_key then
    return fail_unsent(err)
  end
  local deadline = now() + timeout
  return conclude(map, key, encoded_key, request, deadline, nil, ask(map, key, encoded_key, request, deadline, false))
end
