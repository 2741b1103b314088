--- The events that `notify` sends in one turn of the loop form a batch, which all their receivers share.
--
-- A node has one open batch at most, which keeps its events in order. When small events go to different sets of nodes in turn, a
-- shared batch would end at each of them. So each node then gets a batch of its own, until one of those is full.
-- @module holt.emitter.send_queue.batches
local core = require("holt.core")
local reports = require("holt.emitter.reports")
local requests = require("holt.emitter.send_queue.requests")
local send_queue = require("holt.emitter.send_queue")
local trace = require("holt.trace")

local M = {}

local BATCH_BYTES = requests.BATCH_BYTES
local EVENT_COST = requests.EVENT_COST

---@class holt.Batch
---@field package list? holt.Receiver[] The receivers of the latest event. An event with the same list takes the fast path.
---@field package contexts? table<integer, string> The trace contexts, by the number of the event.
local Batch = {}
Batch.__index = Batch

---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
local function send_all(receivers, request)
  send_queue.send(receivers, request, request.emitter.timeout)
  request.fields = nil
end

function Batch:flush()
  local events = self.events
  if not events then
    return
  end
  local count = #events // 2
  self.events = nil
  self.pool.bytes = self.pool.bytes - self.size
  if self.pool.batch == self then
    self.pool.batch = nil
  end
  for i = 1, #self.receivers do
    self.receivers[i].send_queue.batch = false
  end
  send_all(self.receivers, requests.batch(self.emitter, events, self.contexts, self.stamp, self.size))
  reports.settle(self.pending, count * #self.receivers)
end

---@param batch holt.Batch
local function append(batch, event, bytes, size, context)
  local events = batch.events ---@cast events -nil
  local pool = batch.pool
  local pending = batch.pending
  local count = #events
  events[count + 1] = event
  events[count + 2] = bytes
  batch.size = batch.size + size
  pool.bytes = pool.bytes + size
  pending.count = pending.count + #batch.receivers
  if context then
    batch.contexts = batch.contexts or {}
    batch.contexts[count // 2 + 1] = context
  end
end

-- End the open batches of these nodes, and begin one for all of them.
---@param emitter holt.SharedEmitter
---@param receivers holt.Receiver[]
---@return holt.Batch
local function open(emitter, receivers)
  local batch = { ---@class holt.Batch
    emitter = emitter,
    receivers = receivers,
    events = {}, ---@type string[]|nil It has the name and the bytes of each event, until they are sent.
    stamp = requests.stamp(emitter), -- Not at the flush: the request that causes the flush has its stamp by then, and is sent later.
    size = 0,
    size_max = math.min(BATCH_BYTES, emitter.bytes_max),
    pool = assert(emitter.node._send_pool),
    pending = reports.begin(emitter.node, 0),
  }
  setmetatable(batch, Batch)
  for i = 1, #receivers do
    local queue = receivers[i].send_queue ---@cast queue -nil
    queue:flush()
    queue.batch = batch
    batch.size_max = math.min(batch.size_max, queue.bytes_max - queue.bytes)
  end
  core.go_lasting(Batch.flush, batch)
  return batch
end

-- Put an event into the batches of nodes that have room for it. Returns the batch that they share, if there is one.
---@param emitter holt.SharedEmitter
---@param receivers holt.Receiver[]
---@return holt.Batch|nil
local function place(emitter, receivers, event, bytes, size, context)
  local batch = receivers[1].send_queue.batch --[[@as holt.Batch]] -- It is used only if all of them share it.
  local count = #receivers
  local is_shared = batch and #batch.receivers == count
  local has_batch = false
  local is_full = false
  for i = 1, count do
    local other = receivers[i].send_queue.batch
    is_shared = is_shared and other == batch
    if other then
      has_batch = true
      is_full = is_full or other.size + size > other.size_max or other.emitter ~= emitter
    end
  end
  local may_join = has_batch and not is_full
  local is_worth_copies = count > 1 and size <= requests.CALL_COST
  if may_join and not is_shared and is_worth_copies then
    for i = 1, count do
      place(emitter, { receivers[i] }, event, bytes, size, context)
    end
    return nil
  elseif not (may_join and is_shared) then
    batch = open(emitter, receivers)
  end
  append(batch, event, bytes, size, context)
  return batch
end

---Send an event of `notify` to the other nodes that have room for it.
---@param emitter holt.SharedEmitter
---@param list holt.Receiver[]
---@param event string
---@param bytes string
---@return holt.Receiver[]|nil full Those without room.
function M.add(emitter, list, event, bytes)
  local context = trace.is_on and trace.current()
  local size = #event + #bytes + EVENT_COST + (context and #context or 0)
  local pool = emitter.node._send_pool
  local batch = pool and pool.batch
  if batch and batch.list == list then ---@cast pool -nil
    if batch.size + size <= batch.size_max and pool.bytes < pool.bytes_max then
      append(batch, event, bytes, size, context)
      return nil
    end
  end
  local ready, full, is_idle = send_queue.partition(list, size)
  if ready[1] and is_idle then
    send_all(ready, requests.single(emitter, event, bytes, context))
  elseif ready[1] then
    batch = place(emitter, ready, event, bytes, size, context)
    if batch and not full then
      batch.pool.batch = batch
      batch.list = list
    end
  end
  return full
end

return M
