--- One activation of one key: the `owner` that the script's function gets.
--
--   active ──retire──> draining ──its call ends, or drain_timeout──> canceled ──its function, call and writes end──> gone
--
-- Only then does the host start the key again, or release its partition. An idle owner has no task.
-- @module holt.owners.owner
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local log_limit = require("holt.script.log_limit")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local records = require("holt.script.records")
local register = require("holt.owners.register")
local scope = require("holt.script.scope")
local semaphore = require("holt.util.semaphore")
local trace = require("holt.trace")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RESTART_MIN = 0.1 -- Seconds until a function that has failed starts again.
local RESTART_MAX = 30 -- That pause doubles up to this. It is reset when the function has run for as long.
local CLEANUP_MIN = 1 -- Seconds that canceled code has at least to unwind.
local TXN_RULES = { timeout = { "seconds" }, fence = { "integer", min = 1 }, optimistic = { "boolean" } }

---@class holt.Activation
---@field key any
---@field revision integer Of the claim.
---@field encoded_key string
---@field host holt.OwnerHost
---@field partition holt.OwnerPartition
---@field registration holt.OwnerRegistration
---@field state "active"|"draining"|"canceled"
---@field turn? holt.LocalSemaphore Only while calls wait for the first handler, or for an earlier call.
---@field write_count integer Transactions in flight.
---@field handler? function
---@field record? holt.HandlerRecord Of the handler.
---@field task? holt.Task Until the function has ended.
---@field current? lightuserdata The same task, once it runs.
---@field call? { owner: holt.Activation, current: lightuserdata, cancel: function } The call in flight.
---@field pauses? holt.Backoff After a failure, for the next activation.
---@field changed? holt.WaitQueue While it waits for its end.
local Owner = {}
Owner.__index = Owner
Owner.__name = "holt.owner"

---@param self holt.Activation
---@return boolean
local function is_held(self)
  return self.state ~= "canceled" and self.host:is_held()
end

---@param self holt.Activation
local function notify(self)
  if self.changed then
    self.changed:wake_all()
  end
end

--- The end -------------------------------------------------------------------------------------------------------------

---@param self holt.Activation
---@param spared? table<lightuserdata, true>
local function cancel(self, spared)
  if self.state == "canceled" then
    return
  end
  spared = spared or {}
  self.state = "canceled"
  if self.task and not spared[self.current] then
    self.task:cancel()
  end
  if self.call and not spared[self.call.current] then
    self.call.cancel()
  end
  notify(self)
end

---@param self holt.Activation
---@param problem string
local function warn(self, problem)
  local host = self.host
  if log_limit.is_due(host, problem) then
    core.log("warn", ("%s: map '%s': the owner of '%s' %s"):format(host.node.name, host.map.name, self.key, problem))
  end
end

---@param self holt.Activation
local function await_end(self)
  local changed = wait_queue.new()
  local timeout = self.registration.drain_timeout
  self.changed = changed
  if not changed:wait_until(function() return not self.call or self.state == "canceled" end, core.now() + timeout) then
    warn(self, "has not answered a call within drain_timeout, so that call is canceled")
  end
  cancel(self)
  if not changed:wait_until(function() return not self.call and not self.current end, core.now() + math.max(timeout, CLEANUP_MIN)) then
    warn(self, "was canceled, and has not ended within drain_timeout; the key no longer waits for it")
  end
  changed:wait_until(function() return self.write_count == 0 end)
  self.host:remove_owner(self)
end

---Take no further call, and end after the call in flight. It does not wait.
---@param self holt.Activation
function M.retire(self)
  if self.state ~= "active" then
    return
  end
  self.state = "draining"
  if self.turn then
    self.turn:dismiss()
  end
  if not self.call then
    cancel(self)
  end
  core.go(await_end, self)
end

---As `retire`, but the call in flight is canceled too.
---@param self holt.Activation
---@param spared? table<lightuserdata, true>
function M.abort(self, spared)
  M.retire(self)
  cancel(self, spared)
end

--- The function --------------------------------------------------------------------------------------------------------

---A hand-over cancels thousands of functions at once, and a traceback for each would hold the loop for seconds.
---@param value any
---@return holt.Raised
local function catch(value)
  if errors.has_code(value, "canceled") then
    return { value = value }
  end
  return invoke.catch(value)
end

---@param self holt.Activation
local function leave_function(self)
  scope.background_runs[assert(self.current)] = nil
  self.task = nil
  self.current = nil
  notify(self)
end

---@param self holt.Activation
---@param pauses? holt.Backoff
local function run(self, pauses)
  local registration = self.registration
  local current = assert(core.current())
  local guard <close> = defer(leave_function, self)
  self.current = current
  scope.background_runs[current] = registration.entry.scope
  if pauses then
    pauses:sleep()
  end
  if not is_held(self) then -- The host is about to abort this owner.
    return
  end
  local began = core.now()
  local outcome, problem = core.record_try(registration.record.counters, catch, registration.f, self.key, self)
  guard:dismiss()
  leave_function(self)
  if outcome == "returned" then
    return
  end
  local err = outcome == "raised" and problem.value or problem
  local is_ending = self.state ~= "active" or not is_held(self)
  if is_ending and errors.is_transient(err, "canceled", "fenced", "closed") then
    return
  end
  if not pauses or core.now() - began >= RESTART_MAX then
    pauses = backoff.new(RESTART_MIN, RESTART_MAX)
  end
  self.pauses = pauses
  M.retire(self)
  if outcome == "raised" then
    invoke.raise_again(problem)
  end
  invoke.log_failure(registration.record, problem)
end

---@param host holt.OwnerHost
---@param partition holt.OwnerPartition
---@param encoded_key string
---@param pauses? holt.Backoff The function starts after the next of these pauses.
---@return holt.Activation
function M.start(host, partition, encoded_key, pauses)
  local registration = assert(host.registration)
  local self = setmetatable({
    key = object.decoded(host.map[1], encoded_key, true),
    revision = partition.revision,
    encoded_key = encoded_key,
    host = host,
    partition = partition,
    registration = registration,
    state = "active",
    write_count = 0,
  }, Owner)
  self.task = core.name_task(core.go(run, self, pauses), "owner", registration.f)
  return self
end

---@return boolean
function Owner:is_held()
  return is_held(self)
end

--- Calls ---------------------------------------------------------------------------------------------------------------

---@param self holt.Activation
---@return boolean has_turn False if the owner retires, or the caller's time is nearly over.
local function await_turn(self)
  if self.handler and not self.call and not self.turn then
    return true
  end
  local host = self.host
  host.waiting_calls = host.waiting_calls + 1
  local _ <close> = defer(function() host.waiting_calls = host.waiting_calls - 1 end)
  self.turn = self.turn or semaphore.new(0)
  local earlier = self.call
  if self.turn:acquire(core.now() + core.cap_timeout(assert(core.event()).left or 0)) then
    return true
  elseif earlier and self.call == earlier and self.state == "active" then
    warn(self, "was busy with one call until the next had timed out; holt tasks shows where it waits")
  end
  return false
end

---@param self holt.Activation
local function pass_turn(self)
  local turn = self.turn
  if turn then
    turn:release()
    if turn:is_free() then
      self.turn = nil
    end
  end
end

---@param host holt.OwnerHost
---@return integer
local function backlog_of(host)
  return host.waiting_calls
end

---Answer `map:call` for this key. A later handler replaces an earlier one.
---@param handler function
function Owner:serve(handler)
  handler = arguments.callable("owner:serve", handler)
  if self.state ~= "active" then
    return
  elseif not self.handler then
    pass_turn(self)
  end
  local entry = self.registration.entry
  local record = records.of(self.host.node, "service", self.host.map.name, handler, entry.scope)
  records.tie(record, entry)
  records.add_backlog(record, self.host, backlog_of)
  self.record = record
  self.handler = handler
end

local Call = {
  __close = function(call)
    local self = call.owner
    self.call = nil
    pass_turn(self)
    notify(self)
  end,
}

---@type holt.SpanDescriber
local function describe_call(name)
  return name, "server", { ["rpc.system"] = "holt", ["rpc.method"] = name, ["holt.origin"] = assert(core.event()).origin }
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
  elseif is_held(self) or not errors.is_transient(problem.value, "canceled", "fenced") then
    invoke.raise_again(problem)
  end
  local text = ("map:call: the ownership of '%s' in map '%s' has ended during the call"):format(self.key, self.host.map.name)
  return errors.fail("unreachable", text, { may_have_run = true, node = self.host.node.name })
end

---Give a request to the handler, in the task of that request.
---@param self holt.Activation|nil
---@param request any
---@return any ...
function M.answer(self, request)
  if not self or self.state ~= "active" or not await_turn(self) then
    return nil, register.NOT_TAKEN
  end
  local call <close> = setmetatable({ owner = self, current = core.current(), cancel = core.canceler() }, Call)
  self.call = call
  if self.state ~= "active" or not is_held(self) then
    return nil, register.NOT_TAKEN
  end
  local record, handler = assert(self.record), assert(self.handler)
  if not trace.is_on then
    return reply(self, invoke.try(record, handler, request))
  end
  local span <close> = trace.enter(require("holt.trace.bus").checked(core.request_context()), describe_call, self.host.map.name)
  return span:pass(reply(self, invoke.try(record, handler, request)))
end

--- Transactions --------------------------------------------------------------------------------------------------------

---@param self holt.Activation
---@return holt.Error
local function fenced(self)
  return errors.new("fenced", ("owner:txn: this ownership of '%s' in map '%s' has ended"):format(self.key, self.host.map.name))
end

---@param self holt.Activation
---@return boolean
local function has_lost_claim(self)
  local claim, err = register.of(self.host.map):entry(self.partition.number, { linearizable = true })
  if claim then
    return claim.revision ~= self.revision
  end
  return err == nil
end

---@param self holt.Activation
---@param body function
---@param opts table
---@return table results Those of `invoke.try`.
local function commit(self, body, opts)
  local node = self.host.node
  local _ <close> = defer(function()
    self.write_count = self.write_count - 1
    notify(self)
  end)
  local results = table.pack(invoke.try(records.NONE, node.txn, node, body, opts))
  local err = results[1] == "failed" and results[2]
  if errors.has_code(err, "unknown") then -- Only a new claim makes sure that this write cannot arrive later.
    self.host:close_partition(self.partition)
  elseif errors.has_code(err, "contended") and has_lost_claim(self) then
    results[2] = fenced(self)
  end
  return results
end

---`node:txn` that expects the claim. It has a task of its own, so that the owner learns the outcome even if the caller is canceled.
---@param body function
---@param opts? table
---@return true|nil ok
---@return any ...
function Owner:txn(body, opts)
  body = arguments.callable("owner:txn", body)
  opts = options.check("owner:txn", opts, TXN_RULES)
  if not is_held(self) then
    return nil, fenced(self)
  end
  local claims = register.of(self.host.map)
  local is_awaited = true
  local _ <close> = defer(function() is_awaited = false end)
  local function guarded(t)
    if not is_awaited or not is_held(self) then
      return t:abort(fenced(self))
    end
    t._wrapped = body
    t:expect(claims, self.partition.number, self.revision)
    return body(t)
  end
  self.write_count = self.write_count + 1
  local _, results = assert(core.go_quiet(trace.is_on and trace.bind(commit) or commit, self, guarded, opts):join())
  if results[1] == "raised" then
    invoke.raise_again(results[2])
  elseif results[1] == "failed" then
    return nil, results[2]
  end
  return table.unpack(results, 2, results.n)
end

object.finish(Owner, "owner", "encoded_key")

return M
