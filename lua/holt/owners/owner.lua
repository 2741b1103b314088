--- One activation of one key: the `owner` that the script's function gets. answer.lua has its calls, and txn.lua its writes.
--
--   active ──retire──> draining ──its call and writes end, or time is up──> canceled ──its function, call and writes end──> gone
--
-- Only then does the host start the key again, or release its partition. So canceled code may still write while it unwinds, unless the
-- owner is *fenced*. An idle owner has no task. What the function has started ends when the owner is canceled (holt.script.terms).
-- @module holt.owners.owner
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local log_limit = require("holt.script.log_limit")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local terms = require("holt.script.terms")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local CLEANUP_MIN = 1 -- Seconds that canceled code has at least to unwind.

---Why an owner may not write any more.
---@alias holt.FenceReason
---| "removed" Its key was removed.
---| "changed" Its key has changed while the host missed changes, so it may have been removed.
---| "lost" Another node may have its partition.
---| "ended" The host has stopped waiting for it.

---@class holt.Activation
---@field key any
---@field revision integer Of the claim.
---@field encoded_key string
---@field host holt.OwnerHost
---@field partition holt.OwnerPartition
---@field registration holt.OwnerRegistration
---@field state "active"|"draining"|"canceled"
---@field write_count integer Transactions in flight.
---@field fenced_by? holt.FenceReason
---@field key_loss? "removed"|"changed" Set if its key was removed, or may have been.
---@field has_unknown_write? boolean The script has not learned the outcome of a write, so its memory may be wrong.
---@field is_in_backoff? boolean Its function waits to start again.
---@field turn? holt.LocalSemaphore Only while calls wait for the first handler, or for an earlier call.
---@field handler? function
---@field record? holt.HandlerRecord Of the handler.
---@field task? holt.Task Until the function has ended.
---@field current? lightuserdata The same task, once it runs.
---@field term? holt.Term From the start of the function until the owner is canceled, unless the function has ended and started nothing.
---@field unwinding? holt.Task[] The tasks that the end of that term has canceled, if there are any.
---@field call? holt.OwnerCall The call in flight.
---@field pauses? holt.Backoff After a failure, for the next activation.
---@field changed? holt.WaitQueue Once a task has waited for a change of this owner.
local Owner = {}
Owner.__index = Owner
Owner.__name = "holt.owner"

---init.lua adds the methods of the other files.
M.class = Owner --[[@as table]]

---@param self holt.Activation
---@return boolean
function M.is_held(self)
  return self.state ~= "canceled" and not self.fenced_by and self.host.offer:is_held()
end

---@param self holt.Activation
---@return boolean
function M.may_write(self)
  if self.fenced_by or not self.host.offer:is_held() then
    return false
  elseif self.state ~= "canceled" then
    return true
  end
  local is_unwinding = (self.current or self.call or self.unwinding) ~= nil
  return is_unwinding and not self.has_unknown_write
end

---@param self holt.Activation
function M.notify(self)
  if self.changed then
    self.changed:wake_all()
  end
end

---Wait until `check` holds. It is called again after each `notify`.
---@param self holt.Activation
---@param check fun(): any
---@param deadline? number
---@return any
function M.await(self, check, deadline)
  self.changed = self.changed or wait_queue.new()
  return self.changed:wait_until(check, deadline)
end

--- Reports -------------------------------------------------------------------------------------------------------------

---@param self holt.Activation
---@return string
function M.describe(self)
  return ("key '%s' of map '%s'"):format(records.key_text(self.key), self.host.map.name)
end

---@param self holt.Activation
---@param problem string
function M.warn(self, problem)
  local host = self.host
  if log_limit.is_due(host, problem) then
    core.log("warn", ("%s: map '%s': the owner of '%s' %s"):format(host.node.name, host.map.name, records.key_text(self.key), problem))
  end
end

---Raise what the script has raised, so that the runtime's report names the key.
---@param self holt.Activation
---@param raised holt.Raised
---@param what string The code that has raised it, with the key.
function M.raise(self, raised, what)
  invoke.raise_as(raised, what, self.host.failures.log)
end

---The runtime drops what a canceled task raises, but such an error may mean that the last save is lost.
---@param self holt.Activation
---@param raised holt.Raised
local function log_cleanup_error(self, raised)
  local is_meant = self.fenced_by == "removed" and errors.has_code(raised.value, "fenced")
  if is_meant or invoke.is_cancellation(raised) then
    return
  end
  local text = ("the cleanup of %s raised an error: %s"):format(M.describe(self), errors.text(raised.value))
  records.count_error(self.registration.record, raised.value)
  if self.host.failures.log:admits(text) then
    core.log("warn", ("%s: %s\n%s"):format(self.host.node.name, text, invoke.script_traceback(raised)))
  end
end

--- The end -------------------------------------------------------------------------------------------------------------

---@param self holt.Activation
---@return boolean
local function is_idle(self)
  return not self.call and self.write_count == 0
end

---@param self holt.Activation
---@param spared? table<lightuserdata, true>
local function cancel(self, spared)
  if self.state == "canceled" then
    return
  end
  self.state = "canceled"
  if self.key_loss == "removed" then -- A last save would bring the key or its state back.
    self.fenced_by = self.fenced_by or "removed"
  end
  if self.write_count > 0 then
    self.has_unknown_write = true
  end
  if self.task and not (spared and spared[self.current]) then
    self.task:cancel()
  end
  if self.call and not (spared and spared[self.call.current]) then
    self.call.cancel()
  end
  if self.term then
    local canceled = terms.finish(self.term, spared)
    self.term = nil
    self.unwinding = canceled[1] and canceled
  end
  M.notify(self)
end

---@param self holt.Activation
local function cut_short(self)
  if self.call and self.state ~= "canceled" then
    M.warn(self, "has not answered a call within drain_timeout, so that call is canceled")
  end
  cancel(self)
end

---@param self holt.Activation
---@param call_deadline number
local function await_end(self, call_deadline)
  local timeout = self.registration.drain_timeout
  M.await(self, function() return is_idle(self) or self.state == "canceled" end, math.max(core.now() + timeout, call_deadline))
  cut_short(self)
  local deadline = core.now() + math.max(timeout, CLEANUP_MIN)
  if not M.await(self, function() return not self.call and not self.current end, deadline) then
    M.warn(self, "was canceled, and has not ended within drain_timeout; the key no longer waits for it")
  end
  for _, task in ipairs(self.unwinding or {}) do
    task:join(math.max(0, deadline - core.now()))
    if task:cancel() then
      M.warn(self, "has started a task that was canceled, and has not ended within drain_timeout; it must raise 'canceled' again")
    end
  end
  self.fenced_by = self.fenced_by or "ended"
  M.await(self, function() return self.write_count == 0 end)
  self.host:remove_owner(self)
end

---Take no further call, and end after the call and the writes in flight. It does not wait.
---@param self holt.Activation
---@param call_deadline? number The call may run until then, and at least for `drain_timeout`.
function M.retire(self, call_deadline)
  if self.state ~= "active" then
    return
  end
  self.state = "draining"
  if self.turn then
    self.turn:dismiss()
  end
  if is_idle(self) then
    cancel(self)
  end
  if is_idle(self) and not (self.current or self.unwinding) then
    self.host:remove_owner(self)
  else
    self.registration.ending[self] = true
    core.go(await_end, self, call_deadline or 0)
  end
end

---As `retire`, but the call in flight is canceled too.
---@param self holt.Activation
---@param spared? table<lightuserdata, true>
function M.abort(self, spared)
  M.retire(self)
  cancel(self, spared)
end

---Retire an owner whose partition does not need it, whose key is gone, or whose code a reload has replaced.
---@param self holt.Activation
---@return boolean has_retired It was active until now.
function M.retire_if_obsolete(self)
  local was_active = self.state == "active"
  local latest = self.host.registration
  local has_calls = self.call ~= nil or self.turn ~= nil
  if self.partition.state == "closed" then
    M.retire(self)
    if self.call then -- The partition has waited for it already.
      cut_short(self)
    end
  elseif self.key_loss or (self.partition.state == "closing" and not has_calls) then
    M.retire(self)
  elseif latest and latest ~= self.registration then
    M.retire(self, self.call and self.call.deadline)
  end
  return was_active and self.state ~= "active"
end

---@param self holt.Activation
---@param reason holt.FenceReason
function M.fence(self, reason)
  self.fenced_by = self.fenced_by or reason
  M.notify(self)
end

---Its key is gone, so the host will retire it.
---@param self holt.Activation
---@param reason "removed"|"changed"
function M.lose_key(self, reason)
  self.key_loss = reason
  M.fence(self, reason)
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
  local current = assert(self.current)
  scope.background_runs[current] = nil
  records.keyed_tasks[current] = nil
  self.task = nil
  self.current = nil
  M.notify(self)
end

---Report the error of the function, and let the host start it again after a pause.
---@param self holt.Activation
---@param outcome holt.Outcome "failed" or "raised".
---@param problem any
---@param pauses holt.Backoff
local function fail(self, outcome, problem, pauses)
  local record = self.registration.record
  local err = problem
  if outcome == "raised" then
    err = problem.value
  end
  local is_ending = self.state ~= "active" or not M.is_held(self)
  if outcome == "raised" and self.state == "canceled" then
    return log_cleanup_error(self, problem)
  elseif is_ending and errors.is_transient(err, "canceled", "fenced", "closed") then
    return
  end
  if self.state == "active" then -- Otherwise the key may have its next owner already.
    self.host.failures:add(self.encoded_key, self.key, err)
  end
  self.pauses = pauses
  M.retire(self)
  if outcome == "raised" then
    M.raise(self, problem, ("owner at %s for %s"):format(record.place, M.describe(self)))
  end
  records.count_error(record, err) -- The runtime counts only the errors that are raised.
  invoke.log_failure(record, err, ("for key '%s' returned"):format(records.key_text(self.key)))
end

---@param self holt.Activation
---@param pauses? holt.Backoff
---@param key_error? holt.Error The codec has refused the key.
local function run(self, pauses, key_error)
  local registration = self.registration
  local current = assert(core.current())
  local guard <close> = defer(leave_function, self)
  self.current = current
  scope.background_runs[current] = registration.entry.scope
  records.keyed_tasks[current] = self
  if pauses then
    pauses:sleep()
    self.is_in_backoff = nil
    self.host.failures:note_restart(self.encoded_key)
  end
  if not M.is_held(self) then -- The key starts again if a late renewal saves the offer.
    return M.retire(self)
  end
  local began = core.now()
  local outcome, problem = "failed", key_error ---@type holt.Outcome, any
  if not key_error then
    local term = {} ---@type holt.Term
    self.term = term
    outcome, problem = terms.try(term, registration.record, catch, registration.f, self.key, self)
    if not term.resources then
      self.term = nil
    end
  end
  guard:dismiss()
  leave_function(self)
  if outcome ~= "returned" then
    fail(self, outcome, problem, terms.restart_pauses(pauses, began))
  elseif self.state == "active" then
    self.host.failures:remove(self.encoded_key)
  end
end

---@param registration holt.OwnerRegistration
---@param partition holt.OwnerPartition
---@param encoded_key string
---@param pauses? holt.Backoff The function starts after the next of these pauses.
---@return holt.Activation
function M.start(registration, partition, encoded_key, pauses)
  local is_decoded, key = core.object_decode(registration.map[1], encoded_key, true)
  local key_error
  if not is_decoded then
    key_error = key
    key = encoded_key
  end
  local self = setmetatable({
    key = key,
    revision = partition.revision,
    encoded_key = encoded_key,
    host = registration.host,
    partition = partition,
    registration = registration,
    state = "active",
    write_count = 0,
  }, Owner)
  if pauses then
    self.is_in_backoff = true
  end
  self.task = core.name_task(core.go(run, self, pauses, key_error), "owner", registration.f)
  return self
end

---For the owner's function this stays true until the pending cancel is raised. Otherwise `while owner:is_held()` would end first, and the
---cancel would interrupt the cleanup.
---@return boolean
function Owner:is_held()
  if self.state == "canceled" and core.current() == self.current and core.is_cancel_pending() then
    return M.may_write(self)
  end
  return M.is_held(self)
end

return M
