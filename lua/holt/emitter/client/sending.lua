--- `publish` and `notify` at a client. It calls its own subscribers, and its member sends to all others (holt.emitter.server.fanout).
--
-- - Events wait in one queue of *batches*, and each batch is one call of the member. The tasks of the queue go on during `holt.exit`.
-- - A call names its member. The next member gets no call until all those have ended, so no event overtakes another.
-- - If a closing member has not sent to some nodes, the batch returns to its place in the queue, for these nodes only.
-- - If a call fails, the client asks its present or next member which nodes may have missed the events.
-- @module holt.emitter.client.sending
local ask = require("holt.backend.client.ask")
local branches = require("holt.script.branches")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local reports = require("holt.emitter.reports")
local requests = require("holt.emitter.send_queue.requests")
local sending = require("holt.emitter.sending")
local trace = require("holt.trace")
local wait_queue = require("holt.util.wait_queue")
local write_order = require("holt.emitter.client.write_order")

local M = {}

local BYTES_MAX = 16 * 1024 * 1024 -- Bytes of the batches without a reply.
local WINDOW = 4 * 1024 * 1024 -- Bytes of `notify` that the member holds for this client, counted for each subscriber.
local AUDIENCE_TTL = 2 -- Seconds for which `notify` relies on a reply that has counted the subscribers of its event.
local NAMES_TIMEOUT = 3 -- Seconds that a failed batch waits for the names of its subscribers.
local FAILOVER_DELAY = 0.25 -- Seconds in which the events that a lost member has sent can arrive, before the next one sends later ones.
local TIMEOUT_MAX = 1e6 -- Seconds. A call cannot carry an endless timeout.

---@alias holt.SendRequest table<string, any> docs/internals/protocol.md has the fields of each kind of request, and of its reply.
---@alias holt.SendReply table<string, any>
---@alias holt.SendFailure { id: integer, name: string, group: integer, err: any, refused?: table, is_heard?: true, is_left_out?: true }

---One `publish`, or consecutive events of `notify` on one handle.
---@class holt.ClientBatch
---@field emitter holt.SharedEmitter
---@field request holt.SendRequest
---@field number integer Its place in the queue.
---@field place? table Its waiter in `unended` of the queue, until it ends.
---@field size integer
---@field deadline number It waits for a member until then.
---@field answered holt.Gate It opens when the callers have their results.
---@field errors table<string, holt.Error> By event: the error that its caller gets.
---@field audience integer Of `notify`: the highest known number of subscribers of its events.
---@field audiences? table<string, integer> From the first reply.
---@field hold? table Of `notify`: see holt.emitter.client.write_order.
---@field reply_by? number Of `publish`: the member must answer by then.
---@field handled string[] Of `publish`.
---@field failures holt.PublishFailure[] Of `publish`.

---@class holt.Node
---@field _batch_queue? holt.BatchQueue

---@class holt.SharedEmitter
---@field _audiences? table<string, { count: integer, expires_at: number }> By event: how many other nodes subscribed at the last reply.
---@field _audiences_pruned_at? number

--- Replies -------------------------------------------------------------------------------------------------------------

---@param emitter holt.SharedEmitter
---@param counts table<string, integer>
local function learn_audiences(emitter, counts)
  local now = core.now()
  local audiences = assert(emitter._audiences)
  if now > (emitter._audiences_pruned_at or 0) + AUDIENCE_TTL then
    emitter._audiences_pruned_at = now
    for event, audience in pairs(audiences) do
      if audience.expires_at <= now then
        audiences[event] = nil
      end
    end
  end
  for event, count in pairs(counts) do
    audiences[event] = { count = count, expires_at = now + AUDIENCE_TTL }
  end
end

---@param batch holt.ClientBatch
---@return string[] names One for each event.
local function names_of(batch)
  local names = {}
  for i = 1, #batch.request.events, 2 do
    table.insert(names, batch.request.events[i])
  end
  return names
end

-- A node has not confirmed these events of the batch.
---@param batch holt.ClientBatch
---@param failure holt.SendFailure|table
---@param events string[]
local function take_failure(batch, failure, events)
  local emitter = batch.emitter
  local name = failure.name
  local err = failure.err
  if err and not failure.is_heard then
    failure.err = errors.new(err.code, err.message, err) -- It has arrived as a plain table.
  end
  if batch.request.kind == "publish" then
    return table.insert(batch.failures, failure)
  end
  for number, event in ipairs(events) do
    if failure.is_left_out then
      emitter._audiences[event] = nil -- The next `notify` waits for the reply, and so can return the error.
      batch.errors[event] = reports.leave_out(emitter, event, name, errors.new(err.code, err.message, err))
    elseif err then
      reports.drop(emitter, event, name, failure.err)
    elseif failure.refused[number] then
      reports.drop(emitter, event, name, reports.refusal(name, failure.refused[number]))
    end
  end
end

---@param batch holt.ClientBatch
---@param reply holt.SendReply
---@return integer[] unsent The ids of the nodes to which a closing member has not sent.
local function take_reply(batch, reply)
  batch.emitter.sent = batch.emitter.sent + reply.sent
  if reply.handled then
    batch.handled = lists.joined(batch.handled, reply.handled)
  end
  if not batch.audiences then
    batch.audiences = assert(reply.audiences)
    learn_audiences(batch.emitter, reply.audiences)
  end
  local unsent = {}
  for _, failure in ipairs(reply.failures) do
    if errors.has_code(failure.err, "closed") and not failure.err.may_have_run then
      table.insert(unsent, failure.id)
    else
      take_failure(batch, failure, reply.groups and reply.groups[failure.group] or names_of(batch))
    end
  end
  return unsent
end

-- Report the nodes that may have missed the events of a failed batch. The member that names them also asks them to fire `resync`, so
-- the question is repeated in the background until a member answers. Without their names, `publish` fails as a whole.
-- The batch's stamp makes those nodes refuse the emitter's earlier batches too, so the member gets it only after those have ended.
---@param batch holt.ClientBatch
---@param err holt.Error
---@param has_member boolean False if the batch has failed for want of one.
local function report_failed(batch, err, has_member)
  local emitter = batch.emitter
  local only = batch.request.only
  local events = names_of(batch)
  local node = emitter.node
  local distinct = lists.keys(lists.set(events))
  local stamp = batch.request.stamp
  local function ask_names(timeout, its_stamp)
    return ask.call(node, timeout, "emitters.doubt", emitter.name, emitter.agreement, distinct, its_stamp, core.cluster_self(node), only)
  end
  local function give_stamp()
    while node:is_open() and errors.is_transient(select(2, ask_names(ask.ASK_AGAIN, stamp))) do
      core.sleep(1)
    end
  end
  local place = assert(batch.place)
  local is_oldest = place.queue.first == place
  local first_stamp ---@type integer?
  if is_oldest then
    first_stamp = stamp
  else
    place.when_oldest = give_stamp
  end
  assert(node._batch_queue):mark_ended(batch)
  local subscribers = has_member and ask_names(math.min(emitter.timeout, NAMES_TIMEOUT), first_stamp)
  if is_oldest and not subscribers then
    core.go_uncounted(give_stamp)
  end
  for _, event in ipairs(events) do
    for _, name in ipairs(subscribers and subscribers[event] or { "*" }) do
      take_failure(batch, { name = name, err = err }, { event })
      if batch.request.kind == "notify" or not subscribers then
        batch.errors[event] = err
      end
    end
  end
end

-- Wait until a member that can send events serves this client.
---@param emitter holt.SharedEmitter
---@param deadline number
---@return holt.Error? err
local function await_member(emitter, deadline)
  local member, is_current = core.client_member(emitter.node)
  while not member do
    -- Any question waits for a member. No event has this name, so the answer is short.
    local ok, err = ask.call(emitter.node, math.max(0, deadline - core.now()), "emitters.list", emitter.name, "", { event = "" })
    if not ok then
      return errors.new(err.code, err.message, { may_have_run = false })
    end
    member, is_current = core.client_member(emitter.node)
  end
  if not is_current then
    local text = "emitter '%s': the member of this client runs holt 0.9.0, which does not send a client's events; upgrade the members first"
    return errors.new("wrong_version", text:format(emitter.name), { may_have_run = false })
  end
end

--- The queue -----------------------------------------------------------------------------------------------------------

---@class holt.BatchQueue
---@field open? holt.ClientBatch The last batch, while it takes further events.
---@field member? integer The boot of the member that has the batches in flight.
local Queue = {}
Queue.__index = Queue

---@param node holt.Node
---@return holt.BatchQueue
local function queue_of(node)
  if not node._batch_queue then
    local queue = { ---@class holt.BatchQueue
      node = node,
      waiting = {}, ---@type table<integer, holt.ClientBatch> By number, from `first` to `last`, with gaps.
      first = 1,
      last = 0,
      unanswered = {}, ---@type table<holt.ClientBatch, true> The batches that count in `bytes`.
      bytes = 0,
      unended = {}, ---@type table<string, holt.WaitQueue> By the emitter's name: the places of its batches, oldest first.
      room = wait_queue.new(), -- The callers that wait because of BYTES_MAX. Each has a `size`.
      in_flight = 0, -- The number of batches whose outcome the member has not told in full.
      window_bytes = 0, -- The cost and the number of the batches of `notify` that are sent, and have had no reply.
      window_count = 0,
      is_running = false,
      changed = wait_queue.new(), -- It wakes `run`.
    }
    node._batch_queue = setmetatable(queue, Queue)
  end
  return node._batch_queue
end

---The batch makes room for others, and its callers return. It may have done so already.
---@param batch holt.ClientBatch
function Queue:answer(batch)
  if not self.unanswered[batch] then
    return
  end
  self.unanswered[batch] = nil
  self.bytes = self.bytes - batch.size
  batch.answered:open()
  local free = BYTES_MAX - self.bytes
  while self.room.first and (free >= self.room.first.size or free == BYTES_MAX) do
    free = free - self.room.first.size
    self.room:wake(self.room.first, true)
  end
end

---@param batch holt.ClientBatch
function Queue:mark_begun(batch)
  local name = batch.emitter.name
  self.unended[name] = self.unended[name] or wait_queue.new()
  batch.place = self.unended[name]:push()
end

---The batch will not be sent again. It may be marked already.
---A place with `when_oldest` stays until all before it have left. That function then runs in a task.
---@param batch holt.ClientBatch
function Queue:mark_ended(batch)
  local place = batch.place
  batch.place = nil
  if not place or place.when_oldest then
    return
  end
  local places = place.queue
  places:remove(place)
  while places.first and places.first.when_oldest do
    core.go_uncounted(places.first.when_oldest)
    places:remove(places.first)
  end
  if not places.first then
    self.unended[batch.emitter.name] = nil
  end
end

---@param batch holt.ClientBatch
function Queue:finish(batch)
  self:mark_ended(batch)
  self:answer(batch)
  if batch.request.kind == "notify" then
    write_order.release(self.node, batch.hold)
    reports.settle(assert(self.node.pending_events), #batch.request.events // 2)
  end
end

---@param batch holt.ClientBatch
function Queue:enqueue(batch)
  self.waiting[batch.number] = batch
  self.first = math.min(self.first, batch.number)
  self.changed:wake_all()
  if not self.is_running then
    self.is_running = true
    core.go_lasting(self.run, self)
  end
end

---@param batch holt.ClientBatch
function Queue:dequeue(batch)
  self.waiting[batch.number] = nil
  if self.open == batch then
    self.open = nil
  end
end

---@param timeout number For the member's calls of the subscribers.
---@param request table
---@return holt.SendReply|nil, holt.Error?
function Queue:call(timeout, request)
  request.member = self.member
  local reply, err = core.node_call_patiently(self.node, requests.SEND_SUBJECT, timeout + requests.REPLY_TIME, request)
  if reply and reply.code then
    return errors.fail(reply.code, reply.message, { may_have_run = false })
  end
  return reply, err
end

---Ask for the rest of the outcome of `notify`. Its callers return now. Later writes wait only for events that wait for their turn.
---@param batch holt.ClientBatch
---@param last_reply holt.SendReply
---@return holt.SendReply|nil, holt.Error?
function Queue:ask_outcome(batch, last_reply)
  self:answer(batch)
  batch.request.only = last_reply.open or {}
  local turn_timeout
  if last_reply.is_held and not write_order.has_busy_subscriber(self.node) then
    turn_timeout = math.min(batch.request.timeout, self.node.cluster_settings.request_timeout / 2)
  else
    write_order.release(self.node, batch.hold)
  end
  local reply, err = self:call(batch.request.timeout, { kind = "outcome", number = batch.number, turn_timeout = turn_timeout })
  if reply and reply.has_moved then
    return errors.fail("unreachable", "the member that has sent it has closed; it may have run", { may_have_run = true })
  end
  return reply, err
end

---@param batch holt.ClientBatch
---@param cost integer Its part of the window.
function Queue:send(batch, cost)
  local request = batch.request
  request.id = core.cluster_self(self.node)
  request.time_left = batch.reply_by and batch.reply_by - core.now()
  local reply, err = self:call(request.timeout, request)
  if cost > 0 then
    self.window_bytes = self.window_bytes - cost
    self.window_count = self.window_count - 1
    self.changed:wake_all()
  end
  local unsent = {}
  while reply and not reply.has_moved do
    unsent = take_reply(batch, reply)
    if not reply.open and not reply.is_held then
      break
    end
    reply, err = self:ask_outcome(batch, reply)
  end
  if errors.has_code(err, "unreachable") then
    core.sleep(FAILOVER_DELAY)
  end
  self.in_flight = self.in_flight - 1
  self.changed:wake_all()
  if reply and reply.has_moved then
    return self:enqueue(batch)
  elseif unsent[1] then
    request.only = unsent
    return self:enqueue(batch)
  end
  local have_all_answered = request.only and not request.only[1]
  if err and not have_all_answered then
    report_failed(batch, err, true)
  end
  self:finish(batch)
end

---Send the waiting batches in order, each by a task of its own.
function Queue:run()
  local _ <close> = defer(function() self.is_running = false end)
  while self.first <= self.last do
    local batch = self.waiting[self.first]
    local member, is_current = core.client_member(self.node)
    local cost = batch and (batch.size + requests.CALL_COST) * batch.audience or 0
    -- Two batches may always be in flight. Beyond those, a batch that can still grow waits, so a member that freezes takes few events.
    local must_wait = batch == self.open or (cost > 0 and self.window_bytes + cost > WINDOW)
    if not batch then
      self.first = self.first + 1
    elseif must_wait and self.window_count >= 2 then
      self.changed:wait()
    elseif member ~= self.member and self.in_flight > 0 then
      self.changed:wait(core.now() + 0.1) -- The member of the batches in flight may return, which wakes no task.
    elseif is_current then
      self:dequeue(batch)
      self.member = member
      self.in_flight = self.in_flight + 1
      if cost > 0 then
        self.window_bytes = self.window_bytes + cost
        self.window_count = self.window_count + 1
      end
      core.go_lasting(self.send, self, batch, cost)
    else
      local err = await_member(batch.emitter, batch.deadline)
      if err and self.waiting[batch.number] then
        self:dequeue(batch)
        report_failed(batch, err, false)
        self:finish(batch)
      end
    end
  end
end

---Wait for a member and for room, and then add an event to the queue.
---@param emitter holt.SharedEmitter
---@param kind "notify"|"publish"
---@param event string
---@param bytes string
---@param deadline? number
---@return holt.ClientBatch|nil, holt.Error?
function Queue:add(emitter, kind, event, bytes, deadline)
  local context = trace.is_on and trace.current()
  local size = #event + #bytes + requests.EVENT_COST + #(context or "")
  deadline = math.min(deadline or math.huge, core.now() + emitter.timeout)
  local err = await_member(emitter, deadline)
  if err then
    return nil, err
  end
  local is_full = self.bytes > 0 and self.bytes + size > BYTES_MAX
  if (is_full or self.room.first) and not self.room:wait(deadline, { size = size }) then
    local text = "emitter:%s: %d bytes are on their way to the member already; '%s' was not sent"
    return errors.fail("buffer_full", text:format(kind, self.bytes, event), { may_have_run = false })
  end
  local batch = kind == "notify" and self.open
  if not batch or batch.emitter ~= emitter or batch.size + size > math.min(requests.BATCH_BYTES, emitter.bytes_max) then
    emitter._audiences = emitter._audiences or {}
    self.last = self.last + 1
    local request = { kind = kind, number = self.last, name = emitter.name, agreement = emitter.agreement, events = {},
      timeout = math.min(emitter.timeout, TIMEOUT_MAX), stamp = requests.stamp(emitter) }
    batch = { emitter = emitter, request = request, number = self.last, size = 0, deadline = deadline, answered = core.gate(),
      errors = {}, audience = 0, handled = {}, failures = {} }
    self.unanswered[batch] = true
    self:mark_begun(batch)
    self.open = kind == "notify" and batch or nil
    self:enqueue(batch)
  end
  local request = batch.request
  local count = #request.events
  request.events[count + 1] = event
  request.events[count + 2] = bytes
  if context then
    request.contexts = request.contexts or {}
    request.contexts[count // 2 + 1] = context
  end
  batch.size = batch.size + size
  self.bytes = self.bytes + size
  return batch
end

--- For the backend: holt.emitter.member describes these functions ------------------------------------------------------

---@param emitter holt.SharedEmitter
---@param event string
---@param bytes string
---@return boolean|nil, holt.Error?
function M.notify(emitter, event, bytes)
  local batch, err = queue_of(emitter.node):add(emitter, "notify", event, bytes)
  if not batch then
    return nil, err
  end
  batch.hold = batch.hold or write_order.hold(emitter.node)
  reports.begin(emitter.node, 1)
  local audience = emitter._audiences[event]
  batch.audience = math.max(batch.audience, 1, audience and audience.count or 0)
  local is_heard
  if emitter.inbox.subscribers[event] then
    is_heard, err = sending.notify_own(emitter, event, bytes)
  end
  local is_fresh = audience ~= nil and core.now() < audience.expires_at
  local has_subscribers = is_fresh and (is_heard or audience.count > 0)
  if not has_subscribers or not core.current() then -- The main thread of plain Lua may end without turning the loop again.
    batch.answered:wait()
    err = err or batch.errors[event]
    has_subscribers = batch.audiences ~= nil and batch.audiences[event] > 0
  end
  if err then
    return nil, err
  end
  return is_heard or has_subscribers
end

---@param emitter holt.SharedEmitter
---@param event string
---@param bytes string
---@return any ...
function M.publish(emitter, event, bytes)
  local time_left = emitter._skips_absent and core.caller_time_left() or emitter._time_limit
  local deadline = time_left and core.now() + time_left or nil
  local is_nested = core.note_publish(branches.callers) or nil
  local queue = queue_of(emitter.node)
  local batch, err = queue:add(emitter, "publish", event, bytes, deadline)
  if not batch then
    return nil, err
  end
  local _ <close> = defer(function()
    if queue.waiting[batch.number] then -- The caller was canceled or has timed out, so the event is not sent.
      queue:dequeue(batch)
      queue:finish(batch)
    end
  end)
  batch.request.absence_max = emitter._absence_max
  batch.request.is_nested = is_nested
  batch.reply_by = deadline and deadline - math.min(0.2, (deadline - core.now()) / 10) -- The reply needs time for its way.
  local is_heard
  if emitter.inbox.subscribers[event] then
    is_heard, err = sending.publish_own(emitter, event, bytes, is_nested, deadline)
  end
  if not batch.answered:wait(deadline and math.max(0, deadline - core.now())) then
    local text = "emitter:publish: the member has not answered for '%s' before the deadline of the request; it may have run, or may yet"
    return errors.fail("timeout", text:format(event), { may_have_run = true })
  end
  if is_heard then
    emitter.sent = emitter.sent + 1
    table.insert(batch.handled, emitter.node.name)
  end
  local failure = batch.errors[event]
  if failure then
    failure.may_have_run = failure.may_have_run or batch.handled[1] ~= nil
    return nil, failure
  elseif err then
    table.insert(batch.failures, { name = emitter.node.name, is_heard = is_heard, err = err })
  end
  return sending.results(batch.handled, batch.failures[1] and batch.failures)
end

---@param node holt.Node
---@param timeout number
---@return boolean
function M.await_notifications(node, timeout)
  local deadline = core.now() + timeout
  for _, batch in ipairs(lists.keys(queue_of(node).unanswered, function(a, b) return a.number < b.number end)) do
    if batch.request.kind == "notify" and not batch.answered:wait(math.max(0, deadline - core.now())) then
      return false
    end
  end
  return true
end

---@param node holt.Node
function M.hurry_publishes(node)
  local queue = queue_of(node)
  if queue.in_flight > 0 then
    queue:call(0, { kind = "hurry" })
  end
end

return M
