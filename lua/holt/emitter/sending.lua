--- `publish` and `notify` at a member: an encoded event goes to each node that subscribes to it.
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
local subscriptions = require("holt.emitter.subscriptions")
local trace = require("holt.trace")

local M = {}

local receivers_of = subscriptions.receivers
local EVENT_COST = requests.EVENT_COST
local next_stamp = requests.stamp
local caller_time_left = core.caller_time_left
local note_publish, callers = core.note_publish, branches.callers

local TICK = 0.001 -- seconds; timers are no finer than this

---Call the subscribers of this node. A restarted member has none for the subscriptions of its former process.
---@type fun(self: holt.SharedEmitter, event: string, bytes: string): boolean|nil, holt.Error?
function M.notify_own(self, event, bytes)
  local is_heard, err = self.inbox:notify(event, bytes, self.timeout)
  if is_heard then
    self.sent = self.sent + 1
  end
  return is_heard, err and reports.leave_out(self, event, self.node.name, err)
end

---It waits for room at all nodes at once, for the handle's timeout in all. The error is that of the last node that was left out.
---@type fun(self: holt.SharedEmitter, event: string, bytes: string): boolean|nil, holt.Error?
function M.notify(self, event, bytes)
  local receivers, lost = receivers_of(self, event)
  if not receivers then
    return nil, lost
  end
  local others = receivers.others
  local full = batches.add(self, others, event, bytes)
  local wait <close> = full and room.queue(full, requests.single(self, event, bytes, trace.is_on and trace.current()))
  local is_heard
  if receivers.own then
    is_heard, lost = M.notify_own(self, event, bytes)
  end
  if wait then
    wait:await(function(receiver, err)
      lost = reports.leave_out(self, event, receiver.name, err)
    end)
  end
  if #others > 2 then -- The limits of their send queues pace one or two other nodes.
    progress.pace(self, others, #others, #event + #bytes)
  end
  if lost then
    return nil, lost
  end
  return is_heard or others[1] ~= nil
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
      on_reply(receiver, nil, not present_names[receiver.name] and absence.not_sent(receiver.name))
    end
  end
  return lists.filter(receivers.others, is_present)
end

-- The publisher's caller cannot wait any longer: report the nodes that owe a reply. Their events stay on their way.
---@param request holt.EmitterRequest
---@param receivers holt.Receivers
---@param has_replied table<holt.Receiver, true>
local function abandon(request, receivers, has_replied)
  local on_reply = assert(request.on_reply)
  request.on_reply = function() end
  for _, receiver in ipairs(receivers) do
    if not has_replied[receiver] then
      local text = "'%s' has not answered before the deadline of the request that publishes; it may have run, or may yet"
      on_reply(receiver, nil, errors.new("timeout", text:format(receiver.name), { node = receiver.name, may_have_run = true }))
    end
  end
end

---A node has not answered, or has answered with the encoded error of a subscriber.
---@alias holt.PublishFailure { id?: integer, name: string, is_heard: boolean|nil, err: any }

---@param handled string[]
---@param failures? holt.PublishFailure[]
---@return any ... The results of `emitter:publish`.
function M.results(handled, failures)
  if handled[2] then
    table.sort(handled)
  end
  if not failures then
    return handled, {}, nil
  end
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
    return handled, silent, why, subscriber_errors
  end
  return handled, silent, why
end

---Wait for the subscribers of this node.
---@type fun(self: holt.SharedEmitter, event: string, bytes: string, is_nested?: boolean, deadline?: number): boolean|nil, any
function M.publish_own(self, event, bytes, is_nested, deadline)
  local publish = self.inbox.has_had_serial and require("holt.emitter.serial").publish_locally or self.inbox.publish
  return publish(self.inbox, event, bytes, deadline and time_until(deadline), is_nested)
end

---Publish to any number of nodes, and wait for their replies side by side. Absent nodes are skipped.
---@param self holt.SharedEmitter
---@param receivers holt.Receivers
---@param event string
---@param bytes string
---@param is_nested? boolean A subscriber publishes it.
---@param deadline? number That of the publisher's caller.
---@return string[] handled
---@return holt.PublishFailure[]? failures
function M.publish_to(self, receivers, event, bytes, is_nested, deadline)
  local handled = { nil, nil } -- Growing a table costs more than making it with room.
  local failures ---@type holt.PublishFailure[]|nil
  local left, answered = #receivers, core.gate()
  local has_replied = deadline and {}
  local function on_reply(receiver, is_heard, err)
    local name = receiver.name
    if has_replied then
      has_replied[receiver] = true
    end
    if is_heard then
      handled[#handled + 1], self.sent = name, self.sent + 1
    end
    if err then
      failures = failures or {}
      table.insert(failures, { id = receiver.id, name = name, is_heard = is_heard, err = err })
    end
    left = left - 1
    if left == 0 then
      answered:open()
    end
  end
  local context = self._context or (trace.is_on and trace.current())
  local stamp = next_stamp(self)
  local fields = { self.name, event, bytes, true, true, is_nested or false, self._publisher, stamp }
  local request = { emitter = self, stamp = stamp, fields = fields, size = #event + #bytes + EVENT_COST, calls = 0, count = 0,
    context = context, on_reply = on_reply, absence_max = self._absence_max }
  local may_skip = self._skips_absent and not self._detector.is_quiet
  local absent = may_skip and self._detector:find_absent(receivers.others, self._absence_max)
  local own = receivers.own
  local others = absent and skip(self, receivers, absent, on_reply) or receivers.others
  local wait <close> = room.send(others, request)
  if own then
    on_reply(own, M.publish_own(self, event, bytes, is_nested, deadline))
  end
  if wait then
    wait:await(function(receiver, err) on_reply(receiver, nil, err) end, deadline)
  end
  if left > 0 and not answered:wait(deadline and time_until(deadline)) then
    abandon(request, receivers, assert(has_replied))
  elseif absent and not others[1] then
    core.sleep(TICK) -- A loop that repeats the event must let this node learn that the others are back.
  end
  return handled, failures
end

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): ...
function M.publish(self, event, bytes)
  local skips_absent = self._skips_absent
  local time_left = skips_absent and caller_time_left() or self._time_limit
  local deadline = time_left and core.now() + time_left or nil
  local receivers, problem = receivers_of(self, event)
  if not receivers then
    return nil, problem
  end
  local size = #event + #bytes + EVENT_COST
  local only = receivers[1]
  local is_nested = note_publish(callers)
  local may_skip = skips_absent and not self._detector.is_quiet
  local absent = may_skip and self._detector:find_absent(receivers.others, self._absence_max)
  local queue = #receivers == 1 and only.send_queue
  local is_own_only = receivers.own and #receivers == 1 and not self.inbox.has_had_serial
  local is_direct = is_own_only or (queue and queue:can_publish(size))
  if absent or deadline or not is_direct then
    return M.results(M.publish_to(self, receivers, event, bytes, is_nested, deadline))
  end
  -- For one node this task makes the call itself, at three quarters of the cost.
  local is_heard, err
  if queue then
    local stamp = next_stamp(self)
    local fields = { self.name, event, bytes, true, true, is_nested or false, self._publisher, stamp }
    is_heard, err = queue:publish(self, fields, size)
  else
    is_heard, err = self.inbox:publish(event, bytes, nil, is_nested)
  end
  local handled = is_heard and { only.name } or {}
  if is_heard then
    self.sent = self.sent + 1
  end
  if err then
    return M.results(handled, { { name = only.name, is_heard = is_heard, err = err } })
  end
  return handled, {}, nil
end

return M
