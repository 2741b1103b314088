--- A send queue has the events in flight to one node. Their bytes are bounded for each queue, and for the *pool* of all queues.
--
-- The state is private to this folder. Other modules call methods, and read only a queue's `id` and `subject` and the pool's `bytes`.
-- @module holt.emitter.send_queue
local core = require("holt.core")
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local reports = require("holt.emitter.reports")
local requests = require("holt.emitter.send_queue.requests")
local wait_queue = require("holt.util.wait_queue")

local node_call_patiently, node_post, now = core.node_call_patiently, core.node_post, core.now

local BYTES_MAX = 16 * 1024 * 1024
local CALL_COST = requests.CALL_COST
local STALLED = 1 -- A node is silent after this many seconds of waiting without a reply.
local OVERTAKEN = "events of notify have reached %s out of order, because the route to it changed or broke while they were in flight"
local BARRED = "if that node is running but gets no events, check that its certificate allows 'serve _holt.emitter.*'; "
  .. "for a client, check its member's certificate too"

local M = { STALLED = STALLED, SUBJECT = "_holt.emitter.%016x" }
M.FRAME_REST = 512 -- A frame has this many bytes beside the event and the names.
M.ROLL_REQUEST = { "", "", "", true } -- Any node answers a `publish` for an emitter that it does not have.

---@class holt.Node
---@field _send_queues? table<integer, holt.SendQueue> By the id of the receiving node.
---@field _send_pool? holt.SendPool

---@class holt.SendPool
---@field batch? holt.Batch The open batch that took the last event.
local Pool = {}
Pool.__index = Pool

---@alias holt.SendMark
---| "absent" # The node has missed a roll call.
---| "lagging" # A sender has given up keeping pace with the node.
---| "silent" # A client's writes have given up waiting for the node.

---@class holt.SendQueue
local Queue = {}
Queue.__index = Queue

---@param node holt.Node
local function new_pool(node)
  local links = core.node_link_limits(node)
  local limit = math.max(2 * BYTES_MAX, links and links.link_memory.max // 4 or 0)
  local pool = { ---@class holt.SendPool
    node = node,
    bytes = 0, -- A request counts once, and each of its calls adds CALL_COST.
    limit = limit,
    bytes_max = limit, -- It exceeds `limit` while nodes that answer need more room.
    turns = wait_queue.new(), -- The send queues whose first waiter lacks only room in the pool.
    waiting = 0, -- This many senders wait.
    waited = 0.0, -- The pool's clock: the total seconds for which any sender had waited, as of the time `waited_at`.
    waited_at = 0.0,
    next_scan_at = 0.0, -- Until the pool's clock gets here, no sender looks for a node to leave out (room.lua).
    unpaced_bytes = 0, -- The bytes sent since the last pacing check, counted for each receiver.
    is_calling_roll = false,
  }
  return setmetatable(pool, Pool)
end

---The send queue for the node with this id. Its events, and the lists of subscribers, keep it alive.
---@type fun(node: holt.Node, id: integer): holt.SendQueue
function M.of(node, id)
  if not node._send_queues then
    node._send_queues = setmetatable({}, { __mode = "v" })
    node._send_pool = new_pool(node)
  end
  local known = node._send_queues[id]
  if known then
    return known
  end
  local queue = { ---@class holt.SendQueue
    id = id,
    subject = M.SUBJECT:format(id),
    pool = assert(node._send_pool),
    bytes = 0,
    bytes_max = BYTES_MAX, -- It is 0 while the node is treated as stalled. It then gets one call at a time: an empty queue has room.
    waiters = wait_queue.new(), -- Each waits for room, and has a `receiver`, a `request` and a `deadline`.
    has_turn = false, -- The queue is in the pool's `turns`.
    replies = 0,
    marks = {}, ---@type table<holt.SendMark, integer> The value of `replies` when each mark was last set.
    silent_since = 0.0, -- The pool's clock had this value at the last reply, or when a reply became due.
    failed_at = 0.0, -- A call last failed at this time while the node was left out.
    events_sent = 0, -- Only events of `notify` count.
    events_settled = 0, -- This many of them were answered or given up.
    progress = wait_queue.new(), -- It is woken when `events_settled` rises.
    progress_at = 0.0, -- At this time a call was last answered, or one of `notify` last failed.
    last_post = 0, -- This is the number of the latest answered call of `notify`.
    last_arrival = 0, -- This is the receiver's sequence number in the reply to that call. It detects reordering.
    batch = false, ---@type holt.Batch|false It has not been sent yet.
  }
  node._send_queues[id] = setmetatable(queue, Queue)
  return queue
end

function Queue:reply_count()
  return self.replies
end

---Set a mark that the node's next reply removes. The reply only raises a count, so marks cost it nothing.
---@param mark holt.SendMark
function Queue:mark_until_reply(mark)
  self.marks[mark] = self.replies
end

---@param mark holt.SendMark
---@return boolean
function Queue:is_marked(mark)
  return self.marks[mark] == self.replies
end

function Queue:awaits_reply()
  return self.bytes > 0
end

function Queue:notifications_in_flight()
  return self.events_sent - self.events_settled
end

function Queue:flush()
  if self.batch then
    self.batch:flush()
  end
end

---Send the open batches of all queues.
function Pool:flush()
  for _, queue in ipairs(self:select(function(queue) return queue.batch end)) do
    queue:flush()
  end
end

--- Room ----------------------------------------------------------------------------------------------------------------

---The pool's clock runs only while a sender waits, since a busy sender reads no replies.
---Hot paths read `waited` directly while no sender waits.
function Pool:clock()
  return self.waiting == 0 and self.waited or self.waited + now() - self.waited_at
end

---The pool's clock runs until the result is closed.
function Pool:run_clock()
  local function add_waiting(change)
    self.waited = self:clock()
    self.waited_at = now()
    self.waiting = self.waiting + change
  end
  add_waiting(1)
  return defer(add_waiting, -1)
end

---The queues that `is_meant` accepts, the fullest first.
---@param is_meant fun(queue: holt.SendQueue): any
function Pool:select(is_meant)
  local queues = {} ---@type holt.SendQueue[]
  for _, queue in pairs(self.node._send_queues) do
    if is_meant(queue) then
      table.insert(queues, queue)
    end
  end
  table.sort(queues, function(a, b) return a.bytes > b.bytes or (a.bytes == b.bytes and a.subject < b.subject) end)
  return queues
end

---The bytes for which there is room now.
---@return number
function Queue:room()
  if self.waiters.count > 0 or self.pool.bytes >= self.pool.bytes_max then
    return 0
  end
  local bytes = self.batch and self.bytes + self.batch.size or self.bytes
  return bytes == 0 and math.huge or self.bytes_max - bytes
end

---Partition the other nodes that subscribe to an event by whether they have room for it.
---@param list holt.Receiver[]
---@param size integer
---@return holt.Receiver[] ready
---@return holt.Receiver[]|nil full
---@return boolean is_idle Nothing is on its way to any of them.
function M.partition(list, size)
  if not list[1] or list[1].send_queue.pool.bytes == 0 then -- An empty pool has no waiters.
    return list, nil, true
  end
  local is_idle = true
  for i = 1, #list do
    local queue = list[i].send_queue ---@cast queue -nil
    if queue.bytes > 0 or queue.batch or queue.pool.bytes >= queue.pool.bytes_max then -- Any other queue has no waiters.
      is_idle = false
      if queue:room() < size then
        local ready = lists.filter(list, function(receiver) return receiver.send_queue:room() >= size end)
        return ready, lists.filter(list, function(receiver) return receiver.send_queue:room() < size end), false
      end
    end
  end
  return list, nil, is_idle
end

---Send the waiting requests for which there is room, the oldest first.
function Queue:admit()
  while self.waiters.first do
    local waiter = self.waiters.first ---@cast waiter -nil
    local request = waiter.request
    if self.bytes > 0 and self.bytes + request.size > self.bytes_max then
      return
    elseif self.pool.bytes >= self.pool.bytes_max then
      if not self.has_turn then
        self.has_turn = true
        self.pool.turns:push({ send_queue = self })
      end
      return
    end
    self.waiters:wake(waiter, true)
    local timeout = request.count == 0 and math.max(0, waiter.deadline - now()) or request.emitter.timeout
    M.send({ waiter.receiver }, request, timeout)
  end
end

---Hand out the room that has come back in this queue and in its pool.
function Queue:wake_waiters()
  local pool = self.pool
  while pool.turns.first and pool.bytes < pool.bytes_max do
    local queue = pool.turns.first.send_queue
    pool.turns:remove(pool.turns.first)
    queue.has_turn = false
    queue:admit()
  end
  self:admit()
end

--- Calls ---------------------------------------------------------------------------------------------------------------

---The node owed no reply, and now does. A node that is left out stays so while its calls keep failing.
function Queue:expect_reply()
  if self.bytes_max > 0 or now() > self.failed_at + STALLED then
    self.silent_since = self.pool:clock()
    self.bytes_max = BYTES_MAX
  end
end

-- Count a call of the request to each of these nodes.
---@param self holt.SendPool
---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
---@return string[] subjects
local function charge(self, receivers, request)
  local calls = #receivers
  local count = request.count
  local cost = request.size + CALL_COST
  local subjects = { nil, nil } ---@type string[] It is made with room for two, which saves growing it.
  local clock = self.waiting == 0 and self.waited or self:clock()
  self.bytes = self.bytes + calls * CALL_COST + (request.calls == 0 and request.size or 0)
  request.calls = request.calls + calls
  if not request.on_reply then
    reports.begin(self.node, calls * count)
  end
  for i = 1, calls do
    local queue = receivers[i].send_queue ---@cast queue -nil
    local bytes = queue.bytes
    if bytes == 0 and queue.bytes_max > 0 then
      queue.silent_since = clock
    elseif bytes == 0 or (count > 0 and queue.events_sent == queue.events_settled) then
      queue:expect_reply()
    end
    queue.bytes = bytes + cost
    queue.events_sent = queue.events_sent + count
    subjects[i] = queue.subject
  end
  local is_used_later = request.has_waiters or (count > 1 and not request.on_reply)
  if is_used_later and not request.payload then
    request.payload = core.payload_new(self.node, request.fields)
  end
  return subjects
end

-- A call has ended. `heard` is from its reply, if one has come.
---@param self holt.SendQueue
local function end_call(self, pool, size, heard)
  self.bytes = self.bytes - size - CALL_COST
  pool.bytes = pool.bytes - CALL_COST
  if heard ~= nil then
    self.replies = self.replies + 1
    self.progress_at = now()
    self.silent_since = pool.waiting == 0 and pool.waited or pool:clock()
    self.bytes_max = BYTES_MAX
  elseif self.bytes_max == 0 then
    self.failed_at = now()
  end
end

-- Undo `charge` for this node.
---@param self holt.SendQueue
---@param request holt.EmitterRequest
local function release(self, request, heard)
  local pool = self.pool
  local calls = request.calls - 1
  end_call(self, pool, request.size, heard)
  request.calls = calls
  if calls == 0 then
    pool.bytes = pool.bytes - request.size
    if request.payload then
      core.payload_close(request.payload)
      request.payload = nil
    end
  end
  if request.count > 0 then
    self.events_settled = self.events_settled + request.count
    if heard == nil then
      self.progress_at = now()
    end
    if self.progress.first then
      self.progress:wake_all(true)
    end
  end
  if not request.on_reply then
    reports.settle(pool.node.pending_events, request.count)
  end
  if self.waiters.count > 0 or pool.turns.count > 0 then
    self:wake_waiters()
  end
end

---Only the neighbours of a node see its certificate. For any other sender, a node that may not serve its subject is simply absent.
function Queue:explain_timeout(err)
  local may_be_barred = err.code == "timeout" and self.replies == 0
  if may_be_barred and core.node_certificate(self.pool.node) then
    err.hint = err.hint or BARRED
  end
end

-- Report the events of `notify` that a node has not taken. `err` is the error of the call, or has the refusals of a batch.
---@param request holt.EmitterRequest
local function report_drops(request, to, heard, err)
  for number, event in ipairs(requests.event_names(request)) do
    if request.event or heard == nil then
      reports.drop(request.emitter, event, to, err)
    elseif err[number] then
      reports.drop(request.emitter, event, to, reports.refusal(to, err[number]))
    end
  end
end

-- A call has ended, with the values of its reply or with `nil, err`.
---@param self holt.SendQueue
---@param receiver holt.Receiver
---@param request holt.EmitterRequest
local function finish(self, receiver, request, heard, err, is_held)
  if heard == nil then
    self:explain_timeout(err)
  end
  local may_be_on_its_way = heard == nil and err.may_have_run
  if may_be_on_its_way then
    missed.note(request.emitter, self, request.stamp)
  elseif heard == nil or (err and request.count > 0) then
    missed.note(request.emitter, self)
  end
  if request.on_reply then
    request.on_reply(receiver, heard, err, is_held)
  else
    if heard then
      request.emitter.sent = request.emitter.sent + (heard == true and 1 or heard)
    end
    if err then
      report_drops(request, receiver.name, heard, err)
    end
  end
  return release(self, request, heard)
end

local post_count = 0

---Send a request to nodes that have room for it. Each call waits for a route and for room on it, within `timeout`.
---@param receivers holt.Receiver[] The list must not change afterwards.
---@param request holt.EmitterRequest
---@param timeout number
function M.send(receivers, request, timeout)
  local node = request.emitter.node
  local subjects = charge(node._send_pool --[[@as holt.SendPool]], receivers, request)
  local number = post_count + 1
  post_count = number
  local function on_reply(i, heard, err, arrival, is_held)
    local receiver = receivers[i]
    local queue = receiver.send_queue ---@cast queue -nil
    if arrival and arrival ~= true then
      local was_sent_later = number >= queue.last_post
      local is_same_process = arrival >> 32 == queue.last_arrival >> 32
      if is_same_process and was_sent_later ~= (arrival > queue.last_arrival) then
        require("holt.emitter.inbox").of(node, request.emitter.name):warn("order", OVERTAKEN:format(receiver.name))
      end
      if was_sent_later then
        queue.last_post = number
        queue.last_arrival = arrival
      end
    end
    return finish(queue, receiver, request, heard, err, is_held)
  end
  local body = request.payload or request.fields ---@cast body -nil
  local ok, err = node_post(node, subjects, timeout, on_reply, request.context, body, request.absence_max, request.emitter._client)
  if not ok then
    for i = 1, #receivers do
      on_reply(i, nil, err)
    end
  end
end

---The node has been absent for so many seconds: refuse the unsent events of each `publish` whose limit that reaches.
---@param absence number
---@param error_for fun(name: string): holt.Error
---@param client? string As for `core.node_expire_calls`.
function Queue:refuse_unsent(absence, error_for, client)
  self.waiters:wake_all(true, nil, function(waiter)
    local request = waiter.request
    local is_meant = not client or client == (request.emitter._client or "")
    local is_expired = is_meant and request.absence_max and absence >= request.absence_max
    if is_expired then
      missed.note(request.emitter, self)
      request.on_reply(waiter.receiver, nil, error_for(waiter.receiver.name))
    end
    return is_expired
  end)
  self:admit()
end

-- A call that a task waits for: { queue, size, is_heard, emitter, stamp }.
local Call = {}

function Call:__close()
  local queue = self[1]
  local pool = queue.pool
  end_call(queue, pool, self[2], self[3])
  pool.bytes = pool.bytes - self[2]
  if self[3] == nil then
    missed.note(self[4], queue, self[5])
  end
  if queue.waiters.count > 0 or pool.turns.count > 0 then
    queue:wake_waiters()
  end
end

---Whether a request of this size has room, and would overtake no unsent event.
function Queue:can_publish(size)
  return not self.batch and (self.pool.bytes == 0 or self:room() >= size)
end

---Send the request of a `publish`, and wait for the reply. The caller has checked `can_publish`.
---@param emitter holt.SharedEmitter
---@param fields any[]
---@param size integer
---@return boolean|nil is_heard
---@return string|holt.Error|nil err With true: the error of a subscriber, encoded.
function Queue:publish(emitter, fields, size)
  local pool = self.pool
  if self.bytes == 0 and self.bytes_max > 0 then
    self.silent_since = pool.waiting == 0 and pool.waited or pool:clock()
  elseif self.bytes == 0 then
    self:expect_reply()
  end
  self.bytes = self.bytes + size + CALL_COST
  pool.bytes = pool.bytes + size + CALL_COST
  local call <close> = setmetatable({ self, size, nil, emitter, fields[8] }, Call)
  local is_heard, err = node_call_patiently(pool.node, self.subject, emitter.timeout, fields, emitter._absence_max)
  call[3] = is_heard
  if is_heard == nil then
    self:explain_timeout(err)
  end
  return is_heard, err
end

return M
