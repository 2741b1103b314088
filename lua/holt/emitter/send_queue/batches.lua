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

local BATCH_BYTES = 256 * 1024
local EVENT_COST, CALL_COST = send_queue.EVENT_COST, send_queue.CALL_COST

---@class holt.Batch
---@field size integer
---@field package emitter holt.SharedEmitter
---@field package receivers holt.Receiver[] Other nodes.
---@field package list? holt.Receiver[] The list of the latest event, which has exactly these nodes.
---@field package events? string[] The name and the bytes of each, until they are sent.
---@field package contexts? table<integer, string> By the number of the event.
---@field package size_max integer
---@field package pool holt.SendPool
---@field package pending holt.PendingEvents
local Batch = {}
Batch.__index = Batch

---@class holt.SendPool
---@field batch? holt.Batch The open one that took the last event.

---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
local function send_all(receivers, request)
  send_queue.send(receivers, request, request.emitter.timeout)
  request.fields = nil
end

function Batch:flush()
  local emitter, receivers, events, contexts = self.emitter, self.receivers, self.events, self.contexts
  if not events then
    return
  end
  local count = #events // 2
  self.events, self.pool.bytes = nil, self.pool.bytes - self.size
  if self.pool.batch == self then
    self.pool.batch = nil
  end
  for i = 1, #receivers do
    receivers[i].send_queue.batch = false
  end
  if count == 1 then
    send_all(receivers, requests.single(emitter, events[1], events[2], contexts and contexts[1]))
  else
    local fields = { emitter.name, false, false, false, events }
    local request = { emitter = emitter, fields = fields, size = self.size, calls = 0, count = count }
    request.contexts, request.context = contexts, contexts and require("holt.trace.bus").pack_contexts(contexts, count)
    send_all(receivers, request)
  end
  reports.settle(self.pending, count * #receivers)
end

---@param batch holt.Batch
local function append(batch, event, bytes, size, context)
  local events, pool, pending = batch.events, batch.pool, batch.pending ---@cast events -nil
  local count = #events
  events[count + 1], events[count + 2] = event, bytes
  batch.size, pool.bytes, pending.count = batch.size + size, pool.bytes + size, pending.count + #batch.receivers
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
  local node, size_max = emitter.node, math.min(BATCH_BYTES, emitter.bytes_max)
  local batch = setmetatable({ emitter = emitter, receivers = receivers, events = {}, size = 0, pool = node._send_pool }, Batch)
  for i = 1, #receivers do
    local queue = receivers[i].send_queue ---@cast queue -nil
    queue:flush()
    queue.batch = batch
    size_max = math.min(size_max, queue.bytes_max - queue.bytes)
  end
  batch.size_max = size_max
  batch.pending = reports.begin(node, 0)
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
  local is_full, batched, sharing = false, 0, 0
  for i = 1, count do
    local other = receivers[i].send_queue.batch
    if other then
      batched, sharing = batched + 1, other == batch and sharing + 1 or sharing
      is_full = is_full or other.size + size > other.size_max or other.emitter ~= emitter
    end
  end
  local is_shared = sharing == count and #batch.receivers == count
  if is_full or batched == 0 then
    batch = open(emitter, receivers)
  elseif not is_shared then
    if count > 1 and size <= CALL_COST then
      for i = 1, count do
        place(emitter, { receivers[i] }, event, bytes, size, context)
      end
      return nil
    end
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
