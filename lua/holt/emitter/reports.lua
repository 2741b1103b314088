--- What becomes of the events of `notify`. No caller waits for them, so `dropped` reports their loss, and the end of a node waits.
--
-- - That wait comes after the hooks of `holt.on_stop`, which may notify too, and ends with `drain_timeout`.
-- - It also ends when no event has been answered for a second, so that an absent subscriber does not hold up a stop.
-- - holt.node.exit has the wait of `holt.exit`, and the warning of an exit that does not wait.
-- @module holt.emitter.reports
local core = require("holt.core")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local log_limit = require("holt.script.log_limit")
local scope = require("holt.script.scope")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local SILENCE_MAX = 1 -- seconds

---@class holt.PendingEvents: holt.ResourceGroup
---@field count integer Events in flight, which a member counts for each subscriber.
---@field dropped? integer Events that the node's emitters have dropped so far.
---@field progress? holt.WaitQueue While the node closes, it is woken at each answer.

---@class holt.Node
---@field pending_events? holt.PendingEvents

---@param group holt.PendingEvents
---@param reason holt.EndReason
local function flush(group, reason)
  local node = assert(group.node)
  local deadline = core.now() + drain.time_left(node)
  group.progress = group.progress or wait_queue.new()
  while group.count > 0 and core.now() < deadline do
    if not group.progress:wait(math.min(deadline, core.now() + SILENCE_MAX)) then
      break
    end
  end
  -- After a mere close, the emitters report these events as dropped. A process that stops does not live that long.
  if group.count > 0 and reason == "stop" then
    core.log("warn", ("%s: the node stops, and %d events of emitter:notify have not been acknowledged"):format(node.name, group.count))
  end
end

local PENDING = scope.kind({ name = "subscriber", close = flush })

---Count more events for which the end of the node waits.
---@param node holt.Node
---@param count integer
---@return holt.PendingEvents
function M.begin(node, count)
  local group = node.pending_events or scope.group(scope.process, PENDING, node) --[[@as holt.PendingEvents]]
  node.pending_events = group
  group.count = (group.count or 0) + count
  return group
end

---So many of them were answered, or given up.
---@param group holt.PendingEvents
---@param count integer
function M.settle(group, count)
  group.count = group.count - count
  if group.progress then
    group.progress:wake_all(true)
  end
end

---An event did not get to a node, or nobody can tell. Without a listener for `dropped`, the log gets a warning, with a rate limit.
---@param emitter holt.SharedEmitter
---@param event string
---@param name string Of the node.
---@param err holt.Error
function M.drop(emitter, event, name, err)
  local pending = emitter.node.pending_events
  if pending then
    pending.dropped = (pending.dropped or 0) + 1
  end
  emitter.dropped = emitter.dropped + 1
  if emitter.events:fire("dropped", event, name, err) then
    return
  end
  local label = ("%s: emitter '%s'"):format(emitter.node.name, emitter.name)
  emitter._drop_limit = emitter._drop_limit or log_limit.new(emitter.node, label, "unconfirmed events")
  if emitter._drop_limit:admits(("%s %s"):format(name, err.code)) then
    local doubt = err.may_have_run and "; it may still arrive" or ""
    core.log("warn", ("%s: the delivery of '%s' to %s was not confirmed; %s%s"):format(label, event, name, tostring(err), doubt))
  end
end

---An event of `notify` was not sent to a node, and the caller gets the error too.
---@type fun(emitter: holt.SharedEmitter, event: string, name: string, err: holt.Error): holt.Error
function M.leave_out(emitter, event, name, err)
  err.node = name
  err.message = ("emitter:notify: '%s' to %s: %s"):format(event, name, err.message)
  M.drop(emitter, event, name, err)
  return err
end

---The error of an event that a node has refused in its reply to a batch.
---@type fun(name: string, cause: holt.Error): holt.Error
function M.refusal(name, cause)
  return errors.new("remote_error", cause.message, { node = name, remote = core.mark_err(cause), may_have_run = false })
end

return M
