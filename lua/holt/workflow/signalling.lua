--- Sending a signal to a run, alone or in a transaction.
-- @module holt.workflow.signalling
local acks = require("holt.journal.acks")
local batches = require("holt.workflow.store.batches")
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local feeds = require("holt.journal.feeds")
local inboxes = require("holt.workflow.store.inbox")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local producer = require("holt.workflow.store.producer")
local quota = require("holt.cluster.quota")
local records = require("holt.workflow.feeds.records")
local requests = require("holt.workflow.store.requests")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")

local M = {}

local ID_MAX = core.constants.limit.job_text
local RULES = {
  ["t:signal"] = { id = { "string" }, entry = { "table" } },
  ["workflow:signal"] = { id = { "string" }, entry = { "table" }, timeout = { "seconds" } },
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
  opts = options.check(what, opts, RULES[what])
  acks.check_option(what, opts.entry)
  local signal_id = opts.id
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
    trace = message.trace, written = message.written, waits = message.waits }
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

---Let a signal count from the time of a journal's entry, or from now if that is earlier.
---@param node holt.Node
---@param message holt.workflow.Message
---@param time number
---@param waits? boolean
function M.date(node, message, time, waits)
  local restored_at = records.restored_at(node)
  message.written = math.min(time, clock.now(node))
  if message.written < restored_at then
    message.restored_at = restored_at
  end
  message.waits = waits or nil
end

---Date a signal that the handler of a group sends.
---@param self holt.workflow.Handle
---@param member holt.GroupMember
---@param message holt.workflow.Message
---@param opts? holt.SignalOptions
---@return boolean is_first The group must begin to feed the workflow. Never true for `log:once`, which leaves no member to answer.
local function date_for_group(self, member, message, opts)
  M.date(self.node, message, feeds.entry_time(member, opts and opts.entry), member.handler.signals_wait)
  if member.fed[self.name] or member.handler.is_once then
    return false
  end
  return not producer.needs_member(self, "write")
end

---The member of a group whose handler is running, if that group belongs to the workflow's node.
---@param self holt.workflow.Handle
---@return holt.GroupMember|nil
local function sending_member(self)
  local member = feeds.current()
  if member and member.handler.log.node == self.node then
    return member
  end
  return nil
end

---@param member holt.GroupMember
---@param err? holt.Error Of a signal.
local function note_missing_run(member, err)
  if err and err.code == "not_found" and not member.handler.signals_wait then
    member.handler.lacks_run = true
  end
end

---@param self holt.workflow.Handle
---@param member holt.GroupMember
---@param id string
---@param message holt.workflow.Message
---@param opts? holt.SignalOptions
---@return boolean|nil
---@return holt.Error? err
local function send_from_group(self, member, id, message, opts)
  local timeout = clock.await(self.node, opts and opts.timeout)
  if date_for_group(self, member, message, opts) then
    local _ <close> = quota.use_reserve()
    local began = core.now()
    local _, err = requests.change(self, timeout, function(t) records.add(t, member, self.store, assert(message.written)) end)
    if err then -- Whatever becomes of that write, the signal is not sent.
      return errors.fail(err.code == "unknown" and "no_quorum" or err.code, err.message)
    end
    timeout = timeout and math.max(0, timeout - (core.now() - began))
  end
  local is_open, err = M.send_message(self, id, message, timeout, spans.current())
  note_missing_run(member, err)
  if err then
    return nil, err
  end
  return is_open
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
  local member = sending_member(self)
  if not message then
    return nil, err
  elseif member then
    return send_from_group(self, member, id, message, opts)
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
---@param name string
---@param value? any
---@param opts? holt.SignalOptions
---@return boolean
function M.send_in(self, t, id, name, value, opts)
  local message, problem = M.message("t:signal", id, name, value, opts)
  if not message then
    return t:abort(problem) --[[@as any]]
  end
  local inbox = inboxes.open(t, self.store, id)
  local member = sending_member(self)
  if member and date_for_group(self, member, message, opts) then
    records.add(t, member, self.store, assert(message.written))
  end
  local is_open, err = M.add(inbox, message, spans.current())
  if member then
    note_missing_run(member, err)
  end
  if is_open == nil then
    return t:abort(err) --[[@as any]]
  end
  inbox:save()
  return is_open
end

return M
