--- `publish` and `notify`: an encoded event goes to each node that subscribes to it.
-- @module holt.objects.emitter.sending
local batches = require("holt.objects.emitter.batches")
local core = require("holt.core")
local inbox = require("holt.objects.emitter.inbox")
local outbox = require("holt.objects.emitter.outbox")
local pacing = require("holt.objects.emitter.pacing")
local reports = require("holt.objects.emitter.reports")
local room = require("holt.objects.emitter.room")
local subscriptions = require("holt.objects.emitter.subscriptions")
local trace = require("holt.trace")

local M = {}

local receivers_of, EVENT_COST = subscriptions.receivers, outbox.EVENT_COST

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
  local wait <close> = full and room.queue(full, outbox.single(self, event, bytes, trace.is_on and trace.current()))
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
  if #receivers.others > 2 then -- The limits of their outboxes pace one or two other nodes.
    pacing.pace(self, receivers, #event + #bytes)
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

-- Wait for the replies of any number of nodes side by side.
---@param self holt.SharedEmitter
---@param receivers holt.Receivers
---@param fields any[]
---@param size integer
---@return any ... As `emitter:publish`.
local function publish_to_all(self, receivers, fields, size)
  local handled, silent, why, errors = {}, {}, nil, nil
  local left, answered = #receivers, core.gate()
  local function note(name, is_heard, err)
    if is_heard then
      handled[#handled + 1], self.sent = name, self.sent + 1
      if err then
        errors = errors or {}
        errors[name] = inbox.decode_error(err)
      end
    elseif is_heard == nil then
      why = why or {}
      silent[#silent + 1], why[name] = name, err
    end
    left = left - 1
    if left == 0 then
      answered:open()
    end
  end
  local context = trace.is_on and trace.current()
  local request = { emitter = self, fields = fields, size = size, calls = 0, count = 0, context = context, on_reply = note }
  local own = receivers.own
  local ready, full, is_idle = outbox.sort_out(receivers.others, size)
  for i = 1, is_idle and 0 or #ready do
    local batch = ready[i].outbox.batch
    if batch then
      batch:flush()
    end
  end
  if ready[1] then
    outbox.send(ready, request, self.timeout)
  end
  local wait <close> = full and room.queue(full, request)
  if own and self.inbox.has_had_serial then
    note(own.name, require("holt.objects.emitter.serial").publish_locally(self.inbox, fields[2], fields[3]))
  elseif own then
    note(own.name, self.inbox:publish(fields[2], fields[3]))
  end
  if wait then
    wait:await(function(name, err) note(name, nil, err) end)
  end
  if left > 0 then
    answered:wait()
  end
  table.sort(handled)
  if why then
    table.sort(silent)
  end
  if errors then
    return handled, silent, why, errors
  end
  return handled, silent, why
end

---@param self holt.SharedEmitter
---@param event string
---@param bytes string
---@return any ... As `emitter:publish`.
function M.publish(self, event, bytes)
  local receivers, problem = receivers_of(self, event)
  if not receivers then
    return nil, problem
  end
  local fields, size, only = { self.name, event, bytes, true, true }, #event + #bytes + EVENT_COST, receivers[1]
  local box = #receivers == 1 and only.outbox
  if not box then
    return publish_to_all(self, receivers, fields, size)
  end
  local is_behind_others = box.batch or box.backlog
  if is_behind_others or box:room() < size then
    return publish_to_all(self, receivers, fields, size)
  end
  -- For one other node this task makes the call itself, at three quarters of the cost.
  local is_heard, err = box:publish(fields, size, self.timeout)
  if is_heard == nil then
    return {}, { only.name }, { [only.name] = err }
  elseif not is_heard then
    return {}, {}, nil
  end
  self.sent = self.sent + 1
  if err then
    return { only.name }, {}, nil, { [only.name] = inbox.decode_error(err --[[@as string]]) }
  end
  return { only.name }, {}, nil
end

return M
