--- The events on their way to one node. They are bounded in bytes, for each node and for all nodes together.
--
-- They are calls of the subject that the node serves under its id:
--
-- | request                                              | reply                                                |
-- |------------------------------------------------------|------------------------------------------------------|
-- | `publish`: { emitter, event, bytes, true, true }     | is_heard, the encoded error of a subscriber, true    |
-- | `notify`: { emitter, event, bytes, false }           | is_heard, nil, arrival                               |
-- | a batch: { emitter, false, false, false, events }    | how many were heard, the refusals by number, arrival |
--
-- `arrival` numbers the requests that a node has taken, and so shows that one was overtaken on its way. It may be just `true`.
-- Its upper 32 bits identify the process, so two numbers compare only if they agree in those.
--
-- A node of 0.4 replies with one value, and hears nothing of a batch. So the first call of `notify` is a *probe*: later events wait in
-- a backlog until its reply shows whether the node takes batches.
--
-- The trace context of an event is that of its call. The call of a batch has a list of contexts in that place.
-- @module holt.emitter.send_queue
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local reports = require("holt.emitter.reports")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local node_call_patiently, node_post, settle = core.node_call_patiently, core.node_post, reports.settle
local now = core.now

local BYTES_MAX = 16 * 1024 * 1024
local EVENT_COST = 256 -- bytes of memory that an event takes beside its name and its values
local CALL_COST <const> = 1536 -- bytes of memory that a call takes beside its events
local STALLED = 1 -- seconds of waiting without an answer
local ENDS_BACKLOG = { closed = true, denied = true, stalled = true } -- These errors of a probe hold for the events behind it.
local OVERTAKEN = "events of notify have reached %s out of order, because the route to it changed or broke while they were in flight"
local BARRED = "if that node is running but gets no events, check that its certificate allows 'serve _holt.emitter.*'; "
  .. "for a client, check its member's certificate too"

M.SUBJECT = "_holt.emitter.%016x"
M.EVENT_COST, M.CALL_COST, M.STALLED = EVENT_COST, CALL_COST, STALLED
M.FRAME_REST = 512 -- bytes of a frame beside the event and the names
M.ROLL_REQUEST = { "", "", "", true } -- Any node answers a `publish` for an emitter that it does not have.

---What the outboxes of a node share. Its clock runs only while a sender waits for room, since a busy sender reads no answers.
---@class holt.OutboxPool
---@field bytes integer Each request counts once, and each call of it.
---@field unpaced integer Bytes of copies since a sender last kept pace.
---@field limit integer
---@field bytes_max integer Above `limit` while nodes that answer need more.
---@field is_calling_roll? boolean
---@field turns holt.WaitQueue The outboxes whose first waiter lacks only room in the pool.
---@field waiting integer The number of senders that wait.
---@field clock number Seconds, up to `since`.
---@field since number
---@field look_at number Before this time of the clock, nobody looks for a node to leave out.

---@class holt.EmitterOutbox
---@field node holt.Node
---@field pool holt.OutboxPool
---@field id integer Of the receiving node.
---@field subject string
---@field bytes integer
---@field bytes_max integer 0 while the node is left out. An empty box has room for anything.
---@field waiters holt.WaitQueue Each has a `receiver`, a `request` and a `deadline`.
---@field heard number The pool's clock at the last answer, or when an answer became due.
---@field failed_at number When a call of a node that is left out last ended.
---@field batch holt.Batch|false It has not been sent yet.
---@field has_turn? boolean It is in the pool's `turns`.
---@field answers integer How many have come.
---@field absent_at? integer The value of `answers` when the node last missed a roll call.
---@field lagged_at? integer The value of `answers` when a sender last gave up keeping pace with the node.
---@field posted integer The events of `notify` that were sent.
---@field settled integer Those of them that were answered, or given up.
---@field progress holt.WaitQueue It is woken when `settled` rises.
---@field progress_at number When a call was last answered, or one of `notify` last failed.
---@field silent_at? integer The value of `answers` when the node was last found silent.
---@field package takes_batches? boolean|integer
---@field package last_post integer The number of the latest call of `notify` that was answered.
---@field package last_arrival integer That of its reply.
---@field probe holt.EmitterRequest|false
---@field backlog holt.WaitQueue|false Its entries are like `waiters`, but they have their room.
local Outbox = {}
Outbox.__index = Outbox

---@class holt.Node
---@field _emitter_outboxes? table<integer, holt.EmitterOutbox> By the id of the receiving node.
---@field _emitter_pool? holt.OutboxPool

---One event or one batch, for any number of nodes.
---@class holt.EmitterRequest
---@field emitter holt.SharedEmitter
---@field fields? any[] As in the table above. A sender that has no further use for them removes them.
---@field payload? userdata The encoded fields, while there are calls and later ones may follow.
---@field has_waiters? boolean
---@field size integer
---@field calls integer
---@field count integer Its events of `notify`.
---@field event? string The name, if it has one such event.
---@field context? string|false Of the call.
---@field contexts? table<integer, string> Those of a batch, by the number of the event.
---@field singles? holt.EmitterRequest[] One for each event of a batch.
---@field absence_max? number Of a `publish`: see holt.emitter.absence.
---@field on_reply? fun(to: string, is_heard: boolean|nil, err: any) Of a `publish`. It must not wait.

--- Room ----------------------------------------------------------------------------------------------------------------

---@param pool holt.OutboxPool
---@return number
function M.clock(pool)
  return pool.waiting == 0 and pool.clock or pool.clock + core.now() - pool.since
end

---The bytes for which there is room now.
---@return number
function Outbox:room()
  if self.waiters.count > 0 or self.pool.bytes >= self.pool.bytes_max then
    return 0
  end
  local bytes = self.batch and self.bytes + self.batch.size or self.bytes
  return bytes == 0 and math.huge or self.bytes_max - bytes
end

---Sort the other nodes that subscribe to an event by whether they have room for it.
---@param list holt.Receiver[]
---@param size integer
---@return holt.Receiver[] ready
---@return holt.Receiver[]|nil full
---@return boolean is_idle Nothing is on its way to any of them.
function M.sort_out(list, size)
  if not list[1] or list[1].outbox.pool.bytes == 0 then
    return list, nil, true
  end
  local is_idle = true
  for i = 1, #list do
    local box = list[i].outbox ---@cast box -nil
    if box.bytes > 0 or box.batch or box.pool.bytes >= box.pool.bytes_max then -- Any other box has no waiters.
      is_idle = false
      if box:room() < size then
        local ready = lists.filter(list, function(receiver) return receiver.outbox:room() >= size end)
        return ready, lists.filter(list, function(receiver) return receiver.outbox:room() < size end), false
      end
    end
  end
  return list, nil, is_idle
end

-- Those that waited longest get what room there is.
---@param self holt.EmitterOutbox
local function admit(self)
  local waiters = self.waiters
  while waiters.first do
    local waiter = waiters.first
    if self.bytes > 0 and self.bytes + waiter.request.size > self.bytes_max then
      return
    elseif self.pool.bytes >= self.pool.bytes_max then
      self.has_turn = self.has_turn or self.pool.turns:push({ box = self }) ~= nil
      return
    end
    waiters:wake(waiter, true)
    local request = waiter.request
    M.send({ waiter.receiver }, request, request.on_reply and math.max(0, waiter.deadline - core.now()) or request.emitter.timeout)
  end
end

Outbox.admit = admit

-- The node owed no answer, and now does. One that is left out stays so while its calls keep failing.
---@param self holt.EmitterOutbox
---@param clock number
local function expect_answer(self, clock)
  if self.bytes_max > 0 or core.now() > self.failed_at + STALLED then
    self.heard, self.bytes_max = clock, BYTES_MAX
  end
end

-- Room has come back in this box, and in its pool.
---@param self holt.EmitterOutbox
local function wake_waiters(self)
  local pool = self.pool
  while pool.turns.first and pool.bytes < pool.bytes_max do
    local box = pool.turns.first.box
    pool.turns:remove(pool.turns.first)
    box.has_turn = false
    admit(box)
  end
  admit(self)
end

Outbox.wake_waiters = wake_waiters

--- Calls ---------------------------------------------------------------------------------------------------------------

---The request for one event of `notify`.
---@param emitter holt.SharedEmitter
---@param event string
---@param bytes string
---@param context? string|false
---@return holt.EmitterRequest
function M.single(emitter, event, bytes, context)
  local fields, size = { emitter.name, event, bytes, false }, #event + #bytes + EVENT_COST + (context and #context or 0)
  return { emitter = emitter, fields = fields, size = size, calls = 0, count = 1, event = event, context = context }
end

---@param request holt.EmitterRequest
---@return holt.EmitterRequest[]
local function singles_of(request)
  if not request.singles then
    local _, fields = core.msgpack_decode(core.payload_bytes(assert(request.payload)))
    local singles, events, contexts = {}, fields[5], request.contexts or {}
    for number = 1, request.count do
      singles[number] = M.single(request.emitter, events[2 * number - 1], events[2 * number], contexts[number])
    end
    request.singles = singles
  end
  return request.singles
end

-- Report the events of `notify` that a node has not taken. `refused` is the error of the call, or the refusals of a batch.
---@param request holt.EmitterRequest
local function report(request, to, heard, refused)
  if not refused then
    return
  elseif request.event then
    return reports.drop(request.emitter, request.event, to, refused)
  end
  for number, single in ipairs(singles_of(request)) do
    local err = heard == nil and refused or refused[number]
    if err and heard then
      err = errors.new("remote_error", err.message, { node = to, remote = core.mark_err(err), may_have_run = false })
    end
    if err then
      reports.drop(request.emitter, assert(single.event), to, err)
    end
  end
end

local dispatch, end_probe

-- Count a call of the request to each of these nodes.
---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
---@return (string|false)[] subjects False for a node whose call needs `dispatch`.
---@return boolean is_plain There is no such node.
local function charge(receivers, request)
  local node, calls, count = request.emitter.node, #receivers, request.count
  local pool, cost, subjects, is_plain = node._emitter_pool, request.size + CALL_COST, { false, false }, true ---@cast pool -nil
  local clock = pool.waiting == 0 and pool.clock or M.clock(pool)
  local before = request.calls
  request.calls, pool.bytes = before + calls, pool.bytes + calls * CALL_COST + (before == 0 and request.size or 0)
  if count > 0 then
    reports.begin(node, calls * count)
  end
  for i = 1, calls do
    local box = receivers[i].outbox ---@cast box -nil
    local bytes = box.bytes
    if bytes == 0 and box.bytes_max > 0 then
      box.heard = clock
    elseif bytes == 0 or count > 0 and box.posted == box.settled then
      expect_answer(box, clock)
    end
    box.bytes = bytes + cost
    box.posted = box.posted + count
    if box.takes_batches and not box.backlog then
      subjects[i] = box.subject
    else
      subjects[i], is_plain = false, false
    end
  end
  local is_used_later = count > 1 or not is_plain or request.has_waiters
  if is_used_later and not request.payload then
    request.payload = core.payload_new(node, request.fields)
  end
  return subjects, is_plain
end

-- A call has ended. `heard` is the first value of its reply, if one has come.
---@param self holt.EmitterOutbox
---@param pool holt.OutboxPool Its own.
local function end_call(self, pool, size, heard, takes_batches)
  self.bytes, pool.bytes = self.bytes - size - CALL_COST, pool.bytes - CALL_COST
  if heard ~= nil then
    self.answers = self.answers + 1
    self.takes_batches = takes_batches or false
    self.progress_at = now()
    self.heard = pool.waiting == 0 and pool.clock or M.clock(pool)
    self.bytes_max = BYTES_MAX
  elseif self.bytes_max == 0 then
    self.failed_at = core.now()
  end
end

-- Undo `charge` for one node.
---@param self holt.EmitterOutbox
---@param request holt.EmitterRequest
local function release(self, request, heard, err, takes_batches)
  local pool, size, count, calls = self.pool, request.size, request.count, request.calls - 1
  end_call(self, pool, size, heard, takes_batches)
  request.calls = calls
  if calls == 0 then
    pool.bytes = pool.bytes - size
    if request.payload then
      core.payload_close(request.payload)
      request.payload = nil
    end
  end
  if count > 0 then
    if self.probe == request then
      end_probe(self, heard == nil and err or nil)
    end
    self.settled = self.settled + count
    if heard == nil then
      self.progress_at = core.now()
    end
    if self.progress.first then
      self.progress:wake_all(true)
    end
    settle(self.node.pending_events, count)
  end
  if self.waiters.count > 0 or pool.turns.count > 0 then
    wake_waiters(self)
  end
end

-- Send each event of a batch by itself.
---@param receiver holt.Receiver
---@param request holt.EmitterRequest
local function split(receiver, request, timeout)
  receiver.outbox.takes_batches = false
  for _, single in ipairs(singles_of(request)) do
    charge({ receiver }, single)
    dispatch(receiver, single, timeout)
  end
end

-- Only the neighbours of a node see its certificate. For any other sender, a node that may not serve its subject is simply absent.
---@param self holt.EmitterOutbox
---@param err any That of a call without a reply.
local function explain_timeout(self, err)
  local may_be_barred = err.code == "timeout" and self.answers == 0
  if may_be_barred and core.node_certificate(self.node) then
    err.hint = err.hint or BARRED
  end
end

-- A call has ended, with the values of its reply or with `nil, err`.
---@param receiver holt.Receiver
---@param request holt.EmitterRequest
local function finish(receiver, request, heard, err, takes_batches)
  if heard == nil then
    explain_timeout(receiver.outbox, err)
  end
  if request.count == 0 then
    request.on_reply(receiver.name, heard, err)
    return release(receiver.outbox, request, heard, err, takes_batches)
  end
  local emitter = request.emitter
  if heard == true then
    emitter.sent = emitter.sent + 1
  elseif heard or err then
    emitter.sent = emitter.sent + (heard or 0)
    report(request, receiver.name, heard, err)
  elseif not (request.event or takes_batches) then
    split(receiver, request, emitter.timeout)
  end
  return release(receiver.outbox, request, heard, err, takes_batches)
end

local post_count = 0

-- Make calls that `charge` has counted. Each waits for a route and for room on it, within `timeout`.
---@param receivers holt.Receiver[]
---@param subjects (string|false)[]
---@param request holt.EmitterRequest
local function post(receivers, subjects, request, timeout)
  local number = post_count + 1
  post_count = number
  local ok, problem = node_post(request.emitter.node, subjects, timeout, function(i, heard, err, arrival)
    local receiver = receivers[i]
    if arrival and arrival ~= true then
      local box = receiver.outbox ---@cast box -nil
      local was_sent_later, last = number >= box.last_post, box.last_arrival
      if was_sent_later then
        box.last_post, box.last_arrival = number, arrival
      end
      if was_sent_later ~= (arrival > last) and arrival >> 32 == last >> 32 then
        request.emitter.inbox:warn("order", OVERTAKEN:format(receiver.name))
      end
    end
    return finish(receiver, request, heard, err, arrival)
  end, request.context, request.payload or request.fields, request.absence_max)
  if ok then
    return
  end
  for i = 1, #receivers do
    if subjects[i] then
      finish(receivers[i], request, nil, problem)
    end
  end
end

-- Make one such call, in the form that the node is known to take.
---@param receiver holt.Receiver
---@param request holt.EmitterRequest
---@param timeout number
function dispatch(receiver, request, timeout)
  local self = receiver.outbox ---@cast self -nil
  if self.takes_batches == nil and request.count > 0 then
    self.probe, self.backlog = request, self.backlog or wait_queue.new()
  elseif not self.takes_batches and request.count > 1 then
    split(receiver, request, timeout)
    return release(self, request)
  end
  post({ receiver }, { self.subject }, request, timeout)
end

-- Send the backlog. If the probe has not reached the node, the next call of `notify` is the probe.
---@param self holt.EmitterOutbox
---@param err? holt.Error Of the probe.
function end_probe(self, err)
  local backlog, code = assert(self.backlog), err and err.code
  self.probe = false
  if code == "remote_error" then
    self.takes_batches = self.takes_batches or false
  end
  while backlog.first and not self.probe do
    local entry = backlog.first
    local timeout, fields = entry.deadline - core.now(), { node = entry.receiver.name, may_have_run = false }
    backlog:remove(entry)
    if err and ENDS_BACKLOG[code] then
      finish(entry.receiver, entry.request, nil, errors.new(err.code, err.message, fields))
    elseif timeout <= 0 then
      finish(entry.receiver, entry.request, nil, errors.new("timeout", "an earlier event was not answered; this was not sent", fields))
    else
      dispatch(entry.receiver, entry.request, timeout)
    end
  end
  if not self.probe then
    self.backlog = false
  end
end

-- The entries of a queue whose `publish` gives up on a node that has been absent for so long.
---@param queue holt.WaitQueue|false
---@param absence number
---@return table[]
local function expired_in(queue, absence)
  local expired = {}
  local entry = queue and queue.first
  while entry do
    local absence_max = entry.request.absence_max
    if absence_max and absence >= absence_max then
      table.insert(expired, entry)
    end
    entry = entry.after
  end
  return expired
end

---The node has been absent for so many seconds: refuse the unsent events of each `publish` whose limit that reaches.
---@param absence number
---@param error_for fun(name: string): holt.Error
function Outbox:refuse_unsent(absence, error_for)
  for _, waiter in ipairs(expired_in(self.waiters, absence)) do
    self.waiters:wake(waiter, true)
    waiter.request.on_reply(waiter.receiver.name, nil, error_for(waiter.receiver.name))
  end
  for _, entry in ipairs(expired_in(self.backlog, absence)) do
    if entry.queue then -- Refusing an earlier entry frees room, so this one may have been sent already.
      entry.queue:remove(entry)
      finish(entry.receiver, entry.request, nil, error_for(entry.receiver.name))
    end
  end
  admit(self)
end

---Do not wait for the reply to the probe: send each event by itself, which any node takes.
function Outbox:skip_probe()
  if self.probe then
    self.takes_batches = self.takes_batches or false
    end_probe(self)
  end
end

---@param receiver holt.Receiver
---@param request holt.EmitterRequest
local function send_in_order(receiver, request, timeout)
  local self = receiver.outbox ---@cast self -nil
  if self.probe and request.emitter.timeout < self.probe.emitter.timeout then
    self:skip_probe() -- The probe could outlast this request.
  end
  if not self.backlog then
    return dispatch(receiver, request, timeout)
  end
  self.backlog:push({ receiver = receiver, request = request, deadline = core.now() + timeout })
end

---Send a request to nodes that have room for it. The list must not change afterwards.
---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
---@param timeout number
function M.send(receivers, request, timeout)
  local subjects, is_plain = charge(receivers, request)
  post(receivers, subjects, request, timeout)
  if is_plain then
    return
  end
  for i = 1, #receivers do
    if not subjects[i] then
      send_in_order(receivers[i], request, timeout)
    end
  end
end

-- A call that a task waits for: { outbox, size, answer, takes_batches }.
local Call = {
  __close = function(call)
    local self, size = call[1], call[2]
    local pool = self.pool
    end_call(self, pool, size, call[3], call[4])
    pool.bytes = pool.bytes - size
    if self.waiters.count > 0 or pool.turns.count > 0 then
      wake_waiters(self)
    end
  end,
}

---Send the request of a `publish`, and wait for the reply. The box has room, and neither a batch nor a backlog.
---@param fields any[]
---@param size integer
---@param timeout number
---@param absence_max number
---@return boolean|nil is_heard
---@return string|holt.Error|nil err With true: the error of a subscriber, encoded.
function Outbox:publish(fields, size, timeout, absence_max)
  local pool, bytes, cost = self.pool, self.bytes, size + CALL_COST
  if bytes == 0 and self.bytes_max > 0 then
    self.heard = pool.waiting == 0 and pool.clock or M.clock(pool)
  elseif bytes == 0 then
    expect_answer(self, M.clock(pool))
  end
  self.bytes, pool.bytes = bytes + cost, pool.bytes + cost
  local call <close> = setmetatable({ self, size, nil, nil }, Call)
  local is_heard, err, takes_batches = node_call_patiently(self.node, self.subject, timeout, fields, absence_max)
  call[3], call[4] = is_heard, takes_batches
  if is_heard == nil then
    explain_timeout(self, err)
  end
  return is_heard, err
end

---The outbox for the node with this id. Its events, and the lists of subscribers, keep it alive.
---@param node holt.Node
---@param id integer
---@return holt.EmitterOutbox
function M.of(node, id)
  if not node._emitter_outboxes then
    node._emitter_outboxes = setmetatable({}, { __mode = "v" })
    local links = core.node_link_limits(node)
    local limit = math.max(2 * BYTES_MAX, links and links.link_memory.max // 4 or 0)
    local turns = wait_queue.new()
    node._emitter_pool = { bytes = 0, limit = limit, bytes_max = limit, turns = turns, waiting = 0, clock = 0, since = 0, look_at = 0 }
    node._emitter_pool.unpaced = 0
  end
  local self = node._emitter_outboxes[id]
  if not self then
    self = setmetatable({ node = node, pool = node._emitter_pool, id = id, subject = M.SUBJECT:format(id), bytes = 0,
      bytes_max = BYTES_MAX, progress = wait_queue.new(), progress_at = 0 }, Outbox)
    self.heard, self.failed_at, self.answers, self.posted, self.settled = 0, 0, 0, 0, 0
    self.last_post, self.last_arrival = 0, 0
    self.waiters = wait_queue.new()
    self.batch = false
    self.probe = false
    self.backlog = false
    node._emitter_outboxes[id] = self
  end
  return self
end

return M
