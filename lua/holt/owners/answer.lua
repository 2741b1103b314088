--- The owner's side of `map:call`: the calls of a key take turns, and each reaches the handler at most once.
--
-- A call that an owner's handler makes is *nested*. A closing partition takes only nested calls, and only while one of its own handlers
-- waits in `map:call`, since that handler may be waiting for this very call. Any other call could be cut off by the end of the node, and
-- would delay the hand-over. If the owner of the called key has ended already, it starts again for that call.
-- @module holt.owners.answer
local arguments = require("holt.util.arguments")
local branches = require("holt.script.branches")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local owner = require("holt.owners.owner")
local records = require("holt.script.records")
local register = require("holt.owners.register")
local semaphore = require("holt.util.semaphore")
local trace = require("holt.trace")

local M = {}

local REPLY_TIME = 0.25 -- The most seconds that `core.caller_time_left` keeps back for the reply.

local keyed_tasks = records.keyed_tasks
local now = core.now

---A call in flight.
---@class holt.OwnerCall
---@field owner holt.Activation
---@field current lightuserdata Its task.
---@field cancel fun(): boolean
---@field deadline number Its caller has given up by then.
---@field nested_count? integer The calls that its handler waits for.
local Call = {}

function Call:__close()
  local each = self.owner
  each.call = nil
  keyed_tasks[self.current] = nil
  each.host:end_call(each)
  if each.turn then
    M.pass_turn(each)
  end
  owner.notify(each)
end

--- Nested calls --------------------------------------------------------------------------------------------------------

---@param call holt.OwnerCall
local function end_nested(call)
  call.nested_count = call.nested_count - 1
end

---If the running task handles a call, note that it waits in `map:call`, until the result is closed.
---@return holt.Guard|nil
function M.begin_nested()
  local task = branches.root_task()
  local call = keyed_tasks[task] and keyed_tasks[task].call
  if call and call.current == task then
    call.nested_count = (call.nested_count or 0) + 1
    return defer(end_nested, call)
  end
end

---@param partition holt.OwnerPartition
---@return holt.OwnerCall|nil call One whose handler waits in `map:call`.
local function find_waiting_call(partition)
  for _, call in pairs(partition.calls) do
    if (call.nested_count or 0) > 0 then
      return call
    end
  end
end

---@param partition holt.OwnerPartition
---@param is_nested any
---@return boolean
local function takes_call(partition, is_nested)
  if partition.state == "closing" and is_nested == true then
    return find_waiting_call(partition) ~= nil
  end
  return partition.state == "open"
end

--- Turns ---------------------------------------------------------------------------------------------------------------

---@param self holt.Activation
function M.pass_turn(self)
  local turn = assert(self.turn)
  turn:release()
  if turn:is_free() then
    self.turn = nil
  end
end

---@param host holt.OwnerHost
local function end_waiting(host)
  host.waiting_calls = host.waiting_calls - 1
end

---@param self holt.Activation
---@return boolean has_turn False if the owner retires, or the caller's time is nearly over.
local function await_turn(self)
  local host = self.host
  host.waiting_calls = host.waiting_calls + 1
  local _ <close> = defer(end_waiting, host)
  local seconds = core.caller_time_left() or 0
  if self.is_in_backoff then -- Wait only half the time, so that the refusal reaches a distant caller before its timeout.
    seconds = seconds / 2
  end
  self.turn = self.turn or semaphore.new(0)
  local earlier = self.call
  if self.turn:acquire(now() + seconds) then
    return true
  elseif earlier and self.call == earlier and self.state == "active" then
    owner.warn(self, "was busy with one call until the next had timed out; holt tasks shows where it waits")
  end
  return false
end

---@param host holt.OwnerHost
---@return integer
local function backlog_of(host)
  return host.waiting_calls
end

---`owner:serve`: answer `map:call` for this key. A later handler replaces an earlier one.
---@param self holt.Activation
---@param handler function
function M.serve(self, handler)
  handler = arguments.callable("owner:serve", handler)
  if self.state ~= "active" then
    return
  elseif self.turn and not self.handler then
    M.pass_turn(self)
  end
  local host = self.host
  local entry = self.registration.entry
  local record = records.of(host.node, "service", host.map.name, handler, entry.scope)
  records.tie(record, entry)
  records.add_backlog(record, host, backlog_of)
  host.failures:remove(self.encoded_key)
  self.record = record
  self.handler = handler
end

--- Answers -------------------------------------------------------------------------------------------------------------

---@type holt.SpanDescriber
local function describe_span(self)
  local name = self.host.map.name
  return name, "server", {
    ["rpc.system"] = "holt",
    ["rpc.method"] = name,
    ["holt.origin"] = assert(core.event()).origin,
    ["holt.key"] = records.key_text(self.key),
  }
end

---@param self holt.Activation
---@param outcome holt.Outcome
---@param ... any
---@return any ...
local function reply(self, outcome, ...)
  local problem = ...
  if outcome == "returned" then
    return ...
  elseif outcome == "failed" then
    return nil, problem
  elseif errors.as_returned(problem.value) then
    return nil, problem.value
  elseif owner.is_held(self) or not errors.is_transient(problem.value, "canceled", "fenced") then
    owner.raise(self, problem, ("handler of requests for %s from %s"):format(owner.describe(self), assert(core.event()).origin))
  end
  local key = records.key_text(self.key)
  local text = ("map:call: the ownership of '%s' in map '%s' has ended during the call"):format(key, self.host.map.name)
  return errors.fail("unreachable", text, { may_have_run = true, node = self.host.node.name })
end

---The active owner of a key. A key that is called starts ahead of the others.
---@param host holt.OwnerHost
---@param encoded_key string
---@param is_nested any
---@return holt.Activation|nil
local function find_owner(host, encoded_key, is_nested)
  local found = host.owners[encoded_key]
  local is_replaced = found and host.registration and found.registration ~= host.registration
  if is_replaced then
    owner.retire_if_obsolete(found)
  end
  if host.owners[encoded_key] or type(encoded_key) ~= "string" then
    return host.owners[encoded_key]
  end
  local partition = host:partition_of(encoded_key)
  if partition.state == "open" then
    host:start_if_due(encoded_key)
  elseif takes_call(partition, is_nested) and not partition.has_unknown_write then
    host:start_owner(partition, encoded_key, host.registration or assert(find_waiting_call(partition)).owner.registration)
  end
  return host.owners[encoded_key]
end

---@param self holt.Activation
---@param is_nested any
---@return boolean
local function may_begin_call(self, is_nested)
  if self.state ~= "active" or self.key_loss then
    return false
  end
  local latest = self.host.registration
  return (latest == self.registration or latest == nil) and takes_call(self.partition, is_nested)
end

---Give a request to the handler of its key, in the task of that request.
---@param host holt.OwnerHost
---@param encoded_key string
---@param request any
---@param is_nested any
---@return any ...
function M.answer(host, encoded_key, request, is_nested)
  local self = find_owner(host, encoded_key, is_nested)
  if not self or not may_begin_call(self, is_nested) then
    return nil, register.NOT_TAKEN
  end
  local must_wait = self.turn or self.call or not self.handler
  if must_wait and not await_turn(self) then
    return nil, register.NOT_TAKEN
  end
  local has_become_obsolete = must_wait and not may_begin_call(self, is_nested)
  if has_become_obsolete or not host.offer:is_held() then
    if must_wait then
      M.pass_turn(self)
    end
    return nil, register.NOT_TAKEN
  end
  local current = core.current() --[[@as lightuserdata]]
  local deadline = now() + (core.caller_time_left() or 0) + REPLY_TIME
  local call <close> = setmetatable({ owner = self, current = current, cancel = core.canceler(), deadline = deadline }, Call)
  self.call = call
  self.partition.calls[self] = call
  keyed_tasks[current] = self
  local record = self.record --[[@as holt.HandlerRecord]]
  local handler = self.handler --[[@as function]]
  if not trace.is_on then
    return reply(self, invoke.try(record, handler, request))
  end
  local span <close> = trace.enter(require("holt.trace.bus").checked(core.request_context()), describe_span, self)
  return span:pass(reply(self, invoke.try(record, handler, request)))
end

return M
