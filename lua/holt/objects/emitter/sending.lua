--- `publish` and `notify`: an encoded event goes to each node that subscribes to it.
-- @module holt.objects.emitter.sending
local core = require("holt.core")
local defer = require("holt.util.defer")
local inbox = require("holt.objects.emitter.inbox")
local reports = require("holt.objects.emitter.reports")
local subscriptions = require("holt.objects.emitter.subscriptions")
local trace = require("holt.trace")

local M = {}

local receivers_of = subscriptions.receivers

---Notify these nodes. It waits for room at each, for the handle's time-out in all.
---@param self holt.SharedEmitter
---@param receivers holt.Receiver[]
---@param event string
---@param bytes string
---@return boolean|nil has_receivers
---@return holt.Error? err Of the last node that was left out.
function M.notify_all(self, receivers, event, bytes)
  local timeout, began, lost = self.timeout, receivers[2] and core.now(), nil
  local count = #receivers
  for i = 1, count do
    local receiver = receivers[i]
    local _, is_heard, err
    if i > 1 then
      timeout = math.max(0, began + self.timeout - core.now())
    end
    if receiver.outbox then
      _, err = receiver.outbox:notify(self, receiver.name, event, bytes, timeout)
    else
      is_heard, err = self.inbox:notify(event, bytes, timeout)
      if is_heard then
        self.sent = self.sent + 1
      else
        count = count - 1 -- A restarted member still has the subscriptions of its former process.
      end
    end
    if err then
      lost = err
      err.node, err.message = receiver.name, ("emitter:notify: '%s' to %s: %s"):format(event, receiver.name, err.message)
      reports.drop(self, event, receiver.name, err)
    end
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

---@param tasks holt.Task[]
local function cancel_all(tasks)
  for _, task in ipairs(tasks) do
    task:cancel()
  end
end

-- Wait for the replies of any number of nodes side by side.
---@param self holt.SharedEmitter
---@param receivers holt.Receiver[]
---@param request any[]
---@return any ... As `emitter:publish`.
local function publish_to_all(self, receivers, request)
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
  local own, tasks
  for _, receiver in ipairs(receivers) do
    if not receiver.outbox then
      own = receiver
    elseif not receiver.outbox:try_publish(request, self.timeout, note, receiver.name) then
      tasks = tasks or {}
      local function publish()
        note(receiver.name, receiver.outbox:publish(request, self.timeout))
      end
      table.insert(tasks, core.go_quiet(trace.is_on and trace.bind(publish) or publish))
    end
  end
  local _ <close> = tasks and defer(cancel_all, tasks)
  if own then
    note(own.name, self.inbox:publish(request[2], request[3]))
  end
  if left > 0 then
    answered:wait()
  end
  table.sort(handled)
  table.sort(silent)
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
  local request, only = { self.name, event, bytes, true, true }, receivers[1]
  if receivers[2] or not only or not only.outbox then
    return publish_to_all(self, receivers, request)
  end
  -- For one other node this task makes the call itself, at three quarters of the cost.
  local is_heard, err = only.outbox:publish(request, self.timeout)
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
