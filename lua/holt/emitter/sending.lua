--- `publish` and `notify`: an encoded event goes to each node that subscribes to it.
-- @module holt.emitter.sending
local absence = require("holt.emitter.absence")
local batches = require("holt.emitter.send_queue.batches")
local branches = require("holt.script.branches")
local core = require("holt.core")
local errors = require("holt.errors")
local inbox = require("holt.emitter.inbox")
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local progress = require("holt.emitter.send_queue.progress")
local reports = require("holt.emitter.reports")
local requests = require("holt.emitter.send_queue.requests")
local room = require("holt.emitter.send_queue.room")
local send_queue = require("holt.emitter.send_queue")
local subscriptions = require("holt.emitter.subscriptions")
local trace = require("holt.trace")

local M = {}

local receivers_of, EVENT_COST = subscriptions.receivers, send_queue.EVENT_COST
local caller_time_left = core.caller_time_left
local note_publish, callers = core.note_publish, branches.callers

local TICK = 0.001 -- seconds; timers are no finer than this

---@param self holt.SharedEmitter
---@param err holt.Error
---@return holt.Error
local function leave_out(self, event, name, err)
  err.node, err.message = name, ("emitter:notify: '%s' to %s: %s"):format(event, name, err.message)
  reports.drop(self, event, name, err)
  return err
end

---Notify these nodes. It waits for room at all of them at once, for the handle's time-out in all.
---@param self holt.SharedEmitter
---@param receivers holt.Receivers
---@param event string
---@param bytes string
---@return boolean|nil has_receivers
---@return holt.Error? err Of the last node that was left out.
function M.notify_all(self, receivers, event, bytes)
  local count, lost = #receivers, nil
  local own = receivers.own
  local full = batches.add(self, receivers.others, event, bytes)
  local wait <close> = full and room.queue(full, requests.single(self, event, bytes, trace.is_on and trace.current()))
  if own then
    local is_heard, err = self.inbox:notify(event, bytes, self.timeout)
    if is_heard then
      self.sent = self.sent + 1
    else
      count = count - 1 -- A restarted member still has the subscriptions of its former process.
    end
    lost = err and leave_out(self, event, own.name, err)
  end
  if wait then
    wait:await(function(name, err)
      lost = leave_out(self, event, name, err)
    end)
  end
  if #receivers.others > 2 then -- The limits of their send queues pace one or two other nodes.
    progress.pace(self, receivers, #event + #bytes)
  end
  if lost then
    return nil, lost
  end
  return count > 0
end

---@param self holt.SharedEmitter
---@param event string
---@param bytes string
---@return boolean|nil has_receivers
---@return holt.Error? err
function M.notify(self, event, bytes)
  local receivers, err = receivers_of(self, event)
  if not receivers then
    return nil, err
  end
  return M.notify_all(self, receivers, event, bytes)
end

---@param deadline number
---@return number
local function time_until(deadline)
  return math.max(0, deadline - core.now())
end

-- Report the absent nodes, and return the other remote ones. A client that has restarted is not reported for its former process.
---@param self holt.SharedEmitter
---@param receivers holt.Receivers
---@param absent table<holt.SendQueue, true>
---@param on_reply function
---@return holt.Receiver[]
local function skip(self, receivers, absent, on_reply)
  local function is_present(receiver)
    return not absent[receiver.send_queue]
  end
  local present_names = lists.set(lists.pluck(lists.filter(receivers, is_present), "name"))
  for _, receiver in ipairs(receivers.others) do
    if absent[receiver.send_queue] then
      missed.note(self, receiver.send_queue)
    end
    if absent[receiver.send_queue] and present_names[receiver.name] then
      on_reply(receiver.name, false)
    elseif absent[receiver.send_queue] then
      on_reply(receiver.name, nil, absence.not_sent(receiver.name))
    end
  end
  return lists.filter(receivers.others, is_present)
end

-- The publisher's caller cannot wait any longer: report the nodes that owe a reply. Their events stay on their way.
---@param request holt.EmitterRequest
---@param receivers holt.Receivers
---@param reply_counts table<string, integer> By name, which two clients may share.
local function abandon(request, receivers, reply_counts)
  local on_reply = assert(request.on_reply)
  local receiver_counts = {}
  request.on_reply = function() end
  for _, receiver in ipairs(receivers) do
    local name = receiver.name
    receiver_counts[name] = (receiver_counts[name] or 0) + 1
    if receiver_counts[name] > (reply_counts[name] or 0) then
      local text = "'%s' has not answered before the deadline of the request that publishes; it may have run, or may yet"
      on_reply(name, nil, errors.new("timeout", text:format(name), { node = name, may_have_run = true }))
    end
  end
end

---A node has not answered, or has answered with the encoded error of a subscriber.
---@alias holt.PublishFailure { name: string, is_heard: boolean|nil, err: any }

---@param failures holt.PublishFailure[]
---@return any ... The results of `emitter:publish` after the first.
local function report(failures)
  local silent, why, subscriber_errors = {}, nil, nil
  for _, failure in ipairs(failures) do
    if failure.is_heard then
      subscriber_errors = subscriber_errors or {}
      subscriber_errors[failure.name] = inbox.decode_error(failure.err)
    else
      why = why or {}
      why[failure.name] = failure.err
      table.insert(silent, failure.name)
    end
  end
  table.sort(silent)
  if subscriber_errors then
    return silent, why, subscriber_errors
  end
  return silent, why
end

-- Wait for the replies of any number of nodes side by side.
---@param self holt.SharedEmitter
---@param receivers holt.Receivers
---@param fields any[]
---@param size integer
---@param absent? table<holt.SendQueue, true> These nodes are skipped.
---@param deadline? number That of the publisher's caller.
---@return any ... As `emitter:publish`.
local function publish_to_all(self, receivers, fields, size, absent, deadline)
  local handled = { nil, nil } -- Growing a table costs more than making it with room.
  local failures ---@type holt.PublishFailure[]|nil
  local left, answered = #receivers, core.gate()
  local reply_counts = deadline and {}
  local function on_reply(name, is_heard, err)
    if reply_counts then
      reply_counts[name] = (reply_counts[name] or 0) + 1
    end
    if is_heard then
      handled[#handled + 1], self.sent = name, self.sent + 1
    end
    if err then
      failures = failures or {}
      table.insert(failures, { name = name, is_heard = is_heard, err = err })
    end
    left = left - 1
    if left == 0 then
      answered:open()
    end
  end
  local context = trace.is_on and trace.current()
  local request = { emitter = self, fields = fields, size = size, calls = 0, count = 0, context = context, on_reply = on_reply,
    absence_max = self._absence_max }
  local own = receivers.own
  local others = absent and skip(self, receivers, absent, on_reply) or receivers.others
  local ready, full, is_idle = send_queue.partition(others, size)
  if not is_idle then
    for i = 1, #ready do
      ready[i].send_queue:flush()
    end
  end
  if ready[1] then
    send_queue.send(ready, request, self.timeout)
  end
  local wait <close> = full and room.queue(full, request)
  if own then
    local publish = self.inbox.has_had_serial and require("holt.emitter.serial").publish_locally or self.inbox.publish
    on_reply(own.name, publish(self.inbox, fields[2], fields[3], deadline and time_until(deadline), fields[6]))
  end
  if wait then
    wait:await(function(name, err) on_reply(name, nil, err) end, deadline)
  end
  if left > 0 and not answered:wait(deadline and time_until(deadline)) then
    abandon(request, receivers, assert(reply_counts))
  elseif absent and not others[1] then
    core.sleep(TICK) -- A loop that repeats the event must let this node learn that the others are back.
  end
  table.sort(handled)
  if failures then
    return handled, report(failures)
  end
  return handled, {}, nil
end

---@param self holt.SharedEmitter
---@param event string
---@param bytes string
---@return any ... As `emitter:publish`.
function M.publish(self, event, bytes)
  local skips_absent = self._skips_absent
  local time_left = skips_absent and caller_time_left() or self._time_limit
  local deadline
  if time_left then
    deadline = core.now() + time_left
  end
  local receivers, problem = receivers_of(self, event)
  if not receivers then
    return nil, problem
  end
  local fields, size, only = { self.name, event, bytes, true, true }, #event + #bytes + EVENT_COST, receivers[1]
  if note_publish(callers) then
    fields[6] = true
  end
  local absent
  if skips_absent and not self._detector.is_quiet then
    absent = self._detector:find_absent(receivers.others, self._absence_max, core.cap_timeout(self.timeout))
  end
  local queue = #receivers == 1 and only.send_queue
  local is_own_only = receivers.own and #receivers == 1 and not self.inbox.has_had_serial
  local is_direct = is_own_only or (queue and queue:can_publish(size))
  if absent or deadline or not is_direct then
    return publish_to_all(self, receivers, fields, size, absent, deadline)
  end
  -- For one node this task makes the call itself, at three quarters of the cost.
  local is_heard, err
  if queue then
    is_heard, err = queue:publish(self, fields, size)
  else
    is_heard, err = self.inbox:publish(event, bytes, nil, fields[6])
  end
  local handled = is_heard and { only.name } or {}
  if is_heard then
    self.sent = self.sent + 1
  end
  if err then
    return handled, report({ { name = only.name, is_heard = is_heard, err = err } })
  end
  return handled, {}, nil
end

return M
