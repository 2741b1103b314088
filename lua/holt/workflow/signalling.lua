--- Sending a signal to a run, alone or in a transaction.
-- @module holt.workflow.signalling
local batches = require("holt.workflow.store.batches")
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local inboxes = require("holt.workflow.store.inbox")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local producer = require("holt.workflow.store.producer")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")

local M = {}

local ID_MAX = core.constants.limit.job_text
local RULES = {
  ["t:signal"] = { id = { "string" } },
  ["workflow:signal"] = { id = { "string" }, timeout = { "seconds" } },
}

---Check the arguments of a signal, and pack its value.
---@param what "t:signal"|"workflow:signal"
---@param id any
---@param name any
---@param value any
---@param opts any
---@return holt.workflow.Message|nil
---@return holt.Error? err
function M.message(what, id, name, value, opts)
  checks.name(what, "an id", id, ID_MAX)
  checks.name(what, "the name of a signal", name)
  local signal_id = options.check(what, opts, RULES[what]).id
  if signal_id then
    checks.name(what, "option 'id'", signal_id)
  end
  local bytes, err = store.pack(value)
  return bytes and { name = name, value = bytes, id = signal_id }, err
end

---@param self holt.workflow.Handle
---@param id string
---@param message holt.workflow.Message
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
local function send_through_member(self, id, message, timeout)
  local request = { run = id, signal = message.name, value = message.value, options = { id = message.id }, timeout = timeout,
    trace = message.trace }
  return producer.write(self, "signal", request)
end

---A client that has lost against another writer hands its signal to its member. So only members compete, however many clients send.
---@param self holt.workflow.Handle
---@param id string
---@param message holt.workflow.Message
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
local function send_from_client(self, id, message, timeout)
  timeout = timeout or core.cap_timeout(self.node.cluster_settings.request_timeout)
  local deadline, has_tried = core.now() + timeout, false
  local function conclude(answer, err)
    if answer == "overtaken" then
      return send_through_member(self, id, message, math.max(0, deadline - core.now()))
    elseif err then
      return object.later(err, conclude)
    end
    return answer
  end
  return conclude(batches.commit(self, id, timeout, function(_, inbox)
    if has_tried then
      return "overtaken"
    end
    local is_open, err = inbox:add(message)
    has_tried = inbox.is_changed == true
    return is_open, err
  end))
end

---@param self holt.workflow.Handle
---@param id string
---@param message holt.workflow.Message
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
local function deliver(self, id, message, timeout)
  timeout = clock.await(self.node, timeout)
  if producer.needs_member(self, "write") then
    return send_through_member(self, id, message, timeout)
  elseif producer.may_ask_member(self) then
    return send_from_client(self, id, message, timeout)
  end
  return batches.commit(self, id, timeout, function(_, inbox) return inbox:add(message) end)
end

---Send a checked signal, with a span in the trace of `parent`.
---@param self holt.workflow.Handle
---@param id string
---@param message holt.workflow.Message
---@param timeout number|nil
---@param parent string|nil A trace context.
---@return boolean|nil
---@return holt.Error? err
function M.send_message(self, id, message, timeout, parent)
  local span <close> = spans.signal(parent, self.name, id, message)
  if not span then
    return deliver(self, id, message, timeout)
  end
  span:end_at_exit()
  local function link_run(...)
    span:link(spans.checked(message.run_trace))
    return ...
  end
  return link_run(span:pass(deliver(self, id, message, timeout)))
end

---See workflow:signal.
---@param self holt.workflow.Handle
---@param id string
---@param name string
---@param value? any
---@param opts? holt.SignalOptions
---@return boolean|nil
---@return holt.Error? err
function M.send(self, id, name, value, opts)
  local message, err = M.message("workflow:signal", id, name, value, opts)
  if not message then
    return nil, err
  end
  return M.send_message(self, id, message, opts and opts.timeout, spans.current())
end

---As `inbox:add`, with a span that ends with the transaction. A signal that is refused has none.
---@param inbox holt.workflow.Inbox
---@param message holt.workflow.Message
---@param parent string|nil A trace context.
---@return boolean|nil is_open
---@return holt.Error? err
function M.add(inbox, message, parent)
  local span = spans.signal(parent, inbox.store.name, inbox.id, message)
  local is_open, err = inbox:add(message)
  if span and not err then
    span:link(spans.checked(message.run_trace))
    spans.end_with(inbox.t, span)
  end
  return is_open, err
end

---See t:signal.
---@param self holt.workflow.Handle
---@param t holt.Txn
---@param id string
---@param ... any
---@return boolean
function M.send_in(self, t, id, ...)
  local message, problem = M.message("t:signal", id, ...)
  if not message then
    return t:abort(problem) --[[@as any]]
  end
  local inbox = inboxes.open(t, self.store, id)
  local is_open, err = M.add(inbox, message, spans.current())
  if is_open == nil then
    return t:abort(err) --[[@as any]]
  end
  inbox:save()
  return is_open
end

return M
