--- `publish` and `notify` at a client. It calls its own subscribers, and its member sends to all others (holt.emitter.server.fanout).
--
-- - Events wait in one queue of *batches*, and each batch is one call of the member. Its tasks go on during `holt.exit`.
-- - A call names its member. The next member gets none until all those have ended, and so no event overtakes another.
-- - A closing member has not sent to some nodes: the batch returns to its place in the queue, for these nodes only.
-- - A call fails: the client asks its present or next member which nodes may have missed the events.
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

local BYTES_MAX = 16 * 1024 * 1024 -- of the batches without a reply
local WINDOW = 4 * 1024 * 1024 -- Bytes of `notify` that the member holds for this client, counted for each subscriber.
local KNOWN = 2 -- Seconds for which `notify` relies on a reply that has counted the subscribers of its event.
local NAMING = 3 -- Seconds that a failed batch waits for the names of its subscribers.
local LANDING = 0.25 -- Seconds for what a lost member has sent to arrive, before the next one sends later events.
local TIMEOUT_MAX = 1e6 -- Seconds. A call cannot carry an endless timeout.
local BATCH_BYTES, EVENT_COST, REPLY_TIME = requests.BATCH_BYTES, requests.EVENT_COST, requests.REPLY_TIME

---One `publish`, or consecutive events of `notify` on one handle. It has the fields of its request, and what the replies have brought.
---@alias holt.ClientBatch table

---`batches` has the waiting ones by number, from `next` to `count`; `open` still takes events. `in_flight` are at the member `member`.
---@alias holt.BatchQueue table

---@class holt.Node
---@field _batch_queue? holt.BatchQueue

---@class holt.SharedEmitter
---@field _audiences? table<string, { count: integer, expires_at: number }> By event: how many other nodes subscribed at the last reply.
---@field _audiences_pruned_at? number

--- Replies -------------------------------------------------------------------------------------------------------------

---@type fun(emitter: holt.SharedEmitter, counts: table<string, integer>)
local function learn_audiences(emitter, counts)
  local now, known = core.now(), emitter._audiences
  if now > (emitter._audiences_pruned_at or 0) + KNOWN then
    emitter._audiences_pruned_at = now
    for event, audience in pairs(known) do
      known[event] = audience.expires_at > now and audience or nil
    end
  end
  for event, count in pairs(counts) do
    known[event] = { count = count, expires_at = now + KNOWN }
  end
end

-- Take note of a node that has not confirmed the events with these numbers, or all of the batch.
---@type fun(batch: holt.ClientBatch, failure: table, numbers?: integer[])
local function take_failure(batch, failure, numbers)
  if not failure.is_heard and not failure.refused then
    failure.err = errors.new(failure.err.code, failure.err.message, failure.err)
  end
  if batch.kind == "publish" then
    return table.insert(batch.failures, failure)
  end
  for i = 1, numbers and #numbers or #batch.events // 2 do
    local event = batch.events[2 * (numbers and numbers[i] or i) - 1]
    if failure.is_refusal then
      batch.emitter._audiences[event] = nil
      batch.err = reports.leave_out(batch.emitter, event, failure.name, errors.new(failure.err.code, failure.err.message, failure.err))
    elseif failure.err or failure.refused[i] then
      reports.drop(batch.emitter, event, failure.name, failure.err or reports.refusal(failure.name, failure.refused[i]))
    end
  end
end

-- Returns the ids of the nodes to which a closing member has not sent.
---@type fun(batch: holt.ClientBatch, reply: table): integer[]
local function take_reply(batch, reply)
  local unsent = {}
  batch.emitter.sent = batch.emitter.sent + reply.sent
  batch.handled = reply.handled and lists.joined(batch.handled, reply.handled) or batch.handled
  if not (batch.only or batch.audiences) then
    batch.audiences = reply.audiences
    learn_audiences(batch.emitter, reply.audiences)
  end
  for _, failure in ipairs(reply.failures) do
    if errors.has_code(failure.err, "closed") and not failure.err.may_have_run then
      table.insert(unsent, failure.id)
    else
      take_failure(batch, failure, reply.numbers and reply.numbers[failure.group])
    end
  end
  return unsent
end

--- The queue -----------------------------------------------------------------------------------------------------------

-- The batch makes room for others, and a `notify` that waits for it returns.
---@type fun(self: holt.BatchQueue, batch: holt.ClientBatch)
local function release(self, batch)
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

-- Report the nodes that may have missed the events of a failed batch. Without their names, `publish` fails as a whole.
---@type fun(batch: holt.ClientBatch, err: holt.Error?, is_member_usable: boolean)
local function report_failed(batch, err, is_member_usable)
  local emitter, numbers = batch.emitter, {}
  for i = 1, #batch.events, 2 do
    numbers[batch.events[i]] = numbers[batch.events[i]] or {}
    table.insert(numbers[batch.events[i]], (i + 1) // 2)
  end
  local events, timeout = lists.keys(numbers), math.min(emitter.timeout, NAMING)
  local names = is_member_usable and ask.call(emitter.node, timeout, "emitters.doubt", emitter.name, emitter.agreement, events,
    core.cluster_self(emitter.node), batch.only)
  for i, event in ipairs(events) do
    for _, name in ipairs(names and names[i] or { "*" }) do
      take_failure(batch, { name = name, err = err }, numbers[event])
      batch.err = (batch.kind == "notify" or not names) and err or nil
    end
  end
end

---@type fun(self: holt.BatchQueue, batch: holt.ClientBatch)
local function finish(self, batch)
  release(self, batch)
  if batch.kind == "notify" then
    batch.hold:release()
    reports.settle(batch.pending, #batch.events // 2)
  end
end

local run ---@type fun(self: holt.BatchQueue)

---@type fun(self: holt.BatchQueue, batch: holt.ClientBatch)
local function enqueue(self, batch)
  self.batches[batch.number] = batch
  self.next = math.min(self.next, batch.number)
  self.changed:wake_all()
  if not self.is_running then
    self.is_running = true
    core.go_lasting(run, self)
  end
end

---@type fun(self: holt.BatchQueue, batch: holt.ClientBatch)
local function dequeue(self, batch)
  self.batches[batch.number] = nil
  if self.open == batch then
    self.open = nil
  end
end

---@type fun(self: holt.BatchQueue, timeout: number, request: table): table|nil, holt.Error?
local function call(self, timeout, request)
  request.member = self.member
  local reply, err = core.node_call_patiently(self.node, requests.SEND_SUBJECT, timeout + REPLY_TIME, request)
  if reply and reply.code then
    return errors.fail(reply.code, reply.message, { may_have_run = false })
  end
  return reply, err
end

---@type fun(self: holt.BatchQueue, batch: holt.ClientBatch, cost: integer)
local function send(self, batch, cost)
  local emitter = batch.emitter
  local timeout = math.min(emitter.timeout, TIMEOUT_MAX)
  local time_left = batch.reply_by and batch.reply_by - core.now()
  local reply, err = call(self, timeout, { kind = batch.kind, number = batch.number, name = emitter.name,
    agreement = emitter.agreement, id = core.cluster_self(self.node), events = batch.events, contexts = batch.contexts, only = batch.only,
    timeout = timeout, absence_max = batch.absence_max, is_nested = batch.is_nested, time_left = time_left })
  self.window = self.window - cost
  self.window_count = self.window_count - math.min(cost, 1)
  self.changed:wake_all()
  local unsent = reply and not reply.has_moved and take_reply(batch, reply)
  while unsent and (reply.open or reply.is_held) do
    local awaits_turns = reply.is_held and not write_order.has_busy_subscriber(self.node)
    local turn_timeout = awaits_turns and math.min(timeout, self.node.cluster_settings.request_timeout / 2) or nil
    release(self, batch)
    if not awaits_turns then
      batch.hold:release()
    end
    batch.only = reply.open or {}
    reply, err = call(self, timeout, { kind = "outcome", number = batch.number, turn_timeout = turn_timeout })
    if reply and reply.has_moved then
      reply, err = errors.fail("unreachable", "the member that has sent it has closed; it may have run", { may_have_run = true })
    end
    unsent = reply and take_reply(batch, reply)
  end
  if errors.has_code(err, "unreachable") then
    core.sleep(LANDING)
  end
  self.in_flight = self.in_flight - 1
  self.changed:wake_all()
  if reply and (reply.has_moved or unsent[1]) then
    batch.only = unsent or batch.only
    return enqueue(self, batch)
  elseif not reply and (not batch.only or batch.only[1]) then
    report_failed(batch, err, true)
  end
  finish(self, batch)
end

-- Wait until a member serves this client, and return its boot. The question has no other purpose: no event has that name.
---@type fun(emitter: holt.SharedEmitter, deadline: number): integer|nil, holt.Error?
local function await_member(emitter, deadline)
  local member, is_current = core.client_member(emitter.node)
  while not member do
    local ok, err = ask.call(emitter.node, math.max(0, deadline - core.now()), "emitters.list", emitter.name, "", { event = "" })
    if not ok then
      return errors.fail(err.code, err.message, { may_have_run = false })
    end
    member, is_current = core.client_member(emitter.node)
  end
  if not is_current then
    local text = "emitter '%s': the member of this client runs holt 0.9.0, which does not send a client's events; upgrade the members first"
    return errors.fail("wrong_version", text:format(emitter.name), { may_have_run = false })
  end
  return member
end

function run(self)
  local _ <close> = defer(function() self.is_running = false end)
  while self.next <= self.count do
    local batch = self.batches[self.next]
    local member, is_current = core.client_member(self.node)
    local cost = batch and batch.kind == "notify" and (batch.size + requests.CALL_COST) * batch.audience or 0
    local is_full = cost > 0 and self.window_count >= 2 and self.window + cost > WINDOW
    if not batch then
      self.next = self.next + 1
    elseif is_full or (member ~= self.member and self.in_flight > 0) then
      self.changed:wait(not member and core.now() + 0.1 or nil) -- The same member may return.
    elseif is_current then
      dequeue(self, batch)
      self.member = member
      self.in_flight = self.in_flight + 1
      self.window = self.window + cost
      self.window_count = self.window_count + math.min(cost, 1)
      core.go_lasting(send, self, batch, cost)
    else
      local _, err = await_member(batch.emitter, batch.deadline)
      if err and self.batches[batch.number] then
        dequeue(self, batch)
        report_failed(batch, err, false)
        finish(self, batch)
      end
    end
  end
end

-- Wait for a member and for room, and then add an event to the queue.
---@type fun(emitter: holt.SharedEmitter, kind: string, event: string, bytes: string, deadline?: number): holt.ClientBatch?, holt.Error?
local function add(emitter, kind, event, bytes, deadline)
  local node = emitter.node
  node._batch_queue = node._batch_queue or { node = node, batches = {}, unanswered = {}, next = 1, count = 0, bytes = 0, in_flight = 0,
    window = 0, window_count = 0, room = wait_queue.new(), changed = wait_queue.new() }
  local self = node._batch_queue
  local context = trace.is_on and trace.current() or nil
  local size = #event + #bytes + EVENT_COST + #(context or "")
  deadline = math.min(deadline or math.huge, core.now() + emitter.timeout)
  local member, err = await_member(emitter, deadline)
  if not member then
    return nil, err
  end
  local is_full = self.room.first or (self.bytes > 0 and self.bytes + size > BYTES_MAX)
  if is_full and not self.room:wait(deadline, { size = size }) then
    local text = "emitter:%s: %d bytes are on their way to the member already; '%s' was not sent"
    return errors.fail("buffer_full", text:format(kind, self.bytes, event), { may_have_run = false })
  end
  local batch = self.open
  if not (batch and kind == "notify" and batch.emitter == emitter and batch.size + size <= math.min(BATCH_BYTES, emitter.bytes_max)) then
    emitter._audiences = emitter._audiences or {}
    self.count = self.count + 1
    batch = { kind = kind, emitter = emitter, number = self.count, events = {}, size = 0, audience = 1, deadline = deadline,
      answered = core.gate() }
    self.unanswered[batch] = true
    self.open = kind == "notify" and batch or nil
    enqueue(self, batch)
  end
  local count = #batch.events
  batch.events[count + 1] = event
  batch.events[count + 2] = bytes
  batch.size = batch.size + size
  self.bytes = self.bytes + size
  if context then
    batch.contexts = batch.contexts or {}
    batch.contexts[count // 2 + 1] = context
  end
  return batch
end

--- For the backend -----------------------------------------------------------------------------------------------------

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): boolean|nil, holt.Error?
function M.notify(self, event, bytes)
  local batch, err = add(self, "notify", event, bytes)
  if not batch then
    return nil, err
  end
  batch.hold = batch.hold or write_order.hold(self.node)
  batch.pending = reports.begin(self.node, 1)
  local known = self._audiences[event]
  batch.audience = math.max(batch.audience, known and known.count or 0)
  local is_heard
  if self.inbox.subscribers[event] then
    is_heard, err = sending.notify_own(self, event, bytes)
  end
  local is_known = known and core.now() < known.expires_at and (known.count > 0 or is_heard)
  if not (is_known and core.current()) then -- The main thread of plain Lua may end without turning the loop again.
    batch.answered:wait()
    err = err or batch.err
    is_known = batch.audiences and batch.audiences[event] > 0
  end
  if err then
    return nil, err
  end
  return is_known or is_heard or false
end

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): ...
function M.publish(self, event, bytes)
  local time_left = self._skips_absent and core.caller_time_left() or self._time_limit
  local deadline = time_left and core.now() + time_left or nil
  local is_nested = core.note_publish(branches.callers) or nil
  local batch, err = add(self, "publish", event, bytes, deadline)
  if not batch then
    return nil, err
  end
  local queue = self.node._batch_queue ---@cast queue -nil
  local _ <close> = defer(function()
    if queue.batches[batch.number] then -- No caller waits for it any more.
      dequeue(queue, batch)
      finish(queue, batch)
    end
  end)
  batch.handled = {}
  batch.failures = {}
  batch.absence_max = self._absence_max
  batch.is_nested = is_nested
  batch.reply_by = deadline and deadline - math.min(0.2, (deadline - core.now()) / 10)
  local is_heard
  if self.inbox.subscribers[event] then
    is_heard, err = sending.publish_own(self, event, bytes, is_nested, deadline)
  end
  if not batch.answered:wait(deadline and math.max(0, deadline - core.now())) then
    local text = "emitter:publish: the member has not answered for '%s' before the deadline of the request; it may have run, or may yet"
    return errors.fail("timeout", text:format(event), { may_have_run = true })
  elseif batch.err then
    batch.err.may_have_run = batch.err.may_have_run or is_heard or batch.handled[1] ~= nil
    return nil, batch.err
  end
  if is_heard then
    self.sent = self.sent + 1
    table.insert(batch.handled, self.node.name)
  end
  if err then
    table.insert(batch.failures, { name = self.node.name, is_heard = is_heard, err = err })
  end
  return sending.results(batch.handled, batch.failures[1] and batch.failures)
end

---Wait until the member has answered the events that `notify` has taken so far.
---@type fun(node: holt.Node, timeout: number): boolean
function M.await_notifications(node, timeout)
  local deadline = core.now() + timeout
  local queue = node._batch_queue ---@cast queue -nil
  for _, batch in ipairs(lists.keys(queue.unanswered, function(a, b) return a.number < b.number end)) do
    if batch.kind == "notify" and not batch.answered:wait(math.max(0, deadline - core.now())) then
      return false
    end
  end
  return true
end

---Ask the member to end this client's calls of `publish` to absent nodes.
---@param node holt.Node
function M.hurry(node)
  local queue = node._batch_queue ---@cast queue -nil
  if queue.in_flight > 0 then
    call(queue, 0, { kind = "hurry" })
  end
end

return M
